package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/rig"
)

// recoveredShare is the share of the former rate at which a cluster counts as recovered.
const recoveredShare = 0.8

// slowDisk adds 100 ms to each flush of the master, and measures the time until four synchronous
// producers have regained their rate.
func slowDisk(dir string, o options, w io.Writer) error {
	var seconds []float64
	for round := range o.rounds {
		scratch := filepath.Join(dir, fmt.Sprint(round))
		if err := os.Mkdir(scratch, 0o755); err != nil {
			return err
		}
		if err := rig.Run(context.Background(), scratch, os.Stderr, func(t testing.TB) {
			seconds = append(seconds, recoveryTime(t, o.load).Seconds())
		}); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(w, "The rate is back at %.1f after %.1f s (%.1f–%.1f).\n", recoveredShare, middle(seconds), slices.Min(seconds), slices.Max(seconds))
	return err
}

func recoveryTime(t testing.TB, l load) time.Duration {
	c := proc.New(t, proc.Setup{Nodes: 3, Lab: true})
	c.Start()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	master, s := c.Master(ctx), &quorate{listeners: map[protocol][]string{stomp: c.Addrs()}}
	rate := func(d time.Duration) (float64, error) {
		q, began := newQuota(d, 0), time.Now()
		err := produce(s, 4, 1, l.size, q, nil, func(int) []destination { return []destination{queue("slow")} })
		return float64(q.sent.Load()) / time.Since(began).Seconds(), err
	}
	healthy, err := rate(l.time)
	if err == nil {
		err = master.Disk("slow:100ms")
	}
	if err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); time.Since(began) < l.limit; {
		if now, err := rate(500 * time.Millisecond); err == nil && now >= recoveredShare*healthy { // the transfer disconnects the producers
			return time.Since(began)
		}
	}
	t.Fatalf("the rate has not recovered within %v", l.limit)
	return 0
}
