package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A SUBSCRIBE that changes the options of many subscriptions waits for the log only once.
func TestRenewalsShareOneWait(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		var filters []wire.Filter
		for i := range 20 {
			filters = append(filters, wire.Filter{Topic: fmt.Sprint("t/", i), QoS: byte(i % 3)})
		}
		for i, at := range []*solo.Edge{nil, c.a} {
			client := fmt.Sprint("device", i)
			p := c.login(at, client, mqtt5(60))
			p.send(subscribeWithID(1, filters...))
			want[*wire.Suback](p)
			c.sendHeld(p, subscribeWithID(2, filters...))
			waits := 0
			for synctest.Wait(); c.Held() > 0; synctest.Wait() {
				c.CommitHeld(c.Held())
				waits++
			}
			c.Hold(false, false)
			want[*wire.Suback](p)
			if notes := c.Broker.Noted(subscriptionNote)[client]; waits != 1 || len(notes) != len(filters) {
				c.t.Errorf("%s: %d waits for the log and %d notes, want 1 and %d", client, waits, len(notes), len(filters))
			}
		}
	})
}

// A subscription that survives a refused UNSUBSCRIBE keeps its options and packet identifiers.
// Otherwise the client could not detect that a QoS 2 message is a duplicate.
func TestRefusedUnsubscribeKeepsPacketIDs(t *testing.T) {
	const topic = "sales/x"
	var guard atomic.Pointer[access.Guard]
	guard.Store(guardWith("sales"))
	inCluster(t, "master", master.Config{Access: guard.Load}, func(c *cluster) {
		connectIn := func(groups string) *recorder {
			guard.Store(guardWith(groups))
			c.Broker.AccessChanged()
			synctest.Wait()
			return c.record(mqtt5(60), asUser("ann"))
		}
		device := connectIn("sales")
		device.request(subscribeWithID(7, wire.Filter{Topic: "sales/first", QoS: 2}, wire.Filter{Topic: topic, QoS: 2}))
		device.request(&wire.Unsubscribe{ID: 9, Filters: []string{"sales/first"}}) // frees the first range of identifiers
		sender := c.login(nil, "sender", asUser("root"))
		sender.send(&wire.Publish{Topic: topic, QoS: 2, ID: 1, Payload: []byte("1")})
		sender.wantAck(wire.TypePubrec)
		synctest.Wait()
		id := device.messages(topic, "1")[0].ID
		device.disconnect()

		device = connectIn("none")
		if code := device.request(&wire.Unsubscribe{ID: 9, Filters: []string{topic}}); code != wire.NotAuthorized {
			c.t.Fatalf("UNSUBACK has code %s without the permission", code)
		}
		device.disconnect()

		again := connectIn("sales").messages(topic, "1")[0]
		if hasID := again.Properties.Has(wire.SubscriptionID); again.ID != id || !hasID {
			c.t.Errorf("message %d is resent as %d; it has its subscription identifier: %t", id, again.ID, hasID)
		}
	})
}

// An UNSUBACK of MQTT 3 has no failure code, so the client would believe that its queue has stopped collecting.
func TestRefusedUnsubscribeIsNotConfirmed(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		c.virtual = true
		for _, at := range []*solo.Edge{nil, c.a} {
			p := c.login(at, "device", keepSession)
			p.subscribe(1, "t")
			other, err := c.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
			if err == nil {
				_, err = other.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: other.QueuesWith(session.QueuePrefix("device"))[0]}})
			}
			if err != nil {
				c.t.Fatal(err)
			}
			p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"t"}})
			p.wantEnd()
			other.Close()

			p = c.login(at, "device", keepSession)
			p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"t"}})
			want[*wire.Suback](p)
			if left := c.storedTargets(); len(left) > 0 {
				c.t.Errorf("%q remain after the repeated UNSUBSCRIBE", left)
			}
		}
	})
}

// A session that was resumed with an expiry interval of 0 stores its new subscriptions.
func TestSessionResumedWithoutExpiryIsStored(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		c.record(mqtt5(60)).disconnect()
		c.record(mqtt5(0)).request(subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1}))
		c.failover()
		c.login(nil, "sender").publish("t", "1")
		c.login(nil, "device", mqtt5(0)).receive("t", "1")
	})
}

