package election

import (
	"container/heap"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// simulation runs several Electors in virtual time, with message delays and a minimal model of raft
// voting. A node that follows a leader ignores vote requests, a pre-vote changes no state, and a
// node votes once per term.
type simulation struct {
	rng        *rand.Rand
	now        time.Duration
	queue      events
	order      int
	nodes      []*simNode
	maxLatency time.Duration // maximum message delay
	flush      time.Duration // duration of a disk sync
	dead       map[replica.ID]bool
	cut        map[[2]replica.ID]bool // broken connections, lower node ID first
}

type simNode struct {
	st        replica.Status
	e         Elector
	vote      replica.ID
	heard     map[replica.ID]time.Duration
	votes     map[replica.ID]bool
	candidacy uint64 // identifies the campaign; replies to earlier campaigns are ignored
	real      bool   // the campaign is past the pre-vote
	wakeup    int    // identifies the most recent timer

	busy    bool      // the disk is writing votes
	waiting []simVote // votes queued during that write
}

// simVote is an action to run once a vote is on disk.
type simVote struct {
	real bool // false for a pre-vote, which needs no write
	do   func()
}

type simEvent struct {
	at    time.Duration
	order int
	do    func()
}

type events []simEvent

func (q events) Len() int { return len(q) }
func (q events) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].order < q[j].order
}
func (q events) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *events) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *events) Pop() any {
	old := *q
	e := old[len(old)-1]
	*q = old[:len(old)-1]
	return e
}

func (w *simulation) after(d time.Duration, do func()) {
	w.order++
	heap.Push(&w.queue, simEvent{w.now + d, w.order, do})
}

// run processes events up to the time until. It stops early and returns true when done returns
// true.
func (w *simulation) run(until time.Duration, done func() bool) bool {
	for w.queue.Len() > 0 && w.queue[0].at <= until {
		e := heap.Pop(&w.queue).(simEvent)
		w.now = e.at
		e.do()
		if done() {
			return true
		}
	}
	return false
}

func newSimulation(rng *rand.Rand, n int) *simulation {
	w := &simulation{rng: rng, dead: map[replica.ID]bool{}, cut: map[[2]replica.ID]bool{}, maxLatency: time.Duration(rng.Int64N(int64(20 * time.Millisecond)))}
	table := &membership.Table{Replicas: n}
	for i := range n {
		table.Members = append(table.Members, membership.Member{Name: string(rune('a' + i)), ID: uint64(i) + 1})
	}
	for i := range n {
		x := &simNode{heard: map[replica.ID]time.Duration{}, votes: map[replica.ID]bool{}}
		x.st = replica.Status{ID: replica.ID(i) + 1, Founded: true, Table: table, Term: 5, LastTerm: 5, LastIndex: wal.Index(90 + rng.IntN(3)*5)}
		x.e = Elector{Weight: rng.IntN(2), Random: rng.Int64N}
		w.nodes = append(w.nodes, x)
	}
	for _, x := range w.nodes {
		for _, y := range w.nodes {
			if x != y {
				x.st.Peers = append(x.st.Peers, replica.PeerStatus{ID: y.st.ID, Up: true, Reported: true, Founded: true})
				x.learn(y)
			}
		}
	}
	return w
}

// learn updates x's view of y from y's status.
func (x *simNode) learn(y *simNode) {
	for i := range x.st.Peers {
		if p := &x.st.Peers[i]; p.ID == y.st.ID {
			p.LastTerm, p.LastIndex, p.Leader, p.Term, p.Role, p.Weight = y.st.LastTerm, y.st.LastIndex, y.st.Leader, y.st.Term, y.st.Role, y.e.Weight
		}
	}
}

func (w *simulation) connected(a, b replica.ID) bool {
	return !w.dead[a] && !w.dead[b] && !w.cut[[2]replica.ID{min(a, b), max(a, b)}]
}

// send delivers a message from x to y after a random delay, if the nodes are connected at that
// time.
func (w *simulation) send(x, y *simNode, do func()) {
	w.after(time.Duration(w.rng.Int64N(int64(w.maxLatency)+1)), func() {
		if w.connected(x.st.ID, y.st.ID) {
			y.heard[x.st.ID] = w.now
			do()
			w.wake(y)
		}
	})
}

// broadcast sends x's status to all other nodes.
func (w *simulation) broadcast(x *simNode) {
	copied := *x
	for _, y := range w.nodes {
		if y != x {
			w.send(x, y, func() {
				y.learn(&copied)
				if copied.st.ID == y.st.Leader && copied.st.Role != replica.Leader && copied.st.Term >= y.st.Term {
					y.st.Leader = 0 // the leader reports that it has stepped down
					w.broadcast(y)
				}
			})
		}
	}
}

