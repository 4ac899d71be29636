package election

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
)

const (
	// leaderTimeout is how long a leader may be silent before its followers consider it lost [S19].
	// The leader sends a heartbeat every 100 ms.
	leaderTimeout = time.Second
	// hintedTimeout replaces leaderTimeout if the election driver has also seen the leader
	// disappear, for example from ZooKeeper. It equals two heartbeat intervals [M1].
	hintedTimeout = 200 * time.Millisecond
	// positionWait is how long the highest-ranked node waits for the other voters to drop the old
	// leader. Until a voter has done so, it neither votes nor reports its final log position.
	positionWait = 30 * time.Millisecond
	// heartbeatWait is how long a node waits for a heartbeat when there is evidence of a new
	// leader.
	heartbeatWait = 300 * time.Millisecond
	// rankDelay is the delay per rank before a node starts an election.
	rankDelay = 200 * time.Millisecond
	// jitterMax bounds the random delay that separates two nodes that compute the same rank.
	jitterMax = 20 * time.Millisecond
	// firstRetryMin and firstRetryMax bound the random delay before an unanswered first campaign is
	// repeated. The delay is short because a voter may have ignored the campaign only because the
	// voter still followed another leader.
	firstRetryMin, firstRetryMax = 100 * time.Millisecond, 150 * time.Millisecond
	// retryMin and retryMax bound the random delay between later campaigns.
	retryMin, retryMax = 300 * time.Millisecond, 900 * time.Millisecond
	// After attemptsBeforeBackoff campaigns, the retry delay doubles with each campaign, up to
	// maxBackoff times the initial delay. A slow disk needs that time to store a vote, and a new
	// campaign would discard the votes that are still in flight.
	attemptsBeforeBackoff, maxBackoff = 4, 8
	// pollInterval is how often a node that cannot campaign yet checks its peers again. The node
	// has to poll because no event signals that a peer has fallen silent.
	pollInterval = 200 * time.Millisecond
	// ineligibleDelay is how long an ineligible node leaves the election to other nodes. Such a
	// node should not become master, and replica.Status.Unfit has the reason.
	ineligibleDelay = 3 * time.Second
)

// An Elector decides when a node drops its leader and when it starts an election. It has no clock,
// goroutine or side effects, so equal inputs produce equal decisions. Set Weight and Random before
// use.
type Elector struct {
	Weight int
	Random func(n int64) int64 // uniform in [0, n)

	leaderless            bool          // the cluster has no leader, and this node may campaign
	since                 time.Duration // start of the leaderless period
	jitter                time.Duration // random delay for this leaderless period
	attempts              int           // number of campaigns in this leaderless period
	term                  uint64        // term at the last campaign
	seenTerm              uint64        // term at the last decision
	minLeaderless         int           // lowest number of leaderless voters since the last campaign
	firstRetry, nextRetry time.Duration // time of the next campaign: firstRetry after an unanswered first campaign, otherwise nextRetry
	lastLeader            replica.ID    // leader before this leaderless period; may be this node
	voting                bool          // a vote of this node is being written to disk
	voteStart             time.Duration // when the write of the vote started
	voteDeadline          time.Duration // no campaign before this time, so that the vote's recipient can win
	termDeadline          time.Duration // the same for the candidate of a new term
	superseded            bool          // the last leader is still reachable, so it must have lost leadership to a later term

	yielding   bool          // the node is ineligible and leaderless, but could otherwise campaign
	yieldStart time.Duration // time at which yielding became true
}

// Input contains everything that a decision depends on.
type Input struct {
	Now    time.Duration   // monotonic time
	Status *replica.Status // not retained
	Gate   Gate            // whether the driver allows an election
	// LeaderUnregistered is set if the driver has seen the leader disappear. It is only a hint [M1].
	LeaderUnregistered bool
	// JoinOrder returns a node's position in the join order, or 0 if it has none. It breaks ties
	// between nodes of equal log position and weight. If JoinOrder is nil, the node ID breaks ties.
	JoinOrder func(replica.ID) uint64
}

// Decision lists the actions that the caller must take now.
type Decision struct {
	ForgetLeader bool   // drop the current leader
	LossReason   string // with ForgetLeader: why the leader is considered lost

	Campaign        bool   // start an election
	BlockReason     string // why a leaderless node cannot campaign; otherwise empty
	NoQuorum        bool   // the BlockReason is that too few nodes are connected or registered
	AwaitsPositions bool   // the node is waiting only for other voters to report their log positions

	Next time.Duration // call Decide again after this delay; 0 means only when the input changes
}

