package mqtt

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestQoS2FromClientAcrossFailover checks that an inbound QoS 2 exchange continues if the master
// changes between its steps.
func TestQoS2FromClientAcrossFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", keepSession)
		sub.subscribe(1, "t")
		pub, _ := login(t, address, "pub", keepSession)
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Payload: []byte("one")})
		pub.wantAck(wire.TypePubrec)
		n.Failover()
		pub, ack := login(t, address, "pub", keepSession)
		if !ack.Present {
			t.Error("Session Present is false, want true")
		}
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Dup: true, Payload: []byte("one")}) // the PUBREC was lost
		pub.wantAck(wire.TypePubrec)
		pub.send(&wire.Ack{Kind: wire.TypePubrel, ID: 5})
		pub.wantAck(wire.TypePubcomp)
		n.Failover()
		pub, _ = login(t, address, "pub", keepSession)
		pub.send(&wire.Ack{Kind: wire.TypePubrel, ID: 5}) // the PUBCOMP was lost
		pub.wantAck(wire.TypePubcomp)
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Payload: []byte("two")}) // a new message with the same identifier
		pub.wantAck(wire.TypePubrec)
		sub, _ = login(t, address, "sub", keepSession)
		sub.receive("t", "one")
		sub.receive("t", "two")
	})
}

// A recovered cluster may lack the last exchanges of its clients, so no identifier may make a new message look like an old one.
func TestSessionsAfterARecovery(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		var passed atomic.Int64
		now := func() time.Time { return time.Now().Add(time.Duration(passed.Load())) }
		n, address := serve(t, master.Config{Now: now}, Options{Now: now})
		sub, _ := login(t, address, "sub", mqtt5(3600))
		sub.subscribe(2, "t")
		sub.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		sub.wantEnd()
		pulse := func() {
			pub, _ := login(t, address, "pub", keepSession)
			pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Payload: []byte("pulse")})
			pub.wantAck(wire.TypePubrec)
		}
		pulse()
		passed.Add(int64(40 * time.Minute))
		n.Recover()
		pulse()
		passed.Add(int64(40 * time.Minute))
		n.Crash()
		pulse() // a resend within the recovered cluster

		sub, ack := login(t, address, "sub", mqtt5(3600))
		if !ack.Present {
			t.Fatal("the session has expired")
		}
		receive := func(n int) {
			var released []uint16
			for range n {
				released = append(released, sub.wantAck(wire.TypePubrel))
			}
			for _, id := range released {
				sub.send(&wire.Ack{Kind: wire.TypePubcomp, ID: id})
				if p := want[*wire.Publish](sub); p.ID != id {
					t.Errorf("the message has the identifier %d, want the released %d", p.ID, id)
				}
			}
			sub.sync()
		}
		receive(2)
		sub.subscribe(2, "newer") // the client may have had this range before the recovery
		pub, _ := login(t, address, "other")
		pub.send(&wire.Publish{Topic: "newer", QoS: 2, ID: 1})
		receive(1)

		pub.wantAck(wire.TypePubrec)
		pub.send(&wire.Publish{Topic: "retained", QoS: 2, ID: 2, Retain: true, Payload: []byte("r")})
		pub.wantAck(wire.TypePubrec)
		sub.subscribe(2, "retained") // the message has a sequential identifier
		receive(1)
	})
}

// A message without a stored subscription has no log entry, but a transfer keeps its subscribers.
func TestUnstoredQoS2AcrossTransfer(t *testing.T) {
	inCluster(t, "transfer", master.Config{}, func(c *cluster) {
		sub := c.login(c.a, "sub")
		sub.subscribe(0, "t")
		pub := c.login(nil, "pub", keepSession)
		publish := func(id uint16, payload string) {
			pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: id, Payload: []byte(payload)})
			pub.wantAck(wire.TypePubrec)
		}
		publish(5, "one")
		sub.receive("t", "one")
		synctest.Wait()
		c.Transfer()
		pub = c.login(c.b, "pub", keepSession)
		publish(5, "one") // the PUBREC was lost
		publish(6, "two")
		sub.receive("t", "two")
		synctest.Wait()
		c.Transfer()
		pub.send(&wire.Ack{Kind: wire.TypePubrel, ID: 6})
		pub.wantAck(wire.TypePubcomp)
		publish(6, "two") // a new message
		sub.receive("t", "two")
	})
}

