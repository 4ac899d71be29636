package mqtt

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// mqtt5 selects MQTT 5 with a session expiry interval in seconds.
func mqtt5(expiry uint32) func(*wire.Connect) {
	return func(c *wire.Connect) {
		c.Version, c.Clean = wire.V5, false
		if expiry > 0 {
			c.Properties = (&wire.Properties{SessionExpiry: expiry}).Set(wire.SessionExpiry)
		}
	}
}

// TestRequestAndResponse checks that MQTT 5 properties are delivered with their message.
func TestRequestAndResponse(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		server, _ := login(t, address, "server", mqtt5(0))
		server.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "ask/#", QoS: 1}}, Properties: (&wire.Properties{SubscriptionIDs: []uint32{7}}).Set(wire.SubscriptionID)})
		want[*wire.Suback](server)
		client, _ := login(t, address, "client", mqtt5(0))
		sent := (&wire.Properties{
			MessageExpiry: 600, ResponseTopic: "answers/client", CorrelationData: []byte{0xff, 0}, ContentType: "text/plain", PayloadFormat: 1, TopicAlias: 3,
			User: []wire.UserProperty{{Name: "a", Value: "1"}, {Name: "a", Value: "2"}},
		}).Set(wire.MessageExpiry, wire.ResponseTopic, wire.CorrelationData, wire.ContentType, wire.PayloadFormat, wire.TopicAlias, wire.User)
		client.send(&wire.Publish{Topic: "ask/time", QoS: 1, ID: 1, Properties: sent, Payload: []byte("?")},
			&wire.Publish{QoS: 1, ID: 2, Properties: (&wire.Properties{TopicAlias: 3}).Set(wire.TopicAlias), Payload: []byte("!")})
		got := server.receive("ask/time", "?").Properties
		if got.ResponseTopic != sent.ResponseTopic || !slices.Equal(got.CorrelationData, sent.CorrelationData) || got.ContentType != sent.ContentType || got.PayloadFormat != 1 ||
			got.MessageExpiry == 0 || got.MessageExpiry > 600 || !slices.Equal(got.User, sent.User) || !slices.Equal(got.SubscriptionIDs, []uint32{7}) || got.Has(wire.TopicAlias) {
			t.Errorf("properties %+v", got)
		}
		server.receive("ask/time", "!")
	})
}

// TestEnhancedAuthentication checks that enhanced authentication is refused with the right reason
// code.
func TestEnhancedAuthentication(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		for wantCode, props := range map[wire.Code]*wire.Properties{
			wire.BadAuthMethod: (&wire.Properties{AuthMethod: "SCRAM-SHA-256", AuthData: []byte("n,,n=a,r=b")}).Set(wire.AuthMethod, wire.AuthData),
			wire.ProtocolError: (&wire.Properties{AuthData: []byte("x")}).Set(wire.AuthData),
		} {
			p := dial(t, address, wire.V5)
			p.send(&wire.Connect{Version: wire.V5, ClientID: "c", Clean: true, Properties: props})
			if ack := want[*wire.Connack](p); ack.Code != wantCode {
				t.Errorf("CONNACK with code %s, want %s", ack.Code, wantCode)
			}
			p.wantEnd()
		}
		p, _ := login(t, address, "c", mqtt5(0))
		p.send(&wire.Disconnect{Kind: wire.TypeAuth, Code: wire.Code(0x19)})
		if d := want[*wire.Disconnect](p); d.Code != wire.ProtocolError {
			t.Errorf("DISCONNECT with code %s, want %s", d.Code, wire.ProtocolError)
		}
	})
}

// TestSessionExpiry checks that an MQTT 5 session lasts for its expiry interval.
func TestSessionExpiry(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var clockOffset atomic.Int64
		_, address := serve(t, master.Config{}, Options{Now: func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }})
		for _, c := range []struct {
			expiry  uint32
			offline time.Duration
			present bool
		}{{0, 0, false}, {60, 0, true}, {60, time.Hour, false}, {1<<32 - 1, 1000 * time.Hour, true}} {
			first, _ := login(t, address, "device", mqtt5(c.expiry))
			first.subscribe(1, "t")
			first.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			first.wantEnd()
			clockOffset.Add(int64(c.offline))
			next, ack := login(t, address, "device", mqtt5(0))
			if ack.Present != c.present {
				t.Errorf("after %s of %d s: session present %v", c.offline, c.expiry, ack.Present)
			}
			next.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			next.wantEnd()
		}
	})
}

