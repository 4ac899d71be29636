package replica

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// writer is the stage that writes the log. It appends all queued entries, flushes once, and
// then delivers the responses that depend on the flush. This is the group commit across turns of
// the loop.
type writer struct {
	node  *Node
	mu    sync.Mutex
	queue []writeTask

	tasks  []writeTask // owned by the writer
	failed bool        // owned by the writer: a write has failed, so no other may follow
	dirty  bool        // owned by the writer: data that responses depend on is not flushed yet
	buf    []wal.Entry // owned by the writer

	recent   recentTimes  // of the writes, including their flush
	since    atomic.Int64 // link.Now() when the current write started; 0 if idle
	unsynced atomic.Int32 // queued messages with entries that are not durable yet
	votes    atomic.Int32 // queued messages that grant a vote and are not durable yet
}

// A writeTask is a raft storage message, or a function that runs in order with those messages.
type writeTask struct {
	msg  *pb.Message
	call func() error
}

func (w *writer) init(n *Node) { w.node = n }

// push queues a task and wakes the writer.
func (w *writer) push(t writeTask) {
	w.add(t)
	w.node.stages.writer.wake()
}

// add queues a task. The caller must request a round of the writer.
func (w *writer) add(t writeTask) {
	if len(t.msg.GetEntries()) > 0 {
		w.unsynced.Add(1)
	}
	if grantsVote(t.msg) {
		w.votes.Add(1)
	}
	w.mu.Lock()
	w.queue = append(w.queue, t)
	w.mu.Unlock()
}

// round runs the queued tasks; see stage.
func (w *writer) round() (first, second *stage) {
	n := w.node
	w.mu.Lock()
	w.tasks, w.queue = w.queue, w.tasks[:0]
	w.mu.Unlock()
	defer clear(w.tasks)
	if w.failed || len(w.tasks) == 0 {
		return nil, nil
	}
	err := w.write(w.tasks)
	if isNotExist(err) { // a file has vanished during a write, which the next Open repairs
		err = fmt.Errorf("%w: %w", wal.ErrCorrupt, err)
	}
	if w.failed = err != nil; w.failed && n.stopping.Err() == nil {
		n.fail(fmt.Errorf("write the log: %w", err))
	}
	return &n.stages.loop, nil
}

// write runs the tasks. Consecutive appends share one flush. Calls and snapshots run individually
// between those groups.
func (w *writer) write(tasks []writeTask) error {
	defer w.since.Store(0)
	for from := 0; from < len(tasks); {
		if from > 0 {
			w.node.inbox.poke() // the responses so far must not wait for the disk again
		}
		w.since.Store(int64(max(link.Now(), 1)))
		to := from
		for to < len(tasks) && tasks[to].msg != nil && tasks[to].msg.GetSnapshot() == nil {
			to++
		}
		if to > from {
			if err := w.group(tasks[from:to]); err != nil {
				return err
			}
			from = to
			continue
		}
		if err := w.runSingle(tasks[from]); err != nil {
			return err
		}
		from++
	}
	return nil
}

// group appends a group of messages, flushes once if a response depends on it, and delivers the
// responses.
func (w *writer) group(tasks []writeTask) error {
	answers, began := false, time.Duration(w.since.Load())
	for _, t := range tasks {
		if err := w.append(t.msg); err != nil {
			return err
		}
		answers = answers || len(t.msg.GetResponses()) > 0
	}
	if answers && w.dirty {
		if err := w.flush(); err != nil {
			return err
		}
		w.recent.add(link.Now() - began)
	}
	for _, t := range tasks {
		w.markDurable(t.msg)
	}
	for _, t := range tasks {
		w.node.deliver(t.msg.GetResponses())
	}
	return nil
}

// markDurable updates the counters after m has become durable.
func (w *writer) markDurable(m *pb.Message) {
	if len(m.GetEntries()) > 0 {
		w.unsynced.Add(-1)
	}
	if grantsVote(m) && w.votes.Add(-1) == 0 {
		w.node.notify()
	}
}

// grantsVote reports whether a response attached to m grants a vote or a pre-vote.
func grantsVote(m *pb.Message) bool {
	return slices.ContainsFunc(m.GetResponses(), func(r *pb.Message) bool {
		return (r.GetType() == pb.MsgVoteResp || r.GetType() == pb.MsgPreVoteResp) && !r.GetReject()
	})
}

// append writes the entries and hard state of m. A change of only the commit index does not require
// a flush.
func (w *writer) append(m *pb.Message) error {
	var st *wal.State
	if m.Term != nil || m.Vote != nil || m.Commit != nil {
		st = &wal.State{Term: m.GetTerm(), Vote: m.GetVote(), Commit: wal.Index(m.GetCommit())}
		old := w.node.wal.State()
		w.dirty = w.dirty || st.Term != old.Term || st.Vote != old.Vote
	}
	w.buf = toLog(w.buf[:0], m.GetEntries())
	defer clear(w.buf)
	w.dirty = w.dirty || len(w.buf) > 0
	if st == nil && len(w.buf) == 0 {
		return nil
	}
	if len(w.buf) > 0 {
		if err := w.node.mark.lower(w.buf[0].Index, w.buf[0].Index-1); err != nil {
			return err
		}
	}
	w.node.appended.add(w.buf)
	return w.node.wal.Append(st, w.buf)
}

func (w *writer) flush() error {
	if !w.dirty {
		return nil
	}
	began := link.Now()
	if err := w.node.syncLog(); err != nil {
		return err
	}
	w.node.flushes.Add(link.Now() - began)
	w.dirty = false
	return nil
}

// flushCommit makes a commit index of at least index durable. The log must contain that entry.
func (w *writer) flushCommit(index wal.Index) error {
	if st := w.node.wal.State(); st.Commit < index {
		st.Commit = index
		if err := w.node.wal.Append(&st, nil); err != nil {
			return err
		}
	}
	w.dirty = true
	return w.flush()
}

// runSingle runs a call or installs the snapshot of a message.
func (w *writer) runSingle(t writeTask) error {
	if t.call != nil {
		return t.call()
	}
	w.since.Store(0) // do not time the Machine's work as a log write
	if err := w.node.install(t.msg.GetSnapshot()); err != nil {
		return err
	}
	if err := w.append(t.msg); err != nil {
		return err
	}
	if err := w.flush(); err != nil {
		return err
	}
	w.markDurable(t.msg)
	w.node.deliver(t.msg.GetResponses())
	return nil
}

// deliver sends responses that were waiting for a stage. The caller must request a turn of the loop.
func (n *Node) deliver(ms []*pb.Message) {
	self := n.self.id()
	for _, m := range ms {
		if m.GetTo() == uint64(self) {
			n.inbox.add(m)
		} else {
			n.send(m)
		}
	}
}

// send queues a message for its recipient. If an append cannot be queued, send reports the peer to
// raft as unreachable.
func (n *Node) send(m *pb.Message) {
	to := ID(m.GetTo())
	if head, rest := encodeMessage(m); n.mesh.SendParts(to, classOf(m.GetType()), head, rest) {
		return
	}
	if m.GetType() == pb.MsgApp {
		n.inbox.call(func(l *loop) { l.unreachable(to) })
	}
}
