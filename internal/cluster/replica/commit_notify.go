package replica

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// commitNotifyDelay is how long the leader may wait before it sends a new commit index to an
// otherwise idle slave.
const commitNotifyDelay = 5 * time.Millisecond

// commitNotifier delays raft messages that carry only a new commit index. Raft sends such a message
// to every slave after each commit. Under load the message is redundant, because the next entries
// follow within a fraction of a millisecond and also carry the commit index. Sending it, writing it
// on the slaves and answering it would keep three nodes busy just when the next client request
// arrives.
//
// The notifier therefore holds the message briefly, and drops it if entries are sent first. The
// only effect is that a slave applies entries later, and raft tolerates late or lost messages.
//
// The notifier delays a write of only the commit index to the local log in the same way. Such a
// write is never flushed, so nothing depends on it.
type commitNotifier struct {
	held     map[ID]*pb.Message // the latest held message for each slave
	notified map[ID]uint64      // the highest commit index sent or held for each slave
	timer    *time.Timer        // runs while a message is held

	write      *pb.Message // the held write of the commit index, or nil
	term, vote uint64      // of the last hard state for the local log
}

func (w *commitNotifier) init() {
	w.held, w.notified = make(map[ID]*pb.Message), make(map[ID]uint64)
	w.timer = time.NewTimer(commitNotifyDelay)
	w.timer.Stop()
}

// hold reports whether it has kept m for later sending. An append with neither entries nor a new
// commit index probes the slave's position and is never held.
func (w *commitNotifier) hold(m *pb.Message) bool {
	if m.GetType() != pb.MsgApp {
		return false
	}
	to := ID(m.GetTo())
	fresh := m.GetCommit() > w.notified[to]
	w.notified[to] = max(w.notified[to], m.GetCommit())
	if len(m.GetEntries()) > 0 || !fresh {
		delete(w.held, to)
		return false
	}
	w.startTimer()
	w.held[to] = m
	return true
}

// holdWrite reports whether it has kept m, a message for the local log. Otherwise m carries the held
// commit index from now on.
func (w *commitNotifier) holdWrite(m *pb.Message) bool {
	if m.Term == nil && m.Vote == nil && m.Commit == nil {
		if w.write != nil {
			m.Term, m.Vote, m.Commit = w.write.Term, w.write.Vote, w.write.Commit
		}
		w.write = nil
		return false
	}
	onlyCommit := m.GetTerm() == w.term && m.GetVote() == w.vote && len(m.GetEntries()) == 0 && len(m.GetResponses()) == 0 && m.GetSnapshot() == nil
	w.term, w.vote = m.GetTerm(), m.GetVote()
	if !onlyCommit {
		w.write = nil
		return false
	}
	w.startTimer()
	w.write = m
	return true
}

// startTimer starts the timer unless a message is already held.
func (w *commitNotifier) startTimer() {
	if len(w.held) == 0 && w.write == nil {
		w.timer.Reset(commitNotifyDelay)
	}
}

// flush delivers the held messages.
func (w *commitNotifier) flush(n *Node) {
	for _, m := range w.held {
		n.send(m)
	}
	clear(w.held)
	w.flushWrite(n)
}

// flushWrite passes the held write to the writer.
func (w *commitNotifier) flushWrite(n *Node) {
	if w.write != nil {
		n.writer.push(writeTask{msg: w.write})
		w.write = nil
	}
}

// storeCommit records the last applied entry as committed, because a node may stop while a write is
// held. Offline tools read the stored commit index. The writer and the applier must have stopped.
func (n *Node) storeCommit() {
	st, applied := n.wal.State(), n.applier.applied
	if applied <= st.Commit || applied > n.wal.LastIndex() || n.failure() != nil {
		return
	}
	if mark, err := n.readMeta(fileInstall); mark != nil || err != nil {
		return // the state may come from a snapshot that has not replaced the log yet
	}
	st.Commit = applied
	if err := n.wal.Append(&st, nil); err != nil {
		n.log.Warn("Cannot store the commit index", "error", err)
	}
}

// reset drops the messages for the slaves when a term as leader begins or ends.
func (w *commitNotifier) reset() {
	clear(w.held)
	clear(w.notified)
}
