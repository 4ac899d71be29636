package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A cluster applies each batch to the logs and stores of its running nodes. The first node proposes.
type cluster struct {
	t       testing.TB
	nodes   []*node
	now     time.Time
	serving sync.WaitGroup

	queue              store.QueueID
	sender, consumer   *store.Actor
	sent, acknowledged int
}

type node struct {
	*History
	*wal.Log
	c     *cluster
	disk  *memdisk.FS
	store *store.Store
	down  bool
}

var start = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func newCluster(t *testing.T, size int) *cluster {
	c := &cluster{t: t, now: start, sender: &store.Actor{User: "sender", Number: 1}, consumer: &store.Actor{User: "consumer", Number: 2}}
	for range size {
		c.nodes = append(c.nodes, &node{c: c, disk: memdisk.New()})
	}
	for _, n := range c.nodes {
		n.open()
		t.Cleanup(n.close)
	}
	t.Cleanup(c.serving.Wait)
	c.do(func(b *store.Batch) { b.Level(store.FormatLevel) })
	c.queue = c.create("q")
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (n *node) open() {
	var err error
	n.Log, err = wal.Open("log", wal.Options{FS: n.disk, SegmentSize: 16 << 10, CacheBytes: 1, Recycle: true})
	n.c.must(err)
	n.store, err = store.Open("store", store.Options{FS: n.disk, GenerationBodies: -1})
	n.c.must(err)
	n.History = Open("history", n.store, Options{
		FS: n.disk, Retention: 24 * time.Hour, Now: func() time.Time { return n.c.now }, Logger: slog.New(slog.DiscardHandler), Peers: n.others,
		Filter: testFilter,
	})
	n.store.SetLog(n)
	n.History.SetLog(n)
	for applied, _, _ := n.store.Applied(); applied < n.LastIndex(); applied++ {
		data, err := n.Entry(applied + 1)
		n.c.must(err)
		n.apply(applied+1, data)
	}
}

// testFilter takes a selector for the end of an id.
func testFilter(q *Query) (f Filter, _ error) {
	f.Header = func(_ *store.Holder, m *message.Message) bool {
		return strings.HasSuffix(m.ID, q.Selector) && m.ID == cmp.Or(q.ID, m.ID) && m.CorrelationID == cmp.Or(q.CorrelationID, m.CorrelationID)
	}
	if q.Text != "" {
		f.Body = func(m *message.Message) bool { return strings.Contains(string(m.Body), q.Text) }
	}
	return f, nil
}

func (n *node) close() {
	n.c.must(errors.Join(n.store.Close(), n.Log.Close()))
	n.History.Close()
}

// crash restarts the node without what it has not flushed.
func (n *node) crash() {
	survivor := n.disk.Cut(memdisk.Loss{})
	_, _ = n.store.Close(), n.Log.Close() // their disk is gone
	n.disk = survivor
	n.open()
}

func (n *node) others() (peers []Peer) {
	for i, other := range n.c.nodes {
		if other != n {
			peers = append(peers, Peer{fmt.Sprint("node", i), other.dial})
		}
	}
	return peers
}

func (n *node) dial(ctx context.Context) (io.ReadWriteCloser, error) {
	if n.down {
		return nil, errors.New("down")
	}
	near, far := net.Pipe()
	n.c.serving.Go(func() {
		defer far.Close()
		_ = n.Serve(ctx, far) // the caller sees a closed connection
	})
	return near, nil
}

func (n *node) Entry(i wal.Index) ([]byte, error) {
	entries, err := n.Entries(i, i+1, 0)
	if err != nil {
		return nil, err
	}
	return entries[0].Data, nil
}

func (n *node) apply(i wal.Index, batch []byte) any {
	defer n.store.Settle(i, 1, nil)
	return n.store.Apply(i, 1, 0, batch)
}

func (n *node) Propose(batch []byte, _ bool, done store.Completion) {
	var result any
	for _, to := range n.c.nodes {
		if i := to.LastIndex() + 1; !to.down {
			n.c.must(errors.Join(to.Append(&wal.State{Term: 1, Commit: i}, []wal.Entry{{Index: i, Term: 1, Data: bytes.Clone(batch)}}), to.Sync()))
			result = to.apply(i, batch)
		}
	}
	done.Finish(result, nil)
}

// catchUp starts a node that was down with a snapshot of the first node.
func (n *node) catchUp() {
	from := n.c.nodes[0]
	index, _, _, err := from.store.Checkpoint("snapshot")
	n.c.must(errors.Join(err, n.disk.MkdirAll("snapshot", 0o750)))
	names, err := from.disk.List("snapshot")
	n.c.must(err)
	for _, name := range names {
		in, err := from.disk.Open("snapshot/" + name)
		n.c.must(err)
		out, err := n.disk.Create("snapshot/"+name, category)
		n.c.must(err)
		_, err = io.Copy(out, in)
		n.c.must(errors.Join(err, in.Close(), out.Close()))
	}
	n.c.must(errors.Join(n.store.Restore("snapshot"), n.Reset(index, 1), from.disk.RemoveAll("snapshot"), n.disk.RemoveAll("snapshot")))
	n.down = false
}

// flush ends the generation of each running node, whose log then drops what it can.
func (c *cluster) flush() {
	for _, n := range c.nodes {
		if !n.down {
			_, _, err := n.store.Digest()
			c.must(errors.Join(err, n.TruncateFront(n.store.Low()+1)))
			n.Trim(math.MaxInt64, math.MaxInt64)
		}
	}
}

func (c *cluster) do(fill func(*store.Batch)) (outcomes []store.Outcome) {
	var b store.Batch
	fill(&b)
	c.nodes[0].store.Propose(&b, func(r store.Result, err error) {
		c.must(err)
		outcomes = r.Ops
	})
	return outcomes
}

func (c *cluster) create(name string) store.QueueID {
	return c.do(func(b *store.Batch) { b.CreateQueue(store.KindQueue, name, nil) })[0].Queue
}

func (c *cluster) note(by *store.Actor, reason uint8) store.Note {
	return store.Note{At: c.now.UnixMilli(), Actor: by, Reason: reason}
}

func headerOf(n int) []byte {
	m := message.Message{ID: fmt.Sprint("ID:", n), CorrelationID: fmt.Sprint("order-", n), Destination: message.Destination{Kind: message.Queue, Name: "q"}}
	return m.AppendHeader(nil)
}

func bodyOf(n, size int) []byte { return fmt.Appendf(nil, "%0*d", size, n) }

// enqueue adds the next message to a batch.
func (c *cluster) enqueue(b *store.Batch, size int) {
	c.sent++
	b.Note(c.note(c.sender, 0))
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: c.queue}}, Header: headerOf(c.sent), Body: bodyOf(c.sent, size)})
}

