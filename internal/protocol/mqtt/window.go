package mqtt

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
)

// An outbound is a message that is being delivered to the client.
type outbound struct {
	sub             *subscription
	delivery        *broker.Delivery // nil for a retained message
	message         *message.Message // nil once the message is written
	retained        bool
	qos             byte
	id              uint16
	pos             position   // set if the subscription is stored and owns a range of identifiers
	preferredID     uint16     // preferred identifier for QoS 1, or 0; see preferredID
	local           bool       // the client published the message, and the subscription has No Local
	pinning         chan error // receives the outcome of broker.Delivery.Pin; nil: the message is not being pinned
	unrecorded      bool       // see recordSent; only the writer uses it after start
	firstSend       bool       // recordSent has stored the note, so the client has not seen the message before
	logged          bool       // the release is committed to the log, so a PUBREL may be sent
	pendingRetained bool       // see retained.go
	checksum        uint64     // identifies a retained QoS 2 message of a persistent session, or is 0; see retainedChecksum
	resent          bool       // an earlier connection has sent the retained message with the identifier in pos
	reserved        bool       // the entry of inFlight only keeps its identifier for a resent message
	released        bool       // PUBREC has arrived, so a PUBREL is due [MQTT-4.3.3-5]
	maybeQueued     bool       // an earlier connection released the message, but it may still be in its queue
	completed       bool       // PUBCOMP has arrived
}

// A window holds the QoS 1 and 2 messages that the client has not acknowledged. Its fields are
// guarded by connection.mu.
type window struct {
	limit       int                    // maximum number of messages in flight: the client's Receive Maximum
	lastID      uint16                 // last sequential identifier assigned
	inFlight    map[uint16]*outbound   // by packet identifier
	completed   int                    // entries of inFlight that only reserve their identifier, for a resend or until their note is deleted
	waiting     []*outbound            // messages that wait for space in the window, in order
	shared      []*outbound            // like waiting, for shared subscriptions; sent first
	stalled     []*outbound            // like waiting; the first needs an identifier that is still in use
	sent        map[uint16]position    // messages that earlier connections sent, until their PUBREC
	unrecorded  []*outbound            // see recordSent
	released    map[position]*outbound // messages that earlier connections released, which may still be in their queues
	maybeQueued int                    // number of entries of released with maybeQueued set
	retained    map[uint64]*outbound   // unfinished exchanges of retained messages, by checksum, until the session has resumed

	// The client of a restored session may hold any identifier from an exchange that the cluster has forgotten, and
	// would drop a message with it. vacated has those that this connection has used. It is nil for other sessions.
	vacated map[uint16]bool

	// See flow.go.
	yielded []*subscription
	timer   *time.Timer
}

func (w *window) full() bool {
	return len(w.inFlight)-w.completed >= w.limit || len(w.inFlight) >= maxSequentialID
}

// admit passes waiting messages to the writer until the window is full. A message whose identifier
// is still in use delays its own subscription and all later QoS 2 messages. mu is held.
func (c *connection) admit() {
	w := &c.mu.window
	for len(w.stalled) > 0 && !w.full() && w.assignID(w.stalled[0]) {
		w.stalled[0].sub.stalled--
		c.start(pop(&w.stalled))
	}
	for len(w.shared) > 0 && !w.full() && w.assignID(w.shared[0]) {
		c.start(pop(&w.shared))
	}
	for len(w.waiting) > 0 && !w.full() {
		if p := pop(&w.waiting); !w.stalls(p) && w.assignID(p) {
			c.start(p)
		} else {
			p.sub.stalled++
			w.stalled = append(w.stalled, p)
		}
	}
}

func (w *window) stalls(p *outbound) bool {
	return p.sub.stalled > 0 || p.qos == 2 && len(w.stalled) > 0
}

