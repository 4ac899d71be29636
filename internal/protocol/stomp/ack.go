package stomp

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// An unacked is a delivery that waits for the client's ACK or NACK.
type unacked struct {
	d         *broker.Delivery
	messageID string       // set before STOMP 1.2, where an ACK names the message ID
	order     uint64       // with messageID: the place among the deliveries of all subscriptions
	tx        *transaction // the open transaction that has acknowledged the delivery, if any

	cumulative bool // tx has also acknowledged the earlier deliveries
}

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
	sub, d, err := s.find(f)
	if err == nil && sub.holder(d) != nil && sub.holder(d) != t {
		err = &broker.Error{Kind: broker.KindInUse, Op: "acknowledge", Detail: "another open transaction has acknowledged the message"}
	}
	if err != nil {
		s.mu.Unlock()
		return err
	}
	cumulative := sub.mode == ackClient && f.Command == frame.Ack
	first, earlier := d.ID, []uint64(nil)
	if cumulative {
		first, earlier = sub.cumulativeRange(d)
	}
	sub.settle(d, cumulative, t)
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
	for _, u := range sub.unacked {
		if u.d.ID >= first {
			break
		} else if u.tx == nil {
			earlier = append(earlier, u.d.ID)
		}
	}
	return first, earlier
}

// find returns the delivery that a frame acknowledges. STOMP 1.2 uses the ack ID, and earlier
// versions use the message ID [STOMP 1.2 ACK], [STOMP 1.1 ACK]. mu is held.
func (s *session) find(f *frame.Frame) (*subscription, *broker.Delivery, error) {
	if s.version >= frame.V12 {
		id, err := requiredHeader(f, "id")
		sub, d := s.byAckID(id)
		if d != nil {
			return sub, d, nil
		}
		return nil, nil, unexpectedAck(f, id, err, sub != nil || id == "" && s.onlyAuto(s.allSubscriptions()))
	}
	id, err := requiredHeader(f, "message-id")
	var all []*subscription
	if name, ok := f.Get("subscription"); !ok {
		all = s.allSubscriptions()
	} else if all = s.mu.subs[strings.TrimSpace(name)]; all == nil {
		return nil, nil, protocolErrorf(unknownSubscription, "There is no subscription %.200q.", name)
	}
	var owner *subscription
	var first *unacked
	for _, sub := range all { // the copies of a message in several queues have one id
		if u := sub.byMessageID(id); u != nil && (first == nil || u.precedes(first)) {
			owner, first = sub, u
		}
	}
	if first != nil {
		return owner, first.d, nil
	}
	return nil, nil, unexpectedAck(f, id, err, s.onlyAuto(all))
}

// precedes applies the preference of byMessageID to the deliveries of two subscriptions.
func (u *unacked) precedes(o *unacked) bool {
	if (u.tx == nil) != (o.tx == nil) {
		return u.tx == nil
	}
	return u.order < o.order
}

