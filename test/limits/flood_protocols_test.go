//go:build linux

package limits

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/wire"
)

type stompFlooder struct{ *socket }

func (c stompFlooder) login(id string, _ bool) error {
	return (&stompClient{c, bufio.NewReaderSize(c, 256)}).ask("CONNECT", "accept-version:1.2", "host:b", "client-id:"+id)
}

func (c stompFlooder) produce(p *production) (func() error, error) {
	c.ignoreAnswers()
	rest := p.shared(func() []byte {
		headers := []string{"destination", p.to.address("/queue/", "/topic/"), "persistent", fmt.Sprint(p.persistent)}
		if p.confirmed {
			headers = append(headers, "receipt", "r")
		}
		for i := range p.properties {
			headers = append(headers, propertyName(i), "v")
		}
		return wire.Append(nil, "", p.body(), headers...)
	})
	heads := make([][]byte, p.sessions)
	for i := range heads {
		if heads[i] = []byte("SEND"); p.transacted {
			heads[i] = fmt.Append(heads[i], "\ntransaction:", i)
			if err := c.put(wire.Append(nil, "BEGIN", nil, "transaction", fmt.Sprint(i))); err != nil {
				return nil, err
			}
		}
	}
	sent := 0
	return func() error {
		sent++
		return c.put(heads[sent%len(heads)], rest)
	}, nil
}

func (c stompFlooder) subscribe(s *subscription) error {
	headers := []string{"id", "#", "destination", s.from.address("/queue/", "/topic/"), "activemq.prefetchSize", fmt.Sprint(floodPrefetch)}
	if s.habit != acknowledges {
		headers = append(headers, "ack", "client-individual")
	}
	if s.durable {
		headers = append(headers, "activemq.subscriptionName", "#")
	}
	var frames []byte
	for i := range s.consumers {
		frames = wire.Append(frames, "SUBSCRIBE", nil, numbered(i, headers...)...)
	}
	return c.put(frames)
}

func (c stompFlooder) consume(*subscription) error { return c.discard() }

type mqttFlooder struct{ *socket }

func mqttTopic(t target) string { return "VirtualTopic/" + t.name }

func (c mqttFlooder) login(id string, durable bool) error {
	_, err := connectMQTT(c, id, durable)
	return err
}

func (c mqttFlooder) produce(p *production) (func() error, error) {
	c.ignoreAnswers()
	packet := p.shared(func() []byte {
		m := &mqtt.Publish{Topic: mqttTopic(p.to), Payload: p.body(), Properties: (&mqtt.Properties{}).Set(mqtt.User)}
		if p.persistent {
			m.QoS, m.ID = 1, 1
		}
		for i := range p.properties {
			m.Properties.User = append(m.Properties.User, mqtt.UserProperty{Name: propertyName(i), Value: "v"})
		}
		return m.Append(nil, mqtt.V5)
	})
	if !p.persistent {
		return func() error { return c.put(packet) }, nil
	}
	at := bytes.Index(packet, []byte(mqttTopic(p.to))) + len(mqttTopic(p.to)) // the packet identifier follows the topic
	id, sent := make([]byte, 2), 0
	return func() error {
		binary.BigEndian.PutUint16(id, uint16(1+sent%math.MaxUint16))
		sent++
		return c.put(packet[:at], id, packet[at+len(id):])
	}, nil
}

func (c mqttFlooder) subscribe(s *subscription) error {
	filter := mqtt.Filter{Topic: mqttTopic(s.from)}
	if s.habit != acknowledges {
		filter.QoS = 1
	}
	return c.put((&mqtt.Subscribe{ID: 1, Filters: []mqtt.Filter{filter}}).Append(nil, mqtt.V5))
}

func (c mqttFlooder) consume(*subscription) error { return c.discard() }

type openWireFlooder struct {
	*socket
	in      *openwire.Reader
	encoder *openwire.Encoder
	id      openwire.ConnectionID
	buffer  []byte
}

func newOpenWireFlooder(s *socket) flooder {
	return &openWireFlooder{socket: s, in: openwire.NewReader(s), encoder: openwire.NewEncoder()}
}

