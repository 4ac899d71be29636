package replica

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// leaseDuration is the length of the leader lease. A leader may deliver and confirm messages while
// a majority has answered a probe that was sent less than leaseDuration ago. The value is half the
// time after which a follower forgets a silent leader [M8].
const leaseDuration = 500 * time.Millisecond

// lease is the leader's right to serve clients. The leader renews the lease with probes. A probe
// carries its send time, and the follower's response echoes that time. A follower answers only its
// current leader, in the current term. By answering, the follower promises not to forget that
// leader for leaseDuration, unless the connection breaks (see loop.promise). Node.Leased reads only
// the field named until.
type lease struct {
	until atomic.Int64 // link.Now() at which the lease expires; 0 if there is no lease
	last  atomic.Int64 // like until, but it keeps the end of a lease that has ended
	held  atomic.Bool  // the lease was renewed in time since checkLease last ran

	roundTrips recentTimes         // of the probes; a follower has the values that its leader reports
	tripsTo    map[ID]*recentTimes // roundTrips by peer; guarded by mu

	mu        sync.Mutex
	term      uint64 // 0 if not leading
	self      ID
	halves    [][]uint64 // voters; two sets while the configuration is joint
	sent      map[uint64]time.Duration
	suspended bool
}

func (s *lease) init() { s.sent = make(map[uint64]time.Duration) }

// Leased reports whether this node holds the leader lease and may deliver and confirm messages now.
func (n *Node) Leased() bool { return time.Duration(n.lease.until.Load()) > link.Now() }

// LeaseLapsed reports whether the lease has been missing for so long that another node may have been
// elected. A healthy leader has short gaps, for example after a membership change.
func (n *Node) LeaseLapsed() bool {
	return link.Now()-time.Duration(n.lease.last.Load()) >= timing.Timeout(leaseDuration)
}

// lead resets the lease for a new term. No probe has been answered yet.
func (s *lease) lead(term uint64, self ID, conf *pb.ConfState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term, s.self, s.suspended = term, self, false
	clear(s.sent)
	s.last.Store(int64(link.Now()))
	s.setVoters(conf)
}

// end revokes the lease.
func (s *lease) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = 0
	s.compute()
}

// voters updates the voters after a configuration change.
func (s *lease) voters(conf *pb.ConfState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setVoters(conf)
}

func (s *lease) setVoters(conf *pb.ConfState) {
	s.halves = s.halves[:0]
	for _, half := range [][]uint64{conf.GetVoters(), conf.GetVotersOutgoing()} {
		if len(half) > 0 {
			s.halves = append(s.halves, slices.Clone(half))
		}
	}
	s.compute()
}

// suspend revokes the lease for a leadership transfer, because the next leader does not wait for
// the followers' promises to expire.
func (s *lease) suspend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.suspended = true
	s.compute()
}

// answered records that peer answered the probe with the given term and send time.
func (s *lease) answered(peer ID, term uint64, sent time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term != s.term || sent > link.Now() || sent <= s.sent[uint64(peer)] {
		return
	}
	s.sent[uint64(peer)] = sent
	if s.tripsTo[peer] == nil {
		if s.tripsTo == nil {
			s.tripsTo = map[ID]*recentTimes{}
		}
		s.tripsTo[peer] = new(recentTimes)
	}
	took := link.Now() - sent
	s.roundTrips.add(took)
	s.tripsTo[peer].add(took)
	s.compute()
}

// RoundTripTo returns the usual time in which a voter has answered this node as its leader, or 0 if that is unknown.
func (n *Node) RoundTripTo(peer ID) time.Duration {
	n.lease.mu.Lock()
	defer n.lease.mu.Unlock()
	if trips := n.lease.tripsTo[peer]; trips != nil {
		return trips.usual()
	}
	return 0
}

// lost discards the probe responses of a peer whose connection has broken. If the remaining
// responses do not form a majority, the lease ends immediately.
func (s *lease) lost(peer ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sent, uint64(peer))
	s.compute()
}