// pop removes and returns the first message of a list.
func pop(list *[]*outbound) *outbound {
	p := (*list)[0]
	(*list)[0] = nil
	if *list = (*list)[1:]; len(*list) == 0 {
		*list = nil
	}
	return p
}

// start passes a message that has its packet identifier to the writer. A QoS 2 message must not
// expire once it is sent [MQTT-4.3.3-7], so start pins it, which exempts it from expiry. If it
// expired, the client would keep the identifier and drop the next message with that identifier as a
// duplicate. mu is held.
func (c *connection) start(p *outbound) {
	if p.qos == 2 && p.pos.Queue != 0 && p.message.Expiration != 0 && !c.expired(p) {
		outcome := make(chan error, 1)
		p.pinning = outcome
		p.delivery.Pin(func(err error) { outcome <- err })
	}
	if p.qos == 2 && c.persistent && p.pos == (position{}) { // the client keeps a sequential identifier until PUBREL, too
		p.pos, p.unrecorded = position{Seq: p.checksum, ID: p.id}, true
		if vacated := c.mu.window.vacated; vacated != nil && !vacated[p.id] { // handleAck ignores the PUBCOMP, which precedes the PUBREC
			vacated[p.id] = true
			c.add(item{ack: wire.TypePubrel, id: p.id})
		}
	}
	if p.unrecorded {
		c.mu.window.unrecorded = append(c.mu.window.unrecorded, p)
	}
	c.add(item{outbound: p})
}

// expired reports whether a message has expired and is not exempt from expiry [MQTT-3.3.2-5].
func (c *connection) expired(p *outbound) bool {
	end := p.message.Expiration
	return end != 0 && p.pinning == nil && (p.delivery == nil || !p.delivery.Pinned) && c.opt.Now().UnixMilli() >= end
}

// assignID assigns a packet identifier to a message. It reports false if the message needs an
// identifier that is still in use.
func (w *window) assignID(p *outbound) bool {
	switch {
	case p.resent: // it replaces the reserved entry
		p.id = p.pos.ID
		w.completed--
	case p.qos == 2 && p.pos != (position{}):
		if w.inFlight[p.pos.ID] != nil {
			return false
		}
		p.id = p.pos.ID
	case p.preferredID != 0 && w.inFlight[p.preferredID] == nil:
		p.id = p.preferredID
	default:
		for w.lastID = w.lastID%maxSequentialID + 1; w.inFlight[w.lastID] != nil; w.lastID = w.lastID%maxSequentialID + 1 {
		}
		p.id = w.lastID
	}
	w.addInFlight(p)
	return true
}

func (w *window) addInFlight(p *outbound) {
	if w.inFlight == nil {
		w.inFlight = make(map[uint16]*outbound)
	}
	w.inFlight[p.id] = p
}

// Deliver queues a message for the writer. It does not block.
func (c *connection) Deliver(d *broker.Delivery) {
	s := d.Sub.Value().(*subscription)
	p := &outbound{sub: s, delivery: d, message: d.Message}
	c.mu.Lock()
	defer c.mu.Unlock()
	queue, seq := d.Number()
	s.source, s.highestSeq = d.Sub, max(s.highestSeq, seq)
	p.pos, p.local = s.positionOf(queue, seq), s.omitsOwn && c.published(d.Message)
	if !p.local {
		p.qos = min(s.maxQoS(queue, seq), publishedQoS(d.Message))
	}
	if p.qos == 1 {
		p.preferredID = preferredID(d)
	}
	switch {
	case c.Broken || s.closed.Load() || s.replaced:
		d.Written() // the message will never be written; release it from the connection's delivery budget
	case s.starting:
		p.suspend()
		s.deferred = append(s.deferred, p)
	default:
		c.dispatch(p)
	}
}

