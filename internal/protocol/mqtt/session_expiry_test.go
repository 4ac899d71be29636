package mqtt

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// sweepAfter runs one sweep for expired sessions now, and another after advancing the clock by d.
func sweepAfter(t *testing.T, b Keeper, o Options, d time.Duration) {
	t.Helper()
	now := time.Now()
	o.Now = func() time.Time { return now }
	s := newSweeper(b, o)
	s.sweep(t.Context())
	now = now.Add(d)
	s.sweep(t.Context())
}

// startExchange leaves an inbound QoS 2 exchange unfinished.
func startExchange(t *testing.T, address, client string, change func(*wire.Connect)) {
	t.Helper()
	p, _ := login(t, address, client, change)
	p.subscribe(1, "t")
	p.send(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Payload: []byte(client)})
	for p.t.Context().Err() == nil {
		if got, err := p.r.Read(); err != nil {
			t.Fatal(err)
		} else if got.Type() == wire.TypePubrec {
			break
		}
	}
}

// TestSessionsOfTheLastMaster checks the expiry of sessions whose clients were connected when the
// master failed. MQTT 3 sessions expire only if Options.Abandoned is set.
func TestSessionsOfTheLastMaster(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			client    string
			change    func(*wire.Connect)
			abandoned time.Duration
			after     time.Duration
			present   bool
		}{
			{"five", mqtt5(60), 0, 30 * time.Second, true},
			{"five", mqtt5(60), 0, time.Hour, false},
			{"for ever", mqtt5(1<<32 - 1), 0, 10_000 * time.Hour, true},
			{"three", keepSession, 0, 10_000 * time.Hour, true},
			{"three", keepSession, time.Hour, 30 * time.Minute, true},
			{"three", keepSession, time.Hour, 2 * time.Hour, false},
		} {
			n, address := serve(t, master.Config{}, Options{})
			startExchange(t, address, c.client, c.change)
			n.Failover()
			login(t, address, "other", keepSession) // the login waits until the stored sessions are loaded
			sweepAfter(t, n.Broker, Options{Abandoned: c.abandoned}, c.after)
			if left := len(n.Broker.Noted("")[c.client]) > 0 && durables(n, c.client) > 0; left != c.present {
				t.Errorf("%+v: session exists = %v", c, left)
			}
		}
	})
}

// TestUnfinishedExchanges checks the limit on unfinished QoS 2 exchanges. Only the exchanges of the
// clients that have been offline longest are evicted.
func TestUnfinishedExchanges(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		for i := range 10 {
			startExchange(t, address, fmt.Sprint("client", i), keepSession)
		}
		n.Failover()
		login(t, address, "client0", keepSession)
		s := newSweeper(n.Broker, Options{})
		s.limit = 5
		s.sweep(t.Context())
		if got := len(n.Broker.Noted(receivedNote)); got != 5 {
			t.Errorf("%d clients have stored exchanges, want 4 offline clients and the connected client", got)
		}
		if durables(n, "client9") != 1 {
			t.Error("a subscription was deleted too")
		}
	})
}

// squatted is a broker at which other protocols use the names of all shared subscriptions as client ids.
type squatted struct{ *master.Broker }

func (b squatted) HasClient(id string) bool {
	return strings.HasPrefix(id, sharePrefix) || b.Broker.HasClient(id)
}

// TestAbandonedSharedSubscription checks that a shared subscription is deleted if its members do
// not reconnect after a failover.
func TestAbandonedSharedSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		for _, group := range []string{"gone", "back"} {
			p, _ := login(t, address, group, mqtt5(0))
			p.subscribe(1, "$share/"+group+"/t")
		}
		n.Failover()
		p, _ := login(t, address, "back", mqtt5(0))
		p.subscribe(1, "$share/back/t")
		pass(session.SharedGrace)
		sweepAfter(t, squatted{n.Broker}, Options{}, session.SharedGrace)
		if offlineCount, onlineCount := durables(n, "$share/gone"), durables(n, "$share/back"); offlineCount != 0 || onlineCount != 1 {
			t.Errorf("the offline group has %d subscriptions and the connected group %d, want 0 and 1", offlineCount, onlineCount)
		}
		pub, _ := login(t, address, "pub")
		pub.publish("t", "one")
		p.receive("t", "one")
	})
}

