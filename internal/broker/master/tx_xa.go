package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// stateErrors maps the state of a branch to the error for a request that needs another state.
var stateErrors = map[store.BranchState]error{
	store.BranchUnknown: broker.ErrNoBranch, store.BranchPrepared: broker.ErrPrepared, store.BranchCommitted: broker.ErrBranchFinished,
	store.BranchForced: broker.ErrForced, store.BranchRolledBack: broker.ErrForcedBack,
}

func stateError(op string, x store.Xid, s store.BranchState) error {
	return &broker.Error{Kind: broker.KindNotFound, Op: op, Detail: "transaction " + x.String(), Err: stateErrors[s]}
}

// branches holds the XA branches that have state in the master's memory. The store has all prepared
// branches.
type branches struct {
	master *master

	mu           sync.Mutex
	all          map[store.Xid]*branch
	rollbackOnly map[string]*broker.RollbackOnlySet // by Conn.Sender, so that no user can remove the marks of another
	conns        map[*connection]int                // the references of prepared branches; see countConns
	warnedShared sync.Once

	storedBytes, memory atomic.Int64 // of the prepared branches; see countPrepared
	messages            sync.Map     // the number of their messages with each preparedKey
}

func (bs *branches) init(ms *master) { bs.master, bs.all = ms, map[store.Xid]*branch{} }

func preparedKey(m *message.Message) forwardedKey { return digestOf(wireOf(m).Sender+m.Key(), 0) }

// countMessage adds (sign 1) or removes (sign -1) the message of a touch, if it has one.
func (bs *branches) countMessage(t *store.Touch, sign int64) {
	if m, err := message.DecodeHeader(t.Header); err == nil {
		k := preparedKey(m)
		n, _ := bs.messages.LoadOrStore(k, new(atomic.Int64))
		if n.(*atomic.Int64).Add(sign) <= 0 {
			bs.messages.Delete(k)
		}
	}
}

// hasMessage reports whether a prepared branch sends a message with the key of m.
func (bs *branches) hasMessage(m *message.Message) (found bool) {
	if bs.memory.Load() > 0 {
		_, found = bs.messages.Load(preparedKey(m))
	}
	return found
}

// A branch is an XA transaction branch. Like a local transaction, it collects sends and
// acknowledgements, but several connections may take part. It is then prepared. Its deliveries stay
// acknowledged until the branch ends; see Tx.
type branch struct {
	xid  store.Xid
	busy chan struct{} // holds a token while a request on the branch is in progress

	// Guarded by branches.mu.
	tx       *transaction // nil if this master has no work of the branch
	prepared *txWork      // the prepared work; nil if the branch is not prepared, or was prepared by an earlier master
}

// claim waits until no other request on the branch is in progress, and takes exclusive use of the
// branch.
func (bs *branches) claim(ctx context.Context, op string, x store.Xid) (*branch, error) {
	for {
		bs.mu.Lock()
		b := bs.all[x]
		if b == nil {
			b = &branch{xid: x, busy: make(chan struct{}, 1)}
			bs.all[x] = b
		}
		bs.mu.Unlock()
		select {
		case b.busy <- struct{}{}:
		case <-ctx.Done():
			return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
		}
		bs.mu.Lock()
		exists := bs.all[x] == b
		bs.mu.Unlock()
		if exists {
			return b, nil
		}
		<-b.busy // the branch ended in the meantime
	}
}

// release ends a request on a branch. It deletes the branch if the branch has no state left.
func (bs *branches) release(b *branch) {
	bs.mu.Lock()
	if b.tx == nil && b.prepared == nil {
		delete(bs.all, b.xid)
	}
	bs.mu.Unlock()
	<-b.busy
}

// set replaces the state of a branch.
func (bs *branches) set(b *branch, tx *transaction, prepared *txWork) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.countConns(b, -1)
	b.tx, b.prepared = tx, prepared
	bs.countConns(b, 1)
}

