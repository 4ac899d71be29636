package openwire

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// A producer is the state of one client producer.
type producer struct {
	window *window // nil unless the producer waits for ProducerAcks
}

// A window sums the sizes for a producer's next ProducerAck. With one queued reply for each message, a large window
// could pause reading, and so deadlock a Java client whose reading thread waits to write.
type window struct {
	producer *wire.ProducerID
	freed    atomic.Int64 // bytes; the write queue has one item for the window while they are above 0
}

// reopenWindow frees one window of a restored producer. The Java client still counts the messages whose ProducerAck was
// lost with the earlier connection, and would wait forever. Their size is unknown, but the client stops at one window.
// Any surplus widens the window permanently, so a larger amount would put more unconfirmed messages at risk.
func (c *connection) reopenWindow(d wire.Data) {
	if info, ok := d.(*wire.ProducerInfo); ok && info.ProducerID != nil && info.WindowSize > 0 && c.xaReplay.restoresObjects() {
		c.send(&wire.ProducerAck{ProducerID: info.ProducerID, Size: info.WindowSize})
	}
}

func (c *connection) addProducer(l *sessionQueue, info *wire.ProducerInfo) error {
	if info.ProducerID == nil {
		return invalid("ProducerInfo has no producer id")
	}
	if _, known := c.producer(info.ProducerID); known {
		return nil // the failover transport may resend the command
	}
	if err := l.conn.MayProduce(fromDestination(info.Destination)); err != nil {
		return err
	}
	var p producer
	if info.WindowSize > 0 {
		p.window = &window{producer: info.ProducerID}
	}
	c.mu.Lock()
	c.mu.producers.put(wire.ConsumerID(*info.ProducerID), p)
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
	return c.mu.producers.get(wire.ConsumerID(*id))
}

func (c *connection) removeProducer(l *sessionQueue, id wire.ProducerID) {
	c.mu.Lock()
	c.mu.producers.remove(wire.ConsumerID(id))
	c.mu.Unlock()
	l.conn.RemoveProducer(id.String())
}

// producersOf returns the producers of a session.
func (c *connection) producersOf(id *wire.SessionID) []wire.ProducerID {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []wire.ProducerID
	for number := range c.mu.producers[*id] {
		all = append(all, wire.ProducerID{ConnectionID: id.ConnectionID, SessionID: id.Value, Value: number})
	}
	return all
}

// publish passes a message to the broker. Flow control may block the call.
func (c *connection) publish(l *sessionQueue, r request, w *wire.Message) {
	done := c.sendCallback(r, w)
	m, err := c.incoming(w)
	var tx broker.Tx
	if w.TransactionID != nil {
		var txErr error
		if tx, txErr = c.transaction(l, w.TransactionID); txErr != nil {
			done(l.dropWork(w.TransactionID, txErr, false))
			return
		}
	}
	if report := done; err == nil && tx != nil && !r.response && c.wireCache.quorateClient && !broker.IsRequest(m.Destination) {
		done = func(err error) {
			if kind := broker.KindOf(err); kind == broker.KindInvalidArgument || kind == broker.KindSecurity {
				err = nil // an edge reports a refusal late. The commit repeats it, whereas a ConnectionError would make the client reconnect
			}
			report(err)
		}
	}
	if err == nil {
		c.blocking(l, func() { err = c.sendToTarget(l, w, m, tx, done) })
	}
	switch {
	case err == nil:
	case tx == nil || mustNotAnswer(err):
		done(err)
	case !r.response:
		tx.Fail(err) // an asynchronous send has no response, so the commit reports the error
		done(nil)
	default:
		if !c.wireCache.quorateClient && c.xaReplay.hasLocal(w.TransactionID) {
			tx.Fail(err) // the application may have had the response to an earlier execution, and never sees this one
		}
		done(err)
	}
}