// dispatch passes a message to the writer, or queues it until the window has space. mu is held.
func (c *connection) dispatch(p *outbound) {
	w, s := &c.mu.window, p.sub
	if old := w.released[p.pos]; old != nil {
		c.Work.Go(func() {
			if c.skip(p, broker.Outcome{}); !c.Turns.Closed() { // after the connection has closed, the message may be back in its queue
				c.markDequeued(old)
			}
		})
		return
	}
	if s.overlap != nil && p.delivery != nil && c.overlaps(p) {
		return
	}
	if p.qos == 2 && p.pos.Queue != 0 {
		p.pos.ID = w.idFor(p.pos)
		at, ok := w.sent[p.pos.ID]
		if p.unrecorded = at != p.pos; ok && p.unrecorded {
			c.releaseRemoved(at)
		} else if !ok && w.vacated != nil && !w.vacated[p.pos.ID] && w.inFlight[p.pos.ID] == nil {
			c.releaseRemoved(position{ID: p.pos.ID}) // p waits for the PUBCOMP
		}
		if w.vacated != nil {
			w.vacated[p.pos.ID] = true
		}
	}
	c.markOvertaken(p)
	switch {
	case p.qos == 0:
		c.add(item{outbound: p})
	case !w.full() && !w.stalls(p) && w.assignID(p): // p overtakes nothing, because no message waits while the window has space
		c.start(p)
	case s.group != "":
		p.suspend()
		w.shared = append(w.shared, p)
		c.yieldLater()
	default:
		p.suspend()
		w.waiting = append(w.waiting, p)
		c.admit()
	}
}

// publishedQoS returns the QoS with which a message was published. A message from another protocol
// has QoS 2 if it is persistent, and QoS 1 otherwise.
func publishedQoS(m *message.Message) byte {
	if v, ok := m.Property(qosProperty); ok {
		if n, ok := v.(int32); ok && n >= 0 && n <= 2 {
			return byte(n)
		}
	}
	if m.Persistent {
		return 2
	}
	return 1
}

// handleAck handles a PUBACK, PUBREC or PUBCOMP.
func (c *connection) handleAck(a *wire.Ack) {
	c.mu.Lock()
	p := c.mu.window.inFlight[a.ID]
	if p != nil && a.Kind == wire.TypePubrec && c.mu.window.sent[a.ID] == p.pos {
		delete(c.mu.window.sent, a.ID)
	}
	switch {
	case a.Kind == wire.TypePubrec && (p == nil || p.released):
		_, resends := c.mu.window.sent[a.ID]
		if !a.Code.Failed() && (p == nil && !resends || p != nil && p.logged) { // otherwise a PUBREL or the resend is still pending
			c.add(item{ack: wire.TypePubrel, id: a.ID})
		}
		c.mu.Unlock()
		return
	case p == nil || p.completed || (a.Kind == wire.TypePuback) != (p.qos == 1) || a.Kind == wire.TypePubcomp && !p.logged:
		c.mu.Unlock() // the acknowledgement belongs to an earlier connection
		return
	case a.Kind == wire.TypePubrec && !a.Code.Failed(): // a failure code ends the exchange [MQTT-4.3.3-4]
		p.released = true
		c.mu.Unlock()
		c.sendRelease(p)
		c.mu.Lock()
		p.retainedDone()
		c.mu.Unlock()
		c.clearPendingRetained(p.sub)
		return
	}
	if p.completed = p.released && p.pos != (position{}); p.completed {
		c.mu.window.completed++
	} else {
		delete(c.mu.window.inFlight, a.ID)
	}
	p.retainedDone()
	c.advance()
	maybeQueued, hasNote := p.maybeQueued, p.sub != nil && p.sub.pendingRetained.stored
	c.mu.Unlock()
	if hasNote {
		c.clearPendingRetained(p.sub)
	}
	switch {
	case !p.released && a.Code.Failed():
		p.settleAs(broker.Outcome{Result: broker.Poisoned, Cause: fmt.Sprintf("an MQTT client refused the message with reason code %#x", byte(a.Code))}, nil)
		c.forgetSent(p)
	case !p.released:
		p.settle(nil)
	case p.pos != (position{}) && !maybeQueued:
		c.finishExchange(p)
	}
}

