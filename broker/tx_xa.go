package broker

import (
	"context"
	"errors"
	"sync"

	"github.com/quorate/quorate/store"
)

// Why a request about a branch of a distributed transaction was refused, for errors.Is.
var (
	ErrNoBranch       = errors.New("the branch is not known (any more)")
	ErrNotPrepared    = errors.New("the branch is not prepared")
	ErrPrepared       = errors.New("the branch is prepared")
	ErrForced         = errors.New("an operator has committed the branch")
	ErrForcedBack     = errors.New("an operator has rolled the branch back")
	ErrBranchFinished = errors.New("the branch was committed")
)

// stateErrors are what the states of a branch mean for those who need another one.
var stateErrors = map[store.BranchState]error{
	store.BranchUnknown: ErrNoBranch, store.BranchPrepared: ErrPrepared, store.BranchCommitted: ErrBranchFinished,
	store.BranchForced: ErrForced, store.BranchRolledBack: ErrForcedBack,
}

func stateError(op string, x store.Xid, s store.BranchState) error {
	return &Error{Kind: KindNotFound, Op: op, Detail: "transaction " + x.String(), Err: stateErrors[s]}
}

// branches are the branches that this reign has something of in memory. The store has
// all that are prepared.
type branches struct {
	mu           sync.Mutex
	all          map[store.Xid]*branch
	rollbackOnly rollbackOnlySet
}

// A branch is gathered like a local transaction, by whichever connections take part, and
// then prepared. The consumers' deliveries stay acknowledged until its end: see Tx.
type branch struct {
	xid  store.Xid
	busy chan struct{} // has a token while a request on the branch is under way

	// Guarded by branches.mu.
	tx       *Tx     // nil: nothing is gathered
	prepared *txWork // of a prepared one; nil: an earlier master prepared it, or it is not prepared
}

// claim waits until no other request on the branch is under way, and begins one.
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
			return nil, &Error{Kind: KindNotMaster, Op: op, Err: ctx.Err()}
		}
		bs.mu.Lock()
		exists := bs.all[x] == b
		bs.mu.Unlock()
		if exists {
			return b, nil
		}
		<-b.busy // it ended meanwhile
	}
}

// release ends a request on a branch, and forgets the branch if nothing is left of it.
func (bs *branches) release(b *branch) {
	bs.mu.Lock()
	if b.tx == nil && b.prepared == nil {
		delete(bs.all, b.xid)
	}
	bs.mu.Unlock()
	<-b.busy
}

// set changes what a branch is.
func (bs *branches) set(b *branch, tx *Tx, prepared *txWork) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b.tx, b.prepared = tx, prepared
}

// known returns a branch to look at.
func (bs *branches) known(x store.Xid) *branch {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[x]; b != nil {
		return b
	}
	return &branch{xid: x}
}

func (bs *branches) get(b *branch) (*Tx, *txWork) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return b.tx, b.prepared
}

// leave forgets a transaction that has ended without a prepare.
func (t *Tx) forgetBranch() {
	if t.xid == nil {
		return
	}
	bs := &t.c.r.branches
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[*t.xid]; b != nil && b.tx == t {
		if b.tx = nil; len(b.busy) == 0 {
			delete(bs.all, *t.xid)
		}
	}
}

// maxOpenBranches bounds the transactions of a connection that begins branches: one takes
// memory before anything is in it.
const maxOpenBranches = 10_000

// Branch returns the transaction of a branch that is not prepared, begun if there is none:
// what is sent and settled in it is part of the branch, whichever connection does it. Until
// it is prepared it ends with the connection that began it, for good: see ErrTorn. again says that the client
// repeats what had no answer: a branch that was committed is then the one that it means. The
// error has the state that the branch is in.
func (c *Conn) Branch(x store.Xid, again bool) (*Tx, error) {
	const op = "begin"
	if err := c.usable(op); err != nil {
		return nil, err
	}
	bs := &c.r.branches
	b, err := bs.claim(c.ctx, op, x)
	if err != nil {
		return nil, err
	}
	defer bs.release(b)
	if err := c.mayEnd(b); err != nil {
		return nil, err
	}
	tx, prepared := bs.get(b)
	switch {
	case prepared != nil:
		return nil, stateError(op, x, store.BranchPrepared)
	case tx != nil:
		return tx, nil
	case bs.isRollbackOnly(x):
		return nil, rollbackOnlyError(op, x)
	}
	if s := c.r.cfg.Store.Branch(x).State; s != store.BranchUnknown && (again || s != store.BranchCommitted) {
		return nil, stateError(op, x, s)
	}
	c.mu.Lock()
	open := len(c.mu.txs)
	c.mu.Unlock()
	if open >= maxOpenBranches {
		return nil, errorf(KindResourceLimit, op, "the connection has %d transactions open, the limit is %d", open, maxOpenBranches)
	}
	tx = &Tx{c: c, xid: &x, principal: c.principal.Load()}
	if !own(c, &c.mu.txs, tx) {
		return nil, c.usable(op)
	}
	bs.set(b, tx, nil)
	return tx, nil
}

