package test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestCatchUp stops a slave while a backlog grows and restarts it under load. The slave catches up
// from the log, from a snapshot because the log was truncated, or from a snapshot whose transfer is
// interrupted. Confirmations must continue meanwhile, and memory must stay bounded.
//
// QUORATE_BACKLOG is the number of 1 KiB messages that the slave misses.
func TestCatchUp(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"log", "snapshot", "interrupted"} {
		t.Run(kind, func(t *testing.T) {
			missed := envInt("QUORATE_BACKLOG", 40_000)
			ctx := timeout(t, time.Minute+time.Duration(missed)*time.Second/500)
			setup := proc.Setup{Nodes: 3, LongTimeouts: !measuring()}
			if kind != "log" {
				setup.Extra = `logLimit="16777216"`
			}
			c := proc.New(t, setup)
			master := startComplete(ctx, t, c)
			b := &backlog{t: t, c: c, perQueue: missed / 4, size: 1024}
			for i := range 4 {
				b.queues = append(b.queues, fmt.Sprintf("/queue/backlog.%d", i))
			}
			run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/a"},
				Producers: 1, Consumers: 1, Window: 20, Size: 1024, Prefetch: 100})
			defer run.Stop()
			waitConfirmed(ctx, t, run, 100)
			slave := c.Others(master)[0]
			if err := slave.Kill(); err != nil {
				t.Fatal(err)
			}
			if kind == "interrupted" {
				if err := os.RemoveAll(slave.Dir); err != nil {
					t.Fatal(err)
				}
			}
			b.phase("missed", missed, func() error { return b.fill(master.Stomp) })
			from, mark := time.Now(), slave.Log.Mark()
			c.Start(slave)
			if kind == "interrupted" {
				if _, err := slave.Log.Wait(ctx, mark, "Slave requested: "); err != nil {
					t.Fatal(err)
				}
				if err := slave.Kill(); err != nil {
					t.Fatal(err)
				}
				mark = slave.Log.Mark()
				c.Start(slave)
			}
			c.Attached(ctx, slave, mark)
			took := time.Since(from)
			waitConfirmed(ctx, t, run, 100)
			gap := run.History.Gap(from, time.Now())
			t.Logf("%s: %d messages missed, attached after %v, longest gap without a confirmation %v",
				kind, missed, took.Round(time.Millisecond), gap.Round(time.Millisecond))
			if measuring() && gap > time.Second {
				t.Errorf("no confirmation for %v while a slave caught up", gap)
			}
			b.checkMemory("caught up")
			drainAndCheck(ctx, t, run)
		})
	}
}
