package mqtt

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

const (
	maxPacket  = 1<<28 + 4 // the longest packet that MQTT can encode
	maxAnswers = 8192      // reading pauses while this many responses are unwritten
)

// An item is one packet in the writer's queue: a message, an acknowledgement, or any other packet.
type item struct {
	outbound *outbound
	ack      wire.Type
	id       uint16 // packet identifier of ack
	code     wire.Code
	packet   wire.Packet // nil in a final item that closes the connection without a packet
	answer   bool        // may be written only while this node holds the lease
}

// A writer encodes the packets for the client.
type writer struct {
	c    *connection
	sent []*outbound // messages in the buffer

	unrecordable bool // recordSent has failed
}

// push queues an item.
func (c *connection) push(it item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(it)
}

// add is like push, but the caller holds connection.mu. It counts only packets other than messages
// toward maxAnswers, because the broker limits the queued messages.
func (c *connection) add(it item) {
	if it.outbound == nil {
		c.Owed++
	}
	c.Add(it)
}

// Confirms reports whether an item is an acknowledgement.
func (w *writer) Confirms(it *item) bool { return it.ack != 0 && it.outbound == nil }

// Encode appends a packet to the buffer.
func (w *writer) Encode(it *item) error {
	c := w.c
	if p := it.outbound; p != nil && p.unrecorded && !w.unrecordable {
		if err := c.Flush(); err != nil {
			return err
		}
		if err := c.recordSent(); err != nil {
			w.unrecordable = true
			c.Close(err)
		}
	}
	if it.outbound != nil && w.unrecordable {
		return nil // the connection is ending
	}
	if p := it.outbound; p != nil && p.pinning != nil {
		if pinned, err := w.awaitPin(p); !pinned {
			c.drop(p)
			return err
		}
	}
	c.Leased = c.Leased || it.answer || it.outbound != nil || it.ack == wire.TypePubrel
	if it.outbound != nil {
		return w.deliver(it.outbound)
	}
	c.Paid++
	switch {
	case it.ack != 0:
		a := wire.Ack{Kind: it.ack, ID: it.id, Code: it.code}
		c.Buf = a.Append(c.Buf, c.version)
	case it.packet != nil:
		return w.appendPacket(it.packet)
	}
	return nil
}

// appendPacket appends a packet within the client's Maximum Packet Size [MQTT-3.1.2-24]. It omits
// the properties if necessary. If that is not enough, the connection ends without the packet.
func (w *writer) appendPacket(p wire.Packet) error {
	c := w.c
	from := len(c.Buf)
	fits := func(p wire.Packet) bool {
		c.Buf = p.Append(c.Buf[:from], c.version)
		return c.maxPacketSize == 0 || len(c.Buf)-from <= c.maxPacketSize
	}
	if fits(p) {
		return nil
	}
	switch p := p.(type) {
	case *wire.Connack:
		if fits(&wire.Connack{Present: p.Present, Code: p.Code}) {
			return nil
		}
	case *wire.Disconnect:
		if fits(&wire.Disconnect{Kind: p.Kind, Code: p.Code}) {
			return nil
		}
	}
	c.Buf = c.Buf[:from]
	if err := c.Flush(); err != nil {
		return err
	}
	return fmt.Errorf("%w: a %s exceeds the client's Maximum Packet Size of %d bytes", wire.ErrTooLarge, p.Type(), c.maxPacketSize)
}

// awaitPin waits until the log has recorded that a message is pinned, which exempts it from expiry.
func (w *writer) awaitPin(p *outbound) (pinned bool, err error) {
	c := w.c
	if len(p.pinning) == 0 {
		if err := c.Flush(); err != nil {
			return false, err
		}
	}
	select {
	case err := <-p.pinning:
		if err != nil {
			c.Close(err)
		}
		return err == nil, nil
	case <-c.Over:
		return false, duplex.ErrOver
	}
}