// TestRestartedClient checks a client that loses its state during a QoS 2 exchange and reuses the
// packet identifier. Its next message must not be dropped as a duplicate.
func TestRestartedClient(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub")
		sub.subscribe(1, "t")
		for _, payload := range []string{"one", "two"} {
			pub, _ := login(t, address, "pub", keepSession)
			pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte(payload)})
			pub.wantAck(wire.TypePubrec)
			sub.receive("t", payload)
			if payload == "two" {
				pub.send(&wire.Ack{Kind: wire.TypePubrel, ID: 1})
				pub.wantAck(wire.TypePubcomp)
			}
		}
		if left := n.Broker.Noted(receivedNote); len(left) > 0 {
			t.Errorf("notes %v remain after the exchanges", left)
		}
	})
}

// TestQoS2ToClientAcrossFailover checks that an outbound QoS 2 exchange continues if the master
// changes between its steps.
func TestQoS2ToClientAcrossFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", keepSession)
		sub.subscribe(2, "t")
		pub, _ := login(t, address, "pub")
		for i := range 3 {
			pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: uint16(i + 1), Payload: []byte(fmt.Sprint(i))})
			pub.wantAck(wire.TypePubrec)
		}
		var ids []uint16
		for i := range 3 {
			ids = append(ids, sub.receive("t", fmt.Sprint(i)).ID)
		}
		sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: ids[0]})
		if id := sub.wantAck(wire.TypePubrel); id != ids[0] {
			t.Fatalf("PUBREL for %d, want %d", id, ids[0])
		}
		n.Failover()
		sub, _ = login(t, address, "sub", keepSession)
		if id := sub.wantAck(wire.TypePubrel); id != ids[0] {
			t.Errorf("repeated PUBREL for %d, want %d", id, ids[0])
		}
		for i, want := range ids[1:] {
			m := sub.receive("t", fmt.Sprint(i+1))
			if m.ID != want || !m.Dup {
				t.Errorf("message %d was redelivered with identifier %d, want %d; DUP %v", i+1, m.ID, want, m.Dup)
			}
		}
		for _, id := range ids {
			sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: id})
			sub.wantAck(wire.TypePubrel)
			sub.send(&wire.Ack{Kind: wire.TypePubcomp, ID: id})
		}
		sub.sync()
		n.Failover()
		sub, _ = login(t, address, "sub", keepSession)
		sub.sync() // nothing is redelivered
	})
}

// TestUnhandledPacketsAreDropped checks that the unhandled packets of a replaced connection do not
// duplicate the packets that the client resends.
func TestUnhandledPacketsAreDropped(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub")
		sub.subscribe(1, "t")
		publish := func(p *peer, id uint16, payload string) {
			p.send(&wire.Publish{Topic: "t", QoS: 2, ID: id, Payload: []byte(payload)})
			p.wantAck(wire.TypePubrec)
			p.send(&wire.Ack{Kind: wire.TypePubrel, ID: id})
			p.wantAck(wire.TypePubcomp)
		}
		pub, _ := login(t, address, "pub", keepSession)
		publish(pub, 1, "first")
		n.Hold(true, false)
		pub.send(&wire.Subscribe{ID: 2, Filters: []wire.Filter{{Topic: "x", QoS: 1}}}, // waits for the log
			&wire.Publish{Topic: "t", QoS: 2, ID: 3, Payload: []byte("second")})
		next := dial(t, address, wire.V311)
		next.send(&wire.Connect{Version: wire.V311, ClientID: "pub"})
		pub.wantEnd()
		n.Hold(false, false)
		want[*wire.Connack](next)
		pub = next
		publish(pub, 3, "second")
		publish(pub, 3, "third")
		sub.receive("t", "first")
		sub.receive("t", "second")
		sub.receive("t", "third")
		sub.sync()
	})
}

