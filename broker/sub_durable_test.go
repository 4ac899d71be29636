package broker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/message"
)

// A client removes its durable subscription and disconnects before the removal is applied. Its next
// subscribe must create a new subscription, because the deleted one receives no messages.
func TestRemoveDurableThenDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		d := topicNamed("t")
		spec := Spec{Destination: d, DurableName: "sub"}
		b := r.connect("B")
		if err := wait(t, b.subscribe(spec).Close); err != nil {
			t.Fatal(err)
		}
		resume := r.log.pause()
		removed := make(chan error, 1)
		go b.c.RemoveDurable("B", "sub", func(err error) { removed <- err })
		synctest.Wait()
		b.c.Close()
		await(t, removed)
		resume()
		synctest.Wait() // the name is in use until the removal is applied
		b = r.connect("B")
		s := b.subscribe(spec)
		r.connect("").send(persistent(d, "1"), nil)
		ack(t, b.expect("1")[0], false)
		if err := wait(t, s.Close); err != nil {
			t.Fatal(err)
		}
	})
}

// A message that enters the log right after a purge is delivered, even if the purge's context was
// canceled. If the purge reached the queue's state machine out of log order, the state machine
// would drop a message that the store still has.
func TestCancelledPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		d := queueNamed("q")
		a := r.connect("")
		a.send(persistent(d, "old"), nil)
		resume := r.log.pause()
		ctx, cancel := context.WithCancel(context.Background())
		purged := make(chan error, 1)
		go func() { purged <- r.b.Purge(ctx, "q") }()
		synctest.Wait()
		cancel()
		if err := await(t, purged); !errors.Is(err, ErrUnknown) {
			t.Fatal(err)
		}
		sent := make(chan error, 1)
		if err := a.c.Send(persistent(d, "new"), nil, func(err error) { sent <- err }); err != nil {
			t.Fatal(err)
		}
		resume()
		if err := await(t, sent); err != nil {
			t.Fatal(err)
		}
		a.subscribe(Spec{Destination: message.Destination{Kind: message.Queue, Name: "q"}})
		a.expect("new")
	})
}

// A durable subscription with a consumer cannot be removed from any connection or session.
func TestRemoveDurableInUseElsewhere(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect("A"), r.connect("B")
	d := topicNamed("t")
	a.subscribe(Spec{Destination: d, DurableName: "s"})
	for _, line := range []*Conn{b.c, b.c.Session(), a.c.Session()} {
		wantKind(t, wait(t, func(done func(error)) { line.RemoveDurable("A", "s", done) }), KindInUse)
	}
	b.send(persistent(d, "1"), nil)
	a.expect("1")
}

// A durable subscription to several topics stores the messages of each, also after a failover. The
// order of the topic names does not matter.
func TestDurableToSeveralTopics(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("A")
	if err := wait(t, a.subscribe(Spec{Destination: topicNamed("t,u.>"), DurableName: "s"}).Close); err != nil {
		t.Fatal(err)
	}
	a.send(persistent(topicNamed("t"), "1"), nil)
	r.failover()
	p := r.connect("")
	p.send(persistent(topicNamed("other"), "2"), nil)
	p.send(persistent(topicNamed("u.v"), "3"), nil)
	b := r.connect("A")
	b.subscribe(Spec{Destination: topicNamed("u.>,t"), DurableName: "s"})
	b.expect("1", "3")
	b.c.Close()
	b = r.connect("A") // a different topic replaces the subscription
	b.subscribe(Spec{Destination: topicNamed("t"), DurableName: "s"})
	p.send(persistent(topicNamed("u.v"), "4"), nil)
	p.send(persistent(topicNamed("t"), "5"), nil)
	b.expect("5")
}

func TestDurablesAreRefused(t *testing.T) {
	r := newRig(t, func(c *Config) { c.NoDurables = true })
	_, err := r.connect("c").c.Subscribe(Spec{Destination: topicNamed("t"), DurableName: "d"})
	wantKind(t, err, KindInvalidArgument)
	r.connect("d").joinShared("t", "d", "", false) // ends with its last consumer
}
