package mqtt

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func startsClean(c *wire.Connect) { c.Clean = true }

// afterEachBatch runs a test once for each batch of a change. The test holds the log, lets a client
// request the change, and calls interrupt. That call commits one more batch than in the previous
// run, and then replaces the master.
func afterEachBatch(t *testing.T, name string, cfg master.Config, test func(c *cluster, interrupt func(*peer))) {
	for batches, more := 0, true; more && !t.Failed(); batches++ {
		more = false
		inCluster(t, fmt.Sprint(name, " after ", batches), cfg, func(c *cluster) {
			test(c, func(p *peer) {
				var reader sync.WaitGroup
				defer reader.Wait()
				reader.Go(func() { _, _ = io.Copy(io.Discard, p.Conn) }) // ends with the connection
				for range batches {
					synctest.Wait()
					c.CommitHeld(1)
				}
				synctest.Wait()
				more = c.Held() > 0
				c.failover()
			})
		})
	}
}

// failover drops the held batches, replaces the master, and waits until the new master has loaded
// the notes.
func (c *cluster) failover() {
	if c.via == nil {
		c.Failover()
	} else {
		c.EndTerm()
		c.via.CloseClients("there is no master")
		synctest.Wait()
		c.BeginTerm()
		c.OpenGate()
	}
	synctest.Wait()
}

// sendHeld holds the log and then sends a packet.
func (c *cluster) sendHeld(p *peer, packet wire.Packet) *peer {
	synctest.Wait()
	c.Hold(true, false)
	p.send(packet)
	return p
}

// wantAllExpired checks that nothing remains of the session "device" and of the group "g" after an hour.
func (c *cluster) wantAllExpired() {
	c.t.Helper()
	sweepAfter(c.t, c.Broker, Options{}, time.Hour)
	synctest.Wait()
	if notes, n := c.Broker.Noted(""), durables(c.Node, "device")+durables(c.Node, "$share/g"); len(notes) > 0 || n > 0 {
		c.t.Errorf("%d subscriptions and the notes %q remain", n, notes)
	}
}

// An unfinished QoS 2 exchange ends with a clean start, even if a failover follows the CONNACK.
// Otherwise a new message with the same identifier and payload would be dropped as a duplicate.
func TestCleanStartWithoutSubscriptions(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		p := c.login(nil, "device", mqtt5(60))
		p.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("x")})
		p.wantAck(wire.TypePubrec)
		p.disconnect()
		synctest.Wait()
		c.Hold(true, false)
		time.AfterFunc(time.Second, func() { c.Hold(false, false) })
		start := time.Now()
		if c.begin(nil, "device", mqtt5(60), startsClean).accepted(); time.Since(start) < time.Second {
			c.t.Error("CONNACK precedes the end of the old session")
		}
	})
}

// The queue of an expired session cannot be deleted while another client consumes from it. The
// session's notes stay without growing, also after a clean start, until the deletion succeeds.
func TestDeletionOfSessionIsRetried(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{VirtualTopics: true})
		p, _ := login(t, address, "device", mqtt5(60))
		p.subscribe(1, "t")
		p.disconnect()
		other, err := n.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		queue := other.QueuesWith(session.QueuePrefix("device"))[0]
		sub, err := other.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Queue, Name: queue}})
		if err != nil {
			t.Fatal(err)
		}
		p, _ = login(t, address, "device")
		p.sync()
		p.disconnect()
		now := time.Now()
		s := newSweeper(n.Broker, Options{Now: func() time.Time { return now }})
		sweep := func() {
			now = now.Add(time.Hour)
			s.sweep(t.Context())
		}
		for range 10 {
			sweep()
		}
		if notes := n.Broker.Noted(disconnectedNote)["device"]; len(notes) == 0 || len(notes) > 2 {
			t.Errorf("the session has the disconnect notes %q", notes)
		}
		sub.Close(nil)
		synctest.Wait()
		sweep()
		if synctest.Wait(); len(other.QueuesWith(queue)) > 0 {
			t.Fatal("the queue is not deleted")
		}
	})
}

// subscribeWithID returns a SUBSCRIBE packet with a Subscription Identifier.
func subscribeWithID(id uint32, filters ...wire.Filter) *wire.Subscribe {
	return &wire.Subscribe{ID: 1, Filters: filters, Properties: (&wire.Properties{SubscriptionIDs: []uint32{id}}).Set(wire.SubscriptionID)}
}

// resumeDevice connects the client "device", and waits until its subscriptions have started.
func (c *cluster) resumeDevice() *peer {
	c.t.Helper()
	p := c.login(nil, "device", mqtt5(60))
	p.sync()
	return p
}