// A client that repeats an interrupted SUBSCRIBE with Retain Handling 1 receives the retained
// message, even if the subscription already exists.
func TestRepeatedSubscribeGetsRetainedMessage(t *testing.T) {
	subscribe := subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1, RetainHandling: 1})
	afterEachBatch(t, "subscribe", master.Config{}, func(c *cluster, interrupt func(*peer)) {
		sender := c.login(nil, "sender")
		sender.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Retain: true, Payload: []byte("retained")})
		sender.wantAck(wire.TypePuback)
		interrupt(c.sendHeld(c.login(nil, "device", mqtt5(60)), subscribe))
		device := c.record(mqtt5(60))
		device.request(subscribe)
		if n := len(device.messages("t", "retained")); n != 1 {
			c.t.Errorf("the client receives the retained message %d times", n)
		}
	})
}

// A refused SUBSCRIBE with Retain Handling 1 leaves no note for its retained messages.
func TestRefusedSubscribeOwesNoRetainedMessage(t *testing.T) {
	guard := guardWith("none")
	inCluster(t, "master", master.Config{Access: func() *access.Guard { return guard }}, func(c *cluster) {
		sender := c.login(nil, "sender", asUser("root"))
		sender.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Retain: true, Payload: []byte("retained")})
		sender.wantAck(wire.TypePuback)
		device := c.record(mqtt5(60), asUser("ann"))
		code := device.request(subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1, RetainHandling: 1}))
		if notes := c.Broker.Noted("")["device"]; code != wire.NotAuthorized || emptySessionNotes(session.Parse(notes), notes) == nil {
			c.t.Errorf("SUBACK has code %s, and the session has the notes %q", code, notes)
		}
	})
}

// A subscription ends while its retained messages wait behind those of another subscription. It
// leaves no note.
func TestEndedSubscriptionOwesNoRetainedMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		large := strings.Repeat("x", maxRetainedBytes*2/3)
		topics := []string{"large/1", "large/2", "large/3", "large/4"}
		sender, _ := login(t, address, "sender")
		for _, topic := range append(topics, "ended", "last") {
			sender.send(&wire.Publish{Topic: topic, QoS: 1, ID: 1, Retain: true, Payload: []byte(large)})
			sender.wantAck(wire.TypePuback)
		}
		p, _ := login(t, address, "device", mqtt5(60), receiveMaximum(1))
		p.subscribe(1, "large/+")
		first := want[*wire.Publish](p) // the other messages wait for its acknowledgement
		p.subscribe(1, "ended", "last")
		p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"ended"}})
		want[*wire.Suback](p)
		p.send(&wire.Ack{Kind: wire.TypePuback, ID: first.ID})
		for _, topic := range append(topics[1:], "last") {
			p.receive(topic, large)
		}
		p.sync()
		if notes := n.Broker.Noted(pendingRetainedNote)["device"]; slices.Contains(notes, pendingRetainedNote+"ended") {
			t.Errorf("the session has the notes %q", notes)
		}
	})
}

// A client repeats its SUBSCRIBE, and a retained message is replaced while it waits. The replacement arrives last.
func TestRenewedSubscriptionEndsWithLatestMessage(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		large := strings.Repeat("x", maxRetainedBytes*2/3)
		sender, _ := login(t, address, "sender")
		retain := func(topic, payload string) {
			sender.send(&wire.Publish{Topic: topic, QoS: 1, ID: 1, Retain: true, Payload: []byte(payload)})
			sender.wantAck(wire.TypePuback)
		}
		p, _ := login(t, address, "device", mqtt5(60), receiveMaximum(1))
		p.subscribe(1, "+")
		for _, m := range [][2]string{{"a", large}, {"b", large}, {"c", large}, {"door", "open"}} {
			retain(m[0], m[1])
			p.receive(m[0], m[1])
		}
		p.subscribe(1, "+")
		m := want[*wire.Publish](p) // the other messages wait for its acknowledgement
		synctest.Wait()
		retain("door", "closed")
		synctest.Wait()
		for range 4 { // three retained messages and the replacement
			p.send(&wire.Ack{Kind: wire.TypePuback, ID: m.ID})
			m = want[*wire.Publish](p)
		}
		if string(m.Payload) != "closed" {
			t.Errorf("the last message is %.10q on %q, want the replacement", m.Payload, m.Topic)
		}
	})
}

