package mqtt

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

func guardOnce(groupsOfAnn string) func() *access.Guard {
	g := guardWith(groupsOfAnn)
	return func() *access.Guard { return g }
}

// notes returns the session notes of an owner that begin with prefix.
func (c *cluster) notes(owner, prefix string) []string {
	c.login(c.b, "loader").disconnect() // the login waits until the notes are loaded
	synctest.Wait()
	return c.Broker.Noted(prefix)[owner]
}

// The steps of an exchange with QoS 1 or 2 between a publisher and a subscriber. Each step writes
// one packet, after it has read the packet that allows it.
func exchangeSteps(pub, sub *peer, qos byte, payload string) []func() {
	var id uint16
	publish := func() { pub.send(&wire.Publish{Topic: "t", QoS: qos, ID: 5, Payload: []byte(payload)}) }
	if qos == 1 {
		return []func(){publish, func() {
			pub.wantAck(wire.TypePuback)
			sub.receive("t", payload)
		}}
	}
	return []func(){
		publish,
		func() { pub.ack(wire.TypePubrel, pub.wantAck(wire.TypePubrec)) },
		func() {
			pub.wantAck(wire.TypePubcomp)
			id = sub.receive("t", payload).ID
			sub.ack(wire.TypePubrec, id)
		},
		func() {
			if got := sub.wantAck(wire.TypePubrel); got != id {
				sub.t.Fatalf("PUBREL for %d, want %d", got, id)
			}
			sub.ack(wire.TypePubcomp, id)
		},
	}
}

// The master changes after each step of an exchange. The step is answered, or its answer is lost, or
// it does not reach the log. Every exchange has the same packet identifier and payload, so a note
// that remains would drop the next message.
func TestExchangeAcrossChangeOfMaster(t *testing.T) {
	faults := map[string]func(*cluster){
		"answered":   func(*cluster) {},
		"unanswered": func(c *cluster) { c.a.LoseAnswers(); c.b.LoseAnswers() },
		"not logged": func(c *cluster) { c.Hold(true, false) },
	}
	for faultName, fault := range faults {
		for changeName, change := range masterChanges {
			if changeName == "transfer" && faultName != "answered" {
				continue // a transfer needs the log and the relay streams
			}
			inCluster(t, changeName+", "+faultName, master.Config{}, func(c *cluster) {
				pub, sub := c.login(c.a, "pub", keepSession), c.login(c.b, "sub", keepSession)
				sub.subscribe(2, "t")
				pub.publish("t", "first") // later sends to the topic do not wait for the master
				sub.receive("t", "first")
				for _, qos := range []byte{1, 2} {
					for broken := range 2 * int(qos) {
						for i, step := range exchangeSteps(pub, sub, qos, "same") {
							if synctest.Wait(); i == broken {
								fault(c)
							}
							if step(); i == broken {
								synctest.Wait()
								change(c)
							}
						}
						pub.sync()
						sub.sync()
					}
				}
				if left := append(c.notes("pub", receivedNote), c.notes("sub", sentNote)...); len(left) > 0 {
					c.t.Errorf("the notes %q remain", left)
				}
				sub.disconnect()
				c.login(c.a, "sub", keepSession).quietFor(time.Second)
			})
		}
	}
}

// Many messages are in flight in both directions when the master changes.
func TestOrderAcrossChangeOfMaster(t *testing.T) {
	const batch = 20
	for _, qos := range []byte{1, 2} {
		acrossChanges(t, func(c *cluster, change func()) {
			pub, sub := c.login(c.a, "pub", keepSession), c.login(c.b, "sub", mqtt5(3600), receiveMaximum(7))
			sub.subscribe(qos, "t")
			send := func(from int) {
				for i := from; i < from+batch; i++ {
					pub.send(&wire.Publish{Topic: "t", QoS: qos, ID: uint16(i + 1), Payload: []byte(strconv.Itoa(i))})
				}
			}
			send(0)
			change()
			send(batch)
			synctest.Wait()
			c.a.LoseAnswers()
			send(2 * batch)
			synctest.Wait()
			c.Hold(true, false)
			send(3 * batch)
			c.EndTerm()
			send(4 * batch)
			c.BeginTerm()
			c.OpenGate()
			for i := range 5 * batch {
				if a := want[*wire.Ack](pub); int(a.ID) != i+1 {
					c.t.Fatalf("%s for %d, want %d", a.Kind, a.ID, i+1)
				}
			}
			for next, completed := 0, 0; completed < 5*batch; {
				switch p := want[wire.Packet](sub).(type) {
				case *wire.Ack:
					sub.ack(wire.TypePubcomp, p.ID)
					completed++
				case *wire.Publish:
					if string(p.Payload) != strconv.Itoa(next) {
						c.t.Fatalf("message %s, want %d", p.Payload, next)
					}
					if next++; qos == 2 {
						sub.ack(wire.TypePubrec, p.ID)
					} else {
						sub.ack(wire.TypePuback, p.ID)
						completed++
					}
					if next == 2*batch {
						change()
					}
				}
			}
			sub.quietFor(time.Second)
		})
	}
}

