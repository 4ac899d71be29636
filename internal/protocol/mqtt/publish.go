package mqtt

import (
	"cmp"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
)

// qosProperty carries the QoS of the original PUBLISH to consumers of all protocols, as in
// ActiveMQ.
const qosProperty = "ActiveMQ.MQTT.QoS"

// retainProperty makes the broker retain a message for later subscribers.
const retainProperty = "ActiveMQ.Retain"

// retainedIDMarker is part of the ID of a message that was published with RETAIN. The ID records
// the flag because the broker removes retainProperty from the message, and the Retain As Published
// option of MQTT 5 still needs the flag.
const retainedIDMarker = ":-1:2:"

// publish passes a message to the broker. Flow control may block the call.
func (c *connection) publish(p *wire.Publish) (err error) {
	if p.Topic, err = c.topicOf(p); err == nil {
		err = checkPublish(p)
	}
	if err != nil && !refusesMessage(err) {
		return err
	}
	if p.QoS > 0 && !c.Accept() {
		return nil // the client publishes the message again on its next connection
	}
	done := c.confirmFunc(p)
	if err != nil {
		return c.refuseMessage(p, done, err)
	}
	if c.reserved(p.Topic) {
		return c.refuseReserved(p, done)
	}
	err = c.send(p, done)
	if err == nil || isFailover(err) {
		return err
	}
	return c.refuseMessage(p, done, err)
}

// checkPublish returns an error if a message or a will is invalid.
func checkPublish(p *wire.Publish) error {
	if err := checkTopic(p.Topic); err != nil {
		return err
	}
	return checkProperties(p.Properties)
}

// refuseMessage sends an MQTT 5 client the reason why its message is refused. Earlier MQTT versions
// have no negative acknowledgement, so refuseMessage returns the error, which ends the connection [MQTT-3.3.5-2].
// The exception is a forbidden message that mayDrop allows.
func (c *connection) refuseMessage(p *wire.Publish, done func(error), err error) error {
	c.logRefusal(p.Topic, err)
	if p.QoS == 2 {
		delete(c.received, p.ID)
	}
	if c.version < wire.V5 {
		if broker.KindOf(err) != broker.KindSecurity || !mayDrop(p) {
			return err
		}
		c.bc.CountRefused(c.message(p))
		err = nil
	}
	return c.answerInOrder(done, err)
}

// refuseReserved is refuseMessage for a topic that only the server may use.
func (c *connection) refuseReserved(p *wire.Publish, done func(error)) error {
	if p.QoS == 0 || c.version < wire.V5 && mayDrop(p) {
		c.bc.CountRefused(c.message(p))
		return c.answerInOrder(done, nil)
	}
	return c.refuseMessage(p, done, protocolErrorf(reservedTopic, "topic %.100q: names that begin with $ are reserved", p.Topic))
}

// mayDrop reports whether a forbidden message is dropped without closing the connection. QoS 0 promises nothing.
// A Mosquitto bridge reports its state with QoS 1 after each login, and could otherwise never stay connected.
func mayDrop(p *wire.Publish) bool {
	return p.QoS == 0 || strings.HasPrefix(p.Topic, "$SYS/broker/connection/") && strings.HasSuffix(p.Topic, "/state")
}

func (c *connection) logRefusal(topic string, err error) {
	c.opt.Logger.Warn("MQTT message refused", "client", c.clientID, "remote", c.remote, "topic", topic[:min(len(topic), 200)], "error", err)
}

// published reports whether a message was published on this connection.
func (c *connection) published(m *message.Message) bool {
	rest, ok := strings.CutPrefix(m.ID, c.id)
	return ok && strings.HasPrefix(rest, ":")
}

