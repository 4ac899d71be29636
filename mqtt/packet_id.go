package mqtt

import (
	"slices"

	"github.com/quorate/quorate/broker"
)

// Packet identifiers up to mostIDs are given in turn. Those above it are for messages with QoS 2 in lasting subscriptions: the
// next master has to give them the same, since by that the client knows what it has. Each such subscription has a range
// of its own, which is noted with the session, and in it the identifier follows from the message's number. So two
// messages with one identifier are of one subscription, whose order is the same with each master.
const (
	maxSequentialID = 1<<15 - 1
	rangeSize       = 1 << 8
	rangeCount      = 1 << 7 // messages of further subscriptions have identifiers that are given in turn
)

// A number is where a message waits, its queue and its number there, and the identifier that follows from it.
type position struct {
	queue, seq uint64
	id         uint16
}

// preferredID returns the identifier for a message with QoS 1 in a stored subscription, or 0 for
// another message. It follows from the message's number, so that a redelivery has the same identifier
// [MQTT-4.4.0-1]. A client does not detect duplicates by it, so the message does not wait if it is in use.
func preferredID(d *broker.Delivery) uint16 {
	const spread = 20252 // mostIDs divided by the golden ratio: the queues of a session start far apart
	queue, seq := d.Number()
	if queue == 0 {
		if queue, seq = d.VolatileNumber(); queue == 0 {
			return 0
		}
		seq += maxSequentialID / 2
	}
	return uint16((queue*spread+seq)%maxSequentialID) + 1
}

// numbered returns the number of a message, the zero value if it has no identifier of its own.
func (s *subscription) positionOf(queue, seq uint64) position {
	if s.firstID == 0 || queue == 0 {
		return position{}
	}
	return position{queue, seq, s.firstID + uint16(seq%rangeSize)}
}

// reserve gives a subscription a range, if it needs one.
func (c *connection) reserveRange(s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.firstID == 0 && (s.currentQoS < 2 || !c.persistent) {
		return
	}
	c.mu.ranged = slices.DeleteFunc(c.mu.ranged, func(o *subscription) bool { return o == s || c.mu.subs[o.filter] != o })
	if s.firstID == 0 {
		var taken [rangeCount]bool
		for _, o := range c.mu.ranged {
			taken[(o.firstID-1<<15)/rangeSize] = true
		}
		free := slices.Index(taken[:], false)
		if free < 0 {
			return
		}
		s.firstID = 1<<15 + uint16(free)*rangeSize
	}
	c.mu.ranged = append(c.mu.ranged, s)
}
