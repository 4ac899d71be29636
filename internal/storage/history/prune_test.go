package history

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// secret is the number of the message that must go. Its header, its body and its causes contain secretText.
const (
	secret     = 777001
	secretText = "777001"
)

var secretID = Search{IDs: []string{"ID:" + secretText}}

func secretBody(size int) []byte { return bytes.Repeat([]byte(secretText), size/len(secretText)) }

func secretTo(size int, queues ...store.QueueID) store.Enqueue {
	e := store.Enqueue{Header: headerOf(secret), Body: secretBody(size)}
	for _, q := range queues {
		e.Targets = append(e.Targets, store.Target{Queue: q})
	}
	return e
}

// noted proposes a batch that begins with a note.
func (c *cluster) noted(note store.Note, fill func(*store.Batch)) []store.Outcome {
	return c.do(func(b *store.Batch) {
		b.Note(note)
		fill(b)
	})
}

func (c *cluster) post(e store.Enqueue) {
	c.noted(c.note(c.sender, 0), func(b *store.Batch) { b.Enqueue(e) })
}

func (c *cluster) erase(e store.Erasure) { c.do(func(b *store.Batch) { b.Erase(e) }) }

func (c *cluster) erasing() store.Note {
	return store.Note{At: c.now.UnixMilli(), Reason: otherReason, Erases: true}
}

func (c *cluster) rejection() store.Note {
	return store.Note{At: c.now.UnixMilli(), Actor: c.consumer, Reason: otherReason, Cause: "cannot parse " + secretText}
}

func copies(q store.QueueID, seqs ...store.Seq) (e store.Erasure) {
	for _, seq := range seqs {
		e.Copies = append(e.Copies, store.Copy{Home: q, Seq: seq})
	}
	return e
}

func wholePast(queue string) store.Erasure {
	return store.Erasure{Past: store.Past{Scope: store.OneQueue, Name: queue, Last: math.MaxInt64}}
}

// dropLog makes each running node drop all of its log, as a sweep does.
func (c *cluster) dropLog() {
	for _, n := range c.nodes {
		if !n.down {
			c.must(n.Abandon())
		}
	}
	c.flush()
}

// prune drops the logs, and lets each running node prune if that is due.
func (c *cluster) prune() {
	c.dropLog()
	for _, n := range c.nodes {
		if !n.down {
			n.pruneIfNeeded(c.t.Context())
			n.Trim(math.MaxInt64, math.MaxInt64)
		}
	}
}

// idle lets hours pass.
func (c *cluster) idle(hours int) {
	for range hours {
		c.nodes[0].wait(1)
		c.prune()
	}
}

// contents returns the history's files by their paths.
func (n *node) contents() map[string]string {
	all := map[string]string{}
	for _, path := range n.files("") {
		f, err := n.disk.Open(path)
		n.c.must(err)
		data, err := io.ReadAll(f)
		n.c.must(errors.Join(err, f.Close()))
		all[path] = string(data)
	}
	return all
}

func (n *node) wantSecret(want bool) {
	n.c.t.Helper()
	all := n.contents()
	maps.DeleteFunc(all, func(_, data string) bool { return !strings.Contains(data, secretText) })
	if len(all) > 0 != want {
		n.c.t.Fatalf("the files with the message are %q, want any: %v", slices.Sorted(maps.Keys(all)), want)
	}
}

// apart separates two steps of a message by other messages, which fill a segment and end an index file.
func (c *cluster) apart() { c.pass(18) }

// wantOthers checks that the queue q has all its consumed messages.
func (n *node) wantOthers() {
	n.c.t.Helper()
	n.want(Query{From: start}, fmt.Sprint("1-", n.c.acknowledged))
	n.wantSteps(Search{IDs: []string{"ID:2"}}, "enqueued sender, left consumer")
}

