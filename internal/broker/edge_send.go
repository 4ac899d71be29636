package broker

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
)

const (
	// lineWindow limits the bytes of the unanswered sends of one request queue, and limits.InFlightMemory those
	// of all connections. A request queue may always have one unanswered send.
	lineWindow = 1 << 20
	// sendOverhead is the memory of an unanswered send, excluding the message.
	sendOverhead = 400
	// maxAccepting limits the destinations that a connection remembers as accepting its messages.
	maxAccepting = 4096
)

var destinationSeed = maphash.MakeSeed()

// send implements Send and its variants on an edge.
//
// The first send to a destination waits until the master has accepted or refused it, so a refusal
// for the usual reasons is returned as it is on the master. Later sends do not wait, and their
// refusal is passed to done. Such a refusal also makes the transaction fail.
func (c *edgeLine) send(q *edgeRequest, m *message.Message, tx *Tx, done func(error)) error {
	if err := c.usable("send"); err != nil {
		return err
	}
	if err := c.r.checkSize(m); err != nil {
		return err
	}
	ec, e := c.ec, c.ec.e
	q.Message, q.done, q.bytes = m, done, m.Size()+sendOverhead
	// Another connection may prepare an XA branch at any time, and a protocol may let a transaction
	// continue without a message to a temporary destination. The protocol holds the memory of a large
	// message only during this call. Only the caller can fail the transaction of a refused request.
	request := q.Sub == 0 && c.r.isRequest(m)
	waits := q.bytes > lineWindow || tx != nil && (tx.xid != nil || hasKind(m.Destination, message.TempQueue, message.TempTopic) || request)
	if request {
		tx = nil // the master executes it at once, so the replay of the transaction must not repeat it
	}
	if tx != nil && edgeTxOf(tx).line != c {
		// The send moves to the transaction's request queue, where it would overtake the blocked
		// sends of this one. Only an empty window has space for lineWindow bytes.
		if err := c.awaitWindow(lineWindow); err != nil {
			return err
		}
		e.mu.Unlock()
	}
	if tx != nil {
		t := edgeTxOf(tx)
		q.from, q.Line, q.Tx, q.inTx = t.line, t.line.number, t.number, t
	}
	if err := q.from.awaitWindow(q.bytes); err != nil {
		return err
	}
	ec.targeted = ec.targeted || q.Sub != 0
	q.Flags |= flagIf(q.Producer.NoReply && ec.isWorker(), relaywire.FlagWorker)
	stored := request || e.storesAll || mayBeStored(m) || q.Value != nil
	q.Flags |= flagIf(stored, relaywire.FlagTracked)
	if t := q.inTx; t != nil {
		if t.ended {
			e.mu.Unlock()
			return errorf(KindNotFound, "send", "the transaction has already ended")
		}
		t.tracked, t.hasSends, t.hasNew = t.tracked || stored, true, t.hasNew || q.Producer.New
	}
	if _, known := ec.accepting[maphash.Comparable(destinationSeed, m.Destination)]; known && !waits {
		e.submit(q)
		return nil
	}
	started := q.await()
	e.submit(q)
	select {
	case err := <-started:
		return err
	case <-c.ctx.Done():
	}
	e.mu.Lock()
	open := e.requests[q.Number] == q && q.started != nil
	if open {
		q.started = nil // the request may still take effect, and done reports its outcome
		if tx != nil {
			edgeTxOf(tx).failLocked(errConnectionClosed) // the master expects the caller to handle a refusal
		}
	}
	e.mu.Unlock()
	if open {
		return nil
	}
	return <-started
}

// isWorker is localConn.isWorker for the next master, which may see none of the consumers. Edge.mu is held.
func (ec *edgeConn) isWorker() bool {
	for _, s := range ec.subs {
		if ec.worker = ec.worker || s.sub.takesWork(); ec.worker {
			break
		}
	}
	return ec.worker
}

// awaitWindow waits until the request queue may submit a send of n bytes. Unless it returns an
// error, it returns with Edge.mu held.
func (c *edgeLine) awaitWindow(n int) error {
	for {
		c.ec.e.mu.Lock()
		space := c.windowFull(n)
		if space == nil {
			return nil
		}
		c.ec.e.mu.Unlock()
		select {
		case <-space:
		case <-c.ctx.Done():
			return errConnectionClosed
		}
	}
}

// windowFull returns nil if a send of n bytes fits into the windows. Otherwise it returns a channel
// that is closed at the next answer to a send of the request queue. Edge.mu is held.
func (c *edgeLine) windowFull(n int) <-chan struct{} {
	if c.sendBytes == 0 || c.sendBytes+n <= lineWindow && c.ec.e.sendBytes+n <= int(c.r.share(limits.InFlightMemory)) {
		return nil
	}
	if c.space == nil {
		c.space = make(chan struct{})
	}
	return c.space
}

// isRequest reports whether a message is a request to the broker itself. Its confirmation promises
// its effect, even if the message is non-persistent.
func (r *master) isRequest(m *message.Message) bool {
	to := r.dotted(m.Destination)
	return r.managesJobs(to) || !m.ReplyTo.IsZero() && r.answersStatistics(to)
}

// mayBeStored reports whether the confirmation of a message may promise that it is in the log.
func mayBeStored(m *message.Message) bool {
	return m.Persistent || slices.ContainsFunc(m.Properties, func(p message.Property) bool {
		return p.Name == propRetain || strings.HasPrefix(p.Name, propScheduled)
	})
}

// noteAccepted lets later sends to d proceed without waiting. Edge.mu is held.
func (ec *edgeConn) noteAccepted(d message.Destination) {
	if len(ec.accepting) >= maxAccepting {
		clear(ec.accepting)
	}
	put(&ec.accepting, maphash.Comparable(destinationSeed, d), struct{}{})
}

// sendAnswered records the outcome of a send. Edge.mu is held.
func (q *edgeRequest) sendAnswered(a *answer) {
	switch {
	case a.err != nil:
		if stopsAt(&q.ec.login, a.err) && !q.Has(relaywire.FlagAwaited) {
			q.ec.ended = true // the next master must not execute the later sends either
		}
		q.ec.outOfSpace = q.ec.outOfSpace || q.Producer.Forwarded && KindOf(a.err) == KindResourceLimit
		delete(q.ec.accepting, maphash.Comparable(destinationSeed, q.Message.Destination))
	case q.inTx != nil:
		q.inTx.record(q)
		fallthrough
	default:
		if q.started != nil {
			q.ec.noteAccepted(q.Message.Destination)
		}
	}
}

func (c *edgeLine) SendFrom(p Producer, m *message.Message, tx *Tx, done func(error)) error {
	q := c.newRequest(relaywire.RequestSend, relaywire.FlagOrdered)
	q.Producer = relaywire.Producer(p)
	return c.send(q, m, tx, done)
}

func (c *edgeLine) SendTo(to *Subscription, m *message.Message, failed uint32, tx *Tx, done func(error)) error {
	if to.Conn().connBase != c.connBase {
		return errorf(KindInvalidDestination, "send", "%s is not a single queue or a durable subscription of this connection", to.spec.Destination)
	}
	q := c.newRequest(relaywire.RequestSend, relaywire.FlagOrdered)
	q.Sub, q.Args[0] = to.number, int64(failed)
	return c.send(q, m, tx, done)
}

func (c *edgeLine) SendOnce(owner, name string, m *message.Message, done func(error)) error {
	q := c.newRequest(relaywire.RequestSend, relaywire.FlagOrdered)
	q.Value = relaywire.Encode([2]string{owner, name})
	return c.send(q, m, nil, done)
}
