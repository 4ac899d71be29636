package effects

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// openWire sends the commands of ActiveMQ's Java client.
type openWire struct {
	*peer.Peer
	client    *client
	consumers sync.Map // *subscription by the value of the consumer ID
	next      int64    // last number of a consumer, producer or message
	producers map[destination]*wire.ProducerID
	begun     bool // a transaction is open
}

var openWireKinds = map[string]wire.Type{"queue": wire.TypeQueue, "topic": wire.TypeTopic, "temp-queue": wire.TypeTempQueue, "temp-topic": wire.TypeTempTopic}

func dialOpenWire(ctx context.Context, c *client, o options) (conversation, error) {
	w := &openWire{client: c, producers: map[destination]*wire.ProducerID{}}
	login := wire.ConnectionInfo{ClientID: o["id"], UserName: o["user"], Password: o["password"], Manageable: true, FaultTolerant: o["failover"] != ""}
	if id := o["connection"]; id != "" {
		login.ConnectionID = &wire.ConnectionID{Value: id}
	}
	var err error
	if w.Peer, err = peer.Open(ctx, c.socket, peer.Options{Login: login, Handle: w.handle, Inactivity: time.Hour}); err != nil {
		return nil, err
	}
	fmt.Fprintf(&c.seen, "%+v %+v\n", w.Offered(), *w.Broker())
	return w, nil
}

func (w *openWire) handle(d wire.Data) {
	switch d := d.(type) {
	case *wire.MessageDispatch:
		if s, ok := w.consumers.Load(d.ConsumerID.Value); ok && d.Message != nil {
			s.(*subscription).deliver(w.incoming(d))
		}
	case *wire.ConnectionError:
		fmt.Fprintln(&w.client.seen, d.Exception.Message)
	default:
		fmt.Fprintf(&w.client.seen, "%v %+v\n", d.Type(), d)
	}
}

func (w *openWire) incoming(d *wire.MessageDispatch) incoming {
	m := d.Message
	fields := map[string]string{"body": string(m.Content), "persistent": strconv.FormatBool(m.Persistent), "ttl": remaining(m.Expiration),
		"user": m.UserID, "destination": m.Destination.Name, "kind": m.Kind.String()}
	if m.OriginalDestination != nil {
		fields["original"] = m.OriginalDestination.Name
	}
	if inner, ok := m.DataStructure.(*wire.Message); ok { // an advisory that contains a message
		fields["body"] = string(inner.Content)
	}
	properties, _ := wire.DecodeMap(m.Properties) // a step that expects a property fails without it
	for _, p := range properties {
		fields[p.Name] = fmt.Sprint(p.Value)
	}
	return incoming{fields, func(ctx context.Context, accept bool) error {
		ack := &wire.MessageAck{ConsumerID: d.ConsumerID, Destination: d.Destination, AckType: wire.AckIndividual, FirstMessageID: m.MessageID, LastMessageID: m.MessageID, MessageCount: 1}
		if !accept {
			ack.AckType = wire.AckPoison
		}
		return w.Ask(ctx, ack)
	}}
}

func (w *openWire) send(ctx context.Context, m outgoing) error {
	to := &wire.Destination{Kind: openWireKinds[m.to.kind], Name: m.to.name}
	if w.producers[m.to] == nil {
		w.next++
		id := w.Producer(w.next)
		if err := w.Ask(ctx, &wire.ProducerInfo{ProducerID: id, Destination: to}); err != nil {
			return err
		}
		w.producers[m.to] = id
	}
	w.next++
	id := w.producers[m.to]
	out := &wire.Message{Kind: wire.TypeBytesMessage, ProducerID: id, MessageID: &wire.MessageID{ProducerID: id, ProducerSequenceID: w.next}, Destination: to,
		Content: m.body, Persistent: m.persistent, Priority: uint8(m.priority), Timestamp: m.sent.UnixMilli(), Expiration: max(m.expires.UnixMilli(), 0)}
	if m.reply != "" {
		out.ReplyTo = &wire.Destination{Kind: openWireKinds["queue"], Name: m.reply}
	}
	if m.transacted {
		out.TransactionID = &wire.LocalTransactionID{Value: 1, ConnectionID: *w.ID()}
		if !w.begun {
			if err := w.Ask(ctx, &wire.TransactionInfo{ConnectionID: w.ID(), TransactionID: out.TransactionID}); err != nil {
				return err
			}
		}
		w.begun = true
	}
	var properties []wire.Property
	for name, value := range m.properties {
		properties = append(properties, wire.Property{Name: name, Value: value})
	}
	var err error
	if out.Properties, err = wire.AppendMap(nil, properties); err != nil {
		return err
	}
	if out.Compressed = m.compressed; m.compressed {
		if out.Content, err = wire.Deflate(out.Kind, m.body); err != nil {
			return err
		}
	}
	return w.Ask(ctx, out)
}

func (w *openWire) subscribe(ctx context.Context, s *subscription) error {
	w.next++
	o := s.options
	info := &wire.ConsumerInfo{ConsumerID: w.Consumer(w.next), Destination: &wire.Destination{Kind: openWireKinds[s.from.kind], Name: s.from.name},
		Selector: o["selector"], SubscriptionName: o["durable"], Browser: o["browser"] != "", Retroactive: o["retroactive"] != "", Priority: int8(o.number("priority", 0))}
	prefetch := 1000 // the defaults of the Java client
	switch {
	case info.Browser:
		prefetch = 500
	case info.SubscriptionName != "":
		prefetch = 100
	case s.from.kind == "topic":
		prefetch = 32767
	}
	info.PrefetchSize = int32(o.number("prefetch", prefetch))
	if kind := info.Destination.Kind; kind == wire.TypeTempQueue || kind == wire.TypeTempTopic {
		if err := w.Ask(ctx, &wire.DestinationInfo{ConnectionID: w.ID(), Destination: info.Destination}); err != nil {
			return err
		}
	}
	w.consumers.Store(w.next, s)
	return w.Ask(ctx, info)
}

func (w *openWire) close() { w.Close() }