// TestReleasedMessageStillQueued covers a connection that ended after the broker had recorded a
// PUBREC in the log, but before the message was removed from its queue. The message must not be
// redelivered, even if delivery reaches its position in the queue only on a later connection.
func TestReleasedMessageStillQueued(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, connections := range []int{1, 2} {
			n, address := serve(t, master.Config{}, Options{Prefetch: 1})
			sub, _ := login(t, address, "sub", keepSession)
			sub.subscribe(2, "t")
			pub, _ := login(t, address, "pub")
			for i := range 3 {
				pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: uint16(i + 1), Payload: []byte(fmt.Sprint(i))})
				pub.wantAck(wire.TypePubrec)
			}
			first := position{ID: sub.receive("t", "0").ID}
			for _, q := range n.Store.Queues() {
				if s := q.Subscription; s != nil && s.Client == "sub" {
					first.Queue, first.Seq = uint64(q.ID), uint64(q.Last)-2
				}
			}
			n.Failover()
			second := position{Queue: first.Queue, Seq: first.Seq + 1, ID: first.ID + 1}
			asClient(t.Context(), n.Broker, Options{}.withDefaults(), "sub", asOwner, func(c *connection) {
				if err := c.bc.Note("sub", second.ReleasedNote(), nil); err != nil {
					t.Error(err)
				}
			})
			var got []string
			for i := range connections {
				sub, _ = login(t, address, "sub", keepSession)
				_ = sub.SetReadDeadline(time.Now().Add(testTimeout))
				for pubcompSent := false; !slices.Contains(got, "2") && !pubcompSent; {
					p, err := sub.r.Read()
					if err != nil {
						t.Fatal(err)
					}
					switch p := p.(type) {
					case *wire.Publish:
						if i+1 == connections { // on earlier connections, withhold the acknowledgement to block the next message
							got = append(got, string(p.Payload))
							sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: p.ID})
						}
					case *wire.Ack:
						sub.send(&wire.Ack{Kind: wire.TypePubcomp, ID: p.ID}, &wire.Ping{Kind: wire.TypePingreq})
					case *wire.Ping:
						pubcompSent = i+1 < connections // the server has read the PUBCOMP
					}
				}
			}
			if !slices.Equal(got, []string{"0", "2"}) {
				t.Errorf("received %v over %d connections, want [0 2]", got, connections)
			}
		}
	})
}

// TestExchangeOfEndedSubscriptionCompletes checks that PUBCOMP deletes the note of a QoS 2 exchange
// that has outlived its subscription.
func TestExchangeOfEndedSubscriptionCompletes(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		p := c.login(nil, "device", mqtt5(60))
		p.subscribe(2, "t")
		sender := c.login(nil, "sender")
		sender.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("1")})
		sender.wantAck(wire.TypePubrec)
		id := p.receive("t", "1").ID
		p.send(&wire.Ack{Kind: wire.TypePubrec, ID: id})
		p.wantAck(wire.TypePubrel)
		p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"t"}})
		want[*wire.Suback](p)
		p.disconnect()
		p = c.login(nil, "device", mqtt5(60))
		p.send(&wire.Ack{Kind: wire.TypePubcomp, ID: p.wantAck(wire.TypePubrel)})
		p.sync()
		synctest.Wait()
		if notes := c.Broker.Noted(sentNote)["device"]; len(notes) > 0 {
			c.t.Errorf("the notes %q remain, so every later connection repeats the PUBREL", notes)
		}
	})
}

