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

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestPublishAndSubscribe(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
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
			t.Errorf("a QoS 0 message was delivered with QoS %d", m.QoS)
		}
		sub.send(&wire.Ping{Kind: wire.TypePingreq})
		if want[*wire.Ping](sub).Kind != wire.TypePingresp {
			t.Error("no PINGRESP")
		}
	})
}

// TestPersistentSession checks that messages for an offline client are stored and survive a
// failover.
func TestPersistentSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, ack := login(t, address, "device", keepSession)
		if ack.Present {
			t.Error("Session Present is true for a new session")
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
			t.Error("Session Present is false, want true")
		}
		sub.receive("a/1", "one")
		sub.receive("a/2", "two")
		sub.sync()
		sub, _ = login(t, address, "device") // a clean session deletes the stored session
		sub.sync()
		if _, ack = login(t, address, "device", keepSession); ack.Present {
			t.Error("the old session survived a clean session")
		}
	})
}

// TestQoS0SubscriptionPersists checks that a persistent session keeps its QoS 0 subscriptions, as
// Session Present promises.
func TestQoS0SubscriptionPersists(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		for _, change := range []func(*wire.Connect){keepSession, mqtt5(60)} {
			sub, _ := login(t, address, "device", change)
			sub.subscribe(0, "t", "dropped")
			sub.send(&wire.Unsubscribe{ID: 2, Filters: []string{"dropped"}})
			want[*wire.Suback](sub)
			sub.sync()
			n.Failover()
			sub, ack := login(t, address, "device", change)
			if !ack.Present {
				t.Error("Session Present is false, want true")
			}
			sub.sync()
			pub, _ := login(t, address, "pub")
			pub.publish("dropped", "nobody")
			pub.publish("t", "x")
			sub.receive("t", "x")
		}
	})
}

// TestWill checks that the will is published unless the client sends DISCONNECT.
func TestWill(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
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
		invalid, _ := login(t, address, "invalid", will("wills/invalid"))
		invalid.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Retain: true}, &wire.Publish{Topic: "t/#"}, &wire.Disconnect{Kind: wire.TypeDisconnect})
		sub.receive("wills/invalid", "gone")
		silent, _ := login(t, address, "silent", will("wills/silent"), func(c *wire.Connect) { c.KeepAlive = 1 })
		sub.receive("wills/silent", "gone")
		silent.wantEnd()
	})
}

// TestWillPrecedesReconnect checks that the will of a connection is published before the messages
// of the client's next connection.
func TestWillPrecedesReconnect(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "s")
		sub.subscribe(1, "status")
		offline := func(c *wire.Connect) {
			c.Will = &wire.Publish{Topic: "status", Retain: true, QoS: 1, Payload: []byte("offline")}
		}
		first, _ := login(t, address, "device", offline)
		second, _ := login(t, address, "device", offline) // the server still considers the first connection alive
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
	})
}

// TestNoWillOnServerShutdown checks that no will is published when the server shuts down, because
// the client connects to the next master.
func TestNoWillOnServerShutdown(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "s")
		sub.subscribe(1, "wills/#")
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan struct{})
		ending := n.Serve(func(_ context.Context, conn net.Conn) {
			_ = Serve(ctx, conn, n.Clients(), Options{})
			close(served)
		})
		login(t, ending, "device", func(c *wire.Connect) { c.Will = &wire.Publish{Topic: "wills/device", QoS: 1, Payload: []byte("gone")} })
		cancel()
		<-served
		sub.sync()
	})
}

// TestSameClient checks that a new connection replaces an older connection with the same client ID,
// as in ActiveMQ [MQTT-3.1.4-2].
func TestSameClient(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		first, _ := login(t, address, "twin")
		second, _ := login(t, address, "twin")
		first.wantEnd()
		second.sync()
	})
}

// TestRefused checks packets that must close the connection.
func TestRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		for name, packets := range map[string][]wire.Packet{
			"no login":                             {&wire.Ping{Kind: wire.TypePingreq}},
			"two logins":                           {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Connect{Version: wire.V311, Clean: true}},
			"a wildcard":                           {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Publish{Topic: "a/#"}},
			"a filter":                             {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "a#"}}}},
			"password without user":                {&wire.Connect{Version: wire.V311, Clean: true, HasPass: true}},
			"persistent session without client ID": {&wire.Connect{Version: wire.V311}},
			"server packet":                        {&wire.Connect{Version: wire.V311, Clean: true}, &wire.Ping{Kind: wire.TypePingresp}},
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
	})
}

// awaitRetained waits until the server has sent the retained messages of earlier subscriptions and
// committed the result. It requires a retained message on the topic "last".
func (p *peer) awaitRetained() {
	p.t.Helper()
	p.subscribe(0, "last") // retained messages are sent in subscription order
	p.receive("last", "x")
	p.sync()
}