// wantOneSubscriptionNote checks that the session "device" has exactly one subscription note.
func (c *cluster) wantOneSubscriptionNote() {
	c.t.Helper()
	synctest.Wait()
	if notes := c.Broker.Noted(subscriptionNote)["device"]; len(notes) != 1 {
		c.t.Fatalf("the session has the subscription notes %q", notes)
	}
}

// A QoS 0 subscription survives an interrupted change of its options, and the latest stored options apply.
func TestInterruptedRenewalKeepsSubscription(t *testing.T) {
	cfg := master.Config{Limits: master.Limits{Quotas: &limits.Quotas{UserSubscriptions: limits.PerUser{Default: 2}}}}
	afterEachBatch(t, "renewal", cfg, func(c *cluster, interrupt func(*peer)) {
		p := c.login(nil, "device", mqtt5(60))
		p.subscribe(0, "t")
		interrupt(c.sendHeld(p, subscribeWithID(7, wire.Filter{Topic: "t"})))
		renewed := slices.ContainsFunc(c.Broker.Noted(subscriptionNote)["device"], func(n string) bool { return strings.Contains(n, " 7 ") })
		sender := c.login(nil, "sender")
		sender.subscribe(0, "other") // the user's quota now allows exactly one more subscription
		p = c.resumeDevice()
		c.wantOneSubscriptionNote()
		sender.publish("t", "1")
		if got := p.receive("t", "1").Properties.Has(wire.SubscriptionID); got != renewed {
			c.t.Errorf("the message has a subscription identifier: %t, want %t", got, renewed)
		}
	})
}

// A filter that occurs twice in a SUBSCRIBE leaves one note. A second note would restart the
// subscription after an UNSUBSCRIBE.
func TestRenewalOfUncommittedSubscription(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		p := c.login(nil, "device", mqtt5(60))
		c.sendHeld(p, subscribeWithID(7, wire.Filter{Topic: "t"}, wire.Filter{Topic: "t", AsPublished: true}))
		synctest.Wait()
		c.Hold(false, false)
		want[*wire.Suback](p)
		c.wantOneSubscriptionNote()
	})
}

// A QoS 0 subscription survives an interrupted change to QoS 1 if a limit refuses the change or
// does not allow both subscriptions at once.
func TestInterruptedReplacementKeepsSubscription(t *testing.T) {
	for name, quotas := range map[string]*limits.Quotas{"one at a time": {Consumers: 1}, "refused": {Durables: 1}} {
		afterEachBatch(t, name, master.Config{Limits: master.Limits{Quotas: quotas}}, func(c *cluster, interrupt func(*peer)) {
			if name == "refused" {
				c.login(nil, "member", mqtt5(0)).subscribe(1, "$share/other/u")
			}
			p := c.login(nil, "device", mqtt5(60))
			p.subscribe(0, "t")
			interrupt(c.sendHeld(p, subscribeWithID(7, wire.Filter{Topic: "t", QoS: 1})))
			p = c.resumeDevice()
			c.wantOneSubscriptionNote()
			c.login(nil, "sender").publish("t", "1")
			p.receive("t", "1")
		})
	}
}

// A subscription that survives an interrupted UNSUBSCRIBE keeps its packet identifiers. Otherwise
// the client could not detect that a QoS 2 message is a duplicate.
func TestInterruptedUnsubscribeKeepsPacketIDs(t *testing.T) {
	afterEachBatch(t, "unsubscribe", master.Config{}, func(c *cluster, interrupt func(*peer)) {
		p := c.login(nil, "device", mqtt5(60))
		p.subscribe(2, "first", "t")
		p.send(&wire.Unsubscribe{ID: 9, Filters: []string{"first"}}) // frees the first range of identifiers
		want[*wire.Suback](p)
		sender := c.login(nil, "sender")
		sender.send(&wire.Publish{Topic: "t", QoS: 2, ID: 1, Payload: []byte("1")})
		sender.wantAck(wire.TypePubrec)
		id := p.receive("t", "1").ID
		interrupt(c.sendHeld(p, &wire.Unsubscribe{ID: 9, Filters: []string{"t"}}))
		if durables(c.Node, "device") == 0 {
			return
		}
		if again := c.login(nil, "device", mqtt5(60)).receive("t", "1").ID; again != id {
			c.t.Errorf("the message is resent with identifier %d, want %d", again, id)
		}
	})
}

// A client that repeats an interrupted SUBSCRIBE is a full member of the shared subscription. The
// subscription keeps its messages for that client when the other members leave.
func TestInterruptedJoinIsCompleted(t *testing.T) {
	const filter = "$share/g/t"
	afterEachBatch(t, "join", master.Config{}, func(c *cluster, interrupt func(*peer)) {
		interrupt(c.sendHeld(c.login(nil, "device", mqtt5(60)), &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: filter, QoS: 1}}}))
		p := c.resumeDevice()
		p.subscribe(1, filter)
		p.disconnect()
		other := c.login(nil, "other", mqtt5(0))
		other.subscribe(1, filter)
		other.disconnect()
		synctest.Wait()
		c.login(nil, "sender").publish("t", "1")
		c.login(nil, "device", mqtt5(60)).receive("t", "1")
	})
}