// A client repeats a SUBSCRIBE while it acknowledges nothing. Only a limited number of the requests wait, and their note ends.
func TestRepeatedSubscribesMerge(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		large := strings.Repeat("x", maxRetainedBytes*2/3)
		topics := []string{"large/1", "large/2", "large/3", "large/4"}
		sender, _ := login(t, address, "sender")
		retain := func(topic, payload string) {
			sender.send(&wire.Publish{Topic: topic, QoS: 1, ID: 1, Retain: true, Payload: []byte(payload)})
			sender.wantAck(wire.TypePuback)
		}
		for _, topic := range topics {
			retain(topic, large)
		}
		retain("door", "open")
		retain("ended", "x")
		p, _ := login(t, address, "device", mqtt5(60), receiveMaximum(1))
		p.subscribe(1, "large/+")
		first := want[*wire.Publish](p) // the other messages wait for its acknowledgement
		for range 3 * maxSeparateStarts {
			p.subscribe(1, "ended", "door")
			p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"ended"}})
			want[*wire.Suback](p)
		}
		p.send(&wire.Ack{Kind: wire.TypePuback, ID: first.ID})
		for _, topic := range topics[1:] {
			p.receive(topic, large)
		}
		for range maxSeparateStarts - 1 { // the other filter occupied one place
			p.receive("door", "open")
		}
		p.sync()
		synctest.Wait()
		if notes := n.Broker.Noted(pendingRetainedNote)["device"]; slices.Contains(notes, pendingRetainedNote+"door") {
			t.Errorf("the session has the notes %q", notes)
		}
	})
}

// A session that ends right after a QoS 2 PUBLISH leaves no note.
func TestSessionEndsDuringPublish(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		device := c.record(mqtt5(60))
		other := c.login(nil, "other", mqtt5(60))
		other.subscribe(1, "t")
		other.disconnect()
		c.sendHeld(device.peer, &wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("1")})
		device.send(&wire.Disconnect{Kind: wire.TypeDisconnect, Properties: new(wire.Properties).Set(wire.SessionExpiry)})
		synctest.Wait()
		c.Hold(false, false)
		synctest.Wait()
		c.wantAllExpired()
	})
}

// A message that was routed before a stored subscription replaced a QoS 0 subscription still arrives.
func TestReplacementDuringBlockedSend(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		small := policy.Default()
		small.QueueMessages = 1
		cfg := master.Config{NoAdvisories: true}
		cfg.Policies.Entries = []policy.Entry{{Kind: message.Topic, Pattern: "t", Policy: small}}
		s := &fixture{T: t, v: wire.V5}
		s.Node, s.address = serve(t, cfg, Options{})
		slow, sub, pub := s.subscriber("slow", 1, "t", persistent), s.subscriber("sub", 0, "t", persistent), s.client("")
		pub.publish("t", "first")
		sub.receive("t", "first")
		pub.send(&wire.Publish{Topic: "t", QoS: 1, ID: 1, Payload: []byte("blocked")})
		synctest.Wait()
		sub.subscribe(1, "t")
		synctest.Wait()
		slow.receive("t", "first")
		s.equal("PUBACK", want[*wire.Ack](pub).Code, wire.Success)
		slow.receive("t", "blocked")
		sub.receive("t", "blocked")
		pub.publish("t", "last")
		sub.receive("t", "last")
	})
}