// TestShortConnectionsKeepSession checks that a client that connects regularly keeps its session,
// even if it is offline during every sweep.
func TestShortConnectionsKeepSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		now := time.Now()
		s := newSweeper(n.Broker, Options{Abandoned: time.Hour, Now: func() time.Time { return now }})
		for visit := range 4 {
			device, ack := login(t, address, "device", keepSession)
			if visit == 0 {
				device.subscribe(2, "t")
			} else if !ack.Present {
				t.Fatalf("the session ended before connection %d, after 40 minutes offline; the limit is one hour", visit)
			}
			device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
			device.wantEnd()
			s.sweep(t.Context())
			now = now.Add(40 * time.Minute)
		}
		now = now.Add(40 * time.Minute)
		s.sweep(t.Context())
		if durables(n, "device") != 0 {
			t.Error("the session did not expire")
		}
	})
}

// TestShortenedSession checks that a session resumed with an expiry interval of 0 is deleted even
// if a failover ends the connection.
func TestShortenedSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		device, _ := login(t, address, "device", mqtt5(60))
		device.subscribe(1, "t")
		device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		device.wantEnd()
		if _, ack := login(t, address, "device", mqtt5(0)); !ack.Present {
			t.Fatal("the session ended too early")
		}
		n.Failover()
		login(t, address, "other", keepSession) // the login waits until the stored sessions are loaded
		sweepAfter(t, n.Broker, Options{}, time.Hour)
		if durables(n, "device") != 0 {
			t.Errorf("the session outlived its connection, with the notes %q", n.Broker.Noted(""))
		}
	})
}

// TestEmptySessions checks the limit on offline sessions without subscriptions.
func TestEmptySessions(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, Options{})
		for i := range 10 {
			p, _ := login(t, address, fmt.Sprint("client", i), keepSession)
			p.sync()
		}
		n.Failover()
		p, _ := login(t, address, "client0", keepSession)
		s := newSweeper(n.Broker, Options{})
		s.limit = 5
		s.sweep(t.Context())
		p.sync()
		if got := len(n.Broker.Noted(lifetimeNote)); got != 5 {
			t.Errorf("%d sessions are stored, want 4 offline sessions and the connected session", got)
		}
	})
}

// A visitedKeeper calls visit after a sweep has read the sessions.
type visitedKeeper struct {
	Keeper
	visit func()
}

func (k visitedKeeper) Noted(prefix string) map[string][]string {
	defer k.visit()
	return k.Keeper.Noted(prefix)
}

// A connection during a sweep restarts the expiry interval, even if its end is not stored.
func TestConnectionDuringSweepKeepsSession(t *testing.T) {
	inCluster(t, "edge", master.Config{}, func(c *cluster) {
		c.login(nil, "device", mqtt5(60)).subscribe(1, "t")
		c.Crash()
		synctest.Wait()
		now := time.Now()
		s := newSweeper(c.Broker, Options{Now: func() time.Time { return now }})
		s.sweep(c.t.Context())
		now = now.Add(time.Minute)
		s.b = visitedKeeper{c.Broker, func() {
			c.login(c.a, "device", mqtt5(60)).sync()
			c.a.Detach()
			synctest.Wait()
		}}
		if s.sweep(c.t.Context()); c.Broker.HasClient("device") || durables(c.Node, "device") != 1 {
			c.t.Error("the client has no offline session")
		}
	})
}