// A refused member leaves no note in the shared subscription. Such a note would keep the
// subscription for ever.
func TestInterruptedRefusalOfMemberExpires(t *testing.T) {
	afterEachBatch(t, "refusal", master.Config{Limits: master.Limits{Quotas: &limits.Quotas{Consumers: 1}}}, func(c *cluster, interrupt func(*peer)) {
		c.login(nil, "other").subscribe(0, "u")
		interrupt(c.sendHeld(c.login(nil, "device", mqtt5(60)), &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "$share/g/t", QoS: 1}}}))
		c.wantAllExpired()
	})
}

// A DISCONNECT extends the expiry interval. An interrupted CONNECT must not restore the shorter
// interval of the previous CONNECT.
func TestInterruptedResumeKeepsExtendedExpiry(t *testing.T) {
	const day = 24 * 60 * 60
	afterEachBatch(t, "resume", master.Config{}, func(c *cluster, interrupt func(*peer)) {
		p := c.login(nil, "device", mqtt5(60))
		p.subscribe(1, "t")
		p.send(&wire.Disconnect{Kind: wire.TypeDisconnect, Properties: (&wire.Properties{SessionExpiry: day}).Set(wire.SessionExpiry)})
		p.wantEnd()
		synctest.Wait()
		c.Hold(true, false)
		interrupt(c.begin(nil, "device", mqtt5(day)))
		sweepAfter(c.t, c.Broker, Options{}, time.Hour)
		if durables(c.Node, "device") != 1 {
			c.t.Error("the session has expired within an hour")
		}
	})
}

// A session may have two durable subscriptions with the same filter, for example after a refused
// deletion. Both end with the session.
func TestSubscriptionsWithSameFilterExpire(t *testing.T) {
	inCluster(t, "master", master.Config{}, func(c *cluster) {
		p := c.login(nil, "device", mqtt5(60))
		p.subscribe(1, "t")
		p.disconnect()
		synctest.Wait()
		asClient(c.t.Context(), c.Broker, Options{}.withDefaults(), "device", asOwner, func(conn *connection) {
			conn.persistent, conn.strategy.virtual = true, false
			if err := conn.open(conn.newSubscription("t", 2, true), false); err != nil {
				c.t.Error(err)
			}
			conn.bc.Close()
		})
		synctest.Wait()
		c.wantAllExpired()
	})
}

// A slowKeeper calls meanwhile once, after the sweeper has read the notes and the recent clients.
type slowKeeper struct {
	Keeper
	meanwhile func()
}

func (k *slowKeeper) HasClient(id string) bool {
	if do := k.meanwhile; do != nil {
		k.meanwhile = nil
		do()
	}
	return k.Keeper.HasClient(id)
}

// A client connects, subscribes and leaves during a sweep that was about to delete its earlier state.
// Neither that sweep nor the next sweep deletes the subscription or any note.
func TestSweepKeepsSessionOfRecentClient(t *testing.T) {
	for name, test := range map[string]struct {
		earlier         uint32 // expiry interval of the earlier session
		filter          string
		abandoned, idle time.Duration
		limit           int
	}{
		"expired session":     {earlier: 1, filter: "t", idle: time.Second, limit: maxOfflineNotes},
		"offline timeout":     {earlier: 3600, filter: "t", abandoned: time.Second, idle: time.Second, limit: maxOfflineNotes},
		"empty session":       {earlier: 3600, filter: "t"},
		"shared subscription": {filter: "$share/g/t", idle: session.SharedGrace, limit: maxOfflineNotes},
	} {
		inCluster(t, name, master.Config{}, func(c *cluster) {
			if p := c.login(nil, "device", mqtt5(test.earlier)); test.earlier == 0 {
				p.subscribe(1, test.filter)
			}
			synctest.Wait()
			c.failover()
			keeper, now := &slowKeeper{Keeper: c.Broker}, time.Now()
			s := newSweeper(keeper, Options{Abandoned: test.abandoned, Now: func() time.Time { return now }})
			s.sweep(c.t.Context())
			now, s.limit = now.Add(test.idle), test.limit
			var notes []string
			keeper.meanwhile = func() {
				p := c.login(nil, "device", mqtt5(3600))
				p.subscribe(1, test.filter)
				synctest.Wait()
				notes = c.Broker.Noted("")["device"]
				p.disconnect()
				synctest.Wait()
			}
			s.sweep(c.t.Context())
			s.sweep(c.t.Context())
			synctest.Wait()
			left := c.Broker.Noted("")["device"]
			if len(c.storedTargets()) != 1 || slices.ContainsFunc(notes, func(n string) bool { return !slices.Contains(left, n) }) {
				c.t.Errorf("the sweep leaves the subscriptions %q, and the notes %q of %q", c.storedTargets(), left, notes)
			}
		})
	}
}