// blocking returns a configuration in which the topic fullTopic blocks after one message.
func blocking() master.Config {
	p := policy.Default()
	p.QueueMessages = 1
	return master.Config{
		Policies:     policy.Set{Entries: []policy.Entry{{Pattern: fullQueue.Name, Policy: p}}},
		Destinations: []message.Destination{fullQueue},
	}
}

const fullTopic = "VirtualTopic/full"

var fullQueue = message.Destination{Kind: message.Queue, Name: "Consumer.x.VirtualTopic.full"}

// The notes of an outbound exchange overtake a publish of the same client that flow control has
// blocked [S4].
func TestReleaseOvertakesBlockedPublish(t *testing.T) {
	inCluster(t, "edge", blocking(), func(c *cluster) {
		client := c.login(c.a, "client", keepSession)
		client.subscribe(2, "t")
		client.publish(fullTopic, "fits")
		synctest.Wait()
		client.send(&wire.Publish{Topic: fullTopic, QoS: 1, ID: 1})
		pass(time.Second)
		c.login(c.b, "pub").send(&wire.Publish{Topic: "t", QoS: 2, ID: 1})
		client.ack(wire.TypePubrec, want[*wire.Publish](client).ID)
		id := client.wantAck(wire.TypePubrel)
		if len(c.notes("client", sentNote)) != 1 {
			c.t.Error("PUBREL precedes its note")
		}
		client.ack(wire.TypePubcomp, id)
		if left := c.notes("client", sentNote); len(left) > 0 {
			c.t.Errorf("the notes %q remain", left)
		}
	})
}

// A DISCONNECT with an expiry interval of 0 ends the session, even if flow control has blocked a
// publish of the client.
func TestSessionEndOvertakesBlockedPublish(t *testing.T) {
	for name, filters := range map[string][]string{"empty": nil, "subscribed": {"t", "$share/g/t"}} {
		inCluster(t, name, blocking(), func(c *cluster) {
			client := c.login(c.a, "client", mqtt5(60))
			for _, filter := range filters {
				client.subscribe(1, filter)
			}
			client.publish(fullTopic, "fits")
			synctest.Wait()
			client.send(&wire.Publish{Topic: fullTopic, QoS: 2, ID: 1})
			pass(time.Second)
			client.send(&wire.Disconnect{Kind: wire.TypeDisconnect, Properties: new(wire.Properties).Set(wire.SessionExpiry)})
			pass(time.Second)
			if left := c.Broker.Noted(""); len(left) > 0 {
				c.t.Errorf("the notes %q remain", left)
			}
			if want[*wire.Connack](c.begin(nil, "client", mqtt5(60))).Present {
				c.t.Error("the session is present")
			}
		})
	}
}

// The note of a message that is stored after the end of its session must not drop a message of the next session.
func TestBlockedQoS2DoesNotReviveItsSession(t *testing.T) {
	inCluster(t, "edge", blocking(), func(c *cluster) {
		watcher, device := c.watcher(), c.login(c.a, "device", mqtt5(60))
		device.publish(fullTopic, "fits")
		device.publish("status", "first")
		watcher.receive("status", "first")
		synctest.Wait()
		on := &wire.Publish{Topic: "status", QoS: 2, ID: 1, Payload: []byte("on")}
		device.send(&wire.Publish{Topic: fullTopic}, on, &wire.Disconnect{Kind: wire.TypeDisconnect, Properties: new(wire.Properties).Set(wire.SessionExpiry)})
		pass(time.Second)
		if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
			c.t.Fatal(err)
		}
		watcher.receive("status", "on")
		if device = c.begin(c.a, "device", mqtt5(60)); want[*wire.Connack](device).Present {
			c.t.Error("the session is present")
		}
		device.send(on)
		watcher.receive("status", "on")
	})
}