// The last member leaves a shared subscription while another one joins. The sweeper still finds the subscription.
func TestSharedSubscriptionChangesItsOnlyMember(t *testing.T) {
	inCluster(t, "edge", master.Config{}, func(c *cluster) {
		leaving, joining := c.login(nil, "leaving"), c.login(c.a, "joining")
		leaving.subscribe(1, "$share/g/t")
		c.sendHeld(joining, &wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: "$share/g/new"}, {Topic: "$share/g/t"}}})
		synctest.Wait()
		leaving.send(&wire.Unsubscribe{ID: 9, Filters: []string{"$share/g/t"}})
		synctest.Wait()
		c.Hold(false, false)
		want[*wire.Suback](leaving)
		want[*wire.Suback](joining)
		c.a.Detach()
		pass(session.SharedGrace + time.Second)
		c.wantAllExpired()
	})
}

func TestAbandonedSessionEndsWithItsMessages(t *testing.T) {
	const timeout = 2 * time.Second
	for _, filter := range []string{"t", "$share/g/t"} {
		logged := new(bytes.Buffer)
		inCluster(t, filter, master.Config{IdleDurables: timeout, Logger: slog.New(slog.NewTextHandler(logged, nil))}, func(c *cluster) {
			go ExpireSessions(c.t.Context(), c.Broker, Options{Abandoned: timeout})
			p := c.login(c.a, "device", keepSession)
			p.subscribe(1, filter)
			for _, offline := range []time.Duration{8 * timeout, 3 * defaultSweepPeriod} {
				p.Close()
				synctest.Wait()
				c.login(c.a, "publisher").publish("t", "old")
				pass(offline)
				if p = c.begin(c.a, "device", keepSession); want[*wire.Connack](p).Present {
					p.receive("t", "old")
				}
			}
			if synctest.Wait(); !strings.Contains(logged.String(), "subscription_expired") {
				c.t.Errorf("the log lacks the reason: %s", logged)
			}
		})
	}
}

func TestAbandonedSessionLeavesAQueueThatItNeverHad(t *testing.T) {
	inCluster(t, "queue", master.Config{}, func(c *cluster) {
		go ExpireSessions(c.t.Context(), c.Broker, Options{Abandoned: time.Second})
		c.login(c.a, "device", keepSession).Close()
		synctest.Wait()
		q := message.Destination{Kind: message.Queue, Name: "Consumer.device:AT_LEAST_ONCE.VirtualTopic.t"}
		if _, err := c.Broker.Post(c.t.Context(), &message.Message{Destination: q, Persistent: true}); err != nil {
			c.t.Fatal(err)
		}
		pass(time.Minute)
		if _, exists := c.Broker.Destination(q); !exists || len(c.Broker.Noted("")["device"]) > 0 {
			c.t.Errorf("the queue exists: %t; the notes are %q", exists, c.Broker.Noted(""))
		}
	})
}

func TestMoveNeedsALastingSubscription(t *testing.T) {
	for _, c := range []struct {
		filter, topic   string
		expiry          uint32
		connected, kept bool
	}{
		{"t", "t", 60, false, true},
		{"t", "t", 1, true, true},
		{"t", "t", 1, false, false},
		{"$share/g/t", "t", 60, false, true},
		{"$share/g/t", "t", 1, false, false},
		{"$share/g/t", "t", 0, true, false},
		{"$t/#", "$t.x", 60, false, true},
		{"#", "$t.x", 60, false, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			solo.Test(t, func(t *testing.T) {
				n, address := serve(t, master.Config{}, Options{})
				device, _ := login(t, address, "device", mqtt5(c.expiry))
				if device.subscribe(1, c.filter); !c.connected {
					device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
					device.wantEnd()
				}
				sender, err := n.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
				if err == nil {
					err = sender.Send(broker.Producer{}, &message.Message{ID: "ID:a:1:1:1", Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Format: message.Bytes}, nil, nil)
				}
				if err != nil {
					t.Fatal(err)
				}
				pass(2 * time.Second)
				if moved, err := n.Broker.Move(t.Context(), "q", master.Selection{}, message.Topics(c.topic)); (moved.Done == 1) != c.kept || moved.Done+moved.Left != 1 {
					t.Errorf("Move = %+v, %v", moved, err)
				}
			})
		})
	}
}
