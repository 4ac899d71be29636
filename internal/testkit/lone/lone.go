// Package lone runs a single-node cluster on an in-memory disk. The node has a store and a
// replicated log, but no broker.
package lone

import (
	"context"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Dir is the directory of the node on its disk.
const Dir = "/node"

// A Host is a running single-node cluster.
type Host struct {
	FS      *vfs.MemFS
	Store   *store.Store
	Replica *replica.Node

	t    testing.TB
	stop func()
	sent int
}

// storeLog is the replicated log as the store expects it.
type storeLog struct{ *replica.Node }

func (l storeLog) Propose(batch []byte, _ bool, done store.Completion) {
	l.Node.Propose(batch, done.Finish)
}

// Start opens the node on fs and returns when the node is the leader. If fs has no store, Start
// bootstraps a new cluster. The node stops when the test ends.
func Start(t testing.TB, fs *vfs.MemFS) *Host {
	t.Helper()
	h := &Host{t: t, FS: fs}
	var err error
	// Small memtable generations cause even a few messages to be flushed to tables.
	if h.Store, err = store.Open(Dir+"/store", store.Options{FS: fs, GenerationLog: 64 << 10, Table: 1 << 10}); err != nil {
		t.Fatal(err)
	}
	h.Replica, err = replica.Open(replica.Config{Dir: Dir, FS: fs, MemberName: "a", Replicas: 1, Token: "t", Bind: "127.0.0.1:0", Network: link.TCP{}, Machine: h.Store})
	if err != nil {
		t.Fatal(err)
	}
	h.Store.SetLog(storeLog{h.Replica})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = h.Replica.Run(ctx) }()
	h.stop = func() {
		cancel()
		<-done
		if err := h.Store.Close(); err != nil {
			t.Error(err)
		}
		h.stop = func() {}
	}
	t.Cleanup(h.Stop)
	h.lead()
	return h
}

// Stop stops the node.
func (h *Host) Stop() { h.stop() }

// Cluster returns the identity of the cluster.
func (h *Host) Cluster() string {
	if table := h.Replica.Table(); table != nil {
		return hex.EncodeToString(table.Cluster[:])
	}
	return ""
}

// lead bootstraps the cluster if necessary and starts elections until the node is the leader. It also
// waits until the member table has the node's address. The leader records a new address in a log entry of its
// own, which would otherwise appear between the entries of a test.
func (h *Host) lead() {
	h.t.Helper()
	if h.Replica.Table() == nil {
		id := uint64(h.Replica.Status().ID)
		table := membership.Table{Cluster: membership.NewCluster(), Replicas: 1, Version: 1, Members: []membership.Member{{Name: "a", ID: id, Address: h.Replica.Address()}}}
		if err := h.Replica.Found(table.Append(nil)); err != nil {
			h.t.Fatal(err)
		}
	}
	again := time.NewTicker(50 * time.Millisecond) // the node may refuse to start an election while it applies the log
	defer again.Stop()
	for deadline := time.After(time.Minute); ; {
		changed := h.Replica.Changed()
		if h.Replica.Status().Role == replica.Leader && h.Replica.Table().Members[0].Address == h.Replica.Address() {
			return
		}
		select {
		case <-again.C:
			h.Replica.Campaign()
		case <-changed:
		case <-deadline:
			h.t.Fatal("the node did not become leader within a minute")
		}
	}
}

func (h *Host) propose(f func(*store.Batch)) store.Result {
	h.t.Helper()
	var b store.Batch
	f(&b)
	type outcome struct {
		r   store.Result
		err error
	}
	done := make(chan outcome, 1)
	h.Store.Propose(&b, func(r store.Result, err error) { done <- outcome{r, err} })
	o := <-done
	if o.err != nil {
		h.t.Fatal(o.err)
	}
	return o.r
}

// Send enqueues n messages in the queue "q".
func (h *Host) Send(n int) {
	h.t.Helper()
	h.propose(func(b *store.Batch) { b.CreateQueue(store.KindQueue, "q", nil) })
	q, _ := h.Store.Lookup(store.KindQueue, "q")
	for left := n; left > 0; left -= 10 {
		h.propose(func(b *store.Batch) {
			for range min(left, 10) {
				h.sent++
				body := fmt.Appendf(nil, "%d %01000d", h.sent, h.sent)
				b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}}, Header: []byte("h"), Body: body})
			}
		})
	}
}

// Digest returns the index of the last applied log entry and the checksum of the store's contents
// at that index.
func (h *Host) Digest() (wal.Index, string) {
	h.t.Helper()
	at, sum, err := h.Store.Digest()
	if err != nil {
		h.t.Fatal(err)
	}
	return at, hex.EncodeToString(sum[:])
}