// routes bring the secret message into the queue to, as its first message. via is another queue.
var routes = map[string]func(c *cluster, via, to store.QueueID){
	"sent":     func(c *cluster, _, to store.QueueID) { c.post(secretTo(100, to)) },
	"empty":    func(c *cluster, _, to store.QueueID) { c.post(secretTo(0, to)) },
	"uploaded": func(c *cluster, _, to store.QueueID) { c.post(secretTo(2*store.PartSize+100, to)) },
	"repeated": func(c *cluster, _, to store.QueueID) {
		e := secretTo(100, to)
		e.ID = "once"
		c.post(e)
		c.apart()
		c.post(e)
	},
	"prepared": func(c *cluster, _, to store.QueueID) {
		for _, x := range []store.Xid{{Global: "rolled back"}, {Global: "committed"}} {
			c.noted(c.note(c.sender, 0), func(b *store.Batch) {
				b.Prepare(x, 1)
				b.Enqueue(secretTo(100, to))
			})
			c.apart()
		}
		c.do(func(b *store.Batch) { b.RollbackBranch(store.Xid{Global: "rolled back"}, false, 1) })
		c.do(func(b *store.Batch) { b.CommitBranch(store.Xid{Global: "committed"}, false, c.now.UnixMilli()) })
	},
	"dead": func(c *cluster, via, to store.QueueID) {
		c.post(secretTo(100, via))
		c.apart()
		c.noted(c.rejection(), func(b *store.Batch) { b.Move(via, store.Pos{Seq: 1}, to, 0, headerOf(secret)) })
	},
	"dead for several queues": func(c *cluster, via, to store.QueueID) {
		c.post(secretTo(100, via))
		c.apart()
		c.noted(c.rejection(), func(b *store.Batch) {
			b.Enqueue(secretTo(100, to))
			b.Remove(via, store.Pos{Seq: 1})
		})
	},
	"large and restored": func(c *cluster, via, to store.QueueID) {
		c.post(secretTo(store.PartSize+100, via))
		c.apart()
		bin := c.do(func(b *store.Batch) { b.Bin(via, store.HowRemoved, "", 1) })[0].Bin
		c.noted(c.note(nil, otherReason), func(b *store.Batch) { b.Shift(via, store.Pos{Seq: 1}, bin, 0, 0, headerOf(secret)) })
		c.apart()
		c.noted(c.note(nil, otherReason), func(b *store.Batch) { b.Shift(bin, store.Pos{Seq: 1}, to, 0, 0, headerOf(secret)) })
	},
	"scheduled": func(c *cluster, _, to store.QueueID) {
		job := c.schedule(secretBody(100))
		c.apart()
		c.fire(job, to, secret)
	},
}

func (c *cluster) schedule(body []byte) store.JobID {
	return c.noted(c.note(c.sender, 0), func(b *store.Batch) { b.Schedule(store.Schedule{Due: 5, Header: headerOf(secret), Body: body}) })[0].Job
}

func (c *cluster) fire(job store.JobID, to store.QueueID, id int) {
	c.noted(c.note(nil, 0), func(b *store.Batch) {
		b.Fire(store.Fire{Job: job, Due: 5, Targets: []store.Target{{Queue: to}}, Header: headerOf(id)})
	})
}

// endings erase the first message of the queue "to".
var endings = map[string]func(c *cluster, to store.QueueID){
	"consumed": func(c *cluster, to store.QueueID) {
		c.remove(to, 1, c.note(c.consumer, store.ReasonConsumed))
		c.apart()
		c.erase(copies(to, 1))
	},
	"whole past": func(c *cluster, to store.QueueID) {
		c.remove(to, 1, c.note(c.consumer, store.ReasonConsumed))
		c.erase(wholePast("to"))
	},
	"pending": func(c *cluster, to store.QueueID) { c.remove(to, 1, c.erasing()) },
	"in the bin": func(c *cluster, to store.QueueID) {
		bin := c.noted(c.note(nil, otherReason), func(b *store.Batch) { b.Bin(to, store.HowPurged, "", 1) })[0].Bin
		c.noted(c.erasing(), func(b *store.Batch) { b.DeleteQueue(bin) })
	},
}

