package master

import (
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A blocked session does not delay the other sessions of its connection.
func TestSessionsDoNotWaitForEachOther(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Limits.InFlight = 1000 })
	a := r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 1)
	a.sends(queueNamed("other"), 1, 1)
	one, two := a.c.Session(), a.c.Session()
	sub, err := two.Subscribe(broker.Spec{Destination: q, Prefetch: 1})
	if err != nil {
		t.Fatal(err)
	}
	d := a.expect("1")[0]
	resume := r.log.pause()
	stored, blocked := make(chan error, 1), make(chan error, 1)
	m := persistent(queueNamed("other"), "2")
	m.Body = make([]byte, 900)
	if err := one.Send(broker.Producer{}, m, nil, func(err error) { stored <- err }); err != nil {
		t.Fatal(err)
	}
	go func() {
		if err := one.Send(broker.Producer{}, m, nil, func(err error) { blocked <- err }); err != nil {
			blocked <- err
		}
	}()
	r.until("the first session is blocked", func() bool {
		r.b.current().admission.mu.Lock()
		defer r.b.current().admission.mu.Unlock()
		return len(r.b.current().admission.waiters) > 0
	})
	if err := wait(t, func(done func(error)) { sub.Settle(0, d.ID, broker.Outcome{Result: broker.Unread}, nil, done) }); err != nil {
		t.Fatal(err)
	}
	a.expect("1")
	tx, err := two.Begin()
	if err != nil {
		t.Fatal(err)
	}
	if err := wait(t, tx.Rollback); err != nil {
		t.Fatal(err)
	}
	if len(stored)+len(blocked) > 0 {
		t.Fatal("a send completed although the log is paused")
	}
	resume()
	for _, ch := range []chan error{stored, blocked} {
		if err := await(t, ch); err != nil {
			t.Fatal(err)
		}
	}
}

// Sessions run concurrently and share the connection's state, such as its temporary destinations.
func TestSessionsShareTheirConnection(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	reply, err := a.c.Session().TempDestination(message.TempQueue, "")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for i := range 4 {
		line := a.c.Session()
		wg.Go(func() {
			if i == 0 {
				if _, err := line.Subscribe(broker.Spec{Destination: reply}); err != nil {
					t.Error(err)
				}
			}
			for n := range 50 {
				if err := line.Send(broker.Producer{}, persistent(queueNamed(fmt.Sprint("q", n%3)), "x"), nil, nil); err != nil {
					t.Error(err)
				}
				if err := line.Send(broker.Producer{}, volatileMessage(reply, "x"), nil, nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	for range 200 {
		await(t, a.got)
	}
	// The first request whose outcome is unknown closes the connection with all its sessions.
	r.log.failWith(store.ErrUnknown)
	a.c.Session().Send(broker.Producer{}, persistent(queueNamed("q0"), "x"), nil, nil)
	await(t, a.closed)
	_, err = a.c.Session().Begin()
	wantKind(t, err, broker.KindNotMaster)
	r.log.failWith(nil)
}

// A client may reconnect before all durable subscriptions of its lost connection are closed. It can
// resume each of them.
func TestReconnectDuringLeave(t *testing.T) {
	names := []string{"a", "b"}
	var r *rig
	subscribe := func() error {
		c, err := r.b.Connect(broker.ConnInfo{Protocol: "test", ClientID: "c", Steal: true}, &client{t: t, got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)})
		for _, name := range names {
			if err == nil {
				_, err = c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: name})
			}
		}
		return err
	}
	var removed atomic.Bool
	var first *client
	back := make(chan error, 1)
	r = newRig(t, func(c *Config) {
		c.Observe = func(e Event) {
			if e.Kind == ConsumerRemoved && removed.CompareAndSwap(false, true) {
				go func() { back <- subscribe() }()
				await(t, first.closed) // the new connection is taking over
			}
		}
	})
	first = r.connect("c")
	for _, name := range names {
		first.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: name})
	}
	first.c.Leave()
	if err := await(t, back); err != nil {
		t.Error(err)
	}
}

// A protocol may call Leave and Close concurrently. When either returns, the client can reconnect and
// resume every durable subscription.
func TestConcurrentLeaveAndClose(t *testing.T) {
	closing := make(chan struct{}, 1)
	r := newRig(t, func(c *Config) {
		c.Observe = func(e Event) {
			if e.Kind == ConsumerRemoved {
				select {
				case closing <- struct{}{}:
				default:
				}
				runtime.Gosched()
			}
		}
	})
	const subscriptions = 20
	for round := range 20 {
		c := r.connect("c")
		for i := range subscriptions {
			c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: strconv.Itoa(i)})
		}
		first, second := c.c.Close, c.c.Leave
		if round%2 == 1 {
			first, second = second, first
		}
		var running sync.WaitGroup
		running.Go(first)
		await(t, closing)
		second()
		next := r.connect("c")
		for i := range subscriptions {
			next.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: strconv.Itoa(i)})
		}
		running.Wait()
		next.c.Close()
		await(t, closing)
	}
}
