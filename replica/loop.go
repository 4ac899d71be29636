package replica

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

const (
	tickInterval      = 100 * time.Millisecond      // raft's tick, probes [S19]
	reportEvery       = 2                           // beats
	housekeepingEvery = 10                          // beats
	electionTick      = 10                          // beats; CheckQuorum and hand-overs
	maxPause          = electionTick * tickInterval // after it the others count this node as silent [S19]
)

// loop is the state of the goroutine that drives raft. Nothing else touches it
// while the node runs.
type loop struct {
	n  *Node
	id ID
	rn *raft.RawNode // nil while not in raft: failed, or being founded
	st *storage

	// as last observed
	role          Role
	term          uint64
	leader        ID
	leaderTerm    *leaderTerm // while leading
	commit        uint64
	termCommitted bool // something was committed in this reign

	electedAt      time.Duration     // link.Now() when the reign began
	confProposed   uint64            // where this reign's last change of the configuration may be
	confChanged    bool              // the configuration has changed since the last tick
	refused        map[uint64]string // why nodes are not taken in, as last logged
	resizeReason   string            // why the seats are not as configured, as last logged
	hold           string            // why the driver does not let the cluster grow
	held           bool              // and nothing else is missing
	released       []string          // seats that a person gave up in this reign
	chosen         bool              // a person decided that this node goes on with what it has
	served         bool              // … and it has served since
	yielded        bool              // … or it has seen another such node serve, see yield
	forced         bool              // … and a person chose it nevertheless
	former         [16]byte          // the cluster that its store is from
	settled        bool              // it has had a leader for long, see succession.go
	leaderSince    time.Duration     // link.Now() since when it has one
	successorSince time.Duration     // link.Now() since when a successor of the cluster is there

	table           *seat.Table
	conf            *pb.ConfState
	recoveryPending bool      // the state has the membership of another cluster still
	confIndex       wal.Index // of the last change of conf

	promise struct {
		leader ID
		until  time.Duration
	}
	transfer      *leaderTransfer
	replies       []func() // to callers, who look at the status next: it is published first
	checkpoints   checkpoints
	slaves        slaves
	notifier      commitNotifier
	attach        attachment
	peerCheck     peerCheck
	keep          wal.Index // the leader's word on how much of the log slaves need
	catchUp       catchUpState
	dropped       wal.Index         // what compact asked for last
	newest        wal.Index         // the first entry of the log's last segment at that time
	bootstrapping *pendingBootstrap // under way
	offered       *pb.Message       // a snapshot that is ready and waits for a leader
	installing    bool              // raft has taken a snapshot that is not installed yet
	record        []byte            // the founding record; nil when this node was no founder

	ticks     int
	lastTurn  time.Duration // link.Now() when the last turn began
	reportDue bool          // peers should hear of a change at once
	msgs      []*pb.Message
	calls     []func(*loop)
}

func newLoop(n *Node, s startState) (*loop, error) {
	l := &loop{n: n, id: n.self.id(), table: s.table, conf: s.conf, recoveryPending: s.recoveryPending, chosen: s.chosen, served: s.served, yielded: s.yielded, former: s.former, confIndex: s.applied, record: n.record}
	l.slaves.init()
	l.notifier.init()
	l.checkpoints.init(n)
	if err := l.join(s.applied); err != nil {
		return nil, err
	}
	l.observe()
	l.publish()
	return l, nil
}

// join makes the RawNode from what the log and the Machine hold. It starts as a
// follower without a leader. The commit index is clamped to what there is: it
// need not have been durable, and it may be ahead of a log that was cut [M4].
func (l *loop) join(applied wal.Index) error {
	hs := l.n.wal.State()
	commit := max(min(hs.Commit, l.n.wal.LastIndex()), applied, l.n.wal.FirstIndex()-1)
	c := uint64(commit)
	l.st = &storage{
		log:     l.n.wal,
		state:   &pb.HardState{Term: &hs.Term, Vote: &hs.Vote, Commit: &c},
		conf:    l.conf,
		budget:  -1,
		prepare: l.snapshot,
	}
	rn, err := raft.NewRawNode(&raft.Config{
		ID:                        uint64(l.id),
		ElectionTick:              electionTick,
		HeartbeatTick:             1,
		Storage:                   l.st,
		Applied:                   uint64(applied),
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxEntry,
		MaxCommittedSizePerReady:  4 << 20,
		MaxUncommittedEntriesSize: uint64(2*l.n.cfg.Limits.InFlightBytes + 4*maxEntry), // admission is lower
		MaxInflightMsgs:           256,
		MaxInflightBytes:          8 << 20,
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{l.n.cfg.Logger.With("component", "replica.raft")},
	})
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	l.rn, l.commit = rn, c
	return nil
}

func (l *loop) run(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			l.endLeadership()
			l.publish()
			return
		case <-l.n.inbox.wake:
			l.turn(false)
		case <-tick.C:
			l.turn(true)
		case <-l.notifier.timer.C:
			l.notifier.flush(l.n)
		}
	}
}

