package mqtt

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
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
	logged          bool       // the release is committed to the log, so a PUBREL may be sent
	pendingRetained bool       // see retained_pending.go
	released        bool       // PUBREC has arrived, so a PUBREL is due [MQTT-4.3.3-5]
	maybeQueued     bool       // an earlier connection released the message, but it may still be in its queue
	completed       bool       // PUBCOMP has arrived
}

// sentNote is the prefix of the note of an outbound QoS 2 message that the client has received.
const sentNote = "out "

// note returns the session note that is kept from PUBREC until the exchange is complete.
func (p *outbound) note() string {
	return fmt.Sprintf(sentNote+"%d %d %d", p.pos.queue, p.pos.seq, p.pos.id)
}

// parseSentNote returns the released message that a note describes, or nil for any other kind of
// note.
func parseSentNote(note string) *outbound {
	p := &outbound{qos: 2, released: true, logged: true}
	if _, err := fmt.Sscanf(note, sentNote+"%d %d %d", &p.pos.queue, &p.pos.seq, &p.pos.id); err != nil {
		return nil
	}
	p.id = p.pos.id
	return p
}

// A window holds the QoS 1 and 2 messages that the client has not acknowledged. Its fields are
// guarded by connection.mu.
type window struct {
	limit       int                    // maximum number of messages in flight: the client's Receive Maximum
	lastID      uint16                 // last sequential identifier assigned
	inFlight    map[uint16]*outbound   // by packet identifier
	completed   int                    // entries of inFlight that only reserve their identifier until their note is deleted
	waiting     []*outbound            // messages that wait for space in the window, in order
	shared      []*outbound            // like waiting, for shared subscriptions; sent first
	stalled     []*subscription        // subscriptions whose next message waits for its identifier
	released    map[position]*outbound // messages that earlier connections released, which may still be in their queues
	maybeQueued int                    // number of entries of released with maybeQueued set

	// See flow.go.
	yielded []*subscription
	timer   *time.Timer
}

func (w *window) full() bool {
	return len(w.inFlight)-w.completed >= w.limit || len(w.inFlight) >= maxSequentialID
}

// admit passes waiting messages to the writer until the window is full. A message whose identifier
// is still in use delays only its own subscription. mu is held.
func (c *connection) admit() {
	w := &c.mu.window
	w.stalled = slices.DeleteFunc(w.stalled, func(s *subscription) bool {
		for len(s.stalled) > 0 && !w.full() && w.assignID(s.stalled[0]) {
			c.start(pop(&s.stalled))
		}
		return len(s.stalled) == 0
	})
	for len(w.shared) > 0 && !w.full() && w.assignID(w.shared[0]) {
		c.start(pop(&w.shared))
	}
	for len(w.waiting) > 0 && !w.full() {
		p := pop(&w.waiting)
		s := p.sub
		if len(s.stalled) == 0 {
			if w.assignID(p) {
				c.start(p)
				continue
			}
			w.stalled = append(w.stalled, s)
		}
		s.stalled = append(s.stalled, p)
	}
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
	if p.qos == 2 && p.pos.queue != 0 && p.message.Expiration != 0 && !c.expired(p) {
		outcome := make(chan error, 1)
		p.pinning = outcome
		p.delivery.Pin(func(err error) { outcome <- err })
	}
	c.add(item{outbound: p})
}

// expired reports whether a message has expired and is not exempt from expiry [MQTT-3.3.2-5].
func (c *connection) expired(p *outbound) bool {
	end := p.message.Expiration
	return end != 0 && p.pinning == nil && (p.delivery == nil || !p.delivery.Pinned()) && c.opt.Now().UnixMilli() >= end
}