// send passes a message to the broker. Until a QoS 2 message is released, its duplicates are
// confirmed and dropped [MQTT-4.3.3-2].
func (c *connection) send(p *wire.Publish, done func(error)) error {
	m := c.message(p)
	if p.QoS < 2 {
		return c.bc.Send(broker.Producer{NoReply: p.QoS == 0}, m, nil, done)
	}
	note := receivedNoteFor(p)
	old := c.received[p.ID]
	repeated := old == note || p.Dup && old == note+session.Doubtful
	if repeated { // on an edge, the PUBREL would overtake a duplicate that waits behind a blocked message
		if err := c.awaitResult(c.bc.After); err != nil {
			return err
		}
	}
	if !c.takeRefusal(p.ID) && repeated { // after a refusal, this is a new message [MQTT-4.3.3-9]
		done(nil)
		return nil
	}
	if c.received == nil {
		c.received = make(map[uint16]string)
	}
	c.received[p.ID] = note
	if !c.stored() {
		return c.bc.Send(broker.Producer{}, m, nil, done)
	}
	if old != "" && old != note {
		c.bc.Forget(c.clientID, []string{old}, nil)
	}
	return c.bc.SendOnce(c.clientID, note, m, done)
}

// receivedNoteFor returns the note of an unreleased inbound QoS 2 message. The note includes a
// checksum, because a client that restarted and lost its state may reuse the packet identifier for
// a different message.
func receivedNoteFor(p *wire.Publish) string {
	sum := crc32.Update(crc32.Checksum([]byte(p.Topic), castagnoli), castagnoli, p.Payload)
	return session.ReceivedNote(p.ID, sum)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// answerInOrder answers a PUBLISH that is not passed to the broker. The answer follows those of
// earlier requests.
func (c *connection) answerInOrder(done func(error), err error) error {
	if done != nil {
		c.bc.After(func(lost error) { done(cmp.Or(lost, err)) })
	}
	return nil
}

// message converts a PUBLISH packet to a broker message.
func (c *connection) message(p *wire.Publish) *message.Message {
	c.sequence++
	var digits [20]byte
	properties, producer := []message.Property{{Name: qosProperty, Value: int32(p.QoS)}}, ":-1:1:"
	if p.Retain {
		producer = retainedIDMarker
		properties = append(properties, message.Property{Name: retainProperty, Value: true})
	}
	m := &message.Message{
		ID:          c.id + producer + string(strconv.AppendUint(digits[:0], c.sequence, 10)),
		Destination: c.strategy.topic(p.Topic), Timestamp: c.opt.Now().UnixMilli(), Priority: 4, Persistent: p.QoS > 0, UserID: c.userID,
		Format: message.Bytes, Body: p.Payload, Properties: properties,
	}
	c.importProperties(m, p.Properties)
	return m
}

// confirmFunc returns the callback that answers a PUBLISH once a majority has stored the message or
// the broker has refused it. It returns nil for QoS 0.
func (c *connection) confirmFunc(p *wire.Publish) func(error) {
	if p.QoS == 0 {
		c.unconfirmed.Store(true)
		return nil
	}
	c.confirms.Store(true)
	kind, id := wire.TypePuback, p.ID
	if p.QoS == 2 {
		kind = wire.TypePubrec
	}
	return func(err error) {
		defer c.Answered()
		if err != nil && kind == wire.TypePubrec {
			c.recordRefusal(id)
		}
		switch {
		case err == nil:
			c.push(item{ack: kind, id: id, answer: true})
		case isFailover(err):
		case c.version >= wire.V5:
			c.push(item{ack: kind, id: id, answer: true, code: codeIn(kind, err)})
		default:
			c.fail(err)
		}
	}
}

// recordRefusal records that the message with a packet identifier was not confirmed, so that a repetition is not confirmed in its place.
func (c *connection) recordRefusal(id uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.refused == nil {
		c.mu.refused = make(map[uint16]bool)
	}
	c.mu.refused[id] = true
}

// takeRefusal reports whether the previous message with an identifier was refused, and clears that record.
func (c *connection) takeRefusal(id uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	refused := c.mu.refused[id]
	delete(c.mu.refused, id)
	return refused
}

// release handles a PUBREL, which completes an inbound QoS 2 exchange [MQTT-4.3.3].
func (c *connection) release(id uint16) {
	answer := item{ack: wire.TypePubcomp, id: id, answer: true}
	if c.version >= wire.V5 && c.takeRefusal(id) { // Paho for Python ignores the code of PUBREC, and reports this one
		answer.code = wire.IdentifierNotFound
	}
	done := func(err error) {
		if err == nil {
			c.push(answer)
		}
	}
	note := c.received[id]
	delete(c.received, id)
	if c.persistent {
		c.bc.Forget(c.clientID, []string{note}, done)
		return
	}
	c.bc.After(done)
}