// A QoS 2 message waits behind a blocked PUBLISH when its connection ends. The client completes the
// exchange on its next connection, which deletes the note.
func TestBlockedQoS2IsNotStoredAfterItsResend(t *testing.T) {
	disconnect := func(p *peer) { p.send(&wire.Disconnect{Kind: wire.TypeDisconnect}) }
	closeSocket := func(p *peer) { p.Close() }
	for name, s := range map[string]struct {
		end            func(*peer)
		change         func(*cluster)
		refuse, direct bool
	}{
		"DISCONNECT":          {end: disconnect},
		"keep-alive timeout":  {end: func(*peer) {}},
		"crash":               {end: disconnect, change: (*cluster).Crash},
		"transfer":            {end: disconnect, change: (*cluster).Transfer},
		"no takeover":         {end: closeSocket, refuse: true},
		"no takeover, master": {end: closeSocket, refuse: true, direct: true},
	} {
		inCluster(t, name, blocking(), func(c *cluster) {
			at := c.a
			if c.refuse = s.refuse; s.direct {
				at = nil
			}
			watcher, first := c.watcher(), c.login(at, "device", keepSession, func(c *wire.Connect) { c.KeepAlive = 2 })
			first.publish(fullTopic, "fits")
			first.publish("status", "first") // later sends to the topic do not wait for the master
			watcher.receive("status", "first")
			synctest.Wait()
			once := &wire.Publish{Topic: "status", QoS: 2, ID: 1, Payload: []byte("once")}
			first.send(&wire.Publish{Topic: fullTopic, Retain: true}, once) // the edge repeats a retained message
			s.end(first)
			if pass(4 * time.Second); s.change != nil {
				s.change(c)
			}
			second := c.login(c.b, "device", keepSession)
			second.send(once)
			second.ack(wire.TypePubrel, second.wantAck(wire.TypePubrec))
			second.wantAck(wire.TypePubcomp)
			if watcher.receive("status", "once"); s.change != nil {
				s.change(c)
			}
			if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
				c.t.Fatal(err)
			}
			watcher.quietFor(time.Second)
		})
	}
}

// An MQTT 3 client may repeat a PUBLISH on the same connection. Its PUBREL must not overtake the repetition.
func TestRepeatedQoS2BehindBlockedPublish(t *testing.T) {
	for name, change := range map[string]func(*cluster){"edge": func(*cluster) {}, "crash": (*cluster).Crash, "transfer": (*cluster).Transfer} {
		inCluster(t, name, blocking(), func(c *cluster) {
			watcher, device := c.watcher(), c.login(c.a, "device", keepSession)
			device.publish(fullTopic, "fits")
			synctest.Wait()
			on := &wire.Publish{Topic: "status", QoS: 2, ID: 1, Payload: []byte("on")}
			device.send(on, &wire.Publish{Topic: fullTopic, QoS: 1, ID: 2}, on)
			device.ack(wire.TypePubrel, device.wantAck(wire.TypePubrec))
			watcher.receive("status", "on")
			pass(time.Second)
			change(c)
			pass(time.Second)
			if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
				c.t.Fatal(err)
			}
			watcher.quietFor(time.Second)
			device.wantAck(wire.TypePuback)
			device.wantAck(wire.TypePubrec)
			device.wantAck(wire.TypePubcomp)
			device.send(on) // a new message
			watcher.receive("status", "on")
		})
	}
}

// The blocked messages of a client that does not return are stored.
func TestBlockedQoS2OutlivesItsConnection(t *testing.T) {
	inCluster(t, "edge", blocking(), func(c *cluster) {
		watcher, device := c.watcher(), c.login(c.a, "device", keepSession)
		device.publish(fullTopic, "fits")
		device.publish("status", "first")
		watcher.receive("status", "first")
		synctest.Wait()
		device.send(&wire.Publish{Topic: fullTopic}, &wire.Publish{Topic: "status", QoS: 2, ID: 1, Payload: []byte("last")})
		device.disconnect()
		if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
			c.t.Fatal(err)
		}
		watcher.receive("status", "last")
		if synctest.Wait(); c.Broker.HasClient("device") {
			c.t.Error("the client id is in use")
		}
	})
}