// wake runs the node's Elector and applies the decision.
func (w *simulation) wake(x *simNode) {
	if w.dead[x.st.ID] {
		return
	}
	for i := range x.st.Peers {
		p := &x.st.Peers[i]
		p.Up, p.Heard = w.connected(x.st.ID, p.ID), w.now-x.heard[p.ID]
	}
	d := x.e.Decide(Input{Now: w.now, Status: &x.st})
	if d.ForgetLeader {
		x.st.Leader = 0
		w.broadcast(x)
		w.after(0, func() { w.wake(x) })
	}
	if d.Campaign {
		w.campaign(x, false)
	}
	if d.Next > 0 {
		x.wakeup++
		timerID := x.wakeup
		w.after(d.Next, func() {
			if timerID == x.wakeup {
				w.wake(x)
			}
		})
	}
}

// campaign requests votes if real is set, and pre-votes otherwise.
func (w *simulation) campaign(x *simNode, real bool) {
	x.candidacy++
	x.real, x.st.Role, x.st.Leader = real, replica.Candidate, 0
	x.votes = map[replica.ID]bool{}
	if real {
		x.st.Term++
		x.vote = x.st.ID
		w.broadcast(x)
	}
	candidacy, term := x.candidacy, x.st.Term
	if !real {
		term++
	}
	w.persistVote(x, real, func() { w.receiveVote(x, x, candidacy) })
	last, index := x.st.LastTerm, x.st.LastIndex
	for _, y := range w.nodes {
		if y != x {
			w.send(x, y, func() { w.receiveVoteRequest(y, x, candidacy, term, last, index, real) })
		}
	}
}

// persistVote calls do when a vote of x is on disk. A pre-vote is not written, but as in raft it
// waits for the write in progress.
func (w *simulation) persistVote(x *simNode, real bool, do func()) {
	x.waiting = append(x.waiting, simVote{real, do})
	x.st.Voting = true
	if !x.busy {
		w.write(x)
	}
}

// write writes all queued votes in one batch.
func (w *simulation) write(x *simNode) {
	for len(x.waiting) > 0 {
		tasks := x.waiting
		x.waiting = nil
		done := func() {
			x.st.Voting = len(x.waiting) > 0
			for _, t := range tasks {
				t.do()
			}
		}
		if w.flush > 0 && slices.ContainsFunc(tasks, func(t simVote) bool { return t.real }) {
			x.busy = true
			w.after(w.flush, func() { x.busy = false; done(); w.write(x); w.wake(x) })
			return
		}
		done()
	}
}

// receiveVote delivers y's vote to x. A vote for an earlier campaign is ignored.
func (w *simulation) receiveVote(x, y *simNode, candidacy uint64) {
	if x.candidacy == candidacy && x.st.Role == replica.Candidate {
		x.votes[y.st.ID] = true
		w.count(x)
	}
}

// receiveVoteRequest handles a vote request from x at y.
func (w *simulation) receiveVoteRequest(y, x *simNode, candidacy, term, last uint64, index wal.Index, real bool) {
	if y.st.Leader != 0 || term < y.st.Term || term == y.st.Term && !real {
		return
	}
	if real && term > y.st.Term {
		y.st.Term, y.vote, y.st.Role, y.st.Leader = term, 0, replica.Follower, 0
	}
	ok := last > y.st.LastTerm || last == y.st.LastTerm && index >= y.st.LastIndex
	if ok && real {
		if ok = y.vote == 0 || y.vote == x.st.ID; ok {
			y.vote = x.st.ID
		}
	}
	if ok {
		w.persistVote(y, real, func() { w.send(y, x, func() { w.receiveVote(x, y, candidacy) }) })
	}
}

func (w *simulation) count(x *simNode) {
	if len(x.votes) < Quorum(len(w.nodes)) {
		return
	}
	if !x.real {
		w.campaign(x, true)
		return
	}
	x.st.Role, x.st.Leader = replica.Leader, x.st.ID
	x.st.LastTerm, x.st.LastIndex = x.st.Term, x.st.LastIndex+1
	w.lead(x)
}

