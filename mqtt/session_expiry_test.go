package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/mqtt/wire"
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
			n, address := serve(t, broker.Config{}, Options{})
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
		n, address := serve(t, broker.Config{}, Options{})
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

// TestAbandonedSharedSubscription checks that a shared subscription is deleted if its members do
// not reconnect after a failover.
func TestAbandonedSharedSubscription(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, broker.Config{}, Options{})
		for _, group := range []string{"gone", "back"} {
			p, _ := login(t, address, group, mqtt5(0))
			p.subscribe(1, "$share/"+group+"/t")
		}
		n.Failover()
		p, _ := login(t, address, "back", mqtt5(0))
		p.subscribe(1, "$share/back/t")
		sweepAfter(t, n.Broker, Options{}, sharedGracePeriod)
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
		n, address := serve(t, broker.Config{}, Options{})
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
		n, address := serve(t, broker.Config{}, Options{})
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
		n, address := serve(t, broker.Config{}, Options{})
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