// countConns adds (sign 1) or subtracts (sign -1) the connections that a prepared branch keeps in memory, even after
// they have closed. Each connection is charged once for all branches. mu is held.
func (bs *branches) countConns(b *branch, sign int) {
	if b.prepared == nil {
		return
	}
	before := len(bs.conns)
	count := func(c *connection) {
		if put(&bs.conns, c, bs.conns[c]+sign); bs.conns[c] == 0 {
			delete(bs.conns, c)
		}
	}
	count(b.tx.c.connection)
	for _, a := range b.prepared.acks {
		count(a.source.sub.conn.connection)
	}
	bs.memory.Add(int64(len(bs.conns)-before) * limits.ConnectionBytes)
}

// known returns a branch for inspection, without claiming it. The result is an empty branch if x is
// not in memory.
func (bs *branches) known(x store.Xid) *branch {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[x]; b != nil {
		return b
	}
	return &branch{xid: x}
}

func (bs *branches) get(b *branch) (*transaction, *txWork) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return b.tx, b.prepared
}

// forgetBranch removes the branch of a transaction that has ended without a prepare.
func (t *transaction) forgetBranch() {
	if t.xid == nil {
		return
	}
	bs := &t.c.master.branches
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[*t.xid]; b != nil && b.tx == t {
		if b.tx = nil; len(b.busy) == 0 {
			delete(bs.all, *t.xid)
		}
	}
}

// maxOpenBranches limits the open transactions of a connection that begins XA branches. Even an
// empty branch takes memory.
const maxOpenBranches = 10_000

// sharedBranchWarning is logged once per term. A client joins and begins a branch with the same command, and
// the log has no unprepared branches, so a new master cannot tell that an earlier part is missing.
const sharedBranchWarning = "Two connections share an XA branch, which can commit without the work of the first if the master changes before the second joins: set jms.rmIdFromConnectionId=true in the client's URL"

func (c *localConn) Branch(x store.Xid, again bool) (broker.Tx, error) {
	tx, err := c.joinBranch(x, again)
	return tx.public(), err
}

func (c *localConn) joinBranch(x store.Xid, again bool) (*transaction, error) {
	const op = "begin"
	if err := c.usable(op); err != nil {
		return nil, err
	}
	bs := &c.master.branches
	b, err := bs.claim(c.Ctx, op, x)
	if err != nil {
		return nil, err
	}
	defer bs.release(b)
	if err := c.mayJoin(b); err != nil {
		return nil, err
	}
	tx, prepared := bs.get(b)
	switch {
	case prepared != nil, tx == nil && c.master.cfg.Store.Branch(x).State == store.BranchPrepared:
		if !again {
			if err := c.setReused(op, x, true); err != nil {
				return nil, err
			}
		}
		return nil, stateError(op, x, store.BranchPrepared)
	case tx != nil:
		if tx.c.connection != c.connection {
			bs.warnedShared.Do(func() {
				c.master.cfg.Logger.Warn(sharedBranchWarning, "client", broker.Clip(c.Info().ClientID), "remote", c.Info().Remote)
			})
		}
		return tx, nil
	case bs.isRollbackOnly(x):
		return nil, rollbackOnlyError(op, x)
	}
	if s := c.master.cfg.Store.Branch(x).State; s != store.BranchUnknown && (again || s != store.BranchCommitted) {
		if s == store.BranchCommitted { // if this is no replay, another connection must not complete the branch without this part
			bs.markRollbackOnly(c.Sender(), x)
		}
		return nil, stateError(op, x, s)
	}
	c.mu.Lock()
	open := len(c.mu.txs)
	c.mu.Unlock()
	if open >= maxOpenBranches {
		bs.markRollbackOnly(c.Sender(), x) // another connection must not complete the branch without the refused work
		return nil, broker.Errorf(broker.KindResourceLimit, op, "the connection has %d open transactions, and the limit is %d", open, maxOpenBranches)
	}
	tx = c.newTx(&x)
	if !own(c, &c.mu.txs, tx) {
		return nil, broker.ClosedError(op)
	}
	bs.set(b, tx, nil)
	return tx, nil
}