// finishExchange deletes the note of a completed exchange, and then frees its identifier. While the
// note is in the log, the next master would repeat the PUBREL, and the client would apply it to a
// later message with the same identifier.
func (c *connection) finishExchange(p *outbound) {
	c.bc.Forget(c.clientID, []string{p.pos.SentNote(), p.pos.ReleasedNote()}, func(err error) {
		if err != nil {
			c.Close(err)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.mu.window.inFlight, p.id)
		c.mu.window.completed--
		c.advance()
	})
}

// markOvertaken calls markDequeued for each released QoS 2 message that must have left its queue,
// given that p is being delivered. That is the case if p is a later message of the same queue, or
// if p belongs to another queue that now uses the range of identifiers. mu is held.
func (c *connection) markOvertaken(p *outbound) {
	if c.mu.window.maybeQueued == 0 || p.pos.Queue == 0 {
		return
	}
	for at, old := range c.mu.window.released {
		if old.maybeQueued && (at.Queue == p.pos.Queue && at.Seq < p.pos.Seq || at.ID == p.pos.ID) {
			c.Work.Go(func() { c.markDequeued(old) })
		}
	}
}

// findRemoved ends the exchanges of earlier connections whose messages have left their queues. subs are
// all subscriptions of the session.
func (c *connection) findRemoved(subs []*subscription) error {
	w := &c.mu.window
	c.mu.Lock()
	removed := slices.AppendSeq(slices.Collect(maps.Keys(w.released)), maps.Values(w.sent))
	c.mu.Unlock()
	for _, s := range subs {
		if s.sub == nil {
			removed = slices.DeleteFunc(removed, s.mayHold)
		} else if slices.ContainsFunc(removed, s.mayHold) {
			queue, first, _, err := s.sub.Prefetched()
			if err != nil {
				return err
			}
			removed = slices.DeleteFunc(removed, func(at position) bool { return at.Queue == queue && first != 0 && at.Seq >= first })
		}
	}
	slices.SortFunc(removed, func(a, b position) int { return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Seq, b.Seq)) })
	for _, at := range removed {
		c.mu.Lock()
		p := w.released[at]
		if w.sent[at.ID] == at {
			c.releaseRemoved(at)
		}
		if c.mu.Unlock(); p != nil {
			c.markDequeued(p)
		}
	}
	return nil
}

// recordSent stores the identifiers of the QoS 2 messages in the writer's queue before the first one is
// written. The client keeps an identifier until PUBREL, even if its message is purged, and would drop the
// next message with that identifier as a duplicate. The writer calls recordSent.
func (c *connection) recordSent() error {
	var change session.Change
	c.mu.Lock()
	for _, p := range c.mu.window.unrecorded {
		if p.unrecorded, p.firstSend = false, true; !p.sub.closed.Load() {
			change.Add = append(change.Add, p.pos.SentNote())
		}
	}
	c.mu.window.unrecorded = nil
	c.mu.Unlock()
	_, err := c.commit(change, false)
	return err
}

// forgetSent undoes recordSent for a message that the client does not hold.
func (c *connection) forgetSent(p *outbound) {
	if p.qos == 2 && p.pos != (position{}) {
		c.bc.Forget(c.clientID, []string{p.pos.SentNote()}, nil)
	}
}

// releaseRemoved sends PUBREL for a message that is not sent again. mu is held.
func (c *connection) releaseRemoved(at position) *outbound {
	p := &outbound{qos: 2, id: at.ID, pos: at, released: true, logged: true}
	delete(c.mu.window.sent, at.ID)
	c.mu.window.addInFlight(p)
	c.add(item{ack: wire.TypePubrel, id: p.id})
	return p
}

