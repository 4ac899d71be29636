package mqtt

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"iter"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

// Retained messages are not stored in any queue of the client, so the broker cannot redeliver them.
// A persistent session therefore stores a note while the retained messages of a subscription are
// pending. If the client disconnects before it has acknowledged them, its next connection finds the
// note and receives them again. The note is committed before SUBACK, because the client does not
// repeat a confirmed SUBSCRIBE.

// pendingRetained tracks the retained messages of a subscription. It is guarded by connection.mu.
type pendingRetained struct {
	stored bool
	open   int // unfinished subscriptionStarts, and retained messages that await an acknowledgement
}

// oweRetained adds the note that retained messages are pending to a change.
func (c *connection) oweRetained(e *filterEdit, change *session.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.owed, e.sub.pendingRetained.stored = true, true
	e.sub.pendingRetained.open++
	change.Add = append(change.Add, session.RetainedNote(e.sub.filter))
}

// retainedDone records that a retained message was acknowledged or dropped. mu is held.
func (p *outbound) retainedDone() {
	if p.pendingRetained {
		p.pendingRetained = false
		p.sub.pendingRetained.open--
	}
}

// clearPendingRetained deletes the note once no retained message of the subscription is pending. s
// may be nil.
func (c *connection) clearPendingRetained(s *subscription) {
	if s == nil {
		return
	}
	c.mu.Lock()
	complete := s.pendingRetained.stored && s.pendingRetained.open == 0
	if complete {
		s.pendingRetained.stored = false
	}
	c.mu.Unlock()
	if complete {
		c.bc.Forget(c.clientID, []string{session.RetainedNote(s.filter)}, nil)
	}
}

// retainedChecksum identifies a retained message of a subscription in the notes of its QoS 2 exchange. It is never 0.
func retainedChecksum(s *subscription, m *message.Message) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q %q %d", s.filter, m.Destination.Name, m.Key(), m.Timestamp)
	return h.Sum64() | 1
}

// reserveRetained keeps the identifier of a retained message that awaits PUBREC, so that the client can detect the
// resend as a duplicate [MQTT-4.4.0-1]. It reports whether it did. Half of the identifiers stay free, because a
// resend may wait behind other messages.
func (w *window) reserveRetained(at position) bool {
	if at.Seq == 0 || w.retained[at.Seq] != nil || len(w.retained) >= maxSequentialID/2 {
		return false
	}
	w.retained[at.Seq] = &outbound{qos: 2, id: at.ID, pos: at, reserved: true, completed: true}
	w.addInFlight(w.retained[at.Seq])
	w.completed++
	return true
}

// cancelResend sends PUBREL for an entry of inFlight whose retained message is not resent after all. mu is held.
func (c *connection) cancelResend(p *outbound) {
	if p.reserved {
		c.mu.window.completed--
	}
	c.releaseRemoved(p.pos)
}

// maxRetainedBytes limits the retained messages that are queued in memory for a client. The rest
// stay in the store.
const maxRetainedBytes = 1 << 20

// A subscriptionStart is a subscription and the retained messages that it receives first.
type subscriptionStart struct {
	sub      *subscription
	retained iter.Seq2[broker.Retained, error] // nil if there are none
	renewed  bool                              // an earlier start may still be running
	owed     bool                              // the start counts in pendingRetained.open
	resumed  bool                              // an earlier connection may have sent the messages
}

// retained returns the retained messages for a subscription, or nil if there are none.
func (c *connection) retained(s *subscription) iter.Seq2[broker.Retained, error] {
	if s.group != "" { // shared subscriptions get no retained messages [MQTT-4.8.2]
		return nil
	}
	return c.bc.Retained(c.strategy.target(c.clientID, s.filter, 0, false).from)
}

// startDeliveries lets subscriptions deliver. Retained messages are sent in the background, because the
// client may have to acknowledge some before more can be sent. mu is held.
func (c *connection) startDeliveries(starts []subscriptionStart) {
	var deferred []*outbound
	for _, in := range starts {
		if s := in.sub; in.renewed || in.owed || in.retained != nil {
			c.enqueueStart(in)
		} else {
			deferred, s.starting, s.deferred = append(deferred, s.deferred...), false, nil
		}
	}
	slices.SortFunc(deferred, func(a, b *outbound) int { return cmp.Compare(a.delivery.ID, b.delivery.ID) })
	for _, p := range deferred {
		c.dispatch(p)
	}
	if len(c.mu.starts) > 0 && !c.mu.runningStarts {
		c.mu.runningStarts = true
		c.Work.Go(c.runStarts)
	}
}

// maxSeparateStarts is the number of waiting starts above which a subscription gets no second one. Each start holds
// the names of its topics, and a client that reads nothing can repeat its SUBSCRIBE without end.
const maxSeparateStarts = 16