func (c *localConn) Prepare(x store.Xid, done func(readOnly bool, err error)) {
	const op = "prepare"
	ms := c.master
	b, err := ms.branches.claim(c.Ctx, op, x)
	if err != nil {
		done(false, err)
		return
	}
	end := func(readOnly bool, err error) {
		ms.branches.release(b)
		done(readOnly, err)
	}
	if err := c.mayEnd(b); err != nil {
		end(false, err)
		return
	}
	tx, prepared := ms.branches.get(b)
	if tx == nil || prepared != nil {
		reused, err := c.hasReused(b)
		switch s := ms.cfg.Store.Branch(x).State; {
		case err != nil:
			end(false, err)
		case reused:
			end(false, stateError(op, x, store.BranchPrepared))
		case prepared != nil || s == store.BranchPrepared:
			end(false, nil)
		case ms.branches.endRollbackOnly(c.Sender(), x):
			end(false, rollbackOnlyError(op, x))
		case s == store.BranchCommitted:
			end(false, reusedIDError(op, x))
		default:
			end(false, stateError(op, x, s))
		}
		return
	}
	g, ok := tx.take()
	if !ok {
		end(false, stateError(op, x, store.BranchUnknown))
		return
	}
	disown(tx.c, &tx.c.mu.txs, tx)
	ms.branches.set(b, nil, nil)
	defer ms.openTxs.bytes.Add(-g.bytes - g.held)
	if g.err == nil && len(g.sends)+len(g.acks) == 0 {
		end(true, nil)
		return
	}
	batch, err := tx.prepare(&g, x)
	if err != nil {
		g.undo(lostAck)
		end(false, &broker.Error{Kind: broker.KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: err})
		return
	}
	defer g.leave()
	g.countUnlogged(1)
	ms.propose(batch, func(res store.Result, err error) {
		g.countUnlogged(-1)
		defer g.room.release()
		ms.admission.release(g.inFlight)
		err = preparedError(op, x, res, err)
		switch {
		case err == nil:
			ms.branches.countPrepared(ms.cfg.Store.Touches(x), 1)
			g.unloadPrepared(ms)
			g.touched = g.destinations()
			ms.branches.set(b, tx, &g)
			if c.authEnabled() && g.hasUnstoredAcks() {
				ms.recordUses(b)
				ms.retained.state.whenLogged(func(err error) { end(false, storeError(op, err)) })
				return
			}
		case !broker.EndsConnection(err):
			g.undo(lostAck)
		}
		end(false, err)
	})
}

// prepare builds the batch that prepares a branch. After an error, the caller only has to undo the
// branch's acknowledgements.
func (t *transaction) prepare(g *txWork, x store.Xid) (*store.Batch, error) {
	ms := t.c.master
	if g.err != nil {
		return nil, g.err
	}
	if used, limit := ms.branches.memory.Load(), ms.openTxs.limit(); used >= limit {
		return nil, broker.Errorf(broker.KindResourceLimit, "prepare", "the prepared branches use %d bytes of memory, and their limit is %d: commit them or roll them back", used, limit)
	}
	for i := range g.sends {
		g.sends[i].xa = xaPrepared
	}
	if err := t.admit(g); err != nil {
		return nil, err
	}
	b := g.log(ms)
	b.Prepare(x, ms.now())
	return b, nil
}

func preparedError(op string, x store.Xid, res store.Result, err error) error {
	if err == nil && res.Ops[0].Code != store.Done {
		err = errors.New(res.Ops[0].Code.String())
	} else if err = storeError(op, err); err == nil || broker.EndsConnection(err) {
		return err
	}
	return &broker.Error{Kind: broker.KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: err}
}

// unloadPrepared releases the memory of a prepared branch's messages that are in the store.
func (g *txWork) unloadPrepared(ms *master) {
	for i := range g.sends {
		s := &g.sends[i]
		s.size = 0 // the in-flight bytes of the message were already released
		s.dropBody()
		if !s.logged() && s.msg != nil {
			g.unlogged += int64(s.msg.Size())
		}
	}
	for _, a := range g.acks {
		for _, d := range a.held {
			if d.entry.Volatile {
				g.unlogged += ackBytes
			}
		}
	}
	ms.branches.memory.Add(g.unlogged)
	g.bytes, g.held = 0, 0
}

