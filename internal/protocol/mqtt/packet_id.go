package mqtt

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
)

// Packet identifiers up to maxSequentialID are assigned sequentially. Higher identifiers are for
// QoS 2 messages of stored subscriptions. The client detects duplicates by identifier, so after a
// failover the next master must assign the same identifier to such a message.
//
// Each of these subscriptions therefore owns a range of identifiers, which is stored with the
// session. The message's sequence number selects the identifier within the range. Two messages with
// the same identifier thus belong to one subscription, and every master sends them in the same
// order unless they have priorities; see idFor.
const (
	maxSequentialID = 1<<15 - 1
	rangeSize       = 1 << 8
	rangeCount      = 1 << 7            // number of ranges; once all are taken, further subscriptions use sequential identifiers
	lastRange       = 1<<16 - rangeSize // first identifier of the last range
)

type position = session.Position

// preferredID returns the packet identifier for a QoS 1 message of a stored subscription, or 0 for
// any other message. The identifier is derived from the sequence number, so that a redelivery has
// the same identifier [MQTT-4.4.0-1]. Clients do not detect QoS 1 duplicates, so the message takes
// another identifier if the preferred identifier is in use.
func preferredID(d *broker.Delivery) uint16 {
	const spread = 20252 // maxSequentialID divided by the golden ratio, so that the queues of a session start far apart
	queue, seq := d.Number()
	if queue == 0 {
		if queue, seq = d.VolatileNumber(); queue == 0 {
			return 0
		}
		seq += maxSequentialID / 2
	}
	return uint16((queue*spread+seq)%maxSequentialID) + 1
}

// positionOf returns the position of a message, or the zero value if the message has no fixed
// packet identifier.
func (s *subscription) positionOf(queue, seq uint64) position {
	if s.firstID == 0 || queue == 0 {
		return position{}
	}
	return position{Queue: queue, Seq: seq, ID: s.firstID + uint16(seq%rangeSize)}
}

// idFor returns the identifier with which an earlier connection has sent a QoS 2 message. Any other message
// gets the next identifier of its range that no such message has, because it may have overtaken them with a
// higher priority. If there is none, it borrows an identifier from another range, the last range first.
func (w *window) idFor(at position) uint16 {
	if len(w.sent) == 0 {
		return at.ID
	}
	var free uint16
	for i := range uint16(rangeSize + rangeCount) {
		id := at.ID - at.ID%rangeSize + (at.ID+i)%rangeSize
		if i >= rangeSize {
			id = lastRange - (i-rangeSize)*rangeSize + borrowedOffset(at)
		}
		if old, used := w.sent[id]; !used {
			free = cmp.Or(free, id)
		} else if old.Queue == at.Queue && old.Seq == at.Seq {
			return id
		}
	}
	return cmp.Or(free, at.ID)
}

// borrowedOffset returns the place of a borrowed identifier in its range. It differs from the usual
// place, which shows that the range may belong to another subscription.
func borrowedOffset(at position) uint16 { return uint16((at.Seq + rangeSize/2) % rangeSize) }

// mayHold reports whether the message at a position may be in the subscription's queue.
func (s *subscription) mayHold(at position) bool {
	return !s.live() && s.firstID != 0 && (at.ID-at.ID%rangeSize == s.firstID || at.ID%rangeSize == borrowedOffset(at))
}

// reserveRange assigns a range of packet identifiers to a subscription that needs one.
func (c *connection) reserveRange(s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.firstID == 0 && (s.currentQoS < 2 || !c.persistent) {
		return
	}
	c.mu.ranged = slices.DeleteFunc(c.mu.ranged, func(o *subscription) bool { return o == s || c.mu.subs[o.filter] != o })
	if s.firstID == 0 {
		if i := slices.IndexFunc(c.mu.ranged, func(o *subscription) bool { return s.usesNotesOf(o) || o.usesNotesOf(s) }); i >= 0 {
			s.firstID = c.mu.ranged[i].firstID // the log has only one range for both
		}
	}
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

// usesNotesOf reports whether loadSession restores s from the notes of o.
func (s *subscription) usesNotesOf(o *subscription) bool {
	return s.extra && strings.TrimRight(s.filter, splitSuffix) == o.filter
}
