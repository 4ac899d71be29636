package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

// A parcel is a message on its way to the client.
type parcel struct {
	sub      *subscription
	delivery *broker.Delivery // nil for a retained one
	message  *message.Message // nil once it is written
	retained bool
	qos      byte
	id       uint16
	at       number     // in a stored subscription that has a range of identifiers
	prefers  uint16     // identifier for QoS 1, see preferredID; 0: none
	local    bool       // the client has published it, and the subscription has No Local
	pinning  chan error // receives the outcome of broker.Delivery.Pin; nil: the message is not being pinned
	logged   bool       // the log has its release, so a PUBREL may be sent
	owed     bool       // see owed.go
	released bool       // the client has it, and is to hear that we know [MQTT-4.3.3-5]
	stays    bool       // it was released by an earlier connection, and may not have left its queue
	through  bool       // … and the client has heard
}

// sentNote begins the note of a message that the client has with QoS 2.
const sentNote = "out "

// note is what is noted of a parcel while the client is not known to have heard that it is released.
func (p *parcel) note() string {
	return fmt.Sprintf(sentNote+"%d %d %d", p.at.queue, p.at.seq, p.at.id)
}

// releasedBefore returns the parcel that a note stands for, nil if it is another one.
func releasedBefore(note string) *parcel {
	p := &parcel{qos: 2, released: true, logged: true}
	if _, err := fmt.Sscanf(note, sentNote+"%d %d %d", &p.at.queue, &p.at.seq, &p.at.id); err != nil {
		return nil
	}
	p.id = p.at.id
	return p
}

// A window has the messages with QoS 1 or 2 that the client has not acknowledged. Its fields are guarded by conversation.mu.
type window struct {
	limit     int                // of parcels in flight: the client's Receive Maximum
	last      uint16             // identifier that was given in turn
	flying    map[uint16]*parcel // by identifier
	completed int                // parcels of flying that only reserve their identifier until the log has forgotten them
	waiting   []*parcel          // for a place, in order
	shared    []*parcel          // likewise, of shared subscriptions; they go first
	stalled   []*subscription    // whose next message waits for its identifier
	had       map[number]*parcel // the client has these since an earlier connection, though they may not have left their queues
	staying   int                // parcels of had with stays

	// See flow.go.
	yielded []*subscription
	timer   *time.Timer
}

func (w *window) full() bool { return len(w.flying)-w.completed >= w.limit || len(w.flying) >= mostIDs }

// admit passes waiting messages to the writer until the window is full. A message whose identifier
// is still in use delays only its own subscription. mu is held.
func (c *conversation) admit() {
	w := &c.mu.flight
	w.stalled = slices.DeleteFunc(w.stalled, func(s *subscription) bool {
		for len(s.stalled) > 0 && !w.full() && w.name(s.stalled[0]) {
			c.start(pop(&s.stalled))
		}
		return len(s.stalled) == 0
	})
	for len(w.shared) > 0 && !w.full() && w.name(w.shared[0]) {
		c.start(pop(&w.shared))
	}
	for len(w.waiting) > 0 && !w.full() {
		p := pop(&w.waiting)
		s := p.sub
		if len(s.stalled) == 0 {
			if w.name(p) {
				c.start(p)
				continue
			}
			w.stalled = append(w.stalled, s)
		}
		s.stalled = append(s.stalled, p)
	}
}

// pop removes and returns the first parcel of a list.
func pop(list *[]*parcel) *parcel {
	p := (*list)[0]
	(*list)[0] = nil
	if *list = (*list)[1:]; len(*list) == 0 {
		*list = nil
	}
	return p
}

// start passes a message that has its identifier to the writer. A message with QoS 2 must not expire
// once it is sent [MQTT-4.3.3-7]: the client would keep the identifier, and drop the next message
// with it as a duplicate. mu is held.
func (c *conversation) start(p *parcel) {
	if p.qos == 2 && p.at.queue != 0 && p.message.Expiration != 0 && !c.expired(p) {
		outcome := make(chan error, 1)
		p.pinning = outcome
		p.delivery.Pin(func(err error) { outcome <- err })
	}
	c.add(item{parcel: p})
}

// expired reports whether a message has expired and is not exempt from expiry [MQTT-3.3.2-5].
func (c *conversation) expired(p *parcel) bool {
	end := p.message.Expiration
	return end != 0 && p.pinning == nil && (p.delivery == nil || !p.delivery.Pinned()) && c.opt.Now().UnixMilli() >= end
}

