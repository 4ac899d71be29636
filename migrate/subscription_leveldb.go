package migrate

import (
	"context"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// LevelDB keeps one position for each subscription and topic. An acknowledgement passes over all earlier messages, and
// ActiveMQ deletes their log files as soon as no other message needs them. Even the move of a queue can therefore destroy
// messages that an import would recover. OpenWire does not name the store, so only a visible disorder is refused.

const levelDBAdvice = "if this ActiveMQ uses LevelDB, do not migrate: moving even a queue can make it delete pending messages of durable subscriptions. " +
	"Use 'quorate import' instead, as docs/importing.md describes"

var errStoreOrder = &peer.Refused{Message: "ActiveMQ appears to deliver it by priority, so a move can make LevelDB delete older messages, and ActiveMQ before 5.17 may use that store: " +
	"stop ActiveMQ and run quorate import, or let the application consume its backlog"}

const defaultPriority = 4

// checkStoreOrder returns the first batch of a subscription, or errStoreOrder if it is in priority order.
// The check must precede the first acknowledgement. Afterwards, the overtaken messages may exist only in ActiveMQ's
// memory, and a refusal would lose them.
func (r *consumer) checkStoreOrder(ctx context.Context) (*batch, error) {
	b := r.newBatch()
	d, err := r.pullOne(ctx)
	if err != nil || d == nil {
		return b, err
	}
	if b.add(d); d.Message.Priority <= defaultPriority { // many pulls can cause a replay if ActiveMQ lacks memory
		b, err = r.fillBatch(ctx, b)
	} else {
		for err == nil && d != nil && d.Message.Priority >= b.messages[0].Message.Priority && !b.full() {
			if d, err = r.pullOne(ctx); d != nil {
				b.add(d)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	var stored []*wire.Message
	for _, d := range b.messages {
		if m := d.Message; m.Persistent && m.Destination != nil && m.MessageID != nil {
			stored = append(stored, m)
		}
	}
	if overtakes(stored) || b.full() && r.info.Selector == "" && picksUrgent(stored) {
		return nil, errStoreOrder
	}
	return b, nil
}

// overtakes reports whether a message precedes an older one of its topic that has a lower priority. Age alone
// proves nothing, because concurrent transactions also store messages out of sequence.
func overtakes(all []*wire.Message) bool {
	previous := map[wire.Destination]*wire.Message{}
	for _, m := range all {
		if p := previous[*m.Destination]; p != nil && p.Priority > m.Priority && p.MessageID.BrokerSequenceID > m.MessageID.BrokerSequenceID {
			return true
		}
		previous[*m.Destination] = m
	}
	return false
}

// picksUrgent reports whether all messages have one raised priority, and pass over other messages of their producers.
// A long backlog in priority order starts like this.
func picksUrgent(all []*wire.Message) (passes bool) {
	previous := map[wire.ProducerID]int64{}
	for _, m := range all {
		id := m.MessageID
		if m.Priority <= defaultPriority || m.Priority != all[0].Priority || id.ProducerID == nil {
			return false
		}
		last, known := previous[*id.ProducerID]
		passes = passes || known && id.ProducerSequenceID > last+1
		previous[*id.ProducerID] = id.ProducerSequenceID
	}
	return passes
}
