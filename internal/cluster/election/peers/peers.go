// Package peers drives the election for a cluster that is configured with a static list of nodes.
// Every node has the same list, and the replication connections are the only source of liveness
// information.
//
// No external record can reveal an existing cluster. The cluster is therefore bootstrapped only
// when every listed node is connected and empty. The node with the lowest list entry bootstraps it.
package peers

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// retryInterval is the delay after a bootstrap that did not reach every node. It is also the
// interval at which the nodes are polled.
const retryInterval = time.Second

// A Replica is the part of the replicated log that this driver uses.
type Replica interface {
	election.Replica
	SetAddresses([]string)
	Address() string
	FoundAll(table []byte) error
}

// Config configures a Driver.
type Config struct {
	Replica  Replica
	Peers    []string // host:port of every node, in any order
	Self     string   // this node's entry in Peers
	Replicas int
	Weight   int // election preference of this node, the same as in the replica's configuration
	Logger   *slog.Logger
}

// A Driver runs the election for one node. Create it with New and start it with Run.
type Driver struct {
	cfg        Config
	lastLogged string // last progress message
	init       atomic.Bool
}

// Init makes this node bootstrap the cluster as soon as a majority is connected, without waiting
// for all nodes. An operator who requests this asserts that the missing nodes hold no data that is
// still needed.
func (d *Driver) Init() { d.init.Store(true) }

// New returns a Driver.
func New(cfg Config) *Driver { return &Driver{cfg: cfg} }

// Announce does nothing, because this driver has no external registry.
func (d *Driver) Announce(string, bool) {}

// Trouble returns "", because this driver depends on no external service.
func (d *Driver) Trouble() string { return "" }

// Run bootstraps the cluster if it does not exist yet, and runs the election until ctx is done.
func (d *Driver) Run(ctx context.Context) error {
	others := slices.DeleteFunc(slices.Clone(d.cfg.Peers), func(p string) bool { return p == d.cfg.Self })
	d.cfg.Replica.SetAddresses(others)
	var wg sync.WaitGroup
	wg.Go(func() { d.bootstrap(ctx) })
	err := election.Run(ctx, d.cfg.Replica, connectionView{}, d.cfg.Weight, d.cfg.Logger)
	wg.Wait()
	return err
}

// connectionView is an election.View that adds nothing to the state of the replication connections.
type connectionView struct{}

func (connectionView) Gate() election.Gate          { return election.Gate{} }
func (connectionView) Unregistered(replica.ID) bool { return false }
func (connectionView) JoinOrder(replica.ID) uint64  { return 0 }
func (connectionView) Changed() <-chan struct{}     { return nil }

// bootstrap returns when the node belongs to a cluster. It creates the cluster if this node is
// responsible for doing so.
func (d *Driver) bootstrap(ctx context.Context) {
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		changed := d.cfg.Replica.Changed()
		st := d.cfg.Replica.Status()
		if st.Founded {
			return
		}
		if t := d.decide(&st); t != nil {
			if err := d.cfg.Replica.FoundAll(t.Append(nil)); err != nil {
				d.cfg.Logger.Warn("Cannot bootstrap the cluster on every node yet", "error", err)
			}
			changed = nil // retry at the next tick, if still necessary
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// decide returns the initial member table if this node should bootstrap the cluster now, and
// nil otherwise.
func (d *Driver) decide(st *replica.Status) *membership.Table {
	f := membership.Founding{
		Replicas: d.cfg.Replicas, All: true, Names: d.cfg.Peers, Init: d.init.Load(), Vacant: membership.NewID,
		Secret: membership.NewSecret(), Now: time.Now(),
		Self: membership.Participant{MemberName: st.MemberName, ID: uint64(st.ID), Address: d.cfg.Replica.Address(), Key: st.Key, Empty: st.Empty, Founded: st.Founded},
	}
	_, _ = rand.Read(f.Cluster[:])
	for i := range st.Peers {
		if p := &st.Peers[i]; p.Up && p.Reported {
			f.Others = append(f.Others, membership.Participant{
				MemberName: p.MemberName, ID: uint64(p.ID), Address: p.Address, Key: p.Key, Empty: p.Empty, Founded: p.Founded,
			})
		}
	}
	t, why := membership.Found(f)
	d.logProgress(t, why, &f)
	return t
}

// logProgress logs the state of the bootstrap whenever it changes.
func (d *Driver) logProgress(t *membership.Table, why string, f *membership.Founding) {
	var missing []string
	for _, name := range d.cfg.Peers {
		hasName := func(p membership.Participant) bool { return p.MemberName == name }
		if name != f.Self.MemberName && !slices.ContainsFunc(f.Others, hasName) {
			missing = append(missing, name)
		}
	}
	text := "This node has no cluster yet: " + why
	switch {
	case t != nil && len(missing) > 0:
		text = fmt.Sprintf("%d of %d nodes are connected: bootstrapping the cluster without %s", len(d.cfg.Peers)-len(missing), len(d.cfg.Peers), strings.Join(missing, ", "))
	case t != nil:
		text = fmt.Sprintf("All %d nodes are connected: bootstrapping the cluster", len(d.cfg.Peers))
	case len(missing) > 0 && f.Self.Empty && !slices.ContainsFunc(f.Others, func(p membership.Participant) bool { return p.Founded }):
		text = fmt.Sprintf("Waiting for %d of %d nodes to bootstrap the cluster: %s", len(missing), len(d.cfg.Peers), strings.Join(missing, ", "))
	}
	if text != d.lastLogged {
		d.lastLogged = text
		d.cfg.Logger.Info(text)
	}
}