// name gives a parcel its identifier. It reports false if another one has that still.
func (w *window) name(p *parcel) bool {
	switch {
	case p.qos == 2 && p.at != (number{}):
		if w.flying[p.at.id] != nil {
			return false
		}
		p.id = p.at.id
	case p.prefers != 0 && w.flying[p.prefers] == nil:
		p.id = p.prefers
	default:
		for w.last = w.last%mostIDs + 1; w.flying[w.last] != nil; w.last = w.last%mostIDs + 1 {
		}
		p.id = w.last
	}
	w.fly(p)
	return true
}

func (w *window) fly(p *parcel) {
	if w.flying == nil {
		w.flying = make(map[uint16]*parcel)
	}
	w.flying[p.id] = p
}

// Deliver queues a message for the writer. It does not block.
func (c *conversation) Deliver(d *broker.Delivery) {
	s := d.Sub.Value().(*subscription)
	p := &parcel{sub: s, delivery: d, message: d.Message}
	c.mu.Lock()
	defer c.mu.Unlock()
	queue, seq := d.Number()
	s.source, s.highest = d.Sub, max(s.highest, seq)
	p.at, p.local = s.numbered(queue, seq), s.omitsOwn && c.published(d.Message)
	if !p.local {
		p.qos = min(s.maxQoS(queue, seq), qualityFor(d.Message))
	}
	if p.qos == 1 {
		p.prefers = preferredID(d)
	}
	switch {
	case c.Broken || s.closed.Load() || s.replaced:
		d.Written() // it never will be
	case s.beginning:
		p.suspend()
		s.early = append(s.early, p)
	default:
		c.hand(p)
	}
}

