package replica

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	tickInterval      = 100 * time.Millisecond      // interval of raft ticks and lease probes [S19]
	reportEvery       = 2                           // ticks
	housekeepingEvery = 10                          // ticks
	electionTick      = 10                          // ticks; for CheckQuorum and leadership transfers
	maxPause          = electionTick * tickInterval // the other nodes consider this node silent after this time [S19]
)

// loop is the stage that drives raft. Only its turns access its state while the node runs.
type loop struct {
	n  *Node
	id ID
	rn *raft.RawNode // nil if the node has failed or is bootstrapping
	st *storage

	// Raft state as of the last call of observe.
	role          Role
	term          uint64
	leader        ID
	leaderTerm    *leaderTerm // nil if not leading
	commit        uint64
	endsWithTrial bool // the last proposal was that of trySlaveDisks
	termCommitted bool // an entry was committed in this term as leader

	electedAt     time.Duration           // link.Now() when this node became leader
	confProposed  uint64                  // lowest possible index of the last configuration change proposed in this term
	confUnflushed int                     // applied configuration changes whose commit is not durable yet
	confChanged   bool                    // the configuration has changed since the last tick
	refused       map[uint64]string       // by node, the last logged reason for not adding it
	resizeReason  string                  // last logged reason why the voter count differs from the configuration
	hold          string                  // the election driver's reason for not letting the cluster grow
	held          bool                    // the reason in hold is the only obstacle to growing the cluster
	released      []string                // names of the members that an operator has released for replacement in this term
	approvals     map[nodekey.Public]bool // see membership.View; from this term
	chosen        bool                    // an operator chose this node's store for a recovery
	served        bool                    // this node was chosen for a recovery and has served clients since
	yielded       bool                    // this node was chosen, but saw another recovered node serve; see yield
	forced        bool                    // an operator chose this node again after it had yielded
	former        [16]byte                // the cluster that the recovered store came from
	hadLeader     bool                    // the node has had a leader since it started

	table           *membership.Table
	conf            *pb.ConfState
	recoveryPending bool      // the state still has the former cluster's membership
	confIndex       wal.Index // index of the last change of conf

	promise struct {
		leader ID
		until  time.Duration
	}
	transfer      *leaderTransfer
	departure     departure
	incumbent     Predecessor // the last known leader
	replies       []func()    // results for callers; delivered after the status is published, because callers read the status next
	checkpoints   checkpoints
	slaves        slaves
	notifier      commitNotifier
	race          diskRace
	silence       leaseSilence
	attach        attachment
	peerCheck     peerCheck
	damage        damageState
	agreement     agreement
	keep          wal.Index // the leader's retention index: all slaves have the log up to here
	catchUp       catchUpState
	dropped       wal.Index         // index of the last truncation that compact requested
	newest        wal.Index         // first index of the newest segment when turn last checked
	bootstrapping *pendingBootstrap // nil unless a bootstrap is in progress
	offered       *pb.Message       // a prepared snapshot that waits for a leader
	installing    bool              // raft has accepted a snapshot that is not installed yet
	record        []byte            // the bootstrap record; nil if this node joined later

	clockAhead time.Duration // the difference that wrongClock describes
	wrongClock string        // see Status

	ticks     int
	lastTurn  time.Duration               // link.Now() when the last turn began
	reportDue bool                        // send a status report at the end of this turn
	left      struct{ write, apply bool } // this turn has left work for the other stages
	msgs      []*pb.Message
	calls     []func(*loop)

	tickDue, notifyDue atomic.Bool // set by run
}

