package master

import (
	"regexp"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// The policy of the message's topic keeps its dead letters.
func TestSeveralTopicsKeepWhatTheTopicKeeps(t *testing.T) {
	discard := policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard })
	for name, c := range map[string]struct {
		entries []policy.Entry
		from    string
	}{
		"list":           {[]policy.Entry{{Pattern: "a.>", Policy: discard}, {Pattern: "a.orders.eu", Policy: policy.Default()}}, "a.cpu,a.orders.eu"},
		"specific entry": {[]policy.Entry{{Pattern: "a.>", Policy: discard}, {Pattern: "a.orders.eu", Policy: policy.Default()}}, "a.>"},
		"narrower entry": {[]policy.Entry{{Pattern: "a.*", Policy: discard}}, "a.>"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(cfg *Config) { cfg.Policies.Entries = c.entries })
			spec := broker.Spec{Destination: topicNamed(c.from), DurableName: "s"}
			a := r.connect("a")
			a.subscribe(spec)
			a.c.Close()
			r.connect("").sends(topicNamed("a.orders.eu"), 1, 1)
			r.reject(spec, "a")
			if n := r.depth(sharedDLQ); n != 1 {
				t.Errorf("%d dead letters and %d bin entries", n, len(r.b.InBin()))
			}
		})
	}
}

// The plugins keep the failed messages of orders.eu.big, so a wildcard subscription must keep them too.
func TestWildcardSubscriptionAndPlugins(t *testing.T) {
	for name, ps := range map[string]policy.Set{
		"fallbackToDeadLetter": {DropUnmatched: "line 1", Redelivery: []policy.Redelivery{{Kind: message.Topic, Pattern: "orders.eu.>"}}},
		"dropOnly":             {Drop: policy.Drop{Only: []*regexp.Regexp{regexp.MustCompile(`^(?:orders\.[^.]+)$`)}}},
	} {
		for _, topics := range []string{"orders.eu.big", "orders.>"} {
			simulate(t, name+" "+topics, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.Policies = ps })
				a := r.connect("a")
				s := a.subscribe(broker.Spec{Destination: topicNamed(topics), DurableName: "s"})
				r.connect("").send(persistent(topicNamed("orders.eu.big"), "1"), nil)
				d := a.expect("1")[0]
				settle(t, s, d, d, broker.Outcome{Result: broker.Poisoned}, nil)
				advance(time.Minute)
				if n := r.depth(sharedDLQ); n != 1 {
					t.Errorf("%d dead letters, want 1", n)
				}
			})
		}
	}
}

// The policy of shop.orders has no limit, so it destroys no non-persistent message.
func TestSeveralTopicsKeepNonPersistentOverflow(t *testing.T) {
	for _, topics := range []string{"shop.orders", "shop.clicks,shop.orders", "shop.>"} {
		simulate(t, topics, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Pattern: "shop.>", Policy: policyWith(func(p *policy.Policy) { p.Overflow, p.QueueMessages = policy.OverflowDropOldest, 2 })},
					{Pattern: "shop.orders", Policy: policy.Default()},
				}
			})
			a := r.connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed(topics), DurableName: "s", Prefetch: 1})
			r.connect("").sendVolatile(topicNamed("shop.orders"), "1", "2", "3", "4", "5", "6")
			advance(time.Minute)
			pending, _ := a.c.Backlogs()
			if kept := pending[[2]string{"a", "s"}] + r.depth(sharedDLQ); kept != 6 {
				t.Errorf("%d of 6 messages are pending or dead-lettered", kept)
			}
		})
	}
}

// The policy of shop.orders redelivers without a limit, so a failure destroys nothing.
func TestSeveralTopicsKeepUnlimitedRedelivery(t *testing.T) {
	for _, topics := range []string{"shop.orders", "shop.clicks,shop.orders", "shop.>"} {
		simulate(t, topics, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.DropExceeded = "line 1"
				c.Policies.Redelivery = []policy.Redelivery{{Pattern: "shop.>", Max: 0}, {Pattern: "shop.orders", Max: -1}}
			})
			a := r.connect("a")
			s := a.subscribe(broker.Spec{Destination: topicNamed(topics), DurableName: "s"})
			r.connect("").send(persistent(topicNamed("shop.orders"), "1"), nil)
			d := a.expect("1")[0]
			settle(t, s, d, d, broker.Outcome{Result: broker.Rejected}, nil)
			advance(time.Minute)
			pending, _ := a.c.Backlogs()
			if kept := pending[[2]string{"a", "s"}] + r.depth(sharedDLQ); kept != 1 {
				t.Error("the message was destroyed")
			}
		})
	}
}

