package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/wal"
)

// ErrStalled is the failure of a node whose disk hangs. The Node stays failed even if the disk
// recovers: the caller has to open a new one.
var ErrStalled = errors.New("the disk is not responding")

// watch is the watchdog goroutine, which times the writer's current append. It takes no lock that
// is held during disk I/O. Heartbeats do not wait for the disk, so without the watchdog a leader
// with a hanging disk would remain leader and confirm nothing [M13].
//
// The node gives way only if the other nodes can do better. Otherwise it waits for its disk, and a leader
// keeps its clients and the messages in its memory.
func (n *Node) watch(ctx context.Context) {
	lim := n.cfg.Limits
	every := max(lim.AppendSlow/8, time.Millisecond)
	tick := time.NewTicker(every)
	defer tick.Stop()
	w := appendTimer{every: every, lastCheck: link.Now()}
	var s stall
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		since := n.writer.since.Load()
		if since != w.since {
			s = stall{}
		}
		if err := s.check(n, w.update(link.Now(), since)); err != nil {
			n.fail(err)
			return
		}
	}
}

// A stall is what the watchdog knows about one long append.
//
// That the other nodes have flushed the same entries proves nothing, because a shared disk may have stopped just after
// their flush. They must commit a further entry during the stall.
type stall struct {
	begun, slow bool
	known       wal.Index     // the last entry that was committed or in this log when the append had become long
	level       time.Duration // the age of the append when the others had last committed nothing beyond that
}

// check acts on an append of the given age. It returns an error if the node must fail.
func (s *stall) check(n *Node, age time.Duration) error {
	lim := n.cfg.Limits
	if age < lim.AppendSlow*3/8 { // healthy slaves can still have a lead of AppendSlow/2 at AppendSlow
		return nil
	}
	commit := n.clusterCommit()
	if !s.begun {
		s.begun, s.known = true, max(commit, n.wal.LastIndex())
		n.inbox.call(func(l *loop) { l.trySlaveDisks(false) })
	}
	if commit <= s.known {
		s.level = age
	}
	if age < lim.AppendSlow {
		return nil
	}
	lead := age - s.level // nodes that share a disk finish at nearly the same time
	if age >= lim.AppendDead && (lead >= lim.AppendDead/2 || othersHaveDisks(new(n.Status()))) {
		return fmt.Errorf("%w: a log write has not completed after %v", ErrStalled, age.Round(tickInterval))
	}
	reason := fmt.Sprintf(wording.SlowDisk+": a log write has not completed after %v", lim.AppendSlow)
	if n.SetUnfit(reason, lim.Unfit); !s.slow {
		n.log.Warn("Disk is slow", "reason", reason)
	}
	if lead >= lim.AppendSlow/2 {
		n.inbox.call(func(l *loop) { l.resignToFit() })
	} else if !s.slow {
		n.inbox.call(func(l *loop) { l.trySlaveDisks(true) })
	}
	s.slow = true
	return nil
}

// clusterCommit returns the highest commit index that this node knows of.
func (n *Node) clusterCommit() wal.Index {
	n.mu.Lock()
	defer n.mu.Unlock()
	commit := n.mu.view.commit
	for _, q := range n.mu.peers {
		if q.up {
			commit = max(commit, q.report.Commit)
		}
	}
	return commit
}

// trySlaveDisks makes a leader append an empty entry, which the slaves must flush. Unless again is true, one such
// entry causes no other, or a disk that is merely slow would never be idle.
func (l *loop) trySlaveDisks(again bool) {
	r := l.leaderTerm
	if r == nil || r.paused || len(l.voters()) < 2 {
		return
	}
	if again || !l.endsWithTrial {
		l.endsWithTrial = l.rn.Propose(nil) == nil // a dropped entry only delays the verdict
	}
}

// othersHaveDisks reports whether the other voters with working disks form a majority. They can elect a leader even if
// one of them is too far behind to commit anything now.
func othersHaveDisks(st *Status) bool {
	if st.Table == nil {
		return false
	}
	working := 0
	for _, p := range st.Peers {
		votes := p.Up && p.Role != Learner && st.Table.Member(uint64(p.ID)) != nil
		if votes && p.Disk.Room >= 0 && !strings.HasPrefix(p.WhyUnfit, wording.SlowDisk) {
			working++
		}
	}
	return working > len(st.Table.Members)/2
}

// appendTimer measures the duration of one append, counting only time in which the process was
// running. A paused process or a suspended machine says nothing about the disk.
type appendTimer struct {
	every     time.Duration // interval between checks
	lastCheck time.Duration // time of the last check
	since     int64         // start time of the append
	age       time.Duration
}

// update returns the age of the append that started at since. since is 0 if the writer is idle.
func (w *appendTimer) update(now time.Duration, since int64) time.Duration {
	passed := min(now-w.lastCheck, 2*w.every)
	w.lastCheck = now
	switch {
	case since == 0:
		w.age = 0
	case since != w.since:
		w.age = min(now-time.Duration(since), passed)
	default:
		w.age += passed
	}
	w.since = since
	return w.age
}
