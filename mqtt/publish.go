package mqtt

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

// quality is the property that tells clients of all protocols with which QoS a message was published, as in ActiveMQ.
const qosProperty = "ActiveMQ.MQTT.QoS"

// retain is the property that has the broker keep a message for those who subscribe later.
const retainProperty = "ActiveMQ.Retain"

// retainer stands in the identifiers of messages that were published to be retained. The broker takes the property away, which is
// for itself, and a subscription of MQTT 5 may want to know.
const retainedIDMarker = ":-1:2:"

// publish hands a message to the broker, which may hold the sender back.
func (c *connection) publish(p *wire.Publish) (err error) {
	if p.Topic, err = c.topicOf(p); err == nil {
		err = checkPublish(p)
	}
	if err != nil && !refusesMessage(err) {
		return err
	}
	done := c.confirmFunc(p)
	if err != nil {
		return c.refuseMessage(p, done, err)
	}
	if strings.HasPrefix(p.Topic, dollar) && !c.opt.DollarTopics { // they are the server's [MQTT-4.7.2]
		if c.version >= wire.V5 {
			err = protocolErrorf(reservedTopic, "topic %.100q: names that begin with $ are reserved", p.Topic)
		}
		if err == nil || done == nil {
			c.bc.CountRefused(c.message(p)) // the client is not told, as with ActiveMQ
		}
		return c.answerInOrder(done, err)
	}
	if !c.hasProducer { // one for all topics, as with ActiveMQ, so who reads "#" is not told of one for each topic
		c.hasProducer = true
		c.bc.AddProducer(c.id+":-1:1", message.Destination{})
	}
	err = c.send(p, done)
	if err == nil || isFailover(err) {
		return err
	}
	return c.refuseMessage(p, done, err)
}

// checkPublish returns an error for a message or a will that the server does not take.
func checkPublish(p *wire.Publish) error {
	if err := checkTopic(p.Topic); err != nil {
		return err
	}
	return checkProperties(p.Properties)
}

// refuseMessage tells a client of MQTT 5 why its message is refused. Earlier versions of MQTT have no
// negative acknowledgement, so the connection ends: refuseMessage returns the error. The exception is a
// missing permission, for which MQTT allows an acknowledgement [MQTT-3.3.5-2] and ActiveMQ sends one.
func (c *connection) refuseMessage(p *wire.Publish, done func(error), err error) error {
	c.opt.Logger.Warn("MQTT message refused", "client", c.clientID, "remote", c.remote, "topic", p.Topic[:min(len(p.Topic), 200)], "error", err)
	if p.QoS == 2 {
		delete(c.received, p.ID)
	}
	if c.version < wire.V5 {
		if broker.KindOf(err) != broker.KindSecurity {
			return err
		}
		c.bc.CountRefused(c.message(p))
		err = nil
	}
	return c.answerInOrder(done, err)
}

// published reports whether a message was published on this connection.
func (c *connection) published(m *message.Message) bool {
	rest, ok := strings.CutPrefix(m.ID, c.id)
	return ok && strings.HasPrefix(rest, ":")
}

// send hands a message to the broker once, however often the client sends it with QoS 2 until it is released [MQTT-4.3.3-2].
func (c *connection) send(p *wire.Publish, done func(error)) error {
	m := c.message(p)
	if p.QoS < 2 {
		return c.bc.Send(m, nil, done)
	}
	note := receivedNoteFor(p)
	old := c.received[p.ID]
	if c.takeRefusal(p.ID) && old == note {
		old = "" // the identifier is free again [MQTT-4.3.3-9]
	}
	if old == note && !c.persistent {
		return c.answerInOrder(done, nil)
	}
	if c.received == nil {
		c.received = make(map[uint16]string)
	}
	c.received[p.ID] = note
	if !c.persistent {
		return c.bc.Send(m, nil, done)
	}
	if old != "" && old != note {
		c.bc.Forget(c.clientID, []string{old}, nil)
	}
	return c.bc.SendOnce(c.clientID, note, m, done)
}

const receivedNote = "in "

// received is the note of a message that came with QoS 2 and is not released. A client that was restarted meanwhile, and remembers nothing,
// may give the identifier to another message: that is a new one.
func receivedNoteFor(p *wire.Publish) string {
	sum := crc32.Update(crc32.Checksum([]byte(p.Topic), castagnoli), castagnoli, p.Payload)
	return fmt.Sprintf(receivedNote+"%d %08x", p.ID, sum)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// expectAgain takes up what earlier connections of the session have begun and not released.
func (c *connection) restoreReceived(notes []string) {
	for _, n := range notes {
		var id uint16
		if _, err := fmt.Sscanf(n, receivedNote+"%d", &id); err != nil {
			continue
		}
		if c.received == nil {
			c.received = make(map[uint16]string)
		}
		c.received[id] = n
	}
}

// answered gives a PUBLISH its answer in the order of the requests, without a message for the broker.
func (c *connection) answerInOrder(done func(error), err error) error {
	if done != nil {
		c.bc.After(func(lost error) { done(cmp.Or(lost, err)) })
	}
	return nil
}

// message turns a PUBLISH into a message.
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

// acceptance returns what is called when the majority has the message: it writes the client's answer. QoS 0 has none.
func (c *connection) confirmFunc(p *wire.Publish) func(error) {
	if p.QoS == 0 {
		return nil
	}
	c.confirms.Store(true)
	kind, id := wire.TypePuback, p.ID
	if p.QoS == 2 {
		kind = wire.TypePubrec
	}
	return func(err error) {
		switch {
		case err == nil:
			c.push(item{ack: kind, id: id, answer: true})
		case isFailover(err):
		case c.version >= wire.V5:
			if kind == wire.TypePubrec {
				c.recordRefusal(id)
			}
			c.push(item{ack: kind, id: id, code: codeIn(kind, err), answer: true})
		default:
			c.fail(err)
		}
	}
}

// noteRefusal records that the message with an identifier got a PUBREC with an error.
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

// release ends an exchange of QoS 2 [MQTT-4.3.3].
func (c *connection) release(id uint16) {
	done := func(err error) {
		if err == nil {
			c.push(item{ack: wire.TypePubcomp, id: id, answer: true})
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