func TestErasureTakesEveryStation(t *testing.T) {
	for route, send := range routes {
		for ending, erase := range endings {
			t.Run(route+"/"+ending, func(t *testing.T) {
				c := newCluster(t, 1)
				n, via, to := c.nodes[0], c.create("via"), c.create("to")
				c.pass(2)
				send(c, via, to)
				c.apart()
				n.wantSecret(true)
				erase(c, to)
				hidden := func() {
					t.Helper()
					n.want(Query{Queue: "to", From: start}, "")
					n.wantSteps(secretID, "")
					n.wantOthers()
				}
				hidden()
				c.flush()
				n.crash()
				hidden()
				c.prune()
				n.wantSecret(false)
				hidden()
			})
		}
	}
}

func TestOtherMessagesGoADayAfterTheirRetention(t *testing.T) {
	for route, send := range routes {
		for name, hidden := range map[string]bool{"shown": false, "hidden": true} {
			t.Run(route+"/"+name, func(t *testing.T) {
				c := newCluster(t, 1)
				n, via, to := c.nodes[0], c.create("via"), c.create("to")
				c.queue = c.create("backlog")
				c.post(store.Enqueue{Targets: []store.Target{{Queue: c.create("stuck")}}, Header: headerOf(0)})
				send(c, via, to)
				note := c.note(c.consumer, store.ReasonConsumed)
				note.Hidden = hidden
				c.remove(to, 1, note)
				c.send(1)
				c.now = c.now.Add(prunePeriod)
				c.prune()
				if n.wantSecret(!hidden); !hidden {
					c.now = c.now.Add(24 * time.Hour)
					c.prune()
					n.wantSecret(false)
				}
				c.consume(1)
				n.want(Query{Queue: "backlog", From: c.now}, fmt.Sprint(c.sent))
			})
		}
	}
}

// The bodies must outlast a pruning of their segments, because these messages reach a queue only afterwards.
func TestPruningKeepsBodiesForLater(t *testing.T) {
	c := newCluster(t, 1)
	n, to, x := c.nodes[0], c.create("to"), store.Xid{Global: "x"}
	c.post(secretTo(100, to))
	c.do(func(b *store.Batch) {
		b.Prepare(x, 1)
		c.enqueue(b, 10)
	})
	job := c.noted(c.note(c.sender, 0), func(b *store.Batch) {
		b.Schedule(store.Schedule{Due: 5, Header: headerOf(2), Body: bodyOf(2, store.PartSize+1)})
	})[0].Job
	c.remove(to, 1, c.erasing())
	c.prune()
	n.wantSecret(false)
	c.idle(40)
	c.do(func(b *store.Batch) { b.CommitBranch(x, false, c.now.UnixMilli()) })
	c.fire(job, c.queue, 2)
	c.consume(2)
	c.idle(7)
	n.want(Query{}, "1-2")
	n.wantSteps(Search{IDs: []string{"ID:2"}}, "sender, enqueued , left consumer")
}

func TestSharedBodyStaysForItsLastCopy(t *testing.T) {
	for _, size := range []int{100, store.PartSize + 100} {
		c := newCluster(t, 1)
		n, a, b, dead := c.nodes[0], c.create("a"), c.create("b"), c.create("dead")
		e := secretTo(0, a, b)
		e.Body = bodyOf(secret, size)
		c.post(e)
		c.apart()
		c.noted(c.rejection(), func(batch *store.Batch) { batch.Move(b, store.Pos{Seq: 1}, dead, 0, headerOf(secret)) })
		c.remove(a, 1, c.note(c.consumer, store.ReasonConsumed))
		c.erase(copies(a, 1))
		c.prune()
		n.want(Query{Queue: "a"}, "")
		c.erase(wholePast("b"))
		c.prune()
		c.remove(dead, 1, c.note(c.consumer, store.ReasonConsumed))
		n.want(Query{Queue: "dead"}, secretText)
		c.erase(copies(dead, 1))
		c.prune()
		n.wantSecret(false)
		n.wantOthers()
	}
}

func TestErasedJobs(t *testing.T) {
	c := newCluster(t, 1)
	n, to := c.nodes[0], c.create("to")
	job := c.schedule(secretBody(store.PartSize + 100))
	c.apart()
	c.noted(c.erasing(), func(b *store.Batch) { b.Unschedule(job) })
	n.wantSteps(secretID, "")
	c.prune()
	n.wantSecret(false)

	job = c.schedule(secretBody(100))
	c.apart()
	c.fire(job, to, 9999) // the message of a repeated job has another id
	c.remove(to, 1, c.erasing())
	c.prune()
	n.wantSecret(false)
	n.wantOthers()
}

