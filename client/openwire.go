package client

import (
	"crypto/rand"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/handshake"
	"github.com/quorate/quorate/openwire/wire"
	"github.com/quorate/quorate/stomp/frame"
)

// openwire is ActiveMQ's own protocol. Its packets are commands, which each connection
// encodes in its own way.
//
// All connections of a client have one id, so that a broker that has not noticed the end of
// the last one gives it up, and one session. The client's own messages and those of
// transactions have a producer each, whose numbers rise for ever: by them the broker
// recognises what comes twice.
type openwire struct {
	opt       *Options
	target    *Target
	reconnect atomic.Bool // it was logged in before

	connection           *wire.ConnectionID
	session              *wire.SessionID
	producer, txProducer *wire.ProducerID // within transactions
	txSequence           atomic.Int64     // of within
	lastDestination      atomic.Pointer[cachedDestination]
}

// A place is a destination as it was written, for the next message to the same one.
type cachedDestination struct {
	name string
	to   *wire.Destination
}

const sessionID = 1

func newOpenwire(o *Options, t *Target) *openwire {
	id := "ID:quorate-" + rand.Text()
	return &openwire{opt: o, target: t, connection: &wire.ConnectionID{Value: id}, session: &wire.SessionID{ConnectionID: id, Value: sessionID},
		producer:   &wire.ProducerID{ConnectionID: id, SessionID: sessionID, Value: 1},
		txProducer: &wire.ProducerID{ConnectionID: id, SessionID: sessionID, Value: 2}}
}

// offer is what this side of a connection would like.
func (p *openwire) offer() wire.Options {
	idle := p.target.Inactivity
	if idle == 0 {
		idle = 3 * p.opt.HeartBeat[1]
	}
	return handshake.Offer(idle)
}

func (p *openwire) info() *wire.ConnectionInfo {
	o := p.opt
	info := &wire.ConnectionInfo{ConnectionID: p.connection, ClientID: o.ClientID, UserName: o.Login, Password: o.Passcode, Manageable: true,
		FaultTolerant: p.target.MaxAttempts != 0, FailoverReconnect: p.reconnect.Load()}
	if info.ClientID == "" {
		info.ClientID = p.connection.Value // ActiveMQ demands one
	}
	return info
}

func head(r receipt) wire.Head { return wire.Head{CommandID: int32(r), ResponseRequired: r != 0} }

// send copies the message: the caller may change it afterwards.
func (p *openwire) send(m *Message, number uint64, tx *Tx, r receipt) (packet, error) {
	producer, sequence := p.producer, int64(number)
	if tx != nil {
		producer, sequence = p.txProducer, p.txSequence.Add(1)
	}
	w := &wire.Message{Head: head(r), Kind: wire.TypeBytesMessage, ProducerID: producer, Persistent: m.Persistent, Priority: 4,
		MessageID: &wire.MessageID{ProducerID: producer, ProducerSequenceID: sequence}, Timestamp: time.Now().UnixMilli()}
	if tx != nil {
		w.TransactionID = p.transaction(tx)
	}
	switch {
	case m.Text:
		w.Kind, w.Content = wire.TypeTextMessage, wire.AppendText(make([]byte, 0, 4+len(m.Body)), m.Body)
	case len(m.Body) > 0:
		w.Content = append([]byte(nil), m.Body...)
	}
	var err error
	if w.Destination, err = p.destination(m.Destination); err != nil {
		return nil, err
	}
	return w, p.setHeaders(w, m.Headers)
}

// destination reads a name of STOMP's form. Its options are for subscriptions.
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

// unsubscribe tells how far the application has read: what is behind goes back to its
// queue as if it had not been delivered.
func (p *openwire) unsubscribe(s *Subscription, deletes bool, r receipt) packet {
	remove := &wire.RemoveInfo{Head: head(r), ObjectID: p.consumer(s), LastDeliveredSequenceID: s.lastSeen()}
	if !deletes {
		return remove
	}
	remove.Head = wire.Head{}
	to, _ := p.destination(s.spec.Destination) // it was read before
	return []wire.Command{remove, &wire.DestinationInfo{Head: head(r), ConnectionID: p.connection, Destination: to, OperationType: wire.RemoveDestination}}
}

// lastSeen returns the broker's number of the last message that Receive returned.
func (s *Subscription) lastSeen() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h, ok := s.mu.last.(*ackHandle); ok {
		return h.id.BrokerSequenceID
	}
	return wire.NothingDelivered
}

// A handle is by what a delivery is acknowledged.
type ackHandle struct {
	id     *wire.MessageID
	from   *wire.Destination
	number int32 // of the delivery, on its connection
	stream *stream
}

// A stream is a subscription on one connection.
type stream struct {
	consumer  *wire.ConsumerID
	delivered int32        // only the reader uses it
	settled   atomic.Int32 // the last delivery that was acknowledged with all before it
}

// settle acknowledges one message, or all up to it if the subscription is cumulative. A
// transaction has those that it had already.
func (p *openwire) settle(d *Delivery, refused bool, tx *Tx, r receipt) packet {
	h := d.handle.(*ackHandle)
	a := &wire.MessageAck{Head: head(r), Destination: h.from, ConsumerID: h.stream.consumer, AckType: wire.AckIndividual,
		FirstMessageID: h.id, LastMessageID: h.id, MessageCount: 1}
	if tx != nil {
		a.TransactionID = p.transaction(tx)
	}
	switch {
	case refused:
		a.AckType = wire.AckPoison
	case d.sub.spec.Cumulative:
		a.AckType, a.FirstMessageID = wire.AckStandard, nil
		a.MessageCount = max(h.number-h.stream.settled.Swap(h.number), 1)
	}
	return a
}

// bye tells how far the application has read: one number is for all subscriptions.
func (p *openwire) disconnect(subs []*Subscription, r receipt) packet {
	last := int64(wire.NothingDelivered)
	for _, s := range subs {
		last = max(last, s.lastSeen())
	}
	return &wire.RemoveInfo{Head: head(r), ObjectID: p.connection, LastDeliveredSequenceID: last}
}

// refusal turns an exception into an error.
func refusal(t *wire.Throwable) *ServerError {
	switch {
	case t == nil:
		return &ServerError{Message: "refused without a reason"}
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
