package disks

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/lab/orders"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// TestDamage damages one file after another in clusters under load. QUORATE_DAMAGE selects the runs:
// "all", a range of numbers such as "1-40", or a regular expression for their names. The numbers depend
// on the seed. The flag -parallel sets how many clusters run at once.
func TestDamage(t *testing.T) {
	selection := os.Getenv("QUORATE_DAMAGE")
	if selection == "" {
		t.Skip("QUORATE_DAMAGE is not set")
	}
	selected, ensemble, total := selectRuns(t, selection), "", 0
	for _, g := range planDamage(seed.Of(t)) {
		if g.runs = slices.DeleteFunc(g.runs, func(r damageRun) bool { return !selected(r) }); len(g.runs) == 0 {
			continue
		}
		total += len(g.runs)
		zk := ""
		if g.zooKeeper {
			if ensemble == "" {
				ensemble = zookeeper.New(t, zookeeper.Options{Servers: 1, TickTime: 10 * time.Second}).Connect()
			}
			zk = ensemble
		}
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			for len(g.runs) > 0 { // a failed run leaves its cluster in an unknown state, so the next run gets a new one
				t.Run("cluster", func(t *testing.T) { g.runUntilFailure(t, zk) })
			}
		})
	}
	if total == 0 {
		t.Fatalf("QUORATE_DAMAGE=%s selects no run", selection)
	}
	t.Logf("%d runs", total)
}

func selectRuns(t *testing.T, selection string) func(damageRun) bool {
	var first, last int
	if n, _ := fmt.Sscanf(selection, "%d-%d", &first, &last); n > 0 {
		return func(r damageRun) bool { return first <= r.number && r.number <= max(first, last) }
	}
	name, err := regexp.Compile(selection)
	if err != nil {
		t.Fatal(err)
	}
	return func(r damageRun) bool { return selection == "all" || name.MatchString(r.String()) }
}

// runUntilFailure performs runs on a new cluster, and removes them from g.
func (g *damageGroup) runUntilFailure(t *testing.T, zk string) {
	runs := g.runs
	g.runs = nil // in case the cluster does not start
	d := newDamageBench(t, g, zk)
	for i, r := range runs {
		g.runs = runs[i+1:]
		if !t.Run(r.String(), func(t *testing.T) { d.TB, d.c.T = t, t; d.run(r) }) {
			return
		}
	}
	d.TB, d.c.T = t, t
	d.verifyStopped()
}

// A damageBench is a cluster with a backlog in its index.
type damageBench struct {
	*bench
	standby *proc.Node   // may be nil
	all     []*proc.Node // the members and the standby
	backlog backlog
}

func newDamageBench(t *testing.T, g *damageGroup, zk string) *damageBench {
	const sizes = `generationSize="4mb" logSize="1mb" logLimit="16mb"`
	ctx, cancel := context.WithTimeout(context.Background(), runsPerCluster*waitTimeout)
	t.Cleanup(cancel)
	setup := proc.Setup{Nodes: g.nodes, AllClients: g.allClients, LongTimeouts: true, Extra: sizes, Elements: spillPolicy}
	if zk != "" {
		setup.Zk = fmt.Sprintf("%s/%x", zk, rand.Uint64())
	}
	d := &damageBench{bench: &bench{TB: t, ctx: ctx, c: proc.New(t, setup), patience: waitTimeout}}
	d.all = slices.Clone(d.c.Nodes)
	ports, err := proc.Ports(g.nodes)
	d.check(err)
	var consoles []string
	for i, n := range d.c.Nodes {
		address := fmt.Sprintf("127.0.0.1:%d", ports[i])
		n.Env, consoles = append([]string{"QUORATE_CONSOLE=" + address}, proc.ConsoleLogin...), append(consoles, "http://"+address)
	}
	if g.standby {
		d.standby = proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true, Extra: sizes}).Nodes[0]
		d.standby.Name = "standby"
		d.standby.Env = []string{"QUORATE_CONSOLE=off", "QUORATE_FOLLOW=" + strings.Join(consoles, ","), "QUORATE_FOLLOW_PASSWORD=admin"}
		d.all = append(d.all, d.standby)
	}
	for _, n := range d.all {
		if n.Env = append(n.Env, orders.ScrubOften+"=1", "GOMAXPROCS=1"); g.retain {
			n.Env = append(n.Env, orders.KeepRetained+"=1")
		}
	}
	d.c.Start()
	d.awaitHealthy(d.c.Nodes)
	d.backlog = d.sendBacklog("first", g.backlog, true)
	d.requireEqual()
	if g.standby {
		d.c.Start(d.standby)
		d.awaitStandby()
	}
	return d
}

func (d *damageBench) run(r damageRun) {
	name := fmt.Sprint("run", r.number)
	traffic := load.Start(d.ctx, load.Plan{Addrs: d.c.Addrs(), Name: name, Queues: []string{"/queue/load." + name},
		Producers: 1, Consumers: 1, Window: 5, Prefetch: 10, Size: 300, Rate: 20, NoHeartBeats: true,
		// A consumer that reconnects to another node may briefly exist twice.
		Subscribe: func(int) []string { return []string{"activemq.exclusive", "true"} }})
	d.Cleanup(traffic.Stop)
	d.loads = []*load.Run{traffic}
	pending := []backlog{d.backlog}
	var spilled backlog
	switch r.file {
	case closedSegment: // the log must keep a full segment, because the index does not have its entries yet
		pending = append(pending, d.sendBacklog(name+".log", 1200<<10, true))
	case spillTable:
		spilled = d.sendBacklog("spill."+name, 6<<20, false)
	}
	d.confirm(15)

	victim := d.c.Master(d.ctx)
	switch r.role {
	case "slave":
		victim = d.c.Others(victim)[r.number%(len(d.c.Nodes)-1)]
	case "standby":
		victim = d.standby
	}
	mark := victim.Log.Mark()
	path := d.damage(victim, r)
	// The spill is not scrubbed. It must report a loss, but a compaction may already have read the file.
	if r.file != spillTable || d.receiveRest(spilled) < spilled.count {
		d.awaitReport(victim, mark, r, path)
	}
	d.awaitHealthy(d.all)
	d.confirm(5)
	d.backlog = d.sendBacklog(name, d.backlog.count*bodySize, true)
	d.requireEqual() // also writes the new backlog to the index
	for _, b := range pending {
		d.receiveBacklog(b)
	}
	d.checkHistory()
	if d.standby != nil {
		d.awaitStandby()
	}
}

