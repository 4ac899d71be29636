package replica

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/wal"
)

// attachment is a slave's way to what its master had when it found it, as
// operators read of it. When the log suffices no files move: the missing range
// is "requested", and progress counts its bytes and segments, reckoned from the
// mean size of the master's entries [S12].
type attachment struct {
	master   ID
	from     wal.Index // own end of the log when the master was found
	target   wal.Index // the master's
	bytes    int64     // of the range
	known    bool      // the master has reported
	attached bool
	end      wal.Index     // of the master's log, by its last report
	near     bool          // this node was no more than a report behind
	loggedAt time.Duration // when progress was printed last
}

const progressEvery = time.Second

// follow begins anew with another leader.
func (a *attachment) reset(l *loop) {
	if l.leader == 0 || l.leader == l.id {
		*a = attachment{}
		return
	}
	*a = attachment{master: l.leader, from: l.n.wal.LastIndex()}
	l.n.slave.Info("Attaching to master: tcp://" + l.n.addressOf(l.leader))
}

// reported takes the first report of the master as what has to be reached.
func (a *attachment) handleReport(l *loop, r report) {
	if a.master != l.leader || r.Role != Leader {
		return
	}
	a.near = a.near || a.end > 0 && l.table != nil && l.n.wal.LastIndex() >= a.end
	a.end = r.LastIndex
	if a.known {
		return
	}
	a.known, a.target, a.loggedAt = true, r.LastIndex, link.Now()
	for _, first := range l.n.wal.Files() {
		if first <= min(a.from+1, a.target) { // it has that file, and needs no more than the end
			l.n.slave.Info(fmt.Sprintf("Slave skipping download of: log/%016x.log", uint64(first)))
		}
	}
	if a.target <= a.from {
		return
	}
	if r.LogEntries > 0 {
		a.bytes = int64(float64(r.LogBytes) / float64(r.LogEntries) * float64(a.target-a.from))
	}
	l.n.slave.Info(fmt.Sprintf("Slave requested: log/%016x-%016x", uint64(a.from+1), uint64(a.target)))
}

// progress prints how far the slave is, and when it is there.
func (a *attachment) progress(l *loop) {
	if !a.known || a.attached || l.table == nil {
		return
	}
	last := l.n.wal.LastIndex()
	if last >= a.target {
		if a.target > a.from {
			a.logProgress(l, a.target)
		}
		a.attached = true
		l.n.slave.Info("Attached")
		return
	}
	if link.Now()-a.loggedAt >= progressEvery {
		a.logProgress(l, max(last, a.from))
	}
}

// behind returns why this node has not been near the end of its leader's log yet, empty
// if it has. Without a leader nobody knows.
func (l *loop) behindReason() string {
	if l.leader == 0 || l.leaderTerm != nil {
		return ""
	}
	l.n.mu.Lock()
	in := l.n.mu.incoming
	l.n.mu.Unlock()
	switch {
	case in.fetching:
		return "this node receives a snapshot of its master"
	case l.attach.near:
		return ""
	case in.lastError != "":
		return "this node needs a snapshot of its master and cannot take it: " + in.lastError
	}
	return "this node is reading its master's log"
}

func (a *attachment) logProgress(l *loop, at wal.Index) {
	a.loggedAt = link.Now()
	part := float64(at-a.from) / float64(a.target-a.from)
	segment := l.n.cfg.Limits.SegmentBytes
	files := int((a.bytes + segment - 1) / segment)
	done := int(float64(files) * part)
	if files == 0 {
		files = 1
	}
	if at == a.target {
		done = files
	}
	l.n.slave.Info(progressText(int64(float64(a.bytes)*part), a.bytes, done, files))
}

// seatOf returns the name of the place that a peer was started for.
func (n *Node) seatOf(id ID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[id]; q != nil {
		return q.hello.Seat
	}
	return ""
}

// addressOf returns where a peer's links listen.
func (n *Node) addressOf(id ID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[id]; q != nil && q.hello.Address != "" {
		return q.hello.Address
	}
	return idText(id)
}
