package mqtt

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

func TestPublishAndSubscribe(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	sub, _ := login(t, address, "s")
	if codes := sub.subscribe(1, "a/+", "b/#"); !slices.Equal(codes, []wire.Code{1, 1}) {
		t.Fatalf("codes %v", codes)
	}
	pub, _ := login(t, address, "p")
	pub.publish("a/x/y", "nobody")
	pub.publish("a/x", "1")
	sub.receive("a/x", "1")
	pub.publish("b", "2")
	sub.receive("b", "2")
	pub.send(&wire.Publish{Topic: "b/c/d", Payload: []byte("3")})
	if m := sub.receive("b/c/d", "3"); m.QoS != 0 {
		t.Errorf("a message of QoS 0 came with %d", m.QoS)
	}
	sub.send(&wire.Ping{Kind: wire.TypePingreq})
	if want[*wire.Ping](sub).Kind != wire.TypePingresp {
		t.Error("no PINGRESP")
	}
}

// TestPersistentSession: what comes while the client is away waits for it, also while the master changes.
func TestPersistentSession(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	sub, ack := login(t, address, "device", keepSession)
	if ack.Present {
		t.Error("a new session is said to be an old one")
	}
	sub.subscribe(1, "a/#")
	sub.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	sub.wantEnd()
	pub, _ := login(t, address, "p")
	pub.publish("a/1", "one")
	n.Failover()
	pub, _ = login(t, address, "p")
	pub.publish("a/2", "two")
	sub, ack = login(t, address, "device", keepSession)
	if !ack.Present {
		t.Error("the session is not said to go on")
	}
	sub.receive("a/1", "one")
	sub.receive("a/2", "two")
	sub.sync()
	sub, _ = login(t, address, "device") // a clean session ends it
	sub.sync()
	if _, ack = login(t, address, "device", keepSession); ack.Present {
		t.Error("a clean session has left the old one")
	}
}

// TestQoS0SubscriptionPersists: subscriptions with QoS 0 of a lasting session go on, since the client hears that the session does.
func TestQoS0SubscriptionPersists(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	for _, change := range []func(*wire.Connect){keepSession, mqtt5(60)} {
		sub, _ := login(t, address, "device", change)
		sub.subscribe(0, "t", "dropped")
		sub.send(&wire.Unsubscribe{ID: 2, Filters: []string{"dropped"}})
		want[*wire.Suback](sub)
		sub.sync()
		n.Failover()
		sub, ack := login(t, address, "device", change)
		if !ack.Present {
			t.Error("the session is not said to go on")
		}
		sub.sync()
		pub, _ := login(t, address, "pub")
		pub.publish("dropped", "nobody")
		pub.publish("t", "x")
		sub.receive("t", "x")
	}
}

// TestWill: it is published unless the client says goodbye.
func TestWill(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	sub, _ := login(t, address, "s")
	sub.subscribe(1, "wills/#")
	will := func(topic string) func(*wire.Connect) {
		return func(c *wire.Connect) { c.Will = &wire.Publish{Topic: topic, QoS: 1, Payload: []byte("gone")} }
	}
	orderly, _ := login(t, address, "orderly", will("wills/orderly"))
	orderly.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	orderly.wantEnd()
	cut, _ := login(t, address, "cut", will("wills/cut"))
	cut.Close()
	sub.receive("wills/cut", "gone")
	silent, _ := login(t, address, "silent", will("wills/silent"), func(c *wire.Connect) { c.KeepAlive = 1 })
	sub.receive("wills/silent", "gone")
	silent.wantEnd()
}

// TestWillPrecedesReconnect: what a client says when it is back comes after the will of its earlier connection.
func TestWillPrecedesReconnect(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	sub, _ := login(t, address, "s")
	sub.subscribe(1, "status")
	offline := func(c *wire.Connect) {
		c.Will = &wire.Publish{Topic: "status", Retain: true, QoS: 1, Payload: []byte("offline")}
	}
	first, _ := login(t, address, "device", offline)
	second, _ := login(t, address, "device", offline) // nobody has noticed that the first is dead
	second.publish("status", "online")
	sub.receive("status", "offline")
	sub.receive("status", "online")
	first.wantEnd()
	second.Close()
	third, _ := login(t, address, "device")
	third.publish("status", "online again")
	sub.receive("status", "offline")
	sub.receive("status", "online again")
	sub.sync()
}

