package openwire

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// A sessionQueue is the request queue of one session. It keeps the session's commands in order.
// Commands without a session use a separate, main queue.
type sessionQueue struct {
	duplex.Line
	conn   brokerConn // nil before the login
	number int64      // of the session
	txs    map[wire.LocalTransactionID]broker.Tx

	dropped map[wire.XATransactionID]bool // see dropWork; true if the work includes a new acknowledgement
	acked   atomic.Pointer[ackedBranch]   // see ackedIn

	lostSend atomic.Bool // a planned disconnect has ignored a send that no failover transport repeats
}

func newSessionQueue(conn brokerConn) *sessionQueue {
	return &sessionQueue{conn: conn, txs: make(map[wire.LocalTransactionID]broker.Tx)}
}

// sessionQueues maps commands to their sessionQueue. Only the reading goroutine uses it.
type sessionQueues struct {
	main     *sessionQueue
	sessions map[int64]*sessionQueue // by session number
	txs      map[any]*sessionQueue   // the queue of each transaction, by txKey
	ended    []any                   // keys in txs of ended XA branches, oldest first; another connection may finish them
	exceeded bool                    // checkLimits has failed: commands are ignored until the error is written

	otherTxs  int // records of transactions outside txs, as of the last TransactionInfo
	longestID int // bytes of the longest transaction id so far

	unfinished *sync.Map // the keys are the session queues that may have incomplete requests; any goroutine may use it
}

func (s *sessionQueues) init() {
	s.main, s.unfinished = newSessionQueue(nil), new(sync.Map)
	s.sessions = make(map[int64]*sessionQueue)
	s.txs = make(map[any]*sessionQueue)
}

// usualCache is the text that the default marshalling cache of a busy client can have. It belongs to the connection's own cost.
const usualCache = 256 << 10

// checkLimits returns an error if a command has an invalid transaction id, or makes the connection keep too much.
func (c *connection) checkLimits(d wire.Data) error {
	s := &c.queues
	size, err := transactionIDSize(d)
	if err != nil {
		return err
	}
	s.longestID = max(s.longestID, size)
	if _, ok := d.(*wire.TransactionInfo); ok {
		s.otherTxs = c.countEmpty() + c.xaReplay.count()
	}
	const recordBytes = 64
	bytes := len(s.sessions)*limits.StateBytes + len(s.txs)*(limits.StateBytes+s.longestID) +
		s.otherTxs*(recordBytes+s.longestID) + max(c.reader.CachedText()-usualCache, 0)
	if err := c.Keep(bytes); err != nil {
		return &broker.Error{Kind: broker.KindResourceLimit, Err: err}
	}
	return nil
}

// queueFor returns the request queue for a command. All commands of a transaction use the queue of
// the first session that worked in it. This is necessary because a commit does not name a session,
// yet must not overtake the work of any session in the transaction.
func (s *sessionQueues) queueFor(d wire.Data) *sessionQueue {
	switch d := d.(type) {
	case *wire.Message:
		if d.ProducerID != nil {
			return s.forTransaction(s.session(d.ProducerID.SessionID), d.TransactionID)
		}
		return s.forTransaction(s.main, d.TransactionID)
	case *wire.MessageAck:
		if d.ConsumerID != nil {
			return s.forTransaction(s.session(d.ConsumerID.SessionID), d.TransactionID)
		}
		return s.forTransaction(s.main, d.TransactionID)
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
		l.number, s.sessions[number] = number, l
		s.unfinished.Store(l, nil)
	}
	if l == nil {
		return s.main
	}
	return l
}

// forTransaction returns the queue of a transaction, and assigns l to the transaction if it has no
// queue yet. It returns l if tx is nil.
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

// txKey returns a transaction ID as a comparable value, or nil if tx is nil.
func txKey(tx wire.TransactionID) any {
	switch id := tx.(type) {
	case *wire.LocalTransactionID:
		return *id
	case *wire.XATransactionID:
		return *id
	}
	return nil
}

