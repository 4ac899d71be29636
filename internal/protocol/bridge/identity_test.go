package bridge

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// post sends a message with the id that an AMQP sender chose, or with none, and returns its JMSMessageID.
func (s *testBroker) post(to message.Destination, chosen, text string) string {
	s.t.Helper()
	m := &message.Message{Destination: to, Persistent: true, Format: message.Text, Body: []byte(text), Native: &message.Native{ID: chosen, Form: message.Lost}}
	id, err := s.Broker.Post(s.ctx(), m)
	if err != nil {
		s.t.Fatal(err)
	}
	if chosen != "" {
		return chosen
	}
	return id
}

func (s *testBroker) copyAll(from, to string) {
	s.t.Helper()
	if n, err := s.Broker.Copy(s.ctx(), from, master.Selection{}, queue(to)); n != 1 || err != nil {
		s.t.Fatalf("copied %d, %v", n, err)
	}
}

func headerOf(d *client.Delivery, name string) string {
	for _, h := range d.Headers {
		if h.Name == name {
			return h.Value
		}
	}
	return ""
}

func (s *testBroker) receiveID(sub *client.Subscription, text, id string) {
	s.t.Helper()
	if got := headerOf(s.receive(sub, text), "message-id"); got != id {
		s.t.Fatalf("%q has the id %q, want %q", text, got, id)
	}
}

func twoHops(t *Terms) { t.MessageTTL, t.ConsumerTTL = 2, 2 }

func TestChosenIDsAndCopiesOverTwoHops(t *testing.T) {
	t.Parallel()
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	a.connect(b, twoHops)
	b.connect(c, twoHops)
	sub := c.consume(c.client(), client.Spec{Destination: "/queue/work"})
	for _, chosen := range []string{"ID:AMQP_ULONG:1", "ID:order-1", "ID:app:1:1:1"} {
		for _, text := range numbers(1, 2) {
			c.receiveID(sub, text, a.post(queue("work"), chosen, text))
		}
	}
	id := a.post(queue("archive"), "", "copy")
	for range 2 {
		a.copyAll("archive", "work")
		c.receiveID(sub, "copy", id)
	}
}

func TestChosenIDsWithOverlappingSubscriptions(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far)
	there := far.client()
	sub := far.consume(there, client.Spec{Destination: "/topic/ids.a"})
	near.awaitConsumers("topic://ids.a", 1)
	far.consume(there, client.Spec{Destination: "/topic/ids.>"})
	near.awaitConsumers("topic://ids.a", 2)
	for _, text := range numbers(1, 3) {
		far.receiveID(sub, text, near.post(message.Destination{Kind: message.Topic, Name: "ids.a"}, "ID:AMQP_ULONG:1", text))
	}
}

// asActiveMQ makes the broker appear as ActiveMQ to the bridges that connect afterwards.
func (s *testBroker) asActiveMQ() {
	s.address = s.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, solo.Foreign(conn), s.Broker, openwire.Options{BrokerName: s.name}) // the client sees the error
	})
}

