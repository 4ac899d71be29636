package test

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// pause suspends the master until another node has taken over, and then waits until it is a slave.
func pause(ctx context.Context, t *testing.T, c *proc.Cluster, master *proc.Node) {
	t.Helper()
	marks, mark := logMarks(c.Others(master)), master.Log.Mark()
	if err := master.Pause(); err != nil {
		t.Fatal(err)
	}
	waitPromoted(ctx, t, marks)
	if err := master.Resume(); err != nil {
		t.Fatal(err)
	}
	c.Attached(ctx, master, mark)
}

// TestTraffic runs all kinds of traffic in all four protocols while masters are killed, and checks the history
// at least twice. QUORATE_TRAFFIC is the duration (two rounds by default), QUORATE_KINDS is a comma-separated list
// of kinds, and QUORATE_RATE is the number of messages per second.
func TestTraffic(t *testing.T) {
	t.Parallel()
	d, err := time.ParseDuration(os.Getenv("QUORATE_TRAFFIC"))
	if err != nil {
		d = time.Duration(shortOrLong(0, 30)) * time.Second
	}
	var kinds []string
	if only := os.Getenv("QUORATE_KINDS"); only != "" {
		kinds = strings.Split(only, ",")
	}
	rate, _ := strconv.ParseFloat(os.Getenv("QUORATE_RATE"), 64) // 0: the default
	ctx := timeout(t, d+4*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, OpenWire: true, AMQP: true, MQTT: true})
	startComplete(ctx, t, c)
	s := load.StartAll(ctx, load.Traffic{
		Addrs: c.Addrs(), MQTT: c.MQTT(), Rate: rate, Seed: seed.Of(t), Kinds: kinds, Depths: c.Depths,
		OpenWire: load.OpenWire{Addrs: c.OpenWire(), Share: 0.3},
		AMQP:     load.OpenWire{Addrs: c.AMQP(), Share: 0.3},
	})
	defer s.Stop()
	check := func() {
		begun := time.Now()
		for _, violation := range s.Judge(timeout(t, 2*time.Minute)) {
			t.Error(violation)
		}
		t.Logf("checked in %v", time.Since(begun).Round(time.Millisecond))
	}
	for round, end := 0, time.Now().Add(d); round < 2 || time.Now().Before(end) && !t.Failed(); round++ {
		if err := s.Confirmed(ctx, 500); err != nil {
			t.Fatal(err)
		}
		master := c.Master(ctx)
		if round%3 == 1 {
			pause(ctx, t, c, master)
		}
		kill(t, master)
		mark := master.Log.Mark()
		if err := s.Confirmed(ctx, 100); err != nil {
			t.Fatal(err)
		}
		c.Start(master)
		c.Attached(ctx, master, mark)
		if round%10 == 0 {
			check()
		}
	}
	check()
	for _, k := range s.Kinds() {
		t.Logf("%-12s %6d sent %6d confirmed %6d received %5d dead letters", k.Kind, k.Sent, k.Confirmed, k.Received, k.Dead)
	}
}

// TestCheckerDetectsLoss purges a queue during the traffic. The checker must report the purged
// messages as lost.
func TestCheckerDetectsLoss(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 3*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true})
	c.Start()
	s := load.StartAll(ctx, load.Traffic{Addrs: c.Addrs(), Kinds: []string{"kept"}, Depths: c.Depths, Patience: 10 * time.Second})
	defer s.Stop()
	for _, purged := range []bool{false, true, false} {
		if err := s.Confirmed(ctx, 50); err != nil {
			t.Fatal(err)
		}
		if purged {
			if out, err := quorate(ctx, "queue", "purge", "lab.kept.1", "--data", c.Nodes[0].Dir); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		violations := strings.Join(s.Judge(ctx), "\n")
		if reported := strings.Contains(violations, "depth: queue://lab.kept.1") && strings.Contains(violations, "kept: lost: kept.p0:"); reported != purged || !purged && violations != "" {
			t.Errorf("purged %v, but the checker reports: %s", purged, violations)
		}
	}
}
