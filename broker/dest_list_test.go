package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// forEachListedTopic runs a test for topics whose names need a prefix in a list. list has the topic and "z.pub".
func forEachListedTopic(t *testing.T, test func(t *testing.T, topic, list message.Destination)) {
	for _, name := range []string{"queue://q.pub", "topic://t.pub", "http://x.pub", " t.pub"} {
		simulate(t, name, func(t *testing.T) { test(t, topicNamed(name), topicNamed("topic://"+name+",z.pub")) })
	}
}

func TestDeadLetterOfListedTopicsReturnsToItsBridge(t *testing.T) {
	forEachListedTopic(t, func(t *testing.T, topic, list message.Destination) {
		r := newRig(t, nil)
		c := r.connect("c")
		c.subscribe(Spec{Destination: topicNamed("*.pub"), DurableName: bridgePrefix + "west"})
		c.send(persistent(list, "1"), nil)
		r.settleAs(c.expect("1")[0], Outcome{Result: Poisoned})
		r.wantBodies(dlq, "1")
		r.retry(dlq, 1)
		if all, err := c.expect("1")[0].Destination.Split(); !slices.Equal(all, []message.Destination{topic, topicNamed("z.pub")}) {
			t.Errorf("the message is for %q: %v", all, err)
		}
	})
}

func TestDurableListHasThePolicyOfItsFirstTopic(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			dropping := policyWith(func(p *Policy) { p.QueueMessages, p.Overflow = 1, OverflowDropOldest })
			c.Policies.Entries = []Entry{{Kind: message.Queue, Pattern: "q.pub", Policy: dropping}}
		})
		spec, c := Spec{Destination: topicNamed("topic://queue://q.pub,z.pub"), DurableName: "s"}, r.connect("c")
		r.must(wait(t, c.subscribe(spec).Close))
		c.sends(topicNamed("z.pub"), 1, 2)
		advance(time.Minute)
		c.subscribe(spec)
		c.expect("1", "2")
	})
}

func TestBranchOfADurableListNeedsItsTopics(t *testing.T) {
	forEachListedTopic(t, func(t *testing.T, topic, list message.Destination) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p, root := c.Access().Permissions, []string{"root"}
			p.Entries = []access.Entry{
				{Kind: access.Topic, Pattern: topic.Name, Read: root, Admin: root},
				{Kind: access.Topic, Pattern: "z.pub", Read: []string{"r"}, Write: root, Admin: root},
				{Kind: access.Topic, Pattern: "t.pub", Read: []string{"r"}},
				{Kind: access.Queue, Pattern: "q.pub", Read: []string{"r"}},
			}
		})
		o, x := r.login("root"), store.Xid{Format: 1, Global: "g", Branch: "b"}
		o.subscribe(Spec{Destination: list, DurableName: "s"})
		o.send(persistent(topicNamed("z.pub"), "1"), nil)
		d, tx := o.expect("1")[0], o.begin(x)
		r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
		_, err := o.prepare(x)
		r.must(err)
		r.must(r.b.EndBranch(t.Context(), x.String(), false))
		other := r.login("r")
		if err := wait(t, func(done func(error)) { other.c.ForgetBranch(x, done) }); KindOf(err) != KindSecurity {
			t.Errorf("a user who may not read %s has forgotten the branch: %v", topic, err)
		}
	})
}

func TestDurableListWithAnAliasKeepsItsBacklog(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		spec, c := Spec{Destination: topicNamed("topic:// t,x/y,z"), DurableName: "s"}, r.connect("c")
		r.must(wait(t, c.subscribe(spec).Close))
		c.sends(topicNamed("z"), 1, 1)
		r.cfg.Virtual.PathSeparators = "/"
		r.failover()
		c = r.connect("c")
		c.subscribe(spec)
		c.expect("1")
	})
}

func TestDurableListReturnsFromTheBin(t *testing.T) {
	forEachListedTopic(t, func(t *testing.T, _, list message.Destination) {
		r := newRig(t, withBin)
		spec, c := Spec{Destination: list, DurableName: "s"}, r.connect("c")
		c.subscribe(spec)
		c.c.Close()
		r.connect("").sends(topicNamed("z.pub"), 1, 1)
		r.must(r.b.DeleteDurable(t.Context(), "c", "s"))
		if change, err := r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID); err != nil || change.Done != 1 {
			t.Fatal(change, err)
		}
		c = r.connect("c")
		c.subscribe(spec)
		c.expect("1")
	})
}

// An AMQP client without a source, and a migration, repeat the stored list.
func TestStoredListReopensItsSubscription(t *testing.T) {
	forEachListedTopic(t, func(t *testing.T, topic, list message.Destination) {
		r := newRig(t, nil)
		c := r.connect("c")
		r.must(wait(t, c.subscribe(Spec{Destination: list, DurableName: "s"}).Close))
		c.sends(topicNamed("z.pub"), 1, 1)
		c.subscribe(Spec{Destination: topicNamed(topic.Name + ",z.pub"), DurableName: "s"})
		c.expect("1")
	})
}
