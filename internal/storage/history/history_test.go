package history

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

const otherReason = store.ReasonConsumed + 1

func TestPeriodIsThatOfTheAcknowledgement(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.send(100)
	c.flush()
	c.consume(40)
	from := c.now.Add(time.Second)
	c.consume(30)
	until := c.now.Add(time.Second)
	c.consume(20)
	c.flush()
	all, _ := n.want(Query{From: from, Until: until, Limit: 7}, "41-70")
	if m := all[0]; !m.At.Equal(from) || m.Sender.User != "sender" || m.Consumer.User != "consumer" {
		t.Errorf("got %+v", m)
	}
	n.want(Query{From: start.Add(-time.Hour)}, "1-90") // nothing is missing before the cluster began
	n.want(Query{Selector: "77"}, "77")
	n.want(Query{CorrelationID: "order-5"}, "5")
	n.want(Query{Queue: "other"}, "")

	c.consume(10)
	cursor, err := ParseCursor(all[9].Cursor.String())
	c.must(err)
	n.want(Query{After: cursor}, "51-90") // a read ends where the log did when it began
}

func TestOnlyConsumedMessagesAppear(t *testing.T) {
	c := newCluster(t, 1)
	for range 2 {
		c.do(func(b *store.Batch) {
			b.Note(c.note(c.sender, 0))
			b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: c.queue}}, Header: headerOf(1), Body: bodyOf(1, 9), ID: "once"})
		})
	}
	c.sent++
	c.send(3)
	c.do(func(b *store.Batch) {
		b.Prepare(store.Xid{Global: "x"}, 1)
		b.Note(c.note(c.consumer, store.ReasonConsumed))
		b.Remove(c.queue, store.Pos{Seq: 4})
		c.enqueue(b, 9)
	})
	c.do(func(b *store.Batch) { b.RollbackBranch(store.Xid{Global: "x"}, false, 1) })
	c.consume(1)
	c.remove(c.queue, 1, c.note(c.consumer, store.ReasonConsumed))
	c.remove(c.queue, 2, c.note(nil, otherReason))
	hidden := c.note(c.consumer, store.ReasonConsumed)
	hidden.Hidden = true
	c.remove(c.queue, 3, hidden)
	c.nodes[0].want(Query{}, "lacks:1 1")
	for _, id := range []string{"ID:3", "ID:5"} {
		c.nodes[0].wantSteps(Search{IDs: []string{id}}, "")
	}
}

func TestEveryWayIntoAQueue(t *testing.T) {
	c := newCluster(t, 1)
	other, xid := c.create("other"), store.Xid{Global: "x"}
	c.do(func(b *store.Batch) { c.enqueue(b, 3*store.PartSize+1) })
	c.do(func(b *store.Batch) { // staged
		c.enqueue(b, store.PartSize)
		c.enqueue(b, store.PartSize+1)
	})
	c.do(func(b *store.Batch) {
		b.Prepare(xid, 1)
		c.enqueue(b, 10)
	})
	c.flush()
	c.nodes[0].crash()
	c.do(func(b *store.Batch) { b.CommitBranch(xid, false, c.now.UnixMilli()) })
	c.do(func(b *store.Batch) {
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: other}, {Queue: c.queue}}, Header: headerOf(5), Body: bodyOf(5, 10)})
	})
	job := c.do(func(b *store.Batch) { b.Schedule(store.Schedule{Due: 5, Header: headerOf(0), Body: bodyOf(6, 10)}) })[0].Job
	c.do(func(b *store.Batch) {
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: other}}, Header: headerOf(0), Body: bodyOf(7, 10)})
	})
	c.flush()
	c.do(func(b *store.Batch) {
		b.Fire(store.Fire{Job: job, Due: 5, Targets: []store.Target{{Queue: c.queue}}, Header: headerOf(6)})
		b.Move(other, store.Pos{Seq: 2}, c.queue, 0, headerOf(7))
		b.Bin(c.queue, store.HowPurged, "", 1) // a consumer may have received them before
	})
	c.consume(7)
	c.flush()
	if all, _ := c.nodes[0].want(Query{}, "1-7"); all[3].Sender.User != "sender" {
		t.Errorf("the sender of the XA branch is %+v", all[3].Sender)
	}
}