// TestReconnectBeforeReleaseIsLogged checks that a client gets its PUBREL even if it reconnects
// before the release is committed.
func TestReconnectBeforeReleaseIsLogged(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", keepSession)
		sub.subscribe(2, "t")
		pub, _ := login(t, address, "pub")
		pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x")})
		id := sub.receive("t", "x").ID
		n.Hold(true, false)
		sub.send(&wire.Ack{Kind: wire.TypePubrec, ID: id}, &wire.Ping{Kind: wire.TypePingreq})
		want[*wire.Ping](sub)
		next := dial(t, address, wire.V311)
		next.send(&wire.Connect{Version: wire.V311, ClientID: "sub"})
		sub.wantEnd()
		n.Hold(false, false)
		want[*wire.Connack](next)
		if released := next.wantAck(wire.TypePubrel); released != id {
			t.Errorf("PUBREL for %d, want %d", released, id)
		}
	})
}

// TestQoS2IdentifierRanges checks that each subscription has its own range of packet identifiers
// and keeps it across a failover.
func TestQoS2IdentifierRanges(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", keepSession)
		sub.subscribe(2, "a", "b", "c")
		pub, _ := login(t, address, "pub")
		publish := func(topic string) {
			pub.send(&wire.Publish{Topic: topic, QoS: 2, ID: 1, Payload: []byte(topic)})
			pub.wantAck(wire.TypePubrec)
			pub.send(&wire.Ack{Kind: wire.TypePubrel, ID: 1})
			pub.wantAck(wire.TypePubcomp)
		}
		given, owners := map[string]uint16{}, map[uint16]string{}
		receive := func() {
			m := want[*wire.Publish](sub)
			if id, again := given[m.Topic]; again && id != m.ID {
				t.Errorf("the message on %s had identifier %d, but was redelivered with %d", m.Topic, id, m.ID)
			}
			if o := owners[m.ID/rangeSize]; o != "" && o != m.Topic {
				t.Errorf("%s and %s share identifiers", o, m.Topic)
			}
			given[m.Topic], owners[m.ID/rangeSize] = m.ID, m.Topic
		}
		for _, topic := range []string{"a", "b", "c"} {
			publish(topic)
			receive()
		}
		sub.ack(wire.TypePubrec, given["a"])
		sub.ack(wire.TypePubcomp, sub.wantAck(wire.TypePubrel))
		sub.send(&wire.Unsubscribe{ID: 3, Filters: []string{"a"}})
		want[*wire.Suback](sub)
		delete(owners, given["a"]/rangeSize) // the range may be reassigned
		n.Failover()
		sub, _ = login(t, address, "sub", keepSession)
		receive()
		receive()
		sub.subscribe(2, "d")
		pub, _ = login(t, address, "pub")
		publish("d")
		receive()
	})
}

func TestRetained(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		pub, _ := login(t, address, "pub")
		retain := func(topic, payload string, qos byte) {
			pub.send(&wire.Publish{Topic: topic, Retain: true, QoS: qos, ID: uint16(qos), Payload: []byte(payload)})
			if qos == 1 {
				pub.wantAck(wire.TypePuback)
			}
		}
		expect := func(qos byte, want ...string) {
			t.Helper()
			sub, _ := login(t, address, "sub")
			sub.subscribe(qos, "home/#")
			for _, w := range want {
				if m := sub.receive("home/"+w[:1], w); !m.Retain {
					t.Errorf("%s is not marked as retained", w)
				}
			}
			sub.sync()
		}
		retain("home/a", "a1", 1)
		retain("home/a", "a2", 1)
		retain("home/b", "b1", 0)
		retain("home/c", "c1", 1)
		retain("home/c", "", 1)
		pub.sync()
		expect(1, "a2", "b1")
		n.Failover()
		expect(0, "a2", "b1")
		pub, _ = login(t, address, "pub")
		retain("home/b", "", 0)
		retain("home/d", "d1", 1)
		expect(1, "a2", "d1")
		live, _ := login(t, address, "live")
		live.subscribe(1, "home/+")
		live.receive("home/a", "a2")
		live.receive("home/d", "d1")
		retain("home/d", "d2", 1)
		if live.receive("home/d", "d2").Retain {
			t.Error("a message published after the subscription has RETAIN set")
		}
	})
}