// Prepare makes a branch last until it is committed or rolled back, whatever happens to
// connections and masters. It may block as Send does. done is called when the majority holds the
// branch; readOnly says that there was nothing in it, and that it has ended. After an error
// other than ErrUnknown it was rolled back, or did not exist. A repeated Prepare has the same
// answer.
func (c *Conn) Prepare(x store.Xid, done func(readOnly bool, err error)) {
	const op = "prepare"
	r := c.r
	b, err := r.branches.claim(c.ctx, op, x)
	if err != nil {
		done(false, err)
		return
	}
	end := func(readOnly bool, err error) {
		r.branches.release(b)
		done(readOnly, err)
	}
	if err := c.mayEnd(b); err != nil {
		end(false, err)
		return
	}
	tx, prepared := r.branches.get(b)
	if tx == nil || prepared != nil {
		switch s := r.cfg.Store.Branch(x).State; {
		case prepared != nil || s == store.BranchPrepared || s == store.BranchCommitted:
			end(false, nil)
		case r.branches.endRollbackOnly(x):
			end(false, rollbackOnlyError(op, x))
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
	r.branches.set(b, nil, nil)
	defer r.openTxBytes.Add(-g.bytes - g.held)
	if g.err == nil && len(g.sends)+len(g.acks) == 0 {
		end(true, nil)
		return
	}
	batch, err := tx.prepare(&g, x)
	if err != nil {
		g.undo(lostAck)
		end(false, &Error{Kind: KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: err})
		return
	}
	r.cfg.Store.Propose(batch, func(res store.Result, err error) {
		r.admission.release(g.bytes)
		err = preparedError(op, x, res, err)
		switch {
		case err == nil:
			g.unloadPrepared()
			g.touched = g.destinations()
			r.branches.set(b, tx, &g)
		case !endsConnection(err):
			g.undo(lostAck)
		}
		end(false, err)
	})
}

// prepare makes the batch of a branch. With an error nothing is left to be given back but
// what the branch has settled.
func (t *Tx) prepare(g *txWork, x store.Xid) (*store.Batch, error) {
	r := t.c.r
	if g.err != nil {
		return nil, g.err
	}
	if err := r.raiseFormatVersion(t.c.ctx, "prepare"); err != nil {
		return nil, err
	}
	for i := range g.sends {
		g.sends[i].forceStore = true
	}
	if err := t.admit(g.sends, g.bytes); err != nil {
		return nil, err
	}
	b := new(store.Batch)
	for i := range g.sends {
		if s := &g.sends[i]; s.logged() {
			s.log(r, b)
		}
	}
	for _, a := range g.acks {
		if a.outcome.Result == Consumed {
			a.remove(b)
		}
	}
	b.Prepare(x, r.now())
	return b, nil
}

func preparedError(op string, x store.Xid, res store.Result, err error) error {
	if err == nil && res.Ops[0].Code != store.Done {
		err = errors.New(res.Ops[0].Code.String())
	} else if err = storeError(op, err); err == nil || endsConnection(err) {
		return err
	}
	return &Error{Kind: KindTxRolledBack, Op: op, Detail: "transaction " + x.String() + " was rolled back", Err: err}
}

// settle makes a prepared branch wait: what the store has of its messages leaves the memory.
func (g *txWork) unloadPrepared() {
	for i := range g.sends {
		s := &g.sends[i]
		s.size = 0 // the admission has it back
		if s.logged() {
			s.unload()
		}
	}
	g.bytes, g.held = 0, 0
}
