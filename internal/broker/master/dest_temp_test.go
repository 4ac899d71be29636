package master

import (
	"cmp"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// connectAs connects a client with the given ConnInfo.
func (r *rig) connectAs(info broker.ConnInfo) *client {
	r.t.Helper()
	o := &client{t: r.t, got: make(chan *broker.Delivery, 1000), closed: make(chan error, 1)}
	c, err := r.b.Connect(info, o)
	if err != nil {
		r.t.Fatal(err)
	}
	o.c = c
	return o
}

// A client reconnects before the loss of its old connection is detected. It receives the old
// connection's messages, and can reuse its subscriptions and the names of its temporary
// destinations.
func TestTakeover(t *testing.T) {
	r := newRig(t, nil)
	info := broker.ConnInfo{ID: "ID:client-1", ClientID: "c", User: "u"}
	old := r.connectAs(info)
	q := queueNamed("q")
	old.sends(q, 1, 1)
	old.subscribe(broker.Spec{Destination: q})
	old.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d"})
	temp, err := old.c.TempDestination(message.TempQueue, "ID:client-1:1")
	if err != nil {
		t.Fatal(err)
	}
	tx, err := old.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	old.send(persistent(q, "never"), tx)
	old.expect("1")
	for _, other := range []broker.ConnInfo{{ID: info.ID, ClientID: "c", User: "another"}, {ID: info.ID, ClientID: "another", User: "u"}, {ClientID: "c", User: "u"}} {
		_, err := r.b.Connect(other, old)
		wantKind(t, err, broker.KindInvalidClientID)
	}

	again := r.connectAs(info)
	await(t, old.closed)
	again.subscribe(broker.Spec{Destination: q})
	again.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d"})
	if d := again.expect("1")[0]; !d.Redelivered {
		t.Error("the message lacks the redelivered flag")
	}
	if same, err := again.c.TempDestination(message.TempQueue, "ID:client-1:1"); err != nil || same != temp {
		t.Errorf("%v, %v", same, err)
	}
	old.c.Close() // the protocol detects the loss late
	again.send(volatileMessage(temp, "answer"), nil)
	again.subscribe(broker.Spec{Destination: temp})
	again.expect("answer")

	replacement := r.connectAs(broker.ConnInfo{ClientID: "c", Steal: true})
	await(t, again.closed)
	replacement.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "d"})
}

// After a failover, a reply may be sent before the requester has created its temporary destination
// again. The sender does not wait for the requester.
func TestRepliesAreKeptForTemporaryDestination(t *testing.T) {
	r := newRig(t, func(c *Config) { c.TempGrace = time.Hour })
	r.failover()
	for _, kind := range []message.Kind{message.TempQueue, message.TempTopic} {
		to := message.Destination{Kind: kind, Name: "ID:requester:1"}
		r.connect("").send(volatileMessage(to, "answer"), nil)
		requester := r.connect("")
		if _, err := requester.c.TempDestination(kind, "ID:another:1"); err != nil {
			t.Fatal(err)
		}
		if _, err := requester.c.TempDestination(kind, to.Name); err != nil {
			t.Fatal(err)
		}
		_, err := r.connect("").c.TempDestination(kind, to.Name)
		wantKind(t, err, broker.KindInUse)
		if kind == message.TempQueue {
			requester.subscribe(broker.Spec{Destination: to})
			requester.expect("answer")
		}
		requester.c.Close()
		wantKind(t, r.connect("").trySend(volatileMessage(to, "late"), nil), broker.KindInvalidDestination)
	}
}

// After TempGrace, a send to a missing temporary destination fails at once.
func TestReplyToMissingTemporaryDestination(t *testing.T) {
	r := newRig(t, func(c *Config) { c.TempGrace = time.Nanosecond })
	a := r.connect("")
	wantKind(t, a.trySend(volatileMessage(message.Destination{Kind: message.TempQueue, Name: "none"}, "x"), nil), broker.KindInvalidDestination)
}

