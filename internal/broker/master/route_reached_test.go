package master

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

func forwardingTopic(from, to string) policy.Virtual {
	return policy.Virtual{Composites: []policy.Composite{{Destination: topicNamed(from), ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed(to)}}}}}
}

// expectAt checks the next delivery, which must have no visible record.
func (o *client) expectAt(t *testing.T, d message.Destination) {
	t.Helper()
	got := o.expect("1")[0]
	if v, visible := got.Message.Property(message.ReachedProperty); visible || got.Destination != d {
		t.Errorf("delivered at %s with the record %v, want %s and no record", got.Destination, v, d)
	}
}

func TestBacklogKeepsItsTopics(t *testing.T) {
	for change, c := range map[string]struct {
		before, after policy.Virtual
		sent, want    string
	}{
		"retarget": {forwardingTopic("in", "t.a"), forwardingTopic("in", "t.b"), "in", "t.a"},
		"shrink":   {forwardingTopic("in", "t.a,t.b"), forwardingTopic("in", "t.b"), "in", "t.a,t.b"},
		"add":      {policy.Virtual{}, forwardingTopic("t.a", "t.b"), "t.a", "t.a"},
		"list":     {policy.Virtual{}, forwardingTopic("t.a", "t.b"), "t.a,t.c,u", "t.a,t.c"},
		"remove":   {forwardingTopic("t.a", "t.b"), policy.Virtual{}, "t.a", "t.b"},
	} {
		for _, name := range []string{"s", bridgePrefix + "s"} {
			for _, way := range []string{"stored", "volatile", "failover", "scheduled", "recovered", "retried", "backfill"} {
				simulate(t, change+" "+name+" "+way, func(t *testing.T) {
					r := newRig(t, func(cfg *Config) { cfg.Virtual = c.before })
					spec := broker.Spec{Destination: topicNamed("t.>"), DurableName: name}
					a := r.connect("a")
					a.subscribe(spec)
					a.c.Close()
					m := persistent(topicNamed(c.sent), "1").With(message.ReachedProperty, "t.forged")
					switch m.Persistent = way != "volatile"; way {
					case "scheduled":
						r.connect("").send(m.With(propDelay, int64(1000)), nil)
						advance(time.Minute)
					case "recovered":
						r.recoverBranch(func(a *client, tx broker.Tx) { a.send(m, tx) }).mustCommit()
					default:
						r.connect("").send(m, nil)
					}
					r.reload(Rules{Virtual: c.after})
					switch way {
					case "failover":
						r.failover()
					case "retried":
						r.reject(spec, "a")
						if n, err := r.b.Retry(t.Context(), sharedDLQ.Name); n != 1 {
							t.Fatalf("retried %d messages: %v", n, err)
						}
					case "backfill":
						spec.DurableName, spec.Backfill = name+"2", true
					}
					want := c.want
					if name == "s" {
						want, _, _ = strings.Cut(want, ",")
					}
					a = r.connect("a")
					a.subscribe(spec)
					a.expectAt(t, topicNamed(want))
				})
			}
		}
	}
}

func TestForwardedDeadLetterKeepsItsTopic(t *testing.T) {
	simulate(t, "reload", func(t *testing.T) {
		v := forwardingTopic("", "t.a")
		v.Composites[0].Destination = sharedDLQ
		r := newRig(t, func(c *Config) { c.Virtual = v })
		a, spec := r.connect("a"), broker.Spec{Destination: topicNamed("t.>"), DurableName: "s"}
		a.subscribe(spec).Close(nil)
		a.send(persistent(queueNamed("q"), "1"), nil)
		r.reject(broker.Spec{Destination: queueNamed("q")}, "b")
		r.reload(Rules{})
		a.subscribe(spec)
		a.expectAt(t, topicNamed("t.a"))
	})
}

// storeWithoutRecord stores m in a durable subscription without the topics that it has reached, and starts a new master.
func (r *rig) storeWithoutRecord(sub *subscription, m *message.Message) {
	box := sub.storedMailbox()
	var b store.Batch
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id}}, Header: m.AppendHeader(nil), Body: m.Body})
	stored := make(chan error, 1)
	box.shard.master.propose(&b, func(_ store.Result, err error) { stored <- err })
	if err := await(r.t, stored); err != nil {
		r.t.Fatal(err)
	}
	r.failover()
}

func TestRulesDecideWithoutARecord(t *testing.T) {
	simulate(t, "forged", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("t.a", "t.b") })
		spec := broker.Spec{Destination: topicNamed("t.>"), DurableName: "s"}
		r.storeWithoutRecord(r.connect("a").subscribe(spec), persistent(topicNamed("t.a"), "1").With(message.ReachedProperty, "t.forged"))
		a := r.connect("a")
		a.subscribe(spec)
		a.expectAt(t, topicNamed("t.b"))
	})
}