// damage performs the damage of a run, and returns the path of the file.
func (d *damageBench) damage(n *proc.Node, r damageRun) (path string) {
	switch {
	case r.state == "running": // a pause keeps the node from replacing the file after it has been chosen
		d.check(n.Pause())
		defer func() { d.check(n.Resume()) }()
	case r.number%2 == 0:
		d.check(n.Kill())
	default:
		d.check(n.Stop(d.ctx))
	}
	paths, err := filepath.Glob(filepath.Join(n.Dir, "leveldb", r.file.pattern))
	d.check(err)
	var target []byte
	switch {
	case r.file.body && n != d.standby: // a verification does not make a standby write its index
		target = d.backlog.body(d.backlog.count / 2)[100:132]
		paths = slices.DeleteFunc(paths, func(path string) bool {
			data, err := os.ReadFile(path)
			return err != nil || !bytes.Contains(data, target)
		})
	case r.file.name == "newest-segment": // a recycled file has unused bytes in its middle
		target = fmt.Appendf(nil, "run%dp0:", r.number)
	case r.file == closedSegment:
		paths = paths[:len(paths)-1]
	case r.file.optional && len(paths) == 0: // for example, the node joined after the bootstrap
		paths = []string{filepath.Join(n.Dir, "leveldb", r.file.pattern)}
		d.check(os.WriteFile(paths[0], []byte("the contents of another file"), 0o600))
	case r.file == spillTable: // the newest table may still be growing
		paths = paths[:min(len(paths), 1)]
	}
	if len(paths) == 0 {
		d.Fatalf("%s has no %s", n.Name, r.file.name)
	}
	path = paths[len(paths)-1]
	d.Logf("%s: %s %s", n.Name, r.harm, strings.TrimPrefix(path, n.Dir))
	d.check(r.harm.apply(path, target))
	if r.state == "stopped" {
		d.c.Start(n)
	}
	return path
}

// awaitReport waits until the node has found the damage by itself, and has named it in a warning.
func (d *damageBench) awaitReport(n *proc.Node, mark int, r damageRun, path string) {
	if !r.noticeable() {
		return
	}
	name := regexp.QuoteMeta(strings.TrimSuffix(filepath.Base(path), ".sst"))
	if r.file.logged != "" {
		name = "/" + name + "|" + r.file.logged
	}
	report := regexp.MustCompile(`(?i)\| (WARN|ERROR) .*(` + name + `)`)
	d.until("the log of "+n.Name+" names the damage", func() bool {
		d.checkRunning(n)
		lines := n.Log.Since(mark)
		i := slices.IndexFunc(lines, report.MatchString)
		if i >= 0 {
			d.Log(strings.ReplaceAll(lines[i], n.Dir, ""))
		}
		return i >= 0
	})
}

func (d *damageBench) checkRunning(n *proc.Node) {
	if !n.Running() {
		d.Fatalf("%s has exited: %s", n.Name, n.Log.Tail(1))
	}
}

// awaitHealthy waits until each node is ready, and its scrubber has found nothing in a new pass.
func (d *damageBench) awaitHealthy(nodes []*proc.Node) {
	since := time.Now()
	for _, n := range nodes {
		d.until(n.Name+" is ready and intact", func() bool {
			d.checkRunning(n)
			st, err := d.status(n)
			i := st.Integrity
			return err == nil && st.Ready && st.Damage.Problem == "" && i.Scrubbed.After(since) && len(i.ScrubDamaged) == 0 &&
				!slices.ContainsFunc(st.Members, func(m console.Member) bool { return !m.Up || m.Learning || m.Unfit != "" })
		})
	}
}

// requireEqual requires a verification to find intact files and equal replicas.
func (d *damageBench) requireEqual() {
	var v console.Verification
	d.check(console.NewClient(d.c.Nodes[0].Dir+"/quorate.sock").Ask(d.ctx, http.MethodPost, "/api/v1/cluster/verify", nil, &v))
	if v.Result != console.ReplicasEqual {
		d.Fatal(&v)
	}
}

// awaitStandby waits until the standby site has the position and the messages of the idle master.
func (d *damageBench) awaitStandby() {
	d.until("the standby site has caught up", func() bool {
		want, err := d.status(d.c.Master(d.ctx))
		d.check(err)
		got, err := d.status(d.standby)
		return err == nil && got.Ready && got.Applied == want.Applied && got.Store.Messages == want.Store.Messages
	})
}

// verifyStopped checks each store with the offline command, which is independent of the scrubber.
func (d *damageBench) verifyStopped() {
	binary, err := proc.LabBinary()
	d.check(err)
	for _, n := range d.all {
		d.check(n.Kill())
	}
	for _, n := range d.all {
		if out, err := exec.CommandContext(d.ctx, binary, "store", "verify", filepath.Join(n.Dir, "leveldb")).CombinedOutput(); err != nil {
			d.Errorf("%s: %v\n%s", n.Name, err, out)
		}
	}
}