// sendToTarget sends a message to its destination. If TargetConsumerID names a consumer of this
// connection, the message goes only to the queue or subscription of that consumer.
func (c *connection) sendToTarget(l *sessionQueue, w *wire.Message, m *message.Message, tx broker.Tx, done func(error)) error {
	from, target, failed := c.producerOf(w), w.TargetConsumerID, uint32(max(w.RedeliveryCounter, 0))
	from.NoReply = !w.ResponseRequired
	*w = wire.Message{MessageID: w.MessageID, TransactionID: w.TransactionID} // a blocked send counts only m
	if target == nil {
		return l.conn.Send(from, m, tx, done)
	}
	if k := c.consumer(target); k != nil {
		k.calls.Lock()
		sub := k.sub
		k.calls.Unlock()
		if sub != nil {
			return l.conn.SendTo(sub, m, failed, tx, done)
		}
	}
	return invalid("message %s targets consumer %s, which does not belong to this connection", m.ID, target)
}

// sendCallback returns the callback for the outcome of a send. For an asynchronous send by a
// producer with a window, the callback also sends the ProducerAck that reopens the window.
func (c *connection) sendCallback(r request, w *wire.Message) func(error) {
	done := c.callback(r)
	if r.response {
		return done
	}
	p, _ := c.producer(w.ProducerID)
	if p.window == nil {
		return done
	}
	size := windowSize(w)
	return func(err error) {
		done(err)
		if p.window.freed.Add(size) == size {
			c.pushCounted(item{window: p.window})
		}
	}
}

// maxProducerName limits the length in bytes of the producer names that the broker stores.
const maxProducerName = 512

// producerOf returns the identity that the broker uses to detect a resend of w.
func (c *connection) producerOf(w *wire.Message) broker.Producer {
	to := fromDestination(w.Destination)
	id, first, suffix := c.originOf(w, to)
	if n := c.returnCount(w); n > 0 { // not a resend: the message has left this broker and is returning
		suffix += fmt.Sprintf(" returned %d", n)
	}
	p := broker.Producer{Forwarded: c.bridge != ""}
	p.Follows = p.Forwarded && c.wireCache.quorateClient && w.ProducerID != nil && w.ProducerID.Value == wire.FollowingProducer
	key := ""
	switch {
	case !p.Forwarded:
	case id.ProducerSequenceID <= 0 && id.TextView != "" && first == to: // from a protocol without sequence numbers
		key = unnumberedKey(id)
	case id != w.MessageID && id.Untagged().Identity() != w.MessageID.Untagged().Identity():
		key = unnumberedKey(w.MessageID) // the first number of a moved message may be too old for its producer's window
	}
	if key != "" {
		p.ID = shortened(key+suffix, broker.MaxDuplicateID)
	}
	if id.ProducerSequenceID <= 0 || !c.failover && !p.Forwarded {
		return p
	}
	p.Name, p.Sequence = dedupKey(id)
	if id.ProducerID.ConnectionID == c.id.Value && !p.Forwarded {
		p.New = !c.reconnected
	} else { // include the destination, because a forwarded message may arrive once for each of several queues
		p.Name += " " + first.String() + suffix
	}
	if p.Name = shortened(p.Name, maxProducerName); first != to {
		return p.MovedFrom(first)
	}
	return p
}

// originOf returns the parts of the message.Origin of w, whose destination is to.
func (c *connection) originOf(w *wire.Message, to message.Destination) (id *wire.MessageID, first message.Destination, route string) {
	if id, name, route := w.Origin(); id != nil && c.bridge != "" && c.wireCache.quorateClient {
		if first, err := message.ParseDestination(name); err == nil && !strings.Contains(name, "\x00") {
			if route != "" {
				route = " via " + shortened(route, 0) // a digest cannot imitate the name of another destination
			}
			return id, first, route
		}
	}
	return w.MessageID, to, ""
}

// shortened returns s, or a digest of s if s has more than limit bytes.
func shortened(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:16])
}

// returnCount returns how many times a forwarded message has already left this broker.
func (c *connection) returnCount(w *wire.Message) (times int) {
	for _, b := range w.BrokerPath {
		if b != nil && broker.MayBeSame(b.Value, c.ownID()) {
			times++
		}
	}
	return times
}

// windowSize returns the number of bytes that the client charged to its producer window for w.
func windowSize(w *wire.Message) int64 {
	const overhead = 1024
	return overhead + int64(max(len(w.Content)+len(w.Properties), w.Excess))
}
