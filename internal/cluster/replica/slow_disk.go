package replica

import (
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/base/wording"
)

const (
	// A disk is slow if it needs slowMargin longer than the others, and slowFactor times as long.
	slowMargin = 50 * time.Millisecond
	slowFactor = 3
	// The leader judges its disk by the mean of each slowStep. It reports the disk as slow after
	// slowPeriod of consecutive slow steps.
	slowStep   = time.Second
	slowPeriod = 5 * time.Second
	// verdictAge is how long that report lasts without a write, because the disk may have recovered.
	verdictAge = 30 * time.Second
)

func muchSlower(a, b time.Duration) bool {
	return a-b > timing.Timeout(slowMargin) && a > slowFactor*b
}

// A diskRace measures the delay that the leader's disk adds to confirmations. For one entry at a time,
// it compares the leader's flush with the moment at which the other voters alone form a majority.
// Equally slow disks or a missing slave therefore show no delay. It has no clock.
type diskRace struct {
	index         uint64 // the entry being measured, or 0
	began, others time.Duration
	stored        []uint64 // the other voters that have the entry

	step struct {
		began, own, others time.Duration // own and others are sums
		entries            int
	}
	slowFor time.Duration
	judged  time.Duration // the end of the last step
	verdict string        // see Status.Hindered
}

// appended starts to measure an entry, unless an earlier one is being measured.
func (r *diskRace) appended(index uint64, now time.Duration) {
	if r.index == 0 {
		r.index, r.began, r.others, r.stored = index, now, -1, r.stored[:0]
	}
}

// storedBy records that another node has flushed its log up to index.
func (r *diskRace) storedBy(id, index uint64, voters []uint64, now time.Duration) {
	if r.index == 0 || index < r.index || !slices.Contains(voters, id) || slices.Contains(r.stored, id) {
		return
	}
	if r.stored = append(r.stored, id); len(r.stored) == len(voters)/2+1 {
		r.others = now - r.began
	}
}

// flushed records that the leader has flushed its log up to index.
func (r *diskRace) flushed(index uint64, now time.Duration) {
	if r.index == 0 || index < r.index {
		return
	}
	own, s := now-r.began, &r.step
	if r.index = 0; r.others < 0 {
		r.others = own
	}
	if s.entries == 0 {
		s.began, s.own, s.others = r.began, 0, 0
	} else if r.began-s.began > verdictAge { // the earlier writes are outdated, so this one ends the step alone
		s.own, s.others, s.entries = 0, 0, 0
	}
	s.own, s.others, s.entries = s.own+own, s.others+r.others, s.entries+1
	if now-s.began >= slowStep {
		r.judged = now
		r.endStep()
	}
}

func (r *diskRace) endStep() {
	s := &r.step
	own, others := s.own/time.Duration(s.entries), s.others/time.Duration(s.entries)
	s.entries = 0
	if !muchSlower(own, others) {
		r.slowFor, r.verdict = 0, ""
		return
	}
	// A long idle time is no evidence, so it counts as one step.
	if r.slowFor += max(s.own, slowStep); r.slowFor >= timing.Timeout(slowPeriod) {
		r.verdict = fmt.Sprintf(wording.SlowDisk+": a log write took %v, and %v on a majority of the other nodes",
			own.Round(time.Millisecond), others.Round(100*time.Microsecond))
	}
}

// hindered returns the verdict, unless it is outdated.
func (r *diskRace) hindered(now time.Duration) string {
	if now-r.judged > verdictAge {
		return ""
	}
	return r.verdict
}

// timeAcknowledgement passes an acknowledgement of the leader's entries to the diskRace.
func (l *loop) timeAcknowledgement(m *pb.Message) {
	switch {
	case l.leaderTerm == nil || m.GetType() != pb.MsgAppResp || m.GetReject() || m.GetTerm() != l.term:
	case ID(m.GetFrom()) == l.id:
		l.race.flushed(m.GetIndex(), l.lastTurn)
	default:
		l.race.storedBy(m.GetFrom(), m.GetIndex(), l.conf.GetVoters(), l.lastTurn)
	}
}

// markSlowDisks compares the flush time of each connected node with the median of all.
func (s *Status) markSlowDisks() {
	times := []time.Duration{s.Flush}
	for i := range s.Peers {
		times = append(times, s.Peers[i].Flush)
	}
	if times = slices.DeleteFunc(times, func(d time.Duration) bool { return d == 0 }); len(times) == 0 {
		return
	}
	usual := median(times)
	s.Slow = muchSlower(s.Flush, usual)
	for i := range s.Peers {
		s.Peers[i].Slow = muchSlower(s.Peers[i].Flush, usual)
	}
}

// median sorts times and returns the lower median.
func median(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[(len(times)-1)/2]
}

// recentTimes keeps the last durations of an operation. It is safe for concurrent use.
type recentTimes struct {
	mu    sync.Mutex
	times [5]time.Duration
	next  int
}

func (r *recentTimes) add(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.times[r.next], r.next = max(d, 1), (r.next+1)%len(r.times)
}

// usual returns the median, or 0 before the third operation.
func (r *recentTimes) usual() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	times := r.times
	return median(times[:])
}