// unexpectedAck returns the error for an ACK or NACK that matches no delivery. done means that the
// message is already acknowledged, so no other consumer can receive it. missing is the error to
// return if the frame has no ID header.
func unexpectedAck(f *frame.Frame, id string, missing error, done bool) error {
	switch {
	case done:
		return protocolErrorf(alreadyAcknowledged, "Unexpected %s received for message-id [%.200s]: it was acknowledged.", f.Command, id)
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

// byAckID looks up a STOMP 1.2 ack ID. If the delivery is already acknowledged, it returns only the
// subscription. mu is held.
func (s *session) byAckID(id string) (*subscription, *broker.Delivery) {
	rest, ok := strings.CutPrefix(id, s.id)
	if !ok || rest == "" || rest[0] != ':' {
		return nil, nil
	}
	number, delivery, _ := strings.Cut(rest[1:], ":")
	n, err1 := strconv.ParseUint(number, 10, 64)
	d, err2 := strconv.ParseUint(delivery, 10, 64)
	if err1 != nil || err2 != nil {
		return nil, nil
	}
	sub := s.mu.numbers[n]
	if sub == nil {
		return nil, nil
	}
	if i, ok := sub.indexOf(d); ok {
		return sub, sub.unacked[i].d
	}
	return sub, nil
}

// holder returns the open transaction that has acknowledged a delivery, or nil.
func (sub *subscription) holder(d *broker.Delivery) *transaction {
	if i, ok := sub.indexOf(d.ID); ok {
		return sub.unacked[i].tx
	}
	return nil
}

// indexOf returns the index of a delivery in sub.unacked.
func (sub *subscription) indexOf(id uint64) (int, bool) {
	if len(sub.unacked) > 0 && sub.unacked[0].d.ID == id { // most clients acknowledge in order
		return 0, true
	}
	return slices.BinarySearchFunc(sub.unacked, id, func(u unacked, id uint64) int { return cmp.Compare(u.d.ID, id) })
}

// byMessageID returns the oldest delivery with the given message id, and prefers deliveries that no
// transaction has acknowledged. Several messages may have the same id. The oldest is chosen because
// the client may not have read the later ones yet.
func (sub *subscription) byMessageID(id string) *unacked {
	for sub.staged < len(sub.unacked) && sub.unacked[sub.staged].tx != nil {
		sub.staged++
	}
	for i, u := range sub.unacked[sub.staged:] {
		if u.messageID == id && u.tx == nil {
			return &sub.unacked[sub.staged+i]
		}
	}
	for i, u := range sub.unacked {
		if u.messageID == id {
			return &sub.unacked[i]
		}
	}
	return nil
}

// settle removes d from the unacknowledged deliveries. If cumulative is set, it also removes all
// earlier deliveries. If t is not nil, the removal is deferred until t commits. session.mu is held.
func (sub *subscription) settle(d *broker.Delivery, cumulative bool, t *transaction) {
	i, ok := sub.indexOf(d.ID)
	switch {
	case !ok:
	case t != nil:
		sub.stage(i, cumulative, t)
	case cumulative:
		// Deliveries that a transaction has acknowledged stay until the transaction ends.
		kept := slices.DeleteFunc(sub.unacked[:i+1], func(u unacked) bool { return u.tx == nil })
		sub.drop(len(kept), i+1)
	default:
		sub.drop(i, i+1)
	}
}

// drop removes unacked[from:to].
func (sub *subscription) drop(from, to int) {
	sub.staged = min(sub.staged, from)
	if from > 0 {
		sub.unacked = slices.Delete(sub.unacked, from, to)
		return
	}
	clear(sub.unacked[:to])
	if sub.unacked = sub.unacked[to:]; len(sub.unacked) == 0 {
		sub.unacked = nil
	}
}

// stage marks delivery i as acknowledged by t. If cumulative is set, it also marks the earlier
// deliveries, back to the previous cumulative acknowledgement of t.
func (sub *subscription) stage(i int, cumulative bool, t *transaction) {
	if t.subs == nil {
		t.subs = make(map[*subscription]struct{})
	}
	t.subs[sub] = struct{}{}
	for j := i; j >= 0 && (cumulative || j == i) && !(sub.unacked[j].tx == t && sub.unacked[j].cumulative); j-- {
		if sub.unacked[j].tx == nil {
			sub.unacked[j].tx = t
		}
	}
	if u := &sub.unacked[i]; u.tx == t && cumulative {
		u.cumulative = true
	}
}

// release removes the deliveries that t has acknowledged if t committed, and unmarks them
// otherwise. session.mu is held.
func (sub *subscription) release(t *transaction, committed bool) {
	sub.staged = 0
	if committed {
		for _, u := range sub.unacked {
			if u.tx == t {
				sub.committed = max(sub.committed, u.d.ID)
			}
		}
		sub.unacked = slices.DeleteFunc(sub.unacked, func(u unacked) bool { return u.tx == t })
		if len(sub.unacked) == 0 {
			sub.unacked = nil
		}
		return
	}
	for i := range sub.unacked {
		if sub.unacked[i].cumulative = false; sub.unacked[i].tx == t {
			sub.unacked[i].tx = nil
		}
	}
}

// needsLength reports whether a body contains NUL and therefore needs a content-length header.
func needsLength(b []byte) bool { return bytes.IndexByte(b, 0) >= 0 }