// reloadPrepared returns the sends of a prepared branch with the bodies that their publication needs.
func (g *txWork) reloadPrepared(ms *master, touches []store.Touch) ([]outgoing, error) {
	sends := slices.Clone(g.sends)
	for i, n := 0, 0; i < len(sends) && n < len(touches); i++ { // the touches begin with the logged sends
		s := &sends[i]
		if !s.logged() {
			continue
		}
		if n++; s.publishesBody() {
			body, err := ms.cfg.Store.PreparedBody(&touches[n-1])
			if errors.Is(err, store.ErrLost) { // the other work of the branch must not stay locked
				ms.logFailure(err, "Cannot read a message of a committed XA transaction")
				s.boxes, s.topics, s.xa = s.boxes[:s.stored], nil, xaBodyLost
				continue
			} else if err != nil {
				return nil, &broker.Error{Kind: broker.KindInternal, Op: "commit", Detail: "cannot read message " + s.msg.ID, Err: err}
			}
			m := *s.msg
			m.Body, s.msg, s.missing = body, &m, 0
		}
	}
	return sends, nil
}

// pruneEpochs keeps the prepared branches, which can stay in doubt for days, from holding every subscription
// that has begun an epoch since their prepare.
func (bs *branches) pruneEpochs() {
	var epochs []*routeEpoch
	bs.mu.Lock()
	for _, b := range bs.all {
		if b.prepared != nil {
			for i := range b.prepared.sends {
				epochs = append(epochs, b.prepared.sends[i].epoch)
			}
		}
	}
	bs.mu.Unlock()
	visited := map[*routeEpoch]bool{}
	for _, e := range epochs {
		e.prune(visited)
	}
}

// lostAck is the reason with which deliveries are requeued after their acknowledgement has failed.
const lostAck = queue.Lost

func (c *localConn) CommitBranch(x store.Xid, onePhase bool, done func(error)) {
	c.decide("commit", x, done, func(tx *transaction) {
		if onePhase {
			tx.Commit(done)
		} else {
			done(&broker.Error{Kind: broker.KindInvalidArgument, Op: "commit", Detail: "transaction " + x.String(), Err: broker.ErrNotPrepared})
		}
	}, xaDecision{commit: true, twoPhase: !onePhase})
}

func (c *localConn) RollbackBranch(x store.Xid, done func(error)) {
	c.decide("rollback", x, done, func(tx *transaction) { tx.Rollback(done) }, xaDecision{})
}

func (c *localConn) ForgetBranch(x store.Xid, done func(error)) {
	const op = "forget"
	if s := c.master.cfg.Store.Branch(x).State; s != store.BranchForced && s != store.BranchRolledBack {
		c.forgetOpen(op, x, done)
		return
	}
	if err := c.mayForget(x); err != nil {
		done(err)
		return
	}
	var b store.Batch
	b.ForgetBranch(x)
	c.master.propose(&b, func(res store.Result, err error) {
		if err = storeError(op, err); err == nil && res.Ops[0].Code == store.KnownBranch {
			err = stateError(op, x, res.Ops[0].Branch)
		} else if err == nil {
			c.master.retained.state.set(brokerRecords, endedBranchKey(x), "")
		}
		done(err)
	})
}

// forgetOpen rolls a branch back if it is not prepared.
func (c *localConn) forgetOpen(op string, x store.Xid, done func(error)) {
	bs := &c.master.branches
	b, err := bs.claim(c.Ctx, op, x)
	if err != nil {
		done(err)
		return
	}
	tx, prepared := bs.get(b)
	if tx == nil || prepared != nil {
		if !bs.endRollbackOnly(c.Sender(), x) {
			err = stateError(op, x, c.master.cfg.Store.Branch(x).State)
		}
	} else if err = c.mayEnd(b); err == nil {
		bs.release(b)
		tx.Rollback(done)
		return
	}
	bs.release(b)
	done(err)
}

func (c *localConn) Branches() []store.Branch {
	return slices.DeleteFunc(c.master.cfg.Store.Branches(), func(b store.Branch) bool {
		if b.State == store.BranchPrepared {
			return c.mayEnd(c.master.branches.known(b.Xid)) != nil
		}
		return c.mayForget(b.Xid) != nil
	})
}

// Branches is like Conn.Branches, without permission checks.
func (b *Broker) Branches() ([]store.Branch, error) {
	if ms := b.current(); ms != nil {
		return ms.cfg.Store.Branches(), nil
	}
	return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "list transactions", Detail: "this node is not the master"}
}