// A subscription cannot be resumed while its user lacks the permission, but it still belongs to the
// session. UNSUBSCRIBE finds the subscription, and SUBSCRIBE neither deletes it nor adds a second one.
func TestSubscriptionThatFailsToResume(t *testing.T) {
	const topic = "sales/x"
	for _, sub := range []wire.Filter{{Topic: topic}, {Topic: topic, QoS: 1}, {Topic: "$share/g/" + topic, QoS: 1}} {
		var guard atomic.Pointer[access.Guard]
		permit := func(c *cluster, groups string) {
			synctest.Wait()
			guard.Store(guardWith(groups))
			c.Broker.AccessChanged()
			synctest.Wait()
		}
		connect := func(c *cluster) *recorder { return c.record(mqtt5(60), asUser("ann")) }
		run := func(name string, test func(c *cluster, device *recorder)) {
			guard.Store(guardWith("sales"))
			inCluster(t, fmt.Sprint(name, " ", sub.Topic, " ", sub.QoS), master.Config{Access: guard.Load}, func(c *cluster) {
				device := connect(c)
				device.request(subscribeWithID(7, sub))
				device.disconnect()
				c.login(nil, "sender", asUser("root")).publish(topic, "pending")
				permit(c, "none")
				test(c, connect(c))
			})
		}
		unsubscribe := &wire.Unsubscribe{ID: 9, Filters: []string{sub.Topic}}
		wantUnsubscribed := func(c *cluster, device *recorder) {
			code := device.request(unsubscribe)
			if notes := c.Broker.Noted(""); code != wire.Success || len(c.storedTargets()) > 0 || len(notes) != 1 || emptySessionNotes(session.Parse(notes["device"]), notes["device"]) == nil {
				c.t.Errorf("UNSUBACK has code %s, and the subscriptions %q and the notes %q remain", code, c.storedTargets(), notes)
			}
		}
		run("UNSUBSCRIBE", func(c *cluster, device *recorder) {
			if sub.QoS > 0 { // deleting the pending messages requires the permission
				if code := device.request(unsubscribe); code != wire.NotAuthorized {
					c.t.Errorf("UNSUBACK has code %s without the permission", code)
				}
				permit(c, "sales")
			}
			wantUnsubscribed(c, device)
		})
		run("refused SUBSCRIBE", func(c *cluster, device *recorder) {
			if code := device.request(subscribeWithID(7, sub)); code != wire.NotAuthorized {
				c.t.Errorf("SUBACK has code %s", code)
			}
			device.disconnect()
			permit(c, "sales")
			device = connect(c)
			c.login(nil, "sender", asUser("root")).publish(topic, "online")
			if synctest.Wait(); len(device.messages(topic, "online")) != 1 || len(device.messages(topic, "pending")) != int(sub.QoS) {
				c.t.Errorf("the subscription is lost, and the notes are %q", c.Broker.Noted(""))
			}
		})
		run("SUBSCRIBE with QoS 2", func(c *cluster, device *recorder) {
			permit(c, "sales")
			device.request(subscribeWithID(7, wire.Filter{Topic: sub.Topic, QoS: 2}))
			if n := len(device.messages(topic, "pending")); n != int(sub.QoS) {
				c.t.Errorf("the client receives the pending message %d times", n)
			}
			wantUnsubscribed(c, device)
		})
	}
}

// A stored session can have a subscription whose deletion was interrupted. The next connection completes it.
func TestStoredSubscriptionThatWasEnding(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		s := newFixture(t, wire.V311, Options{})
		sub := s.client("sub", persistent)
		sub.subscribe(1, "t")
		s.Failover()
		c, err := s.Broker.Connect(broker.ConnInfo{ClientID: "sub", Protocol: "mqtt"}, solo.Idle{})
		if err != nil {
			t.Fatal(err)
		}
		stored := make(chan error, 1)
		const endingNote = "owed #-t" // see session.Subscription.Ending
		if err := c.Note("sub", endingNote, func(err error) { stored <- err }); err != nil {
			t.Fatal(err)
		}
		if err := <-stored; err != nil {
			t.Fatal(err)
		}
		c.Close()
		s.client("sub", persistent).sync()
		s.equal("durable subscriptions and notes", []int{durables(s.Node, "sub"), len(s.Broker.Noted(subscriptionNote))}, []int{0, 0})
	})
}