// TestResumedSessionDoesNotExpire checks that an old disconnection does not expire a session that
// was resumed since.
func TestResumedSessionDoesNotExpire(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var clockOffset atomic.Int64
		_, address := serve(t, master.Config{}, Options{Now: func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }})
		for i := range 10 {
			name := fmt.Sprint("device", i)
			first, _ := login(t, address, name, mqtt5(60))
			first.subscribe(1, "t")
			first.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			first.Close() // without waiting for the server, as most clients do
			second, _ := login(t, address, name, mqtt5(60))
			clockOffset.Add(int64(time.Hour))
			second.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			second.wantEnd()
			if _, ack := login(t, address, name, mqtt5(60)); !ack.Present {
				t.Fatalf("%s lost its session after a short disconnection", name)
			}
		}
	})
}

// TestSilentSessionExpires checks that a session also expires after a keep-alive timeout.
func TestSilentSessionExpires(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var clockOffset atomic.Int64
		_, address := serve(t, master.Config{}, Options{Now: func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }})
		device, _ := login(t, address, "device", mqtt5(60), func(c *wire.Connect) { c.KeepAlive = 1 })
		device.subscribe(1, "t")
		if d := want[*wire.Disconnect](device); d.Code != wire.KeepAliveTimeout {
			t.Errorf("DISCONNECT with code %s, want a keep-alive timeout", d.Code)
		}
		device.wantEnd()
		clockOffset.Add(int64(time.Hour))
		if _, ack := login(t, address, "device", mqtt5(60)); ack.Present {
			t.Error("the session has not expired")
		}
	})
}

// durables returns the number of durable subscriptions of a client.
func durables(n *solo.Node, client string) (all int) {
	for _, d := range n.Broker.Destinations() {
		if d.Durable != nil && d.Durable.Client == client {
			all++
		}
	}
	return all
}

// TestAbandonedSession checks that an expired session is deleted even if its client never
// reconnects.
func TestAbandonedSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		for _, name := range []string{"gone", "back"} {
			device, _ := login(t, address, name, mqtt5(60))
			device.subscribe(1, "t")
			device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			device.wantEnd()
		}
		n.Failover()
		later := Options{Now: func() time.Time { return time.Now().Add(time.Hour) }}
		login(t, address, "back", mqtt5(60))
		newSweeper(n.Broker, Options{}).sweep(t.Context())
		if durables(n, "gone") != 1 {
			t.Error("the session was deleted before it expired")
		}
		newSweeper(n.Broker, later).sweep(t.Context())
		if offlineCount, onlineCount := durables(n, "gone"), durables(n, "back"); offlineCount != 0 || onlineCount != 1 {
			t.Errorf("the offline client has %d subscriptions and the connected client %d, want 0 and 1", offlineCount, onlineCount)
		}
	})
}

// TestWillDelay checks that a delayed will is discarded if the client resumes its session in time,
// and published when the session ends.
func TestWillDelay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{NoAdvisories: true}, Options{})
		sub, _ := login(t, address, "s")
		sub.subscribe(1, "#")
		delayed := func(c *wire.Connect) {
			c.Will = &wire.Publish{Topic: "will", Payload: []byte("gone"), Properties: (&wire.Properties{WillDelay: 3600}).Set(wire.WillDelay)}
		}
		first, _ := login(t, address, "device", mqtt5(7200), delayed)
		first.Close()
		second, _ := login(t, address, "device", mqtt5(7200), delayed)
		second.publish("t", "back")
		sub.receive("t", "back")
		second.Close()
		login(t, address, "device", mqtt5(0), func(c *wire.Connect) { c.Clean = true })
		sub.receive("will", "gone")
		third, _ := login(t, address, "another", mqtt5(0), delayed) // this session ends with the connection
		third.Close()
		sub.receive("will", "gone")
	})
}

// TestSubscriptionOptionsPersist checks that subscription options last as long as the session.
func TestSubscriptionOptionsPersist(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", mqtt5(3600))
		sub.send(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "t", QoS: 2, AsPublished: true}}, Properties: (&wire.Properties{SubscriptionIDs: []uint32{7}}).Set(wire.SubscriptionID)})
		want[*wire.Suback](sub)
		for range 2 {
			pub, _ := login(t, address, "pub")
			for _, retain := range []bool{true, false} {
				pub.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Retain: retain, Payload: []byte("x")})
				pub.wantAck(wire.TypePuback)
				if m := sub.receive("t", "x"); m.Retain != retain || !slices.Equal(m.Properties.SubscriptionIDs, []uint32{7}) {
					t.Errorf("retained %v, want %v; identifiers %v", m.Retain, retain, m.Properties.SubscriptionIDs)
				}
			}
			sub.sync()
			n.Failover()
			sub, _ = login(t, address, "sub", mqtt5(3600))
		}
	})
}

