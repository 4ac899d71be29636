package master

import (
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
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

// mayJoin is authorizer.mayEnd for a connection that adds work to a branch. All work is checked again with the
// login that began the branch, and two logins of one user can have different groups, from tokens or LDAP.
//
// A refusal makes an open branch fail. The client may not wait for the answer, and commit on the first connection
// without the refused work.
func (c *localConn) mayJoin(b *branch) error {
	err := c.auth().mayEnd(b)
	tx, prepared := c.master.branches.get(b)
	if tx == nil || prepared != nil || tx.c.connection == c.connection {
		return err
	}
	if err == nil && c.auth().enabled() && c.UserRecord() != tx.c.UserRecord() {
		err = broker.Errorf(broker.KindSecurity, "", "User %s is not authorized to join: transaction %s, which began under a login with other groups or login modules", c.Principal.Load().User.User, b.xid)
	}
	if err != nil {
		tx.Fail(err)
	}
	return err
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
	if err := c.auth().mayEnd(b); err != nil {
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
	defer tx.c.txMemory.Give(g.memory)
	if g.err == nil && len(g.sends)+len(g.acks) == 0 {
		end(true, nil)
		return
	}
	batch, err := tx.prepare(&g, x)
	if err != nil {
		g.undo(queue.Seen)
		end(false, &broker.Error{Kind: broker.KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: err})
		return
	}
	defer g.leave()
	g.countUnlogged(1)
	ms.propose(batch, func(res store.Result, err error) {
		g.countUnlogged(-1)
		defer g.room.release()
		defer ms.usage.applied.Add(g.claimed)
		ms.admission.release(g.inFlight)
		err = preparedError(op, x, res, err)
		switch {
		case err == nil:
			ms.branches.countPrepared(ms.cfg.Store.Touches(x), 1)
			g.unloadPrepared(ms)
			g.touched = g.destinations()
			ms.branches.set(b, tx, &g)
			if c.auth().enabled() && g.hasUnstoredAcks() {
				ms.branches.recordUses(b)
				ms.retained.state.whenLogged(func(err error) { end(false, storeError(op, err)) })
				return
			}
		case !broker.EndsConnection(err):
			g.undo(queue.Seen)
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
	if used, limit := ms.branches.memory.bytes.Load(), ms.branches.memory.limit(); used >= limit {
		return nil, broker.Errorf(broker.KindResourceLimit, "prepare", "the prepared branches use %d bytes of memory, and their limit is %d (broker.memory): commit them or roll them back", used, limit)
	}
	for i := range g.sends {
		g.sends[i].xa = xaPrepared
	}
	if err := t.admit(g); err != nil {
		return nil, err
	}
	b := new(store.Batch)
	b.Prepare(x, ms.now())
	g.log(t.c, b)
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
	ms.branches.memory.add(g.unlogged)
	g.bytes = 0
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
	if err := c.auth().mayForget(x); err != nil {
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
	} else if err = c.auth().mayEnd(b); err == nil {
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
			return c.auth().mayEnd(c.master.branches.known(b.Xid)) != nil
		}
		return c.auth().mayForget(b.Xid) != nil
	})
}

// Branches is like ConnXA.Branches, without permission checks.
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
		if err := scopeOf(ctx).mayDecide(known.Xid, commit); err != nil {
			return err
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
		ms.branches.recordUses(claimed)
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
