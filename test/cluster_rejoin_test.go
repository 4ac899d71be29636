package test

import (
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestDeletedDirectory deletes a slave's store under load. The node must rejoin as a new member,
// receive a snapshot, log its progress, and become a voter. The cluster must then survive the loss
// of another node.
func TestDeletedDirectory(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, setup proc.Setup) {
		ctx := timeout(t, 5*time.Minute)
		setup.LongTimeouts = true
		c := proc.New(t, setup)
		master := startComplete(ctx, t, c)
		run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a", "/queue/b"},
			Producers: 2, Consumers: 1, Rate: 3000, Window: 50, Size: 1024, Prefetch: 20}) // queue b builds up a backlog
		defer run.Stop()
		waitConfirmed(ctx, t, run, 3000)
		slaves := c.Others(master)
		if err := slaves[0].Kill(); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(slaves[0].Dir); err != nil {
			t.Fatal(err)
		}
		at, mat := slaves[0].Log.Mark(), master.Log.Mark()
		c.Start(slaves[0])
		for _, text := range []string{"Attaching to master: ", "Attaching... Downloaded ", "| Attached |"} {
			if _, err := slaves[0].Log.Wait(ctx, at, text); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := master.Log.Wait(ctx, mat, "Membership change is complete"); err != nil {
			t.Fatal(err)
		}
		if err := slaves[1].Kill(); err != nil {
			t.Fatal(err)
		}
		waitConfirmed(ctx, t, run, 500) // the new member counts toward the quorum
		c.Start(slaves[1])
		run.StopProducers()
		drain := load.Consume(ctx, run.History, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/b"}, Consumers: 1, Prefetch: 100, Name: "late"})
		defer drain.Stop()
		drainAndCheck(ctx, t, run)
	})
}

// TestTransfer transfers leadership repeatedly under load.
func TestTransfer(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 3*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
	master := startComplete(ctx, t, c)
	run := load.Start(ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/a", "/queue/b"},
		Producers: 2, Consumers: 2, Window: 20, Size: 256, Prefetch: 50})
	defer run.Stop()
	var gaps []time.Duration
	for range rounds(5) {
		waitConfirmed(ctx, t, run, 300)
		marks := logMarks(c.Others(master))
		from := time.Now()
		if out, err := quorate(ctx, "cluster", "transfer", "--data", master.Dir); err != nil {
			t.Fatalf("cluster transfer: %v\n%s", err, out)
		}
		next := waitPromoted(ctx, t, marks)
		waitConfirmed(ctx, t, run, 300)
		gaps = append(gaps, run.History.Gap(from, time.Now()))
		master = next
	}
	drainAndCheck(ctx, t, run)
	reportGaps(t, "cluster transfer", gaps)
}
