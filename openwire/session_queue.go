package openwire

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/openwire/wire"
)

// A line handles the commands of one session in their order. What belongs to no session
// has a line of its own.
type sessionQueue struct {
	duplex.Line
	conn *broker.Conn // nil before the login
	txs  map[wire.LocalTransactionID]*broker.Tx
}

func newSessionQueue(conn *broker.Conn) *sessionQueue {
	return &sessionQueue{conn: conn, txs: make(map[wire.LocalTransactionID]*broker.Tx)}
}

// lines finds the line of a command. Only the reading goroutine uses it.
type sessionQueues struct {
	main     *sessionQueue
	sessions map[int64]*sessionQueue // by the session's number
	txs      map[any]*sessionQueue   // where a transaction has work, by its id as a value
	ended    []any                   // ids of branches among them whose next step may come elsewhere, the oldest first
	exceeded bool                    // checkLimit has failed: commands are ignored until the error is written
}

func (s *sessionQueues) init() {
	s.main = newSessionQueue(nil)
	s.sessions = make(map[int64]*sessionQueue)
	s.txs = make(map[any]*sessionQueue)
}

// checkLimit returns an error if the client has named too many sessions or transactions.
func (s *sessionQueues) checkLimit() error {
	if max(len(s.sessions), len(s.txs)) > limits.OpenWireSessions {
		return invalid("a connection may have %d sessions, and as many open transactions", limits.OpenWireSessions)
	}
	return nil
}

// of returns the line of a command. A transaction has that of the session which did the first
// work in it: its commit does not say whose it is, and must not overtake what other sessions do
// in it.
func (s *sessionQueues) queueFor(d wire.Data) *sessionQueue {
	switch d := d.(type) {
	case *wire.Message:
		if d.ProducerID != nil {
			return s.forTransaction(s.session(d.ProducerID.SessionID), d.TransactionID)
		}
	case *wire.MessageAck:
		if d.ConsumerID != nil {
			return s.forTransaction(s.session(d.ConsumerID.SessionID), d.TransactionID)
		}
	case *wire.ConsumerInfo:
		if d.ConsumerID != nil {
			return s.session(d.ConsumerID.SessionID)
		}
	case *wire.ConsumerControl:
		if d.ConsumerID != nil {
			return s.session(d.ConsumerID.SessionID)
		}
	case *wire.MessagePull:
		if d.ConsumerID != nil {
			return s.session(d.ConsumerID.SessionID)
		}
	case *wire.ProducerInfo:
		if d.ProducerID != nil {
			return s.session(d.ProducerID.SessionID)
		}
	case *wire.TransactionInfo:
		if id := txKey(d.TransactionID); s.txs[id] != nil {
			l := s.txs[id]
			s.step(id, d.Step)
			return l
		}
	case *wire.RemoveInfo:
		switch id := d.ObjectID.(type) {
		case *wire.ConsumerID:
			return s.session(id.SessionID)
		case *wire.ProducerID:
			return s.session(id.SessionID)
		case *wire.SessionID:
			l := s.session(id.Value)
			delete(s.sessions, id.Value)
			return l
		}
	}
	return s.main
}

func (s *sessionQueues) session(number int64) *sessionQueue {
	l := s.sessions[number]
	if l == nil && s.main.conn != nil {
		l = newSessionQueue(s.main.conn.Session())
		s.sessions[number] = l
	}
	if l == nil {
		return s.main
	}
	return l
}

// within returns the line of a transaction, which is l if it has none yet, or l if there is
// no transaction.
func (s *sessionQueues) forTransaction(l *sessionQueue, tx wire.TransactionID) *sessionQueue {
	id := txKey(tx)
	if id == nil {
		return l
	}
	if s.txs[id] == nil {
		s.txs[id] = l
	}
	return s.txs[id]
}

// valueOf returns the id of a transaction as something to compare, nil for none.
func txKey(tx wire.TransactionID) any {
	switch id := tx.(type) {
	case *wire.LocalTransactionID:
		return *id
	case *wire.XATransactionID:
		return *id
	}
	return nil
}

// maxLeft is how many branches on which the work has ended keep their line.
const maxEndedBranches = 64

// step forgets the line of a transaction that ends.
func (s *sessionQueues) step(id any, step wire.TransactionStep) {
	switch step {
	case wire.Begin:
	case wire.End, wire.Prepare:
		if s.ended = append(s.ended, id); len(s.ended) > maxEndedBranches {
			delete(s.txs, s.ended[0])
			s.ended = s.ended[1:]
		}
	default:
		delete(s.txs, id)
	}
}

// route handles a command, or leaves it to its line, which it returns. Other sessions have nothing to do
// with a command that is held back [S4].
func (c *connection) route(d wire.Data) (l *sessionQueue, handled bool) {
	if c.queues.exceeded || c.handledAfterLogout(d) {
		return c.queues.main, true
	}
	l = c.queues.queueFor(d)
	if err := c.queues.checkLimit(); err != nil {
		c.queues.exceeded = true
		c.answer(request{}, fatal(err))
		return l, true
	}
	if c.Turns.Closed() {
		return l, false
	}
	c.xaReplay.note(d)
	if c.Turns.Busy(&l.Line) && !c.mayOvertake(d) && c.enqueue(l, d) {
		return l, false
	}
	c.handle(l, d)
	return l, true
}

func (c *connection) enqueue(l *sessionQueue, d wire.Data) bool {
	return c.Turns.Leave(&l.Line, payloadSize(d), func() {
		c.handle(l, d)
		c.waitForWriter()
	})
}

// overtakes reports whether a command may be handled before a blocked one. An
// acknowledgement within a transaction keeps its place before the commit, and what a
// consumer asks for its place behind the begin of that consumer: after a failover the client
// does not wait for responses.
func (c *connection) mayOvertake(d wire.Data) bool {
	switch d := d.(type) {
	case *wire.MessageAck:
		return d.TransactionID == nil
	case *wire.ConsumerControl:
		return c.consumer(d.ConsumerID) != nil
	case *wire.MessagePull:
		return c.consumer(d.ConsumerID) != nil
	}
	return false
}

func payloadSize(d wire.Data) int {
	if m, ok := d.(*wire.Message); ok {
		return len(m.Content) + len(m.Properties)
	}
	return 0
}

// blocking makes a call of the broker that may block.
func (c *connection) blocking(l *sessionQueue, call func()) { c.Turns.Blocking(&l.Line, call) }