// A PUBLISH that is dropped without an error appears in the broker's totals.
func TestDroppedPublishIsCounted(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		pub, _ := login(t, address, "pub")
		pub.send(&wire.Publish{Topic: "$reserved"})
		pub.publish("$SYS/broker/connection/hall/state", "1")
		if got := n.Broker.Totals().Count(ledger.Refused); got != 2 {
			t.Errorf("%d refused messages, want 2", got)
		}
	})
}

// TestDollarTopics checks that only filters that begin with $ match topics that begin with $
// [MQTT-4.7.2-1].
func TestDollarTopics(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{NoAdvisories: true}, Options{DollarTopics: true})
		pub, _ := login(t, address, "pub")
		pub.send(&wire.Publish{Topic: "$own/x", Retain: true, QoS: 1, ID: 1, Payload: []byte("kept")})
		pub.wantAck(wire.TypePuback)
		for qos := range byte(2) {
			all, _ := login(t, address, "all", keepSession)
			all.subscribe(qos, "#", "+/x")
			own, _ := login(t, address, "own")
			own.subscribe(qos, "$own/+")
			own.receive("$own/x", "kept")
			pub.publish("$own/x", "1")
			pub.publish("plain", "2")
			own.receive("$own/x", "1")
			all.receive("plain", "2")
			all.sync()
		}
	})
}

// The client keeps the identifier of a message until PUBREL. If the message has left the subscription in the
// meantime, that PUBREL must precede the next message with the identifier.
func TestRemovedMessageReleasesItsIdentifier(t *testing.T) {
	queue := strategy{virtual: true}.target("device", "t", 2, true).from.Name
	for name, remove := range map[string]func(*cluster) error{
		"purged":  func(c *cluster) error { return c.Broker.Purge(c.t.Context(), queue) },
		"deleted": func(c *cluster) error { return c.Broker.Delete(c.t.Context(), queue) },
	} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			c.virtual = true
			p := c.login(nil, "device", keepSession)
			p.subscribe(2, "t")
			c.login(nil, "sender").send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("1")})
			id := p.receive("t", "1").ID
			c.failover()
			if err := remove(c); err != nil {
				c.t.Fatal(err)
			}
			p = c.login(nil, "device", keepSession)
			if got := p.wantAck(wire.TypePubrel); got != id {
				c.t.Fatalf("PUBREL for %d, want %d", got, id)
			}
			p.ack(wire.TypePubcomp, id)
			p.sync()
			if left := c.Broker.Noted(pendingRetainedNote); len(left) > 0 {
				c.t.Errorf("the notes %q remain", left)
			}
		})
	}
}

// A resend waits for the window while its subscription ends, and a new subscription gets the range of identifiers.
func TestWaitingResendKeepsItsIdentifier(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		p, sender := c.login(nil, "device", mqtt5(60)), c.login(nil, "sender")
		p.subscribe(2, "old", "other")
		for i, topic := range []string{"old", "other"} {
			sender.send(&wire.Publish{Topic: topic, QoS: 2, ID: uint16(i + 1), Payload: []byte("1")})
		}
		held := p.receive("old", "1").ID
		p.ack(wire.TypePubrec, p.receive("other", "1").ID)
		p.wantAck(wire.TypePubrel)
		p = c.login(nil, "device", mqtt5(60), receiveMaximum(1))
		filling := p.wantAck(wire.TypePubrel)
		synctest.Wait()
		p.ack(wire.TypePubrec, held) // a PUBREL would make the client take the resend for a new message
		p.sync()
		p.send(&wire.Unsubscribe{ID: 1, Filters: []string{"old"}})
		want[wire.Packet](p)
		p.subscribe(2, "new")
		sender.send(&wire.Publish{Topic: "new", QoS: 2, ID: 3, Payload: []byte("1")})
		synctest.Wait()
		p.ack(wire.TypePubcomp, filling)
		if p.receive("new", "1").ID == held {
			c.t.Error("the client still holds the identifier, and drops the message")
		}
	})
}