func TestCrashLosesNothing(t *testing.T) {
	c := newCluster(t, 1)
	for range 3 {
		c.pass(20)
		c.pass(1)
		c.send(2)
		c.consume(2)
		c.nodes[0].write()
		c.nodes[0].crash()
	}
	c.nodes[0].want(Query{From: start}, "1-69")
}

func TestRestartRemembersTheClients(t *testing.T) {
	c := newCluster(t, 1)
	c.pass(1)
	c.nodes[0].close()
	c.nodes[0].open()
	c.pass(1)
	c.nodes[0].wantSteps(Search{IDs: []string{"ID:2"}}, "enqueued sender, left consumer")
}

func TestClientIsKnownFromAnOperationWithoutEffect(t *testing.T) {
	c := newCluster(t, 1)
	c.remove(c.queue, 99, c.note(c.consumer, store.ReasonConsumed))
	c.pass(1)
	c.nodes[0].wantSteps(Search{IDs: []string{"ID:1"}}, "enqueued sender, left consumer")
}

func TestOtherNodesFillGaps(t *testing.T) {
	c := newCluster(t, 3)
	late := c.nodes[1]
	c.pass(20)
	late.down = true
	c.pass(20)
	c.send(5)
	late.catchUp()
	after := c.now.Add(6 * time.Second)
	c.consume(5)
	c.pass(10)
	late.want(Query{From: start, Limit: 8}, "1-55")
	late.wantSteps(Search{CorrelationIDs: []string{"order-30"}}, "enqueued sender, left consumer")

	c.nodes[0].down, c.nodes[2].down = true, true
	if _, gaps := late.want(Query{From: start}, "1-20 gap lacks:5 46-55"); len(gaps[0].Silent) != 2 {
		t.Errorf("got %v", gaps[0])
	}
	late.want(Query{From: after}, "46-55")
	late.want(Query{From: after.Add(-4 * time.Second), Selector: "3"}, "lacks:1 53")
	late.wantSteps(Search{IDs: []string{"ID:43"}}, "left consumer, gap")
}

func TestUncommittedEntryIsNoBody(t *testing.T) {
	c := newCluster(t, 2)
	first, deposed := c.nodes[0], c.nodes[1]
	c.send(1)
	c.consume(1)
	deposed.down = true
	job := c.do(func(b *store.Batch) { b.Schedule(store.Schedule{Due: 5, Header: headerOf(0), Body: bodyOf(2, 10)}) })[0].Job
	i := first.LastIndex()
	committed, err := first.Entry(i)
	c.must(err)
	c.must(deposed.Append(nil, []wal.Entry{{Index: i, Term: 1, Data: bytes.Replace(committed, bodyOf(2, 10), bodyOf(9, 10), 1)}}))
	c.must(deposed.Sync())
	deposed.catchUp()
	c.do(func(b *store.Batch) {
		b.Fire(store.Fire{Job: job, Due: 5, Targets: []store.Target{{Queue: c.queue}}, Header: headerOf(2)})
	})
	c.consume(1)
	deposed.want(Query{From: c.now}, "2")
}

func TestDamageIsAGap(t *testing.T) {
	for want, damage := range map[string]func(n *node) error{
		"1-20 gap 41-60": func(n *node) error { return n.disk.Remove(n.files(".idx")[1]) },
		"1-40 gap":       func(n *node) error { return n.disk.Damage(n.files(".idx")[2], memdisk.FlipBit, 500) },
		"lacks:14 15-60": func(n *node) error { return n.disk.Remove(n.files(".seg")[0]) },
		"1 lacks:1 3-60": func(n *node) error { return n.disk.Damage(n.files(".seg")[0], memdisk.FlipBit, 2000) },
		"gap":            func(n *node) error { return n.disk.RemoveAll("history") },
	} {
		c := newCluster(t, 2)
		for range 3 {
			c.pass(20)
		}
		n := c.nodes[0]
		c.must(damage(n))
		n.want(Query{From: start}, "1-60")
		n.close()
		n.open()
		c.nodes[1].down = true
		n.want(Query{From: start}, want)
		from := c.now.Add(time.Second)
		c.pass(40)
		n.want(Query{From: from}, "61-100")
	}
}

