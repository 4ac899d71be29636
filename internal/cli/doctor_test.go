//go:build unix

package cli

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/security/protection"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const (
	soundPlugins = `<plugins><simpleAuthenticationPlugin><users><authenticationUser username="ops" password="sesame-4711" groups="admins"/></users></simpleAuthenticationPlugin>
<authorizationPlugin><map><authorizationMap><authorizationEntries><authorizationEntry queue=">" read="admins" write="admins" admin="admins"/>
<authorizationEntry topic=">" read="admins" write="admins" admin="admins"/></authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>`
	soundXML = `<broker brokerName="orders" dataDirectory="%[1]s/data">` + soundPlugins + `
<persistenceAdapter><replicatedLevelDB directory="%[1]s/data/leveldb" peers="%[2]s" self="%[3]s" securityToken="0123456789abcdef"/></persistenceAdapter>
<sslContext><sslContext keyStore="%[1]s/node.pem"/></sslContext>
<transportConnectors><transportConnector name="stomp" uri="stomp+ssl://127.0.0.1:0"/></transportConnectors></broker>`
)

// A sizedDisk has a terabyte, of which free bytes are available.
type sizedDisk struct {
	vfs.FS
	free uint64
}

func (d sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: d.free, UsedBytes: 1<<40 - d.free}, nil
}

// A wardNode is a member of a cluster in the process of the test.
type wardNode struct {
	name, dir, xml string
	world          node.World
	certified      time.Duration
}

func (w *wardNode) edit(t *testing.T, old, next string) {
	w.xml = strings.Replace(w.xml, old, next, 1)
	ca.File(t, w.dir, "activemq.xml", []byte(w.xml))
}

// startWard runs three sound nodes after plant has changed them, and returns when the cluster is complete.
func startWard(t *testing.T, plant func([]*wardNode)) (all []*wardNode) {
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, port := range ports {
		names = append(names, fmt.Sprint("127.0.0.1:", port))
	}
	for _, name := range names {
		w := &wardNode{name: name, dir: t.TempDir(), certified: 1000 * time.Hour, world: node.World{FS: sizedDisk{vfs.Default, 1 << 39}, OpenFiles: 65536}}
		w.xml = fmt.Sprintf(soundXML, w.dir, strings.Join(names, ","), name)
		all = append(all, w)
	}
	plant(all)
	for _, w := range all {
		w.start(t)
	}
	for _, w := range all {
		awaitCommand(t, 0, "cluster", "status", "--complete", "--data", filepath.Join(w.dir, "data"))
	}
	return all
}

func (w *wardNode) start(t *testing.T) {
	ca.File(t, w.dir, "node.pem", ca.New(t, "ca").Issue(t, "node", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(w.certified) }).PEM(t))
	sources := config.Sources{File: ca.File(t, w.dir, "activemq.xml", []byte(w.xml)), Flags: map[string]string{"console": "off"}}
	w.world.Reload = func() (*config.Config, error) {
		cfg, _, err := config.Load(sources)
		return cfg, err
	}
	cfg, err := w.world.Reload()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(cfg.DataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	n, err := node.New(w.world, cfg, cfg.Report(), slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		if err := n.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
}

// awaitCommand waits until a command has the given exit status.
func awaitCommand(t *testing.T, want int, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timing.Timeout(4*time.Second))
	defer cancel()
	for out, code := runHere(t, args...); code != want; out, code = runHere(t, args...) {
		if timing.Sleep(ctx, 20*time.Millisecond) != nil || t.Failed() {
			t.Fatalf("%v: exit status %d, want %d:\n%s", args, code, want, out)
		}
	}
}

// wantFindings runs the doctor on w, and compares the exit status and the findings, each as its check and its nodes.
func (w *wardNode) wantFindings(t *testing.T, flags string, want ...string) {
	t.Helper()
	out, errs, code := quorate(t, append([]string{"doctor", "--json", "--data", filepath.Join(w.dir, "data")}, strings.Fields(flags)...)...)
	var result checkup
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		t.Fatal(err, out, errs)
	}
	if got := summaryOf(result); !slices.Equal(got, want) || code != min(len(want), 1) {
		t.Errorf("exit status %d with %q, want %q:\n%s", code, got, want, out)
	}
}

func summaryOf(result checkup) (lines []string) {
	for _, f := range result.Findings {
		lines = append(lines, strings.TrimSpace(f.Check+" "+strings.Join(f.Nodes, " ")))
	}
	return lines
}