func TestEachQoS2StepIsOneEntry(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		for _, c.via = range []*solo.Edge{nil, c.a} {
			device, sender := c.record(mqtt5(60), startsClean), c.login(c.via, "sender", keepSession)
			device.request(subscribeWithID(7, wire.Filter{Topic: "t", QoS: 2}))
			step := func(p *peer, packet wire.Packet, entries int) {
				if c.sendHeld(p, packet); !c.CommitPrefix(entries-1) || c.CommitPrefix(1) {
					c.t.Errorf("%s does not take %d entries", packet.Type(), entries)
				}
				c.Hold(false, false)
			}
			step(sender, &wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("1")}, 3) // inbound, the first marks of the subscription, and outbound
			step(sender, &wire.Ack{Kind: wire.TypePubrel, ID: sender.wantAck(wire.TypePubrec)}, 1)
			id := device.messages("t", "1")[0].ID
			step(device.peer, &wire.Ack{Kind: wire.TypePubrec, ID: id}, 1)
			step(device.peer, &wire.Ack{Kind: wire.TypePubcomp, ID: id}, 1)
		}
	})
}

// A scheduled QoS 2 message that is repeated after a failover is scheduled once.
func TestScheduledQoS2AcrossFailover(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		sub, _ := login(t, address, "sub", keepSession)
		sub.subscribe(1, "t")
		delay := (&wire.Properties{User: []wire.UserProperty{{Name: "AMQ_SCHEDULED_DELAY", Value: "30000"}}}).Set(wire.User)
		for _, dup := range []bool{false, true} { // the first PUBREC is lost
			pub, _ := login(t, address, "pub", mqtt5(600), keepSession)
			pub.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Dup: dup, Payload: []byte("one"), Properties: delay})
			pub.wantAck(wire.TypePubrec)
			n.Failover()
		}
		pass(time.Minute)
		other, _ := login(t, address, "other")
		other.publish("t", "end")
		sub, _ = login(t, address, "sub", keepSession)
		sub.receive("t", "one")
		sub.receive("t", "end")
	})
}

// Another spelling of a topic that begins with $ is reserved too, for a message and for a will.
func TestSpellingsOfDollarTopics(t *testing.T) {
	for topic, virtual := range map[string]bool{".$SYS/x": false, " $SYS.x": false, "VirtualTopic/$SYS/x": true} {
		inCluster(t, topic, master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
			c.virtual = virtual
			watcher := c.login(nil, "watcher")
			watcher.subscribe(1, "$SYS/#", "device/#")
			p := c.login(c.a, "device", func(p *wire.Connect) { p.Will = &wire.Publish{Topic: topic} })
			p.publish("device/$state", "ready")
			p.send(&wire.Publish{Topic: topic, QoS: 1, ID: 1})
			p.wantEnd()
			watcher.receive("device/$state", "ready")
			watcher.quietFor(time.Minute)
		})
	}
}

// A client that releases a refused message must not be told of a success.
func TestReleaseOfARefusedMessageFails(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, _ := login(t, address, "device", func(c *wire.Connect) { c.Version = wire.V5 })
		for _, c := range []struct {
			topic string
			want  wire.Code
		}{{"$reserved", wire.IdentifierNotFound}, {"t", 0}} {
			p.send(&wire.Publish{Topic: c.topic, QoS: 2, ID: 1})
			want[*wire.Ack](p)
			p.ack(wire.TypePubrel, 1)
			if got := want[*wire.Ack](p); got.Kind != wire.TypePubcomp || got.Code != c.want {
				t.Errorf("the release for %s has the answer %+v", c.topic, got)
			}
		}
	})
}