// Decide returns the decision for the current input. Call it after every change of the input and
// when Decision.Next has elapsed.
func (e *Elector) Decide(in Input) Decision {
	st := in.Status
	if e.seenTerm != 0 && st.Term > e.seenTerm && st.Leader == 0 { // a node is collecting votes, and a campaign would discard them
		e.termDeadline = in.Now + timing.Timeout(heartbeatWait)
	}
	if e.seenTerm = st.Term; st.Role == replica.Leader {
		e.setLeader(st.ID)
		return Decision{}
	}
	var d Decision
	lost := st.Leader != 0 && st.Leader != st.ID
	if lost {
		left, reason := checkLeader(st, in.LeaderUnregistered)
		if reason == "" {
			e.setLeader(st.Leader)
			return Decision{Next: left}
		}
		e.lastLeader = 0
		d.ForgetLeader, d.LossReason, d.Next = true, reason, pollInterval
	}
	d.BlockReason, d.NoQuorum = blockReason(in)
	if d.BlockReason != "" || st.Unfit == "" {
		e.yielding = false
	} else {
		d.BlockReason = e.yield(in)
	}
	if d.BlockReason != "" {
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
	if !lost { // the node cannot campaign until it has dropped a lost leader, and the leader's lease may delay that
		e.decideCampaign(in, &d)
	}
	return d
}

func (e *Elector) reset() { e.leaderless, e.attempts = false, 0 }

// setLeader records that the cluster has a leader.
func (e *Elector) setLeader(by replica.ID) {
	e.reset()
	e.yielding, e.lastLeader, e.termDeadline = false, by, 0
}

// checkLeader returns the time until the leader times out, or the reason why it is considered lost.
func checkLeader(st *replica.Status, unregistered bool) (left time.Duration, reason string) {
	i := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.ID == st.Leader })
	limit := timing.Timeout(leaderTimeout)
	if unregistered {
		limit = timing.Timeout(hintedTimeout)
	}
	switch {
	case i < 0 || !st.Peers[i].Up || st.Peers[i].Heard > time.Hour: // for a connection that has just broken, Heard is the maximum duration
		return 0, "the replication connection is down"
	case st.Peers[i].Heard >= limit:
		return 0, fmt.Sprintf("no heartbeat for %v", st.Peers[i].Heard.Round(time.Millisecond))
	}
	return limit - st.Peers[i].Heard, ""
}

// blockReason returns the reason why this node must not campaign or cannot win, or "" if there is
// none. noQuorum reports whether the reason is that too few nodes are present.
func blockReason(in Input) (reason string, noQuorum bool) {
	st := in.Status
	switch {
	case st.Failed != nil:
		return "this node has failed: " + st.Failed.Error(), false
	case st.Succeeded:
		return "an operator has replaced this cluster with a recovered one, and a node of the new cluster is connected", false
	case !st.Founded || st.Table == nil:
		return "this node does not belong to a cluster yet", false
	case st.Role == replica.Learner || !isVoter(st, st.ID):
		return "this node is not a voter yet", false
	}
	if connected, missing := connectedVoters(st); connected < Quorum(st.Table.Replicas) {
		return fmt.Sprintf("%d of %d nodes are connected, %d are needed; missing: %s",
			connected, st.Table.Replicas, Quorum(st.Table.Replicas), strings.Join(missing, ", ")), true
	}
	return in.Gate.BlockReason, in.Gate.NoQuorum
}

// yield returns the reason why an ineligible node does not campaign. Once the cluster has had no master
// for ineligibleDelay, yield returns "" and the node campaigns anyway, because all nodes may be ineligible,
// or the only eligible node may lack entries that this node has. A node whose disk hangs never
// campaigns, because it could neither win nor serve.
func (e *Elector) yield(in Input) string {
	if !e.yielding {
		e.yielding, e.yieldStart = true, in.Now
	}
	if in.Now-e.yieldStart >= ineligibleDelay && !in.Status.Stuck {
		return ""
	}
	return "this node is not eligible to be master: " + in.Status.Unfit
}

// beginLeaderless starts a leaderless period unless one is in progress.
func (e *Elector) beginLeaderless(now time.Duration) {
	if !e.leaderless {
		e.leaderless, e.since, e.attempts = true, now, 0
		e.voting, e.voteDeadline = false, 0
		e.jitter = time.Duration(e.Random(int64(jitterMax)))
	}
}

