package mqtt

import (
	"fmt"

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
	at       number // of QoS 2 in a lasting subscription
	owed     bool   // see owed.go
	released bool   // the client has it, and is to hear that we know [MQTT-4.3.3-5]
	stays    bool   // it was released by an earlier connection, and may not have left its queue
	through  bool   // … and the client has heard
}

// sentNote begins the note of a message that the client has with QoS 2.
const sentNote = "out "

// note is what is noted of a parcel while the client is not known to have heard that it is released.
func (p *parcel) note() string {
	return fmt.Sprintf(sentNote+"%d %d %d", p.at.queue, p.at.seq, p.at.id)
}

// releasedBefore returns the parcel that a note stands for, nil if it is another one.
func releasedBefore(note string) *parcel {
	p := &parcel{qos: 2, released: true}
	if _, err := fmt.Sscanf(note, sentNote+"%d %d %d", &p.at.queue, &p.at.seq, &p.at.id); err != nil {
		return nil
	}
	p.id = p.at.id
	return p
}

// A window has what the client got with QoS 1 or 2 and has not acknowledged. Its fields are guarded by conversation.mu.
type window struct {
	limit   int                // of parcels in flight
	last    uint16             // identifier that was given in turn
	flying  map[uint16]*parcel // by identifier
	waiting []*parcel          // for a place, in order
	had     map[number]*parcel // the client has these since an earlier connection, though they may not have left their queues
}

// admit gives parcels identifiers, as many as there is room for, and calls each for them in order.
func (w *window) admit(each func(*parcel)) {
	n := 0
	for ; n < len(w.waiting) && len(w.flying) < w.limit && w.name(w.waiting[n]); n++ {
		each(w.waiting[n])
	}
	if n == len(w.waiting) {
		w.waiting = nil
		return
	}
	clear(w.waiting[:n])
	w.waiting = w.waiting[n:]
}

// name gives a parcel its identifier. It reports false if another one has that still.
func (w *window) name(p *parcel) bool {
	if p.at != (number{}) {
		if p.id = p.at.id; w.flying[p.id] != nil {
			return false
		}
	} else {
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
	if p.qos = min(s.wanted, qualityFor(d.Message)); p.qos == 2 {
		p.at = s.numbered(d)
	}
	switch {
	case c.Broken || s.closed.Load():
		d.Written() // it never will be
	case s.beginning:
		s.early = append(s.early, p)
	default:
		c.hand(p)
	}
}

// hand has the writer send a parcel when there is room for it. mu is held.
func (c *conversation) hand(p *parcel) {
	if p.qos == 0 {
		c.add(item{parcel: p})
		return
	}
	if old := c.mu.flight.had[p.at]; old != nil {
		p.delivery.Written()
		c.Work.Go(func() {
			if p.settle(nil); !c.Turns.Closed() { // else it may be back in its queue
				c.cleared(old)
			}
		})
		return
	}
	c.passed(p)
	c.mu.flight.waiting = append(c.mu.flight.waiting, p)
	c.admit()
}

// admit has the writer send what there is room for. mu is held.
func (c *conversation) admit() { c.mu.flight.admit(func(p *parcel) { c.add(item{parcel: p}) }) }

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
	case a.Kind == wire.TypePubrec && !a.Code.Failed() && (p == nil || p.released):
		c.add(item{ack: wire.TypePubrel, id: a.ID}) // it is repeated
		c.mu.Unlock()
		return
	case p == nil || (a.Kind == wire.TypePuback) != (p.qos == 1) || a.Kind == wire.TypePubcomp && !p.released:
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
	delete(c.mu.flight.flying, a.ID)
	p.has()
	c.admit()
	p.through = p.released
	stays := p.stays
	c.mu.Unlock()
	c.paid(p.sub)
	switch {
	case !p.released && a.Code.Failed():
		p.settleAs(broker.Outcome{Result: broker.Poisoned, Cause: fmt.Sprintf("an MQTT client refused the message with reason code %#x", byte(a.Code))}, nil)
	case !p.released:
		p.settle(nil)
	case p.at != (number{}) && !stays:
		c.bc.Forget(c.clientID, []string{p.note()}, nil)
	}
}

// passed notes what has left its queue, since a later message comes. mu is held.
func (c *conversation) passed(p *parcel) {
	for at, old := range c.mu.flight.had {
		if at.queue == p.at.queue && at.seq < p.at.seq && old.stays {
			c.Work.Go(func() { c.cleared(old) })
		}
	}
}

// cleared forgets that the client has a message which has left its queue, if it knows that this was released. As long as it may be there, the next
// connection has to know.
func (c *conversation) cleared(p *parcel) {
	c.mu.Lock()
	forget := p.stays && p.through
	p.stays = false
	c.mu.Unlock()
	if forget {
		c.bc.Forget(c.clientID, []string{p.note()}, nil)
	}
}

// releaseTo tells the client that its message will not come again, when that is sure. The next master may have to
// repeat it.
func (c *conversation) releaseTo(p *parcel) {
	release := func(err error) {
		if err == nil {
			c.push(item{ack: wire.TypePubrel, id: p.id})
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
		c.admit()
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