// A message is routed before a replacement is applied, and is published after the old subscription has ended.
func TestReplacementKeepsConcurrentMessages(t *testing.T) {
	topic, queue := topicNamed("t"), message.Destination{Kind: message.Queue, Name: "q"}
	for _, kind := range []string{"plain", "transacted", "scheduled", "moved"} {
		inCluster(t, kind, master.Config{}, func(c *cluster) {
			check := func(err error) {
				if err != nil {
					c.t.Error(err)
				}
			}
			other := c.login(nil, "other", keepSession) // its subscription makes the message wait for the log
			other.subscribe(1, "t")
			other.disconnect()
			device := c.record(mqtt5(60))
			device.request(subscribeWithID(7, wire.Filter{Topic: "t"}))
			sender, err := c.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
			check(err)
			m := &message.Message{ID: "ID:a:1:1:1", Destination: topic, Persistent: true, Format: message.Bytes, Body: []byte("1")}
			route := func() { check(sender.Send(broker.Producer{}, m, nil, nil)) }
			switch kind {
			case "transacted":
				tx, err := sender.Begin()
				check(err)
				check(sender.Send(broker.Producer{}, m, tx, nil))
				route = func() { tx.Commit(check) }
			case "scheduled":
				m.Properties = []message.Property{{Name: "AMQ_SCHEDULED_DELAY", Value: int64(500)}}
				route()
				route = func() {}
			case "moved":
				m.Destination = queue
				route()
				route = func() { _, err := c.Broker.Move(c.t.Context(), "q", master.Selection{}, topic); check(err) }
			}
			c.sendHeld(device.peer, subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1}))
			synctest.Wait()
			go route()
			pass(time.Second)
			if !c.CommitPrefix(1) || len(device.subacks()) != 2 || len(device.messages("t", "1")) > 0 {
				c.t.Fatal("the replacement does not precede the message")
			}
			c.Hold(false, false)
			if synctest.Wait(); len(device.messages("t", "1")) != 1 {
				c.t.Errorf("the message arrives %d times", len(device.messages("t", "1")))
			}
		})
	}
}

// A client that reads slowly keeps the backlog of a replaced subscription.
func TestReplacementKeepsBacklog(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		for _, at := range []*solo.Edge{nil, c.a} {
			p, sender := c.login(at, "device", mqtt5(60), startsClean), c.login(nil, "sender")
			p.subscribe(0, "t/+")
			large := strings.Repeat("x", 600<<10)
			for range 4 {
				sender.publish("t/1", large)
			}
			p.send(subscribeWithID(7, wire.Filter{Topic: "t/+", QoS: 1}))
			pass(4 * time.Second)
			sender.publish("t/1", "later")
			for range 4 {
				p.receive("t/1", large)
			}
			want[*wire.Suback](p)
			p.receive("t/1", "later")
		}
	})
}

// A transaction that commits after the SUBACK of a replacement stores its earlier messages for the subscription.
func TestCommitAfterReplacementSurvivesFailover(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		check := func(err error) {
			if err != nil {
				c.t.Error(err)
			}
		}
		device := c.login(nil, "device", keepSession)
		device.subscribe(0, "t")
		sender, err := c.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
		check(err)
		tx, err := sender.Begin()
		check(err)
		check(sender.Send(broker.Producer{}, &message.Message{ID: "ID:a:1:1:1", Destination: topicNamed("t"), Persistent: true, Format: message.Bytes, Body: []byte("1")}, tx, nil))
		device.subscribe(1, "t")
		device.disconnect()
		tx.Commit(check)
		synctest.Wait()
		c.failover()
		c.login(nil, "device", keepSession).receive("t", "1")
	})
}

// A clean start deletes the subscription that the replaced connection was creating.
func TestCleanTakeoverDuringSubscribe(t *testing.T) {
	inCluster(t, "master and edge", master.Config{}, func(c *cluster) {
		for _, at := range []*solo.Edge{nil, c.a} {
			c.via = at
			old := c.record(mqtt5(60))
			old.request(subscribeWithID(7, wire.Filter{Topic: "a", QoS: 1}))
			c.sendHeld(old.peer, subscribeWithID(7, wire.Filter{Topic: "b", QoS: 1}, wire.Filter{Topic: "$share/g/c", QoS: 1}))
			synctest.Wait()
			next := c.begin(c.b, "device", mqtt5(60), startsClean)
			pass(4 * time.Second)
			c.Hold(false, false)
			next.accepted().disconnect()
			synctest.Wait()
			if n := durables(c.Node, "device") + durables(c.Node, "$share/g"); n > 0 {
				c.t.Errorf("%d subscriptions remain", n)
			}
		}
	})
}