func newLoop(n *Node, s startState) (*loop, error) {
	l := &loop{n: n, id: n.self.id(), table: s.table, conf: s.conf, recoveryPending: s.recoveryPending, chosen: s.chosen, served: s.served, yielded: s.yielded, former: s.former, confIndex: s.applied, record: n.record}
	l.damage.reading, l.agreement.differs = make(map[ID]bool), make(map[ID]bool)
	if s.termLost { // by then, a leader that this node has helped to replace has stepped down
		l.damage.deafUntil = link.Now() + 2*maxPause
	}
	l.approvals = make(map[nodekey.Public]bool)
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

// join creates the RawNode from the log and the Machine. The node starts as a follower without a
// leader. join clamps the stored commit index, which can be wrong in either direction [M4]. It may
// be too low, because a change of only the commit index is not flushed. It may also be beyond the
// end of a truncated log.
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
		ElectionTick:              electionTick * timing.Factor(),
		HeartbeatTick:             1,
		Storage:                   l.st,
		Applied:                   uint64(applied),
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxEntry,
		MaxCommittedSizePerReady:  4 << 20,
		MaxUncommittedEntriesSize: uint64(2*l.n.cfg.Limits.InFlightBytes + 4*maxEntry), // our own admission limit is lower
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

// run requests the turns that depend on time, and ends the loop when ctx is done.
func (l *loop) run(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			l.n.stages.loop.end()
			l.endLeadership()
			l.publish()
			return
		case <-tick.C:
			l.tickDue.Store(true)
		case <-l.notifier.timer.C:
			l.notifyDue.Store(true)
		}
		l.n.stages.loop.lend()
	}
}

// round runs one turn; see stage. A confirmation waits for the writer, so that comes first.
func (l *loop) round() (first, second *stage) {
	if l.notifyDue.Swap(false) {
		l.notifier.flush(l.n)
	}
	l.turn(l.tickDue.Swap(false))
	if l.left.write {
		first = &l.n.stages.writer
	}
	if l.left.apply {
		second = &l.n.stages.applier
	}
	l.left.write, l.left.apply = false, false
	return first, second
}

// turn runs one iteration of the loop. An error reading the log makes the node fail. Any other
// panic in raft is a broken invariant and crashes the process.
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

// step passes one message to raft, unless it comes from a peer and accepts rejects it.
func (l *loop) step(m *pb.Message) {
	if l.rn != nil && (ID(m.GetFrom()) == l.id || raft.IsLocalMsgTarget(m.GetFrom()) || l.accepts(m)) {
		l.stepRaft(m)
	}
}

// accepts applies the checks that raft lacks, because raft assumes that no node loses flushed data.
func (l *loop) accepts(m *pb.Message) bool {
	if l.agreement.differs[ID(m.GetFrom())] || l.lastTurn < l.damage.deafUntil {
		return false
	}
	l.noteService(m)
	switch m.GetType() {
	case pb.MsgVote, pb.MsgPreVote:
		// Raft rejects a request of an earlier term, and the candidate learns the term from that.
		return m.GetTerm() < l.term || l.mayElect(ID(m.GetFrom()), m.GetTerm(), Position{m.GetLogTerm(), wal.Index(m.GetIndex())})
	case pb.MsgVoteResp:
		// Raft can win with the votes of the others alone. A leader's claim describes its log on disk,
		// which may have replaced entries until its own vote is flushed.
		if l.n.writer.votes.Load() > 0 {
			l.afterWrites(func(l *loop) { l.stepRaft(m) })
			return false
		}
	case pb.MsgTimeoutNow:
		return !l.n.mark.get().Damaged
	case pb.MsgApp:
		return l.agrees(m)
	case pb.MsgHeartbeat:
		if !l.agrees(m) {
			return false
		}
		l.checkHeartbeat(m)
	case pb.MsgAppResp:
		if l.leaderTerm != nil && m.GetTerm() == l.term && m.GetReject() {
			l.resetProgress(m)
		}
	}
	return true
}

// afterWrites runs f on the loop when the writer has completed its current tasks, unless the node is
// out of raft by then.
func (l *loop) afterWrites(f func(*loop)) {
	l.n.writer.push(writeTask{call: func() error {
		l.n.inbox.call(func(l *loop) {
			if l.rn != nil {
				f(l)
			}
		})
		return nil
	}})
}