// A non-persistent session must end if its subscription with QoS 1 or 2 may have lost messages.
func TestNonPersistentSessionAcrossChangeOfMaster(t *testing.T) {
	for name, change := range masterChanges {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			var subs []*peer
			for qos := range byte(3) {
				sub := c.login(c.a, "sub"+strconv.Itoa(int(qos)), oneAtATime)
				sub.subscribe(qos, "t")
				subs = append(subs, sub)
			}
			pub := c.login(c.b, "pub")
			pub.publish("t", "1")
			pub.publish("t", "2")
			subs[0].receive("t", "1")
			subs[0].receive("t", "2")
			unacked := []uint16{0, want[*wire.Publish](subs[1]).ID, want[*wire.Publish](subs[2]).ID}
			synctest.Wait()
			change(c)
			if name != "transfer" { // first, because a pipe has no buffer, and the other edge may resume later
				for _, sub := range subs[1:] {
					want[*wire.Disconnect](sub)
					sub.wantEnd()
				}
				subs = subs[:1]
			}
			pub.publish("t", "3")
			subs[0].receive("t", "3")
			for qos := 1; qos < len(subs); qos++ {
				sub := subs[qos]
				sub.ack(wire.TypePuback, unacked[qos])
				sub.receive("t", "2")
				sub.receive("t", "3")
				sub.quietFor(time.Second)
			}
		})
	}
}

// A session moves to another edge with its unacknowledged messages. The master changes while the new
// connection waits for the previous one.
func TestTakeoverAcrossEdges(t *testing.T) {
	takeOver := func(c *cluster, change func()) {
		watcher, first := c.watcher(), c.login(c.a, "device", keepSession, offlineAfter(0))
		first.subscribe(2, "t")
		c.login(c.b, "pub").send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x")})
		id := want[*wire.Publish](first).ID
		second, start := c.begin(c.b, "device", keepSession), time.Now()
		change()
		if ack := want[*wire.Connack](second); !ack.Present || time.Since(start) > time.Second {
			c.t.Errorf("CONNACK %+v after %s", ack, time.Since(start))
		}
		first.wantEnd()
		if again := second.receive("t", "x"); again.ID != id || !again.Dup {
			c.t.Errorf("the message is resent as %+v, want identifier %d and DUP", again, id)
		}
		watcher.wantWillAfter(0)
	}
	inCluster(t, "same master", master.Config{}, func(c *cluster) { takeOver(c, func() {}) })
	acrossChanges(t, takeOver)
}

// The last packets of the previous connection take effect, although they arrive on another edge after
// the new CONNECT.
func TestTakeoverDrainsOtherEdge(t *testing.T) {
	drain := func(c *cluster, change func()) {
		watcher, first := c.watcher(), c.login(c.a, "device", offlineAfter(0))
		second := c.begin(c.b, "device")
		change()
		first.send(&wire.Publish{Topic: "status", Payload: []byte("leaving")}, &wire.Disconnect{Kind: wire.TypeDisconnect})
		second.accepted().publish("status", "online")
		watcher.receive("status", "leaving")
		watcher.receive("status", "online")
		watcher.quietFor(time.Minute)
	}
	inCluster(t, "same master", master.Config{}, func(c *cluster) { drain(c, synctest.Wait) })
	acrossChanges(t, drain)
}

func TestSessionExpiryOnEdges(t *testing.T) {
	acrossChanges(t, func(c *cluster, change func()) {
		clients := map[string]*peer{}
		for _, id := range []string{"stays", "leaves", "moves"} {
			clients[id] = c.login(c.a, id, mqtt5(60))
			clients[id].subscribe(1, "t")
		}
		clients["leaves"].Close()
		clients["moves"].Close()
		moved := c.begin(c.b, "moves", mqtt5(60))
		change()
		moved.accepted().sync()
		if left := c.notes("moves", disconnectedNote); len(left) > 0 {
			c.t.Errorf("a connected client has the notes %q", left)
		}
		sweepAfter(c.t, c.Broker, Options{}, time.Hour)
		for id, want := range map[string]int{"stays": 1, "leaves": 0, "moves": 1} {
			if got := durables(c.Node, id); got != want {
				c.t.Errorf("client %s has %d subscriptions, want %d", id, got, want)
			}
		}
		c.a.Detach()
		synctest.Wait()
		if sweepAfter(c.t, c.Broker, Options{}, 30*time.Second); durables(c.Node, "stays") != 1 {
			c.t.Error("the session of a lost edge has expired early")
		}
		if sweepAfter(c.t, c.Broker, Options{}, time.Hour); durables(c.Node, "stays") != 0 {
			c.t.Error("the session of a lost edge has not expired")
		}
	})
}