func TestPastSparesPendingMessages(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.send(6)
	c.consume(2)
	bin := c.noted(c.note(nil, otherReason), func(b *store.Batch) { b.Bin(c.queue, store.HowPurged, "", 1) })[0].Bin
	c.send(2)
	c.erase(wholePast("q"))
	c.prune()
	c.noted(c.note(nil, otherReason), func(b *store.Batch) { b.Shift(bin, store.Pos{Seq: 3}, c.queue, 0, 0, headerOf(3)) })
	c.acknowledged = 6
	c.consume(3)
	n.want(Query{From: start}, "7-8 3")

	c.noted(c.erasing(), func(b *store.Batch) { b.DeleteQueue(bin) })
	c.prune()
	n.want(Query{From: start}, "7-8 3")
}

func TestDeletedBinEntrySparesWhatWasConsumedBefore(t *testing.T) {
	c := newCluster(t, 1)
	c.pass(3)
	c.post(secretTo(100, c.queue))
	endings["in the bin"](c, c.queue)
	c.prune()
	c.nodes[0].wantSecret(false)
	c.nodes[0].wantOthers()
}

// changed returns the files that differ from an earlier result of contents, other than by growing.
func (n *node) changed(before map[string]string, ext string) (paths []string) {
	for path, data := range n.contents() {
		if old, existed := before[path]; existed && !strings.HasPrefix(data, old) && strings.HasSuffix(path, ext) {
			paths = append(paths, path)
		}
	}
	return paths
}

func TestPruningRewritesOnlyWhatItMust(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	for range 5 {
		c.send(40)
		c.flush()
	}
	c.dropLog()
	before := n.contents()
	c.idle(40)
	if paths := append(n.changed(before, ".seg"), n.changed(before, ".idx")...); len(paths) > 0 {
		t.Fatalf("an untouched backlog has changed %q", paths)
	}
	c.consume(200)
	c.dropLog()
	for _, seq := range []store.Seq{100, 101} {
		before = n.contents()
		c.erase(copies(c.queue, seq))
		c.prune()
		if segments, files := n.changed(before, ".seg"), n.changed(before, ".idx"); len(segments) != 1 || len(files) != 2 {
			t.Fatalf("the erasure of one message has changed %q and %q", segments, files)
		}
	}
	n.want(Query{}, "1-99 102-200")
}

// withFaults reopens the history of a node on a disk that asks fail before each operation on the history's files.
func (n *node) withFaults(fail func(errorfs.Op) error) {
	n.close()
	n.disk = n.disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		if strings.HasPrefix(op.Path, "history") {
			return fail(op)
		}
		return nil
	}))
	n.open()
}

func TestPowerCutDuringAPruning(t *testing.T) {
	for step, cut := int64(1), true; cut; step++ {
		c := newCluster(t, 1)
		n, via, to := c.nodes[0], c.create("via"), c.create("to")
		c.pass(2)
		routes["dead"](c, via, to)
		endings["consumed"](c, to)
		var left atomic.Int64
		var survivor *memdisk.FS
		disk := n.disk
		n.withFaults(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && left.Add(-1) == 0 {
				survivor = disk.Cut(memdisk.Loss{})
			}
			return nil
		})
		c.dropLog()
		left.Store(step)
		n.pruneIfNeeded(t.Context())
		left.Store(0)
		if cut = survivor != nil; cut {
			_, _ = n.store.Close(), n.Log.Close() // their disk is gone
			n.disk = survivor
			n.open()
		} else if step < 10 {
			t.Fatalf("the pruning has only %d steps", step)
		}
		n.wantSteps(secretID, "")
		c.prune()
		n.wantSecret(false)
		n.want(Query{Queue: "to", From: start}, "")
		n.wantOthers()
	}
}