// TestNoWillOnServerShutdown: no will is published when it is the server that goes: the client connects to the next master.
func TestNoWillOnServerShutdown(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	sub, _ := login(t, address, "s")
	sub.subscribe(1, "wills/#")
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan struct{})
	ending := n.Serve(func(_ context.Context, conn net.Conn) {
		_ = Serve(ctx, conn, n.Broker, Options{})
		close(served)
	})
	login(t, ending, "device", func(c *wire.Connect) { c.Will = &wire.Publish{Topic: "wills/device", QoS: 1, Payload: []byte("gone")} })
	cancel()
	<-served
	sub.sync()
}

// TestSameClient: the newer connection wins, as ActiveMQ has it for MQTT [MQTT-3.1.4-2].
func TestSameClient(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	first, _ := login(t, address, "twin")
	second, _ := login(t, address, "twin")
	first.wantEnd()
	second.sync()
}

// TestRefused has what ends a connection.
func TestRefused(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	for name, packets := range map[string][]wire.Packet{
		"no login":             {&wire.Ping{Kind: wire.TypePingreq}},
		"two logins":           {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Connect{Version: wire.V311, Clean: true}},
		"a wildcard":           {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Publish{Topic: "a/#"}},
		"a filter":             {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "a#"}}}},
		"a nameless password":  {&wire.Connect{Version: wire.V311, Clean: true, HasPass: true}},
		"a nameless session":   {&wire.Connect{Version: wire.V311}},
		"a packet of a server": {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Ping{Kind: wire.TypePingresp}},
	} {
		p := dial(t, address, wire.V311)
		p.send(packets...)
		_ = p.SetReadDeadline(time.Now().Add(testTimeout))
		var err error
		for err == nil { // there may be a CONNACK
			_, err = p.r.Read()
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the connection stays open", name)
		}
	}
}

// introduced waits until the server has sent the retained messages of earlier subscriptions, and the log has what came of them. There is
// one on "last".
func (p *peer) awaitRetained() {
	p.t.Helper()
	p.subscribe(0, "last") // whose turn comes then
	p.receive("last", "x")
	p.sync()
}

// TestUnacknowledgedRetained: a lasting client gets a retained message again that it has not acknowledged, from the next master too, and
// then no more.
func TestUnacknowledgedRetained(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		n, address := serve(t, broker.Config{}, Options{})
		pub, _ := login(t, address, "pub")
		pub.send(&wire.Publish{Topic: "state/door", QoS: 2, ID: 1, Retain: true, Payload: []byte("open")})
		pub.wantAck(wire.TypePubrec)
		pub.send(&wire.Publish{Topic: "last", QoS: 1, ID: 2, Retain: true, Payload: []byte("x")})
		pub.wantAck(wire.TypePuback)
		sub, _ := login(t, address, "sub", keepSession)
		sub.subscribe(qos, "state/#")
		want[*wire.Publish](sub) // and no answer
		n.Failover()
		sub, _ = login(t, address, "sub", keepSession)
		m := want[*wire.Publish](sub)
		if m.Topic != "state/door" || !m.Retain || m.QoS != qos {
			t.Fatalf("%+v", m)
		}
		if qos == 1 {
			sub.send(&wire.Ack{Kind: wire.TypePuback, ID: m.ID})
		} else {
			sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: m.ID})
			sub.wantAck(wire.TypePubrel)
			sub.send(&wire.Ack{Kind: wire.TypePubcomp, ID: m.ID})
		}
		sub.awaitRetained()
		n.Failover()
		sub, _ = login(t, address, "sub", keepSession)
		sub.sync()
	}
}

// TestRetainedReleaseIsRepeated: a client that has a retained message, and may not have heard that we know, hears it from the next master. It takes no
// other message with that identifier before.
func TestRetainedReleaseIsRepeated(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	pub, _ := login(t, address, "pub")
	pub.send(&wire.Publish{Topic: "state", QoS: 2, ID: 1, Retain: true, Payload: []byte("open")})
	pub.wantAck(wire.TypePubrec)
	pub.send(&wire.Publish{Topic: "last", QoS: 1, ID: 2, Retain: true, Payload: []byte("x")})
	pub.wantAck(wire.TypePuback)
	sub, _ := login(t, address, "sub", keepSession)
	sub.subscribe(2, "state")
	id := want[*wire.Publish](sub).ID
	sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: id})
	sub.wantAck(wire.TypePubrel)
	sub.awaitRetained()
	n.Failover()
	sub, _ = login(t, address, "sub", keepSession)
	if released := sub.wantAck(wire.TypePubrel); released != id {
		t.Errorf("PUBREL for %d, want %d", released, id)
	}
	sub.send(&wire.Ack{Kind: wire.TypePubcomp, ID: id})
	sub.sync()
	n.Failover()
	sub, _ = login(t, address, "sub", keepSession)
	sub.sync()
}

