package replica

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// attachment tracks how a slave catches up with the master, and logs the progress in ActiveMQ's
// format. The target is the end of the master's log at the time when the slave found the master.
//
// ActiveMQ's lines describe file downloads, but a slave that catches up from the log transfers no
// files. In that case the missing range of entries is logged as "requested", and the bytes are those
// that the slave has written. The total assumes that the remaining entries have the same mean size [S12].
type attachment struct {
	master         ID
	from           wal.Index // this node's last index when it found the master
	target         wal.Index // the master's last index at that time
	entries, bytes int64     // Node.appended when this node found the master
	logBytes       int64     // size of the master's log
	known          bool      // the master has sent a report
	attached       bool
	end            wal.Index     // the master's last index, from its latest report
	near           bool          // this node has reached the last index of the master's previous report
	loggedAt       time.Duration // when progress was last logged
}

// appendCounter counts the entries that the writer has passed to the log.
type appendCounter struct{ entries, bytes atomic.Int64 }

func (c *appendCounter) add(entries []wal.Entry) {
	bytes := 0
	for i := range entries {
		bytes += len(entries[i].Data)
	}
	c.entries.Add(int64(len(entries)))
	c.bytes.Add(int64(bytes))
}

const progressEvery = time.Second

// reset restarts the tracking after a change of leader.
func (a *attachment) reset(l *loop) {
	if l.leader == 0 || l.leader == l.id {
		*a = attachment{}
		return
	}
	*a = attachment{master: l.leader, from: l.n.wal.LastIndex(), entries: l.n.appended.entries.Load(), bytes: l.n.appended.bytes.Load()}
	l.n.slave.Info("Attaching to master: tcp://" + l.n.addressOf(l.leader))
}

// handleReport processes a report from the master. The first report sets the catch-up target.
func (a *attachment) handleReport(l *loop, r report) {
	if a.master != l.leader || r.Role != Leader {
		return
	}
	a.near = a.near || a.end > 0 && l.table != nil && l.n.wal.LastIndex() >= a.end
	a.end = r.LastIndex
	l.n.recordLeaderEnd(&r)
	if a.known {
		return
	}
	a.known, a.target, a.loggedAt = true, r.LastIndex, link.Now()
	for _, first := range l.n.wal.Files() {
		if first <= min(a.from, a.target)+1 { // the slave has this file and needs at most its tail
			l.n.slave.Info(fmt.Sprintf("Slave skipping download of: log/%016x.log", uint64(first)))
		}
	}
	if a.target <= a.from {
		return
	}
	a.logBytes = int64(r.LogBytes)
	l.n.slave.Info(fmt.Sprintf("Slave requested: log/%016x-%016x", uint64(a.from+1), uint64(a.target)))
}

// progress logs the slave's progress, and "Attached" once it has reached the target.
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

// behindReason returns why this node has not yet come close to the end of the leader's log. It
// returns "" if the node has caught up, or if there is no leader to compare with.
func (l *loop) behindReason() string {
	if l.leader == 0 || l.leaderTerm != nil {
		return ""
	}
	l.n.mu.Lock()
	in := l.n.mu.incoming
	l.n.mu.Unlock()
	switch {
	case in.fetching:
		return "this node is receiving a snapshot from the master"
	case l.attach.near:
		return ""
	case in.lastError != "":
		return "this node needs a snapshot from the master but cannot receive it: " + in.lastError
	}
	return "this node is catching up with the master's log"
}

func (a *attachment) logProgress(l *loop, at wal.Index) {
	a.loggedAt = link.Now()
	entries, done := l.n.appended.entries.Load()-a.entries, l.n.appended.bytes.Load()-a.bytes
	if entries == 0 {
		return // a snapshot logs its own progress
	}
	total := max(done, min(done+done/entries*int64(a.target-at), a.logBytes))
	segment := l.n.cfg.Limits.SegmentBytes
	files, doneFiles := int(total/segment)+1, int(done/segment)
	if at == a.target {
		doneFiles = files
	}
	l.n.slave.Info(progressText(done, total, doneFiles, files))
}

// peerName returns the member name that a peer was started with.
func (n *Node) peerName(id ID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[id]; q != nil {
		return q.hello.MemberName
	}
	return ""
}

// addressOf returns a peer's replication address, or its ID if the address is unknown.
func (n *Node) addressOf(id ID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if q := n.mu.peers[id]; q != nil && q.hello.Address != "" {
		return q.hello.Address
	}
	return idText(id)
}