// EndBranch commits or rolls back a prepared XA branch on an operator's request (a heuristic
// decision). The transaction manager gets the outcome at its next request for the branch. The
// outcome may conflict with the transaction manager's own decision for the other resources of the
// global transaction.
func (b *Broker) EndBranch(ctx context.Context, name string, commit bool) error {
	op := "roll back transaction"
	if commit {
		op = "commit transaction"
	}
	all, err := b.Branches()
	if err != nil {
		return err
	}
	ms := b.current()
	for _, known := range all {
		if known.String() != name || ms == nil {
			continue
		}
		if known.State != store.BranchPrepared {
			return stateError(op, known.Xid, known.State)
		}
		lost := known.Sends
		if commit {
			lost = known.Removes
		}
		if err := ReviewOf(ctx).proceed(int64(lost), true); err != nil {
			return err
		}
		claimed, err := ms.branches.claim(ctx, op, known.Xid)
		if err != nil {
			return err
		}
		ms.recordUses(claimed)
		if err := ms.retained.state.sync(op); err != nil {
			ms.branches.release(claimed)
			return err
		}
		ended := make(chan error, 1)
		ms.branches.endPrepared(op, claimed, xaDecision{commit: commit, operator: true}, func(err error) { ended <- err })
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
			return &broker.Error{Kind: broker.KindUnknown, Op: op, Err: ctx.Err()}
		}
	}
	return &broker.Error{Kind: broker.KindNotFound, Op: op, Detail: "transaction " + name, Err: broker.ErrNoBranch}
}

// An xaDecision is the decision to commit or roll back a prepared branch.
type xaDecision struct {
	commit   bool
	twoPhase bool // the transaction manager has seen a prepare succeed
	operator bool // an operator made the decision
}

// decide ends a branch. If the branch is not prepared, decide calls open instead, which must call
// done.
func (c *localConn) decide(op string, x store.Xid, done func(error), open func(*transaction), v xaDecision) {
	b, err := c.master.branches.claim(c.Ctx, op, x)
	if err != nil {
		done(err)
		return
	}
	if reused, err := c.hasReused(b); err != nil || reused && !v.twoPhase {
		if reused && v.commit {
			err = stateError(op, x, store.BranchPrepared)
		} else if reused {
			err = c.setReused(op, x, false)
		}
		c.master.branches.release(b)
		done(err)
		return
	}
	repeated := v.twoPhase && c.master.cfg.Store.Branch(x).State == store.BranchCommitted
	if err = c.mayEnd(b); err == nil && !v.commit {
		err = c.mayRollBack(b)
	}
	if err != nil && !repeated {
		c.master.branches.release(b)
		done(err)
		return
	}
	tx, prepared := c.master.branches.get(b)
	switch {
	case prepared != nil, repeated:
	case tx != nil:
		c.master.branches.release(b)
		open(tx)
		return
	case c.master.branches.endRollbackOnly(c.Sender(), x):
		c.master.branches.release(b)
		if v.commit {
			done(rollbackOnlyError(op, x))
		} else {
			done(nil)
		}
		return
	}
	c.master.branches.endPrepared(op, b, v, done)
}

