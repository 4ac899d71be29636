package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/replica"
)

const (
	// silence is how long a leader may be silent before its followers look for
	// another one [S19]. Its heartbeats come every 100 ms.
	leaderTimeout = time.Second
	// hinted is the silence that counts when the leader's member has gone as
	// well: two heartbeats [M1].
	hintedTimeout = 200 * time.Millisecond
	// letGo is how long the first in rank waits for the others to let go of the
	// leader too: until then they neither vote nor have said how far they are.
	releaseWait = 30 * time.Millisecond
	// comes is how long a node that hears of a leader waits for its heartbeat.
	heartbeatWait = 300 * time.Millisecond
	// step is what each rank adds to the delay before a node stands.
	rankDelay = 200 * time.Millisecond
	// jitterMax keeps two nodes that think they have the same rank apart.
	jitterMax = 20 * time.Millisecond
	// soon bounds the random time after which a candidacy that nobody answered
	// is repeated, once: somebody may have followed another leader for a moment.
	firstRetryMin, firstRetryMax = 100 * time.Millisecond, 150 * time.Millisecond
	// again bounds the random time after which a node without a leader stands
	// once more.
	retryMin, retryMax = 300 * time.Millisecond, 900 * time.Millisecond
	// hasty is how often a node stands before it gives the others more time: each
	// further candidacy waits twice as long for its votes, up to mostPatient times
	// as long. Disks may be slow, and who stands anew forgets what was on its way.
	attemptsBeforeBackoff, maxBackoff = 4, 8
	// glance is how soon a node that may not stand looks at silence again, which
	// nothing tells it.
	pollInterval = 200 * time.Millisecond
	// lastResort is how long a node that is not fit leaves the place to others.
	unfitDelay = 3 * time.Second
)

// An Elector decides when a node forgets its leader and when it stands. It has
// no clock, no goroutine and no effects: the same inputs give the same
// decisions. The zero value with Weight and Random set is ready.
type Elector struct {
	Weight int
	Random func(n int64) int64 // uniform in [0, n)

	leaderless            bool          // an episode without a leader that this node may end
	since                 time.Duration // when it began
	jitter                time.Duration // of this episode
	attempts              int           // how often, in this episode
	term                  uint64        // in which it stood last
	released              int           // voters that had let go of the leader: the fewest since then
	firstRetry, nextRetry time.Duration // when it stands again, without and with an answer
	lastLeader            replica.ID    // the leader before this episode, this node itself included
	voting                bool          // a vote of this node was on its way to the disk
	voteStart             time.Duration // since when
	voteDeadline          time.Duration // until then whoever has that vote may win
	superseded            bool          // it is well, and yet gone: another node stands in a later term

	yielding   bool          // not fit, without a leader, and otherwise able to stand
	yieldStart time.Duration // since when
}

// Input is all that a decision depends on.
type Input struct {
	Now    time.Duration   // a clock that does not jump
	Status *replica.Status // not kept
	Shut   string          // why the driver's gate is shut; empty: it is open
	Few    bool            // with Shut: too few members are there
	Gone   bool            // the driver no longer sees the leader: a hint [M1]
	// Sequence gives the order in which nodes came, 0 for one that has none. It
	// decides last among equals; nil: the identity does.
	Sequence func(replica.ID) uint64
}

// Decision is what to do now.
type Decision struct {
	Forget bool          // forget the leader
	Stand  bool          // ask for votes
	Next   time.Duration // decide again after it, also without a change; 0: only after a change
	Why    string        // why this node has no leader and does not stand; empty otherwise
	Few    bool          // with Why: too few nodes are there
	Waits  bool          // it would stand now if others had said how far they are
	Reason string        // with Forget: what is wrong with the leader
}

// Decide gives the decision for the present. It is asked after every change of
// the input and when Next is over.
func (e *Elector) Decide(in Input) Decision {
	st := in.Status
	if st.Role == replica.Leader {
		e.setLeader(st.ID)
		return Decision{}
	}
	var d Decision
	lost := st.Leader != 0 && st.Leader != st.ID
	if lost {
		left, reason := checkLeader(st, in.Gone)
		if reason == "" {
			e.setLeader(st.Leader)
			return Decision{Next: left}
		}
		e.lastLeader = 0
		d.Forget, d.Reason, d.Next = true, reason, pollInterval
	}
	if d.Why, d.Few = ineligible(in); d.Why != "" || st.Unfit == "" {
		e.yielding = false
	} else {
		d.Why = e.yield(in)
	}
	if d.Why != "" {
		e.reset()
		e.lastLeader = 0
		if st.Founded && st.Failed == nil {
			d.Next = pollInterval
		}
		return d
	}
	if !e.leaderless {
		e.superseded = e.lastLeader != 0 && (e.lastLeader == st.ID || peerReachable(st, e.lastLeader))
		e.lastLeader = 0
	}
	e.beginLeaderless(in.Now)
	if !lost { // it is forgotten first, which may have to wait for a promise to it
		e.decideCampaign(in, &d)
	}
	return d
}

func (e *Elector) reset() { e.leaderless, e.attempts = false, 0 }

// led notes that there is a leader.
func (e *Elector) setLeader(by replica.ID) {
	e.reset()
	e.yielding, e.lastLeader = false, by
}

// judge tells for how long the leader is above suspicion, or what is wrong with
// it.
func checkLeader(st *replica.Status, gone bool) (left time.Duration, reason string) {
	i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == st.Leader })
	limit := leaderTimeout
	if gone {
		limit = hintedTimeout
	}
	switch {
	case i < 0 || !st.Peers[i].Up || st.Peers[i].Heard > time.Hour: // of a link that just broke nothing was ever heard
		return 0, "its link is broken"
	case st.Peers[i].Heard >= limit:
		return 0, fmt.Sprintf("it has been silent for %v", st.Peers[i].Heard.Round(time.Millisecond))
	}
	return limit - st.Peers[i].Heard, ""
}