// Both policies discard their overflow, and the topic has the lower limit.
func TestStricterTopicAgreesToDiscard(t *testing.T) {
	bounded := func(n int64) policy.Policy {
		return policyWith(func(p *policy.Policy) {
			p.Overflow, p.QueueMessages, p.DeadLetter.Kind = policy.OverflowDropOldest, n, policy.DeadLetterDiscard
		})
	}
	for _, topic := range []string{"prices.other", "prices.fx"} {
		simulate(t, topic, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Kind: message.Topic, Pattern: "prices.>", Policy: bounded(10)},
					{Kind: message.Topic, Pattern: "prices.fx", Policy: bounded(2)},
				}
			})
			a := r.connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed("prices.>"), DurableName: "s"})
			a.c.Close()
			r.connect("").sends(topicNamed(topic), 1, 200)
			advance(time.Minute)
			if n := r.depth(sharedDLQ); n != 0 {
				t.Errorf("%d dead letters, although both policies discard them", n)
			}
		})
	}
}

// Without a redelivery delay, both policies discard a rejected message at once.
func TestDropAllCoversSeveralTopics(t *testing.T) {
	simulate(t, "rejected", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Drop.All = true
			c.Policies.Entries = []policy.Entry{{Kind: message.Topic, Pattern: "prices.fx", Policy: policyWith(func(p *policy.Policy) { p.MaxRedeliveries = 1 })}}
		})
		a := r.connect("a")
		s := a.subscribe(broker.Spec{Destination: topicNamed("prices.>"), DurableName: "s"})
		r.connect("").send(persistent(topicNamed("prices.fx"), "1"), nil)
		d := a.expect("1")[0]
		settle(t, s, d, d, broker.Outcome{Result: broker.Poisoned}, nil)
		advance(time.Minute)
		if n := r.depth(sharedDLQ); n != 0 {
			t.Errorf("%d dead letters despite dropAll", n)
		}
	})
}

// The wildcard's policy keeps its overflow in a queue, and the topic's policy has no limit.
func TestTwoKeepingPoliciesKeep(t *testing.T) {
	for name, topics := range map[string][2]string{
		"own topic": {"shop.orders", "shop.orders"}, "other topic": {"shop.>", "shop.clicks"}, "both": {"shop.>", "shop.orders"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Kind: message.Topic, Pattern: "shop.>", Policy: policyWith(func(p *policy.Policy) { p.Overflow, p.QueueMessages = policy.OverflowDropOldest, 2 })},
					{Kind: message.Topic, Pattern: "shop.orders", Policy: policyWith(func(p *policy.Policy) {
						p.DeadLetter.Kind, p.DeadLetter.TopicForTopics = policy.DeadLetterIndividual, true
					})},
				}
			})
			a := r.connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed(topics[0]), DurableName: "s"})
			a.c.Close()
			r.connect("").sends(topicNamed(topics[1]), 1, 6)
			advance(time.Minute)
			pending, _ := r.connect("a").c.Backlogs()
			if kept := pending[[2]string{"a", "s"}] + r.depth(sharedDLQ) + r.depth(queueNamed("ActiveMQ.DLQ.Topic.shop.orders")); kept != 6 {
				t.Errorf("%d of 6 messages are pending or dead-lettered; bin: %+v", kept, r.b.InBin())
			}
		})
	}
}

// The subscription has one copy for both topics, and the policy of a.orders keeps it.
func TestMessageOfTwoTopicsIsKeptByEither(t *testing.T) {
	for _, to := range []string{"a.orders,a.cpu", "a.cpu,a.orders", "a.in"} {
		simulate(t, to, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Kind: message.Topic, Pattern: "a.>", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard })},
					{Kind: message.Topic, Pattern: "a.orders", Policy: policy.Default()},
				}
				c.Virtual.Composites = []policy.Composite{{Destination: topicNamed("a.in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("a.cpu")}, {Destination: topicNamed("a.orders")}}}}
			})
			spec := broker.Spec{Destination: topicNamed("a.>"), DurableName: "s"}
			a := r.connect("a")
			a.subscribe(spec)
			a.c.Close()
			r.connect("").sends(topicNamed(to), 1, 1)
			r.reject(spec, "a")
			advance(time.Minute)
			if n := r.depth(sharedDLQ); n != 1 {
				t.Errorf("%d dead letters and %d bin entries", n, len(r.b.InBin()))
			}
		})
	}
}