// assignID assigns a packet identifier to a message. It reports false if the message needs an
// identifier that is still in use.
func (w *window) assignID(p *outbound) bool {
	switch {
	case p.qos == 2 && p.pos != (position{}):
		if w.inFlight[p.pos.id] != nil {
			return false
		}
		p.id = p.pos.id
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
	c.markOvertaken(p)
	switch {
	case p.qos == 0:
		c.add(item{outbound: p})
	case !w.full() && len(s.stalled) == 0 && w.assignID(p): // p overtakes nothing, because no message waits while the window has space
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
	switch {
	case a.Kind == wire.TypePubrec && (p == nil || p.released):
		if !a.Code.Failed() && (p == nil || p.logged) { // otherwise the first PUBREL is still pending
			c.add(item{ack: wire.TypePubrel, id: a.ID})
		}
		c.mu.Unlock()
		return
	case p == nil || p.completed || (a.Kind == wire.TypePuback) != (p.qos == 1) || a.Kind == wire.TypePubcomp && !p.logged:
		c.mu.Unlock() // the acknowledgement belongs to an earlier connection
		return
	case a.Kind == wire.TypePubrec && !a.Code.Failed(): // a failure code ends the exchange [MQTT-4.3.3-4]
		p.released = true
		if c.persistent && p.pos == (position{}) {
			p.pos.id = p.id // store the identifier, because the client keeps it reserved until this or a later master sends the PUBREL
		}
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
	maybeQueued := p.maybeQueued
	c.mu.Unlock()
	c.clearPendingRetained(p.sub)
	switch {
	case !p.released && a.Code.Failed():
		p.settleAs(broker.Outcome{Result: broker.Poisoned, Cause: fmt.Sprintf("an MQTT client refused the message with reason code %#x", byte(a.Code))}, nil)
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
	c.bc.Forget(c.clientID, []string{p.note()}, func(err error) {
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
	if c.mu.window.maybeQueued == 0 || p.pos.queue == 0 {
		return
	}
	for at, old := range c.mu.window.released {
		if old.maybeQueued && (at.queue == p.pos.queue && at.seq < p.pos.seq || at.id == p.pos.id) {
			c.Work.Go(func() { c.markDequeued(old) })
		}
	}
}

// markRemoved calls markDequeued for each QoS 2 message that an earlier connection released and
// that is no longer in the subscription's queue.
func (c *connection) markRemoved(s *subscription) error {
	var released []*outbound
	c.mu.Lock()
	for at, p := range c.mu.window.released {
		if p.maybeQueued && s.mayHold(at) {
			released = append(released, p)
		}
	}
	c.mu.Unlock()
	if len(released) == 0 {
		return nil
	}
	queue, first, _, err := s.sub.Prefetched()
	for _, p := range released {
		if err == nil && (p.pos.queue != queue || first == 0 || p.pos.seq < first) {
			c.markDequeued(p)
		}
	}
	return err
}

// markOrphaned calls markDequeued for each released QoS 2 message whose subscription has ended. subs
// are the subscriptions of the session, including those that the broker has refused to resume.
func (c *connection) markOrphaned(subs []*subscription) {
	c.mu.Lock()
	released := slices.Collect(maps.Values(c.mu.window.released))
	c.mu.Unlock()
	for _, p := range released {
		if !slices.ContainsFunc(subs, func(s *subscription) bool { return s.mayHold(p.pos) }) {
			c.markDequeued(p)
		}
	}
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

// repeatReleases sends the PUBREL packets that the client may not have received, in their original
// order [MQTT-4.4.0-1]. notes is in log order.
func (c *connection) repeatReleases(notes []string) {
	notes = slices.DeleteFunc(slices.Clone(notes), func(n string) bool { return !strings.HasPrefix(n, sentNote) })
	var obsolete []string
	c.mu.Lock()
	w := &c.mu.window
	for _, n := range notes {
		p := parseSentNote(n)
		if p == nil {
			continue
		}
		if old := w.inFlight[p.id]; old == nil {
			c.add(item{ack: wire.TypePubrel, id: p.id})
		} else { // two notes share the identifier, because an earlier version of the broker reused it
			obsolete = append(obsolete, old.note())
		}
		w.addInFlight(p)
		if p.pos.queue != 0 {
			if w.released == nil {
				w.released = make(map[position]*outbound)
			}
			w.released[p.pos], p.maybeQueued = p, true
			w.maybeQueued++
		}
	}
	c.mu.Unlock()
	if len(obsolete) > 0 {
		c.bc.Forget(c.clientID, obsolete, nil)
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
	if p.pos == (position{}) {
		p.settle(release)
		return
	}
	noted := release
	if p.delivery != nil {
		noted = nil // PUBREL must also wait until the message has left its queue
	}
	if err := c.bc.Note(c.clientID, p.note(), noted); err != nil {
		c.endOnFailover(err)
	} else if p.delivery != nil {
		p.settle(release)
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
	if c.mu.window.inFlight[p.id] == p {
		delete(c.mu.window.inFlight, p.id)
		c.advance()
	}
	if p.delivery == nil {
		c.releaseRetainedBytes(p)
	}
	p.retainedDone()
	c.mu.Unlock()
	c.clearPendingRetained(p.sub)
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