func TestHistoryThatCannotBePrunedIsGivenUp(t *testing.T) {
	for failures, want := range map[int]string{1: "1-18 20-36", maxPruneFailures + 1: "gap"} {
		c := newCluster(t, 1)
		n := c.nodes[0]
		var failing atomic.Bool
		n.withFaults(func(op errorfs.Op) error {
			if failing.Load() && op.Kind == errorfs.OpCreate {
				return errorfs.ErrInjected
			}
			return nil
		})
		c.apart()
		c.sent++
		c.post(secretTo(100, c.queue))
		c.send(17)
		c.consume(18)
		c.erase(copies(c.queue, 19))
		c.dropLog()
		failing.Store(true)
		for range failures {
			n.pruneIfNeeded(t.Context())
			c.now = c.now.Add(pruneRetry)
		}
		failing.Store(failures > 1)
		n.pruneIfNeeded(t.Context())
		n.Trim(math.MaxInt64, math.MaxInt64)
		failing.Store(false)
		n.wantSecret(false)
		n.want(Query{From: start}, want)
	}
}

// The node is down for the last step of each ending, or for all of them.
func TestMissedErasureCostsNoOtherMessage(t *testing.T) {
	type steps struct{ before, missed func(*cluster, store.QueueID) }
	nothing := func(*cluster, store.QueueID) {}
	consume := func(c *cluster, to store.QueueID) { c.remove(to, 1, c.note(c.consumer, store.ReasonConsumed)) }
	var bin store.QueueID
	all := map[string]steps{
		"earlier copy": {consume, func(c *cluster, to store.QueueID) { c.erase(copies(to, 1)) }},
		"earlier past": {consume, func(c *cluster, _ store.QueueID) { c.erase(wholePast("to")) }},
		"earlier purge": {func(c *cluster, to store.QueueID) {
			bin = c.noted(c.note(nil, otherReason), func(b *store.Batch) { b.Bin(to, store.HowPurged, "", 1) })[0].Bin
		}, func(c *cluster, _ store.QueueID) { c.noted(c.erasing(), func(b *store.Batch) { b.DeleteQueue(bin) }) }},
	}
	for name, erase := range endings {
		all[name] = steps{nothing, erase}
	}
	for route, send := range routes {
		for ending, erase := range all {
			t.Run(route+"/"+ending, func(t *testing.T) {
				c := newCluster(t, 2)
				via, to := c.create("via"), c.create("to")
				c.pass(2)
				send(c, via, to)
				erase.before(c, to)
				c.missErasure(func() { erase.missed(c, to) })
			})
		}
	}
	t.Run("job", func(t *testing.T) {
		c := newCluster(t, 2)
		c.pass(2)
		job := c.schedule(secretBody(100))
		c.missErasure(func() { c.noted(c.erasing(), func(b *store.Batch) { b.Unschedule(job) }) })
	})
	t.Run("transaction", func(t *testing.T) {
		c := newCluster(t, 2)
		to, x := c.create("to"), store.Xid{Global: "x"}
		c.pass(2)
		c.do(func(b *store.Batch) {
			b.Prepare(x, 1)
			b.Enqueue(secretTo(100, to))
		})
		c.apart()
		c.missErasure(func() {
			c.do(func(b *store.Batch) { b.CommitBranch(x, false, 1) })
			c.remove(to, 1, c.erasing())
		})
	})
}

// missErasure lets the second node skip the erasure of the secret message, and checks that it keeps the other messages.
func (c *cluster) missErasure(erase func()) {
	n := c.nodes[1]
	c.apart()
	want := fmt.Sprint("1-", c.acknowledged, " gap")
	n.down = true
	erase()
	n.catchUp()
	c.nodes[0].down = true
	for range 2 {
		n.want(Query{Queue: "to"}, "gap")
		n.wantSteps(secretID, "gap")
		n.want(Query{}, want)
		c.prune()
	}
	n.wantSecret(false)
	n.wantSteps(Search{IDs: []string{"ID:2"}}, "enqueued sender, left consumer, gap")
}

