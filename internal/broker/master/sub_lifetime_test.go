package master

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
)

func TestEndingSubscriptionGetsNoOnlyCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := newRig(t, withPolicy(deadLetterTopics)), queueNamed("q")
		spec := broker.Spec{Destination: topicNamed("ActiveMQ.DLQ.Queue.q"), DurableName: "s", Group: broker.SharedBy("", false)}
		r.connect("c").subscribe(spec)
		r.failover()
		a := r.connect("")
		a.sends(q, 1, 1)
		if c, err := r.b.Move(t.Context(), q.Name, Selection{}, spec.Destination); c.Done != 0 || c.Left != 1 {
			t.Fatalf("Move = %+v, %v", c, err)
		}
		a.subscribe(broker.Spec{Destination: q})
		r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
		synctest.Wait()
		r.wantInBin(1)
		back := r.connect("c")
		back.subscribe(spec)
		back.expect("1")
	})
}

func TestRetryToANonDurableSubscriptionNeedsAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, spec := newRig(t, nil), broker.Spec{Destination: topicNamed("t"), DurableName: "s", Group: broker.SharedBy("", false)}
		c := r.connect("c")
		c.subscribe(spec)
		c.sends(spec.Destination, 1, 1)
		r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Rejected})
		synctest.Wait()
		r.failover()
		if change, err := r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{}); change.Done != 0 || change.Left != 1 {
			t.Fatalf("SendBack = %+v, %v", change, err)
		}
		c = r.connect("c")
		c.subscribe(spec)
		r.must(errorOf(r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{})))
		c.expect("1")
	})
}

func TestMoveToASessionQueueThatSkipsTheTopic(t *testing.T) {
	r := newRig(t, nil)
	r.visit("Consumer.c:AT_LEAST_ONCE.VirtualTopic.>", "")
	r.connect("").sends(queueNamed("q"), 1, 1)
	for want, topic := range []string{"VirtualTopic.$t", "VirtualTopic.t"} {
		if c, err := r.b.Move(t.Context(), "q", Selection{}, topicNamed(topic)); c.Done != want {
			t.Errorf("%s: Move = %+v, %v", topic, c, err)
		}
	}
}

func TestMoveToASubscriptionBeyondItsOfflineTimeout(t *testing.T) {
	for _, name := range []string{"s", "AT_LEAST_ONCE:t"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.IdleDurables, c.GCPeriod = time.Minute, time.Hour })
			c := r.connect("c")
			r.must(wait(t, c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: name}).Close))
			c.sends(queueNamed("q"), 1, 1)
			time.Sleep(2 * time.Minute) // simulated time
			if change, err := r.b.Move(t.Context(), "q", Selection{}, topicNamed("t")); change.Done != 0 || change.Left != 1 {
				t.Errorf("Move = %+v, %v", change, err)
			}
		})
	}
}

func TestRetryUsesATopicThatTheSessionSees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.connect("c")
		c.subscribe(broker.Spec{Destination: topicNamed("*.b"), DurableName: "AT_LEAST_ONCE:+/b"})
		for _, topics := range []string{"$a.b,t.b", "$a.b"} {
			c.send(persistent(topicNamed(topics), "1"), nil)
			r.settleAs(c.expect("1")[0], broker.Outcome{Result: broker.Rejected})
		}
		synctest.Wait()
		r.b.RecentClients()
		if change, err := r.b.SendBack(t.Context(), sharedDLQ.Name, Selection{}); change.Done != 1 || change.Left != 1 {
			t.Fatalf("SendBack = %+v, %v", change, err)
		}
		if c.expectAt(t, topicNamed("t.b")); !r.b.RecentClients()["c"] {
			t.Error("the session's offline time has not restarted")
		}
	})
}

func TestImportNeedsASubscriptionThatOutlivesTheImporter(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t")
	c := r.connectAs(broker.ConnInfo{Protocol: "test", ID: broker.MigrationConnPrefix + "1", ClientID: "c"})
	_, err := c.c.Subscribe(broker.Spec{Destination: topic, DurableName: "s", Group: broker.SharedBy("", false), Exclusive: true})
	wantKind(t, err, broker.KindInUse)
	r.must(c.c.SendTo(c.subscribe(broker.Spec{Destination: topic, DurableName: "d", Exclusive: true}), persistent(topic, "kept"), 0, nil, nil))
	c.expect("kept")
}

func TestSessionAndItsSubscriptionsTimeOutTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.IdleDurables = time.Hour })
		c := r.connect("c")
		r.must(wait(t, func(done func(error)) { r.must(c.c.Note("c", "share 1 $share/g/t", done)) }))
		for _, spec := range []broker.Spec{{DurableName: "AT_LEAST_ONCE:t"}, {DurableName: "SHARED:t", Group: "$share/g"}, {DurableName: "jms"}} {
			spec.Destination = topicNamed("t")
			r.must(wait(t, c.subscribe(spec).Close))
		}
		time.Sleep(50 * time.Minute) // simulated time
		r.b.current().sessions.restartOfflineTime("c")
		time.Sleep(50 * time.Minute)
		if left := c.c.Durables(); len(left) != 2 {
			t.Errorf("the subscriptions are %v, want both of the session", left)
		}
	})
}

// A client can return between a migration's list of the subscriptions and its move.
func TestMigrationCreatesNothingBehindASession(t *testing.T) {
	r := newRig(t, nil)
	r.connectAs(broker.ConnInfo{Protocol: "mqtt", ClientID: "online"})
	c := r.connectAs(broker.ConnInfo{Protocol: "test", ID: broker.MigrationConnPrefix + "1", ClientID: "c"})
	wantKind(t, c.c.Create(queueNamed("Consumer.online:AT_LEAST_ONCE.VirtualTopic.t")), broker.KindInUse)
	c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "EXACTLY_ONCE:t"})
	_, err := c.c.Subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "AT_LEAST_ONCE:t", Exclusive: true})
	wantKind(t, err, broker.KindInUse)
}

func TestQueueOfASessionIsNeverInactive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.GCInactive = true })(c)
			c.GCPeriod = time.Second
		})
		r.must(wait(t, func(done func(error)) { r.must(r.connect("c").c.Note("c", "for 3600", done)) }))
		for name, want := range map[string]bool{"Consumer.c:AT_LEAST_ONCE.VirtualTopic.t": true, "Consumer.remote:AT_LEAST_ONCE.VirtualTopic.t": true, "Consumer.c:AUDIT_ONCE.VirtualTopic.t": false} {
			r.visit(name, "")
			time.Sleep(2 * time.Minute) // simulated time
			if _, exists := r.b.Destination(queueNamed(name)); exists != want {
				t.Errorf("%s exists: %t", name, exists)
			}
		}
	})
}
