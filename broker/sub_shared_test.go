package broker

import (
	"testing"
	"testing/synctest"
	"time"
)

// joinShared opens a consumer of a shared subscription. owner is the subscription's client id, or
// "" for a global one.
func (o *client) joinShared(topic, name, owner string, lasts bool) *Subscription {
	o.t.Helper()
	return o.subscribe(Spec{Destination: topicNamed(topic), DurableName: name, Group: SharedBy(owner, lasts), Prefetch: 1})
}

// hasShared reports whether the store has a global shared subscription of that name.
func (r *rig) hasShared(name string, lasts bool) bool {
	for _, q := range r.st.Queues() {
		if q.Subscription != nil && q.Subscription.Client == SharedBy("", lasts) && q.Subscription.Name == name {
			return true
		}
	}
	return false
}

// Each message of a shared subscription goes to one consumer. Unacknowledged messages wait for the
// next consumer, also after a failover. An unshared subscription with the same name has its own
// copies.
func TestSharedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b, own := r.connect("a"), r.connect("b"), r.connect("own")
		a.joinShared("t", "s", "", true)
		own.subscribe(Spec{Destination: topicNamed("t"), DurableName: "s"})
		own.sends(topicNamed("t"), 1, 1)
		one := a.expect("1")[0]
		b.joinShared("t", "s", "", true)
		own.sends(topicNamed("t"), 2, 3)
		b.expect("2")
		ack(t, one, false)
		a.expect("3")
		own.expect("1", "2", "3")
		r.failover()
		c := r.connect("c")
		first := c.joinShared("t", "s", "", true)
		ack(t, c.expect("2")[0], false)
		c.expect("3")
		wantKind(t, wait(t, func(done func(error)) { c.c.RemoveDurable(SharedBy("", true), "s", done) }), KindInUse)
		if err := wait(t, first.Close); err != nil {
			t.Fatal(err)
		}
		if err := wait(t, func(done func(error)) { c.c.RemoveDurable(SharedBy("", true), "s", done) }); err != nil || r.hasShared("s", true) {
			t.Errorf("the removal returned %v, or the subscription still exists", err)
		}
	})
}

// A non-durable shared subscription ends with its last consumer. The next consumer creates a new
// one.
func TestSharedWhileUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.connect("a"), r.connect("b")
		first := a.joinShared("t", "s", "", false)
		a.sends(topicNamed("t"), 1, 2)
		a.expect("1")
		b.joinShared("t", "s", "", false)
		b.expect("2")
		b.c.Close()
		resume := r.log.pause()
		if err := wait(t, first.Close); err != nil {
			t.Fatal(err)
		}
		c, began := r.connect("c"), make(chan error)
		go func() {
			_, err := c.c.Subscribe(Spec{Destination: topicNamed("u"), DurableName: "s", Group: SharedBy("", false)})
			began <- err
		}()
		synctest.Wait() // Subscribe waits until the first subscription is deleted
		resume()
		if err := <-began; err != nil {
			t.Fatal(err)
		}
		a.sends(topicNamed("u"), 3, 3)
		c.expect("3")
		c.c.Close()
		synctest.Wait()
		if r.hasShared("s", false) {
			t.Error("the subscription still exists without a consumer")
		}
	})
}

// After a failover, consumers have one minute to return to a non-durable shared subscription.
func TestSharedWhileUsedAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.joinShared("t", "back", "", false)
		a.joinShared("t", "gone", "", false)
		r.connect("").sends(topicNamed("t"), 1, 1)
		a.expect("1", "1")
		r.b.PrepareStop()
		a.c.Close() // as in a shutdown, the connections close first
		synctest.Wait()
		r.failover()
		b := r.connect("a")
		b.joinShared("t", "back", "", false)
		b.expect("1")
		time.Sleep(nonDurableSharedGrace + time.Second)
		synctest.Wait()
		if !r.hasShared("back", false) || r.hasShared("gone", false) {
			t.Errorf("back exists: %v, gone exists: %v; want true and false", r.hasShared("back", false), r.hasShared("gone", false))
		}
	})
}

// A non-durable shared subscription is deleted if its only consumer disconnected during its
// creation.
func TestSharedWithoutConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		time.Sleep(nonDurableSharedGrace * 3 / 2) // past the grace period for consumers of the previous master
		a, resume, began := r.connect("a"), r.log.pause(), make(chan error)
		go func() {
			_, err := a.c.Subscribe(Spec{Destination: topicNamed("t"), DurableName: "s", Group: SharedBy("", false)})
			began <- err
		}()
		synctest.Wait()
		a.c.Close()
		if err := <-began; err == nil {
			t.Error("Subscribe succeeded on a closed connection")
		}
		resume()
		synctest.Wait()
		if !r.hasShared("s", false) {
			t.Fatal("the log did not create the subscription")
		}
		time.Sleep(nonDurableSharedGrace)
		synctest.Wait()
		if r.hasShared("s", false) {
			t.Error("the subscription still exists without a consumer")
		}
	})
}

// Consumers that concurrently change the selector of a shared subscription end up sharing one new
// subscription.
func TestSharedIsReplacedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		if err := wait(t, r.connect("old").joinShared("t", "s", "", true).Close); err != nil {
			t.Fatal(err)
		}
		resume, began := r.log.pause(), make(chan error)
		for _, id := range []string{"a", "b"} {
			c := r.connect(id).c
			go func() {
				_, err := c.Subscribe(Spec{Destination: topicNamed("t"), DurableName: "s", Group: SharedBy("", true), Selector: "x = 1"})
				began <- err
			}()
		}
		synctest.Wait() // both wait until the old subscription is deleted
		resume()
		for range 2 {
			if err := <-began; err != nil {
				t.Error(err)
			}
		}
	})
}

// TestSharedRefusals covers the subscriptions that JMS 2.0 forbids.
func TestSharedRefusals(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.joinShared("t", "shared", "a", true)
	a.joinShared("t", "live", "a", false)
	a.subscribe(Spec{Destination: topicNamed("t"), DurableName: "own"})
	for name, spec := range map[string]Spec{
		"unshared with the name of a shared one":  {DurableName: "shared"},
		"shared with the name of an unshared one": {DurableName: "own", Group: SharedBy("a", true)},
		"another selector while in use":           {DurableName: "shared", Group: SharedBy("a", true), Selector: "x = 1"},
		"another selector, non-durable":           {DurableName: "live", Group: SharedBy("a", false), Selector: "x = 1"},
		"exclusive with other consumers":          {DurableName: "shared", Group: SharedBy("a", true), Exclusive: true},
	} {
		t.Run(name, func(t *testing.T) {
			spec.Destination = topicNamed("t")
			_, err := a.c.Subscribe(spec)
			wantKind(t, err, KindInUse)
		})
	}
	a.joinShared("t", "own", "a", false) // a non-durable shared subscription has its own namespace
	a.joinShared("t", "own", "", true)
}