func TestForgottenErasureCostsTheEarlierHistory(t *testing.T) {
	for name, miss := range map[string]func(n *node, erase func()){
		"snapshot": func(n *node, erase func()) {
			n.down = true
			erase()
			n.catchUp()
		},
		"snapshot and crash": func(n *node, erase func()) {
			n.down = true
			erase()
			n.catchUp()
			n.crash()
		},
		"damaged agenda": func(n *node, erase func()) {
			erase()
			n.c.flush()
			n.c.must(n.disk.Damage("history/"+agendaName, memdisk.FlipBit, 20))
			n.close()
			n.open()
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2)
			n, to := c.nodes[1], c.create("to")
			c.post(secretTo(100, to))
			c.remove(to, 1, c.note(c.consumer, store.ReasonConsumed))
			c.apart()
			miss(n, func() {
				c.erase(copies(to, 1))
				c.erase(store.Erasure{Copies: make([]store.Copy, store.MaxRecord/2)})
			})
			c.apart()
			n.want(Query{Queue: "to", From: start}, "")
			n.wantSteps(secretID, "")
			c.prune()
			n.wantSecret(false)
			n.wantOthers()
			c.nodes[0].down = true
			n.want(Query{From: start}, "gap 19-36")
		})
	}
}

func TestSnapshotWithoutAnErasureCostsNothing(t *testing.T) {
	c := newCluster(t, 2)
	n, via, to := c.nodes[1], c.create("via"), c.create("to")
	c.post(secretTo(100, via))
	c.erase(store.Erasure{})
	c.apart()
	n.down = true
	c.noted(c.rejection(), func(b *store.Batch) { b.Move(via, store.Pos{Seq: 1}, to, 0, headerOf(secret)) })
	n.catchUp()
	c.remove(to, 1, c.erasing()) // the node has only an earlier station
	c.prune()
	n.wantSecret(false)
	c.nodes[0].down = true
	n.want(Query{}, "1-18 gap")
}

func TestStarvedHistoryErases(t *testing.T) {
	c := newCluster(t, 1)
	n, to := c.nodes[0], c.create("to")
	c.post(secretTo(100, to))
	c.apart()
	n.mu.starved = true
	c.remove(to, 1, c.erasing())
	c.flush()
	n.crash()
	n.wantSteps(secretID, "gap")
	c.prune()
	n.wantSecret(false)
	n.want(Query{}, "1-18 gap")
}

func TestUnsearchedPeriodIsReportedAsMissing(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.pass(3)
	first := n.LastIndex() + 1
	c.pass(4)
	last := n.LastIndex()
	c.pass(3)
	c.erase(store.Erasure{Past: store.Past{Scope: store.MatchingQueues, Name: "*", First: first, Last: last}})
	for range 2 {
		n.want(Query{From: start}, "1-3 lacks:4 8-10")
		n.wantSteps(Search{IDs: []string{"ID:5"}}, "")
		c.prune()
	}
}

func TestLaggingPeerDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		n, peer := c.nodes[0], c.nodes[1]
		c.pass(3)
		c.must(n.disk.Remove(n.files(".idx")[0]))
		n.want(Query{From: start}, "1-3")
		peer.down = true
		c.erase(copies(c.queue, 2))
		peer.down = false
		n.want(Query{From: start}, "gap")
		n.wantSteps(Search{IDs: []string{"ID:2"}}, "gap")
		if page, err := n.Read(t.Context(), Query{Queue: "q", Remains: true}); !errors.Is(err, ErrBehind) {
			t.Errorf("the search of an erasure got %+v and %v, want ErrBehind", page, err)
		}
	})
}

func TestReaderOutlastsAPruning(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.apart()
	c.erase(copies(c.queue, 1))
	c.dropLog()
	r := n.newReader()
	defer r.close()
	c.prune()
	s, err := r.scan(r.blocks[0])
	c.must(err)
	bodies := 0
	for s.next() {
		if s.kind == store.Enqueued && !s.isErased() {
			body, err := r.bytes(s.body)
			if bodies++; !bytes.Equal(body, bodyOf(int(s.pos.Seq), 1000)) {
				t.Fatalf("message %d has %.20q: %v", s.pos.Seq, body, err)
			}
		}
	}
	if bodies != 17 {
		t.Errorf("the reader has found %d messages", bodies)
	}
}

