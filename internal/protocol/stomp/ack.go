package stomp

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// appendAckID appends the ack header of STOMP 1.2, "<connection>:<subscription>:<delivery>". An ID
// from an earlier connection matches nothing, so it can never acknowledge the wrong message.
func (s *session) appendAckID(b []byte, sub *subscription, d *broker.Delivery) []byte {
	const colon = `\c` // only STOMP 1.2 has this header
	b = s.version.AppendValue(append(b, "ack:"...), s.id)
	b = strconv.AppendUint(append(b, colon...), sub.number, 10)
	return append(strconv.AppendUint(append(b, colon...), d.ID, 10), '\n')
}

// acknowledge handles ACK and NACK. A NACK applies to one message and dead-letters it immediately,
// as in ActiveMQ. In a transaction a NACK takes effect at COMMIT, whereas ActiveMQ refuses it.
func (s *session) acknowledge(f *frame.Frame, expedited bool) error {
	t, err := s.transaction(f)
	if err != nil {
		return err
	}
	s.mu.Lock()
	u, err := s.find(f)
	if err == nil && u.tx != nil && u.tx != t {
		err = &broker.Error{Kind: broker.KindInUse, Op: "acknowledge", Detail: "another open transaction has acknowledged the message"}
	}
	if err != nil {
		s.mu.Unlock()
		return err
	}
	sub, d := u.sub, u.d
	cumulative := sub.mode == ackClient && f.Command == frame.Ack
	first, earlier := d.ID, []uint64(nil)
	if cumulative {
		first, earlier = sub.cumulativeRange(d)
	}
	s.settle(u, cumulative, t)
	s.mu.Unlock()
	receipt := s.receiptFor(f, expedited)
	done := s.ackDoneFunc(receipt)
	sub.calls.Lock()
	defer sub.calls.Unlock()
	for _, id := range earlier {
		d.Sub.Settle(id, id, broker.Outcome{}, t.brokerTx(), nil)
	}
	switch {
	case f.Command == frame.Nack:
		d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Rejected}, t.brokerTx(), done)
	case cumulative || t == nil:
		d.Sub.Settle(first, d.ID, broker.Outcome{NoReply: receipt == nil}, t.brokerTx(), done)
	default:
		d.Sub.Ack(d, false, t.brokerTx(), done)
	}
	return nil
}

// cumulativeRange returns the deliveries of a cumulative ACK: those from first to d, and the earlier ones. It leaves
// out those of a commit, which are outstanding again if that commit has failed. session.mu is held.
func (sub *subscription) cumulativeRange(d *broker.Delivery) (first uint64, earlier []uint64) {
	first = min(sub.committed+1, d.ID)
	for u, ok := sub.open.First(); ok && u.id < first; u, ok = sub.open.Seek(unacked{id: u.id + 1}) {
		earlier = append(earlier, u.id)
	}
	return first, earlier
}

// find returns the delivery that a frame acknowledges. STOMP 1.2 uses the ack ID, and earlier
// versions use the message ID [STOMP 1.2 ACK], [STOMP 1.1 ACK]. mu is held.
func (s *session) find(f *frame.Frame) (unacked, error) {
	if s.version >= frame.V12 {
		id, err := requiredHeader(f, "id")
		sub, delivery := s.parseAckID(id)
		if u, ok := sub.find(delivery); ok {
			return u, nil
		}
		return unacked{}, unexpectedAck(f, id, err, sub != nil || id == "" && s.onlyAuto(s.allSubscriptions()))
	}
	id, err := requiredHeader(f, "message-id")
	name, named := f.Get("subscription")
	var among []*subscription
	if named {
		if among = s.mu.subs[strings.TrimSpace(name)]; among == nil {
			return unacked{}, protocolErrorf(unknownSubscription, "There is no subscription %.200q.", name)
		}
	}
	if u, ok := s.byMessageID(id, among); ok {
		return u, nil
	}
	if !named {
		among = s.allSubscriptions()
	}
	return unacked{}, unexpectedAck(f, id, err, s.onlyAuto(among))
}

// unexpectedAck returns the error for an ACK or NACK that matches no delivery. done means that the
// message is already acknowledged, so no other consumer can receive it. missing is the error to
// return if the frame has no ID header.
func unexpectedAck(f *frame.Frame, id string, missing error, done bool) error {
	switch {
	case done:
		return protocolErrorf(alreadyAcknowledged, wording.UnexpectedAck+"%s received for message-id [%.200s"+wording.RepeatedAck, f.Command, id)
	case missing != nil:
		return missing
	}
	return protocolErrorf(unknownMessage, "Unexpected %s received for message-id [%.200s]: there is no such message on this connection, or it was acknowledged.", f.Command, id)
}

// onlyAuto reports whether subs is not empty and all its subscriptions use the auto mode, and no ended
// subscription has returned a message. mu is held.
func (s *session) onlyAuto(subs []*subscription) bool {
	return !s.mu.returned && len(subs) > 0 && !slices.ContainsFunc(subs, func(sub *subscription) bool { return sub.mode != ackAuto })
}

// parseAckID is the inverse of appendAckID. The subscription is nil if the ID names none of this session. mu is held.
func (s *session) parseAckID(id string) (sub *subscription, delivery uint64) {
	rest, ok := strings.CutPrefix(id, s.id)
	if !ok || rest == "" || rest[0] != ':' {
		return nil, 0
	}
	number, text, _ := strings.Cut(rest[1:], ":")
	n, err1 := strconv.ParseUint(number, 10, 64)
	delivery, err2 := strconv.ParseUint(text, 10, 64)
	if err1 != nil || err2 != nil {
		return nil, 0
	}
	return s.mu.numbers[n], delivery
}

// needsLength reports whether a body contains NUL and therefore needs a content-length header.
func needsLength(b []byte) bool { return bytes.IndexByte(b, 0) >= 0 }
