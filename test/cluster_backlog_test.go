package test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// Limits for a node, independent of the size of the backlog.
const (
	maxResident    = 400 << 20
	maxRestart     = 3 * time.Second
	maxReclaimTime = patience
	minRateRatio   = 0.8 // relative to the rate without a backlog
)

// measuring reports whether the tests should check speeds. The default run shares its machine with
// other tests, so it checks only order, memory and disk usage.
func measuring() bool { return os.Getenv("QUORATE_BACKLOG") != "" }

// residentLimit returns the memory that a node may use. The nodes inherit QUORATE_MEMORY.
func residentLimit() int64 {
	if n, err := config.ParseBytes(os.Getenv("QUORATE_MEMORY")); err == nil && n > 0 {
		return n * 3 / 2
	}
	return maxResident
}

// envInt returns the positive integer in an environment variable, or fallback if there is none.
func envInt(variable string, fallback int) int {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil && n > 0 {
		return n
	}
	return fallback
}

// TestBacklog builds up a backlog, kills all nodes, restarts them and drains the queues. Memory
// must stay bounded, the restart time must not depend on the backlog, and new traffic must keep
// most of its rate. No message may be lost or reordered, and the disk space must be reclaimed.
//
// QUORATE_BACKLOG is the number of messages, and QUORATE_BACKLOG_SIZE is the size of each in bytes.
func TestBacklog(t *testing.T) {
	if os.Getenv("QUORATE_BACKLOG") == "" {
		proc.OnlyIfLong(t)
	}
	t.Parallel()
	for _, queues := range []int{1, 100} {
		t.Run(fmt.Sprintf("queues=%d", queues), func(t *testing.T) {
			n, size := envInt("QUORATE_BACKLOG", 20_000), envInt("QUORATE_BACKLOG_SIZE", 1024)
			ctx := timeout(t, 90*time.Second+time.Duration(n)*time.Second/1000)
			logLimit := min(max(int64(n*size)>>2, 16<<20), 256<<20) // a quarter of the backlog
			c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: !measuring(), Extra: fmt.Sprintf(`logLimit="%d"`, logLimit)})
			c.Start()
			b := &backlog{t: t, c: c, perQueue: n / queues, size: size}
			for i := range queues {
				b.queues = append(b.queues, fmt.Sprintf("/queue/backlog.%d", i))
			}
			empty := b.newTrafficRate(ctx, "empty")
			b.phase("fill", n, func() error { return b.fill(c.Master(ctx).Stomp) })
			b.diskUsage("full")
			b.checkMemory("full")
			b.checkRate(empty, b.newTrafficRate(ctx, "full"))
			b.restart(ctx)
			b.checkMemory("restarted")
			b.checkRate(empty, b.newTrafficRate(ctx, "restarted"))
			b.phase("drain", n, func() error { return b.drain(c.Master(ctx).Stomp) })
			b.checkMemory("drained")
			b.waitReclaimed(ctx, logLimit+(64<<20))
		})
	}
}

// A backlog is a set of queues, each filled by one producer with messages numbered from 0.
type backlog struct {
	t        *testing.T
	c        *proc.Cluster
	queues   []string
	perQueue int // messages per queue
	size     int // body size in bytes
}

// phase runs one part of the test and reports its rate.
func (b *backlog) phase(label string, n int, f func() error) {
	b.t.Helper()
	began := time.Now()
	if err := f(); err != nil {
		b.t.Fatalf("%s: %v", label, err)
	}
	took := time.Since(began)
	b.t.Logf("%s: %d messages in %v, %.0f/s", label, n, took.Round(time.Millisecond), float64(n)/took.Seconds())
}

// fill sends all messages and waits for all receipts.
func (b *backlog) fill(addr string) error {
	return b.parallel(8, func(queue string) error { return send(addr, queue, 0, b.perQueue, b.size) })
}

// drain receives all messages and checks that they arrive in order.
func (b *backlog) drain(addr string) error {
	return b.parallel(4, func(queue string) error { return receive(addr, queue, 0, b.perQueue) })
}

