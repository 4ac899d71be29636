package amqp

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
	"github.com/quorate/quorate/internal/protocol/duplex"
)

// A producer is a link on which the client sends messages to the broker. Its fields are guarded by
// connection.mu.
type producer struct {
	s            *session
	handle       uint32
	remoteHandle uint32              // the client's handle
	id           string              // producer id in the broker
	name         string              // link name, up to maxKeptText
	dest         message.Destination // zero if each message names its destination
	temp         message.Destination // temporary destination that is deleted with the link, or zero
	conn         brokerConn          // the link's own request queue in the broker
	line         duplex.Line
	process      func(*incoming) // handles each complete message

	// These counters start at the client's initial-delivery-count and may wrap around. RabbitMQ
	// starts close to the maximum.
	first    uint32 // initial-delivery-count
	count    uint32 // messages received
	limit    uint32 // count at which the credit runs out
	finished uint32 // messages whose outcome is known

	received uint64 // complete messages passed to process
	pending  int    // messages passed to process that have no outcome yet
	waiters  []*outcomeWaiter

	recentSize int  // size of recent messages, in bytes
	blocked    bool // blocked by flow control; no new credit is granted
	closed     bool

	attaching     bool // the Attach has not been answered yet
	detachOnError bool // an error detaches the link, because its source does not allow the rejected outcome

	current *incoming // the partly received message, or nil

	controlBytes int // memory of a link to the coordinator, which is no producer of the broker
}

// An incoming is a message received from the client.
type incoming struct {
	id          uint32 // delivery id
	localHandle uint32 // position of the message on its link
	sequence    uint64 // value of producer.received when the message was complete
	format      uint32
	settled     bool // presettled: the client expects no outcome
	awaited     bool // a planned disconnect waits for the outcome
	resumed     bool // the message is ignored, because the broker keeps no state of earlier links [AMQP 2.7.5]
	state       wire.State
	payload     []byte   // all sections, or only the last part until the message is complete
	parts       [][]byte // the earlier parts of an incomplete message
	size        int      // bytes received

	tx  *transaction // the message's transaction, or nil
	err error        // set if the message names an unknown transaction
}

// maxTxnID is the length in bytes of the longest transaction id [AMQP 4.5.4]. The broker's own ids are shorter.
const maxTxnID = 32

// partBytes is the size from which a payload is collected in parts. Growing one slice would allocate
// five times the size of the message.
const partBytes = 64 << 10

// add copies the payload of a frame, and joins the parts after the last frame.
func (m *incoming) add(payload []byte, more bool) {
	if len(m.payload) >= partBytes {
		m.parts, m.payload = append(m.parts, m.payload), nil
	}
	m.payload = append(m.payload, payload...)
	m.size += len(payload)
	if !more && m.parts != nil {
		m.parts, m.payload = nil, slices.Concat(append(m.parts, m.payload)...)
	}
}

func newProducer(s *session, a *wire.Attach, handle uint32) *producer {
	n := a.InitialDeliveryCount.Or(0)
	return &producer{s: s, handle: handle, remoteHandle: a.Handle, name: strings.Clone(a.Name[:min(len(a.Name), maxKeptText)]), conn: s.c.bc.Session(), first: n, count: n, limit: n, finished: n}
}

// attachProducer creates a link on which the client sends messages.
func (s *session) attachProducer(a *wire.Attach) {
	c := s.c
	b := s.attachReply(a)
	p := newProducer(s, a, b.Handle)
	p.process = p.send
	b.MaxMessageSize = wire.Some(uint64(c.opt.MaxMessage))
	b.OfferedCapabilities = supportedCapabilities(a.DesiredCapabilities, delayedDelivery)
	target, err := p.resolveTarget(a.Target)
	if err == nil {
		err = p.conn.MayProduce(p.dest)
	}
	if err == nil {
		err = p.conn.CheckTemp(p.dest)
	}
	if err != nil {
		c.dropTemp(p.temp)
		s.refuseLink(a, b, err)
		return
	}
	b.Target = target
	c.mu.Lock()
	c.mu.producers++
	p.id = c.bc.Info().ID + ":1:" + strconv.Itoa(c.mu.producers)
	p.attaching = true
	p.pending++ // a Detach must wait for the reply to the Attach
	c.mu.Unlock()
	p.line.Held = p.updateBlocked
	s.addLink(a.Handle, p)
	c.Turns.Do(&p.line, 0, func() { p.create(b) })
}