func TestRecoveredSendKeepsItsTopics(t *testing.T) {
	wide := "t.a"
	for i := range 200 {
		wide += fmt.Sprintf(",x.%0200d", i)
	}
	simulate(t, "no durable subscription", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("in", wide) })
		a := r.recoverBranch(func(a *client, tx broker.Tx) { a.send(persistent(topicNamed("in"), "1"), tx) })
		r.reload(Rules{Virtual: forwardingTopic("in", "t.b")})
		a.subscribe(broker.Spec{Destination: topicNamed("t.>")})
		a.mustCommit()
		a.expectAt(t, topicNamed("t.a"))
	})
}

func TestDollarTopicIsDeliveredLast(t *testing.T) {
	for _, sent := range []string{"in", "$a.b"} {
		simulate(t, sent, func(t *testing.T) {
			a := newRig(t, func(c *Config) { c.Virtual = forwardingTopic(sent, "$a.b,t.b") }).connect("a")
			a.subscribe(broker.Spec{Destination: topicNamed("*.b"), DurableName: "s"})
			a.send(persistent(topicNamed(sent), "1"), nil)
			a.expectAt(t, topicNamed("t.b"))
		})
	}
}

func TestReplayKeepsItsTopics(t *testing.T) {
	for _, retain := range []bool{false, true} {
		for _, before := range []string{"t.a", "t.a,t.b"} {
			simulate(t, fmt.Sprint(before, retain), func(t *testing.T) {
				ps := policy.Set{Default: &policy.Entry{Policy: policy.Default()}}
				if !retain {
					ps.Default.Policy.Recovery = policy.RecoverLast
				}
				r := newRig(t, func(c *Config) { c.Virtual, c.Policies = forwardingTopic("t.a", before), ps })
				a := r.connect("a")
				a.send(persistent(topicNamed("t.a"), "1").With(broker.PropRetain, retain), nil)
				r.reload(Rules{Virtual: forwardingTopic("t.a", "t.a,t.c"), Policies: ps})
				a.subscribe(broker.Spec{Destination: topicNamed("t.a,t.b,t.c"), DurableName: bridgePrefix + "s", Retroactive: true})
				a.expectAt(t, topicNamed(before))
			})
		}
	}
}

func TestWideFanOutIsRecordedOnlyForWildcards(t *testing.T) {
	wide := "t.a,t.b"
	for i := range 200 {
		wide += fmt.Sprintf(",t.x.%0200d", i)
	}
	for name, c := range map[string]struct{ name, topic, after, backfill, want string }{
		"pattern":            {"s", "t.>", "t.c", "", "t.a"},
		"widened backfill":   {"s", "t.b", "t.c," + wide, "t.>", "t.b"},
		"bridge":             {bridgePrefix + "s", "t.*", "t.c", "", "t.a,t.b"},
		"backfill":           {"s", "t.b", "t.c", "t.>", "t.b"},
		"unchanged backfill": {"s", "t.>", wide, "*.b", "t.b"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("in", wide) })
			a, spec := r.connect("a"), broker.Spec{Destination: topicNamed(c.topic), DurableName: c.name}
			box := a.subscribe(spec).storedMailbox()
			a.c.Close()
			a = r.connect("a")
			a.send(persistent(topicNamed("in"), "1"), nil)
			if q, _ := box.shard.master.cfg.Store.Queue(box.id); q.Bytes > 300 && !box.wildcard {
				t.Errorf("the copy has %d bytes", q.Bytes)
			}
			r.reload(Rules{Virtual: forwardingTopic("in", c.after)})
			if c.backfill != "" {
				spec = broker.Spec{Destination: topicNamed(c.backfill), DurableName: "new", Backfill: true}
			}
			a.subscribe(spec)
			a.expectAt(t, topicNamed(c.want))
		})
	}
}

func TestImportKeepsItsTopic(t *testing.T) {
	for property, want := range map[string]string{"t.forged": "t.a", message.ReachedUnknown: "t.b"} {
		simulate(t, want, func(t *testing.T) {
			a := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("t.a", "t.b") }).connect("a")
			sub := a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: "s"})
			if err := a.c.SendTo(sub, persistent(topicNamed("t.a"), "1").With(message.ReachedProperty, property), 0, nil, func(error) {}); err != nil {
				t.Fatal(err)
			}
			a.expectAt(t, topicNamed(want))
		})
	}
}

func TestListThatABridgeDeclinesIsDeadLettered(t *testing.T) {
	simulate(t, "list", func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.connect("a"), r.connect("b")
		sub := a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: bridgePrefix + "s"})
		b.subscribe(broker.Spec{Destination: sharedDLQ})
		a.send(persistent(topicNamed("t.a,t.b"), "1"), nil)
		sub.Decline(a.expect("1")[0], "too long")
		b.expect("1")
	})
}