// turn does all that waits. A log that cannot be read makes the node fail; any
// other panic of raft is a broken invariant, and the process dies.
func (l *loop) turn(tick bool) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case readError:
			l.n.fail(p.err)
			l.leave()
			l.publish()
		default:
			panic(p)
		}
	}()
	l.checkPause()
	l.lastTurn = link.Now()
	l.msgs, l.calls = l.n.inbox.take(l.msgs, l.calls)
	for _, f := range l.calls {
		f(l)
	}
	for _, m := range l.msgs {
		l.step(m)
	}
	if tick {
		l.tick()
	}
	l.ready()
	l.offer()
	l.propose()
	l.ready()
	if l.transfer != nil {
		l.advanceTransfer()
		l.ready()
	}
	l.checkpoints.make()
	if newest := l.n.wal.Tail(0); newest != l.newest {
		l.newest = newest
		l.compact()
	}
	l.publish()
}

// awake ends the reign of a leader that stood still for as long as the others'
// patience: its process was stopped, its machine suspended. Ticks count beats,
// not time, so raft's CheckQuorum does not notice. The clients have given up and
// sent elsewhere what lies unread in their old connections: it must not enter
// the log behind that. It reports false if it did so.
func (l *loop) checkPause() bool {
	if l.leaderTerm == nil || link.Now()-l.lastTurn < maxPause || len(l.voters()) < 2 {
		return true
	}
	l.n.log.Warn("This node stood still and steps down", "for", (link.Now() - l.lastTurn).Round(tickInterval))
	l.stepDown()
	return false
}

// step gives raft one message. What an answer of a slave makes raft read of
// the log is limited: the next answer goes on with it.
func (l *loop) step(m *pb.Message) {
	if l.rn == nil || isVoteRequest(m) && l.fenced() {
		return
	}
	if err := l.checkRolledBack(m); err != nil {
		l.n.fail(err)
		l.leave()
		return
	}
	if t := m.GetType(); m.GetFrom() != uint64(l.id) && (t == pb.MsgAppResp || t == pb.MsgHeartbeatResp) {
		l.st.budget = maxRead
		defer func() { l.st.budget = -1 }()
	}
	if err := l.rn.Step(m); err != nil {
		l.n.log.Debug("Message is not taken", "type", m.GetType().String(), "from", idText(ID(m.GetFrom())), "error", err)
	}
}

// putBack gives an error when a leader knows of entries that this node has
// acknowledged, and does not have: a heartbeat never tells of others.
func (l *loop) checkRolledBack(m *pb.Message) error {
	if last := l.n.wal.LastIndex(); m.GetType() == pb.MsgHeartbeat && m.GetCommit() > uint64(last) {
		return fmt.Errorf("the log ends at %d, and this node has acknowledged entry %d: its directory was put back from a copy; empty it, and the node is caught up",
			last, m.GetCommit())
	}
	return nil
}

func (l *loop) tick() {
	l.ticks++
	if l.rn != nil && l.leaderTerm != nil {
		l.rn.Tick()
		l.ready()
		l.probe()
	}
	if l.ticks%reportEvery == 0 {
		l.reportDue = true
	}
	switch {
	case l.ticks%housekeepingEvery == 0:
		l.housekeeping()
	case l.confChanged:
		l.decide() // there may be a next step
	}
	l.confChanged = false
	if l.leaderTerm != nil {
		l.noteMatches()
		l.slaves.logChanges(l)
	}
	l.attach.progress(l)
	l.n.expireUnfit()
}

func (l *loop) housekeeping() {
	l.resendBootstrap()
	l.checkOneWay()
	l.checkSuccessor()
	l.sendDowntimes()
	l.decide()
	l.compact()
	l.checkpoints.expire()
	l.removeStaleStaging()
}

// ready hands out the work that raft has, until it has none.
func (l *loop) ready() {
	for l.rn != nil && l.rn.HasReady() {
		rd := l.rn.Ready()
		if rd.SoftState != nil || !raft.IsEmptyHardState(rd.HardState) {
			l.observe()
		}
		for _, m := range rd.Messages {
			l.dispatch(m)
			if l.rn == nil {
				return
			}
		}
	}
}

func (l *loop) dispatch(m *pb.Message) {
	switch {
	case m.GetTo() == raft.LocalAppendThread:
		l.installing = l.installing || m.GetSnapshot() != nil
		l.n.writer.push(writeTask{msg: m})
	case m.GetTo() == raft.LocalApplyThread:
		// Before the entries' response: raft counts by the new configuration
		// when it hears that they are applied [S7].
		l.n.applier.push(applyTask{msg: m, members: l.configure(m.GetEntries())})
	case m.GetType() == pb.MsgSnap:
		l.sendSnapshot(m)
	default:
		if m.GetType() == pb.MsgTimeoutNow {
			l.n.lease.suspend()
			if l.transfer != nil {
				l.transfer.sent = true
			}
		}
		if !l.notifier.hold(m) {
			l.n.send(m)
		}
	}
}