// The end of a connection is logged after the client has connected through another edge.
func TestLateDisconnectNote(t *testing.T) {
	inCluster(t, "edge", master.Config{}, func(c *cluster) {
		first := c.login(c.a, "device", mqtt5(60))
		first.sync()
		c.Hold(true, false)
		first.Close()
		second := c.begin(c.b, "device", mqtt5(60))
		pass(2500 * time.Millisecond) // the wait for the previous connection has ended
		c.Hold(false, false)
		second.accepted().sync()
		if left := c.notes("device", disconnectedNote); len(left) > 0 {
			c.t.Errorf("a connected client has the notes %q", left)
		}
	})
}

// A session keeps the expiry interval that the last CONNACK confirmed.
func TestChangedExpiryIsLoggedBeforeConnack(t *testing.T) {
	inCluster(t, "edge", master.Config{}, func(c *cluster) {
		c.login(c.a, "device", mqtt5(60)).disconnect()
		synctest.Wait()
		c.Hold(true, false)
		var committer sync.WaitGroup
		committer.Go(func() {
			for range 20 { // one batch per second of virtual time
				time.Sleep(time.Second)
				c.CommitHeld(1)
			}
			c.Hold(false, false)
		})
		c.begin(c.a, "device", mqtt5(3600)).accepted()
		if got := c.Broker.Noted(lifetimeNote)["device"]; !slices.Equal(got, []string{lifetimeNote + "3600"}) {
			c.t.Errorf("the notes at the CONNACK are %q", got)
		}
		committer.Wait()
	})
}

func TestSharedSubscriptionOnEdges(t *testing.T) {
	const filter = "$share/g/t"
	acrossChanges(t, func(c *cluster, change func()) {
		members := []*peer{c.login(c.a, "stored", mqtt5(3600), receiveMaximum(1)), c.login(c.b, "transient", oneAtATime)}
		for _, m := range members {
			m.subscribe(1, filter)
		}
		pub := c.login(c.a, "pub")
		pub.publish("t", "1")
		pub.publish("t", "2")
		held := []*wire.Publish{want[*wire.Publish](members[0]), want[*wire.Publish](members[1])}
		change()
		sweepAfter(c.t, c.Broker, Options{}, time.Hour)
		var got []string
		for i, m := range members {
			got = append(got, string(held[i].Payload))
			m.ack(wire.TypePuback, held[i].ID)
			m.quietFor(time.Second)
		}
		if slices.Sort(got); strings.Join(got, " ") != "1 2" {
			c.t.Errorf("the members received %q", got)
		}
		members[0].send(&wire.Unsubscribe{ID: 1, Filters: []string{filter}})
		want[*wire.Suback](members[0])
		change()
		pub.publish("t", "3")
		members[1].receive("t", "3")
		members[1].quietFor(session.SharedGrace)
		members[1].disconnect()
		if notes, subs := c.notes(filter, ""), durables(c.Node, "$share/g"); len(notes) > 0 || subs > 0 {
			c.t.Errorf("the notes %q and %d subscriptions outlive the last member", notes, subs)
		}
	})
}

// A connection that has ended with a blocked PUBLISH keeps its client id, but takes no messages from its group.
func TestEndedConnectionLeavesItsSharedSubscription(t *testing.T) {
	for name, s := range map[string]struct{ disconnect, refuse, direct bool }{
		"DISCONNECT":          {disconnect: true},
		"DISCONNECT, master":  {disconnect: true, direct: true},
		"closed":              {},
		"closed, master":      {direct: true},
		"no takeover":         {refuse: true},
		"no takeover, master": {refuse: true, direct: true},
	} {
		inCluster(t, name, blocking(), func(c *cluster) {
			at := c.a
			if c.refuse = s.refuse; s.direct {
				at = nil
			}
			device := c.login(at, "device", keepSession)
			device.subscribe(1, "$share/g/t")
			device.publish(fullTopic, "fits")
			c.login(c.b, "pub").publish("t", "held")
			want[*wire.Publish](device) // not acknowledged
			other := c.login(c.b, "other", keepSession)
			other.subscribe(1, "$share/g/t")
			if device.send(&wire.Publish{Topic: fullTopic, QoS: 2, ID: 1}); s.disconnect {
				device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			}
			pass(time.Second)
			device.Close()
			closed := time.Now()
			if other.receive("t", "held"); time.Since(closed) > time.Second {
				c.t.Errorf("the message was held for %s", time.Since(closed))
			}
		})
	}
}