// maxEndedBranches is the number of ended or prepared XA branches for which a connection remembers
// the sessionQueue, unless it has more sessions. The other branches share the main queue, where a blocked prepare
// delays the commits that would free its space.
const maxEndedBranches = 64

// step removes the queue assignment of a transaction that is ending.
func (s *sessionQueues) step(id any, step wire.TransactionStep) {
	if _, local := id.(wire.LocalTransactionID); local && step != wire.CommitOnePhase && step != wire.Rollback {
		return // the transaction stays open
	}
	switch step {
	case wire.Begin: // the client resumes or joins the branch
	case wire.End, wire.Prepare:
		if !slices.Contains(s.ended, id) {
			s.ended = append(s.ended, id)
		}
		return
	default:
		delete(s.txs, id)
	}
	s.ended = slices.DeleteFunc(s.ended, func(ended any) bool { return ended == id })
}

// forgetEnded removes the queue assignments of the branches beyond maxEndedBranches. A busy queue keeps its branches,
// because it may hold the work of a second session, whose End and commit must not overtake that work.
func (s *sessionQueues) forgetEnded(busy func(*duplex.Line) bool) {
	for i := len(s.ended) - max(maxEndedBranches, len(s.sessions)) - 1; i >= 0; i-- {
		if l := s.txs[s.ended[i]]; l == nil || !busy(&l.Line) {
			delete(s.txs, s.ended[i])
			s.ended = slices.Delete(s.ended, i, i+1)
		}
	}
}

// route handles a command or adds it to its session's queue, and returns that queue. A blocked
// command does not delay other sessions [S4].
func (c *connection) route(d wire.Data) (l *sessionQueue, handled bool) {
	if c.queues.exceeded || c.handledAfterLogout(d) {
		return c.queues.main, true
	}
	c.queues.forgetEnded(c.Turns.Busy)
	l = c.queues.queueFor(d)
	if err := c.checkLimits(d); err != nil {
		c.queues.exceeded = true
		c.answer(request{}, fatal(err))
		return l, true
	}
	if c.Turns.Closed() {
		return l, false
	}
	c.reopenWindow(d)
	c.watchLeaks(d)
	if !c.mayBeReplayedAck(d) { // further replayed transactions may follow it
		c.xaReplay.note(d)
	}
	c.watchBranches(d)
	if c.Turns.Busy(&l.Line) && !c.mayOvertake(l, d) && c.enqueue(l, d) {
		return l, false
	}
	c.handle(l, d)
	return l, true
}

func (c *connection) enqueue(l *sessionQueue, d wire.Data) bool {
	count := func(int32) {}
	if a, ok := d.(*wire.MessageAck); ok {
		if k := c.consumer(a.ConsumerID); k != nil {
			count = func(n int32) { k.queuedAcks.Add(n) }
		}
	}
	count(1)
	queued := c.Turns.Leave(&l.Line, c.reader.Size(), func() {
		c.handle(l, d)
		count(-1)
		c.waitForWriter()
	})
	if !queued {
		count(-1)
	}
	return queued
}

// mayOvertake reports whether a command may be handled before a blocked command of its session. An
// acknowledgement in a transaction must stay before the commit, and a later cumulative one must not
// consume its message. A ConsumerControl or MessagePull must stay after the ConsumerInfo that creates
// its consumer, because the client does not wait for responses after a failover.
func (c *connection) mayOvertake(l *sessionQueue, d wire.Data) bool {
	switch d := d.(type) {
	case *wire.TransactionInfo: // the other steps use the queue of a session, and must not precede the Begin
		return d.Step == wire.Begin && l == c.queues.main
	case *wire.MessageAck:
		k := c.consumer(d.ConsumerID)
		return d.TransactionID == nil && (d.AckType != wire.AckStandard || k == nil || k.queuedAcks.Load() == 0)
	case *wire.ConsumerControl:
		return c.consumer(d.ConsumerID) != nil
	case *wire.MessagePull:
		return c.consumer(d.ConsumerID) != nil
	}
	return false
}

// blocking runs a broker call that may block.
func (c *connection) blocking(l *sessionQueue, call func()) { c.Turns.Blocking(&l.Line, call) }
