package openwire

import (
	"errors"
	"fmt"
	"math"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/storage/store"
)

// Results of a prepare [XA §3.8].
const (
	voteYes      = 0 // XA_OK
	voteReadOnly = 3 // XA_RDONLY: the branch did no work and is complete
)

// xaCodes maps branch errors to XA error codes. A branch that was rolled back always reports
// xaRolledBack, whatever the reason [XA §3.7].
var xaCodes = []struct {
	err  error
	code int
}{
	{broker.ErrNoBranch, -4},       // XAER_NOTA
	{broker.ErrNotPrepared, -6},    // XAER_PROTO
	{broker.ErrPrepared, -6},       //
	{broker.ErrBranchFinished, -6}, //
	{errDropped, -6},               //
	{broker.ErrForced, 7},          // XA_HEURCOM
	{broker.ErrForcedBack, 6},      // XA_HEURRB
}

const (
	xaRolledBack  = 100 // XA_RBROLLBACK
	xaFailed      = -3  // XAER_RMERR
	xaUnavailable = -7  // XAER_RMFAIL: the branch is unchanged, or its outcome is unknown
)

// xaError converts a branch error to an XAException. Java clients parse the error code from the end
// of the message.
func xaError(err error) error { return xaErrorOr(xaFailed, err) }

// xaErrorOr is xaError with another code for the errors that have none of their own.
func xaErrorOr(code int, err error) error {
	if err == nil || mustNotAnswer(err) {
		return err
	}
	switch broker.KindOf(err) {
	case broker.KindTxRolledBack:
		code = xaRolledBack
	case broker.KindSecurity:
		code = xaUnavailable
	}
	for _, c := range xaCodes {
		if code != xaRolledBack && errors.Is(err, c.err) {
			code = c.code
		}
	}
	text := err.Error()
	return &exception{class: "javax.transaction.xa.XAException", text: fmt.Sprintf("%s xaErrorCode:%d", text[:min(len(text), maxExceptionText/2)], code)}
}

func xid(id *wire.XATransactionID) store.Xid {
	return store.Xid{Format: id.FormatID, Global: id.GlobalTransactionID, Branch: id.BranchQualifier}
}

// maxTransactionID bounds the bytes of the ids that the connection and the master keep. It is far above the limit of XA,
// which the prepare enforces with an XAException.
const maxTransactionID = 1024

// transactionIDSize returns the bytes of a command's transaction id, or an error if they exceed maxTransactionID.
func transactionIDSize(d wire.Data) (size int, err error) {
	var tx wire.TransactionID
	switch d := d.(type) {
	case *wire.Message:
		tx = d.TransactionID
	case *wire.MessageAck:
		tx = d.TransactionID
	case *wire.TransactionInfo:
		tx = d.TransactionID
	}
	switch id := tx.(type) {
	case *wire.XATransactionID:
		if size = len(id.GlobalTransactionID) + len(id.BranchQualifier); size > maxTransactionID {
			err = invalid("the Xid is too long: each of its parts may have %d bytes", store.MaxXid)
		}
	case *wire.LocalTransactionID:
		if size = len(id.ConnectionID.Value); size > maxTransactionID {
			err = invalid("the connection id of a transaction has %d bytes, the limit is %d: shorten connectionIDPrefix", size, maxTransactionID)
		}
	}
	return size, err
}

// errIgnored means that a command in an XA branch has no effect. There are two cases: the client is
// replaying the command after a failover although the branch is already prepared or complete, or
// the branch is rollback-only.
var errIgnored = errors.New("the XA branch already contains the command or is rollback-only")

// branch begins or joins a branch, and returns its transaction if it is still open. Every command checks
// for a replay, because the broker may have refused the report at the Begin.
func (c *connection) branch(l *sessionQueue, id *wire.XATransactionID) (broker.Tx, error) {
	if c.bridge != "" { // its messages name no sender, so any user could roll the branch back
		return nil, xaError(invalid("a network bridge cannot use XA transactions"))
	}
	if c.reconnected && c.xaReplay.isUnreported(id) {
		if err := l.conn.RepeatBranch(xid(id)); err != nil {
			return nil, xaError(err)
		}
		c.xaReplay.noteReported(id)
	}
	tx, err := l.conn.Branch(xid(id), c.reconnected)
	if c.reconnected && broker.KindOf(err) == broker.KindNotFound && err != nil || errors.Is(err, broker.ErrTorn) {
		return nil, errors.Join(errIgnored, err)
	}
	return tx, xaError(err)
}

