package history

import (
	"bytes"
	"context"
	"encoding/gob"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

func queues(pattern string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: pattern}
}

// passThrough sends the next message to a queue that has had count messages, and consumes it.
func (c *cluster) passThrough(q store.QueueID, count int) {
	c.queue, c.acknowledged = q, count
	c.send(1)
	c.consume(1)
}

func TestPatternAndFilters(t *testing.T) {
	c := newCluster(t, 1)
	n, eu, us := c.nodes[0], c.create("orders.eu"), c.create("orders.us")
	sub := c.do(func(b *store.Batch) {
		b.CreateQueue(store.KindSubscription, "c:s", &store.Subscription{Client: "c", Name: "s", Topic: "*.eu"})
	})[0].Queue
	c.pass(1)
	for i, q := range []store.QueueID{eu, us, sub, eu, us} {
		c.passThrough(q, i/3)
	}
	c.do(func(b *store.Batch) { b.DeleteQueue(us) })
	if all, _ := n.want(Query{Pattern: queues("orders.*")}, "2-3 5-6"); all[3].Place.Name != "orders.us" || all[3].Pos.Seq != 2 {
		t.Errorf("got %+v", all[3])
	}
	n.want(Query{Pattern: queues("q,*.us")}, "1 3 6")
	n.want(Query{Pattern: message.Topics("orders.>")}, "4")
	n.want(Query{Pattern: message.Topics("orders.us")}, "")
	n.want(Query{Pattern: queues(">"), Admits: func(p *store.Holder) bool { return p.ID != eu }}, "1 3 6")
	n.want(Query{Pattern: queues(">"), ID: "ID:5"}, "5")
	n.want(Query{Pattern: queues(">"), Text: "03"}, "3")
	n.want(Query{Queue: "orders.*"}, "")
}

// remains returns the sequence numbers of the remains of the queue q.
func (n *node) remains(q Query) (seqs []store.Seq) {
	q.Queue, q.Remains, q.Bodies = "q", true, true
	for page := (Page{}); !page.Done; q.After = page.Next {
		var err error
		page, err = n.Read(n.c.t.Context(), q)
		n.c.must(err)
		for _, m := range page.Messages {
			if seqs = append(seqs, m.Pos.Seq); m.Message != nil {
				n.c.t.Errorf("the remains show %v", m.Message)
			}
		}
	}
	return seqs
}

func TestRemainsIncludeWhatReadersHide(t *testing.T) {
	c := newCluster(t, 1)
	n, hidden := c.nodes[0], c.note(c.consumer, store.ReasonConsumed)
	c.send(4)
	c.consume(1)
	c.now = c.now.Add(30 * time.Hour)
	later := c.now
	hidden.At, hidden.Hidden = later.UnixMilli(), true
	c.remove(c.queue, 2, hidden)
	c.remove(c.queue, 3, c.note(nil, otherReason))
	c.do(func(b *store.Batch) { b.PurgeQueue(c.queue) })
	c.send(1)
	c.do(func(b *store.Batch) { b.Bin(c.queue, store.HowPurged, "", 1) })
	c.send(1)
	for _, x := range []struct {
		Query
		want []store.Seq
	}{
		{Query{}, []store.Seq{1, 2, 3, 4}}, // the others are in the bin and in the queue
		{Query{Text: "02"}, []store.Seq{2}},
		{Query{ID: "ID:4"}, []store.Seq{4}},
		{Query{From: later}, []store.Seq{2, 3}},
	} {
		if got := n.remains(x.Query); !slices.Equal(got, x.want) {
			t.Errorf("%+v: got %v, want %v", x.Query, got, x.want)
		}
	}
}

func TestAnswerOfAnOlderPeerIsNoProof(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.pass(2)
	c.pass(2)
	c.must(n.disk.Remove(n.files(".idx")[0]))
	n.o.Peers = func() []Peer {
		return []Peer{{"old", func(context.Context) (io.ReadWriteCloser, error) {
			near, far := net.Pipe()
			c.serving.Go(func() {
				defer far.Close()
				var r request
				if gob.NewDecoder(far).Decode(&r) == nil { // it knows no pattern, and so finds nothing
					_ = gob.NewEncoder(far).Encode(struct{ Next Cursor }{r.Query.After.behind(r.Query.After.Through)}) // the test fails without it
				}
			})
			return near, nil
		}}}
	}
	if _, gaps := n.want(Query{Pattern: queues(">"), From: start}, "gap 3-4"); !slices.Equal(gaps[0].Silent, []string{"old"}) {
		t.Errorf("got %v", gaps[0])
	}
}

// reads counts the blocks and the log entries that a history reads.
type reads struct {
	vfs.FS
	log             Log
	blocks, entries int
}

func (r *reads) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	r.blocks++
	return r.FS.Open(name, options...)
}

func (r *reads) Entry(i wal.Index) ([]byte, error) {
	r.entries++
	return r.log.Entry(i)
}

