package amqp

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/amqp/mapping"
	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/duplex"
	"github.com/quorate/quorate/message"
)

// A producer is a link on which the client sends to the broker. Its fields are guarded by
// conversation.mu.
type producer struct {
	s      *session
	handle uint32
	peer   uint32              // the client's handle
	id     string              // of the producer, for the broker
	name   string              // of the link
	to     message.Destination // zero: each message says it
	temp   message.Destination // that ends with the link; zero: none
	conn   *broker.Conn        // its line of requests
	line   duplex.Line
	work   func(*incoming) // what is done with each message

	// These count from a number that the client chooses: RabbitMQ's is close to the highest.
	first uint32 // that number
	count uint32 // messages that have come
	limit uint32 // up to which one the client may send
	taken uint32 // messages whose outcome is known

	received  uint64 // whole messages that were passed to work
	open      int    // those of them without an outcome
	followers []*follower

	size   int  // of messages lately, in bytes
	held   bool // its line is blocked: it gets no more credit
	closed bool

	attaching bool // its Attach is not answered yet
	detaches  bool // an error ends the link, because its source does not allow the outcome rejected

	current *incoming // a message whose end has not come
}

// An incoming message.
type incoming struct {
	id       uint32 // of the delivery
	number   uint32 // of the message on its link
	sequence uint64 // producer.received when the message was whole
	format   uint32
	settled  bool // nobody waits for the outcome
	resumed  bool // it is ignored, because the broker has no state of earlier links [AMQP 2.7.5]
	state    wire.State
	payload  []byte

	tx  *transaction // that it belongs to, or nil
	err error        // there is no such transaction
}

func newProducer(s *session, a *wire.Attach, handle uint32) *producer {
	n := a.InitialDeliveryCount.Or(0)
	return &producer{s: s, handle: handle, peer: a.Handle, name: a.Name, conn: s.c.bc.Session(), first: n, count: n, limit: n, taken: n}
}

// produce makes a link on which the client sends.
func (s *session) produce(a *wire.Attach) {
	c := s.c
	b := s.answer(a)
	p := newProducer(s, a, b.Handle)
	p.work = p.send
	b.MaxMessageSize = wire.Some(uint64(c.opt.MaxMessage))
	b.OfferedCapabilities = offered(a.DesiredCapabilities, delayedDelivery)
	target, err := p.aim(a.Target)
	if err == nil {
		err = p.conn.MayProduce(p.to)
	}
	if err == nil {
		err = p.conn.CheckTemp(p.to)
	}
	if err != nil {
		c.dropTemp(p.temp)
		s.refuse(a, b, err)
		return
	}
	b.Target = target
	c.mu.Lock()
	c.mu.producers++
	p.id = c.bc.ID() + ":1:" + strconv.Itoa(c.mu.producers)
	p.attaching = true
	p.open++ // the end of the link waits for the answer to its Attach
	c.mu.Unlock()
	p.line.Held = p.hold
	s.add(a.Handle, p)
	c.Turns.Do(&p.line, 0, func() { p.create(b) })
}