// reportReuse is for a command that is no replay, and that branch has ignored with err. If a prepared branch has the id,
// the master must know, because any connection may request the prepare or the rollback of the new work.
func (l *sessionQueue) reportReuse(id wire.TransactionID, err error) {
	if x, ok := id.(*wire.XATransactionID); ok && errors.Is(err, errIgnored) && errors.Is(err, broker.ErrPrepared) {
		if tx, err := l.conn.Branch(xid(x), false); err == nil { // the earlier branch has just ended
			tx.Fail(broker.ErrTorn)
		}
	}
}

// confirmsOutsideBranch reports whether an acknowledgement without a transaction ID only confirms a
// message that was resent after a failover. A Java client with individual acknowledgements normally
// confirms such a message under the ID of its open XA branch. If the application has ended the
// branch in the meantime, the ID is missing, and the confirmation looks like an ordinary
// acknowledgement. It must not consume the message, because the branch will be rolled back.
func (c *connection) confirmsOutsideBranch(a *wire.MessageAck) bool {
	if !c.reconnected || a.AckType != wire.AckIndividual || a.TransactionID != nil || a.LastMessageID == nil {
		return false
	}
	if !c.xaReplay.hasReplayed() && !(a.ResponseRequired && c.xaReplay.usesXA.Load()) { // the client confirms synchronously
		return false
	}
	k, delivery := c.consumer(a.ConsumerID), c.delivery(a.LastMessageID.BrokerSequenceID)
	return k != nil && delivery != 0 && !k.fresh(delivery)
}

// consumesOutsideBranch reports whether an acknowledgement without a transaction ID names a message that the client
// received in a branch on an earlier connection. A Java consumer sends one when it closes after it has missed the
// rollback. Only a consumer in a transaction confirms a resent message with a "delivered" acknowledgement that has no first ID.
func (c *connection) consumesOutsideBranch(a *wire.MessageAck) bool {
	if !c.reconnected {
		return false
	}
	k := c.consumer(a.ConsumerID)
	if k == nil {
		return false
	}
	if a.AckType == wire.AckDelivered && a.FirstMessageID == nil && a.MessageCount == 1 {
		k.acks.confirms.Store(true)
	}
	return a.AckType == wire.AckStandard && a.TransactionID == nil && k.acks.confirms.Load() && (k.isOldCopy(a.FirstMessageID) || k.isOldCopy(a.LastMessageID))
}

// unlessIgnored returns nil if err is errIgnored, and err otherwise.
func unlessIgnored(err error) error {
	if errors.Is(err, errIgnored) {
		return nil
	}
	return err
}

// awaitsManager reports whether err names a branch that its transaction manager has yet to end or forget.
func awaitsManager(err error) bool {
	return errors.Is(err, broker.ErrPrepared) || errors.Is(err, broker.ErrForced) || errors.Is(err, broker.ErrForcedBack)
}

var errDropped = errors.New("a send or an acknowledgement was refused, for example because another branch has the id: use each Xid once")

// dropWork returns the answer to a send or an acknowledgement whose transaction is unavailable for the reason err. It
// records the loss for checkDropped, unless the branch is rollback-only.
func (l *sessionQueue) dropWork(tx wire.TransactionID, err error, ack bool) error {
	if id, ok := tx.(*wire.XATransactionID); ok && (awaitsManager(err) || !errors.Is(err, errIgnored)) {
		if l.dropped == nil {
			l.dropped = make(map[wire.XATransactionID]bool)
		}
		if len(l.dropped) >= maxTracked {
			return fatal(invalid("%d open XA branches have refused work: use each Xid once", len(l.dropped)))
		}
		l.dropped[*id] = l.dropped[*id] || ack
	}
	return unlessIgnored(err)
}