// hand has the writer send a parcel when there is room for it. mu is held.
func (c *conversation) hand(p *parcel) {
	w, s := &c.mu.flight, p.sub
	if old := w.had[p.at]; old != nil {
		c.Work.Go(func() {
			if c.skip(p, broker.Outcome{}); !c.Turns.Closed() { // else it may be back in its queue
				c.cleared(old)
			}
		})
		return
	}
	if s.overlap != nil && p.delivery != nil && c.overlaps(p) {
		return
	}
	c.passed(p)
	switch {
	case p.qos == 0:
		c.add(item{parcel: p})
	case !w.full() && len(s.stalled) == 0 && w.name(p): // no message waits while the window is not full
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

// qualityFor returns the QoS that a message was published with. Those of other protocols come at least once, and
// persistent ones exactly once, if the client wants that.
func qualityFor(m *message.Message) byte {
	if v, ok := m.Property(quality); ok {
		if n, ok := v.(int32); ok && n >= 0 && n <= 2 {
			return byte(n)
		}
	}
	if m.Persistent {
		return 2
	}
	return 1
}

// acknowledged handles a PUBACK, PUBREC or PUBCOMP.
func (c *conversation) acknowledged(a *wire.Ack) {
	c.mu.Lock()
	p := c.mu.flight.flying[a.ID]
	switch {
	case a.Kind == wire.TypePubrec && (p == nil || p.released):
		if !a.Code.Failed() && (p == nil || p.logged) { // else the first PUBREL is still to come
			c.add(item{ack: wire.TypePubrel, id: a.ID})
		}
		c.mu.Unlock()
		return
	case p == nil || p.through || (a.Kind == wire.TypePuback) != (p.qos == 1) || a.Kind == wire.TypePubcomp && !p.logged:
		c.mu.Unlock() // of an earlier connection
		return
	case a.Kind == wire.TypePubrec && !a.Code.Failed(): // else that is all [MQTT-4.3.3-4]
		p.released = true
		if c.lasting && p.at == (number{}) {
			p.at.id = p.id // the client waits for this PUBREL, whoever sends it, and takes no other message with its identifier before
		}
		c.mu.Unlock()
		c.releaseTo(p)
		c.mu.Lock()
		p.has()
		c.mu.Unlock()
		c.paid(p.sub)
		return
	}
	if p.through = p.released && p.at != (number{}); p.through {
		c.mu.flight.completed++
	} else {
		delete(c.mu.flight.flying, a.ID)
	}
	p.has()
	c.advance()
	stays := p.stays
	c.mu.Unlock()
	c.paid(p.sub)
	switch {
	case !p.released && a.Code.Failed():
		p.settleAs(broker.Outcome{Result: broker.Poisoned, Cause: fmt.Sprintf("an MQTT client refused the message with reason code %#x", byte(a.Code))}, nil)
	case !p.released:
		p.settle(nil)
	case p.at != (number{}) && !stays:
		c.forgetExchange(p)
	}
}

// forgetExchange deletes the note of a completed exchange, and then frees its identifier. While the
// note is in the log, the next master would repeat the PUBREL, and the client would apply it to a
// later message with the same identifier.
func (c *conversation) forgetExchange(p *parcel) {
	c.bc.Forget(c.clientID, []string{p.note()}, func(err error) {
		if err != nil {
			c.Close(err)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.mu.flight.flying, p.id)
		c.mu.flight.completed--
		c.advance()
	})
}

// passed notes which messages have left their queue: a later message has come, or a message of
// another queue that uses the range of identifiers now. mu is held.
func (c *conversation) passed(p *parcel) {
	if c.mu.flight.staying == 0 || p.at.queue == 0 {
		return
	}
	for at, old := range c.mu.flight.had {
		if old.stays && (at.queue == p.at.queue && at.seq < p.at.seq || at.id == p.at.id) {
			c.Work.Go(func() { c.cleared(old) })
		}
	}
}

// clearDeparted finds the released messages of earlier connections that have left a subscription.
func (c *conversation) clearDeparted(s *subscription) error {
	var released []*parcel
	c.mu.Lock()
	for at, p := range c.mu.flight.had {
		if p.stays && s.firstID != 0 && at.id-at.id%rangeSize == s.firstID {
			released = append(released, p)
		}
	}
	c.mu.Unlock()
	if len(released) == 0 {
		return nil
	}
	queue, first, _, err := s.sub.Prefetched()
	for _, p := range released {
		if err == nil && (p.at.queue != queue || first == 0 || p.at.seq < first) {
			c.cleared(p)
		}
	}
	return err
}

// cleared forgets that the client has a message which has left its queue, if it knows that this was released. As long as it may be there, the next
// connection has to know.
func (c *conversation) cleared(p *parcel) {
	c.mu.Lock()
	forget := p.stays && p.through
	if p.stays {
		p.stays = false
		c.mu.flight.staying--
	}
	c.mu.Unlock()
	if forget {
		c.forgetExchange(p)
	}
}

// repeatReleases sends the PUBREL packets that the client may not have received, in their original
// order [MQTT-4.4.0-1].
func (c *conversation) repeatReleases(notes []string) {
	notes = slices.DeleteFunc(slices.Clone(notes), func(n string) bool { return !strings.HasPrefix(n, sentNote) })
	c.bc.SortNotes(c.clientID, notes)
	var obsolete []string
	c.mu.Lock()
	w := &c.mu.flight
	for _, n := range notes {
		p := releasedBefore(n)
		if p == nil {
			continue
		}
		if old := w.flying[p.id]; old == nil {
			c.add(item{ack: wire.TypePubrel, id: p.id})
		} else { // an earlier version has reused the identifier
			obsolete = append(obsolete, old.note())
		}
		w.fly(p)
		if p.at.queue != 0 {
			if w.had == nil {
				w.had = make(map[number]*parcel)
			}
			w.had[p.at], p.stays = p, true
			w.staying++
		}
	}
	c.mu.Unlock()
	if len(obsolete) > 0 {
		c.bc.Forget(c.clientID, obsolete, nil)
	}
}

// releaseTo tells the client that its message will not come again, when that is sure. The next master may have to
// repeat it.
func (c *conversation) releaseTo(p *parcel) {
	release := func(err error) {
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			p.logged = true
			c.add(item{ack: wire.TypePubrel, id: p.id})
		}
	}
	if p.at == (number{}) {
		p.settle(release)
		return
	}
	noted := release
	if p.delivery != nil {
		noted = nil // it has to leave its queue, too
	}
	if err := c.bc.Note(c.clientID, p.note(), noted); err != nil {
		c.lose(err)
	} else if p.delivery != nil {
		p.settle(release)
	}
}

// settle tells the broker that the client has the message.
func (p *parcel) settle(done func(error)) { p.settleAs(broker.Outcome{}, done) }

// settleAs reports the outcome of a message to the broker.
func (p *parcel) settleAs(how broker.Outcome, done func(error)) {
	if p.delivery == nil {
		if done != nil {
			done(nil)
		}
		return
	}
	p.sub.calls.Lock()
	defer p.sub.calls.Unlock()
	p.delivery.Sub.Settle(p.delivery.ID, p.delivery.ID, how, nil, done)
}

// drop takes a message out of the window that is not written.
func (c *conversation) drop(p *parcel) {
	c.mu.Lock()
	if c.mu.flight.flying[p.id] == p {
		delete(c.mu.flight.flying, p.id)
		c.advance()
	}
	if p.delivery == nil {
		c.introduced(p)
	}
	p.has()
	c.mu.Unlock()
	c.paid(p.sub)
	if p.delivery != nil {
		p.delivery.Written()
	}
}

// skip passes over a message that the client does not get.
func (c *conversation) skip(p *parcel, how broker.Outcome) {
	c.drop(p)
	p.settleAs(how, nil)
}

// introduced makes room for more retained messages. mu is held.
func (c *conversation) introduced(p *parcel) {
	c.mu.introduced -= p.message.Size()
	c.Room.Broadcast()
}
