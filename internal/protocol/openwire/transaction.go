package openwire

import (
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// maxTransactions limits the open transactions of a session. A Java session has only one.
const maxTransactions = 1000

// transact handles a TransactionInfo.
func (c *connection) transact(l *sessionQueue, r request, info *wire.TransactionInfo) {
	if info.Step == wire.Recover {
		c.recoverBranches(r)
		return
	}
	if info.Step == wire.Rollback {
		c.rolledBack.Store(true)
		c.noteTransactions()
	}
	id, ok := info.TransactionID.(*wire.LocalTransactionID)
	if x, ok := info.TransactionID.(*wire.XATransactionID); ok {
		c.transactXA(l, r, info, x)
		return
	}
	if !ok {
		c.answer(r, invalid("TransactionInfo of type %d has no transaction id", info.Step))
		return
	}
	switch info.Step {
	case wire.Begin:
		c.noteEmpty(id)
		c.answer(r, nil) // the transaction begins with its first command, because its session is not known yet
		return
	case wire.CommitOnePhase, wire.Rollback:
	default:
		c.answer(r, invalid("TransactionInfo of type %d is valid only for an XA transaction", info.Step))
		return
	}
	replayed := c.xaReplay.hasLocal(id)
	lostAcks, interrupted := c.mayHaveLostAcks(l, id), c.takeInterrupted(l, id)
	worked := l.txs[*id] != nil
	if !c.takeEmpty(id) && !worked && info.Step == wire.CommitOnePhase { // no rollback error, because it may have committed
		c.answer(r, invalid("transaction %d has not been started on this connection, or has already ended", id.Value))
		return
	}
	tx, err := c.transaction(l, id)
	if err != nil {
		c.answer(r, err)
		return
	}
	delete(l.txs, *id)
	if info.Step == wire.Rollback {
		answered, answer := c.openRollback(l, id, worked, replayed), c.callback(r)
		tx.Rollback(func(err error) {
			answered()
			answer(err)
		})
		return
	}
	if interrupted {
		tx.Fail(invalid("another thread was rolling the session back when it sent a message, so the transaction lacks its acknowledgements"))
	}
	if lostAcks {
		c.noteTransactions()
		tx.Fail(invalid("the acknowledgements of the transaction may have been lost in a reconnect"))
	}
	c.blocking(l, func() { tx.Commit(c.callback(r)) })
}

// noteEmpty records the Begin of a local transaction.
func (c *connection) noteEmpty(id *wire.LocalTransactionID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.emptyTxs[id.Value] = true
}

func (c *connection) countEmpty() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.emptyTxs)
}

// takeEmpty removes the record of noteEmpty, and reports whether there was one.
func (c *connection) takeEmpty(id *wire.LocalTransactionID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	begun := c.mu.emptyTxs[id.Value]
	delete(c.mu.emptyTxs, id.Value)
	return begun
}

// mayHaveLostAcks reports whether a transaction was replayed without its acknowledgements. ActiveMQ's
// client replays only the sends, and can miss a disconnect between the acknowledgement of one
// consumer and the commit. It begins a transaction with the first send or receive, so a transaction
// without any work has received messages. Quorate's client detects the loss itself.
func (c *connection) mayHaveLostAcks(l *sessionQueue, id *wire.LocalTransactionID) bool {
	acked, replayed := c.xaReplay.takeLocal(id)
	if !replayed || c.out.outgoing.quorateClient {
		return false
	}
	return l.txs[*id] == nil || c.xaReplay.lacksAck(l.number, acked)
}

// transaction returns the transaction that a command belongs to. It begins the transaction if
// necessary, because a client that only consumes does not always send Begin. It returns errIgnored
// if the command must have no effect.
func (c *connection) transaction(l *sessionQueue, id wire.TransactionID) (broker.Tx, error) {
	if x, ok := id.(*wire.XATransactionID); ok {
		return c.branch(l, x)
	}
	local, ok := id.(*wire.LocalTransactionID)
	if !ok {
		return nil, invalid("unknown type of transaction id")
	}
	if tx := l.txs[*local]; tx != nil {
		return tx, nil
	}
	if len(l.txs) >= maxTransactions { // fatal, because a later commit would lack this command
		return nil, fatal(invalid("too many open transactions: the limit is %d per session", maxTransactions))
	}
	c.takeEmpty(local)
	tx, err := l.conn.Begin()
	if err == nil {
		l.txs[*local] = tx
	}
	return tx, err
}