// A temporary destination with consumers cannot be deleted.
func TestDeleteTempInUse(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	for _, kind := range []message.Kind{message.TempQueue, message.TempTopic} {
		d, err := a.c.TempDestination(kind, "")
		if err != nil {
			t.Fatal(err)
		}
		s := a.subscribe(broker.Spec{Destination: d})
		wantKind(t, a.c.DeleteTemp(d), broker.KindInUse)
		if err := wait(t, s.Close); err != nil {
			t.Fatal(err)
		}
		if err := a.c.DeleteTemp(d); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTransferWouldDiscardParkedReplies(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits.Reconnect = time.Hour })
	park := func(name string, replies ...string) {
		bridge := r.connectAs(broker.ConnInfo{Via: "[a]"})
		to, err := bridge.c.TempDestination(message.TempQueue, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, reply := range replies {
			r.connect("").send(persistent(to, reply), nil)
		}
		bridge.c.Close()
	}
	park("ID:requester:1")
	if _, complete := r.b.HandoverSize(); !complete {
		t.Error("an empty mirror prevents a transfer")
	}
	park("ID:requester:2", "reply")
	watch := r.b.WatchHandover()
	if _, complete := watch(); complete || r.b.VolatileMessages() != 1 {
		t.Errorf("complete is %v with %d volatile messages, want false with 1", complete, r.b.VolatileMessages())
	}
	r.b.current().detached.expire(time.Now().Add(2 * time.Hour))
	if _, complete := watch(); !complete {
		t.Error("an expired mirror prevents a transfer")
	}
}

// The replies in the mirror of a stopped bridge wait for a limited time. Their end does not affect a new owner of the name.
func TestParkedMirrorExpires(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits.Reconnect = time.Hour })
	to := message.Destination{Kind: message.TempQueue, Name: "ID:requester:1"}
	create := func(via string) *client {
		c := r.connectAs(broker.ConnInfo{Via: via})
		if _, err := c.c.TempDestination(to.Kind, to.Name); err != nil {
			t.Fatal(err)
		}
		return c
	}
	bridge, replier := create("[a]"), r.connect("")
	replier.send(persistent(to, "parked"), nil)
	bridge.c.SignOff()
	bridge.c.Close()
	wantKind(t, replier.trySend(persistent(to, "refused"), nil), broker.KindInvalidDestination)
	requester := create("")
	if m := r.b.current(); !m.detached.expire(time.Now()) || m.detached.expire(time.Now().Add(2*time.Hour)) {
		t.Fatal("the mirror is not kept for exactly the period")
	}
	replier.send(persistent(to, "direct"), nil)
	requester.subscribe(broker.Spec{Destination: to})
	requester.expect("direct")
	requester.c.Close()
	bridge = create("[a]")
	replier.send(persistent(to, "new"), nil)
	bridge.subscribe(broker.Spec{Destination: to})
	bridge.expect("new")
}

// A failover client has moved to this broker, and its previous broker still has its temporary queue.
func TestReturningClientAwaitsTheEndOfAMirror(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		create := func(c *client, name string) error {
			_, err := c.c.TempDestination(message.TempQueue, name)
			return err
		}
		bridge, requester := r.connectAs(broker.ConnInfo{Via: "[a]"}), r.connectAs(broker.ConnInfo{Resumes: true})
		r.must(cmp.Or(create(bridge, "deleted"), create(bridge, "ID:a:1:1"), create(bridge, "ID:a:1:2"), create(bridge, "ID:b:1:1"), create(r.connect(""), "taken")))
		wantKind(t, create(requester, "taken"), broker.KindInUse)
		wantKind(t, create(r.connect(""), "ID:a:1:1"), broker.KindInUse)

		time.AfterFunc(mirrorPause/2, func() { _ = bridge.c.DeleteTemp(message.Destination{Kind: message.TempQueue, Name: "deleted"}) })
		r.must(create(requester, "deleted"))
		wantKind(t, create(requester, "ID:a:1:1"), broker.KindUnknown)
		advance(maxMirrorWait)
		wantKind(t, create(requester, "ID:a:1:1"), broker.KindInUse)
		wantKind(t, create(requester, "ID:a:1:2"), broker.KindInUse)
		wantKind(t, create(requester, "ID:b:1:1"), broker.KindUnknown)
	})
}