// create creates the destination of the link, as ActiveMQ does, and answers the Attach with b.
func (p *producer) create(b *wire.Attach) {
	c := p.s.c
	err := p.conn.CreateForProducer(p.to)
	switch {
	case err == nil:
		p.conn.AddProducer(p.id, p.to)
	case silent(err):
		c.End(err)
		return
	default:
		b.Target = nil
		p.s.dismiss(p.peer, p, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.add(item{session: p.s, body: b})
	p.attaching = false
	p.completed(0)
}

// aim finds out where messages go, and returns the target that the client is told. One without an
// address is the anonymous relay: each message says where it goes.
func (p *producer) aim(t *wire.Target) (*wire.Target, error) {
	switch {
	case t == nil:
		return nil, problem(wire.InvalidField, "a link without a target")
	case t.Dynamic:
		d, err := p.conn.TempDestination(dynamicKind(t.Capabilities), "")
		if err != nil {
			return nil, err
		}
		p.to, p.temp = d, d
		return &wire.Target{
			Address: wire.Some(d.String()), Dynamic: true, DynamicNodeProperties: deleteOnClose(), Capabilities: []wire.Symbol{kindOf(d)},
		}, nil
	case t.Address.Or("") == "":
		return t, nil
	}
	d, _, err := destination(t.Address.Value)
	p.to = d
	return t, err
}

// dynamicKind returns what a client asks for that wants a node of its own: a queue, as in ActiveMQ, unless
// it says that it is a topic.
func dynamicKind(capabilities []wire.Symbol) message.Kind {
	if slices.Contains(capabilities, "temporary-topic") {
		return message.TempTopic
	}
	return message.TempQueue
}

func deleteOnClose() wire.Map {
	return wire.Map{{Key: wire.LifetimePolicy, Value: &wire.DeleteOnClose{}}}
}

// flow: what a sender says in a Flow is known here, but it may want to be told of its credit.
func (p *producer) flow(f *wire.Flow) {
	if f.Echo {
		p.s.c.mu.Lock()
		defer p.s.c.mu.Unlock()
		if !p.attaching { // otherwise the first credit is the answer
			p.tell()
		}
	}
}

func (p *producer) number() uint32         { return p.handle }
func (p *producer) requests() *broker.Conn { return p.conn }

func (p *producer) detach(_ bool, done func()) {
	c := p.s.c
	ended := newBarrier(func() {
		p.abandon()
		if p.id != "" {
			p.conn.RemoveProducer(p.id)
		}
		c.dropTemp(p.temp)
		done()
	})
	c.mu.Lock()
	p.closed = true
	var torn *transaction
	if m := p.current; m != nil {
		c.mu.parts -= len(m.payload)
		torn, p.current = c.transactionOf(m.state), nil
	}
	p.precede(ended)
	c.mu.Unlock()
	torn.refused(errIncomplete)
	ended.done()
}

// replenish gives the client credit when it has used most of it: for as many messages of their present size as may wait here.
// So the rest of the connection is read whatever happens to them. While a message is held back, there is none. What was given
// is not taken back, since go-amqp would take less than nothing for four billion. mu is held.
func (p *producer) replenish() {
	credit := int32(max(1, min(p.s.c.opt.Credit, duplex.Waiting/max(p.size, 1))))
	if p.held || p.closed || p.attaching || int32(p.limit-p.taken) > credit*3/10 {
		return
	}
	p.limit = p.taken + uint32(credit)
	p.tell()
}

// tell sends the client its credit. mu is held.
func (p *producer) tell() {
	p.s.c.out.add(item{session: p.s, body: &wire.Flow{
		Handle: wire.Some(p.handle), DeliveryCount: wire.Some(p.count), LinkCredit: wire.Some(uint32(max(int32(p.limit-p.count), 0))),
	}})
}

// hold gives no more credit while the line is blocked.
func (p *producer) hold() {
	c := p.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	p.held = c.Turns.Busy(&p.line)
	p.replenish()
}

// transfer takes a part of a message [AMQP 2.6.14], and handles the message when it is whole.
func (s *session) transfer(t *wire.Transfer, payload []byte) error {
	c := s.c
	c.mu.Lock()
	s.received()
	l := s.links[t.Handle]
	var torn *transaction
	if l == nil {
		torn = c.transactionOf(t.State)
	}
	c.mu.Unlock()
	torn.refused(errIncomplete)
	switch l := l.(type) {
	case *producer:
		m, err := l.take(t, payload)
		if m == nil {
			break
		}
		m.tx, m.err = c.enlist(m.state)
		if err == nil {
			c.Turns.Do(&l.line, len(m.payload), func() { l.work(m) })
			break
		}
		m.tx.refused(err)
		m.tx.worked(c)
		s.dismiss(t.Handle, l, err)
	case *consumer:
		s.fail(wire.NotAllowed, "a transfer on link %d, whose receiver the client is", t.Handle)
	} // what is still on its way to a link that was refused is dropped
	return nil
}

// take adds a part to a message, and returns it once it is whole or must not be.
func (p *producer) take(t *wire.Transfer, payload []byte) (*incoming, error) {
	c := p.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	m := p.current
	if m == nil {
		p.count++
		m = &incoming{id: t.DeliveryID.Or(0), number: p.count - p.first, format: t.MessageFormat.Or(0)}
		p.current = m
	}
	m.settled, m.resumed = m.settled || t.Settled.Or(false), m.resumed || t.Resume
	if t.State != nil {
		m.state = t.State
	}
	if int32(p.limit-p.count) < 0 {
		return m, problem(wire.TransferLimitExceeded, "message %d on a link with a credit up to %d", p.count, p.limit)
	}
	if t.Aborted || m.resumed && !t.More {
		p.current = nil
		c.mu.parts -= len(m.payload)
		p.taken++
		p.replenish()
		return nil, nil
	}
	if n := len(m.payload) + len(payload); n > c.opt.MaxMessage {
		return m, problem(wire.MessageSizeExceeded, "a message of more than %d bytes (wireFormat.maxFrameSize)", c.opt.MaxMessage)
	}
	if c.mu.parts+len(payload) > 2*c.opt.MaxMessage {
		return m, problem(wire.ResourceLimitExceeded, "messages of more than %d bytes at the same time whose ends have not come", 2*c.opt.MaxMessage)
	}
	c.mu.parts += len(payload)
	m.payload = append(m.payload, payload...)
	if t.More {
		return nil, nil
	}
	p.current = nil
	c.mu.parts -= len(m.payload)
	p.received++
	p.open++
	m.sequence = p.received
	p.size = max(len(m.payload), p.size-p.size/8)
	return m, nil
}

// send hands a message to the broker, which may hold the sender back.
func (p *producer) send(in *incoming) {
	err := in.err
	var m *message.Message
	if err == nil {
		m, err = p.incoming(in)
	}
	done := func(err error) { p.settle(in, err) }
	if err == nil {
		err = p.conn.SendFrom(p.numbered(m.JMSMessageID()), m, in.tx.of(), done)
	}
	if err != nil {
		in.tx.refused(err)
		done(err)
	}
	in.tx.worked(p.s.c)
}

// incoming makes the broker's message of the client's.
func (p *producer) incoming(in *incoming) (*message.Message, error) {
	transformer, _ := mapping.ParseTransformer(p.s.c.opt.Transformer)
	payload := in.payload
	if p.s.c.opt.UserIDs {
		var err error
		if payload, err = mapping.WithUser(payload, p.s.c.userID); err != nil {
			return nil, problem("amqp:decode-error", "the broker sets the user-id of each message (populateJMSXUserID), and cannot decode this message: %v", err)
		}
	}
	m := transformer.MessageFor(payload, in.format, time.Now(), p.conn.HasOlderNodes)
	if !p.to.IsZero() {
		m.Destination = p.to
	} else if m.Destination.IsZero() {
		return nil, problem("failed", "Missing to field for message sent to an anonymous producer") // as ActiveMQ says it
	}
	m.ID = p.id + ":" + strconv.FormatUint(uint64(in.number), 10)
	m.UserID = p.s.c.userID
	return m, nil
}

// settle tells the client what became of a message, if it waits for that.
func (p *producer) settle(in *incoming, err error) {
	c := p.s.c
	if err != nil && silent(err) {
		return // the broker ends the connection
	}
	if err != nil && p.detaches {
		p.end(in, err)
		return
	}
	var state wire.State = accepted
	if err != nil {
		state = &wire.Rejected{Error: conditionOf(err)}
		c.opt.Logger.Debug("message refused", "remote", c.remote, "error", err)
	} else if tx, ok := in.state.(*wire.TransactionalState); ok {
		state = &wire.TransactionalState{TxnID: tx.TxnID, Outcome: accepted}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !in.settled {
		p.s.outcome(wire.RoleReceiver, in.id, state)
	}
	p.answered(in)
}

// end detaches the link instead of giving a message an outcome.
func (p *producer) end(in *incoming, err error) {
	c := p.s.c
	p.s.dismiss(p.peer, p, err)
	c.mu.Lock()
	defer c.mu.Unlock()
	p.answered(in)
}

var accepted = &wire.Accepted{}

// outcome settles a delivery. Accepted ones in a row take one frame. mu is held.
func (s *session) outcome(role bool, id uint32, state wire.State) {
	q := s.c.Queue
	if len(q) > 0 && state == wire.State(accepted) {
		d, ok := q[len(q)-1].body.(*wire.Disposition)
		if ok && q[len(q)-1].session == s && d.Role == role && d.State == state && d.Settled && d.Last.Or(d.First)+1 == id {
			d.Last = wire.Some(id)
			return
		}
	}
	s.c.out.add(item{session: s, body: &wire.Disposition{Role: role, First: id, Settled: true, State: state}, confirms: true})
}