func (c *openWireFlooder) post(commands ...openwire.Data) (err error) {
	c.buffer = c.buffer[:0]
	for _, d := range commands {
		if c.buffer, err = c.encoder.Append(c.buffer, d); err != nil {
			return err
		}
	}
	return c.put(c.buffer)
}

// ask sends a command, and returns the next command of type T.
func (c *openWireFlooder) ask[T openwire.Data](command openwire.Data) (answer T, err error) {
	for err = errors.Join(c.post(command), c.out.Flush()); err == nil; {
		var d openwire.Data
		d, err = c.in.Read()
		switch d := d.(type) {
		case T:
			return d, nil
		case *openwire.ExceptionResponse:
			err = errors.New(d.Exception.Message)
		}
	}
	return answer, err
}

func (c *openWireFlooder) login(id string, _ bool) error {
	offer := openwire.HandshakeOffer(0)
	info, err := offer.Info()
	if err != nil {
		return err
	}
	reply, err := c.ask[*openwire.WireFormatInfo](info)
	if err != nil {
		return err
	}
	if _, err := openwire.CompleteHandshake(offer, reply, c.encoder, c.in); err != nil {
		return err
	}
	c.id.Value = "ID:" + id
	_, err = c.ask[*openwire.Response](&openwire.ConnectionInfo{ResponseRequired: true, ConnectionID: &c.id, ClientID: id})
	return err
}

func openWireDestination(t target) *openwire.Destination {
	if t.topic {
		return &openwire.Destination{Kind: openwire.TypeTopic, Name: t.topicName()}
	}
	return &openwire.Destination{Kind: openwire.TypeQueue, Name: t.queueName()}
}

func (c *openWireFlooder) session(n int64) openwire.Data {
	return &openwire.SessionInfo{SessionID: &openwire.SessionID{ConnectionID: c.id.Value, Value: n}}
}

// bodyMark stands for the body while a message is encoded.
var bodyMark = []byte("<the body>")

func (c *openWireFlooder) produce(p *production) (func() error, error) {
	c.ignoreAnswers()
	properties := p.shared(func() []byte {
		all := make([]openwire.Property, p.properties)
		for i := range all {
			all[i] = openwire.Property{Name: propertyName(i), Value: "v"}
		}
		b, _ := openwire.AppendMap(nil, all) // short strings cannot fail
		return b
	})
	to, messages := openWireDestination(p.to), make([]openwire.Message, p.sessions)
	for i := range messages {
		m, session := &messages[i], int64(i+1)
		*m = openwire.Message{ResponseRequired: p.confirmed, Kind: openwire.TypeBytesMessage, Destination: to, Persistent: p.persistent, Priority: 4,
			ProducerID: &openwire.ProducerID{ConnectionID: c.id.Value, SessionID: session, Value: 1}, Content: bodyMark, Properties: properties}
		commands := []openwire.Data{c.session(session), &openwire.ProducerInfo{ProducerID: m.ProducerID, Destination: to}}
		if p.transacted {
			m.TransactionID = &openwire.LocalTransactionID{Value: session, ConnectionID: c.id}
			commands = append(commands, &openwire.TransactionInfo{ConnectionID: &c.id, TransactionID: m.TransactionID})
		}
		if err := c.post(commands...); err != nil {
			return nil, err
		}
	}
	sent := 0
	return func() (err error) {
		sent++
		m := &messages[sent%len(messages)]
		m.CommandID, m.MessageID = int32(sent), &openwire.MessageID{ProducerID: m.ProducerID, ProducerSequenceID: int64(sent)}
		if c.buffer, err = c.encoder.Append(c.buffer[:0], m); err != nil {
			return err
		}
		// The frame and the content each follow their size, which has four bytes.
		head, tail, _ := bytes.Cut(c.buffer, bodyMark)
		binary.BigEndian.PutUint32(head, uint32(len(head)-4+p.size+len(tail)))
		binary.BigEndian.PutUint32(head[len(head)-4:], uint32(p.size))
		return c.put(head, p.body(), tail)
	}, nil
}