// After a gap, the pruning asks the store which copies are pending. A copy that leaves meanwhile must stay.
func TestAcknowledgementDuringAPruning(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	var armed atomic.Bool
	n.withFaults(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && armed.CompareAndSwap(true, false) {
			c.consume(2)
		}
		return nil
	})
	c.send(3)
	c.flush()
	c.erase(store.Erasure{})
	c.dropLog()
	c.must(n.disk.Remove(n.files(".idx")[1]))
	armed.Store(true)
	n.pruneIfNeeded(t.Context())
	c.consume(1)
	n.want(Query{From: c.now.Add(-2 * time.Second)}, "1-3")
}

func TestTurningOffAndOnBringsNothingBack(t *testing.T) {
	c := newCluster(t, 1)
	n, to := c.nodes[0], c.create("to")
	c.post(secretTo(100, to))
	c.remove(to, 1, c.note(c.consumer, store.ReasonConsumed))
	n.close()
	c.must(TurnOff(n.disk, "history"))
	c.now = c.now.Add(time.Second)
	n.open()
	c.send(3)
	c.consume(3)
	for _, next := range []func(){func() {}, n.crash, c.flush, n.crash} {
		next()
		c.now = c.now.Add(time.Minute)
		n.want(Query{Queue: "to"}, "")
		n.wantSteps(secretID, "gap")
		n.want(Query{}, "1-3")
	}
	c.now = c.now.Add(prunePeriod)
	c.prune()
	n.wantSecret(false)
	n.want(Query{}, "1-3")
}

// Release 0.5 has written the same blocks and segments, but no agenda.
func TestHistoryWithoutAnAgendaIsWhole(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	c.apart()
	c.post(secretTo(100, 99)) // the queue does not exist
	c.apart()
	n.close()
	c.must(n.disk.Remove("history/" + agendaName))
	n.open()
	n.wantOthers()
	c.erase(store.Erasure{})
	c.prune()
	n.wantSecret(false)
	n.wantOthers()
}

func TestDamagedIndexKeepsNoBytes(t *testing.T) {
	for _, offset := range []int{-20, 20} { // the header of a block, and its records
		c := newCluster(t, 1)
		n, via, to := c.nodes[0], c.create("via"), c.create("to")
		routes["dead"](c, via, to)
		c.send(18)
		c.flush()
		c.must(n.disk.Damage(n.files(".idx")[1], memdisk.FlipBit, int(n.mu.files[1].blocks[1].offset)+offset))
		n.close()
		n.open()
		c.remove(to, 1, c.erasing())
		c.prune()
		n.wantSecret(false)
		n.want(Query{}, "1-18 gap")
	}
}

// FuzzExtract checks that a piece that is found has the size that was asked for.
func FuzzExtract(f *testing.F) {
	p := piece{entry: 9, offset: 4, size: 3}
	f.Add(appendPiece(appendPiece(nil, 7, piece{8, 0, 1}, []byte("a")), 7, p, []byte("abc")))
	f.Fuzz(func(t *testing.T, records []byte) {
		if data, _ := findPiece(records, 7, p); data != nil && len(data) != int(p.size) {
			t.Fatalf("the piece has %d bytes", len(data))
		}
	})
}

// FuzzAgenda checks that every agenda that is read can take another erasure.
func FuzzAgenda(f *testing.F) {
	a := agenda{Erasures: newErasures(), Waste: []Range{{2, 3}}}
	a.Erasures.add(5, &store.Erasure{Copies: copies(1, 2).Copies, Past: wholePast("q").Past})
	data, err := a.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data[:len(data)-4])
	f.Fuzz(func(t *testing.T, data []byte) {
		a, _ := decodeAgenda(withChecksum(data)) // the agenda is usable after an error too
		a.Erasures.add(wal.Index(9), new(copies(1, 3)))
		if a.Erasures.markOf(&record{kind: store.Left, place: &store.Holder{Home: 1}, pos: store.Pos{Seq: 3}}) != markErased {
			t.Fatal("the erasure has no effect")
		}
	})
}
