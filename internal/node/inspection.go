package node

import (
	"path/filepath"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/password"
)

var _ model.Inspector = (*Node)(nil)

// Inspect implements model.Inspector. It works in every role.
func (n *Node) Inspect() console.Inspection {
	cfg, report := n.RunningConfig()
	secrets := append(replica.SecretFiles(n.env.FS, cfg.Store.Dir), filepath.Join(cfg.DataDir, password.FileName))
	in := console.Inspection{
		Protections: n.guard.Load().Protections(), Token: cfg.Store.SecurityToken != "", PlainPorts: cfg.PlainPorts(),
		ExposedSecrets: cfg.ExposedSecrets(secrets...), RoundTrips: n.roundTrips(),
		MemoryLimit: cfg.MemoryLimit, Memory: cfg.GrantedMemory(), OpenFilesLimit: n.files.limit, ConnectionLimit: n.files.clients,
		ClockAhead: n.clock.Ahead().Milliseconds(), SetAside: n.setAsideDirs(),
	}
	if next, err := n.readConfig(); err == nil { // the operator corrects the files, and the next start reads them
		report = next.Report()
	}
	for _, f := range report.Warnings() {
		if !f.Observable { // the doctor judges the fact itself
			in.Warnings = append(in.Warnings, report.Text(f))
		}
	}
	var err error
	if in.Pending, err = n.DiffConfig(); err != nil {
		in.Unloadable = err.Error()
	}
	return in
}

// roundTrips returns the milliseconds of a round trip to each connected slave, or nil unless this node is the master.
func (n *Node) roundTrips() map[string]int64 {
	if !n.serves() {
		return nil
	}
	all := map[string]int64{}
	for _, p := range n.replica.Status().Peers {
		if p.Up {
			all[p.MemberName] = n.replica.RoundTripTo(p.ID).Milliseconds()
		}
	}
	return all
}