// A SUBSCRIBE that waits behind a blocked PUBLISH can run after its client has gone.
func TestEndedConnectionDoesNotJoinSharedSubscription(t *testing.T) {
	for name, s := range map[string]struct{ member, direct bool }{
		"new":             {},
		"new, master":     {direct: true},
		"renewed":         {member: true},
		"renewed, master": {member: true, direct: true},
	} {
		inCluster(t, name, blocking(), func(c *cluster) {
			at := c.a
			if s.direct {
				at = nil
			}
			device, other := c.login(at, "device", keepSession), c.login(c.b, "other", keepSession)
			if other.subscribe(1, "$share/g/t"); s.member {
				device.subscribe(1, "$share/g/t")
			}
			device.publish(fullTopic, "fits")
			device.send(&wire.Publish{Topic: fullTopic, QoS: 1, ID: 1},
				&wire.Subscribe{ID: 2, Filters: []wire.Filter{{Topic: "$share/g/t", QoS: 1}}},
				&wire.Publish{Topic: fullTopic, QoS: 1, ID: 3})
			pass(time.Second)
			device.Close()
			pass(time.Second)
			if err := c.Broker.Purge(c.t.Context(), fullQueue.Name); err != nil {
				c.t.Fatal(err)
			}
			pass(time.Second)
			pub, start := c.login(c.b, "pub"), time.Now()
			for _, text := range []string{"1", "2"} {
				pub.publish("t", text)
				other.receive("t", text)
			}
			if time.Since(start) > time.Second {
				c.t.Errorf("a message was held for %s", time.Since(start))
			}
		})
	}
}

func retainedStatus(id uint16, text string) *wire.Publish {
	return &wire.Publish{Topic: "status", QoS: 1, ID: id, Retain: true, Payload: []byte(text)}
}

// A slave loses the master for two seconds. Its client continues its session on another node, and publishes a newer status.
func TestSalvageYieldsToAnySuccessor(t *testing.T) {
	for _, name := range []string{"control", "no link stealing", "another user name without logins"} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			c.refuse = name == "no link stealing"
			old := c.login(c.a, "device", keepSession)
			old.send(retainedStatus(1, "idle"))
			old.wantAck(wire.TypePuback)
			c.a.Detach()
			pass(time.Millisecond)
			old.send(retainedStatus(2, "busy"))
			pass(time.Millisecond)
			old.Close()
			pass(time.Second)
			p := c.login(c.b, "device", keepSession, func(p *wire.Connect) {
				if name == "another user name without logins" {
					p.User, p.HasUser = "device?t=2", true
				}
			})
			p.send(retainedStatus(2, "busy"))
			p.wantAck(wire.TypePuback)
			p.send(retainedStatus(3, "done"))
			p.wantAck(wire.TypePuback)
			pass(time.Second)
			<-c.a.Attach()
			pass(time.Second)
			reader := c.login(c.b, "reader")
			reader.subscribe(1, "status")
			reader.receive("status", "done")
		})
	}
}

// A slave loses the master for two seconds, in which the master looks for expired sessions. The client never logs in again.
func TestSweepIsNoSuccessor(t *testing.T) {
	for _, name := range []string{"control", "sweep"} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			watcher := c.watcher()
			c.login(c.a, "device", mqtt5(3600)).disconnect()
			pass(time.Second)
			old := c.login(c.a, "device", mqtt5(0))
			old.send(retainedStatus(1, "idle"))
			old.wantAck(wire.TypePuback)
			watcher.receive("status", "idle")
			c.a.Detach()
			pass(time.Millisecond)
			old.send(&wire.Publish{Topic: "status", Payload: []byte("held")})
			if pass(time.Second); name == "sweep" {
				newSweeper(c.Broker, Options{}).sweep(c.t.Context())
			}
			pass(time.Second)
			<-c.a.Attach()
			pass(time.Second)
			c.login(c.b, "other").publish("status", "last")
			watcher.receive("status", "held")
		})
	}
}
