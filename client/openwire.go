package client

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/client/endpoint"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// openwire implements protocol for OpenWire, ActiveMQ's native protocol. Its packets are commands,
// which each connection encodes in its negotiated wire format.
//
// All connections of a client use the same connection ID and one session. A broker that still holds
// the previous connection therefore replaces it. The client has one producer for transacted
// messages and one for all others. Their sequence numbers never restart, so the broker can detect
// duplicates.
type openwire struct {
	opt       *Options
	target    *endpoint.Target
	reconnect atomic.Bool // an earlier connection has logged in

	connection           *wire.ConnectionID
	session              *wire.SessionID
	producer, txProducer *wire.ProducerID // for messages outside and inside transactions
	txSequence           atomic.Int64     // last sequence number of txProducer
	lastDestination      atomic.Pointer[cachedDestination]

	temps struct {
		sync.Mutex
		lastUse map[wire.Destination]uint64 // the value of uses at that time
		uses    uint64
	}
}

// maxResumedTemps limits the temporary destinations that a login creates again. The client never deletes one, so
// older ones could use up the broker's limit. A subscription creates its destination in any case.
const maxResumedTemps = 1000

// useTemp records the use of a temporary destination.
func (p *openwire) useTemp(d wire.Destination) {
	t := &p.temps
	t.Lock()
	defer t.Unlock()
	if t.uses++; t.lastUse == nil {
		t.lastUse = map[wire.Destination]uint64{}
	}
	if t.lastUse[d] = t.uses; len(t.lastUse) > 2*maxResumedTemps {
		oldest := t.lastUse[latest(t.lastUse)[0]]
		maps.DeleteFunc(t.lastUse, func(_ wire.Destination, used uint64) bool { return used < oldest })
	}
}

// recentTemps returns the temporary destinations that a login creates again.
func (p *openwire) recentTemps() []wire.Destination {
	p.temps.Lock()
	defer p.temps.Unlock()
	return latest(p.temps.lastUse)
}

// latest returns the last maxResumedTemps destinations, in the order of their use.
func latest(lastUse map[wire.Destination]uint64) []wire.Destination {
	all := slices.SortedFunc(maps.Keys(lastUse), func(a, b wire.Destination) int { return cmp.Compare(lastUse[a], lastUse[b]) })
	return all[max(len(all)-maxResumedTemps, 0):]
}

// A cachedDestination is the most recently parsed destination, which the next message usually
// repeats.
type cachedDestination struct {
	name string
	to   *wire.Destination
}

const sessionID = 1

func newOpenwire(o *Options, t *endpoint.Target) *openwire {
	id := "ID:quorate-" + rand.Text()
	return &openwire{opt: o, target: t, connection: &wire.ConnectionID{Value: id}, session: &wire.SessionID{ConnectionID: id, Value: sessionID},
		producer:   &wire.ProducerID{ConnectionID: id, SessionID: sessionID, Value: 1},
		txProducer: &wire.ProducerID{ConnectionID: id, SessionID: sessionID, Value: 2}}
}

// offer returns the wire format options that the client proposes.
func (p *openwire) offer() wire.Options {
	idle := p.target.Inactivity
	if idle == 0 {
		idle = 3 * p.opt.HeartBeat[1]
	}
	return wire.HandshakeOffer(idle)
}

func (p *openwire) info() *wire.ConnectionInfo {
	o := p.opt
	info := &wire.ConnectionInfo{ConnectionID: p.connection, ClientID: o.ClientID, UserName: o.Login, Password: o.Passcode, Manageable: true,
		FaultTolerant: p.target.MaxAttempts != 0, FailoverReconnect: p.reconnect.Load()}
	if info.ClientID == "" {
		info.ClientID = p.connection.Value // ActiveMQ requires a client ID
	}
	return info
}

func head(r receipt) wire.Head { return wire.Head{CommandID: int32(r), ResponseRequired: r != 0} }

// send copies the message, so the caller may change it afterwards.
func (p *openwire) send(m outgoing, number uint64, tx *Tx, r receipt) (_ packet, err error) {
	producer, sequence := p.producer, int64(number)
	if tx != nil {
		producer, sequence = p.txProducer, p.txSequence.Add(1)
	}
	w := &wire.Message{Head: head(r), Kind: wire.TypeBytesMessage, ProducerID: producer, Persistent: m.persistent, Priority: 4,
		MessageID: &wire.MessageID{ProducerID: producer, ProducerSequenceID: sequence}, Timestamp: time.Now().UnixMilli()}
	if tx != nil {
		w.TransactionID = p.transaction(tx)
	}
	if w.Destination, err = p.destination(m.destination); err != nil {
		return nil, err
	}
	switch {
	case m.kind == MapBody:
		w.Kind = wire.TypeMapMessage
		w.Content, err = wire.AppendMap(nil, m.entries)
	case m.kind == TextBody:
		w.Kind, w.Content = wire.TypeTextMessage, wire.AppendText(make([]byte, 0, 4+len(m.body)), m.body)
	case len(m.body) > 0:
		w.Content = append([]byte(nil), m.body...)
	}
	return w, cmp.Or(err, p.setHeaders(w, m.headers, m.properties))
}