// send and consume handle the next n messages, one in each second.
func (c *cluster) send(n int) {
	for range n {
		c.now = c.now.Add(time.Second)
		c.do(func(b *store.Batch) { c.enqueue(b, 1000) })
	}
}

func (c *cluster) consume(n int) {
	for range n {
		c.now, c.acknowledged = c.now.Add(time.Second), c.acknowledged+1
		c.remove(c.queue, c.acknowledged, c.note(c.consumer, store.ReasonConsumed))
	}
}

func (c *cluster) remove(q store.QueueID, seq int, note store.Note) {
	c.do(func(b *store.Batch) {
		b.Note(note)
		b.Remove(q, store.Pos{Seq: store.Seq(seq)})
	})
}

// pass sends and consumes n messages, and flushes.
func (c *cluster) pass(n int) {
	c.send(n)
	c.consume(n)
	c.flush()
}

// want reads all pages of a query, and compares them with a text such as "1-5 gap 7 lacks:2". It returns the messages and gaps.
func (n *node) want(q Query, want string) (all []Consumed, gaps []*Gap) {
	n.c.t.Helper()
	if q.Bodies = true; q.Queue == "" && q.Pattern.IsZero() {
		q.Queue = "q"
	}
	var got []string
	for first, last, page := 0, -1, (Page{}); !page.Done; q.After = page.Next {
		var err error
		page, err = n.Read(n.c.t.Context(), q)
		n.c.must(err)
		if g := page.Gap; g != nil {
			got, gaps, last = append(got, strings.Replace(fmt.Sprint("lacks:", g.Messages), "lacks:0", "gap", 1)), append(gaps, g), -1
		}
		for _, m := range page.Messages {
			var id int
			if parses(m.Message.ID, "ID:%d", &id); !slices.Equal(m.Message.Body, bodyOf(id, m.BodySize)) {
				n.c.t.Fatalf("%s has the body %.50q", m.Message.ID, m.Message.Body)
			}
			if id == last+1 {
				got[len(got)-1] = fmt.Sprint(first, "-", id)
			} else {
				got, first = append(got, fmt.Sprint(id)), id
			}
			all, last = append(all, m), id
		}
	}
	if text := strings.Join(got, " "); text != want {
		n.c.t.Fatalf("got %q, want %q; gaps: %v", text, want, gaps)
	}
	return all, gaps
}

// files returns the paths of the history's files with an extension.
func (n *node) files(ext string) (paths []string) {
	names, err := n.disk.List("history")
	n.c.must(err)
	for _, name := range slices.Sorted(slices.Values(names)) {
		if strings.HasSuffix(name, ext) {
			paths = append(paths, "history/"+name)
		}
	}
	return paths
}
