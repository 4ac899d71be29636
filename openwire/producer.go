package openwire

import (
	"fmt"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/openwire/wire"
)

// A producer is one of the client's.
type producer struct {
	window bool // it waits for ProducerAcks
}

func (c *conversation) addProducer(l *line, info *wire.ProducerInfo) error {
	if info.ProducerID == nil {
		return invalid("a ProducerInfo without a producer id")
	}
	if _, known := c.producer(info.ProducerID); known {
		return nil // the failover transport may repeat it
	}
	if err := l.conn.MayProduce(from(info.Destination)); err != nil {
		return err
	}
	c.mu.Lock()
	c.mu.producers[*info.ProducerID] = producer{window: info.WindowSize > 0}
	c.mu.Unlock()
	l.conn.AddProducer(info.ProducerID.String(), from(info.Destination))
	return nil
}

// producer looks up a producer of this connection.
func (c *conversation) producer(id *wire.ProducerID) (p producer, known bool) {
	if id == nil {
		return p, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p, known = c.mu.producers[*id]
	return p, known
}

func (c *conversation) removeProducer(l *line, id wire.ProducerID) {
	c.mu.Lock()
	delete(c.mu.producers, id)
	c.mu.Unlock()
	l.conn.RemoveProducer(id.String())
}

// producersOf returns the producers of a session.
func (c *conversation) producersOf(id *wire.SessionID) []wire.ProducerID {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []wire.ProducerID
	for p := range c.mu.producers {
		if p.ConnectionID == id.ConnectionID && p.SessionID == id.Value {
			all = append(all, p)
		}
	}
	return all
}

// publish hands a message to the broker, which may hold the sender back.
func (c *conversation) publish(l *line, r request, w *wire.Message) {
	done := c.acceptance(r, w)
	m, err := c.incoming(w)
	var tx *broker.Tx
	if w.TransactionID != nil {
		var wrong error
		if tx, wrong = c.transaction(l, w.TransactionID); wrong != nil {
			done(unlessAgain(wrong))
			return
		}
	}
	if err == nil {
		c.blocking(l, func() { err = c.sendOn(l, w, m, tx, done) })
	}
	switch {
	case err == nil:
	case tx != nil && !r.response && !silent(err):
		tx.Fail(err) // nobody waits for an answer but the one who commits
		done(nil)
	default:
		done(err)
	}
}

// sendOn sends a message where its destination leads, or to what one consumer of this connection
// reads from, if the message names that as its target.
func (c *conversation) sendOn(l *line, w *wire.Message, m *message.Message, tx *broker.Tx, done func(error)) error {
	if w.TargetConsumerID == nil {
		return l.conn.SendFrom(c.producerOf(w), m, tx, done)
	}
	if k := c.consumer(w.TargetConsumerID); k != nil {
		k.calls.Lock()
		sub := k.sub
		k.calls.Unlock()
		if sub != nil {
			return l.conn.SendTo(sub, m, uint32(max(w.RedeliveryCounter, 0)), tx, done)
		}
	}
	return invalid("message %s is for the consumer %s, which this connection does not have", m.ID, w.TargetConsumerID)
}

// acceptance returns what is called with the outcome of a message. Its producer may count how
// much is under way, and wait to hear that less is.
func (c *conversation) acceptance(r request, w *wire.Message) func(error) {
	done := c.settle(r)
	if r.response {
		return done
	}
	if p, _ := c.producer(w.ProducerID); !p.window {
		return done
	}
	ack := &wire.ProducerAck{ProducerID: w.ProducerID, Size: windowSize(w)}
	return func(err error) {
		done(err)
		c.send(ack)
	}
}

// maxProducerName bounds the names that the broker remembers, in bytes.
const maxProducerName = 512

// producerOf says which message this is, so that one that is sent again is found.
func (c *conversation) producerOf(w *wire.Message) broker.Producer {
	id, returned := w.MessageID, ""
	if n := c.returned(w); n > 0 { // it is not sent again: it has been here, gone on, and comes back
		returned = fmt.Sprintf(" returned %d", n)
	}
	p := broker.Producer{Forwarded: c.bridge != ""}
	if c.bridge != "" && id.ProducerSequenceID <= 0 && id.TextView != "" { // of a protocol that does not number messages
		if key := unnumberedKey(id); key != "" && len(key)+len(returned) <= broker.MaxDuplicateID {
			p.ID = key + returned
		}
	}
	if id.ProducerSequenceID <= 0 || !c.failover && c.bridge == "" {
		return p
	}
	p.Name, p.Sequence = numbered(id)
	if id.ProducerID.ConnectionID == c.id.Value && c.bridge == "" {
		p.New = !c.again
	} else { // it is another one's message, which may come for several queues
		p.Name += " " + from(w.Destination).String() + returned
	}
	if len(p.Name) > maxProducerName {
		return broker.Producer{}
	}
	return p
}

// returned counts how often another broker's message has left this one.
func (c *conversation) returned(w *wire.Message) (times int) {
	for _, b := range w.BrokerPath {
		if b != nil && b.Value == c.opt.BrokerID {
			times++
		}
	}
	return times
}

// windowSize returns by how much the client counted a message.
func windowSize(w *wire.Message) int32 {
	const least = 1024
	return least + int32(max(len(w.Content)+len(w.Properties), w.Excess))
}
