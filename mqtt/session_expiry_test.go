package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

// after has the sweeper look now, and again when so much time has passed.
func after(t *testing.T, b Keeper, o Options, d time.Duration) {
	t.Helper()
	now := time.Now()
	o.Now = func() time.Time { return now }
	s := newSweeper(b, o)
	s.look(t.Context())
	now = now.Add(d)
	s.look(t.Context())
}

// begun has a client leave an exchange of QoS 2 unfinished.
func begun(t *testing.T, address, client string, change func(*wire.Connect)) {
	t.Helper()
	p, _ := login(t, address, client, change)
	p.subscribe(1, "t")
	p.say(&wire.Publish{Topic: "t", QoS: 2, ID: 5, Payload: []byte(client)})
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
		{"five", five(60), 0, 30 * time.Second, true},
		{"five", five(60), 0, time.Hour, false},
		{"for ever", five(1<<32 - 1), 0, 10_000 * time.Hour, true},
		{"three", lasting, 0, 10_000 * time.Hour, true},
		{"three", lasting, time.Hour, 30 * time.Minute, true},
		{"three", lasting, time.Hour, 2 * time.Hour, false},
	} {
		n, address := serve(t, broker.Config{}, Options{})
		begun(t, address, c.client, c.change)
		n.Failover()
		login(t, address, "other", lasting) // is let in when the notes are known
		after(t, n.Broker, Options{Abandoned: c.abandoned}, c.after)
		if left := len(n.Broker.Noted("")[c.client]) > 0 && durables(n, c.client) > 0; left != c.present {
			t.Errorf("%+v: the session is there: %v", c, left)
		}
	}
}

// TestUnfinishedExchanges: those of the clients that are away for longest are forgotten when there are too many, and nothing else is.
func TestUnfinishedExchanges(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	for i := range 10 {
		begun(t, address, fmt.Sprint("client", i), lasting)
	}
	n.Failover()
	login(t, address, "client0", lasting)
	s := newSweeper(n.Broker, Options{})
	s.most = 5
	s.look(t.Context())
	if got := len(n.Broker.Noted(receivedNote)); got != 5 {
		t.Errorf("exchanges of %d clients are remembered, want 4 and that of the client that is there", got)
	}
	if durables(n, "client9") != 1 {
		t.Error("a subscription has gone, too")
	}
}

// TestDesertedGroup: a shared subscription whose members went with the master, and do not come back, ends.
func TestDesertedGroup(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	for _, group := range []string{"gone", "back"} {
		p, _ := login(t, address, group, five(0))
		p.subscribe(1, "$share/"+group+"/t")
	}
	n.Failover()
	p, _ := login(t, address, "back", five(0))
	p.subscribe(1, "$share/back/t")
	after(t, n.Broker, Options{}, desertion)
	if gone, back := durables(n, "$share/gone"), durables(n, "$share/back"); gone != 0 || back != 1 {
		t.Errorf("%d subscriptions of the group that has gone, %d of the other", gone, back)
	}
	pub, _ := login(t, address, "pub")
	pub.publish("t", "one")
	p.receive("t", "one")
}

// TestShortVisits: a client that comes now and then keeps its session, though it is never there when the sweeper looks.
func TestShortVisits(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	now := time.Now()
	s := newSweeper(n.Broker, Options{Abandoned: time.Hour, Now: func() time.Time { return now }})
	for visit := range 4 {
		device, ack := login(t, address, "device", lasting)
		if visit == 0 {
			device.subscribe(2, "t")
		} else if !ack.Present {
			t.Fatalf("the session has ended before visit %d, 40 minutes after the one before; want an hour", visit)
		}
		device.say(&wire.Disconnect{Kind: wire.TypeDisconnect})
		device.wantEnd()
		s.look(t.Context())
		now = now.Add(40 * time.Minute)
	}
	now = now.Add(40 * time.Minute)
	s.look(t.Context())
	if durables(n, "device") != 0 {
		t.Error("the session has outlived its time")
	}
}

// TestShortenedSession: a session that goes on only until the end of the connection ends also if that comes with the end of the master.
func TestShortenedSession(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	device, _ := login(t, address, "device", five(60))
	device.subscribe(1, "t")
	device.say(&wire.Disconnect{Kind: wire.TypeDisconnect})
	device.wantEnd()
	if _, ack := login(t, address, "device", five(0)); !ack.Present {
		t.Fatal("the session has ended before")
	}
	n.Failover()
	login(t, address, "other", lasting) // is let in when the notes are known
	after(t, n.Broker, Options{}, time.Hour)
	if durables(n, "device") != 0 {
		t.Error("the session goes on without its client")
	}
}

// TestEmptySessions: there is a limit to the sessions that have nothing and nobody takes up.
func TestEmptySessions(t *testing.T) {
	n, address := serve(t, broker.Config{}, Options{})
	for i := range 10 {
		p, _ := login(t, address, fmt.Sprint("client", i), lasting)
		p.settled()
	}
	n.Failover()
	p, _ := login(t, address, "client0", lasting)
	s := newSweeper(n.Broker, Options{})
	s.most = 5
	s.look(t.Context())
	p.settled()
	if got := len(n.Broker.Noted(lasts)); got != 5 {
		t.Errorf("%d sessions are remembered, want 4 and that of the client that is there", got)
	}
}
