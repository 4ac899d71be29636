package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
)

// The user may watch the pattern, but may not create a queue of that name.
func TestReloadDuringSubscribeCreatesNoForbiddenQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "t.first", Admin: []string{"r"}})
			st.wrap(c)
		})
		a, opened := r.login("r"), make(chan error, 1)
		resume := st.stall() // the creation of t.first
		go func() { opened <- a.trySubscribe(Spec{Destination: queueNamed("t.first,t.a.V.>")}) }()
		synctest.Wait()
		r.reload(Rules{Virtual: Virtual{Topics: []VirtualTopic{{Name: "V.>", Prefix: "t.*."}}}})
		resume()
		r.must(await(t, opened))
		if r.b.current().registry.queues["t.a.V.>"] != nil {
			t.Error("the subscription created a queue without the permission")
		}
	})
}

func TestReloadWaitsForTheSelectorsOfConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, v := newRig(t, st.wrap), DefaultVirtualTopic()
		v.SelectorAware = true
		r.connect("").subscribe(Spec{Destination: queueNamed(cachedQueue), Selector: "region = 'eu'"})
		resume, reloaded := st.stall(), make(chan error, 1)
		go func() { reloaded <- r.b.Reload(Rules{Virtual: Virtual{Topics: []VirtualTopic{v}}}) }()
		if synctest.Wait(); len(reloaded) > 0 {
			t.Error("Reload returned before the selector was in the log")
		}
		resume()
		r.must(await(t, reloaded))
	})
}

func TestReloadDuringSubscribeWaitsForTheSelector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var st stallingStore
		r, v := newRig(t, st.wrap), DefaultVirtualTopic()
		v.SelectorAware = true
		a, opened := r.connect(""), make(chan error, 1)
		r.visit(cachedQueue, "")
		created := st.stall()
		go func() {
			opened <- a.trySubscribe(Spec{Destination: queueNamed("first," + cachedQueue), Selector: "region = 'eu'"})
		}()
		synctest.Wait()
		r.reload(Rules{Virtual: Virtual{Topics: []VirtualTopic{v}}})
		logged := st.stall()
		if created(); len(opened) > 0 {
			t.Error("Subscribe returned before the selector was in the log")
		}
		logged()
		r.must(await(t, opened))
	})
}

// The move to the deleted queue fails, and its retry finds a composite destination.
func TestReloadForwardsARetriedDeadLetterWithItsBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, alerts := newRig(t, nil), topicNamed("alerts")
		m := persistent(queueNamed("q"), "1")
		m.Expiration = time.Now().Add(time.Minute).UnixMilli()
		r.connect("").send(m, nil)
		r.failover()
		watcher := r.connect("")
		watcher.sends(sharedDLQ, 2, 2)
		watcher.subscribe(Spec{Destination: alerts})
		advance(50 * time.Second)
		r.duringDelete(sharedDLQ.Name, func() {
			advance(2 * time.Minute)
			if n := r.pendingMoves("q"); n != 1 {
				t.Errorf("%d moves are pending, want 1", n)
			}
			r.reload(Rules{Virtual: forwardOnly(sharedDLQ, alerts)})
		})
		watcher.expect("1")
	})
}

// A reload retries a failed creation, but does not undo an operator's deletion.
func TestReloadRetriesADeclaredDestination(t *testing.T) {
	r := newRig(t, nil)
	declare := func(limit int) {
		rules := defaultEntry(func(p *Policy) { p.MaxDestinations = limit })
		rules.Destinations = []message.Destination{queueNamed("a"), queueNamed("b")}
		r.reload(rules)
	}
	want := func(name string, exists bool) {
		t.Helper()
		if _, _, err := r.b.lookupQueue("test", name); (err == nil) != exists {
			t.Fatalf("queue %s: error %v, want exists = %v", name, err, exists)
		}
	}
	declare(1)
	want("b", false)
	declare(2)
	want("b", true)
	r.must(r.b.Delete(t.Context(), "b"))
	declare(3)
	want("b", false)
}