// decideCampaign decides whether a node that may campaign does so now, and when to decide again.
func (e *Elector) decideCampaign(in Input, d *Decision) {
	st, now := in.Status, in.Now
	if e.trackVote(st, now); e.voting {
		return // the status changes when the vote is on disk
	}
	leaderless, all := leaderlessVoters(st)
	inPreVote := e.attempts > 0 && st.Term == e.term // the term is unchanged, so the last campaign has not won its pre-vote
	travel := min(2*st.RoundTrip, heartbeatWait)     // for a pre-vote and a vote; a failing leader may have measured too much
	at := e.nextRetry
	switch {
	case inPreVote && leaderless > e.minLeaderless:
		at = now // a voter that ignored the last campaign can vote now
	case inPreVote && e.attempts == 1:
		at = e.firstRetry
	case e.attempts > 0:
	default:
		if r := e.rank(in); r > 0 {
			at = e.since + time.Duration(r)*(rankDelay+travel) + e.jitter
		} else if at = e.since; !all {
			at += positionWait + travel
			d.AwaitsPositions = now < at
		}
		if e.superseded || leaderReported(st) {
			at = max(at, e.since+timing.Timeout(heartbeatWait))
		}
	}
	if at = max(at, e.voteDeadline); !hasRival(st) { // equal waits would split the votes again
		at = max(at, e.termDeadline)
	}
	if now < at {
		e.minLeaderless = min(e.minLeaderless, leaderless)
		d.Next = at - now
		return
	}
	e.attempts, e.term, e.minLeaderless = e.attempts+1, st.Term, leaderless
	e.firstRetry = now + travel + e.randomBetween(firstRetryMin, firstRetryMax)
	e.nextRetry = now + travel + e.randomBetween(retryMin, retryMax)*e.backoff()
	d.Campaign, d.Next = true, e.nextRetry-now
	if e.attempts == 1 {
		d.Next = e.firstRetry - now
	}
}

// trackVote measures how long this node takes to write a vote to disk, whether the vote is for
// itself or for another node. The node does not campaign during the write, because a campaign would
// start a new term and invalidate all votes in flight. After the write, it waits for the same
// duration again, because the disks of other voters may be slower. An ineligible node that is still
// leaving the election to others does not track votes.
func (e *Elector) trackVote(st *replica.Status, now time.Duration) {
	switch {
	case st.Voting && !e.voting:
		e.voteStart = now
	case !st.Voting && e.voting:
		e.voteDeadline = max(e.voteDeadline, now+min(now-e.voteStart, leaderTimeout))
	}
	e.voting = st.Voting
}

// backoff returns the factor by which the retry delay is multiplied.
func (e *Elector) backoff() time.Duration {
	times := time.Duration(1)
	for i := attemptsBeforeBackoff; i < e.attempts && times < maxBackoff; i++ {
		times *= 2
	}
	return times
}

// randomBetween returns a random duration in [lo, hi).
func (e *Elector) randomBetween(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(e.Random(int64(hi-lo)))
}

// rank counts the nodes that should campaign before this one [M2]. Nodes are ordered by log
// position, then by weight, then by join order. An ineligible peer counts only
// if this node is ineligible too.
func (e *Elector) rank(in Input) int {
	st, rank := in.Status, 0
	for i := range st.Peers {
		p := &st.Peers[i]
		competes := p.Reported && p.Founded && isVoter(st, p.ID)
		yields := p.Unfit && st.Unfit == ""
		if !competes || yields || !reachable(p) {
			continue
		}
		if cmp.Or(cmp.Compare(p.LastTerm, st.LastTerm), cmp.Compare(p.LastIndex, st.LastIndex),
			cmp.Compare(p.Weight, e.Weight), in.compareJoinOrder(p.ID, st.ID), cmp.Compare(st.ID, p.ID)) > 0 {
			rank++
		}
	}
	return rank
}

// compareJoinOrder returns a positive number if a joined before b. A node without a position in the
// join order sorts last.
func (in *Input) compareJoinOrder(a, b replica.ID) int {
	if in.JoinOrder == nil {
		return 0
	}
	return cmp.Compare(in.JoinOrder(b)-1, in.JoinOrder(a)-1) // 0 wraps around to the largest value
}