// newTrafficRate returns the message rate through a new queue. It takes the median of five runs,
// because other work on the machine disturbs some runs. It returns 0 unless speeds are being
// measured.
func (b *backlog) newTrafficRate(ctx context.Context, when string) float64 {
	b.t.Helper()
	if !measuring() {
		return 0
	}
	addr := b.c.Master(ctx).Stomp
	n := min(20_000, b.perQueue)
	var rates []float64
	for i := range 5 {
		queue := fmt.Sprintf("/queue/fresh.%s.%d", when, i)
		began := time.Now()
		errs := make(chan error, 2)
		go func() { errs <- send(addr, queue, 0, n, b.size) }()
		go func() { errs <- receive(addr, queue, 0, n) }()
		if err := errors.Join(<-errs, <-errs); err != nil {
			b.t.Fatalf("new traffic, %s: %v", when, err)
		}
		rates = append(rates, float64(n)/time.Since(began).Seconds())
	}
	slices.Sort(rates)
	b.t.Logf("new traffic, %s: %.0f/s", when, rates[2])
	return rates[2]
}

// checkRate compares the rates of new traffic with and without the backlog.
func (b *backlog) checkRate(empty, full float64) {
	b.t.Helper()
	if !measuring() {
		return
	}
	b.t.Logf("new traffic has %.0f %% of its rate without a backlog", 100*full/empty)
	if full < minRateRatio*empty {
		b.t.Errorf("new traffic reaches %.0f/s with the backlog and %.0f/s without", full, empty)
	}
}

// parallel runs f for every queue, a few at a time.
func (b *backlog) parallel(n int, f func(queue string) error) error {
	next := make(chan string, len(b.queues))
	for _, q := range b.queues {
		next <- q
	}
	close(next)
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			for q := range next {
				if errs[i] = f(q); errs[i] != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// restart kills and restarts all nodes, and measures the time until clients are served.
func (b *backlog) restart(ctx context.Context) {
	b.t.Helper()
	for _, n := range b.c.Nodes {
		if err := n.Kill(); err != nil {
			b.t.Fatal(err)
		}
	}
	began := time.Now()
	b.c.Start()
	addr := b.c.Master(ctx).Stomp
	opened := time.Since(began)
	first, err := firstMessage(addr, b.queues[0])
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Logf("restart: port open after %v, first message after %v", opened.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
	if took := time.Since(began); first != "0" || measuring() && took > maxRestart {
		b.t.Errorf("restart: message %s after %v, want 0 within %v", first, took, maxRestart)
	}
}

// checkMemory checks the peak resident memory of each node.
func (b *backlog) checkMemory(when string) {
	b.t.Helper()
	var mb []int64
	for _, n := range b.c.Nodes {
		peak, err := n.PeakRSS()
		if err != nil {
			b.t.Fatal(err)
		}
		mb = append(mb, peak>>20)
		if peak > residentLimit() {
			b.t.Errorf("%s: %s had %d MB resident", when, n.Name, peak>>20)
		}
	}
	b.t.Logf("%s: peak resident memory, MB: %v", when, mb)
}

func (b *backlog) diskUsage(when string) (most int64) {
	b.t.Helper()
	var mb []int64
	for _, n := range b.c.Nodes {
		bytes, err := n.DiskUsage()
		if err != nil {
			b.t.Fatal(err)
		}
		mb = append(mb, bytes>>20)
		most = max(most, bytes)
	}
	b.t.Logf("%s: disk, MB: %v", when, mb)
	return most
}

// waitReclaimed waits until no node uses more than limit bytes of disk.
func (b *backlog) waitReclaimed(ctx context.Context, limit int64) {
	b.t.Helper()
	began := time.Now()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for most := b.diskUsage("drained"); most > limit; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			b.t.Fatal(ctx.Err())
		}
		if time.Since(began) > maxReclaimTime {
			b.diskUsage("after the wait")
			for _, part := range []string{"log", "store"} {
				bytes, _ := proc.DiskUsage(filepath.Join(b.c.Nodes[0].Dir, "leveldb", part)) // only for the failure report
				b.t.Logf("%s: %d MB", part, bytes>>20)
			}
			b.t.Fatalf("more than %d MB of disk are in use %v after the backlog was drained", limit>>20, maxReclaimTime)
		}
		most = 0
		for _, n := range b.c.Nodes {
			bytes, err := n.DiskUsage()
			if err != nil {
				b.t.Fatal(err)
			}
			most = max(most, bytes)
		}
	}
	b.diskUsage(fmt.Sprintf("%v later", time.Since(began).Round(time.Millisecond)))
}