// create creates the destination of the link, as ActiveMQ does, and answers the Attach with b.
func (p *producer) create(b *wire.Attach) {
	c := p.s.c
	err := p.conn.CreateForProducer(p.dest)
	switch {
	case err == nil:
		p.conn.AddProducer(p.id, p.dest)
	case mustNotReply(err):
		c.End(err)
		return
	default:
		b.Target = nil
		p.s.forceDetach(p.remoteHandle, p, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.add(item{session: p.s, body: b})
	p.attaching = false
	p.completed(0)
}

// resolveTarget determines the link's destination and returns the target for the Attach reply. A
// target without an address is the anonymous relay, where each message names its own destination.
func (p *producer) resolveTarget(t *wire.Target) (*wire.Target, error) {
	switch {
	case t == nil:
		return nil, newError(wire.InvalidField, "a sending link must have a target")
	case t.Dynamic:
		d, err := p.conn.TempDestination(dynamicKind(t.Capabilities), "")
		if err != nil {
			return nil, err
		}
		p.dest, p.temp = d, d
		return &wire.Target{
			Address: wire.Some(d.String()), Dynamic: true, DynamicNodeProperties: deleteOnClose(), Capabilities: []wire.Symbol{kindCapability(d)},
		}, nil
	case t.Address.Or("") == "":
		return t, nil
	}
	d, _, err := parseAddress(t.Address.Value)
	p.dest = d
	return t, err
}

// dynamicKind returns the kind of temporary destination to create for a dynamic terminus. As in
// ActiveMQ, it is a queue unless the capabilities ask for a topic.
func dynamicKind(capabilities []wire.Symbol) message.Kind {
	if slices.Contains(capabilities, "temporary-topic") {
		return message.TempTopic
	}
	return message.TempQueue
}

func deleteOnClose() wire.Map {
	return wire.Map{{Key: wire.LifetimePolicy, Value: &wire.DeleteOnClose{}}}
}

// flow answers an echo request with the current credit. The rest of a sender's Flow repeats state
// that the broker already has.
func (p *producer) flow(f *wire.Flow) {
	if f.Echo {
		p.s.c.mu.Lock()
		defer p.s.c.mu.Unlock()
		if !p.attaching { // otherwise the initial credit serves as the reply
			p.sendFlow()
		}
	}
}

func (p *producer) localHandle() uint32      { return p.handle }
func (p *producer) requestQueue() brokerConn { return p.conn }

func (p *producer) detach(_ bool, done func(error)) {
	c := p.s.c
	ended := newBarrier(func() {
		p.rollbackTransactions()
		if p.id != "" {
			p.conn.RemoveProducer(p.id)
		}
		c.dropTemp(p.temp)
		done(nil)
	})
	c.mu.Lock()
	p.closed = true
	c.mu.controlBytes -= p.controlBytes
	var incomplete *transaction
	if m := p.current; m != nil {
		incomplete = c.transactionOf(m.state)
		p.endMessage()
	}
	p.awaitOutcomes(ended)
	c.mu.Unlock()
	incomplete.markRollbackOnly(errIncomplete)
	ended.done()
}

// beginMessage makes m the message that the link is receiving. mu is held.
func (p *producer) beginMessage(m *incoming) {
	c := p.s.c
	if c.mu.receiving == nil {
		c.mu.receiving = map[*producer]struct{}{}
	}
	p.current, c.mu.receiving[p] = m, struct{}{}
}

// endMessage undoes beginMessage. mu is held.
func (p *producer) endMessage() {
	c := p.s.c
	c.mu.partialBytes -= p.current.size
	p.current = nil
	delete(c.mu.receiving, p)
}

// replenish grants new credit when the client has used most of its credit. The credit is the number
// of messages of the link's recent message size that fit in duplex.Waiting bytes. The broker can
// therefore buffer all these messages and keep reading the connection if flow control blocks them.
// No credit is granted while a message is blocked. Credit is never revoked, because go-amqp would
// interpret a negative credit as four billion. mu is held.
func (p *producer) replenish() {
	credit := int32(max(1, min(p.s.c.opt.Credit, duplex.Waiting/max(p.recentSize, 1))))
	if p.blocked || p.closed || p.attaching || int32(p.limit-p.finished) > credit*3/10 {
		return
	}
	p.limit = p.finished + uint32(credit)
	p.sendFlow()
}

// sendFlow sends the current credit to the client. mu is held.
func (p *producer) sendFlow() {
	p.s.c.out.add(item{session: p.s, body: &wire.Flow{
		Handle: wire.Some(p.handle), DeliveryCount: wire.Some(p.count), LinkCredit: wire.Some(uint32(max(int32(p.limit-p.count), 0))),
	}})
}

// updateBlocked suspends new credit while the link is blocked by flow control, and resumes it
// afterwards.
func (p *producer) updateBlocked() {
	c := p.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	p.blocked = c.Turns.Busy(&p.line)
	p.replenish()
}

// transfer handles one frame of a message [AMQP 2.6.14], and processes the message when it is
// complete.
func (s *session) transfer(t *wire.Transfer, payload []byte) error {
	c := s.c
	c.mu.Lock()
	s.countTransfer()
	l := s.links[t.Handle]
	var incomplete *transaction
	if l == nil {
		incomplete = c.transactionOf(t.State)
	}
	c.mu.Unlock()
	incomplete.markRollbackOnly(errIncomplete)
	switch l := l.(type) {
	case *producer:
		m, err := l.addTransfer(t, payload)
		if m == nil {
			break
		}
		m.tx, m.err = c.enlist(m.state)
		if err == nil {
			partial, _ := c.memoryUse()
			c.Handle(partial, func() { c.Turns.Do(&l.line, m.size, func() { l.execute(m) }) })
			break
		}
		m.tx.markRollbackOnly(err)
		m.tx.finishWork(c)
		s.forceDetach(t.Handle, l, err)
	case *consumer:
		s.fail(wire.NotAllowed, "unexpected transfer on link %d: the client is the receiver on this link", t.Handle)
	} // transfers still in transit to a refused link are dropped
	return nil
}

// addTransfer appends a frame to the current message. It returns the message when the message is
// complete, or together with an error when a limit is exceeded.
func (p *producer) addTransfer(t *wire.Transfer, payload []byte) (*incoming, error) {
	c := p.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	m := p.current
	if m == nil {
		p.count++
		m = &incoming{id: t.DeliveryID.Or(0), localHandle: p.count - p.first, format: t.MessageFormat.Or(0)}
		p.beginMessage(m)
	}
	m.settled, m.resumed = m.settled || t.Settled.Or(false), m.resumed || t.Resume
	if tx, ok := t.State.(*wire.TransactionalState); ok { // no limit counts the state, so only its id is kept
		m.state = &wire.TransactionalState{TxnID: slices.Clone(tx.TxnID[:min(len(tx.TxnID), maxTxnID)])}
	} else if t.State != nil {
		m.state = nil
	}
	if int32(p.limit-p.count) < 0 {
		return m, newError(wire.TransferLimitExceeded, "link credit exceeded: received message %d, but the credit ends at %d", p.count, p.limit)
	}
	if t.Aborted || m.resumed && !t.More {
		p.endMessage()
		p.finished++
		p.replenish()
		return nil, nil
	}
	if n := m.size + len(payload); n > c.opt.MaxMessage {
		return m, newError(wire.MessageSizeExceeded, "the message exceeds the limit of %d bytes (wireFormat.maxFrameSize)", c.opt.MaxMessage)
	}
	if c.mu.partialBytes+len(payload) > 2*c.opt.MaxMessage {
		return m, newError(wire.ResourceLimitExceeded, "the partly received messages on this connection exceed the limit of %d bytes", 2*c.opt.MaxMessage)
	}
	c.mu.partialBytes += len(payload)
	m.add(payload, t.More)
	if t.More {
		return nil, nil
	}
	p.endMessage()
	p.received++
	p.pending++
	m.sequence = p.received
	p.recentSize = max(m.size, p.recentSize-p.recentSize/8)
	return m, nil
}

// send passes a message to the broker. It may block because of flow control.
func (p *producer) send(in *incoming) {
	err := in.err
	var m *message.Message
	if err == nil {
		m, err = p.toMessage(in)
	}
	done := func(err error) { p.settle(in, err) }
	if err == nil {
		from := p.dedupIdentity(m.JMSMessageID())
		from.NoReply = in.settled
		err = p.conn.Send(from, m, in.tx.brokerTx(), done)
	}
	if err != nil {
		in.tx.markRollbackOnly(err)
		done(err)
	}
	in.tx.finishWork(p.s.c)
}

// toMessage converts a received AMQP message to a broker message.
func (p *producer) toMessage(in *incoming) (*message.Message, error) {
	transformer, _ := mapping.ParseTransformer(p.s.c.opt.Transformer)
	payload, err := mapping.WithUser(in.payload, p.s.c.userID)
	in.payload = nil // in waits for the outcome, and the message may need only a part
	if err != nil {
		return nil, newError("amqp:decode-error", "cannot decode the message to replace its user-id: %v", err)
	}
	m, err := transformer.Accept(payload, in.format, time.Now(), p.conn.Budget().Of(limits.HeaderMemory)/limits.HeaderGrowth)
	if err != nil {
		return nil, newError(wire.ResourceLimitExceeded, "%v", err)
	}
	if !p.dest.IsZero() {
		m.Destination = p.dest
	} else if m.Destination.IsZero() {
		return nil, newError("failed", "Missing to field for message sent to an anonymous producer") // ActiveMQ's wording
	} else if m.Destination, _, err = parseAddress(mapping.Address(m.Destination)); err != nil {
		return nil, err
	}
	m.ID = p.id + ":" + strconv.FormatUint(uint64(in.localHandle), 10)
	m.UserID = p.s.c.userID
	return m, nil
}

// settle sends the outcome of a message to the client, unless the message was presettled.
func (p *producer) settle(in *incoming, err error) {
	c := p.s.c
	if err != nil && mustNotReply(err) {
		return // the broker ends the connection
	}
	if err != nil && p.detachOnError {
		p.detachWithError(in, err)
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
		p.s.sendOutcome(wire.RoleReceiver, in.id, state)
	}
	p.outcomeQueued(in)
}

// detachWithError detaches the link instead of sending an outcome for the message.
func (p *producer) detachWithError(in *incoming, err error) {
	c := p.s.c
	p.s.forceDetach(p.remoteHandle, p, err)
	c.mu.Lock()
	defer c.mu.Unlock()
	p.outcomeQueued(in)
}

var accepted = &wire.Accepted{}

// sendOutcome queues a disposition that settles a delivery. Consecutive accepted deliveries share
// one frame. mu is held.
func (s *session) sendOutcome(role bool, id uint32, state wire.State) {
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
