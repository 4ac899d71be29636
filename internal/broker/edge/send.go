package edge

import (
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
)

const (
	// lineWindow limits the bytes of the unanswered sends of one request queue, and limits.InFlightMemory those
	// of all connections. Beyond that, a request queue may have one unanswered send, which draws on the node's budget.
	lineWindow = 1 << 20
	// relayedCopies is the charge for such a send relative to its size. The master keeps a copy, and cannot refuse
	// those of any edge.
	relayedCopies = 4
	// smallSend is the size in bytes up to which such a send needs no free memory.
	smallSend = 8 << 10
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
func (c *line) send(q *request, m *message.Message, tx *transaction, done func(error)) error {
	if err := c.Usable("send"); err != nil {
		return err
	}
	if err := c.ec.e.host.CheckSize(m); err != nil {
		return err
	}
	ec, e := c.ec, c.ec.e
	m = broker.WithoutForgedSections(m) // after the relay's encoding, the master could not recognize them
	q.Message, q.done, q.bytes = m, done, m.Size()+sendOverhead
	isRequest := q.Sub == 0 && e.isRequest(m)
	isLarge := q.bytes > lineWindow // the protocol holds the memory of a large message only during this call
	waits := isLarge || tx != nil && tx.awaitsSend(m, isRequest)
	if isRequest {
		tx = nil // the master executes it at once, so the replay of the transaction must not repeat it
	}
	if tx != nil && tx.line != c {
		// The send moves to the transaction's request queue, where it would overtake the blocked
		// sends of this one. Only an empty window has space for lineWindow bytes.
		if err := c.awaitWindow(lineWindow); err != nil {
			return err
		}
		e.mu.Unlock()
	}
	if tx != nil {
		q.from, q.Line, q.Tx, q.inTx = tx.line, tx.line.number, tx.number, tx
	}
	if err := q.from.awaitWindow(q.bytes); err != nil {
		return err
	}
	ec.targeted = ec.targeted || q.Sub != 0
	hasEffect := isRequest || q.Value != nil // the value is a note
	stored := hasEffect || e.storesAll || mayBeStored(m)
	q.Flags |= relaywire.FlagIf(stored, relaywire.FlagTracked)
	if t := q.inTx; t != nil {
		if t.ended {
			e.mu.Unlock()
			return broker.Errorf(broker.KindNotFound, "send", "the transaction has already ended")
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
	case <-c.Ctx.Done():
	}
	e.mu.Lock()
	open := e.requests[q.Number] == q && q.started != nil
	if open {
		q.started = nil // the request may still take effect, and done reports its outcome
		if tx != nil {
			tx.failLocked(broker.ErrConnectionClosed) // the master expects the caller to handle a refusal
		}
	}
	e.mu.Unlock()
	if open {
		return nil
	}
	return <-started
}

// awaitsSend reports whether a send in the transaction must wait until the master has accepted it. Another connection
// may prepare an XA branch at any time, and a protocol may let a transaction continue without a message to a temporary
// destination. Only the caller can fail the transaction of a refused request to the broker.
func (t *transaction) awaitsSend(m *message.Message, isRequest bool) bool {
	return t.xid != nil || m.Destination.HasKind(message.TempQueue, message.TempTopic) || isRequest
}

// awaitWindow waits until the request queue may submit a send of n bytes. Unless it returns an
// error, it returns with Edge.mu held.
func (c *line) awaitWindow(n int) error {
	for {
		c.ec.e.mu.Lock()
		space := c.windowFull(n)
		if space == nil {
			return nil
		}
		c.ec.e.mu.Unlock()
		select {
		case <-space:
		case <-time.After(budget.LongestPoll): // another connection may have returned memory
		case <-c.Ctx.Done():
			return broker.ErrConnectionClosed
		}
	}
}

// windowFull returns nil if a send of n bytes fits into the windows. Otherwise it returns a channel
// that is closed at the next answer to a send of the request queue. Edge.mu is held.
func (c *line) windowFull(n int) <-chan struct{} {
	e := c.ec.e
	fits := c.sendBytes+n <= lineWindow && e.windowHas(n)
	affordable := n <= smallSend || e.excess == 0 || c.ec.account.Fits(relayedCopies*int64(n))
	passesAlone := c.sendBytes == 0 && (e.windowHas(n) || affordable)
	if fits || passesAlone {
		return nil
	}
	if c.space == nil {
		c.space = make(chan struct{})
	}
	return c.space
}

// windowHas reports whether n more bytes fit into the window of all connections. mu is held.
func (e *Edge) windowHas(n int) bool {
	return e.sendBytes+n <= int(e.host.Budget.Of(limits.InFlightMemory))
}

// isRequest reports whether a message is a request to the broker itself. Its confirmation promises
// its effect, even if the message is non-persistent.
func (e *Edge) isRequest(m *message.Message) bool {
	to := e.host.Dotted(m.Destination, func(message.Destination) bool { return false }) // only the master knows the stored names
	return e.host.ManagesJobs(to) || !m.ReplyTo.IsZero() && e.host.AnswersStatistics(to)
}

// mayBeStored reports whether the confirmation of a message may promise that it is in the log.
func mayBeStored(m *message.Message) bool {
	return m.Persistent || slices.ContainsFunc(m.Properties, func(p message.Property) bool {
		return p.Name == broker.PropRetain || strings.HasPrefix(p.Name, broker.PropScheduled)
	})
}

// noteAccepted lets later sends to d proceed without waiting. Edge.mu is held.
func (ec *connection) noteAccepted(d message.Destination) {
	if len(ec.accepting) >= maxAccepting {
		clear(ec.accepting)
	}
	put(&ec.accepting, maphash.Comparable(destinationSeed, d), struct{}{})
}

// sendAnswered records the outcome of a send. Edge.mu is held.
func (q *request) sendAnswered(a *answer) {
	switch {
	case a.err != nil:
		if relaywire.StopsAt(&q.ec.login, a.err) && !q.Has(relaywire.FlagAwaited) {
			q.ec.ended = true // the next master must not execute the later sends either
		}
		q.ec.outOfSpace = q.ec.outOfSpace || q.Producer.Forwarded && broker.KindOf(a.err) == broker.KindResourceLimit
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

func (c *line) Send(p broker.Producer, m *message.Message, tx broker.Tx, done func(error)) error {
	q := c.newRequest(relaywire.RequestSend, relaywire.FlagOrdered)
	q.Producer = p
	return c.send(q, m, transactionOf(tx), done)
}

func (c *line) SendTo(to broker.Subscription, m *message.Message, failed uint32, tx broker.Tx, done func(error)) error {
	es := to.(*subscription)
	if es.ec != c.ec {
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s is not a single queue or a durable subscription of this connection", es.spec.Destination)
	}
	q := c.newRequest(relaywire.RequestSend, relaywire.FlagOrdered)
	q.Sub, q.Args[0] = es.number, int64(failed)
	return c.send(q, m, transactionOf(tx), done)
}

func (c *line) SendOnce(owner, name string, m *message.Message, done func(error)) error {
	q := c.newRequest(relaywire.RequestSend, relaywire.FlagOrdered)
	q.Value = relaywire.Encode([2]string{owner, name})
	return c.send(q, m, nil, done)
}

// Stalled records nothing for the next master, because the protocol repeats the call.
func (c *line) Stalled(requests int) {
	c.ec.e.mu.Lock()
	defer c.ec.e.mu.Unlock()
	c.ec.report(relaywire.CallStalled, 0, requests)
}
