package stomp

import (
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// maxTransactions limits the open transactions of a connection.
const maxTransactions = 1000

// A transaction is the STOMP state of a broker transaction. Messages that it acknowledges stay with
// the client until COMMIT. After ABORT they are not redelivered, and the client may acknowledge
// them again, as in ActiveMQ.
type transaction struct {
	tx   broker.Tx
	acks []unacked // the deliveries that the transaction has acknowledged; guarded by session.mu
}

// brokerTx returns the broker's transaction, or nil if t is nil.
func (t *transaction) brokerTx() broker.Tx {
	if t == nil {
		return nil
	}
	return t.tx
}

// fail makes the transaction's COMMIT fail, because one of its frames was refused. t may be nil.
func (t *transaction) fail(err error) {
	if t != nil {
		t.tx.Fail(err)
	}
}

func (s *session) begin(f *frame.Frame) error {
	name, err := requiredHeader(f, "transaction")
	if err != nil {
		return err
	}
	if s.txs[name] != nil {
		return protocolErrorf(duplicateTransaction, "The transaction was already started: %.100s", name)
	}
	if len(s.txs) >= maxTransactions {
		return protocolErrorf(duplicateTransaction, "A connection may have at most %d open transactions.", maxTransactions)
	}
	if err := s.keep(limits.StateBytes + len(name)); err != nil {
		return err
	}
	tx, err := s.bc.Begin()
	if err != nil {
		s.drop(limits.StateBytes + len(name))
		return err
	}
	if s.txs == nil {
		s.txs = make(map[string]*transaction)
	}
	s.txs[name] = &transaction{tx: tx}
	s.ready(s.receiptFor(f, false))
	return nil
}

// commit handles COMMIT. The receipt confirms that a majority has stored the whole transaction. If
// the commit fails, the connection is closed, and the messages that the transaction acknowledged
// are redelivered.
func (s *session) commit(f *frame.Frame) error {
	t, err := s.endTransaction(f)
	if err != nil {
		return err
	}
	s.release(t, true)
	r := s.receiptFor(f, false)
	if r == nil {
		t.tx.NoReply()
	}
	done := func(err error) {
		switch {
		case err == nil:
			s.ready(r)
		case isFailover(err):
			s.End(err)
		default:
			s.fail(r.id(), err)
		}
	}
	s.Turns.Blocking(&s.requests, func() { t.tx.Commit(done) })
	return nil
}

func (s *session) abort(f *frame.Frame) error {
	t, err := s.endTransaction(f)
	if err != nil {
		return err
	}
	s.release(t, false)
	t.tx.Rollback(s.doneFunc(s.receiptFor(f, false)))
	return nil
}

func (s *session) endTransaction(f *frame.Frame) (*transaction, error) {
	name, err := requiredHeader(f, "transaction")
	if err != nil {
		return nil, err
	}
	t, err := s.transaction(f)
	if err == nil {
		delete(s.txs, name)
		s.drop(limits.StateBytes + len(name))
	}
	return t, err
}
