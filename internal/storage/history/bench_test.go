package history

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// BenchmarkErasure erases single messages among QUORATE_CONSUMED consumed ones of 200 bytes, on the real disk. It
// measures the pruning that follows each erasure, and reports the size of the files that it has rewritten.
func BenchmarkErasure(b *testing.B) {
	const batch = 500
	messages, err := strconv.Atoi(cmp.Or(os.Getenv("QUORATE_CONSUMED"), "100000"))
	c, dir := &cluster{t: b, now: start, sender: &store.Actor{User: "sender", Number: 1}}, b.TempDir()
	c.must(err)
	n, history := &node{c: c}, filepath.Join(dir, "history")
	n.Log, err = wal.Open(filepath.Join(dir, "log"), wal.Options{FS: vfs.Default})
	c.must(err)
	n.store, err = store.Open(filepath.Join(dir, "store"), store.Options{FS: vfs.Default})
	c.must(err)
	n.History = Open(history, n.store, Options{FS: vfs.Default, Retention: time.Hour, Now: func() time.Time { return start }, Logger: slog.Default()})
	n.store.SetLog(n)
	n.History.SetLog(n)
	defer n.close()
	c.nodes = []*node{n}
	c.do(func(b *store.Batch) { b.Level(store.FormatLevel) })
	for c.queue = c.create("q"); c.sent < messages; n.write() {
		c.do(func(b *store.Batch) {
			for range batch {
				c.enqueue(b, 200)
			}
		})
		c.noted(c.note(nil, store.ReasonConsumed), func(b *store.Batch) {
			for ; c.acknowledged < c.sent; c.acknowledged++ {
				b.Remove(c.queue, store.Pos{Seq: store.Seq(c.acknowledged + 1)})
			}
		})
	}
	var rewritten int64
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		c.erase(copies(c.queue, store.Seq(1+(messages/2+i*messages/7)%messages)))
		c.dropLog()
		before := c.stat(history)
		b.StartTimer()
		n.pruneIfNeeded(b.Context())
		for name, info := range c.stat(history) {
			if !os.SameFile(info, before[name]) {
				rewritten += info.Size()
			}
		}
	}
	if n.Trim(math.MaxInt64, math.MaxInt64); n.unapplied() != nil {
		b.Fatal("the last erasure is not pruned")
	}
	b.ReportMetric(float64(rewritten)/1e6/float64(b.N), "MB-rewritten/op")
	b.ReportMetric(float64(n.Status().Bytes)/1e6, "MB-history")
}

func (c *cluster) stat(dir string) map[string]os.FileInfo {
	entries, err := os.ReadDir(dir)
	all := map[string]os.FileInfo{}
	for _, e := range entries {
		info, failed := e.Info()
		all[e.Name()], err = info, errors.Join(err, failed)
	}
	c.must(err)
	return all
}