// markDequeued records that a released message has left its queue, and deletes its note if PUBCOMP
// has arrived. The note must stay while the message may be queued, or the next connection would
// send the message again.
func (c *connection) markDequeued(p *outbound) {
	c.mu.Lock()
	forget := p.maybeQueued && p.completed
	if p.maybeQueued {
		p.maybeQueued = false
		c.mu.window.maybeQueued--
	}
	c.mu.Unlock()
	if forget {
		c.finishExchange(p)
	}
}

// resumeExchanges sends the PUBREL packets that the client may not have received, in their original
// order [MQTT-4.4.0-1]. mu is held.
func (c *connection) resumeExchanges(s *session.Session) {
	w := &c.mu.window
	w.sent, w.released, w.retained = map[uint16]position{}, map[position]*outbound{}, map[uint64]*outbound{}
	if s.Restored {
		w.vacated = map[uint16]bool{}
	}
	for _, at := range s.Sent {
		if at.Queue != 0 {
			w.sent[at.ID] = at
		} else if s.Restored || !w.reserveRetained(at) { // the message is sent again under a new identifier
			c.releaseRemoved(at)
		}
	}
	for _, at := range s.Released {
		if p := c.releaseRemoved(at); at.Queue != 0 {
			w.released[at], p.maybeQueued = p, true
			w.maybeQueued++
		} else if at.Seq != 0 && !s.Restored && w.retained[at.Seq] == nil {
			w.retained[at.Seq] = p
		}
	}
}

// sendRelease sends PUBREL once the log guarantees that the message will not be redelivered. It
// stores a note, because the next master may have to repeat the PUBREL.
func (c *connection) sendRelease(p *outbound) {
	release := func(err error) {
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			p.logged = true
			c.add(item{ack: wire.TypePubrel, id: p.id})
		}
	}
	if p.pos == (position{}) || !c.stored() {
		p.settle(release)
		return
	}
	if p.delivery != nil {
		p.settleAs(broker.Outcome{Note: p.pos.ReleasedNote()}, release)
	} else if err := c.bc.Note(c.clientID, p.pos.ReleasedNote(), release); err != nil {
		c.endOnFailover(err)
	}
}

// settle acknowledges the message to the broker.
func (p *outbound) settle(done func(error)) { p.settleAs(broker.Outcome{}, done) }

// settleAs reports the outcome of a message to the broker.
func (p *outbound) settleAs(outcome broker.Outcome, done func(error)) {
	if p.delivery == nil {
		if done != nil {
			done(nil)
		}
		return
	}
	p.sub.calls.Lock()
	defer p.sub.calls.Unlock()
	p.delivery.Sub.Settle(p.delivery.ID, p.delivery.ID, outcome, nil, done)
}

// drop removes a message that will not be written from the window.
func (c *connection) drop(p *outbound) {
	c.mu.Lock()
	if holder := c.mu.window.inFlight[p.pos.ID]; p.resent && holder != nil && (holder.reserved || holder == p && !p.released) {
		c.cancelResend(holder)
	} else if c.mu.window.inFlight[p.id] == p {
		delete(c.mu.window.inFlight, p.id)
		c.advance()
	}
	if p.delivery == nil {
		c.releaseRetainedBytes(p)
	}
	p.retainedDone()
	c.mu.Unlock()
	c.clearPendingRetained(p.sub)
	if p.firstSend {
		c.forgetSent(p)
	}
	if p.delivery != nil {
		p.delivery.Written()
	}
}

// skip drops a message and reports the outcome to the broker.
func (c *connection) skip(p *outbound, outcome broker.Outcome) {
	c.drop(p)
	p.settleAs(outcome, nil)
}

// releaseRetainedBytes frees the share of maxRetainedBytes that a retained message used. mu is
// held.
func (c *connection) releaseRetainedBytes(p *outbound) {
	c.mu.retainedBytes -= p.message.Size()
	c.Room.Broadcast()
}