func (c *openWireFlooder) subscribe(s *subscription) error {
	commands := []openwire.Data{c.session(1)}
	for i := range s.consumers {
		commands = append(commands, &openwire.ConsumerInfo{ConsumerID: &openwire.ConsumerID{ConnectionID: c.id.Value, SessionID: 1, Value: int64(i + 1)},
			Destination: openWireDestination(s.from), PrefetchSize: floodPrefetch, SubscriptionName: mention(s.durable, fmt.Sprint(i))})
	}
	return c.post(commands...)
}

func (c *openWireFlooder) consume(s *subscription) error {
	if s.habit != acknowledges {
		return c.discard()
	}
	for {
		d, err := c.in.Read()
		if d, ok := d.(*openwire.MessageDispatch); ok && d.Message != nil {
			err = c.post(&openwire.MessageAck{ConsumerID: d.ConsumerID, Destination: d.Destination, AckType: openwire.AckStandard, LastMessageID: d.Message.MessageID, MessageCount: 1})
		}
		if err == nil && c.in.Buffered() == 0 {
			err = c.out.Flush()
		}
		if err != nil {
			return err
		}
	}
}

// An amqpFlooder has one sending link in each session, and sends only with credit.
type amqpFlooder struct {
	*socket
	in       *amqp.Reader
	sessions []amqpSender // by channel
	declared [][]byte     // the identifiers of the transactions
}

type amqpSender struct {
	sent, allowed uint32 // the delivery count of the link, and the count at which its credit ends
	deliveries    uint32 // of the session
}

const (
	amqpFrame  = 128 << 10
	amqpWindow = math.MaxInt32

	senderHandle, coordinatorHandle = 0, 1
)

func newAMQPFlooder(s *socket) flooder {
	c := &amqpFlooder{socket: s, in: amqp.NewReader(s)}
	c.in.SetLimit(amqpFrame)
	return c
}

func (c *amqpFlooder) post(channel int, bodies ...amqp.Composite) error {
	var frames []byte
	for _, body := range bodies {
		frames = amqp.AppendFrame(frames, uint16(channel), body, nil)
	}
	return c.put(frames)
}

// await reads up to the next frame of type T.
func (c *amqpFlooder) await[T amqp.Composite]() error {
	if err := c.out.Flush(); err != nil {
		return err
	}
	for {
		f, err := c.in.Read()
		if err != nil {
			return err
		}
		switch b := f.Body.(type) {
		case *amqp.Flow:
			if b.Handle == amqp.Some[uint32](senderHandle) {
				c.sessions[f.Channel].allowed = b.DeliveryCount.Value + b.LinkCredit.Value
			}
		case *amqp.Disposition:
			if d, ok := b.State.(*amqp.Declared); ok {
				c.declared = append(c.declared, slices.Clone(d.TxnID))
			}
		case *amqp.Detach, *amqp.End, *amqp.Close:
			return fmt.Errorf("received %+v", b)
		}
		if _, ok := f.Body.(T); ok {
			return nil
		}
	}
}

// negotiate sends a protocol header with the first frame, and waits for the answer of type T.
func (c *amqpFlooder) negotiate[T amqp.Composite](greeting []byte) error {
	if _, err := c.Write(greeting); err != nil {
		return err
	}
	if _, err := c.in.Protocol(); err != nil {
		return err
	}
	return c.await[T]()
}

func (c *amqpFlooder) login(id string, _ bool) error {
	if err := c.negotiate[*amqp.Outcome](amqp.AppendSASL([]byte(amqp.ProtocolSASL), &amqp.Init{Mechanism: "ANONYMOUS"})); err != nil {
		return err
	}
	return c.negotiate[*amqp.Open](amqp.AppendFrame([]byte(amqp.ProtocolAMQP), 0, &amqp.Open{ContainerID: id, MaxFrameSize: amqp.Some[uint32](amqpFrame)}, nil))
}

var amqpBegin = &amqp.Begin{IncomingWindow: amqpWindow, OutgoingWindow: amqpWindow}