// checkDropped refuses a step that would confirm the work that dropWork has recorded. A client that only replays a
// branch does not see the refusal:
//
//   - Sends and replayed acknowledgements make the End fail. A client that replays a prepared branch has had the
//     answer to its End.
//   - New acknowledgements make the prepare or the one-phase commit fail instead. After a
//     failed End, a Java consumer would acknowledge the messages in its next branch without a redelivery.
func (l *sessionQueue) checkDropped(id *wire.XATransactionID, step wire.TransactionStep) error {
	if step == wire.Begin { // another goroutine may be using l; see mayOvertake
		return nil
	}
	acked, dropped := l.dropped[*id]
	if !dropped || step == wire.End && acked {
		return nil
	}
	delete(l.dropped, *id)
	if step == wire.End || step == wire.CommitOnePhase || step == wire.Prepare && acked {
		return fmt.Errorf("transaction %s: %w", xid(id), errDropped)
	}
	return nil
}

// transactXA handles a TransactionInfo for an XA branch.
func (c *connection) transactXA(l *sessionQueue, r request, info *wire.TransactionInfo, id *wire.XATransactionID) {
	c.xaReplay.usesXA.Store(true)
	c.noteTransactions()
	x, mayBeResent := xid(id), c.xaReplay.noteStep(id, info.Step)
	branch, step := *id, info.Step
	done := func(err error) {
		c.noteBranchAnswer(l, branch, step, err)
		c.answer(r, xaError(err))
	}
	c.noteBranchStep(l, branch, step)
	if err := l.checkDropped(id, info.Step); err != nil {
		done(err)
		return
	}
	switch info.Step {
	case wire.Begin:
		_, err := c.branch(l, id)
		if replayed := c.xaReplay.takeBegin(id); !replayed && errors.Is(err, errIgnored) && awaitsManager(err) {
			l.reportReuse(id, err)
			done(err) // the prepare of new work would report the outcome of the earlier branch
		} else {
			c.answer(r, unlessIgnored(err))
		}
	case wire.End:
		c.failIfMute(l, id)
		err := l.conn.SyncBranches()
		c.xaReplay.pace(func() { done(err) })
	case wire.Prepare:
		c.blocking(l, func() {
			l.conn.Prepare(x, func(readOnly bool, err error) {
				if err != nil {
					c.xaReplay.failPrepare(*id, func() { done(err) })
					return
				}
				vote := voteYes
				if readOnly {
					vote = voteReadOnly
				}
				c.respondVote(r, vote)
			})
		})
	case wire.CommitOnePhase:
		c.blocking(l, func() {
			l.conn.CommitBranch(x, true, func(err error) {
				if mayBeResent && (errors.Is(err, broker.ErrTorn) || errors.Is(err, broker.ErrNoBranch)) {
					c.answer(r, xaErrorOr(xaUnavailable, fmt.Errorf("transaction %s has ended, and may have been committed before the reconnect", x)))
				} else {
					done(err)
				}
			})
		})
	case wire.CommitTwoPhase: // XAER_RMERR would mean that the branch is rolled back [XA xa_commit]
		c.blocking(l, func() { l.conn.CommitBranch(x, false, func(err error) { c.answer(r, xaErrorOr(xaUnavailable, err)) }) })
	case wire.Rollback:
		c.blocking(l, func() {
			l.conn.RollbackBranch(x, func(err error) {
				if c.reconnected && errors.Is(err, broker.ErrNoBranch) {
					err = nil // the client has resent the rollback
				}
				done(err)
			})
		})
	case wire.Forget:
		c.blocking(l, func() { l.conn.ForgetBranch(x, done) })
	default:
		c.answer(r, invalid("unknown TransactionInfo type %d for an XA transaction", info.Step))
	}
}

// respondVote sends the result of a prepare.
func (c *connection) respondVote(r request, vote int) {
	if r.response {
		c.respond(&wire.IntegerResponse{CorrelationID: r.id, Result: int32(vote)})
	}
}

// recoverBranches sends the list of branches that a transaction manager may have to complete.
func (c *connection) recoverBranches(r request) {
	if !r.response {
		return
	}
	all := []wire.Data{}
	branches := c.bc.Branches()
	for _, b := range branches[:min(len(branches), math.MaxInt16)] { // the Java client cannot read a longer list; the next scan finds the rest
		all = append(all, &wire.XATransactionID{FormatID: b.Format, GlobalTransactionID: b.Global, BranchQualifier: b.Branch})
	}
	c.respond(&wire.DataArrayResponse{CorrelationID: r.id, Data: all})
}