// enqueueStart adds a start to the waiting ones. mu is held.
func (c *connection) enqueueStart(in subscriptionStart) {
	i := -1
	if len(c.mu.starts) >= maxSeparateStarts {
		c.mu.starts = slices.DeleteFunc(c.mu.starts, func(w subscriptionStart) bool { return w.sub.closed.Load() })
		i = slices.IndexFunc(c.mu.starts, func(w subscriptionStart) bool { return w.sub == in.sub })
	}
	if i < 0 {
		c.mu.starts = append(c.mu.starts, in)
		return
	}
	w := &c.mu.starts[i] // it has sent nothing yet, so its messages also follow this SUBSCRIBE [MQTT-3.8.4-3]
	if in.retained != nil {
		w.retained, w.renewed = in.retained, true
	}
	if w.owed && in.owed {
		in.sub.pendingRetained.open--
	}
	w.owed = w.owed || in.owed
}

// runStarts runs the waiting starts in order, until none is left.
func (c *connection) runStarts() {
	for {
		c.mu.Lock()
		if len(c.mu.starts) == 0 {
			for _, old := range c.mu.window.retained {
				if old.reserved && !c.Turns.Closed() { // the message is no longer retained, or its subscription has ended
					c.cancelResend(old)
				}
			}
			c.mu.starts, c.mu.runningStarts, c.mu.window.retained = nil, false, nil
			c.mu.Unlock()
			return
		}
		in := c.mu.starts[0]
		c.mu.starts[0], c.mu.starts = subscriptionStart{}, c.mu.starts[1:]
		c.mu.Unlock()
		c.startDelivery(in)
	}
}

// startDelivery sends the retained messages of a subscription, and then the messages that arrived
// since it started [MQTT-3.3.1-6].
func (c *connection) startDelivery(in subscriptionStart) {
	s := in.sub
	if in.renewed && in.retained != nil {
		c.mu.Lock()
		s.starting = true // otherwise a retained message could follow the message that replaces it
		c.mu.Unlock()
	}
	if err := c.sendAllRetained(in); isFailover(err) {
		c.endOnFailover(err)
		return
	} else if err != nil {
		c.opt.Logger.Warn("Cannot send retained messages to an MQTT client", "client", c.clientID, "filter", s.filter, "error", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dispatchDeferred(s)
}

// dispatchDeferred dispatches the messages that waited for the retained messages. mu is held.
func (c *connection) dispatchDeferred(s *subscription) {
	for _, p := range s.deferred {
		c.dispatch(p)
	}
	s.starting, s.deferred = false, nil
}

// sendAllRetained sends the retained messages of a subscription. It stops if the connection or the
// subscription ends.
func (c *connection) sendAllRetained(in subscriptionStart) error {
	s := in.sub
	if in.retained == nil {
		in.retained = func(func(broker.Retained, error) bool) {}
	}
	for m, err := range in.retained {
		if err != nil {
			return err
		}
		if m.Recent && s.live() || hidden(s.filter, c.strategy.name(m.Destination)) {
			continue
		}
		if !c.sendRetained(in, m.Message) {
			return nil
		}
	}
	if in.owed {
		c.mu.Lock()
		s.pendingRetained.open--
		c.mu.Unlock()
		c.clearPendingRetained(s)
	}
	return nil
}

// sendRetained sends a retained message, and waits first if maxRetainedBytes are already queued. It
// reports whether to continue.
func (c *connection) sendRetained(in subscriptionStart, m *message.Message) bool {
	s := in.sub
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.retainedBytes >= maxRetainedBytes && !c.Broken && !s.closed.Load() {
		c.Room.Wait()
	}
	if c.Broken || s.closed.Load() {
		return false
	}
	same := func(p *outbound) bool {
		return p.message.Key() == m.Key() && c.strategy.name(c.sourceOf(p)) == c.strategy.name(m.Destination)
	}
	if in.renewed || !slices.ContainsFunc(s.deferred, same) { // [MQTT-3.8.4-3]
		p := &outbound{sub: s, message: m, retained: true, qos: min(s.currentQoS, publishedQoS(m))}
		if c.persistent && publishedQoS(m) == 2 {
			p.checksum = retainedChecksum(s, m)
		}
		if old := c.mu.window.retained[p.checksum]; old != nil && in.resumed && !in.renewed {
			if delete(c.mu.window.retained, p.checksum); old.released {
				return true // [MQTT-4.3.3-6]
			}
			p.qos, p.pos, p.resent = 2, old.pos, true
		}
		c.mu.retainedBytes += m.Size()
		if p.qos > 0 && s.pendingRetained.stored {
			p.pendingRetained = true
			s.pendingRetained.open++
		}
		c.dispatch(p)
	}
	return true
}