// The subscriptions and exchanges of a session can outnumber the operations of one log entry.
func TestCleanStartEndsAHugeSession(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	synctest.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		asClient(t.Context(), n.Broker, Options{}.withDefaults(), "a", asOwner, func(c *connection) {
			for id := range uint16(50_500) {
				_ = c.bc.Note("a", session.ReceivedNote(id+1, 0), nil)
				_ = c.bc.Note("a", position{Queue: 9, Seq: uint64(id) + 1, ID: id + 1}.ReleasedNote(), nil)
			}
			_ = c.forget("a")
		})
		if _, ack := login(t, address, "a"); ack.Code != wire.Success {
			t.Errorf("CONNACK has code %d", ack.Code)
		}
		if left := len(n.Broker.Noted("")["a"]); left > 0 {
			t.Errorf("%d notes remain", left)
		}
	})
}

// The path separator would split the client id or the QoS in a queue's name, so that no virtual topic feeds the queue.
func TestPathSeparatorInAClientID(t *testing.T) {
	for _, separator := range []string{"/", "_", ":"} {
		inCluster(t, separator, master.Config{Virtual: policy.Virtual{PathSeparators: separator}}, func(c *cluster) {
			p := c.login(c.a, "hall.2", keepSession)
			p.subscribe(1, "door")
			p.disconnect()
			c.login(nil, "old").publish("door", "backlog")
			c.virtual = true
			p = c.login(c.a, "hall.2", keepSession)
			p.receive("door", "backlog")
			inner := filterOf(separator)
			p.subscribe(1, "v1"+inner+"0/door", "v2"+inner+"0/#")
			for _, topic := range []string{"door", "v1" + inner + "0/door", "v2" + inner + "0/door"} {
				p.disconnect()
				c.login(nil, "new").publish(topic, "open")
				p = c.login(c.a, "hall.2", keepSession)
				c.Transfer()
				p.receive(strings.ReplaceAll(topic, inner, "/"), "open")
				p.quietFor(time.Second)
			}
			c.login(c.a, "hall.2")
			if left := c.storedTargets(); len(left) > 0 {
				c.t.Errorf("a clean start leaves %q", left)
			}
		})
	}
}

// A queue whose topic the path separator has converted still belongs to its filter after a reconnect.
func TestPathSeparatorInAFilter(t *testing.T) {
	for filter, topic := range map[string]string{"v1.0": "v1/0", "a.. b": "a/b"} {
		inCluster(t, filter, master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
			c.virtual = true
			p, sender := c.login(c.a, "hall", keepSession), c.login(nil, "sender")
			p.subscribe(1, filter)
			p.subscribe(2, filter)
			p.disconnect()
			p = c.login(c.a, "hall", keepSession)
			sender.publish(filter, "once")
			p.receive(topic, "once")
			p.quietFor(time.Second)
			p.send(&wire.Unsubscribe{ID: 1, Filters: []string{filter}})
			want[*wire.Suback](p)
			if left := c.storedTargets(); len(left) > 0 {
				c.t.Errorf("UNSUBSCRIBE leaves %q", left)
			}
		})
	}
}

// Two filters that the path separator converts to one topic keep their own queues.
func TestTwoSpellingsOfAFilter(t *testing.T) {
	for _, filters := range [][]string{{"a.b", "a/b"}, {"a/b", "a.b"}, {"a.b", "a..b"}} {
		inCluster(t, strings.Join(filters, " "), master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
			c.virtual = true
			p := c.login(c.a, "hall", keepSession)
			p.subscribe(1, filters[0])
			p.subscribe(2, filters[1])
			queues := c.storedTargets()
			for i, filter := range filters {
				p.disconnect()
				p = c.login(c.a, "hall", keepSession)
				p.send(&wire.Unsubscribe{ID: 1, Filters: []string{filter}})
				want[*wire.Suback](p)
				if left := c.storedTargets(); !slices.Equal(left, queues[i+1:]) {
					c.t.Errorf("UNSUBSCRIBE of %s leaves %q", filter, left)
				}
			}
		})
	}
}

