package test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// forEachDriver runs a test with each election driver: peers and ZooKeeper.
func forEachDriver(t *testing.T, f func(t *testing.T, setup proc.Setup)) {
	t.Run("peers", func(t *testing.T) { f(t, proc.Setup{Nodes: 3}) })
	t.Run("zookeeper", func(t *testing.T) {
		// No ZooKeeper server fails in these tests, and a single one starts faster.
		zk := zookeeper.New(t, zookeeper.Options{Servers: shortOrLong(1, 3)})
		f(t, proc.Setup{Nodes: 3, Zk: zk.Connect()})
	})
}

// shortOrLong returns long in make suite NAME=e2e-long, and short otherwise.
func shortOrLong(short, long int) int {
	if proc.Long {
		return long
	}
	return short
}

// maxNormalGap is the longest pause in confirmations that wantSameMaster accepts. It is twice the
// leader timeout. The injected faults last three seconds or more, so they would cause a longer pause.
const maxNormalGap = 2 * time.Second

// wantSameMaster runs an action that must not disturb a cluster under load. No node may start a new
// term, and confirmations must continue. It returns the master. The cluster must have the default
// timeouts, because long timeouts would hide a false election.
func wantSameMaster(ctx context.Context, t *testing.T, c *proc.Cluster, run *load.Run, label string, do func(master *proc.Node)) *proc.Node {
	t.Helper()
	waitAllReady(ctx, t, c)
	for _, n := range c.Nodes { // a master that waits a second for a processor rightly steps down
		if err := syscall.Setpriority(syscall.PRIO_PGRP, n.Pid(), -10); err != nil {
			t.Logf("%s keeps its priority: %v", n.Name, err)
		}
	}
	master, marks, from := c.Master(ctx), logMarks(c.Nodes), time.Now()
	term := statusOf(ctx, t, master).Term
	do(master)
	if gap, n := run.History.Gap(from, time.Now()), promotions(marks); gap > maxNormalGap || n > 0 {
		t.Fatalf("%s: %d promotions, and no confirmation for %v", label, n, gap)
	}
	for _, n := range c.Nodes {
		if now := statusOf(ctx, t, n).Term; now > term {
			t.Fatalf("%s: %s has moved from term %d to term %d", label, n.Name, term, now)
		}
	}
	return master
}

// promotions counts the promotions to master that the nodes logged after their marks.
func promotions(marks map[*proc.Node]int) (n int) {
	for node, at := range marks {
		n += node.Log.Count(at, "Promoted to master")
	}
	return n
}

// timeout returns a context for a whole test. Only a test that hangs uses all of its time, so the
// timeout is at least ten minutes.
func timeout(t *testing.T, d time.Duration) context.Context {
	proc.Build(t)
	ctx, cancel := context.WithTimeout(context.Background(), max(d, 10*time.Minute))
	t.Cleanup(cancel)
	return ctx
}

// rounds returns how often a fault is repeated: QUORATE_ROUNDS if it is set, and fallback
// otherwise.
func rounds(fallback int) int {
	if n, err := strconv.Atoi(os.Getenv("QUORATE_ROUNDS")); err == nil && n > 0 {
		return n
	}
	return fallback
}

// TestKillMaster kills the master repeatedly under load. No confirmed message may be lost, and the
// messages of each producer must stay in order.
func TestKillMaster(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 10*time.Minute)
		c := proc.New(t, setup)
		master := startComplete(ctx, t, c)
		run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a", "/queue/b", "/queue/c"},
			Producers: 3, Consumers: 3, Window: 20, Size: 256, Prefetch: 50})
		defer run.Stop()
		var gaps []time.Duration
		for range rounds(shortOrLong(1, 5)) {
			waitConfirmed(ctx, t, run, 500)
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

// waitConfirmed waits for n more confirmations.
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

// runUntil lets the load run until the given time.
func runUntil(ctx context.Context, t *testing.T, run *load.Run, until time.Time) {
	t.Helper()
	for time.Now().Before(until) {
		waitConfirmed(ctx, t, run, 10)
	}
}

// waitVoter waits until the status of n shows every node as a voter that is up.
func waitVoter(ctx context.Context, t *testing.T, c *proc.Cluster, n *proc.Node) {
	t.Helper()
	awaitStatus(ctx, t, n, "all nodes are voters", func(st console.Status) bool {
		return len(st.Members) == len(c.Nodes) && !slices.ContainsFunc(st.Members, func(m console.Member) bool { return !m.Up || m.Learning || m.Vacant })
	})
}

// drainAndCheck stops the producers, drains the queues and checks the history for violations.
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

// TestPauseMaster suspends the master's process to simulate a hung machine. Another node must take
// over. When the old master resumes, it must neither confirm nor deliver messages.
func TestPauseMaster(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 5*time.Minute)
		c := proc.New(t, setup)
		startComplete(ctx, t, c)
		run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a", "/queue/b"},
			Producers: 2, Consumers: 2, Window: 20, Size: 256, Prefetch: 50})
		defer run.Stop()
		var gaps []time.Duration
		for range rounds(shortOrLong(1, 3)) {
			waitConfirmed(ctx, t, run, 300)
			master := c.Master(ctx)
			paused, serving := time.Now(), master.Log.Mark()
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
			// Another goroutine closes the client port. Until then, Cluster.Master can return this node.
			if _, err := master.Log.Wait(ctx, serving, "Master stopped"); err != nil {
				t.Fatalf("the old master: %v", err)
			}
		}
		drainAndCheck(ctx, t, run)
		reportGaps(t, "SIGSTOP", gaps)
	})
}

// waitPromoted waits until one of the nodes logs its promotion to master, and returns that node.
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
		t.Fatal("no node was promoted")
		return nil
	}
}
