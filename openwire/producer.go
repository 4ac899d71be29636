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

func (c *connection) addProducer(l *sessionQueue, info *wire.ProducerInfo) error {
	if info.ProducerID == nil {
		return invalid("a ProducerInfo without a producer id")
	}
	if _, known := c.producer(info.ProducerID); known {
		return nil // the failover transport may repeat it
	}
	if err := l.conn.MayProduce(fromDestination(info.Destination)); err != nil {
		return err
	}
	c.mu.Lock()
	c.mu.producers[*info.ProducerID] = producer{window: info.WindowSize > 0}
	c.mu.Unlock()
	l.conn.AddProducer(info.ProducerID.String(), fromDestination(info.Destination))
	return nil
}

// producer looks up a producer of this connection.
func (c *connection) producer(id *wire.ProducerID) (p producer, known bool) {
	if id == nil {
		return p, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p, known = c.mu.producers[*id]
	return p, known
}

func (c *connection) removeProducer(l *sessionQueue, id wire.ProducerID) {
	c.mu.Lock()
	delete(c.mu.producers, id)
	c.mu.Unlock()
	l.conn.RemoveProducer(id.String())
}

// producersOf returns the producers of a session.
func (c *connection) producersOf(id *wire.SessionID) []wire.ProducerID {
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
func (c *connection) publish(l *sessionQueue, r request, w *wire.Message) {
	done := c.sendCallback(r, w)
	m, err := c.incoming(w)
	var tx *broker.Tx
	if w.TransactionID != nil {
		var txErr error
		if tx, txErr = c.transaction(l, w.TransactionID); txErr != nil {
			done(unlessIgnored(txErr))
			return
		}
	}
	if err == nil {
		c.blocking(l, func() { err = c.sendToTarget(l, w, m, tx, done) })
	}
	switch {
	case err == nil:
	case tx != nil && !r.response && !mustNotAnswer(err):
		tx.Fail(err) // nobody waits for an answer but the one who commits
		done(nil)
	default:
		done(err)
	}
}

// sendOn sends a message where its destination leads, or to what one consumer of this connection
// reads from, if the message names that as its target.
func (c *connection) sendToTarget(l *sessionQueue, w *wire.Message, m *message.Message, tx *broker.Tx, done func(error)) error {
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
func (c *connection) sendCallback(r request, w *wire.Message) func(error) {
	done := c.callback(r)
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
func (c *connection) producerOf(w *wire.Message) broker.Producer {
	id, returned := w.MessageID, ""
	if n := c.returnCount(w); n > 0 { // it is not sent again: it has been here, gone on, and comes back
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
	p.Name, p.Sequence = dedupKey(id)
	if id.ProducerID.ConnectionID == c.id.Value && c.bridge == "" {
		p.New = !c.reconnected
	} else { // it is another one's message, which may come for several queues
		p.Name += " " + fromDestination(w.Destination).String() + returned
	}
	if len(p.Name) > maxProducerName {
		return broker.Producer{}
	}
	return p
}

// returned counts how often another broker's message has left this one.
func (c *connection) returnCount(w *wire.Message) (times int) {
	for _, b := range w.BrokerPath {
		if b != nil && b.Value == c.opt.BrokerID {
			times++
		}
	}
	return times
}

// windowSize returns by how much the client counted a message.
func windowSize(w *wire.Message) int32 {
	const overhead = 1024
	return overhead + int32(max(len(w.Content)+len(w.Properties), w.Excess))
}