// TestNoProducerAdvisoryPerTopic: a client that reads all topics is not told of a producer for each topic that devices publish to.
func TestNoProducerAdvisoryPerTopic(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	pub, _ := login(t, address, "pub")
	sub, _ := login(t, address, "sub")
	sub.subscribe(1, "#")
	pub.publish("a", "x")
	pub.publish("b", "x")
	for last := ""; last != "b"; {
		m := want[*wire.Publish](sub)
		if last = m.Topic; strings.HasPrefix(last, "ActiveMQ/Advisory/Producer/Topic") {
			t.Errorf("a message on %s", last)
		}
	}
}

// TestSubackWaitsForTheLog: a subscription with QoS 0 of a lasting session is confirmed when the next master knows it, and one that is ended at once does not
// come back.
func TestSubackWaitsForTheLog(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	sub, _ := login(t, address, "sub", keepSession)
	sub.subscribe(0, "first")
	n.Hold(true, false)
	sub.send(&wire.Subscribe{ID: 2, Filters: []wire.Filter{{Topic: "t"}}}, &wire.Unsubscribe{ID: 3, Filters: []string{"t"}}, &wire.Ping{Kind: wire.TypePingreq})
	want[*wire.Ping](sub)
	n.Hold(false, false)
	want[*wire.Suback](sub)
	want[*wire.Suback](sub)
	if notes := n.Broker.Noted(subscriptionNote)["sub"]; len(notes) != 1 {
		t.Errorf("the session has %q", notes)
	}
}

// TestRefusedSubscription: what a client is refused does not begin with its next connection.
func TestRefusedSubscription(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{MaxConsumers: 1})
	sub, _ := login(t, address, "sub", keepSession)
	if codes := sub.subscribe(0, "wanted", "more"); !slices.Equal(codes, []wire.Code{0, wire.SubscribeFailed}) {
		t.Fatalf("codes %v", codes)
	}
	sub.sync()
	sub, _ = login(t, address, "sub", keepSession)
	sub.sync()
	pub, _ := login(t, address, "pub")
	pub.publish("more", "nobody")
	pub.publish("wanted", "x")
	sub.receive("wanted", "x")
}

// TestResentRetainedGetsNewIdentifier: a retained message that comes again does not have the identifier under which the client may still have it: it would be an error
// for a client, or a repetition of another message.
func TestResentRetainedGetsNewIdentifier(t *testing.T) {
	_, address := serve(t, broker.Config{}, Options{})
	pub, _ := login(t, address, "pub")
	pub.send(&wire.Publish{Topic: "state", QoS: 2, ID: 1, Retain: true, Payload: []byte("open")})
	pub.wantAck(wire.TypePubrec)
	sub, _ := login(t, address, "sub", keepSession)
	sub.subscribe(2, "state")
	seen := map[uint16]bool{}
	for range 4 { // it is drawn by lot
		seen[want[*wire.Publish](sub).ID] = true
		sub, _ = login(t, address, "sub", keepSession)
	}
	if len(seen) == 1 {
		t.Error("the message has always the same identifier")
	}
}

// TestChangedQoS: a client that wants its messages with another QoS than before gets all that wait for it, and keeps that QoS.
func TestChangedQoS(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{Prefetch: 1})
	sub, _ := login(t, address, "sub", keepSession)
	sub.subscribe(1, "t")
	sub.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	sub.wantEnd()
	publish := func(payload string) {
		pub, _ := login(t, address, "pub")
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte(payload)})
		pub.wantAck(wire.TypePubrec)
	}
	publish("1")
	publish("2")
	sub, _ = login(t, address, "sub", keepSession)
	first := want[*wire.Publish](sub)
	sub.subscribe(2, "t")
	sub.send(&wire.Ack{Kind: wire.TypePuback, ID: first.ID})
	for _, payload := range []string{"2", "3"} {
		m := sub.receive("t", payload)
		if m.QoS != 2 {
			t.Errorf("message %s came with QoS %d", payload, m.QoS)
		}
		sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: m.ID})
		sub.wantAck(wire.TypePubrel)
		sub.send(&wire.Ack{Kind: wire.TypePubcomp, ID: m.ID})
		sub.sync()
		if payload == "2" {
			n.Failover()
			publish("3")
			sub, _ = login(t, address, "sub", keepSession)
		}
	}
}