func (c *amqpFlooder) produce(p *production) (func() error, error) {
	message := p.shared(func() []byte {
		m := &amqp.Message{Header: &amqp.Header{Durable: amqp.Some(p.persistent)}, Body: amqp.Data{p.body()}}
		for i := range p.properties {
			m.ApplicationProperties = append(m.ApplicationProperties, amqp.Pair{Key: propertyName(i), Value: "v"})
		}
		return amqp.AppendMessage(nil, m)
	})
	c.sessions = make([]amqpSender, p.sessions)
	for i := range c.sessions {
		err := c.post(i, amqpBegin, &amqp.Attach{Name: fmt.Sprint("sender", i), Handle: senderHandle, InitialDeliveryCount: amqp.Some[uint32](0),
			Source: &amqp.Source{}, Target: &amqp.Target{Address: amqp.Some(p.to.address("queue://", "topic://"))}})
		if err == nil && p.transacted {
			err = c.declare(i)
		}
		if err != nil {
			return nil, err
		}
	}
	channel := 0
	return func() (err error) {
		if channel, err = c.nextWithCredit(channel); err != nil {
			return err
		}
		t := &amqp.Transfer{Handle: senderHandle, Settled: amqp.Some(!p.confirmed)}
		if p.transacted {
			t.State = &amqp.TransactionalState{TxnID: c.declared[channel]}
		}
		c.sessions[channel].sent++
		return c.transfer(channel, t, message)
	}, nil
}

// declare begins the transaction of a session [AMQP 4.2].
func (c *amqpFlooder) declare(channel int) error {
	err := c.post(channel, &amqp.Attach{Name: fmt.Sprint("coordinator", channel), Handle: coordinatorHandle, InitialDeliveryCount: amqp.Some[uint32](0),
		Source: &amqp.Source{}, Coordinator: &amqp.Coordinator{}})
	for range 2 { // the credit of both links
		err = errors.Join(err, c.await[*amqp.Flow]())
	}
	request := amqp.AppendMessage(nil, &amqp.Message{Body: amqp.Value{Value: &amqp.Declare{}}})
	err = errors.Join(err, c.transfer(channel, &amqp.Transfer{Handle: coordinatorHandle}, request), c.await[*amqp.Disposition]())
	if err == nil && len(c.declared) <= channel {
		return errors.New("the node has refused a transaction")
	}
	return err
}

// nextWithCredit returns the first channel after last whose link has credit, and waits if there is none.
func (c *amqpFlooder) nextWithCredit(last int) (int, error) {
	for {
		for i := range c.sessions {
			if channel := (last + 1 + i) % len(c.sessions); c.sessions[channel].sent < c.sessions[channel].allowed {
				return channel, nil
			}
		}
		if err := c.await[*amqp.Flow](); err != nil {
			return 0, err
		}
	}
}

func (c *amqpFlooder) transfer(channel int, t *amqp.Transfer, message []byte) error {
	s := &c.sessions[channel]
	t.DeliveryID, t.DeliveryTag = amqp.Some(s.deliveries), binary.BigEndian.AppendUint32(nil, s.deliveries)
	s.deliveries++
	for part := range slices.Chunk(message, amqpFrame) {
		message = message[len(part):]
		t.More = len(message) > 0
		head := amqp.AppendFrame(nil, uint16(channel), t, nil)
		binary.BigEndian.PutUint32(head, uint32(len(head)+len(part)))
		if err := c.put(head, part); err != nil {
			return err
		}
	}
	return nil
}

func (c *amqpFlooder) subscribe(s *subscription) error {
	source := &amqp.Source{Address: amqp.Some(s.from.address("queue://", "topic://"))}
	if s.durable {
		source.Durable, source.ExpiryPolicy = amqp.DurableUnsettled, amqp.ExpireNever
	}
	mode, credit := amqp.SendUnsettled, uint32(floodPrefetch)
	if s.habit == acknowledges {
		mode, credit = amqp.SendSettled, math.MaxInt32
	}
	frames := []amqp.Composite{amqpBegin}
	for handle := range uint32(s.consumers) {
		frames = append(frames,
			&amqp.Attach{Name: fmt.Sprint(handle), Handle: handle, Role: amqp.RoleReceiver, SndSettleMode: amqp.Some(mode), Source: source, Target: &amqp.Target{}},
			&amqp.Flow{IncomingWindow: amqpWindow, OutgoingWindow: amqpWindow, Handle: amqp.Some(handle), LinkCredit: amqp.Some(credit)})
	}
	return c.post(0, frames...)
}

func (c *amqpFlooder) consume(*subscription) error { return c.discard() }
