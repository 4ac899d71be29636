package migrate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A testBroker is an in-process broker with helper methods for tests.
type testBroker struct {
	t *testing.T
	Broker
	node *solo.Node
}

func start(t *testing.T, cfg master.Config) *testBroker {
	t.Helper()
	n := solo.Start(t, cfg)
	address := n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, conn, n.Broker, openwire.Options{BrokerName: cfg.Name}) // the client reports any error
	})
	return &testBroker{t, Broker{URL: "tcp://" + address}, n}
}

// startBrokers starts an old broker and a new broker.
func startBrokers(t *testing.T) (from, to *testBroker, o Options) {
	from, to = start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new"})
	return from, to, Options{From: from.Broker, To: to.Broker}
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// client opens a connection as an application would.
func (s *testBroker) client(id string) *connection {
	s.t.Helper()
	return s.clientWithPrefix("ID:application-", id)
}

func (s *testBroker) clientWithPrefix(prefix, id string) *connection {
	s.t.Helper()
	o := peer.Options{Login: wire.ConnectionInfo{ClientID: id, ConnectionID: &wire.ConnectionID{Value: prefix + rand.Text()}}}
	conn, err := s.connect(testContext(s.t), o)
	for wait := testContext(s.t); err != nil && strings.Contains(err.Error(), "InvalidClientID") && timing.Sleep(wait, 10*time.Millisecond) == nil; {
		conn, err = s.connect(wait, o) // the broker has not yet detected that the previous connection is closed
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(conn.disconnect)
	return conn
}

func queue(name string) *wire.Destination { return &wire.Destination{Kind: wire.TypeQueue, Name: name} }
func topic(name string) *wire.Destination { return &wire.Destination{Kind: wire.TypeTopic, Name: name} }

// text returns a persistent message.
func text(to *wire.Destination, body string, properties ...wire.Property) *wire.Message {
	m := &wire.Message{Kind: wire.TypeTextMessage, Destination: to, Persistent: true, Priority: 4, Timestamp: time.Now().UnixMilli(), Content: wire.AppendText(nil, []byte(body))}
	if len(properties) > 0 {
		m.Properties, _ = wire.AppendMap(nil, properties)
	}
	return m
}

// send sends messages and waits until the broker has confirmed the last one.
func (s *testBroker) send(all ...*wire.Message) {
	s.t.Helper()
	conn := s.client("")
	defer conn.disconnect()
	s.sendOn(conn, all...)
}

// sendOn is like send, but uses an open connection.
func (s *testBroker) sendOn(conn *connection, all ...*wire.Message) {
	s.t.Helper()
	for i, m := range all {
		err := conn.WaitWritable()
		if i < len(all)-1 && err == nil {
			err = conn.Send(conn.assignID(m), nil)
		} else if err == nil {
			err = conn.Ask(testContext(s.t), conn.assignID(m))
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// fill sends the numbers from 0 to n-1.
func (s *testBroker) fill(to *wire.Destination, n int) {
	s.t.Helper()
	var all []*wire.Message
	for i := range n {
		all = append(all, text(to, fmt.Sprint(i)))
	}
	s.send(all...)
}

// consumeAll receives and acknowledges all messages of a consumer.
func (s *testBroker) consumeAll(conn *connection, info *wire.ConsumerInfo) (all []*wire.MessageDispatch) {
	s.t.Helper()
	if strings.HasPrefix(info.Destination.Name, Records) { // an application may not consume these queues
		conn = s.clientWithPrefix(connectionIDPrefix, "")
		defer conn.disconnect()
	}
	ctx := testContext(s.t)
	r, err := conn.subscribe(ctx, info)
	for err == nil {
		var b *batch
		if b, err = r.nextBatch(ctx); err != nil || len(b.messages) == 0 {
			break
		}
		all = append(all, b.messages...)
		err = r.commitAck(ctx, b.messages)
	}
	if err == nil {
		err = r.close(ctx)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return all
}

func (s *testBroker) texts(conn *connection, info *wire.ConsumerInfo) (all []string) {
	s.t.Helper()
	for _, d := range s.consumeAll(conn, info) {
		b, err := wire.DecodeText(d.Message.Content)
		if err != nil {
			s.t.Fatal(err)
		}
		all = append(all, string(b))
	}
	return all
}

// drain consumes all messages of a queue and returns their texts.
func (s *testBroker) drain(name string) []string {
	s.t.Helper()
	conn := s.client("")
	defer conn.disconnect()
	return s.texts(conn, &wire.ConsumerInfo{Destination: queue(name)})
}

// move calls Run and fails the test on an error.
func move(t *testing.T, o Options) *Plan {
	t.Helper()
	p, err := Run(testContext(t), o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// errKilled is the error of a run that a test has interrupted.
var errKilled = errors.New("killed")

// runUntilKilled runs a migration and breaks all its connections after the nth occurrence of a
// step. It reports whether that step was reached.
func runUntilKilled(t *testing.T, o Options, step string, n int) bool {
	t.Helper()
	m := &mover{opt: &o}
	o.interrupt = func(s string) error {
		if s != step {
			return nil
		}
		if n--; n > 0 {
			return nil
		}
		for _, conn := range m.conns {
			conn.Break(errKilled)
		}
		return errKilled
	}
	err := m.run(testContext(t))
	if err != nil && !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	return err != nil
}