// stepRaft limits how much of the log raft reads for one response from a slave. Reading continues with
// the next response.
func (l *loop) stepRaft(m *pb.Message) {
	if t := m.GetType(); m.GetFrom() != uint64(l.id) && (t == pb.MsgAppResp || t == pb.MsgHeartbeatResp) {
		l.st.budget = maxRead
		defer func() { l.st.budget = -1 }()
	}
	l.timeAcknowledgement(m)
	if err := l.rn.Step(m); err != nil {
		l.n.log.Debug("Raft rejected a message", "type", m.GetType().String(), "from", idText(ID(m.GetFrom())), "error", err)
	}
}

func (l *loop) tick() {
	l.ticks++
	if l.rn != nil && l.leaderTerm != nil {
		l.rn.Tick()
		l.ready()
		l.checkLease()
		l.probe()
	}
	if l.ticks%reportEvery == 0 {
		l.reportDue = true
	}
	switch {
	case l.ticks%housekeepingEvery == 0:
		l.housekeeping()
	case l.confChanged:
		l.decide() // the membership change may have a next step
	}
	l.confChanged = false
	if l.leaderTerm != nil {
		l.noteMatches()
		l.slaves.logChanges(l)
	}
	l.attach.progress(l)
	l.checkHealed()
	l.compareClocks()
	l.n.expireUnfit()
}

func (l *loop) housekeeping() {
	l.resendBootstrap()
	l.checkOneWay()
	l.sendClaims()
	l.requestEntries()
	l.flushDiscarded()
	l.sendDowntimes()
	l.decide()
	l.compact()
	l.checkpoints.expire()
	l.removeStaleStaging()
}

// ready dispatches raft's pending work until there is none left.
func (l *loop) ready() {
	for l.rn != nil && l.rn.HasReady() {
		rd := l.rn.Ready()
		if rd.SoftState != nil || !raft.IsEmptyHardState(rd.HardState) {
			l.observe()
		}
		for _, m := range rd.Messages {
			if l.dispatch(m); l.rn == nil {
				break
			}
		}
	}
}

// dispatch passes a message to its recipient.
func (l *loop) dispatch(m *pb.Message) {
	switch {
	case m.GetTo() == raft.LocalAppendThread:
		l.installing = l.installing || m.GetSnapshot() != nil
		if es := m.GetEntries(); len(es) > 0 {
			if l.leaderTerm != nil {
				l.race.appended(es[len(es)-1].GetIndex(), l.lastTurn)
			}
		}
		if !l.notifier.holdWrite(m) {
			l.n.writer.add(writeTask{msg: m})
			l.left.write = true
		}
	case m.GetTo() == raft.LocalApplyThread:
		// Apply configuration changes before raft gets the response for these entries. Raft must
		// already use the new configuration when it learns that they are applied [S7].
		l.n.applier.add(applyTask{msg: m, members: l.configure(m.GetEntries())})
		l.left.apply = true
	case m.GetType() == pb.MsgSnap:
		l.sendSnapshot(m)
	default:
		if m.GetType() == pb.MsgTimeoutNow {
			l.n.lease.suspend()
			m.Context = l.departure.encode()
			if l.transfer != nil {
				l.transfer.sent = true
			}
		}
		if !l.notifier.hold(m) {
			l.n.send(m)
		}
	}
}