// A message without a record has reached the subscription through a.orders. A reload then removes the rule.
func TestMessageOfAnUnknownTopicIsKept(t *testing.T) {
	simulate(t, "reload", func(t *testing.T) {
		ps := policy.Set{
			Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard })},
			Entries: []policy.Entry{{Kind: message.Topic, Pattern: "a.orders", Policy: policy.Default()}},
		}
		r := newRig(t, func(c *Config) {
			c.Policies = ps
			c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("a.orders")}}}}
		})
		spec := broker.Spec{Destination: topicNamed("a.>"), DurableName: "s"}
		a := r.connect("a")
		s := a.subscribe(spec)
		a.sends(queueNamed("in"), 1, 1)
		r.storeWithoutRecord(s, persistent(queueNamed("in"), "2"))
		r.makeDeadLetters(spec, "a", 1)
		if err := r.b.Reload(Rules{Policies: ps}); err != nil {
			t.Fatal(err)
		}
		r.reject(spec, "a")
		advance(time.Minute)
		if n := r.depth(sharedDLQ); n != 2 {
			t.Errorf("%d dead letters and %d bin entries, want 2 dead letters", n, len(r.b.InBin()))
		}
		r.retry(dlq, 2)
		a = r.connect("a")
		a.subscribe(spec)
		if m := a.expect("1", "2")[1].Message; m.Destination != queueNamed("in") || !m.Original.IsZero() || len(m.Properties) > 0 {
			t.Errorf("the retry has changed the message: %+v", m)
		}
	})
}

func TestRetriedMessageOfTwoTopicsIsKept(t *testing.T) {
	for _, to := range []string{"a.orders,a.cpu", "a.cpu,a.orders", "a.in"} {
		simulate(t, to, func(t *testing.T) {
			rules := []policy.Composite{{Destination: topicNamed("a.in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("a.cpu")}, {Destination: topicNamed("a.orders")}}}}
			r, _, spec := failInWildcardSubscription(t, policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterDiscard }), rules, to)
			r.makeDeadLetters(spec, "a", 1)
			r.retry(dlq, 1)
			r.reject(spec, "a")
			advance(time.Minute)
			if n := r.depth(sharedDLQ); n != 1 {
				t.Errorf("%d dead letters and %d bin entries after the second failure, want 1 dead letter", n, len(r.b.InBin()))
			}
		})
	}
}

func TestLongestKeepingTopicWins(t *testing.T) {
	for name, other := range map[string]policy.Policy{
		"expiration": policyWith(func(p *policy.Policy) { p.DeadLetter.Expiration = time.Second }),
		"topic": policyWith(func(p *policy.Policy) {
			p.DeadLetter.Kind, p.DeadLetter.TopicForTopics = policy.DeadLetterIndividual, true
		}),
	} {
		for _, to := range []string{"a.orders,a.cpu", "a.cpu,a.orders"} {
			simulate(t, name+" "+to, func(t *testing.T) {
				r, _, spec := failInWildcardSubscription(t, other, nil, to)
				r.reject(spec, "a")
				advance(5 * time.Minute)
				if n := r.depth(sharedDLQ); n != 1 {
					t.Errorf("%d dead letters and %d bin entries, want 1 dead letter", n, len(r.b.InBin()))
				}
			})
		}
	}
}

// failInWildcardSubscription sends one message to a durable subscription to a.>. The policy of a.orders keeps
// its dead letters without a limit, and other applies to all other topics.
func failInWildcardSubscription(t *testing.T, other policy.Policy, rules []policy.Composite, to string) (*rig, policy.Set, broker.Spec) {
	ps := policy.Set{Entries: []policy.Entry{
		{Kind: message.Topic, Pattern: "a.>", Policy: other},
		{Kind: message.Topic, Pattern: "a.orders", Policy: policy.Default()},
	}}
	r := newRig(t, func(c *Config) {
		withBin(c)
		c.Policies, c.Virtual.Composites = ps, rules
	})
	spec := broker.Spec{Destination: topicNamed("a.>"), DurableName: "s"}
	a := r.connect("a")
	a.subscribe(spec)
	a.c.Close()
	r.connect("").sends(topicNamed(to), 1, 1)
	return r, ps, spec
}

// A sender without the permission for a subscription's topics names them in a dead letter.
func TestRetryIgnoresForgedTopicsOfASubscription(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p, root := c.Access().Permissions, []string{"root"}
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: ">", Read: root, Write: root, Admin: root})
		})
		root, sender := r.login("root"), r.login("wa")
		root.subscribe(broker.Spec{Destination: topicNamed("*.a"), DurableName: "s"})
		for _, topics := range []string{"*.a", "t.b"} {
			m := persistent(queueNamed("t.failed"), topics).With(propCause, "").With(propSubscription, "root:s").With(propTopic, topics)
			m.Original = queueNamed("t.q")
			sender.send(m, nil)
		}
		r.retry("t.failed", 0)
		root.nothing(r)
	})
}
