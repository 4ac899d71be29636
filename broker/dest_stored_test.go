package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/limits"
)

// withOwnTopics adds topics that can be evicted, because their senders may create them.
func withOwnTopics(c *Config) {
	withPermissions(c)
	p := c.Access().Permissions
	p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "own.>", Read: []string{"r"}, Write: []string{"a"}, Admin: []string{"a"}})
}

// After a change of master, a user without the admin permission can use exactly the topics that existed before.
func TestTopicsSurviveWithPermissions(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		const unused = 8
		r := newRig(t, func(c *Config) {
			withOwnTopics(c)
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
		if err := r.b.DeleteTopic("t.deleted"); err != nil {
			t.Fatal(err)
		}
		check(map[string]bool{"t.created": true, "t.used": true, "t.deleted": false, "t.new": false})

		root = r.login("root")
		for i := range 4 * unused {
			root.send(persistent(topicNamed(fmt.Sprint("own.", i)), "x"), nil)
		}
		check(map[string]bool{"t.created": true, "t.used": true}) // other topics displace none that its senders could not create again
		if n := len(r.b.current().retained.state.list(topicKeyPrefix)); n > unused+2 {
			t.Errorf("%d topics are stored, want at most %d", n, unused+2)
		}
	})
}

// The limit on unused topics applies to the topics of all masters together.
func TestRestoredTopicsCountAsUnused(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		const unused = 8
		r := newRig(t, func(c *Config) {
			withOwnTopics(c)
			c.NoAdvisories, c.Limits.Quotas = true, &limits.Quotas{UnusedTopics: unused}
		})
		for term := range 2 * unused {
			r.failover()
			time.Sleep(idleTopicAge)
			r.login("root").send(persistent(topicNamed(fmt.Sprint("own.", term)), "x"), nil)
			synctest.Wait()
		}
		if n := len(r.b.current().retained.state.list(topicKeyPrefix)); n > unused {
			t.Errorf("%d topics are stored, want at most %d", n, unused)
		}
	})
}

// The topic of a stored session is removed while its client is away, and the user may not create topics.
func TestResumedSubscriptionAwaitsItsTopic(t *testing.T) {
	for _, name := range []string{"t.removed", "own.removed"} {
		simulate(t, name, func(t *testing.T) {
			r, topic := newRig(t, withOwnTopics), topicNamed(name)
			reader, writer, resumed := r.login("r"), r.login("w"), Spec{Destination: topic, Resumed: true, Ordered: true}
			wantSecurity(t, reader.trySubscribe(Spec{Destination: topic}))
			wantSecurity(t, writer.trySubscribe(resumed))
			reader.subscribe(resumed)
			wantSecurity(t, writer.trySend(persistent(topic, "refused"), nil))
			root := r.login("root")
			root.sends(topic, 1, 1)
			if r.evictTopics(); !r.b.current().registry.has(topic) {
				t.Error("the topic of a subscriber was evicted")
			}
			root.sends(topic, 2, 2)
			reader.expect("1", "2")
			reader.nothing(r)
		})
	}
}

// A durable subscription to a list does not keep its topics, and the user may not create them.
func TestSubscriptionToAListOutlivesItsTopics(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, spec := newRig(t, withOwnTopics), Spec{Destination: topicNamed("own.b,own.a"), DurableName: "s"}
		root, reader := r.login("root"), r.login("r")
		r.must(root.c.Create(spec.Destination))
		r.must(wait(t, reader.subscribe(spec).Close))
		root.sends(topicNamed("own.a"), 1, 1)
		r.evictTopics()
		wantSecurity(t, reader.trySubscribe(Spec{Destination: spec.Destination, DurableName: "new"}))
		wantSecurity(t, reader.trySubscribe(Spec{Destination: topicNamed("own.a,own.c"), DurableName: "s"}))
		reader.subscribe(spec)
		reader.expect("1")
		reader.c.Close()
		wantSecurity(t, r.connectAs(ConnInfo{User: "w", Password: "pw", Remote: "r", ClientID: "r"}).trySubscribe(spec))
	})
}

// evictTopics removes the unused topics.
func (r *rig) evictTopics() {
	time.Sleep(2 * idleTopicAge)
	m := r.b.current()
	m.registry.mu.Lock()
	defer m.registry.mu.Unlock()
	m.evictIdleTopics()
}

func TestReloadKeepsAnOperatorsTopic(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, topic := newRig(t, withOwnTopics), topicNamed("own.created")
		r.must(r.b.Create(t.Context(), topic))
		r.reload(defaultEntry(func(p *Policy) { p.MaxDestinations = 100 }))
		synctest.Wait()
		r.failover()
		synctest.Wait()
		r.evictTopics()
		r.login("r").subscribe(Spec{Destination: topic})
	})
}
