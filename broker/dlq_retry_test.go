package broker

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func (r *rig) retry(queue string, want int) {
	r.t.Helper()
	back, err := r.b.SendBack(r.t.Context(), queue, Selection{})
	if err != nil || back.Done != want {
		r.t.Fatalf("%+v, want %d: %v", back, want, err)
	}
	r.quiet()
}

const dlq = "ActiveMQ.DLQ"

// makeDeadLetters rejects n messages and waits until they are in the dead letter queue.
func (r *rig) makeDeadLetters(spec Spec, client string, n int) {
	r.t.Helper()
	before := r.depth(queueNamed(dlq))
	for range n {
		spec.Prefetch = 1
		r.reject(spec, client)
	}
	r.untilDepth(dlq, func(exists uint64) bool { return exists >= before+uint64(n) })
}

func TestRetry(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.sends(queueNamed("q"), 1, 2)
	a.sends(queueNamed("other"), 3, 3)
	r.makeDeadLetters(Spec{Destination: queueNamed("q")}, "", 2)
	r.makeDeadLetters(Spec{Destination: queueNamed("other")}, "", 1)
	a.send(persistent(queueNamed(dlq), "no dead letter"), nil)
	r.failover() // a retry needs only stored state
	r.retry(dlq, 3)
	b := r.connect("b")
	b.subscribe(Spec{Destination: queueNamed("q")})
	for _, d := range b.expect("1", "2") {
		m := d.Message
		if d.Count != 0 || m.Destination != queueNamed("q") || !m.Original.IsZero() || len(m.Properties) > 0 {
			t.Fatalf("%q: count %d, %v from %v, %v", m.Body, d.Count, m.Destination, m.Original, m.Properties)
		}
		ack(t, d, false)
	}
	if m := r.take(queueNamed("other")); string(m.Body) != "3" {
		t.Fatalf("got %q", m.Body)
	}
	if n := r.depth(queueNamed(dlq)); n != 1 {
		t.Fatalf("%d are left, want 1", n)
	}
	r.retry(dlq, 0)
	_, err := r.b.SendBack(t.Context(), "nowhere", Selection{})
	wantKind(t, err, KindInvalidDestination)
}

// A dead letter of a durable subscription is retried only to that subscription. It stays in the
// dead letter queue if the subscription was deleted.
func TestRetryOfADurableSubscription(t *testing.T) {
	r := newRig(t, nil)
	spec := Spec{Destination: topicNamed("t"), DurableName: "s"}
	a, b, c := r.connect("a"), r.connect("b"), r.connect("c")
	b.subscribe(spec)
	a.subscribe(spec)
	c.send(persistent(topicNamed("t"), "1"), nil)
	a.expect("1")
	ack(t, b.expect("1")[0], false)
	a.c.Close()
	r.makeDeadLetters(spec, "a", 1)
	r.retry(dlq, 1)
	b.nothing(r)
	r.makeDeadLetters(spec, "a", 1)
	a = r.connect("a")
	if err := wait(t, func(done func(error)) { a.c.RemoveDurable("a", "s", done) }); err != nil {
		t.Fatal(err)
	}
	r.retry(dlq, 0)
	b.nothing(r)
}

// A retry skips the messages that a consumer holds, and ends although the retried messages are
// dead-lettered again.
func TestRetryBesideConsumers(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	const n = 300
	a.sends(queueNamed("q"), 1, n)
	rejecter := r.connect("killer")
	s := rejecter.subscribe(Spec{Destination: queueNamed("q")})
	for range n {
		s.Reject(await(t, rejecter.got), nil)
	}
	r.untilDepth(dlq, func(exists uint64) bool { return exists >= n })
	holder := r.connect("holder")
	holder.subscribe(Spec{Destination: queueNamed(dlq), Prefetch: 10})
	var held []*Delivery
	for range 10 {
		held = append(held, await(t, holder.got))
	}
	stop := make(chan struct{})
	ended := make(chan struct{})
	go func() { // rejects the retried messages
		defer close(ended)
		for {
			select {
			case d := <-rejecter.got:
				s.Reject(d, nil)
			case <-stop:
				return
			}
		}
	}()
	back, err := r.b.SendBack(t.Context(), dlq, Selection{})
	if err != nil || back.Done < n-10 || back.Done > n {
		t.Fatalf("%+v: %v", back, err)
	}
	close(stop)
	await(t, ended)
	ack(t, held[0], false)
	r.until("the acknowledged message is removed", func() bool {
		r.quiet()
		return r.depth(queueNamed(dlq))+r.depth(queueNamed("q")) <= n-1
	})
	if all := r.depth(queueNamed(dlq)) + r.depth(queueNamed("q")); all != n-1 {
		t.Fatalf("%d are left, want %d", all, n-1)
	}
}

func TestRetryThatIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.sends(queueNamed("q"), 1, 3)
		r.makeDeadLetters(Spec{Destination: queueNamed("q")}, "", 3)
		resume := r.log.pause()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		back, err := r.b.SendBack(ctx, dlq, Selection{})
		if back.Done != 0 || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("%+v: %v", back, err)
		}
		resume()
		r.quiet()
		b := r.connect("")
		b.subscribe(Spec{Destination: queueNamed("q")})
		b.subscribe(Spec{Destination: queueNamed(dlq)})
		seen := map[string]bool{}
		for range 3 {
			seen[string(await(t, b.got).Message.Body)] = true
		}
		b.nothing(r)
		if len(seen) != 3 {
			t.Fatalf("got %v", fmt.Sprint(seen))
		}
	})
}

// A dead letter stays in its queue if no subscription would store it.
func TestRetryWithoutSubscription(t *testing.T) {
	r := newRig(t, nil)
	spec := Spec{Destination: topicNamed("t"), DurableName: "s"}
	a, b := r.connect("a"), r.connect("b")
	a.subscribe(spec)
	a.c.Close()
	b.sends(topicNamed("t"), 1, 3)
	r.makeDeadLetters(spec, "a", 3)
	if err := wait(t, func(done func(error)) { b.c.RemoveDurable("a", "s", done) }); err != nil {
		t.Fatal(err)
	}
	b.sends(queueNamed("q"), 4, 4)
	r.makeDeadLetters(Spec{Destination: queueNamed("q")}, "", 1)
	live, selective := r.connect("live"), r.connect("picky")
	live.subscribe(Spec{Destination: topicNamed("t")})
	selective.subscribe(Spec{Destination: topicNamed("t"), DurableName: "s", Selector: "JMSPriority = 9"})
	for _, want := range []Change{{Done: 1, Left: 3}, {Left: 3}} {
		if back, err := r.b.SendBack(t.Context(), dlq, Selection{}); err != nil || back != want {
			t.Fatalf("%+v, %v; want %+v", back, err, want)
		}
		r.quiet()
		if n := r.depth(queueNamed(dlq)); n != 3 {
			t.Fatalf("%d are left, want 3", n)
		}
	}
	live.nothing(r)
	c := r.connect("a")
	c.subscribe(spec)
	r.retry(dlq, 3)
	c.expect("1", "2", "3")
}