func TestBridgeReplaysAllForwardedTopics(t *testing.T) {
	simulate(t, "buffer", func(t *testing.T) {
		ps := policy.Set{Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.Recovery = policy.RecoverLast })}}
		a := newRig(t, func(c *Config) { c.Virtual, c.Policies = forwardingTopic("in", "t.a,t.b"), ps }).connect("a")
		a.send(persistent(topicNamed("in"), "1"), nil)
		a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: bridgePrefix + "s", Retroactive: true})
		a.expectAt(t, topicNamed("t.a,t.b"))
	})
}

func TestBridgeReplaysAllListedTopics(t *testing.T) {
	for _, retain := range []bool{false, true} {
		for _, sent := range []string{"t.a,t.b", "x,t.a,t.b,queue://q", "x,in"} {
			for _, subscribed := range []string{"t.>", "t.a,t.b"} {
				simulate(t, fmt.Sprint(sent, retain, subscribed), func(t *testing.T) {
					ps := policy.Set{Default: &policy.Entry{Policy: policy.Default()}}
					if !retain {
						ps.Default.Policy.Recovery = policy.RecoverLast
					}
					a := newRig(t, func(c *Config) { c.Virtual, c.Policies = forwardingTopic("in", "t.a,t.b"), ps }).connect("a")
					a.send(persistent(topicNamed(sent), "1").With(broker.PropRetain, retain), nil)
					a.subscribe(broker.Spec{Destination: topicNamed(subscribed), DurableName: bridgePrefix + "s", Retroactive: true})
					a.expectAt(t, topicNamed("t.a,t.b"))
				})
			}
		}
	}
}

func TestBridgeReplayOmitsAClearedTopic(t *testing.T) {
	simulate(t, "retained", func(t *testing.T) {
		a := newRig(t, func(*Config) {}).connect("a")
		a.send(persistent(topicNamed("t.a,t.b,t.c"), "1").With(broker.PropRetain, true), nil)
		a.send(persistent(topicNamed("t.b"), "").With(broker.PropRetain, true), nil)
		a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: bridgePrefix + "s", Retroactive: true})
		a.expectAt(t, topicNamed("t.a,t.c"))
	})
}

func TestBackfillDoesNotTrustTheSentTopic(t *testing.T) {
	simulate(t, "removed rule", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p, root := c.Access().Permissions, []string{"root"}
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "hidden.>", Read: root, Admin: root})
		})
		r.storeWithoutRecord(r.login("root").subscribe(broker.Spec{Destination: topicNamed("hidden.>"), DurableName: "s"}), persistent(topicNamed("t.in"), "secret"))
		a := r.login("rwa")
		a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: "s", Backfill: true})
		a.send(persistent(topicNamed("t.in"), "own"), nil)
		a.expect("own")
	})
}

func TestBackfillCollectsTheTopicsOfAWideFanOut(t *testing.T) {
	wide := "t.a,t.b"
	for i := range 400 { // too long for one header
		wide += fmt.Sprintf(",x.%0900d", i)
	}
	simulate(t, "transaction", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("in", wide) })
		for _, topic := range []string{"t.a", "t.b", "t.c", "*.a"} {
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: topic, Topic: topic}))
		}
		a := r.connect("a")
		tx, err := a.c.Begin()
		r.must(err)
		for i, topic := range []string{"in", "t.c", "in"} {
			m := persistent(topicNamed(topic), "1")
			m.ID = fmt.Sprint("ID:", i)
			a.send(m, tx)
		}
		r.must(wait(t, tx.Commit))
		r.reload(Rules{Virtual: forwardingTopic("in", "t.a,t.c")})
		a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: bridgePrefix + "s", Backfill: true})
		for _, want := range []string{"t.a,t.b", "t.a,t.b", "t.c"} {
			a.expectAt(t, topicNamed(want))
		}
	})
}

func TestBackfillCollectsTheTopicsOfEarlierBackfills(t *testing.T) {
	wide := "t.a,t.b"
	for i := range 200 {
		wide += fmt.Sprintf(",x.%0200d", i)
	}
	for _, earlier := range []string{"t.a", "*.a"} {
		simulate(t, earlier, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("in", wide) })
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "t.b"}))
			a := r.connect("a")
			sub := a.subscribe(broker.Spec{Destination: topicNamed("t.a"), DurableName: "s"})
			a.send(persistent(topicNamed("in"), "1"), nil)
			r.connect("b").subscribe(broker.Spec{Destination: topicNamed(earlier), DurableName: "s", Backfill: true})
			id := a.expect("1")[0].ID
			r.must(wait(t, func(done func(error)) { sub.Settle(id, id, broker.Outcome{}, nil, done) }))
			a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: bridgePrefix + "s", Backfill: true})
			a.expectAt(t, topicNamed("t.a,t.b"))
			a.send(persistent(topicNamed("t.c"), "2"), nil)
			a.expect("2")
		})
	}
}