// TestShared checks that each message goes to one member of the group, even if a member is offline
// or the master changes.
func TestShared(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		const filter = "$share/workers/jobs/#"
		worker := func(name string, expiry uint32) *peer {
			w, ack := login(t, address, name, mqtt5(expiry))
			if !ack.Present {
				if codes := w.subscribe(2, filter); codes[0] != 1 {
					t.Fatalf("code %s", codes[0])
				}
			}
			return w
		}
		pub, _ := login(t, address, "pub")
		one, two := worker("one", 3600), worker("two", 3600)
		pub.publish("jobs/a", "1")
		pub.publish("jobs/a", "2")
		all := []string{string(want[*wire.Publish](one).Payload), string(want[*wire.Publish](two).Payload)}
		if slices.Sort(all); !slices.Equal(all, []string{"1", "2"}) {
			t.Errorf("the members received %q", all)
		}
		n.Failover() // nothing was acknowledged
		one = worker("one", 3600)
		one.receive("jobs/a", "1")
		one.receive("jobs/a", "2")
		one.send(&wire.Unsubscribe{ID: 2, Filters: []string{filter}})
		want[*wire.Suback](one)
		pub, _ = login(t, address, "pub")
		pub.publish("jobs/b", "3") // the offline member keeps the subscription alive
		two = worker("two", 3600)
		two.receive("jobs/b", "3")
		two.send(&wire.Unsubscribe{ID: 2, Filters: []string{filter}})
		want[*wire.Suback](two)
		pub.publish("jobs/b", "nobody")
		three := worker("three", 0)
		three.sync()
		three.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		three.wantEnd()
		if durables(n, "$share/workers") != 0 {
			t.Error("the subscription has outlived its last member")
		}
	})
}

// TestLastMembersLeaveTogether checks that a shared subscription is deleted if its last members
// leave concurrently.
func TestLastMembersLeaveTogether(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		const filter = "$share/workers/jobs"
		var members []*peer
		for _, name := range []string{"one", "two"} {
			p, _ := login(t, address, name, mqtt5(3600))
			p.subscribe(1, filter)
			p.sync()
			members = append(members, p)
		}
		type answer struct {
			to   *peer
			kind wire.Type
		}
		seen := map[answer]bool{}
		until := func(a answer) {
			_ = a.to.SetReadDeadline(time.Now().Add(testTimeout))
			for !seen[a] {
				got, err := a.to.r.Read()
				if err != nil {
					t.Fatalf("waiting for %s: %v", a.kind, err)
				}
				seen[answer{a.to, got.Type()}] = true
			}
		}
		n.Hold(true, false)
		for _, p := range members {
			p.send(&wire.Unsubscribe{ID: 2, Filters: []string{filter}}, &wire.Ping{Kind: wire.TypePingreq})
			until(answer{p, wire.TypePingresp}) // the server has started to handle the UNSUBSCRIBE
		}
		n.Hold(false, false)
		for _, p := range members {
			until(answer{p, wire.TypeUnsuback})
		}
		if durables(n, "$share/workers") != 0 {
			t.Error("the subscription still exists without a member")
		}
	})
}

// TestSharedRefused checks that invalid shared subscription filters are refused.
func TestSharedRefused(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		c, _ := login(t, address, "c", mqtt5(0))
		if codes := c.subscribe(1, "$share/group", "$share//a", "fine"); !slices.Equal(codes, []wire.Code{wire.InvalidFilter, wire.InvalidFilter, 1}) {
			t.Errorf("codes %v", codes)
		}
	})
}

