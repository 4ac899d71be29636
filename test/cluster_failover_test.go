package test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// drivers runs a test with each of the two ways to elect a master.
func forEachDriver(t *testing.T, f func(t *testing.T, setup proc.Setup)) {
	t.Run("peers", func(t *testing.T) { f(t, proc.Setup{Nodes: 3}) })
	t.Run("zookeeper", func(t *testing.T) { f(t, proc.Setup{Nodes: 3, Zk: ensemble(t).Connect()}) })
}

// hiccup is for how long confirmations may stop though nothing is wrong: a busy
// machine and a slow disk manage that. What the tests look for takes longer: the
// faults that must not be noticed last for three seconds and more.
const maxNormalGap = 2 * time.Second

// undisturbed does something that must not disturb a cluster under load: the master stays, and
// confirmations go on. It returns the master. A busy machine deposes one now and then, so it is
// tried up to five times: a fault of the product shows each time.
func undisturbed(ctx context.Context, t *testing.T, c *proc.Cluster, run *load.Run, label string, do func(master *proc.Node)) *proc.Node {
	t.Helper()
	for tries := 1; ; tries++ {
		master, marks, from := c.Master(ctx), logMarks(c.Nodes), time.Now()
		do(master)
		gap, promotions := run.History.Gap(from, time.Now()), promotions(marks)
		t.Logf("%s: longest gap %v, %d promotions", label, gap, promotions)
		if gap <= maxNormalGap && promotions == 0 {
			return master
		}
		if tries == 5 {
			t.Fatalf("%s disturbed the cluster each time", label)
		}
	}
}

// promotions counts how often a node became master since some marks.
func promotions(marks map[*proc.Node]int) (n int) {
	for node, at := range marks {
		n += node.Log.Count(at, "Promoted to master")
	}
	return n
}

// timeout returns a context for a whole test. Only one that hangs needs all of its time, so the
// shortest is long enough for any machine.
func timeout(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), max(d, 5*time.Minute))
	t.Cleanup(cancel)
	return ctx
}

// rounds gives how often a fault is repeated: few in the everyday run, as many
// as QUORATE_ROUNDS says where somebody wants figures.
func rounds(fallback int) int {
	if n, err := strconv.Atoi(os.Getenv("QUORATE_ROUNDS")); err == nil && n > 0 {
		return n
	}
	return fallback
}

// TestKillMaster kills the master again and again under load. Nothing that was
// confirmed may be lost, and no producer's order broken.
func TestKillMaster(t *testing.T) {
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 10*time.Minute)
		c := proc.New(t, setup)
		c.Start()
		master := c.Master(ctx)
		run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a", "/queue/b", "/queue/c"},
			Producers: 3, Consumers: 3, Window: 20, Size: 256, Prefetch: 50})
		defer run.Stop()
		var gaps []time.Duration
		for range rounds(5) {
			waitConfirmed(ctx, t, run, 500)
			marks := map[*proc.Node]int{}
			for _, n := range c.Nodes {
				marks[n] = n.Log.Mark()
			}
			killed := time.Now()
			if err := master.Kill(); err != nil {
				t.Fatal(err)
			}
			waitConfirmed(ctx, t, run, 500)
			gap := run.History.Gap(killed, time.Now())
			gaps = append(gaps, gap)
			dead := master
			master = c.Master(ctx)
			mark := dead.Log.Mark()
			c.Start(dead)
			c.Attached(ctx, dead, mark)
		}
		drainAndCheck(ctx, t, run)
		reportGaps(t, "kill -9", gaps)
	})
}

// confirmAfter waits for n more confirmations.
func waitConfirmed(ctx context.Context, t *testing.T, run *load.Run, n int) {
	t.Helper()
	_, from, _ := run.History.Counts()
	for {
		changed := run.History.Changed()
		if _, now, _ := run.History.Counts(); now >= from+n {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			sent, confirmed, received := run.History.Counts()
			t.Fatalf("no progress: %d sent, %d confirmed, %d received: %v", sent, confirmed, received, ctx.Err())
		}
	}
}

// confirmUntil lets the load run until a moment.
func runUntil(ctx context.Context, t *testing.T, run *load.Run, until time.Time) {
	t.Helper()
	for time.Now().Before(until) {
		waitConfirmed(ctx, t, run, 10)
	}
}

// seated waits until a node counts as a voter: its own status says so.
func waitVoter(ctx context.Context, t *testing.T, c *proc.Cluster, n *proc.Node) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		out, err := quorate(ctx, "cluster", "status", "--json", "--data", n.Dir)
		if err == nil && strings.Count(out, `"up": true`) == len(c.Nodes) && !strings.Contains(out, `"learning": true`) && !strings.Contains(out, `"vacant": true`) {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("%s is not seated: %v\n%s", n.Name, err, out)
		}
	}
}

// settle stops the producers, drains the queues and judges.
func drainAndCheck(ctx context.Context, t *testing.T, run *load.Run) {
	t.Helper()
	run.StopProducers()
	if err := run.Drain(ctx); err != nil {
		t.Error(err)
	}
	run.Stop()
	for _, violation := range run.History.Check(true) {
		t.Error(violation)
	}
	sent, confirmed, received := run.History.Counts()
	t.Logf("%d sent, %d confirmed, %d received", sent, confirmed, received)
}

func reportGaps(t *testing.T, label string, gaps []time.Duration) {
	slices.Sort(gaps)
	if len(gaps) > 0 {
		t.Logf("%s: gap without a confirmed send: median %v, worst %v, %d rounds: %v",
			label, gaps[len(gaps)/2].Round(time.Millisecond), gaps[len(gaps)-1].Round(time.Millisecond), len(gaps), fmt.Sprint(gaps))
	}
}

// TestPauseMaster stops the master's process as a machine that hangs. Another
// takes over; when the old one goes on, it neither confirms nor delivers.
func TestPauseMaster(t *testing.T) {
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 5*time.Minute)
		c := proc.New(t, setup)
		c.Start()
		c.Master(ctx)
		run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a", "/queue/b"},
			Producers: 2, Consumers: 2, Window: 20, Size: 256, Prefetch: 50})
		defer run.Stop()
		var gaps []time.Duration
		for range rounds(3) {
			waitConfirmed(ctx, t, run, 300)
			master := c.Master(ctx) // on a busy machine not always who was promoted last
			paused := time.Now()
			marks := map[*proc.Node]int{}
			for _, n := range c.Others(master) {
				marks[n] = n.Log.Mark()
			}
			if err := master.Pause(); err != nil {
				t.Fatal(err)
			}
			waitPromoted(ctx, t, marks)
			waitConfirmed(ctx, t, run, 300)
			gaps = append(gaps, run.History.Gap(paused, time.Now()))
			mark := master.Log.Mark()
			if err := master.Resume(); err != nil {
				t.Fatal(err)
			}
			c.Attached(ctx, master, mark)
		}
		drainAndCheck(ctx, t, run)
		reportGaps(t, "SIGSTOP", gaps)
	})
}

// promoted waits until one of the nodes says that it became master.
func waitPromoted(ctx context.Context, t *testing.T, marks map[*proc.Node]int) *proc.Node {
	t.Helper()
	found := make(chan *proc.Node, len(marks))
	wctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for n, mark := range marks {
		go func() {
			if _, err := n.Log.Wait(wctx, mark, "Promoted to master"); err == nil {
				found <- n
			}
		}()
	}
	select {
	case n := <-found:
		return n
	case <-ctx.Done():
		t.Fatal("nobody was promoted")
		return nil
	}
}