// barred tells why this node must not stand, or that it would be pointless, and
// whether that is because too few nodes are there.
func ineligible(in Input) (reason string, few bool) {
	st := in.Status
	switch {
	case st.Failed != nil:
		return "this node has failed: " + st.Failed.Error(), false
	case st.Succeeded:
		return "a person made another cluster out of this one: a node of it is there", false
	case !st.Founded || st.Table == nil:
		return "this node belongs to no cluster yet", false
	case st.Role == replica.Learner || !isVoter(st, st.ID):
		return "this node has no vote yet", false
	}
	if linked, missing := Linked(st); linked < Quorum(st.Table.Replicas) {
		return fmt.Sprintf("%d of %d nodes are linked, %d are needed; missing: %s",
			linked, st.Table.Replicas, Quorum(st.Table.Replicas), strings.Join(missing, ", ")), true
	}
	return in.Shut, in.Few
}

// yield tells why a node that is not fit does not stand; empty: nobody else has
// become master for so long that it does. All may be unfit at once, or the only
// fit one lacks entries that this one holds. Without an answer from its disk it
// could neither win nor serve.
func (e *Elector) yield(in Input) string {
	if !e.yielding {
		e.yielding, e.yieldStart = true, in.Now
	}
	if in.Now-e.yieldStart >= unfitDelay && !in.Status.Stuck {
		return ""
	}
	return "this node is not fit to be master: " + in.Status.Unfit
}

// begin opens an episode without a leader, if none is open.
func (e *Elector) beginLeaderless(now time.Duration) {
	if !e.leaderless {
		e.leaderless, e.since, e.attempts = true, now, 0
		e.voting, e.voteDeadline = false, 0
		e.jitter = time.Duration(e.Random(int64(jitterMax)))
	}
}

// stand decides for a node that may stand.
func (e *Elector) decideCampaign(in Input, d *Decision) {
	st, now := in.Status, in.Now
	if e.trackVote(st, now); e.voting {
		return // a change tells when it is there
	}
	released, all := leaderlessVoters(st)
	inPreVote := e.attempts > 0 && st.Term == e.term // no term of its own yet: it has not even heard that it could win
	at := e.nextRetry
	switch {
	case inPreVote && released > e.released:
		at = now // who ignored this node then can vote now
	case inPreVote && e.attempts == 1:
		at = e.firstRetry
	case e.attempts > 0:
	default:
		if r := e.rank(in); r > 0 {
			at = e.since + time.Duration(r)*rankDelay + e.jitter
		} else if at = e.since; !all {
			at += releaseWait
			d.Waits = now < at
		}
		if e.superseded || leaderReported(st) {
			at = max(at, e.since+heartbeatWait)
		}
	}
	at = max(at, e.voteDeadline)
	if now < at {
		e.released = min(e.released, released)
		d.Next = at - now
		return
	}
	e.attempts, e.term, e.released = e.attempts+1, st.Term, released
	e.firstRetry = now + e.randomBetween(firstRetryMin, firstRetryMax)
	e.nextRetry = now + e.randomBetween(retryMin, retryMax)*e.backoff()
	d.Stand, d.Next = true, e.nextRetry-now
	if e.attempts == 1 {
		d.Next = e.firstRetry - now
	}
}

// vote notes how long a vote of this node, for itself or another, takes to the disk.
// Until it is there, and for as long again, because other disks may take longer,
// whoever has it may win. A later term would make all votes on their way worthless.
// A node that may not stand for a while, being unfit, keeps no note of it.
func (e *Elector) trackVote(st *replica.Status, now time.Duration) {
	switch {
	case st.Voting && !e.voting:
		e.voteStart = now
	case !st.Voting && e.voting:
		e.voteDeadline = now + min(now-e.voteStart, leaderTimeout)
	}
	e.voting = st.Voting
}

// patience gives how much longer than at first a node waits until it stands again.
func (e *Elector) backoff() time.Duration {
	times := time.Duration(1)
	for i := attemptsBeforeBackoff; i < e.attempts && times < maxBackoff; i++ {
		times *= 2
	}
	return times
}

// between gives a random time of at least least and less than most.
func (e *Elector) randomBetween(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(e.Random(int64(hi-lo)))
}

// rank counts the nodes that should stand before this one [M2]: those that hold
// more, then those with more weight, then those that came earlier. Who is not fit
// counts only for others that are not.
func (e *Elector) rank(in Input) int {
	st, rank := in.Status, 0
	for i := range st.Peers {
		p := &st.Peers[i]
		if !p.Reported || p.Unfit && st.Unfit == "" || !p.Founded || !reachable(p) || !isVoter(st, p.ID) {
			continue
		}
		if cmp.Or(cmp.Compare(p.LastTerm, st.LastTerm), cmp.Compare(p.LastIndex, st.LastIndex),
			cmp.Compare(p.Weight, e.Weight), in.compareJoinOrder(p.ID, st.ID), cmp.Compare(st.ID, p.ID)) > 0 {
			rank++
		}
	}
	return rank
}

// earlier is positive when a came before b. Who has no sequence came last.
func (in *Input) compareJoinOrder(a, b replica.ID) int {
	if in.Sequence == nil {
		return 0
	}
	return cmp.Compare(in.Sequence(b)-1, in.Sequence(a)-1) // 0 becomes the largest
}