// TestUnsubscribeFreesWindow checks that the unacknowledged messages of an ended subscription do
// not count toward the client's Receive Maximum.
func TestUnsubscribeFreesWindow(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", mqtt5(0), func(c *wire.Connect) {
			c.Properties = (&wire.Properties{ReceiveMaximum: 1}).Set(wire.ReceiveMaximum)
		})
		sub.subscribe(1, "a", "b")
		pub, _ := login(t, address, "pub")
		for i := range 3 {
			pub.publish("a", fmt.Sprint(i))
		}
		m := want[*wire.Publish](sub)
		sub.send(&wire.Unsubscribe{ID: 2, Filters: []string{"a"}})
		want[*wire.Suback](sub)
		sub.send(&wire.Ack{Kind: wire.TypePuback, ID: m.ID})
		pub.publish("b", "last")
		sub.receive("b", "last")
	})
}

// TestReconnectBeforeDisconnectIsLogged checks that a client keeps its session if it reconnects
// before its disconnection is committed, however long it then stays connected.
func TestReconnectBeforeDisconnectIsLogged(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var clockOffset atomic.Int64
		leaves := make(chan struct{}, 1)
		o := Options{Now: func() time.Time {
			select {
			case leaves <- struct{}{}:
			default:
			}
			return time.Now().Add(time.Duration(clockOffset.Load()))
		}}
		n, over := solo.Start(t, master.Config{}), make(chan struct{}, 10)
		address := n.Serve(func(ctx context.Context, conn net.Conn) {
			_ = Serve(ctx, conn, n.Clients(), o)
			over <- struct{}{}
		})
		wait := func(ch <-chan struct{}) {
			t.Helper()
			select {
			case <-ch:
			case <-time.After(testTimeout):
				t.Fatal("timed out")
			}
		}
		first, _ := login(t, address, "device", mqtt5(60))
		first.subscribe(1, "t")
		n.Hold(true, false)
		first.Close()
		wait(leaves)
		next, connect := dial(t, address, wire.V5), &wire.Connect{ClientID: "device"}
		mqtt5(60)(connect)
		next.send(connect)
		n.Hold(false, false)
		if ack := want[*wire.Connack](next); !ack.Present {
			t.Error("Session Present is false after the reconnect")
		}
		wait(over)
		clockOffset.Store(int64(time.Hour))
		n.Failover()
		if _, ack := login(t, address, "device", mqtt5(60)); !ack.Present {
			t.Error("the session expired while its client was connected")
		}
	})
}

// TestReceiveMaximum checks that the server obeys the client's Receive Maximum, and sends
// DISCONNECT when the session is taken over.
func TestReceiveMaximum(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", mqtt5(0), func(c *wire.Connect) {
			c.Properties = (&wire.Properties{ReceiveMaximum: 1}).Set(wire.ReceiveMaximum)
		})
		sub.subscribe(1, "t")
		pub, _ := login(t, address, "pub")
		pub.publish("t", "1")
		pub.publish("t", "2")
		m := want[*wire.Publish](sub)
		sub.sync() // the second message has not been sent
		sub.send(&wire.Ack{Kind: wire.TypePuback, ID: m.ID})
		sub.receive("t", "2")
		login(t, address, "sub", mqtt5(0))
		if d := want[*wire.Disconnect](sub); d.Code != wire.SessionTakenOver {
			t.Errorf("DISCONNECT with code %s, want Session taken over", d.Code)
		}
	})
}

// TestEmptySession checks that a session without subscriptions persists. Otherwise its client would
// discard its unacknowledged messages.
func TestEmptySession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		for client, change := range map[string]func(*wire.Connect){"a minute": mqtt5(60), "for ever": mqtt5(1<<32 - 1), "MQTT 3.1.1": keepSession} {
			device, ack := login(t, address, client, change)
			if ack.Present {
				t.Error("Session Present is true for a new session")
			}
			device.sync()
			for _, end := range []struct {
				name string
				do   func()
			}{
				{"a failover", n.Failover},
				{"a closed connection", func() { device.Close() }},
				{"a DISCONNECT", func() {
					device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
					device.wantEnd()
				}},
			} {
				end.do()
				if device, ack = login(t, address, client, change); !ack.Present {
					t.Errorf("%s: the session did not survive %s", client, end.name)
				}
			}
		}
	})
}

// TestDeletedSubscription checks that a resumed session has all its subscriptions, even if a
// durable subscription was deleted while the client was offline.
func TestDeletedSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		device, _ := login(t, address, "device", mqtt5(60))
		device.subscribe(1, "t")
		device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		device.wantEnd()
		asClient(t.Context(), n.Broker, Options{}.withDefaults(), "device", asOwner, func(c *connection) {
			if err := c.awaitResult(func(done func(error)) { c.bc.RemoveDurable("device", "AT_LEAST_ONCE:t", done) }); err != nil {
				t.Error(err)
			}
		})
		device, ack := login(t, address, "device", mqtt5(60))
		if !ack.Present {
			t.Error("Session Present is false, want true")
		}
		device.sync()
		pub, _ := login(t, address, "pub")
		pub.publish("t", "x")
		device.receive("t", "x")
	})
}