func namesOf(all []*wardNode) string {
	return strings.Join(slices.Sorted(slices.Values([]string{all[0].name, all[1].name, all[2].name})), " ")
}

func TestDoctorOnASoundCluster(t *testing.T) {
	t.Parallel()
	all := startWard(t, func([]*wardNode) {})
	all[0].wantFindings(t, "", "machines "+namesOf(all), "backups")
	must(t, "backup", t.TempDir(), "--data", filepath.Join(all[1].dir, "data"))
	for _, w := range all {
		w.wantFindings(t, "--skip machines")
	}
	all[0].wantFindings(t, "--skip machines --backup-age 1ms", "backups")
}

func TestDoctorOnAFaultyCluster(t *testing.T) {
	t.Parallel()
	all := startWard(t, func(all []*wardNode) {
		for _, w := range all {
			w.edit(t, soundPlugins, "")
			w.edit(t, ` securityToken="0123456789abcdef"`, "")
		}
		all[0].edit(t, `<broker `, `<broker brokerNmae="typo" `)
		all[0].certified = 100 * time.Hour
		all[1].world.Now = func() time.Time { return time.Now().Add(10 * time.Second) }
		all[1].world.OpenFiles = 1024
		all[2].world.FS = sizedDisk{vfs.Default, 1 << 36}
	})
	a, b, c, each := all[0], all[1], all[2], namesOf(all)
	b.edit(t, `brokerName="orders"`, `brokerName="orders" advisorySupport="false"`)
	c.edit(t, `</broker>`, ``)
	if err := errors.Join(os.Chmod(filepath.Dir(a.dir), 0o755), os.Chmod(a.dir, 0o755), os.Chmod(filepath.Join(a.dir, "node.pem"), 0o644)); err != nil {
		t.Fatal(err)
	}
	reloads := slices.Sorted(slices.Values([]string{"reload " + b.name, "reload " + c.name}))
	want := []string{"machines " + each, reloads[0], reloads[1], "settings " + a.name, "logins " + each, "permissions " + each, "token " + each,
		"secrets " + a.name, "certificates " + a.name, "clocks " + b.name, "backups", "disk " + c.name, "files " + b.name}
	for dir := a.dir; dir != "/"; dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && info.Mode()&1 == 0 { // a private TMPDIR protects the key
			want = slices.DeleteFunc(want, func(line string) bool { return line == "secrets "+a.name })
		}
	}
	b.wantFindings(t, "", want...)
}

// soundSurvey returns the answers of three nodes that pass every check. The first is the master.
func soundSurvey() *survey {
	now := time.Now()
	s := &survey{maxBackupAge: time.Hour, view: console.Status{Node: "a", Master: "a", Role: console.Master, Ready: true, Replicas: 3, Quorum: 2, Version: "1"}}
	for _, name := range []string{"a", "b", "c"} {
		s.view.Members = append(s.view.Members, console.Member{MemberName: name, Address: name + ":61619", Up: true})
	}
	for _, m := range s.view.Members {
		s.nodes = append(s.nodes, &patient{
			name: m.MemberName, status: &console.Status{Ready: true, Version: "1", Members: s.view.Members},
			backups: &api.Backups{Now: now, Activity: backup.Activity{Latest: &backup.Receipt{Time: now, Serial: 1}}},
			inspection: &console.Inspection{Protections: protection.All(), Token: true, DiskSize: 100, DiskRoom: 50,
				MemoryLimit: 512 << 20, Memory: 768 << 20, OpenFilesLimit: 4096, ConnectionLimit: 3000},
		})
	}
	return s
}