// TestUnacknowledgedRetained checks that a persistent session receives a retained message again,
// even after a failover, until the client acknowledges the message.
func TestUnacknowledgedRetained(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for qos := byte(1); qos <= 2; qos++ {
			n, address := serve(t, master.Config{}, Options{})
			pub, _ := login(t, address, "pub")
			pub.send(&wire.Publish{Topic: "state/door", QoS: 2, ID: 1, Retain: true, Payload: []byte("open")})
			pub.wantAck(wire.TypePubrec)
			pub.send(&wire.Publish{Topic: "last", QoS: 1, ID: 2, Retain: true, Payload: []byte("x")})
			pub.wantAck(wire.TypePuback)
			sub, _ := login(t, address, "sub", keepSession)
			sub.subscribe(qos, "state/#")
			want[*wire.Publish](sub) // not acknowledged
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
	})
}

// TestRetainedReleaseIsRepeated checks that the next master repeats the PUBREL of a retained
// message. Until the client receives the PUBREL, it accepts no other message with that packet
// identifier.
func TestRetainedReleaseIsRepeated(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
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
	})
}

// TestNoProducerAdvisoryPerTopic checks that a subscriber to "#" does not get a producer advisory
// for each topic that a client publishes to.
func TestNoProducerAdvisoryPerTopic(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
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
	})
}

// TestSubackWaitsForTheLog checks that a QoS 0 subscription of a persistent session is confirmed
// only after it is committed, and that an immediate UNSUBSCRIBE removes it permanently.
func TestSubackWaitsForTheLog(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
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
	})
}

// TestRefusedSubscription checks that the client's next connection does not start a refused
// subscription.
func TestRefusedSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{MaxConsumers: 1})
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
	})
}

// TestChangedQoS checks that a client that changes the QoS of a subscription receives all pending
// messages, and that the new QoS persists.
func TestChangedQoS(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{Prefetch: 1})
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
				t.Errorf("message %s was delivered with QoS %d", payload, m.QoS)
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
	})
}

// A bridge receives no echo of its own messages, and sees RETAIN as it was published.
func TestBridge(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for qos, v := range []wire.Version{wire.V31, wire.V311} {
			_, address := serve(t, master.Config{}, Options{})
			asBridge := func(c *wire.Connect) { c.Version, c.Bridge, c.Clean = v, true, false }
			bridge, _ := login(t, address, "bridge", asBridge)
			bridge.subscribe(byte(qos), "t/#")
			other, _ := login(t, address, "other")
			for _, retain := range []bool{true, false, true} {
				bridge.publish("t/own", "1")
				other.send(&wire.Publish{Topic: "t/other", Retain: retain, Payload: []byte("2")})
				if got := bridge.receive("t/other", "2").Retain; got != retain {
					t.Errorf("RETAIN is %t", got)
				}
				bridge.sync()
				bridge, _ = login(t, address, "bridge", asBridge)
			}
		}
	})
}

// Mosquitto closes the connection at the 21st QoS 2 message in flight.
func TestBridgeWindow(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		bridge, _ := login(t, address, "bridge", func(c *wire.Connect) { c.Version, c.Bridge, c.Clean = wire.V311, true, false })
		bridge.subscribe(2, "t")
		other, _ := login(t, address, "other")
		for id := range uint16(21) {
			other.send(&wire.Publish{Topic: "t", QoS: 2, ID: id + 1, Payload: []byte("x")})
			other.ack(wire.TypePubrel, other.wantAck(wire.TypePubrec))
			other.wantAck(wire.TypePubcomp)
		}
		first := bridge.receive("t", "x").ID
		for range 19 {
			bridge.receive("t", "x")
		}
		bridge.quietFor(time.Second)
		bridge.ack(wire.TypePubrec, first)
		bridge.ack(wire.TypePubcomp, bridge.wantAck(wire.TypePubrel))
		bridge.receive("t", "x")
	})
}

func TestSharedSubscriptionInMQTT3(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		a, b, sender := c.login(nil, "a"), c.login(c.a, "b", keepSession), c.login(nil, "sender")
		a.subscribe(1, "$share/g/t")
		b.subscribe(1, "$share/g/t")
		sender.publish("t", "x")
		sender.publish("t", "x")
		for _, p := range []*peer{a, b} {
			p.receive("t", "x")
			p.sync()
			p.disconnect()
		}
		sender.publish("t", "offline")
		c.login(nil, "b", keepSession).receive("t", "offline")
		b = c.login(nil, "b")
		b.subscribe(1, "$share/g/t")
		b.disconnect()
		if left := c.storedTargets(); len(left) > 0 {
			c.t.Errorf("%q remain", left)
		}
	})
}

// Such a client would share the names of its queues with the client site/till.
func TestClientIDWithADotLeaderIsRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := dial(t, address, wire.V311)
		p.send(&wire.Connect{Version: wire.V311, ClientID: "site" + dotLeader + "till"})
		if code := want[*wire.Connack](p).Code; code != wire.RefusedIdentifier {
			t.Errorf("got the code %v", code)
		}
	})
}
