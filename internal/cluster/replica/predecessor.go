package replica

import (
	"encoding/binary"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// maxPredecessors is the number of ended terms that a node remembers.
const maxPredecessors = 8

// A Predecessor is the leader of an ended term, as this node has seen it. A new leader learns from it
// how long, and why, the cluster has been out of service.
type Predecessor struct {
	Term    uint64
	Leader  ID
	Served  time.Duration // link.Now() at the last sign that the leader could commit
	Invited bool          // the leader has transferred leadership to this node
	Note    string        // with Invited: the argument of the leader's Depart, if any
}

// A departure is the argument of Depart.
type departure struct {
	since time.Duration
	note  string
}

// Predecessors returns the last ended terms that this process has seen, the oldest first.
func (n *Node) Predecessors() []Predecessor {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.mu.predecessors)
}

// Depart prepares a transfer of leadership in this term. The successor receives the note, and the time since
// which this node has served no clients. The note is opaque to this package. An empty one withdraws the call.
func (n *Node) Depart(since time.Time, note string) {
	d := departure{link.Now() - time.Since(since), note}
	n.inbox.call(func(l *loop) { l.departure = d })
}

// encode returns the context of MsgTimeoutNow, which raft does not use: the nanoseconds without service as a
// uvarint, and then the note. A duration needs no common clock.
func (d departure) encode() []byte {
	if d.note == "" {
		return nil
	}
	return append(binary.AppendUvarint(nil, uint64(max(link.Now()-d.since, 0))), d.note...)
}

// trackLeader ends the record of the previous leader when another term has one.
func (l *loop) trackLeader() {
	if l.leader == 0 || l.term == l.incumbent.Term {
		return
	}
	if l.incumbent.Leader != 0 {
		l.n.mu.Lock()
		all := append(l.n.mu.predecessors, l.incumbent)
		l.n.mu.predecessors = all[max(len(all)-maxPredecessors, 0):]
		l.n.mu.Unlock()
	}
	l.incumbent, l.departure = Predecessor{Term: l.term, Leader: l.leader, Served: link.Now()}, departure{}
}

// noteService updates the record of the leader from a message of a peer. A heartbeat alone is no sign of service,
// because a leader with a stalled disk still sends them.
func (l *loop) noteService(m *pb.Message) {
	p := &l.incumbent
	if ID(m.GetFrom()) != p.Leader || m.GetTerm() != p.Term || p.Invited {
		return
	}
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat:
		if m.GetCommit() > l.commit || wal.Index(m.GetCommit()) >= l.n.wal.LastIndex() {
			p.Served = l.lastTurn
		}
	case pb.MsgTimeoutNow:
		p.Invited = true
		if idle, size := binary.Uvarint(m.GetContext()); size > 0 {
			p.Served, p.Note = min(p.Served, l.lastTurn-time.Duration(idle)), string(m.GetContext()[size:])
		}
	}
}

// noteOwnService completes the record of this node's term as leader, after its lease has ended.
func (l *loop) noteOwnService() {
	l.incumbent.Served = time.Duration(l.n.lease.last.Load())
	if d := l.departure; d.note != "" { // this node may win the election that it has begun
		l.incumbent.Served, l.incumbent.Invited, l.incumbent.Note = d.since, true, d.note
	}
}