func TestAdjacentGapsAreOne(t *testing.T) {
	c := newCluster(t, 2)
	for range 4 {
		c.pass(5)
	}
	for i, n := range c.nodes {
		for _, path := range n.files(".idx")[:3+i] {
			c.must(n.disk.Remove(path))
		}
	}
	c.nodes[1].want(Query{From: start}, "gap 16-20")
	c.nodes[1].wantSteps(Search{IDs: []string{"ID:1"}}, "gap")
}

// wait lets time pass, with a check for expired files in each hour.
func (n *node) wait(hours int) {
	for range hours {
		n.c.now = n.c.now.Add(time.Hour)
		n.load()
		n.expire(n.c.t.Context())
		n.Trim(math.MaxInt64, math.MaxInt64)
	}
}

func TestFilesStayWhileTheirMessagesArePending(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.pass(50)
	c.send(50)
	c.flush()
	n.wait(60) // a weekend
	c.consume(50)
	c.flush()
	n.wait(23)
	n.want(Query{From: c.now.Add(-24 * time.Hour)}, "51-100")
	n.want(Query{From: start}, "gap 51-100")
	n.close()
	n.open()
	n.wait(5)
	n.want(Query{From: c.now.Add(-24 * time.Hour)}, "")
	if files := append(n.files(".seg"), n.files(".idx")...); len(files)+len(n.files(".done")) > 2 {
		t.Errorf("the expired history has %q", files)
	}
}

func TestRestartDoesNotReviveExpiredMessages(t *testing.T) {
	c := newCluster(t, 1)
	c.send(2)
	c.consume(1)
	c.nodes[0].wait(26)
	c.nodes[0].crash()
	c.nodes[0].want(Query{}, "")
	c.nodes[0].want(Query{From: start}, "lacks:1")
	c.nodes[0].wantSteps(Search{IDs: []string{"ID:1", "ID:2"}}, "enqueued sender")
}

func TestHistoryGivesWay(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	for range 5 {
		c.pass(50)
	}
	size := n.Status().Bytes
	if freed := n.Trim(size/2, math.MaxInt64); freed < size/2 || n.Status().Bytes != size-freed {
		t.Fatalf("%d of %d bytes were freed", freed, size)
	}
	n.want(Query{}, "151-250")
	n.want(Query{From: n.Status().Since}, "151-250")

	n.Trim(size, -size)
	c.send(50)
	c.consume(50)
	_, _, err := n.store.Digest()
	c.must(err)
	if files := n.files(".idx"); len(files) > 1 {
		t.Errorf("the full disk has %q", files)
	}
	c.flush()
	c.pass(5)
	n.want(Query{From: start}, "gap 301-305")
}

func (n *node) wantSteps(q Search, want string) {
	n.c.t.Helper()
	found := n.Search(n.c.t.Context(), q)
	var got []string
	for _, s := range found.Steps {
		got = append(got, fmt.Sprint(map[store.EventKind]string{store.Enqueued: "enqueued ", store.Left: "left "}[s.Kind], s.Client.User))
	}
	for range found.Gaps {
		got = append(got, "gap")
	}
	if text := strings.Join(got, ", "); text != want {
		n.c.t.Fatalf("got %q, want %q", text, want)
	}
}

func TestNotesAndRecordsAreSmall(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.sender.Remote = strings.Repeat("r", 100)
	c.send(1)
	logged := func(note bool) int {
		c.do(func(b *store.Batch) {
			if note {
				b.Note(c.note(c.sender, 0))
			}
			b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: c.queue}}, Header: headerOf(0)})
		})
		data, err := n.Entry(n.LastIndex())
		c.must(err)
		return len(data)
	}
	if extra := logged(true) - logged(false); extra > 11 {
		t.Errorf("a note takes %d bytes of the log", extra)
	}
	c.pass(200)
	if size := n.mu.files[0].size; size > 200*50 {
		t.Errorf("the index of 200 messages has %d bytes", size)
	}
}