// deliver writes a message. A large payload bypasses the buffer.
func (w *writer) deliver(p *outbound) error {
	c := w.c
	if p.sub.closed.Load() {
		c.drop(p)
		return nil
	}
	if p.local {
		c.skip(p, broker.Outcome{Skipped: true, Cause: "the MQTT subscription has the No Local option"})
		return nil
	}
	if c.expired(p) {
		c.skip(p, broker.Outcome{Result: broker.Expired})
		return nil
	}
	m, memory, err := form.For(c, p.message)
	if err != nil {
		return err
	}
	defer memory.Release()
	pub, from := c.outgoing(p, m), len(c.Buf)
	if hidden(p.sub.topics(), pub.Topic) && p.sub.from.Kind != message.Queue { // the broker routes no such message to a queue
		c.skip(p, broker.Outcome{Skipped: true, Cause: "a wildcard at the start of an MQTT filter does not match a topic that begins with $"})
		return nil
	}
	c.Buf = pub.AppendHead(c.Buf, c.version)
	if len(c.Buf)-from+len(pub.Payload) > min(cmp.Or(c.maxPacketSize, maxPacket), maxPacket) {
		c.Buf = c.Buf[:from]
		c.tooLarge(p)
		return nil
	}
	if err := c.EndFrame(pub.Payload, nil, memory); err != nil {
		return err
	}
	w.sent = append(w.sent, p)
	return nil
}

// tooLarge skips a message that exceeds the client's Maximum Packet Size [MQTT-3.1.2-25]. A message
// of a shared subscription stays pending for the other members.
func (c *connection) tooLarge(p *outbound) {
	const cause = "the message is larger than the Maximum Packet Size of its MQTT client"
	if p.sub.group == "" {
		c.skip(p, broker.Outcome{Result: broker.Poisoned, Cause: cause})
		return
	}
	c.drop(p)
	p.sub.calls.Lock()
	defer p.sub.calls.Unlock()
	p.delivery.Sub.Decline(p.delivery, cause)
}

// outgoing returns the PUBLISH packet for p, whose converted message is m.
func (c *connection) outgoing(p *outbound, m *message.Message) wire.Publish {
	from := c.sourceOf(p)
	if from != c.lastDestination {
		c.lastDestination, c.lastTopic = from, c.strategy.name(from)
	}
	pub := wire.Publish{Topic: c.lastTopic, QoS: p.qos, ID: p.id, Retain: p.retained || c.asPublished(p), Dup: p.resent || p.qos > 0 && p.delivery != nil && p.delivery.Redelivered, Payload: m.Body}
	if c.version >= wire.V5 {
		pub.Properties = c.exportProperties(p, m)
	}
	return pub
}

// sourceOf returns the destination that names the topic of the PUBLISH.
func (c *connection) sourceOf(p *outbound) message.Destination {
	from := p.message.Destination
	if d := p.delivery; d != nil {
		to, original := d.Addresses()
		if from = to; from.Kind == message.Queue && !original.IsZero() {
			from = original
		}
	}
	if p.sub.from.Kind == message.Queue && !strings.ContainsAny(p.sub.filter, "+#") && c.broker.PathSeparators() == "" { // also after a move, or a change of the rules
		return p.sub.from
	}
	return from
}

// asPublished reports whether the Retain As Published option sets the RETAIN flag of a message
// [MQTT-3.3.1-13].
func (c *connection) asPublished(p *outbound) bool {
	if c.version < wire.V5 && !c.bridge || !strings.Contains(p.message.ID, retainedIDMarker) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return p.sub.asPublished
}

// Sent releases the written messages, and acknowledges those with QoS 0 to the broker.
func (w *writer) Sent() {
	for i, p := range w.sent {
		d := p.delivery
		if d == nil {
			w.c.mu.Lock()
			w.c.releaseRetainedBytes(p)
			w.c.mu.Unlock()
		}
		if p.message = nil; d == nil {
			continue
		}
		d.Message = nil
		d.Written()
		cumulative := !p.sub.acknowledges.Load()
		if p.qos > 0 || cumulative && i+1 < len(w.sent) && w.sent[i+1].sub == p.sub && w.sent[i+1].delivery != nil {
			continue
		}
		first := d.ID
		if cumulative {
			first = 0 // acknowledge all earlier messages too
		}
		p.sub.calls.Lock()
		d.Sub.Settle(first, d.ID, broker.Outcome{}, nil, nil)
		p.sub.calls.Unlock()
	}
	clear(w.sent)
	w.sent = w.sent[:0]
}

// HangUp closes the broker connection, which publishes the will. A server that shuts down publishes
// none, because the client will connect to another node.
func (w *writer) HangUp() {
	if w.c.ctx.Err() != nil {
		w.c.revokeWill()
	}
	w.c.mu.Lock()
	bc := w.c.bc
	w.c.mu.Unlock()
	if bc != nil {
		bc.Close()
	}
}