func TestDoctorChecks(t *testing.T) {
	site := func(p *patient, silence time.Duration) {
		p.backups.Readers = []backup.LogReader{{Name: "site west", LastContact: p.backups.Now.Add(-silence)}}
	}
	for name, c := range map[string]struct {
		plant func(s *survey, a, b *patient)
		want  string
	}{
		"nothing":                       {func(*survey, *patient, *patient) {}, ""},
		"no master":                     {func(s *survey, _, _ *patient) { s.view.Master = "" }, "master"},
		"a failed node":                 {func(_ *survey, _, b *patient) { b.status.Ready = false }, "master b"},
		"a missing node":                {func(s *survey, _, _ *patient) { s.view.Members[2].Up, s.nodes = false, s.nodes[:2] }, "members c"},
		"a lagging node":                {func(s *survey, _, _ *patient) { s.view.Members[1].Late = time.Hour.Milliseconds() }, "members b"},
		"a note":                        {func(_ *survey, a, b *patient) { a.status.Notes, b.status.Notes = []string{"x"}, []string{"x"} }, "status a b"},
		"a note that has its own check": {func(_ *survey, a, _ *patient) { a.status.AddNote(console.NoteIneligible, "any text") }, ""},
		"a note that reads like one":    {func(_ *survey, a, _ *patient) { a.status.AddNote(console.NoteNoLink, "no quorum: x") }, "status a"},
		"a bridge":                      {func(s *survey, _, _ *patient) { s.view.Bridges = []console.Bridge{{Refused: true}} }, "status"},
		"one node":                      {func(s *survey, _, _ *patient) { s.view.Replicas = 1 }, "size"},
		"four nodes":                    {func(s *survey, _, _ *patient) { s.view.Replicas = 4 }, "size"},
		"one host":                      {func(s *survey, _, _ *patient) { s.view.Members[2].Address = "A:61620" }, "machines a c"},
		"one file server":               {func(_ *survey, a, b *patient) { a.inspection.FileServer, b.inspection.FileServer = "nas", "nas" }, "machines a b"},
		"another version":               {func(_ *survey, _, b *patient) { b.status.Version = "2" }, "versions b"},
		"other users":                   {func(s *survey, _, _ *patient) { s.view.ConfigMismatches = []console.ConfigMismatch{{Node: "c"}} }, "differences c"},
		"a plain port":                  {func(_ *survey, a, _ *patient) { a.inspection.PlainPorts = []string{"0.0.0.0:61616"} }, "tls a"},
		"a late clock":                  {func(_ *survey, a, _ *patient) { a.minAhead, a.maxAhead = -3*time.Second, -2*time.Second }, "clocks a"},
		"a slow answer":                 {func(_ *survey, a, _ *patient) { a.minAhead, a.maxAhead = -9*time.Second, 0 }, ""},
		"a distant node":                {func(_ *survey, a, _ *patient) { a.inspection.RoundTrips = map[string]int64{"b": 20, "c": 1e6} }, "network c"},
		"an old backup": {func(_ *survey, _, b *patient) {
			b.backups.Latest = &backup.Receipt{Time: time.Now().AddDate(0, 0, -1), Serial: 2}
		}, "backups"},
		"a node that has not heard of the backup": {func(_ *survey, a, _ *patient) { a.backups.Latest = nil }, ""},
		"a silent standby":                        {func(_ *survey, a, _ *patient) { site(a, time.Hour) }, "standby"},
		"a standby that has changed its source":   {func(_ *survey, a, b *patient) { site(a, time.Hour); site(b, 0) }, ""},
		"a full store":                            {func(_ *survey, a, _ *patient) { a.overview = &api.Overview{Store: api.Limit{Used: 9, Limit: 10}} }, "disk"},
		"a new history": {func(_ *survey, _, b *patient) {
			b.status.Store.History = &console.MessageHistory{Since: time.Now(), RetentionMillis: 1e8}
		}, ""},
		"a history at its limit":   {func(_ *survey, _, b *patient) { b.status.Store.History = &console.MessageHistory{ShortenedBy: "limit"} }, "history b"},
		"a history on a full disk": {func(_ *survey, a, _ *patient) { a.status.Store.History = &console.MessageHistory{ShortenedBy: "disk"} }, "history a"},
		"little memory":            {func(_ *survey, _, b *patient) { b.inspection.Memory = 512 << 20 }, "memory b"},
		"many clients":             {func(_ *survey, a, _ *patient) { a.status.Connectors = []console.Connector{{Connections: 2900}} }, "files a"},
		"a backup that only a silent node knows": {func(s *survey, a, b *patient) {
			a.backups.Latest, s.nodes[2].backups.Latest, b.backups, b.err = nil, nil, nil, context.DeadlineExceeded
		}, "unexamined b"},
		"a node without an answer": {func(_ *survey, _, b *patient) { *b = patient{name: "b", err: context.DeadlineExceeded} }, "unexamined b"},
	} {
		s := soundSurvey()
		c.plant(s, s.nodes[0], s.nodes[1])
		result, status := s.examine(nil), error(exit(1))
		if c.want == "" {
			status = nil
		} else if strings.HasPrefix(c.want, unexamined) {
			status = exitUnknown
		}
		if got := strings.Join(summaryOf(result), ";"); got != c.want || !errors.Is(result.exitStatus(), status) {
			t.Errorf("%s: got %q and %v, want %q", name, got, result.exitStatus(), c.want)
		}
	}
}
