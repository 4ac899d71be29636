package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

// after has the sweeper look now, and again when so much time has passed.
func sweepAfter(t *testing.T, b Keeper, o Options, d time.Duration) {
	t.Helper()
	now := time.Now()
	o.Now = func() time.Time { return now }
	s := newSweeper(b, o)
	s.sweep(t.Context())
	now = now.Add(d)
	s.sweep(t.Context())
}

// begun has a client leave an exchange of QoS 2 unfinished.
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

// TestSessionsOfTheLastMaster: sessions whose clients went with the master expire, and those of MQTT 3 if they are to.
func TestSessionsOfTheLastMaster(t *testing.T) {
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
		login(t, address, "other", keepSession) // is let in when the notes are known
		sweepAfter(t, n.Broker, Options{Abandoned: c.abandoned}, c.after)
		if left := len(n.Broker.Noted("")[c.client]) > 0 && durables(n, c.client) > 0; left != c.present {
			t.Errorf("%+v: the session is there: %v", c, left)
		}
	}
}

// TestUnfinishedExchanges: those of the clients that are away for longest are forgotten when there are too many, and nothing else is.
func TestUnfinishedExchanges(t *testing.T) {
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
		t.Errorf("exchanges of %d clients are remembered, want 4 and that of the client that is there", got)
	}
	if durables(n, "client9") != 1 {
		t.Error("a subscription has gone, too")
	}
}

// TestAbandonedSharedSubscription: a shared subscription whose members went with the master, and do not come back, ends.
func TestAbandonedSharedSubscription(t *testing.T) {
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
		t.Errorf("%d subscriptions of the group that has gone, %d of the other", offlineCount, onlineCount)
	}
	pub, _ := login(t, address, "pub")
	pub.publish("t", "one")
	p.receive("t", "one")
}

// TestShortConnectionsKeepSession: a client that comes now and then keeps its session, though it is never there when the sweeper looks.
func TestShortConnectionsKeepSession(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	now := time.Now()
	s := newSweeper(n.Broker, Options{Abandoned: time.Hour, Now: func() time.Time { return now }})
	for visit := range 4 {
		device, ack := login(t, address, "device", keepSession)
		if visit == 0 {
			device.subscribe(2, "t")
		} else if !ack.Present {
			t.Fatalf("the session has ended before visit %d, 40 minutes after the one before; want an hour", visit)
		}
		device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
		device.wantEnd()
		s.sweep(t.Context())
		now = now.Add(40 * time.Minute)
	}
	now = now.Add(40 * time.Minute)
	s.sweep(t.Context())
	if durables(n, "device") != 0 {
		t.Error("the session has outlived its time")
	}
}

// TestShortenedSession: a session that goes on only until the end of the connection ends also if that comes with the end of the master.
func TestShortenedSession(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	device, _ := login(t, address, "device", mqtt5(60))
	device.subscribe(1, "t")
	device.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	device.wantEnd()
	if _, ack := login(t, address, "device", mqtt5(0)); !ack.Present {
		t.Fatal("the session has ended before")
	}
	n.Failover()
	login(t, address, "other", keepSession) // is let in when the notes are known
	sweepAfter(t, n.Broker, Options{}, time.Hour)
	if durables(n, "device") != 0 {
		t.Error("the session goes on without its client")
	}
}

// TestEmptySessions: there is a limit to the sessions that have nothing and nobody takes up.
func TestEmptySessions(t *testing.T) {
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
		t.Errorf("%d sessions are remembered, want 4 and that of the client that is there", got)
	}
}