// observe tracks raft's role and term. It runs before the messages of the same Ready are sent, so
// that the lease is revoked before this node sends a vote.
func (l *loop) observe() {
	st := l.rn.BasicStatus()
	leading := st.RaftState == raft.StateLeader
	if l.leaderTerm != nil && (!leading || st.GetTerm() != l.leaderTerm.term) {
		l.endLeadership()
	}
	prev := l.leader
	l.role, l.term, l.leader = l.roleOf(st.RaftState), st.GetTerm(), ID(st.Lead)
	l.trackLeader()
	if leading && l.leaderTerm == nil && l.n.failure() == nil {
		l.becomeLeader()
	}
	if prev != l.leader {
		l.hadLeader = true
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

// becomeLeader starts a term as leader.
func (l *loop) becomeLeader() {
	l.leaderTerm = l.n.props.begin(l.term)
	l.termCommitted, l.electedAt, l.confProposed, l.refused, l.resizeReason, l.released = false, link.Now(), 0, nil, "", nil
	clear(l.approvals)
	l.catchUp.begin()
	l.reportDue = true
	l.n.lease.lead(l.term, l.id, l.conf)
	l.slaves.begin(l)
	l.notifier.reset()
	l.agreement.termStart = wal.Index(l.rn.Status().Progress[uint64(l.id)].Next)
	l.sendClaims()
	l.n.log.Info("Became raft leader", "term", l.term, "id", idText(l.id))
}

// endLeadership ends a term as leader. It revokes the lease first and then ends the proposals.
func (l *loop) endLeadership() {
	if l.leaderTerm == nil {
		return
	}
	l.n.lease.end()
	l.noteOwnService()
	l.n.props.end(l.leaderTerm)
	l.n.log.Info("No longer raft leader", "term", l.leaderTerm.term, "id", idText(l.id))
	l.leaderTerm, l.reportDue = nil, true
	l.race, l.silence = diskRace{}, leaseSilence{}
	l.slaves.end()
	l.notifier.reset()
	l.checkpoints.end()
	l.endTransfer()
}

// stepDown makes the leader a follower without a leader in the next term.
func (l *loop) stepDown() {
	if l.rn != nil && l.leaderTerm != nil {
		l.enterTerm(l.term + 1)
	}
}

// enterTerm makes the node a follower without a leader if term is higher than its own. This is safe,
// because a node may enter a new term at any time as long as it has not voted in that term. Raft enters
// a new term when it receives any message with a higher term.
func (l *loop) enterTerm(term uint64) {
	if id := uint64(l.id); term > l.term {
		l.step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &id, To: &id, Term: &term})
		l.ready()
	}
}

// leave stops this node's participation in raft permanently.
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

// propose appends waiting proposals to the log. While an entry is waiting for the disk, proposals
// accumulate until its flush completes or until they fill an entry. Each entry costs every node a
// write and a flush, so fewer entries leave more processor time for messages.
func (l *loop) propose() {
	r := l.leaderTerm
	if r == nil || r.paused || r.broken || l.rn == nil {
		return
	}
	for {
		unflushed, least := l.n.writer.unsynced.Load(), 0
		if unflushed > 0 {
			least = maxBatch
		}
		if unflushed >= maxUnflushed || !l.n.props.due(r, least) {
			return
		}
		if l.left.write { // the disk can start while the next entry is built
			l.n.stages.writer.wake()
		}
		data := l.n.props.gather(r, least)
		if data == nil {
			return
		}
		l.endsWithTrial = false
		if err := l.rn.Propose(data); err != nil {
			l.n.props.drop(r, len(data))
			r.broken = true // no later proposal of this term may enter the log [M11]
			l.n.log.Warn("Stepping down as master: raft dropped a proposal", "term", r.term, "error", err)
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
		l.n.log.Debug("Cannot forget the leader", "error", err)
	}
}

func (l *loop) campaign() {
	if l.rn == nil || l.leaderTerm != nil || l.promised() || l.damage.restoring {
		return
	}
	l.forget()
	if !l.mayElect(l.id, l.term+1, lastPosition(l.n.wal)) {
		return
	}
	if l.ready(); l.logIsFlushed() {
		l.commitChanges()
	}
	if err := l.rn.Campaign(); err != nil {
		l.n.log.Debug("Cannot start an election", "error", err)
	}
}

// promised reports whether the leader's lease may still depend on this node: the node answered a
// probe less than leaseDuration ago, and the connection is still up [M8].
func (l *loop) promised() bool {
	return l.leader != 0 && l.leader == l.promise.leader && link.Now() < l.promise.until
}

func (l *loop) unreachable(id ID) {
	if l.rn != nil && l.leaderTerm != nil {
		l.rn.ReportUnreachable(uint64(id))
	}
}

// voters returns all voters, including the outgoing voters of a joint configuration.
func (l *loop) voters() map[uint64]struct{} {
	all := make(map[uint64]struct{}, 8)
	for _, half := range [][]uint64{l.conf.GetVoters(), l.conf.GetVotersOutgoing()} {
		for _, id := range half {
			all[id] = struct{}{}
		}
	}
	return all
}