func (s *lease) compute() {
	until := time.Duration(math.MaxInt64)
	if s.term == 0 || s.suspended || len(s.halves) == 0 {
		until = 0
	}
	for _, half := range s.halves {
		until = min(until, s.majority(half))
	}
	s.until.Store(int64(until))
	if until > link.Now() {
		s.held.Store(true)
	}
	if until == 0 {
		until = min(time.Duration(s.last.Load()), link.Now())
	}
	s.last.Store(int64(until))
}

// majority returns the time until which a majority of the voters has promised to follow this
// leader.
func (s *lease) majority(voters []uint64) time.Duration {
	times := make([]time.Duration, 0, 8)
	for _, v := range voters {
		switch t, ok := s.sent[v]; {
		case v == uint64(s.self):
			times = append(times, math.MaxInt64-leaseDuration)
		case ok:
			times = append(times, t)
		}
	}
	if q := len(voters)/2 + 1; len(times) >= q {
		slices.Sort(times)
		return times[len(times)-q] + leaseDuration
	}
	return 0
}

// maxUnleasedTicks is how long a leader may be without a lease although its probes are answered.
const maxUnleasedTicks = 2 * electionTick

// A leaseSilence counts ticks instead of time, because a paused leader has sent no probes.
type leaseSilence struct {
	end        int64 // lease.last at the previous tick
	unanswered int   // ticks since a majority last answered a probe
	unleased   int   // ticks since the leader last had the lease
}

// checkLease ends the term of a leader that cannot serve, so that its clients look for the next one.
// Raft's CheckQuorum takes up to twice as long, and accepts answers that are too late for a lease.
func (l *loop) checkLease() {
	if l.leaderTerm == nil {
		return
	}
	s := &l.silence
	s.unanswered, s.unleased = s.unanswered+1, s.unleased+1
	end := l.n.lease.last.Load()
	if end > s.end || s.end == math.MaxInt64 { // a lost link moves the end back, which is no answer
		s.unanswered = 0
	}
	s.end = end
	if l.n.lease.held.Swap(false) || l.n.Leased() || l.n.props.inFlight(l.leaderTerm) >= maxEntry { // its own entries may be delaying the probes
		s.unleased = 0
	}
	switch {
	case l.transfer != nil && l.transfer.sent: // the lease is suspended, and the transfer has its own deadline
	case s.unanswered >= electionTick*timing.Factor():
		l.n.log.Warn("Stepping down as master: a majority has not answered", "for", timing.Timeout(maxPause))
		l.stepDown()
	case s.unleased == maxUnleasedTicks*timing.Factor():
		reason := fmt.Sprintf(wording.Slow+"network: a majority needs more than %v to answer", leaseDuration)
		l.n.log.Warn("Stepping down as master", "reason", reason)
		l.n.SetUnfit(reason, l.n.cfg.Limits.Unfit)
		if !l.resignToFit() { // without a lease, this node serves nobody
			l.stepDown()
		}
	}
}

// probe sends a lease probe to the other voters.
func (l *loop) probe() {
	if l.leaderTerm == nil {
		return
	}
	payload := binary.LittleEndian.AppendUint64([]byte{kindProbe}, l.term)
	payload = binary.LittleEndian.AppendUint64(payload, uint64(link.Now()))
	for id := range l.voters() {
		if id != uint64(l.id) {
			l.n.mesh.Send(ID(id), link.Urgent, slices.Clone(payload))
		}
	}
}

// handleProbe answers a probe from the current leader, and promises not to forget that leader while
// its lease may last.
func (l *loop) handleProbe(peer ID, payload []byte) {
	if len(payload) != 17 || l.rn == nil {
		return
	}
	term := binary.LittleEndian.Uint64(payload[1:])
	if st := l.rn.BasicStatus(); st.Lead != uint64(peer) || st.GetTerm() != term {
		return
	}
	l.promise.leader, l.promise.until = peer, link.Now()+leaseDuration
	payload[0] = kindProbeAnswer
	l.n.mesh.Send(peer, link.Urgent, payload)
}