// TestWillAfterErrorDisconnect checks that the will is published after a DISCONNECT with any reason
// code other than success.
func TestWillAfterErrorDisconnect(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "s")
		sub.subscribe(1, "wills/#")
		for _, code := range []wire.Code{wire.Success, wire.ProtocolError, wire.DisconnectWithWill} {
			topic := "wills/" + code.String()
			device, _ := login(t, address, "device", mqtt5(0), func(c *wire.Connect) { c.Will = &wire.Publish{Topic: topic, QoS: 1, Payload: []byte("gone")} })
			device.send(&wire.Disconnect{Kind: wire.TypeDisconnect, Code: code})
			device.wantEnd()
			if code != wire.Success {
				sub.receive(topic, "gone")
			}
		}
		sub.sync()
	})
}

// TestNewSessionSameMessage checks that the first message of a new session is not mistaken for an
// unreleased message of the old session with the same packet identifier.
func TestNewSessionSameMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub")
		sub.subscribe(1, "t")
		birth := &wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("online")}
		device, _ := login(t, address, "device", mqtt5(60))
		device.send(birth)
		device.wantAck(wire.TypePubrec)
		sub.receive("t", "online")
		device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		device.wantEnd()
		next, connect := dial(t, address, wire.V5), &wire.Connect{ClientID: "device"}
		mqtt5(60)(connect)
		connect.Clean = true
		next.send(connect, birth)
		want[*wire.Connack](next)
		next.wantAck(wire.TypePubrec)
		sub.receive("t", "online")
	})
}

// TestRefusedMessage checks that a client that refuses a QoS 2 message receives neither a
// redelivery nor a PUBREL.
func TestRefusedMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", mqtt5(60))
		sub.subscribe(2, "t")
		pub, _ := login(t, address, "pub")
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x")})
		pub.wantAck(wire.TypePubrec)
		sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: want[*wire.Publish](sub).ID, Code: wire.InvalidPayload})
		synctest.Wait() // no response waits for the move to the dead letter queue
		if dead, _ := n.Broker.Destination(message.Destination{Kind: message.Queue, Name: "ActiveMQ.DLQ"}); dead.Pending != 1 {
			t.Fatalf("%d dead letters, want 1", dead.Pending)
		}
		n.Failover()
		sub, _ = login(t, address, "sub", mqtt5(60))
		sub.sync()
	})
}

// Correlation Data returns from a responder that copies only the correlation id, and the reverse.
func FuzzCorrelation(f *testing.F) {
	for _, data := range []string{"", "text", "\x9f\x1c", "\x00\x00\x00\x01", "a\nb", "AMQP_BINARY:FF", "AMQP_BINARY:41", "AMQP_BINARY:ff"} {
		f.Add(data)
	}
	c := new(connection)
	toID := func(data []byte) string {
		var m message.Message
		c.importProperties(&m, (&wire.Properties{CorrelationData: data}).Set(wire.CorrelationData))
		return m.CorrelationID
	}
	toData := func(id string) []byte {
		return c.exportProperties(&outbound{sub: new(subscription)}, &message.Message{CorrelationID: id}).CorrelationData
	}
	f.Fuzz(func(t *testing.T, s string) {
		s = s[:min(len(s), maxBinaryID)]
		if got := toData(toID([]byte(s))); string(got) != s {
			t.Errorf("the data %q returns as %q", s, got)
		}
		if got := toID(toData(s)); got != s && acceptable(s) {
			t.Errorf("the id %q returns as %q", s, got)
		}
	})
}

// A reply to the name of a list would be confirmed, and reach none of its topics.
func TestListIsNoResponseTopic(t *testing.T) {
	for name, want := range map[string]string{"a.b": "a/b", "a,b": ""} {
		m := &message.Message{ReplyTo: message.Destination{Kind: message.Topic, Name: name}}
		if got := new(connection).exportProperties(&outbound{sub: new(subscription)}, m).ResponseTopic; got != want {
			t.Errorf("%s becomes %q, want %q", name, got, want)
		}
	}
}