func (p *openwire) messageID(sent packet) string { return sent.(*wire.Message).MessageID.String() }

// destination parses a destination name in STOMP's form. It ignores the options, which apply only
// to subscriptions.
func (p *openwire) destination(name string) (*wire.Destination, error) {
	if l := p.lastDestination.Load(); l != nil && l.name == name {
		return l.to, nil
	}
	plain, _, _ := strings.Cut(name, "?")
	to, err := parseDestination(plain, p.connection.Value)
	if err == nil {
		p.lastDestination.Store(&cachedDestination{name, to})
	}
	return to, err
}

func (p *openwire) transaction(tx *Tx) *wire.LocalTransactionID {
	return &wire.LocalTransactionID{Value: int64(tx.number), ConnectionID: *p.connection}
}

func (p *openwire) transact(tx *Tx, s step, r receipt) packet {
	return &wire.TransactionInfo{Head: head(r), ConnectionID: p.connection, TransactionID: p.transaction(tx),
		Step: [...]wire.TransactionStep{begin: wire.Begin, commit: wire.CommitOnePhase, abort: wire.Rollback}[s]}
}

func (p *openwire) consumer(s *Subscription) *wire.ConsumerID {
	return &wire.ConsumerID{ConnectionID: p.connection.Value, SessionID: sessionID, Value: int64(s.number)}
}

func (p *openwire) subscribe(s *Subscription) (packet, error) {
	info, err := p.consumerInfo(&s.spec)
	if err != nil {
		return nil, err
	}
	info.Head, info.ConsumerID = head(s.receipt), p.consumer(s)
	return info, nil
}

// unsubscribe returns the packet that ends a subscription. The packet names the last message that
// the application has received, so that later prefetched messages return to their queue without the
// redelivered flag.
func (p *openwire) unsubscribe(s *Subscription, deletes bool, r receipt) packet {
	remove := &wire.RemoveInfo{Head: head(r), ObjectID: p.consumer(s), LastDeliveredSequenceID: s.lastSeen()}
	if !deletes {
		return remove
	}
	remove.Head = wire.Head{}
	to, _ := p.destination(s.spec.Destination) // subscribe has already validated the name
	return []wire.Command{remove, &wire.DestinationInfo{Head: head(r), ConnectionID: p.connection, Destination: to, OperationType: wire.RemoveDestination}}
}

// lastSeen returns the broker's sequence ID of the last message that Receive returned.
func (s *Subscription) lastSeen() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h, ok := s.mu.last.(*ackHandle); ok {
		return h.id.BrokerSequenceID
	}
	return wire.NothingDelivered
}

// An ackHandle holds the data that is needed to acknowledge a delivery.
type ackHandle struct {
	id       *wire.MessageID
	from     *wire.Destination
	consumer *wire.ConsumerID
}

// settle returns the packet that acknowledges one message, or all messages up to it if the
// subscription is cumulative.
func (p *openwire) settle(d *Delivery, covered []received, refused bool, tx *Tx, r receipt) packet {
	h := d.handle.(*ackHandle)
	a := &wire.MessageAck{Head: head(r), Destination: h.from, ConsumerID: h.consumer, AckType: wire.AckIndividual,
		FirstMessageID: h.id, LastMessageID: h.id, MessageCount: 1}
	if tx != nil {
		a.TransactionID = p.transaction(tx)
	}
	switch {
	case refused:
		a.AckType = wire.AckPoison
	case d.sub.spec.Cumulative:
		if d.sub.unsettled.commits.Load() > 0 { // a range would include the messages of a commit that the broker refuses meanwhile
			return individually(a, covered)
		}
		a.AckType, a.FirstMessageID, a.MessageCount = wire.AckStandard, nil, int32(max(len(covered), 1))
	}
	return a
}

// individually returns one acknowledgement like last for each other covered delivery, and then last.
func individually(last *wire.MessageAck, covered []received) (all []wire.Command) {
	for _, r := range covered {
		if h := r.handle.(*ackHandle); h.id != last.LastMessageID {
			a := *last
			a.Head, a.Destination, a.FirstMessageID, a.LastMessageID = wire.Head{}, h.from, h.id, h.id
			all = append(all, &a)
		}
	}
	return append(all, last)
}

// disconnect returns the packet that ends the connection. The packet names the last message that
// the application has received, with one sequence ID for all subscriptions.
func (p *openwire) disconnect(subs []*Subscription, r receipt) packet {
	last := int64(wire.NothingDelivered)
	for _, s := range subs {
		last = max(last, s.lastSeen())
	}
	return &wire.RemoveInfo{Head: head(r), ObjectID: p.connection, LastDeliveredSequenceID: last}
}

// refusal converts an OpenWire exception to a ServerError.
func refusal(t *wire.Throwable) *ServerError {
	switch {
	case t == nil:
		return &ServerError{Message: "the broker refused the request without a reason"}
	case t.Message == "":
		return &ServerError{Message: t.Class}
	}
	return &ServerError{Message: t.Message, Detail: "(" + t.Class + ")"}
}

// header appends a header if it has a value.
func header(to []frame.Header, name, value string) []frame.Header {
	if value == "" {
		return to
	}
	return append(to, frame.Header{Name: name, Value: value})
}