// A page reads each block and each entry once, in whatever order its messages were acknowledged.
func TestCostDoesNotDependOnTheOrder(t *testing.T) {
	const blocks, perBlock = 20, 45
	interleaved := func(consumers int) func(i, k int) int {
		share := blocks * perBlock / consumers
		return func(i, k int) int { return (i%share*consumers + i/share) - (k%share*consumers + k/share) }
	}
	shuffled := rand.New(rand.NewPCG(1, 1)).Perm(blocks * perBlock)
	orders := map[string]func(i, k int) int{
		"1 consumer": interleaved(1), "30 consumers": interleaved(30), "300 consumers": interleaved(300),
		"10 priorities": func(i, k int) int { return i%10 - k%10 },
		"random":        func(i, k int) int { return shuffled[i] - shuffled[k] },
	}
	c := newCluster(t, 1)
	n, ids := c.nodes[0], map[string]store.QueueID{}
	var targets []store.Target
	for name := range orders {
		ids[name] = c.create(name)
		targets = append(targets, store.Target{Queue: ids[name]})
	}
	for block := range blocks {
		c.do(func(b *store.Batch) {
			for i := range perBlock {
				b.Enqueue(store.Enqueue{Targets: targets, Header: headerOf(block*perBlock + i), Body: bodyOf(block*perBlock+i, 10)})
			}
		})
		_, _, err := n.store.Digest() // ends the block
		c.must(err)
	}
	sequences := map[string][]int{}
	c.do(func(b *store.Batch) {
		b.Note(c.note(c.consumer, store.ReasonConsumed))
		for name, order := range orders {
			sequences[name] = slices.SortedStableFunc(slices.Values(slices.Sorted(slices.Values(shuffled))), order)
			for _, i := range sequences[name] {
				b.Remove(ids[name], store.Pos{Seq: store.Seq(i + 1)})
			}
		}
	})
	for name, sequence := range sequences {
		for _, q := range []Query{{Queue: name, Bodies: true}, {Queue: name, Text: "0"}} {
			counted := &reads{FS: n.disk, log: n}
			n.o.FS = counted
			n.History.SetLog(counted)
			page, err := n.Read(t.Context(), q)
			c.must(err)
			same := func(m Consumed, i int) bool { return bytes.Equal(m.Message.AppendHeader(nil), headerOf(i)) }
			if !page.Done || !slices.EqualFunc(page.Messages, sequence, same) {
				t.Fatalf("%s: the page has %d messages, or the wrong ones", name, len(page.Messages))
			}
			if counted.blocks > blocks+1 || counted.entries != blocks {
				t.Errorf("%s: read %d blocks and %d entries of %d each", name, counted.blocks, counted.entries, blocks)
			}
		}
	}
	n.o.FS = n.disk
	n.History.SetLog(n)
}

func TestPageOfLargeMessagesReadsOnlyItsOwn(t *testing.T) {
	const total = 24
	c := newCluster(t, 1)
	n := c.nodes[0]
	for range total {
		c.do(func(b *store.Batch) { c.enqueue(b, store.PartSize) })
	}
	for seq := total; seq > 0; seq-- {
		c.remove(c.queue, seq, c.note(c.consumer, store.ReasonConsumed))
	}
	counted := &reads{log: n}
	n.History.SetLog(counted)
	page, err := n.Read(t.Context(), Query{Queue: "q", Bodies: true})
	n.History.SetLog(n)
	if c.must(err); len(page.Messages) != MaxPageBytes/store.PartSize || counted.entries > 2*len(page.Messages) {
		t.Errorf("read %d entries for %d messages", counted.entries, len(page.Messages))
	}
	n.want(Query{After: page.Next}, "8 7 6 5 4 3 2 1")
}

func TestHiddenMessagesDoNotEndAPage(t *testing.T) {
	c := newCluster(t, 1)
	c.send(6)
	for seq := 1; seq <= 6; seq++ {
		note := c.note(c.consumer, store.ReasonConsumed)
		note.Hidden = seq%2 == 0
		c.remove(c.queue, seq, note)
	}
	c.nodes[0].want(Query{}, "lacks:3 1 3 5")
}

func TestHeldFilesOutlastTheLimit(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	for range 4 {
		c.pass(30)
	}
	limit, end := n.Status().Bytes, c.now.Add(time.Second)
	all, _ := n.want(Query{}, "1-120")
	held := []Range{{all[30].Oldest, all[119].Cursor.Entry}}
	n.o.Held = func() []Range { return held }
	for range 10 {
		c.pass(30)
		if n.Trim(limit, math.MaxInt64); n.Status().Bytes > 2*limit {
			t.Fatalf("the history has %d bytes with a limit of %d", n.Status().Bytes, limit)
		}
	}
	n.want(Query{From: all[30].At, Until: all[119].At}, "31-119")
	n.want(Query{From: c.now.Add(-149 * time.Second)}, "331-420")

	n.Trim(limit, -limit/2)
	if spare := n.Spare(held[0]); spare > limit {
		t.Errorf("a full disk has %d spare bytes", spare)
	}
	n.want(Query{From: all[30].At, Until: all[119].At}, "31-119")
	n.Trim(limit, -2*limit)
	n.want(Query{From: all[30].At, Until: end}, "gap")
}