// The options and the end of one spelling of a filter take no message from another.
func TestSpellingsKeepEachOthersMessages(t *testing.T) {
	for name, others := range map[string][]wire.Filter{
		"same options":     {{Topic: "a/b", QoS: 1}},
		"No Local":         {{Topic: "a/b", QoS: 1, NoLocal: true}},
		"QoS 0":            {{Topic: "a/b"}},
		"QoS 0, converted": {{Topic: "a..b"}},
		"lowered QoS":      {{Topic: "a/b", QoS: 1}, {Topic: "a/b"}},
		"raised QoS":       {{Topic: "a/b", QoS: 1}, {Topic: "a/b", QoS: 2}},
	} {
		inCluster(t, name, master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
			c.virtual = true
			r := c.record(mqtt5(60))
			for _, f := range append([]wire.Filter{{Topic: "a.b", QoS: 1}}, others...) {
				r.request(&wire.Subscribe{ID: 1, Filters: []wire.Filter{f}})
			}
			for id := range uint16(2) {
				r.send(&wire.Publish{Topic: "a.b", QoS: 1, ID: id + 1, Payload: []byte("own")})
			}
			for _, filter := range []string{others[0].Topic, "a.b"} {
				r.disconnect()
				r = c.record(mqtt5(60))
				if n := len(r.messages("a/b", "own")); n != 2 {
					c.t.Errorf("%d of 2 unacknowledged messages are left before UNSUBSCRIBE of %s", n, filter)
				}
				r.request(&wire.Unsubscribe{ID: 1, Filters: []string{filter}})
			}
			if left := c.storedTargets(); len(left) > 0 {
				c.t.Errorf("UNSUBSCRIBE leaves %q", left)
			}
		})
	}
}

// A changed QoS must not make a resumed session swap the queues of two spellings.
func TestSpellingsKeepTheirQueues(t *testing.T) {
	lowered, other := wire.Filter{Topic: "a.b", QoS: 1}, wire.Filter{Topic: "a/b", QoS: 1}
	for _, filters := range [][]wire.Filter{{lowered, other}, {other, lowered}} {
		inCluster(t, filters[0].Topic, master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
			c.virtual = true
			r := c.record(mqtt5(60))
			r.request(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "a.b", QoS: 2}}})
			c.login(nil, "sender").publish("a.b", "early")
			r.request(&wire.Subscribe{ID: 1, Filters: filters})
			r.disconnect()
			r = c.record(mqtt5(60))
			r.request(&wire.Unsubscribe{ID: 1, Filters: []string{"a/b"}})
			r.disconnect()
			if len(c.record(mqtt5(60)).messages("a/b", "early")) != 1 {
				c.t.Error("UNSUBSCRIBE has deleted the backlog of the other filter")
			}
		})
	}
}

// A resumed session gives each queue to a spelling that has read it.
func TestResumedSpellingKeepsItsBacklog(t *testing.T) {
	for first, others := range map[string][]wire.Filter{
		"a/b":  {{Topic: "a.b", QoS: 2}, {Topic: "a..b", QoS: 1}},
		"a.b":  {{Topic: "a..b", QoS: 2}, {Topic: "a...b", QoS: 1}},
		"a..b": {{Topic: "a/b"}, {Topic: "a..b"}},
	} {
		inCluster(t, first, master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
			c.virtual = true
			r := c.record(mqtt5(60))
			r.request(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: first, QoS: 2}}})
			c.login(nil, "sender").publish(first, "early")
			synctest.Wait()
			r.request(&wire.Subscribe{ID: 1, Filters: others})
			r.disconnect()
			r = c.record(mqtt5(60))
			r.request(&wire.Unsubscribe{ID: 1, Filters: []string{others[0].Topic}})
			r.disconnect()
			if len(c.record(mqtt5(60)).messages("a/b", "early")) != 1 {
				c.t.Error("the backlog of the first filter is gone")
			}
		})
	}
}

// The cost of a request does not depend on the session's other filters.
func TestSpellingsAmongManyFilters(t *testing.T) {
	inCluster(t, "allocations", master.Config{Virtual: policy.Virtual{PathSeparators: "/"}}, func(c *cluster) {
		c.virtual = true
		r := c.record(mqtt5(60))
		filters := make([]wire.Filter, 200)
		for i := range filters {
			filters[i] = wire.Filter{Topic: fmt.Sprint("v1.0/", i), QoS: 1}
		}
		again := func() { r.request(&wire.Subscribe{ID: 1, Filters: filters[:1]}) }
		alone := testing.AllocsPerRun(10, again)
		r.request(&wire.Subscribe{ID: 1, Filters: filters})
		if n := testing.AllocsPerRun(10, again); n > alone+float64(len(filters)) {
			c.t.Errorf("SUBSCRIBE takes %v allocations, but %v without the other filters", n, alone)
		}
	})
}
