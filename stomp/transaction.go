package stomp

import (
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/stomp/frame"
)

// maxTransactions bounds what a connection may have open at the same time.
const maxTransactions = 1000

// A transaction is the client's side of a broker's transaction. What it acknowledges
// stays with the client until COMMIT: after ABORT the client still has it, and may
// acknowledge it again, as with ActiveMQ.
type transaction struct {
	tx   *broker.Tx
	subs map[*subscription]struct{} // whose messages it has acknowledged; guarded by session.mu
}

// of returns the broker's transaction, nil if there is none.
func (t *transaction) brokerTx() *broker.Tx {
	if t == nil {
		return nil
	}
	return t.tx
}

// fail has the transaction fail at its COMMIT, because something in it was refused. t may
// be nil.
func (t *transaction) fail(err error) {
	if t != nil {
		t.tx.Fail(err)
	}
}

// release lets go of what the transaction has acknowledged.
func (s *session) release(t *transaction, committed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sub := range t.subs {
		sub.release(t, committed)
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
		return protocolErrorf(duplicateTransaction, "A connection may have %d transactions open.", maxTransactions)
	}
	tx, err := s.bc.Begin()
	if err != nil {
		return err
	}
	if s.txs == nil {
		s.txs = make(map[string]*transaction)
	}
	s.txs[name] = &transaction{tx: tx}
	s.ready(s.receiptFor(f, false))
	return nil
}

// commit ends a transaction; its receipt says that the majority holds all of it. If it
// fails the connection ends, and with it the client's hold on what it acknowledged.
func (s *session) commit(f *frame.Frame) error {
	t, err := s.endTransaction(f)
	if err != nil {
		return err
	}
	s.release(t, true)
	r := s.receiptFor(f, false)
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
	if _, err := requiredHeader(f, "transaction"); err != nil {
		return nil, err
	}
	t, err := s.transaction(f)
	delete(s.txs, strings.TrimSpace(f.Value("transaction")))
	return t, err
}
