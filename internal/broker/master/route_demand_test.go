package master

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// A user who may not read a topic needs the read permission for its advisories to see its subscribers.
func TestTopicDemandNeedsPermission(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Advisory.>", Read: []string{"a"}})
	})
	root := r.login("root")
	for _, name := range []string{"s", ""} {
		if _, err := root.c.Subscribe(broker.Spec{Destination: topicNamed("t.t"), DurableName: name}); err != nil {
			t.Fatal(err)
		}
	}
	for user, want := range map[string][2]int{"a": {1, 1}, "w": {0, 0}, "r": {1, 0}, "wa": {1, 1}, "ra": {1, 1}} {
		if durables, consumers := r.login(user).c.TopicDemand(); [2]int{len(durables), len(consumers)} != want {
			t.Errorf("%s sees %d durable subscriptions and %d consumers, want %v", user, len(durables), len(consumers), want)
		}
	}
}

func TestTopicDemandListsWiderSubscribers(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "ActiveMQ.Advisory.>", Read: []string{"a"}})
	})
	for _, topic := range []string{"t.>", "t.orders,t.local"} {
		r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: topic, Topic: topic}))
	}
	for user, want := range map[string]int{"a": 2, "w": 0} {
		if durables, _ := r.login(user).c.TopicDemand(); len(durables) != want {
			t.Errorf("%s sees %d durable subscriptions, want %d", user, len(durables), want)
		}
	}
}

// A migration may name a shared subscription, among other powers, so a connection id must not be enough.
func TestConnectionIDOfAMigrationNeedsItsPermission(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p := c.Access().Permissions
		p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "Quorate.Migration", Write: []string{"root"}})
	})
	for user, want := range map[string]bool{"ra": false, "root": true} {
		c, err := r.b.Connect(broker.ConnInfo{ID: broker.MigrationConnPrefix + user, ClientID: broker.SharedPrefix + user, User: user, Password: "pw"}, &client{t: t, closed: make(chan error, 1)})
		if want {
			r.must(err)
			r.must(errorOf(c.Subscribe(broker.Spec{Destination: topicNamed("t.t"), DurableName: "s"})))
		} else if broker.KindOf(err) != broker.KindSecurity || !strings.Contains(err.Error(), "write on: queue://Quorate.Migration") {
			t.Errorf("%s: %v", user, err)
		}
	}
}

func TestOnlyAMigrationOvertakesOtherConsumers(t *testing.T) {
	for _, user := range []string{"ra", "root"} {
		for name, awaited := range map[string]int{"exclusive consumer": 0, "delayed dispatch": 3} {
			simulate(t, user+", "+name, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					withPermissions(c)
					withPolicy(func(p *policy.Policy) { p.ConsumersBeforeDispatch = awaited })(c)
					p := c.Access().Permissions
					p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: "Quorate.Migration.>", Write: []string{"root"}})
				})
				q, owner := queueNamed("t.q"), r.login("root")
				owner.subscribe(broker.Spec{Destination: q, Exclusive: awaited == 0})
				tool := &client{t: t, got: make(chan *broker.Delivery, 1), closed: make(chan error, 1)}
				var err error
				id := map[string]string{"ra": "ID:application", "root": broker.MigrationConnPrefix}[user]
				tool.c, err = r.b.Connect(broker.ConnInfo{ID: id, User: user, Password: "pw"}, tool)
				r.must(err)
				tool.subscribe(broker.Spec{Destination: q, Priority: 127})
				if owner.sends(q, 1, 1); user == "root" {
					tool.expect("1")
				}
				tool.nothing(r)
			})
		}
	}
}

func TestOverlappingPatternCreatesVirtualDemand(t *testing.T) {
	var rules ruleSet
	rules.Virtual.Topics = []policy.VirtualTopic{{Name: "VirtualTopic.>", Prefix: "Consumer.*."}}
	rules.composites = []composite{{Composite: policy.Composite{Destination: topicNamed("in"), Forward: []policy.Forward{{Destination: queueNamed("out.*")}}}}}
	for pattern, want := range map[string]int{"*.A.>": 2, "*.A.VirtualTopic.x": 1, "*.A": 1, "*.A.other.>": 0} {
		if got := rules.directSources(queueNamed(pattern), func(message.Destination) bool { return true }); len(got) != want {
			t.Errorf("a consumer of %s has the sources %v, want %d", pattern, got, want)
		}
	}
}

func TestOneSidedVirtualDemandIsReported(t *testing.T) {
	const plain, both = broker.AdvisoryPrefix + "Consumer.>", broker.AdvisoryPrefix + "Consumer.>," + broker.AdvisoryPrefix + virtualSubject + ".Consumer.>"
	for name, c := range map[string]struct {
		broker                   bool
		via, watches, queue, fix string
	}{
		"both":           {true, "[east]", both, "Consumer.A.VirtualTopic.t", ""},
		"neither":        {false, "[east]", plain, "Consumer.A.VirtualTopic.t", ""},
		"connector only": {false, "[east]", both, "Consumer.A.VirtualTopic.t", "this <broker>"},
		"broker only":    {true, "[east]", plain, "Consumer.A.VirtualTopic.t", "the <networkConnector>"},
		"ordinary queue": {false, "[east]", both, "q", ""},
		"monitor":        {false, "", both, "Consumer.A.VirtualTopic.t", ""},
	} {
		simulate(t, name, func(t *testing.T) {
			var log logBuffer
			r := newRig(t, func(cfg *Config) { cfg.Virtual.ConsumerDemand, cfg.Logger = c.broker, log.logger() })
			bridge, err := r.b.Connect(broker.ConnInfo{Via: c.via}, &client{t: t, closed: make(chan error, 1)})
			r.must(err)
			_, err = bridge.Subscribe(broker.Spec{Destination: topicNamed(c.watches), Pull: true})
			r.must(err)
			r.connect("").subscribe(broker.Spec{Destination: queueNamed(c.queue)})
			if c.broker { // a correct bridge must not hide the other one
				r.connectAs(broker.ConnInfo{Via: "[west]"}).subscribe(broker.Spec{Destination: topicNamed(both), Pull: true})
			}
			advance(3 * auditPeriod)
			if all, right := log.count("can miss the messages of other brokers"), log.count("on "+c.fix+" too"); all != min(len(c.fix), 1) || right != all {
				t.Errorf("%d warnings, of which %d name %q", all, right, c.fix)
			}
		})
	}
}
