package test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestBackupUnderLoad backs up a large backlog while producers and consumers run, and compares
// their rate with the rate while the backup is paused. It then restores the backup and compares the
// contents.
//
// QUORATE_BACKUP is the number of messages, and QUORATE_BACKUP_SIZE is the size of each in bytes.
func TestBackupUnderLoad(t *testing.T) {
	n, size := envInt("QUORATE_BACKUP", 0), envInt("QUORATE_BACKUP_SIZE", 500)
	if n == 0 {
		t.Skip("QUORATE_BACKUP is not set: see make suite NAME=backup")
	}
	ctx := timeout(t, 10*time.Minute+time.Duration(n)*time.Second/1000)
	c := proc.New(t, proc.Setup{Nodes: 3, Extra: `logLimit="4 gb"`}) // on a busy machine, the backup falls behind the log
	c.Start()
	b := &backlog{t: t, c: c, perQueue: n / 10, size: size}
	for i := range 10 {
		b.queues = append(b.queues, fmt.Sprintf("/queue/backlog.%d", i))
	}
	b.phase("fill", n, func() error {
		return b.parallel(8, func(queue string) error {
			return inBatches(ctx, c, b.perQueue, func(addr string, n int) error { return sendBatch(addr, queue, n, size) })
		})
	})
	b.diskUsage("full")

	dir, slave := filepath.Join(t.TempDir(), "backup"), c.Others(c.Master(ctx))[0]
	traffic := startThroughput(ctx, t, c, size)
	runWithPauses(ctx, t, traffic, "backup", dir, "--data", slave.Dir)
	traffic.stop()
	for _, n := range c.Nodes {
		peak, err := n.PeakRSS()
		t.Logf("peak resident memory of %s: %d MB, %v", n.Name, peak>>20, err)
	}
	out, err := quorate(ctx, "backup", dir, "--data", slave.Dir, "--log")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, n := range c.Nodes {
		kill(t, n)
	}
	for _, n := range c.Nodes {
		if n != slave { // free disk space for the restored store
			_ = os.RemoveAll(n.Dir)
		}
	}
	compareRestored(ctx, t, dir, filepath.Join(slave.Dir, "leveldb"))
}

// inBatches calls do for n messages, one batch at a time. A batch that fails, for example because
// the master changed, is repeated.
func inBatches(ctx context.Context, c *proc.Cluster, n int, do func(addr string, n int) error) error {
	for n > 0 {
		run := min(n, 20_000)
		err := do(c.Master(ctx).Stomp, run)
		if ctx.Err() != nil {
			return err
		}
		if err == nil {
			n -= run
		}
	}
	return nil
}

// sendBatch sends n messages and waits for the receipt of the last, which confirms all of them.
func sendBatch(addr, queue string, n, size int) error {
	c, err := wire.Dial(addr, patience, "heart-beat", wire.NoHeartBeats)
	if err != nil {
		return err
	}
	defer c.Close()
	body := make([]byte, size) // filled with incompressible bytes
	random := rand.NewChaCha8([32]byte{byte(n)})
	for i := range n {
		_, _ = random.Read(body) // never fails
		headers := []string{"destination", queue, "persistent", "true"}
		if i == n-1 {
			headers = append(headers, "receipt", "last")
		}
		if err := c.Write("SEND", body, headers...); err != nil {
			return err
		}
	}
	f, err := c.Read()
	if err == nil && f.Command != "RECEIPT" {
		err = fmt.Errorf("%s %v", f.Command, f.Headers)
	}
	return err
}

