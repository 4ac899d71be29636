package payloads

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/protocol/amqp"
	"github.com/quorate/quorate/internal/protocol/mqtt"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

const (
	topic    = "VirtualTopic.T"
	selector = "colour = 'red'"
	group    = "g"
	patience = time.Minute
)

// queueOf returns the name of a consumer's queue on the virtual topic.
func queueOf(consumer string) string { return "Consumer." + consumer + "." + topic }

// An envelope holds the message fields that the broker must honour regardless of the message's
// random content.
type envelope struct {
	label      string // the property that identifies the message
	colour     string // the property that the selector reads
	persistent bool
	expired    bool
	delay      time.Duration
}

// A sample is the random content of a message in the encoding of one protocol.
type sample interface {
	// send returns when the broker has confirmed the message.
	send(e envelope)
	// compare reports how a message that a consumer of the same protocol received differs from the
	// sample.
	compare(received any, e envelope) error
	// portable returns the body that every protocol must see. ok is false if the protocols see different bodies.
	portable() (body []byte, ok bool)
}

// An arrival is a message that a consumer has received.
type arrival struct {
	label   string
	body    []byte // of a text or bytes message
	message any
	invalid error // a rule of the protocol that the message breaks
}

// A protocol is a client of one kind.
type protocol interface {
	name() string
	// producer connects, and returns a function that makes samples for that connection.
	producer(t *testing.T) func(*generator) sample
	// subscribe creates a subscription that stores messages. The function that consume returns
	// receives those messages one at a time.
	subscribe(t *testing.T)
	consume(t *testing.T) func() arrival
}

// A sent is a message that was sent. Either all consumers must receive it, or none.
type sent struct {
	from protocol
	sample
	envelope
}

func (s sent) expected() bool { return s.colour == "red" && !s.expired && s.delay < time.Hour }

func TestArbitraryPayloads(t *testing.T) {
	seed.Each(t, 4, func(t *testing.T, n uint64) {
		g := &generator{Rand: rand.New(rand.NewPCG(n, 0))}
		node := solo.Start(t, master.Config{})
		protocols, stompPort := serve(node)
		for _, p := range protocols {
			p.subscribe(t)
		}
		grouped := stompPort.compete(t)
		failover := g.IntN(2) == 0 // the next master has only the stored data
		all := sendSamples(t, g, protocols, failover, envelopes)
		checkGroup(t, all, grouped)
		if failover {
			node.Failover()
		}
		for _, p := range protocols {
			checkConsumer(t, p, all)
		}
	})
}

// serve starts a connector for each protocol.
func serve(node *solo.Node) ([]protocol, stompClient) {
	stompPort := stompClient(node.Serve(func(ctx context.Context, c net.Conn) { _ = stomp.Serve(ctx, c, node.Broker, stomp.Options{}) }))
	return []protocol{
		openwireClient(node.Serve(func(ctx context.Context, c net.Conn) { _ = openwire.Serve(ctx, c, node.Broker, openwire.Options{}) })),
		amqpClient(node.Serve(func(ctx context.Context, c net.Conn) { _ = amqp.Serve(ctx, c, node.Broker, amqp.Options{}) })),
		mqttClient(node.Serve(func(ctx context.Context, c net.Conn) { _ = mqtt.Serve(ctx, c, node.Broker, mqtt.Options{}) })),
		stompPort,
	}, stompPort
}

// envelopes has first those that must not be delivered, and then those that must be.
var envelopes = []envelope{
	{colour: "blue"}, {colour: "red", expired: true}, {colour: "red", delay: time.Hour},
	{colour: "red", delay: time.Millisecond}, {colour: "red"},
}

// sendSamples sends each sample in each envelope.
func sendSamples(t *testing.T, g *generator, protocols []protocol, persistent bool, envelopes []envelope) map[string]sent {
	all := map[string]sent{}
	for _, p := range protocols {
		next := p.producer(t)
		for i := range 4 {
			g.large = 2
			s := next(g)
			for kind, e := range envelopes {
				e.label, e.persistent = fmt.Sprintf("%s-%d-%d", p.name(), i, kind), persistent || g.IntN(2) == 0
				s.send(e)
				all[e.label] = sent{p, s, e}
			}
		}
	}
	return all
}

// receiveAll calls check for each message until all expected ones have arrived. A message that must not
// arrive was sent before an expected one, so it cannot go unnoticed.
func receiveAll(t *testing.T, consumer string, all map[string]sent, next func() arrival, check func(sent, arrival)) {
	t.Helper()
	var missing []string
	for label, s := range all {
		if s.expected() {
			missing = append(missing, label)
		}
	}
	defer func() {
		if len(missing) > 0 {
			t.Logf("%s has not received %v", consumer, missing)
		}
	}()
	for len(missing) > 0 {
		a := next()
		switch s, known := all[a.label]; {
		case !known:
			t.Fatalf("%s: a message has lost its properties: %v", consumer, a.invalid)
		case s.expected():
			missing = slices.DeleteFunc(missing, func(label string) bool { return label == a.label })
			check(s, a)
		case s.colour != "red" && consumer == "MQTT": // MQTT has no selectors
		default:
			t.Errorf("%s receives %+v", consumer, s.envelope)
		}
	}
}

func checkConsumer(t *testing.T, p protocol, all map[string]sent) {
	receiveAll(t, p.name(), all, p.consume(t), func(s sent, a arrival) {
		err := a.invalid
		if s.from == p {
			err = s.compare(a.message, s.envelope)
		} else if body, ok := s.portable(); ok && err == nil {
			err = same("the body", string(a.body), string(body))
		}
		if err != nil {
			t.Errorf("%s to %s: %v", s.label, p.name(), err)
		}
	})
}

// checkGroup checks that one of two competing consumers gets all messages of the group. MQTT has no groups.
func checkGroup(t *testing.T, all map[string]sent, next func() arrival) {
	owner := ""
	receiveAll(t, "the group", all, next, func(s sent, a arrival) {
		if s.from.name() == "MQTT" {
			return
		}
		if owner == "" {
			owner = subscriptionOf(a)
		}
		if subscriptionOf(a) != owner {
			t.Errorf("%s has left its group", s.label)
		}
	})
}

// same returns an error that shows where two values begin to differ.
func same(label, got, want string) error {
	if got == want {
		return nil
	}
	at := 0
	for at < len(got) && at < len(want) && got[at] == want[at] {
		at++
	}
	return fmt.Errorf("%s has %d bytes instead of %d, and from byte %d %.30q instead of %.30q", label, len(got), len(want), at, got[at:], want[at:])
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(patience)))
	return conn
}

func write(t *testing.T, conn net.Conn, b []byte) {
	t.Helper()
	_, err := conn.Write(b)
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
