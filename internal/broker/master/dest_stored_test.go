package master

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
)

// After a change of master, a user without the admin permission can use exactly the topics that existed before.
func TestTopicsSurviveWithPermissions(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		const unused = 8
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			c.NoAdvisories, c.Limits.Quotas = true, &limits.Quotas{UnusedTopics: unused}
		})
		check := func(exists map[string]bool) {
			t.Helper()
			synctest.Wait()
			r.failover()
			w := r.login("w")
			for name, want := range exists {
				if err := w.trySend(persistent(topicNamed(name), "x"), nil); (err == nil) != want {
					t.Errorf("send to %s: %v", name, err)
				}
			}
		}
		if err := r.b.Create(t.Context(), topicNamed("t.created")); err != nil {
			t.Fatal(err)
		}
		root := r.login("root")
		root.send(persistent(topicNamed("t.used"), "x"), nil)
		root.send(persistent(topicNamed("t.deleted"), "x"), nil)
		check(map[string]bool{"t.created": true, "t.used": true, "t.deleted": true, "t.new": false})
		if err := r.b.DeleteTopic(t.Context(), "t.deleted"); err != nil {
			t.Fatal(err)
		}
		check(map[string]bool{"t.created": true, "t.used": true, "t.deleted": false, "t.new": false})

		root = r.login("root")
		for i := range 4 * unused {
			root.send(persistent(topicNamed(fmt.Sprint("t.once.", i)), "x"), nil)
		}
		check(map[string]bool{"t.created": true, "t.used": false})
		r.failover()
		if err := r.login("w").trySend(persistent(topicNamed("t.used"), "x"), nil); !errors.Is(err, session.ErrTopicRemoved) {
			t.Errorf("the new master does not know of the eviction: %v", err)
		}
		if n := len(r.b.current().retained.state.list(topicKeyPrefix)); n > unused+1 {
			t.Errorf("%d topics are stored, want at most %d", n, unused+1)
		}
	})
}

// The limit on unused topics applies to the topics of all masters together.
func TestRestoredTopicsCountAsUnused(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		const unused = 8
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			c.NoAdvisories, c.Limits.Quotas = true, &limits.Quotas{UnusedTopics: unused}
		})
		for term := range 2 * unused {
			r.failover()
			time.Sleep(idleTopicAge)
			r.login("root").send(persistent(topicNamed(fmt.Sprint("t.", term)), "x"), nil)
			synctest.Wait()
		}
		if n := len(r.b.current().retained.state.list(topicKeyPrefix)); n > unused {
			t.Errorf("%d topics are stored, want at most %d", n, unused)
		}
	})
}

// The topic of a stored session is removed while its client is away, and the user may not create topics.
func TestResumedSubscriptionAwaitsItsTopic(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, topic := newRig(t, withPermissions), topicNamed("t.removed")
		reader, writer, resumed := r.login("r"), r.login("w"), broker.Spec{Destination: topic, Resumed: true, Ordered: true}
		wantSecurity(t, reader.trySubscribe(broker.Spec{Destination: topic}))
		wantSecurity(t, writer.trySubscribe(resumed))
		reader.subscribe(resumed)
		wantSecurity(t, writer.trySend(persistent(topic, "refused"), nil))
		r.login("root").sends(topic, 1, 1)
		r.evictTopics()
		writer.sends(topic, 2, 2)
		reader.expect("1", "2")
		reader.nothing(r)
	})
}

// A durable subscription to a list does not keep its topics, and the user may not create them.
func TestSubscriptionToAListOutlivesItsTopics(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, spec := newRig(t, withPermissions), broker.Spec{Destination: topicNamed("t.b,t.a"), DurableName: "s"}
		root, reader := r.login("root"), r.login("r")
		r.must(root.c.Create(spec.Destination))
		r.must(wait(t, reader.subscribe(spec).Close))
		root.sends(topicNamed("t.a"), 1, 1)
		r.evictTopics()
		wantSecurity(t, reader.trySubscribe(broker.Spec{Destination: spec.Destination, DurableName: "new"}))
		wantSecurity(t, reader.trySubscribe(broker.Spec{Destination: topicNamed("t.a,t.c"), DurableName: "s"}))
		reader.subscribe(spec)
		reader.expect("1")
		reader.c.Close()
		wantSecurity(t, r.connectAs(broker.ConnInfo{User: "w", Password: "pw", Remote: "r", ClientID: "r"}).trySubscribe(spec))
	})
}

// evictTopics removes the unused topics.
func (r *rig) evictTopics() {
	time.Sleep(2 * idleTopicAge)
	m := r.b.current()
	m.registry.mu.Lock()
	defer m.registry.mu.Unlock()
	m.registry.evictIdleTopics()
}

// A will keeps its topics only for a user who could not create them again, and only up to a limit.
func TestWillKeepsItsTopics(t *testing.T) {
	for user, want := range map[string]int{"root": 0, "w": 8} {
		simulate(t, user, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				c.Limits.Quotas = &limits.Quotas{UnusedTopics: 8}
			})
			device, ws := r.login(user), &r.b.current().wills
			r.must(device.c.SetWill(&broker.Will{Message: persistent(topicNamed("t.0,t.1,t.2,t.3,t.4,t.5,t.6,t.7,t.8"), "gone")}, false))
			if len(ws.kept) != want {
				t.Errorf("the will keeps %v, want %d topics", ws.kept, want)
			}
			if device.c.RevokeWill(); len(ws.kept) != 0 {
				t.Errorf("the revoked will keeps %v", ws.kept)
			}
		})
	}
}

// A reload can add permissions later.
func TestEvictionIsRecordedWithoutPermissions(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("p").sends(topicNamed("t"), 1, 1)
		r.evictTopics()
		if !r.b.current().registry.stored.evicted() {
			t.Error("the eviction has no record")
		}
	})
}

func TestReloadKeepsAnOperatorsTopic(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, topic := newRig(t, withPermissions), topicNamed("t.created")
		r.must(r.b.Create(t.Context(), topic))
		r.reload(defaultEntry(func(p *policy.Policy) { p.MaxDestinations = 100 }))
		synctest.Wait()
		r.failover()
		synctest.Wait()
		r.evictTopics()
		r.login("w").sends(topic, 1, 1)
	})
}

// Without permissions, only the topics that an operator has created survive a change of master.
func TestCreatedTopicSurvivesWithoutPermissions(t *testing.T) {
	r := newRig(t, nil)
	check := func(exists map[string]bool) {
		t.Helper()
		r.failover()
		<-r.b.current().registry.stored.restored
		for name, want := range exists {
			if _, got := r.b.Destination(topicNamed(name)); got != want {
				t.Errorf("%s exists: %t, want %t", name, got, want)
			}
		}
	}
	r.connect("a").send(persistent(topicNamed("used"), "x"), nil)
	r.must(r.b.Create(t.Context(), topicNamed("created")))
	check(map[string]bool{"created": true, "used": false})
	check(map[string]bool{"created": true})
	r.must(r.b.DeleteTopic(t.Context(), "created"))
	check(map[string]bool{"created": false})
}