// observe follows raft's role and term. It runs before the messages of the
// same Ready leave, so that the lease is gone before a vote is.
func (l *loop) observe() {
	st := l.rn.BasicStatus()
	leading := st.RaftState == raft.StateLeader
	if l.leaderTerm != nil && (!leading || st.GetTerm() != l.leaderTerm.term) {
		l.endLeadership()
	}
	prev := l.leader
	l.role, l.term, l.leader = l.roleOf(st.RaftState), st.GetTerm(), ID(st.Lead)
	if leading && l.leaderTerm == nil && l.n.failure() == nil {
		l.becomeLeader()
	}
	if prev != l.leader {
		l.attach.reset(l)
		l.reportDue = true
		if prev != 0 && prev != l.id {
			l.n.writer.push(writeTask{call: func() error { return l.n.noteLoss(prev) }})
		}
	}
	if c := st.GetCommit(); c != l.commit {
		l.commit = c
		if l.leaderTerm != nil && !l.termCommitted {
			l.termCommitted = true
			l.probe()
		}
	}
}

// crown begins a reign.
func (l *loop) becomeLeader() {
	l.leaderTerm = l.n.props.begin(l.term)
	l.termCommitted, l.electedAt, l.confProposed, l.refused, l.resizeReason, l.released = false, link.Now(), 0, nil, "", nil
	l.catchUp.begin()
	l.reportDue = true
	l.n.lease.lead(l.term, l.id, l.conf)
	l.slaves.begin(l)
	l.notifier.reset()
	l.n.log.Info("Leads the log", "term", l.term, "id", idText(l.id))
}

// depose ends a reign: the lease first, then the proposals.
func (l *loop) endLeadership() {
	if l.leaderTerm == nil {
		return
	}
	l.n.lease.end()
	l.n.props.end(l.leaderTerm)
	l.n.log.Info("No longer leads the log", "term", l.leaderTerm.term, "id", idText(l.id))
	l.leaderTerm, l.reportDue = nil, true
	l.slaves.end()
	l.notifier.reset()
	l.checkpoints.end()
	l.endTransfer()
}

// stepDown makes a leader a follower of nobody in the next term. A node may
// enter a term at any time as long as it has not voted in it; raft does so on
// any message of a higher term, and this is one.
func (l *loop) stepDown() {
	if l.rn == nil || l.leaderTerm == nil {
		return
	}
	id, term := uint64(l.id), l.term+1
	l.step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &id, To: &id, Term: &term})
	l.ready()
}

// leave takes the node out of raft for good.
func (l *loop) leave() {
	l.endLeadership()
	l.rn = nil
	l.role, l.leader, l.reportDue = Follower, 0, true
	if f := l.bootstrapping; f != nil {
		l.bootstrapping = nil
		for _, done := range f.waiters {
			done(l.n.failure())
		}
	}
}

// propose puts what waits into the log, unless enough is on its way to the
// disk: then it gathers until that is done.
func (l *loop) propose() {
	r := l.leaderTerm
	if r == nil || r.paused || r.broken || l.rn == nil {
		return
	}
	for l.n.writer.unsynced.Load() < maxUnflushed && l.checkPause() {
		data := l.n.props.gather(r)
		if data == nil {
			return
		}
		if err := l.rn.Propose(data); err != nil {
			l.n.props.drop(r, len(data))
			r.broken = true // nothing later of this reign may enter [M11]
			l.n.log.Warn("Proposals are refused for the rest of this reign", "term", r.term, "error", err)
			l.stepDown()
			return
		}
		l.ready()
	}
}

func (l *loop) forget() {
	if l.rn == nil || l.promised() {
		return
	}
	if err := l.rn.ForgetLeader(); err != nil {
		l.n.log.Debug("Forgetting the leader", "error", err)
	}
}

func (l *loop) campaign() {
	if l.rn == nil || l.leaderTerm != nil || l.promised() {
		return
	}
	l.forget()
	if err := l.rn.Campaign(); err != nil {
		l.n.log.Debug("Standing", "error", err)
	}
}

// promised reports whether the leader may still be serving on this node's
// word: it answered a probe less than a lease ago, and the link is whole [M8].
func (l *loop) promised() bool {
	return l.leader != 0 && l.leader == l.promise.leader && link.Now() < l.promise.until
}

func (l *loop) unreachable(id ID) {
	if l.rn != nil && l.leaderTerm != nil {
		l.rn.ReportUnreachable(uint64(id))
	}
}

// voters returns the members of both halves of the configuration.
func (l *loop) voters() map[uint64]struct{} {
	all := make(map[uint64]struct{}, 8)
	for _, half := range [][]uint64{l.conf.GetVoters(), l.conf.GetVotersOutgoing()} {
		for _, id := range half {
			all[id] = struct{}{}
		}
	}
	return all
}