// endPrepared ends a prepared branch that the caller has claimed. done is called by the goroutine
// that applies the log.
func (bs *branches) endPrepared(op string, b *branch, v xaDecision, done func(error)) {
	ms := bs.master
	tx, prepared := bs.get(b)
	touches := ms.cfg.Store.Touches(b.xid)
	if prepared == nil && touches == nil {
		s := ms.cfg.Store.Branch(b.xid).State
		if s != store.BranchPrepared {
			bs.release(b)
			done(v.result(op, b.xid, s))
			return
		}
	}
	if prepared == nil {
		// Wait until the index of retained messages is loaded. Otherwise a committed message could
		// enter the index twice: once by loading and once by its arrival.
		<-ms.retained.loaded
	}
	var batch store.Batch
	var inFlight int64
	if v.commit {
		inFlight = copyBytesOf(touches)
	}
	if inFlight > 0 && ms.admission.acquire(ms.ctx, inFlight) != nil {
		bs.release(b)
		done(&broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"})
		return
	}
	var sends []outgoing
	var err error
	switch {
	case v.commit && prepared != nil:
		sends, err = prepared.reloadPrepared(ms, touches)
	case v.commit:
		sends, err = bs.recoverSends(op, b.xid, touches)
	}
	if err == nil {
		err = ms.handover.checkGrowth(op, sends)
	}
	for i := 0; i < len(sends) && err == nil; i++ { // subscribers may have joined since the prepare
		if s := &sends[i]; s.msg != nil && s.msg.Persistent {
			err = ms.relays.exposeRecipients(ms.ctx, op, s)
		}
	}
	var late lateCopies
	if err == nil {
		defer ms.registry.enterEpoch(sends).leave()
		late, err = bs.findLateCopies(op, sends, tx, touches)
	}
	if err != nil {
		ms.admission.release(inFlight)
		bs.release(b)
		done(err)
		return
	}
	if v.commit {
		inFlight += late.log(ms, &batch)
		batch.CommitBranch(b.xid, v.operator, ms.now())
	} else {
		batch.RollbackBranch(b.xid, v.operator, ms.now())
	}
	ms.propose(&batch, func(res store.Result, err error) {
		if err = storeError(op, err); err == nil {
			res.Ops = late.arrive(res.Ops)
			n := len(res.Ops) - 1
			switch out := &res.Ops[n]; out.Code {
			case store.Done:
				bs.applyDecision(b, v, touches, sends, res.Ops[:n])
			default:
				err = v.result(op, b.xid, out.Branch)
			}
		}
		ms.admission.release(inFlight)
		bs.release(b)
		done(err)
	})
}

// copyBytesOf is outgoing.copyBytes for a prepared branch, whose copies take memory only at its commit.
// It includes the messages for volatile targets.
func copyBytesOf(touches []store.Touch) (n int64) {
	overhead := new(message.Message).Size()
	for _, t := range touches {
		n += int64(max(len(t.Targets)-1, 0)) * int64(overhead+len(t.Header))
		if slices.Contains(t.Targets, volatileTarget) {
			n += int64(overhead + t.BodySize)
		}
	}
	return n
}

// result returns the outcome of the decision for a branch in state s, which is not the prepared
// state.
func (v xaDecision) result(op string, x store.Xid, s store.BranchState) error {
	switch {
	case !v.commit || v.operator || s != store.BranchCommitted:
		return stateError(op, x, s)
	case v.twoPhase:
		return nil // a repeated commit
	}
	return reusedIDError(op, x)
}

// applyDecision applies the effects of the commit or rollback of a prepared branch.
func (bs *branches) applyDecision(b *branch, v xaDecision, touches []store.Touch, sends []outgoing, outs []store.Outcome) {
	tx, g := bs.get(b)
	bs.set(b, nil, nil)
	if bs.countPrepared(touches, -1); g != nil {
		bs.memory.Add(-g.unlogged)
	}
	if !v.operator { // an operator's decision may have failed after recordUses
		bs.master.retained.state.set(brokerRecords, endedBranchKey(b.xid), "")
		for _, user := range bs.reusers(b.xid) { // the id is free, but the new branch lacks its refused work
			bs.markRollbackOnly(user, b.xid)
		}
	}
	bs.setReusers(b.xid, nil)
	switch {
	case g == nil && v.commit:
		bs.commitRecovered(touches, sends, outs)
	case g == nil:
		bs.rollBackRecovered(touches)
	case v.commit:
		// The error is ignored: a message for a durable subscription that was deleted in the
		// meantime is correctly dropped. A queue cannot be deleted while a branch sends to it.
		_ = tx.applyCommit(&txWork{sends: sends, acks: g.acks}, store.Result{Ops: outs})
	case v.operator, tx.c.migrates(): // no consumer has failed
		g.giveBack()
	default:
		g.undo(queue.Failed)
	}
}

// boxOf returns the mailbox of a stored queue, or nil if the queue was deleted.
func (ms *master) boxOf(id store.QueueID) *mailbox {
	info, ok := ms.cfg.Store.Queue(id)
	if !ok {
		return nil
	}
	reg := &ms.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	box := cmp.Or(reg.queues[info.Name], reg.collecting[info.Name])
	if s := info.Subscription; s != nil {
		box = reg.subs[subscriber{s.Client, s.Name}]
	}
	if box == nil || box.id != id {
		return nil
	}
	return box
}