// runWithPauses runs a command, alternately pausing and resuming it, and compares the message rate
// while the command runs with the rate while it is paused. Alternating makes other work on the
// machine affect both rates equally. The command runs for longer than it is paused, because it must
// also copy the log that was written during the pauses.
func runWithPauses(ctx context.Context, t *testing.T, traffic *throughput, args ...string) {
	t.Helper()
	const work, rest = 8 * time.Second, 2 * time.Second
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	var with, without []float64
	without = append(without, traffic.rate(ctx, rest))
	began := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for over := false; !over; {
		rate := traffic.rate(ctx, work)
		select {
		case err = <-done:
			over = true // the command exited during this interval, so the sample is discarded
			continue
		default:
			with = append(with, rate)
		}
		_ = cmd.Process.Signal(syscall.SIGSTOP) // the process may have just exited
		without = append(without, traffic.rate(ctx, rest))
		_ = cmd.Process.Signal(syscall.SIGCONT)
	}
	used, _ := cmd.ProcessState.SysUsage().(*syscall.Rusage)
	t.Logf("backup finished (error: %v) in %v including pauses, using %v of CPU time and %d MB of memory:\n%s", err, time.Since(began).Round(time.Millisecond),
		(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Round(time.Millisecond), used.Maxrss>>10, out.String())
	if err != nil {
		t.Fatal(err)
	}
	if len(with) == 0 {
		t.Log("the backup finished too quickly to compare rates")
		return
	}
	a, b := median(with), median(without)
	t.Logf("messages per second: %.0f during the backup, %.0f while it was paused: %.0f %% (medians of %d and %d intervals)", a, b, 100*a/b, len(with), len(without))
}

func median(list []float64) float64 {
	slices.Sort(list)
	return list[len(list)/2]
}

// compareRestored restores the latest state of a backup and compares it with the store of the
// stopped node that was backed up. That node's store is unusable afterwards.
func compareRestored(ctx context.Context, t *testing.T, dir, store string) {
	t.Helper()
	copies, err := backup.Copies(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	restored, at, began := filepath.Join(t.TempDir(), "restored"), copies[len(copies)-1].End().Position, time.Now()
	if out, err := quorate(ctx, "restore", dir, "--store", restored); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("restored in %v", time.Since(began).Round(time.Millisecond))
	began = time.Now()
	var sums [2][sha256.Size]byte
	var comparing sync.WaitGroup
	for i, dir := range []string{store, restored} {
		comparing.Go(func() {
			l, err := wal.Open(filepath.Join(dir, "log"), wal.Options{})
			if err == nil {
				sums[i], err = backup.DigestAt(vfs.Default, filepath.Join(dir, "store"), l, at)
				err = errors.Join(err, l.Close())
			}
			if err != nil {
				t.Errorf("%s: %v", dir, err)
			}
		})
	}
	comparing.Wait()
	if sums[0] != sums[1] {
		t.Errorf("at entry %d the node has %x, and the restored store %x", at, sums[0], sums[1])
	}
	t.Logf("compared in %v: %x", time.Since(began).Round(time.Millisecond), sums[0])
}

// A throughput is continuous traffic through several queues, each with one producer and one
// consumer.
type throughput struct {
	t       *testing.T
	count   atomic.Int64
	stopped atomic.Bool
	wg      sync.WaitGroup
}

func startThroughput(ctx context.Context, t *testing.T, c *proc.Cluster, size int) *throughput {
	p := &throughput{t: t}
	for i := range 4 {
		p.wg.Go(func() {
			const run = 500
			for k := 0; !p.stopped.Load() && ctx.Err() == nil; {
				addr, queue := c.Master(ctx).Stomp, fmt.Sprintf("/queue/passage.%d.%d", i, k)
				errs := make(chan error, 2)
				go func() { errs <- send(addr, queue, 0, run, size) }()
				go func() { errs <- receive(addr, queue, 0, run) }()
				a, b := <-errs, <-errs
				if a != nil || b != nil {
					k++ // the master changed and the queue's contents are unknown, so use a new queue
					continue
				}
				p.count.Add(run)
			}
		})
	}
	return p
}

// rate returns the number of messages per second over the duration d.
func (p *throughput) rate(ctx context.Context, d time.Duration) float64 {
	from, began := p.count.Load(), time.Now()
	select {
	case <-time.After(d):
	case <-ctx.Done():
		p.t.Fatal(ctx.Err())
	}
	return float64(p.count.Load()-from) / time.Since(began).Seconds()
}

func (p *throughput) stop() {
	p.stopped.Store(true)
	p.wg.Wait()
}