// A STOMP client of ActiveMQ can acknowledge a message only if its JMSMessageID equals the id by
// which ActiveMQ identifies the message internally.
func TestIDsAtActiveMQ(t *testing.T) {
	t.Parallel()
	near, far := startWithReplay(t, "near", 0), start(t, "far")
	far.asActiveMQ()
	near.connect(far, duplex, func(t *Terms) { t.Static = []message.Destination{queue("static")} })
	stored := func(name string, n int) (all []master.Seen) {
		far.await("messages in "+name, func() bool {
			page, _ := far.Broker.Browse(far.ctx(), name, master.Question{}) // the queue may not exist yet
			all = page.Messages
			return len(all) == n
		})
		return all
	}

	id := near.post(queue("archive"), "", "copy")
	near.copyAll("archive", "static")
	near.copyAll("archive", "static")
	for _, seen := range stored("static", 2) {
		if original, _ := seen.Message.Property(wire.OriginalIDProperty); seen.Message.ID == id || original != id {
			t.Errorf("a copy for unknown consumers is %+v", seen.Message)
		}
	}

	if !slices.ContainsFunc(far.Broker.Connections(), func(c master.ConnStats) bool {
		return strings.HasSuffix(c.ClientID, "_copies") && c.Via == "" && c.Enqueued == 2
	}) {
		t.Errorf("the copies did not use a client connection: %+v", far.Broker.Connections())
	}

	sub := far.consume(far.client(), client.Spec{Destination: "/queue/jms"})
	for range 2 {
		near.copyAll("archive", "jms")
		far.receiveID(sub, "copy", id)
	}

	id = far.post(queue("back"), "", "x")
	here := near.consume(near.client(), client.Spec{Destination: "/queue/back"})
	if _, err := here.Receive(near.ctx()); err != nil {
		t.Fatal(err)
	}
	stored("back", 0)
	if err := here.Unsubscribe(near.ctx()); err != nil {
		t.Fatal(err)
	}
	far.consume(far.client(), client.Spec{Destination: "/queue/back"})
	if m := stored("back", 1)[0].Message; m.ID != id || m.Identity != "" {
		t.Errorf("%s returned as %s with the identity %q", id, m.ID, m.Identity)
	}
}

func TestAudience(t *testing.T) {
	jms, stomp := wire.ConsumerID{SessionID: 1}, wire.ConsumerID{ConnectionID: "c", SessionID: stompSession}
	direct, further := member{info: &wire.ConsumerInfo{ConsumerID: &jms}}, member{info: &wire.ConsumerInfo{ConsumerID: &jms, BrokerPath: []*wire.BrokerID{{Value: "b"}}}}
	for i, c := range []struct {
		dest map[wire.ConsumerID]member
		want audience
	}{
		{nil, unknownAudience},
		{map[wire.ConsumerID]member{jms: direct}, noStomp},
		{map[wire.ConsumerID]member{jms: direct, stomp: {info: &wire.ConsumerInfo{ConsumerID: &stomp}}}, someStomp},
		{map[wire.ConsumerID]member{jms: further}, unknownAudience},
	} {
		if got := (&demand{members: c.dest}).audience(); got != c.want {
			t.Errorf("case %d: audience %d, want %d", i, got, c.want)
		}
	}
}

func TestAudienceOfDurableSubscriber(t *testing.T) {
	stomp, jms := wire.ConsumerID{ConnectionID: "c", SessionID: stompSession}, wire.ConsumerID{ConnectionID: "c", SessionID: 1}
	for id, want := range map[wire.ConsumerID]audience{stomp: someStomp, jms: unknownAudience, listedID: unknownAudience} {
		d := &demand{durables: map[subscriber]member{{"client", "name"}: {info: &wire.ConsumerInfo{ConsumerID: &id}}}}
		if got := d.audience(); got != want {
			t.Errorf("consumer %v: audience %d, want %d", id, got, want)
		}
	}
}

func TestDelayLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l delayLine
		memory := budget.New(3 << 20)
		var sent []string
		began, cancelled := time.Now(), make(chan struct{})
		close(cancelled)
		add := func(name string, size int, cancel chan struct{}) {
			l.add(memory, &wire.Message{Content: make([]byte, size)}, cancel, func() { sent = append(sent, fmt.Sprint(name, " ", time.Since(began))) })
		}
		add("first", 1, nil)
		add("large", 1<<20, nil)
		add("blocked", 1, nil)
		l.wait()
		add("cancelled", 1, cancelled)
		l.wait()
		if want := []string{"first 500ms", "large 500ms", "blocked 1s", "cancelled 1s"}; !slices.Equal(sent, want) || time.Since(began) != 2*returnDelay {
			t.Errorf("sent %v, want %v", sent, want)
		}
	})
}
