package broker

import (
	"errors"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Tx is a transaction. Its sends and acknowledgements take effect atomically at Commit. It is
// rolled back if its connection closes. Acknowledged deliveries stay outstanding until the
// transaction ends; see Spec.Redelivers for the effect of a rollback on them.
type Tx interface {
	// Fail makes the commit fail with err, and drops all sends of the transaction. Call it if a request
	// in the transaction was refused and the client did not ask for a response.
	Fail(err error)

	// NoReply reports that the client asks for no confirmation of the following Commit; see Producer.NoReply.
	NoReply()

	// Commit commits the transaction. It may block like Send. done is called in request order. An error
	// other than ErrUnknown means that the transaction was rolled back, with one exception: if a
	// message's queue was deleted during the commit, the error names that message and the rest of the
	// transaction is committed.
	Commit(done func(error))

	// Rollback discards the transaction's sends and reverts its acknowledgements. If a subscription has
	// Spec.Redelivers, its deliveries become outstanding again. Otherwise they are requeued with the
	// redelivered flag and one more failed delivery.
	Rollback(done func(error))
}

// ConnTx begins local transactions.
type ConnTx interface {
	// Begin begins a transaction.
	Begin() (Tx, error)
}

// ConnXA begins, ends and recovers the branches of XA transactions.
type ConnXA interface {
	// Branch returns the transaction of an unprepared XA branch, and begins the branch if necessary.
	// Any connection can send and settle in the transaction. If the connection that began the branch
	// closes before the prepare, the branch becomes rollback-only; see ErrTorn.
	//
	// again means that the client is repeating a request that got no response. If a committed branch
	// has the same Xid, Branch then assumes that it is the client's own branch. Instead of beginning
	// the branch again, it returns an error that reports the branch as committed.
	Branch(x store.Xid, again bool) (Tx, error)

	// RepeatBranch reports that the client is replaying the work of a branch from an earlier
	// connection. The branch's acknowledgements and the work of other connections may be lost. The
	// branch therefore becomes rollback-only, unless it is prepared or an operator has ended it. A repeated
	// commit of a committed branch still succeeds.
	RepeatBranch(x store.Xid) error

	// SyncBranches waits until the master knows the connection's work in XA branches, including failures and
	// withdrawals. Another connection may then prepare or commit them.
	SyncBranches() error

	// Prepare prepares an XA branch. The branch then survives disconnects and failovers until it is
	// committed or rolled back. Prepare may block like Send.
	//
	// done is called when a majority has stored the branch. readOnly means that the branch was empty
	// and has ended. After an error other than ErrUnknown, the branch was rolled back or did not exist.
	// A repeated Prepare has the same result.
	Prepare(x store.Xid, done func(readOnly bool, err error))

	// CommitBranch commits an XA branch. With onePhase, an unprepared branch is committed like a local
	// transaction, and its outcome is not remembered. Otherwise the branch must have been prepared, by
	// this master or an earlier one. A repeated commit succeeds.
	CommitBranch(x store.Xid, onePhase bool, done func(error))

	// RollbackBranch rolls back an XA branch, whether or not it is prepared.
	RollbackBranch(x store.Xid, done func(error))

	// ForgetBranch deletes the record of a branch that an operator has ended. An unprepared branch is
	// rolled back, as in ActiveMQ. A prepared branch stays, because its global transaction may have
	// been committed. ForgetBranch may block while another request on the branch is in progress.
	ForgetBranch(x store.Xid, done func(error))

	// Branches returns the prepared XA branches, and the branches that an operator has ended and their
	// transaction manager has not yet forgotten, the oldest first. It omits the branches that the user
	// may not end or forget.
	Branches() []store.Branch
}

// Errors for requests on an XA branch. Use errors.Is to test for them.
var (
	ErrNoBranch       = errors.New("the XA branch does not exist")
	ErrNotPrepared    = errors.New("the XA branch is not prepared")
	ErrPrepared       = errors.New("the XA branch is already prepared")
	ErrForced         = errors.New("an operator has committed the XA branch")
	ErrForcedBack     = errors.New("an operator has rolled back the XA branch")
	ErrBranchFinished = errors.New("the XA branch is already committed")
)

// ErrTorn means that an XA branch is rollback-only, because part of its work was lost.
var ErrTorn = errors.New(wording.TornBranch + " when a connection closed")
