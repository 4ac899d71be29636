package broker

import (
	"testing"
	"testing/synctest"
	"time"
)

// takesPart begins a consumer of a shared subscription that belongs to a client id, "" for none.
func (o *client) joinShared(topic, name, owner string, lasts bool) *Subscription {
	o.t.Helper()
	return o.subscribe(Spec{Destination: topicNamed(topic), DurableName: name, Group: SharedBy(owner, lasts), Prefetch: 1})
}

// isThere reports whether the store has a shared subscription that belongs to no client id.
func (r *rig) hasShared(name string, lasts bool) bool {
	for _, q := range r.st.Queues() {
		if q.Subscription != nil && q.Subscription.Client == SharedBy("", lasts) && q.Subscription.Name == name {
			return true
		}
	}
	return false
}

// TestSharedSubscription: each message goes to one consumer, and what is left when all have gone waits for the next, also of
// another master. The durable subscription of a client with the same name has its own.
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
			t.Errorf("after the removal, which ended with %v, it is still there", err)
		}
	})
}

// TestSharedWhileUsed: a subscription that does not last ends with its last consumer, and the next one begins a new one.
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
		synctest.Wait() // it waits for the end of the first one
		resume()
		if err := <-began; err != nil {
			t.Fatal(err)
		}
		a.sends(topicNamed("u"), 3, 3)
		c.expect("3")
		c.c.Close()
		synctest.Wait()
		if r.hasShared("s", false) {
			t.Error("it is still there without a consumer")
		}
	})
}

// TestSharedWhileUsedAfterFailover: consumers have a minute to come back to a subscription that ends with the last of them.
func TestSharedWhileUsedAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.joinShared("t", "back", "", false)
		a.joinShared("t", "gone", "", false)
		r.connect("").sends(topicNamed("t"), 1, 1)
		a.expect("1", "1")
		r.b.PrepareStop()
		a.c.Close() // the ports are closed first
		synctest.Wait()
		r.failover()
		b := r.connect("a")
		b.joinShared("t", "back", "", false)
		b.expect("1")
		time.Sleep(nonDurableSharedGrace + time.Second)
		synctest.Wait()
		if !r.hasShared("back", false) || r.hasShared("gone", false) {
			t.Errorf("there are back: %v, gone: %v; want the first", r.hasShared("back", false), r.hasShared("gone", false))
		}
	})
}

// TestSharedWithoutConsumer: one whose only consumer has gone before it was there ends, too.
func TestSharedWithoutConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		time.Sleep(nonDurableSharedGrace * 3 / 2) // nobody waits for consumers of the last master any more
		a, resume, began := r.connect("a"), r.log.pause(), make(chan error)
		go func() {
			_, err := a.c.Subscribe(Spec{Destination: topicNamed("t"), DurableName: "s", Group: SharedBy("", false)})
			began <- err
		}()
		synctest.Wait()
		a.c.Close()
		if err := <-began; err == nil {
			t.Error("a client that has gone has a consumer")
		}
		resume()
		synctest.Wait()
		if !r.hasShared("s", false) {
			t.Fatal("the log was to have it")
		}
		time.Sleep(nonDurableSharedGrace)
		synctest.Wait()
		if r.hasShared("s", false) {
			t.Error("it stays, and keeps messages for nobody")
		}
	})
}

// TestSharedAnew: consumers that come together and want another selector than those before them share one subscription.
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
		synctest.Wait() // both wait for the end of the old one
		resume()
		for range 2 {
			if err := <-began; err != nil {
				t.Error(err)
			}
		}
	})
}

// TestSharedRefusals has what JMS 2.0 does not allow.
func TestSharedRefusals(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.joinShared("t", "shared", "a", true)
	a.joinShared("t", "live", "a", false)
	a.subscribe(Spec{Destination: topicNamed("t"), DurableName: "own"})
	for name, spec := range map[string]Spec{
		"one's own with the name of a shared one": {DurableName: "shared"},
		"a shared one with the name of one's own": {DurableName: "own", Group: SharedBy("a", true)},
		"another selector while it is used":       {DurableName: "shared", Group: SharedBy("a", true), Selector: "x = 1"},
		"the same, if it does not last":           {DurableName: "live", Group: SharedBy("a", false), Selector: "x = 1"},
		"alone while others take part":            {DurableName: "shared", Group: SharedBy("a", true), Exclusive: true},
	} {
		t.Run(name, func(t *testing.T) {
			spec.Destination = topicNamed("t")
			_, err := a.c.Subscribe(spec)
			wantKind(t, err, KindInUse)
		})
	}
	a.joinShared("t", "own", "a", false) // which is another one
	a.joinShared("t", "own", "", true)
}
