package permissions

import (
	"context"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/client/endpoint"
	ow "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/bridge"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// dial logs ann in. The returned connection accepts STOMP frames, and translates them if the
// protocol is AMQP.
func (f *fixture) dial(protocol string) *wire.Conn {
	f.t.Helper()
	dial := wire.Dial
	if protocol == "amqp" {
		dial = wire.DialAMQP
	}
	c, err := dial(f.listen(protocol), patience, "login", "ann", "passcode", password, "client-id", clientID)
	f.must(err)
	f.t.Cleanup(func() { c.Close() })
	return c
}

// request sends a frame, and reports whether it was confirmed.
func request(c *wire.Conn, command string, headers ...string) bool {
	if c.Write(command, nil, append(headers, "receipt", "r")...) != nil {
		return false
	}
	for {
		if answer, err := c.Read(); err != nil || answer.Command != "MESSAGE" {
			return err == nil && answer.Command == "RECEIPT"
		}
	}
}

func headersOf(o operation) []string {
	headers := append(o.properties(), "destination", "/queue/"+o.to, "persistent", "true")
	if o.replyTo != "" {
		headers = append(headers, "reply-to", "/queue/"+o.replyTo)
	}
	return headers
}

func direct(protocol string) func(*fixture, operation) func() {
	return func(f *fixture, o operation) func() {
		c := f.dial(protocol)
		return func() {
			switch o.name {
			case "receive":
				offer(f)
				if request(c, "SUBSCRIBE", "id", "1", "destination", "/queue/shop.stock", "ack", "client", "activemq.prefetchSize", "1") {
					f.awaitDispatch()
				}
			case "unsubscribe":
				request(c, "UNSUBSCRIBE", "id", "1", "activemq.subscriptionName", subscription)
			default:
				request(c, "SEND", headersOf(o)...)
			}
		}
	}
}

// awaitDispatch waits for a delivery. Call it only after a subscription was confirmed.
func (f *fixture) awaitDispatch() { f.await("a delivery", func() bool { return dispatched(f) > 0 }) }

func inTransaction(f *fixture, o operation) func() {
	c := f.dial("stomp")
	request(c, "BEGIN", "transaction", "t")
	request(c, "SEND", append(headersOf(o), "transaction", "t")...)
	if o.name == "create" { // the send has created the queue, and the commit has to create it again
		_ = f.Broker.Delete(f.context(), "shop.created") // the queue is missing if the send was refused
	}
	return func() { request(c, "COMMIT", "transaction", "t") }
}

// bySchedule requests the operation through a scheduled message that becomes due after a failover.
// If the broker refuses the message then, the message must be in the dead letter queue.
func bySchedule(properties ...string) func(*fixture, operation) func() {
	return func(f *fixture, o operation) func() {
		if !request(f.dial("stomp"), "SEND", slices.Concat(headersOf(o), properties)...) {
			return func() {}
		}
		if o.name == "create" { // the send has created the queue, and the delivery has to create it again
			f.must(f.Broker.Delete(f.context(), "shop.created"))
		}
		return func() {
			f.Failover()
			f.must(f.Broker.Reschedule(f.context(), f.jobs()[0].ID, time.Now()))
			f.await("a delivery or a dead letter", func() bool { return o.hasTakenEffect(f) || len(f.messages("ActiveMQ.DLQ")) > 0 })
			for _, m := range f.messages("ActiveMQ.DLQ") {
				cause, _ := m.Property("dlqDeliveryFailureCause")
				_, owner := m.Property("quorate-scheduled-by")
				if text, _ := cause.(string); !strings.Contains(text, "User ann is not authorized") || owner {
					f.t.Errorf("the dead letter has the properties %v", m.Properties)
				}
			}
		}
	}
}

// openWire logs ann in over OpenWire. If reused is set, root first logs in and out on the same
// socket.
func openWire(reused bool) func(*fixture, operation) func() {
	return func(f *fixture, o operation) func() {
		conn, err := net.Dial("tcp", f.listen("openwire"))
		f.must(err)
		ann := ow.ConnectionInfo{UserName: "ann", Password: password, ClientID: clientID}
		first := ann
		if reused {
			first.UserName = "root"
		}
		p, err := peer.Open(f.context(), conn, peer.Options{Login: first, Inactivity: -1})
		f.must(err)
		f.t.Cleanup(func() { p.Break(peer.ErrClosed) })
		if reused {
			ann.ConnectionID = p.ID()
			f.must(p.Ask(f.context(), &ow.RemoveInfo{ObjectID: p.ID()}))
			f.must(p.Ask(f.context(), &ann))
		}
		return func() {
			if o.name == "receive" {
				offer(f)
			}
			err := p.Ask(f.context(), openWireCommand(f, p, o))
			if f.t.Log("the answer:", err); err == nil && o.name == "receive" {
				f.awaitDispatch()
			}
		}
	}
}

func openWireCommand(f *fixture, p *peer.Peer, o operation) ow.Command {
	switch o.name {
	case "receive":
		return &ow.ConsumerInfo{ConsumerID: p.Consumer(1), Destination: &ow.Destination{Kind: ow.TypeQueue, Name: "shop.stock"}, PrefetchSize: 1}
	case "unsubscribe":
		return &ow.RemoveSubscriptionInfo{ConnectionID: p.ID(), ClientID: clientID, SubscriptionName: subscription}
	}
	producer := &ow.ProducerID{ConnectionID: p.ID().Value, SessionID: 1, Value: 1}
	m := &ow.Message{Kind: ow.TypeBytesMessage, ProducerID: producer, MessageID: &ow.MessageID{ProducerID: producer, ProducerSequenceID: 1},
		Destination: &ow.Destination{Kind: ow.TypeQueue, Name: o.to}, Persistent: true, UserID: "root"}
	if o.replyTo != "" {
		m.ReplyTo = &ow.Destination{Kind: ow.TypeQueue, Name: o.replyTo}
	}
	var properties []ow.Property
	for pair := range slices.Chunk(o.properties(), 2) {
		properties = append(properties, ow.Property{Name: pair[0], Value: pair[1]})
	}
	var err error
	m.Properties, err = ow.AppendMap(nil, properties)
	f.must(err)
	return m
}

func byHTTP(f *fixture, o operation) func() {
	do := f.console()
	do("ann", "GET", "/api/message/public.empty?type=queue&readTimeout=0&clientId=c", "") // the login and its connection are cached
	return func() {
		switch o.name {
		case "receive":
			offer(f)
			do("ann", "GET", "/api/message/shop.stock?type=queue&clientId=c", "")
		case "unsubscribe":
			do("ann", "DELETE", "/api/v1/subscriptions?client="+clientID+"&name="+url.QueryEscape(subscription), "")
		default:
			query := url.Values{"type": {"queue"}, "body": {"text"}}
			for pair := range slices.Chunk(o.properties(), 2) {
				query.Set(pair[0], pair[1])
			}
			if o.replyTo != "" {
				query.Set("JMSReplyTo", "queue://"+o.replyTo)
			}
			do("ann", "POST", "/api/message/"+o.to+"?"+query.Encode(), "")
		}
	}
}

// byRetry has ann retry a dead-lettered message through the console, which requires a console role.
func byRetry(f *fixture, o operation) func() {
	do := f.console()
	do("ann", "GET", "/api/v1/queues", "")
	original := map[string]string{"send": "shop.received", "create": "shop.created"}[o.name]
	f.post(message.Message{Destination: queue("ActiveMQ.DLQ"), Original: queue(original), Properties: []message.Property{{Name: "dlqDeliveryFailureCause", Value: "rejected"}}})
	return func() { do("ann", "POST", "/api/v1/queues/ActiveMQ.DLQ/retry", `{"all":true}`) }
}

// byBridge has another broker connect as ann. That broker forwards the operation's message, or
// consumes from a queue.
func byBridge(f *fixture, o operation) func() {
	other := solo.Start(f.t, master.Config{Name: "other", NoScheduler: true})
	var serving sync.WaitGroup
	network := bridge.New(bridge.Near{Name: "other", Logger: slog.New(slog.DiscardHandler), Durable: func() []bridge.Durable { return nil }, Dial: func() net.Conn {
		near, far := net.Pipe()
		serving.Go(func() {
			_ = openwire.Serve(context.Background(), far, other.Broker, openwire.Options{BrokerName: "other", Inactivity: -1, Steal: true, Inner: true})
		})
		return near
	}})
	f.t.Cleanup(func() {
		network.Cut()
		serving.Wait()
	})
	terms := &bridge.Terms{Name: "NC", MessageTTL: 1, ConsumerTTL: 1, Prefetch: 10, StaticOnly: true, RemoteUser: "ann", RemotePassword: password,
		Static: []message.Destination{queue(o.to)}, InitialDelay: time.Hour, MaxDelay: time.Hour, BackOff: 1}
	if o.name == "receive" {
		terms.Duplex, terms.Static = true, []message.Destination{queue("shop.stock")}
	}
	address := f.listen("openwire")
	network.Connect(terms, []bridge.Far{{URL: "tcp://" + address, Target: endpoint.Target{Addresses: []string{address}, OpenWire: true}}})
	f.await("the bridge", func() bool {
		s := network.Bridges()[0]
		return s.Connected || s.Trouble != "" && s.Trouble != "connecting for the first time"
	})
	if o.name == "receive" {
		f.bridged = other.Broker
		f.await("the subscription", func() bool {
			return network.Bridges()[0].Trouble != "" || slices.ContainsFunc(f.Broker.Destinations(), func(d master.DestinationStats) bool {
				return d.Destination == queue("shop.stock") && d.Consumers > 0
			})
		})
	}
	return func() {
		if o.name == "receive" {
			offer(f)
		} else {
			m := &message.Message{Destination: queue(o.to), Persistent: true, UserID: "root"}
			if o.replyTo != "" {
				m.ReplyTo = queue(o.replyTo)
			}
			for pair := range slices.Chunk(o.properties(), 2) {
				m = m.With(pair[0], pair[1])
			}
			_, err := other.Broker.Post(f.context(), m)
			f.must(err)
		}
		f.await("the bridge's outcome", func() bool {
			s := network.Bridges()[0]
			return s.Forwarded+s.Fetched > 0 || s.Trouble != "" || !s.Connected
		})
	}
}