// lead sends heartbeats while x is the leader. x steps down if it loses its quorum.
func (w *simulation) lead(x *simNode) {
	if x.st.Role != replica.Leader || w.dead[x.st.ID] {
		return
	}
	connected := 1
	for _, y := range w.nodes {
		if y != x && w.now-x.heard[y.st.ID] < time.Second {
			connected++
		}
	}
	if connected < Quorum(len(w.nodes)) {
		w.stepDown(x, x.st.Term+1)
		return
	}
	w.broadcast(x)
	term := x.st.Term
	for _, y := range w.nodes {
		if y != x {
			w.send(x, y, func() {
				if term >= y.st.Term {
					y.st.Term, y.st.Leader, y.st.Role = term, x.st.ID, replica.Follower
					return
				}
				later := y.st.Term
				w.send(y, x, func() { w.stepDown(x, later) })
			})
		}
	}
	w.after(100*time.Millisecond, func() { w.lead(x) })
}

// stepDown makes x a follower if term is later than its own.
func (w *simulation) stepDown(x *simNode, term uint64) {
	if term > x.st.Term {
		x.st.Term, x.vote, x.st.Role, x.st.Leader = term, 0, replica.Follower, 0
		w.broadcast(x)
	}
}

// keepAlive broadcasts x's status periodically until x dies.
func (w *simulation) keepAlive(x *simNode) {
	w.broadcast(x)
	w.after(100*time.Millisecond, func() {
		if !w.dead[x.st.ID] {
			w.keepAlive(x)
		}
	})
}

// settled reports whether a quorum of live nodes follows the same live leader.
func (w *simulation) settled() bool {
	follow := map[replica.ID]int{}
	for _, x := range w.nodes {
		if !w.dead[x.st.ID] && x.st.Leader != 0 && !w.dead[x.st.Leader] {
			follow[x.st.Leader]++
		}
	}
	for _, n := range follow {
		if n >= Quorum(len(w.nodes)) {
			return true
		}
	}
	return false
}

// TestConvergence kills masters and breaks connections, and requires a new master within two
// seconds each time.
func TestConvergence(t *testing.T) {
	const rounds = 300
	var worst, sum time.Duration
	seed.Each(t, rounds, func(t *testing.T, n uint64) {
		took := runFailover(t, n)
		worst, sum = max(worst, took), sum+took
	})
	t.Logf("%v at most, %v on average", worst, sum/rounds)
}

// TestSlowDisks runs elections in which writing a vote takes up to two seconds. One round of voting
// must suffice, so no node may start another campaign while that round is in progress.
func TestSlowDisks(t *testing.T) {
	seed.Each(t, 100, func(t *testing.T, n uint64) {
		rng := rand.New(rand.NewPCG(n, 0))
		w := newSimulation(rng, 3+2*rng.IntN(2))
		w.flush = time.Duration(rng.Int64N(int64(2 * time.Second)))
		for _, x := range w.nodes {
			w.after(time.Duration(rng.Int64N(int64(50*time.Millisecond))), func() { w.keepAlive(x); w.wake(x) })
		}
		if !w.run(w.flush+time.Second, w.settled) {
			t.Errorf("no master within one second plus the time to write a vote (%v)", w.flush)
		}
	})
}

func runFailover(t *testing.T, seed uint64) time.Duration {
	rng := rand.New(rand.NewPCG(seed, 0))
	w := newSimulation(rng, 3+2*rng.IntN(2))
	for _, x := range w.nodes {
		w.after(time.Duration(rng.Int64N(int64(50*time.Millisecond))), func() { w.keepAlive(x); w.wake(x) })
	}
	if !w.run(2*time.Second, w.settled) {
		t.Fatal("no master within 2 s of a start")
	}
	w.run(w.now+500*time.Millisecond, func() bool { return false })
	w.injectFaults()
	began := w.now
	if !w.run(began+2*time.Second, w.settled) {
		t.Fatal("no master within 2 s of losing the master")
	}
	return w.now - began
}

// injectFaults kills the master. In a cluster of five, it also breaks one connection between the
// survivors.
func (w *simulation) injectFaults() {
	for _, x := range w.nodes {
		if x.st.Role == replica.Leader {
			w.dead[x.st.ID] = true
		}
	}
	if len(w.nodes) == 5 {
		var left []replica.ID
		for _, x := range w.nodes {
			if !w.dead[x.st.ID] {
				left = append(left, x.st.ID)
			}
		}
		w.cut[[2]replica.ID{left[0], left[1+w.rng.IntN(len(left)-1)]}] = true
	}
	for _, x := range w.nodes { // each node notices the broken connections within 5 ms
		w.after(time.Duration(w.rng.Int64N(int64(5*time.Millisecond))), func() { w.wake(x) })
	}
}
