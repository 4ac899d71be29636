package master

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestMoveBetweenDeadLetterQueuesKeepsTheOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Pattern: "orders", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Queue = "failed" })}}
		})
		r.connect("").sends(queueNamed("orders"), 1, 1)
		r.reject(broker.Spec{Destination: queueNamed("orders")}, "")
		_, err := r.b.Move(t.Context(), "failed", Selection{}, sharedDLQ)
		r.must(err)
		r.retry(dlq, 1)
		r.wantBodies("orders", "1")
	})
}

// An operator renames the dead letter queue, and moves the old dead letters to the new one.
func TestMoveFromFormerDeadLetterQueue(t *testing.T) {
	for name, spec := range map[string]broker.Spec{
		"queue":   {Destination: queueNamed("orders")},
		"durable": {Destination: topicNamed("orders"), DurableName: "s"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			a := r.connect("a")
			a.subscribe(spec)
			a.c.Close()
			r.connect("").sends(spec.Destination, 1, 1)
			r.makeDeadLetters(spec, "a", 1)
			r.reload(Rules{Policies: policy.Set{Default: &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Queue = "failed" })}}})
			_, err := r.b.Move(t.Context(), dlq, Selection{}, queueNamed("failed"))
			r.must(err)
			c, err := r.b.SendBack(t.Context(), "failed", Selection{})
			r.must(err)
			r.quiet()
			a = r.connect("a")
			a.subscribe(spec)
			advance(time.Second)
			if len(a.got) != 1 {
				t.Errorf("the retry (%+v) has not reached the consumer; the former queue has %d messages, and the new one %d", c, r.depth(sharedDLQ), r.depth(queueNamed("failed")))
			}
		})
	}
}

// A dead letter that fails again where the broker has put it must keep its first origin.
func TestSecondFailureKeepsOrigin(t *testing.T) {
	individual := deadLetters(func(p *policy.DeadLetter) { p.Kind = policy.DeadLetterIndividual })
	orders, sub := broker.Spec{Destination: queueNamed("orders")}, broker.Spec{Destination: topicNamed("a,b"), DurableName: "s"}
	for name, c := range map[string]struct {
		config func(*Config)
		spec   broker.Spec
		first  string
		second string
	}{
		"control": {spec: orders, first: "ActiveMQ.DLQ.Queue.orders", second: dlq, config: func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Kind: message.Queue, Pattern: "orders", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterIndividual })}}
		}},
		"forwarded": {spec: orders, first: "failed", second: "ActiveMQ.DLQ.Queue.failed", config: func(c *Config) {
			individual(c)
			c.Virtual = forwardOnly(queueNamed("ActiveMQ.DLQ.Queue.>"), queueNamed("failed"))
		}},
		"fallback": {spec: broker.Spec{Destination: sub.Destination, DurableName: "s,1"}, first: dlq, second: "ActiveMQ.DLQ.Queue." + dlq,
			config: deadLetters(func(p *policy.DeadLetter) { p.Kind, p.PerDurable = policy.DeadLetterIndividual, true })},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, c.config)
			a := r.connect("a")
			a.subscribe(c.spec)
			a.c.Close()
			parts, err := c.spec.Destination.Split()
			r.must(err)
			r.connect("").sends(parts[0], 1, 1)
			r.reject(c.spec, "a")
			advance(time.Second)
			r.reject(broker.Spec{Destination: queueNamed(c.first)}, "handler")
			advance(time.Minute)
			r.retryAll(t, c.second, c.first)
			a = r.connect("a")
			a.subscribe(c.spec)
			advance(time.Second)
			if len(a.got) != 1 {
				t.Errorf("the retries have not reached the consumer; %s has %d messages, and %s has %d", c.first, r.depth(queueNamed(c.first)), c.second, r.depth(queueNamed(c.second)))
			}
		})
	}
}

// An operator replays a dead letter by a move, and later moves one of its copies back to the dead letter queue.
func TestMovedCopyReturnsToItsQueue(t *testing.T) {
	simulate(t, "composite", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("billing")}, {Destination: queueNamed("shipping")}}}}
		})
		r.connect("").sends(queueNamed("old"), 1, 1)
		r.makeDeadLetters(broker.Spec{Destination: queueNamed("old")}, "a", 1)
		_, err := r.b.Move(t.Context(), dlq, Selection{}, queueNamed("in"))
		r.must(err)
		_, err = r.b.Move(t.Context(), "billing", Selection{}, sharedDLQ)
		r.must(err)
		r.retry(dlq, 1)
		r.quiet()
		if b, s := r.depth(queueNamed("billing")), r.depth(queueNamed("shipping")); b != 1 || s != 1 {
			t.Errorf("billing has %d messages and shipping %d, want 1 each", b, s)
		}
	})
}

// An operator parks the dead letter of a durable subscription in another queue, and later moves it back.
func TestParkedDeadLetterCanBeRetried(t *testing.T) {
	simulate(t, "durable", func(t *testing.T) {
		r := newRig(t, nil)
		spec := broker.Spec{Destination: topicNamed("orders"), DurableName: "s"}
		a := r.connect("a")
		a.subscribe(spec)
		a.c.Close()
		r.connect("").sends(spec.Destination, 1, 1)
		r.makeDeadLetters(spec, "a", 1)
		_, err := r.b.Move(t.Context(), dlq, Selection{}, queueNamed("parked"))
		r.must(err)
		_, err = r.b.Move(t.Context(), "parked", Selection{}, sharedDLQ)
		r.must(err)
		c, err := r.b.SendBack(t.Context(), dlq, Selection{})
		if r.must(err); c.Done != 1 {
			t.Errorf("the retry returns the message neither to the subscription nor to the other queue: %+v", c)
		}
	})
}

// A rule gives a second queue a copy of each dead letter. The retry of a failed copy must not reach the first origin again.
func TestFailedCopyOfADeadLetterReturnsToItsQueue(t *testing.T) {
	const audit = "Consumer.audit.VirtualTopic.Mirror." + dlq
	for name, c := range map[string]struct {
		copies  string
		virtual func(*policy.Virtual)
	}{
		"composite": {"alerts", func(v *policy.Virtual) {
			v.Composites = []policy.Composite{{Destination: sharedDLQ, Forward: []policy.Forward{{Destination: queueNamed("alerts")}}}}
		}},
		"mirror": {audit, func(v *policy.Virtual) { v.Mirror = &policy.Mirror{Prefix: "VirtualTopic.Mirror."} }},
	} {
		simulate(t, name, func(t *testing.T) {
			r, orders := newRig(t, func(cfg *Config) { c.virtual(&cfg.Virtual) }), queueNamed("orders")
			r.must(r.b.Create(t.Context(), queueNamed(c.copies)))
			r.connect("").sends(orders, 1, 1)
			r.makeDeadLetters(broker.Spec{Destination: orders}, "a", 1)
			r.makeDeadLetters(broker.Spec{Destination: queueNamed(c.copies)}, "b", 1)
			r.retry(dlq, 2)
			if o, a := r.depth(orders), r.depth(queueNamed(c.copies)); o != 1 || a != 1 {
				t.Errorf("orders has %d messages and %s has %d, want 1 each", o, c.copies, a)
			}
		})
	}
}

// An operator brings the dead letter of a durable subscription to a dead letter queue in other ways than by one move.
func TestCopiedOrParkedDeadLetterCanBeRetried(t *testing.T) {
	const second = "ActiveMQ.DLQ.Queue.other"
	for _, name := range []string{"control", "copy", "parked twice"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Kind: message.Queue, Pattern: "other", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterIndividual })}}
			})
			spec := broker.Spec{Destination: topicNamed("orders"), DurableName: "s"}
			a := r.connect("a")
			a.subscribe(spec)
			a.c.Close()
			r.connect("").sends(spec.Destination, 1, 1)
			r.makeDeadLetters(spec, "a", 1)
			path := map[string][]string{"control": {dlq, second}, "parked twice": {dlq, "parked", "checked", second}}[name]
			for i := 1; i < len(path); i++ {
				_, err := r.b.Move(t.Context(), path[i-1], Selection{}, queueNamed(path[i]))
				r.must(err)
			}
			if path == nil {
				_, err := r.b.Copy(t.Context(), dlq, Selection{}, queueNamed(second))
				r.must(err)
			}
			c, err := r.b.SendBack(t.Context(), second, Selection{})
			if r.must(err); c.Done != 1 {
				t.Errorf("the retry returns the message nowhere: %+v", c)
			}
		})
	}
}

// The cause does not fit into the header. The dead letter must still return only to its subscription.
func TestShortenedDeadLetterKeepsItsSubscription(t *testing.T) {
	for name, size := range map[string][2]int{"short": {0, 10}, "long header": {store.MaxHeader - 500, 1000}} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			spec := broker.Spec{Destination: topicNamed("t"), DurableName: "s"}
			a, b := r.connect("a"), r.connect("b")
			s := a.subscribe(spec)
			b.subscribe(spec)
			r.connect("").send(persistent(spec.Destination, "1").With("pad", strings.Repeat("x", size[0])), nil)
			ack(t, b.expect("1")[0], false)
			d := a.expect("1")[0]
			settle(t, s, d, d, broker.Outcome{Result: broker.Poisoned, Cause: strings.Repeat("c", size[1])}, nil)
			r.quiet()
			r.retry(dlq, 1)
			a.expect("1")
			b.nothing(r)
		})
	}
}

// The dead letter queue only forwards to failed. A topic without durable subscriptions stores no second copy.
func TestOnlyStoredCopyKeepsOrigin(t *testing.T) {
	for name, change := range map[string]func(*policy.Virtual){
		"control": func(*policy.Virtual) {},
		"topic": func(v *policy.Virtual) {
			v.Composites[0].Forward = append(v.Composites[0].Forward, policy.Forward{Destination: topicNamed("alerts")})
		},
		"mirror": func(v *policy.Virtual) { v.Mirror = &policy.Mirror{Prefix: "VirtualTopic.Mirror."} },
	} {
		simulate(t, name, func(t *testing.T) {
			orders, failed := queueNamed("orders"), queueNamed("failed")
			r := newRig(t, func(c *Config) {
				c.Virtual = forwardOnly(sharedDLQ, failed)
				change(&c.Virtual)
			})
			r.connect("").sends(orders, 1, 1)
			r.reject(broker.Spec{Destination: orders}, "a")
			advance(time.Second)
			if r.depth(failed) != 1 || r.depth(sharedDLQ) != 0 {
				t.Fatalf("setup: %d and %d messages", r.depth(failed), r.depth(sharedDLQ))
			}
			r.reject(broker.Spec{Destination: failed}, "handler")
			advance(time.Minute)
			r.retryAll(t, dlq, "failed")
			if n := r.depth(orders); n != 1 {
				t.Errorf("orders has %d messages after all retries, and failed has %d", n, r.depth(failed))
			}
		})
	}
}

// A reload makes a consumer queue with wildcards forward all its messages. The retry must follow that rule.
func TestRetryToForwardingWildcardQueue(t *testing.T) {
	for _, name := range []string{"Consumer.A.VirtualTopic.orders", "Consumer.A.VirtualTopic.>"} {
		simulate(t, name, func(t *testing.T) {
			r, from, work := newRig(t, nil), queueNamed(name), queueNamed("work")
			a := r.connect("")
			a.subscribe(broker.Spec{Destination: from})
			a.c.Close()
			r.connect("").sends(topicNamed("VirtualTopic.orders"), 1, 1)
			r.makeDeadLetters(broker.Spec{Destination: from}, "a", 1)
			rules := forwardOnly(from, work)
			rules.Topics = []policy.VirtualTopic{{Name: "VirtualTopic.>", Prefix: "Consumer.*.", Original: true}}
			r.reload(Rules{Virtual: rules})
			r.connect("").sends(topicNamed("VirtualTopic.orders"), 2, 2)
			if r.quiet(); r.depth(work) != 1 || r.depth(from) != 0 {
				t.Fatalf("setup: %d and %d messages", r.depth(work), r.depth(from))
			}
			r.retry(dlq, 1)
			if n := r.depth(work); n != 2 {
				t.Errorf("work has %d messages, want 2; the queue that only forwards has %d", n, r.depth(from))
			}
		})
	}
}

// An operator moves dead letters to a queue in which the broker itself puts dead letters.
func TestMoveToEffectiveDeadLetterQueue(t *testing.T) {
	orders := queueNamed("orders")
	check := func(t *testing.T, r *rig, from, to string) {
		c, err := r.b.Move(t.Context(), from, Selection{}, queueNamed(to))
		if r.must(err); c.Done != 1 {
			t.Fatalf("setup: %+v", c)
		}
		r.retryAll(t, to, from)
		if n := r.depth(orders); n != 1 {
			t.Errorf("orders has %d messages after all retries, and %s has %d", n, to, r.depth(queueNamed(to)))
		}
	}
	simulate(t, "forwarded", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("").sends(orders, 1, 1)
		r.makeDeadLetters(broker.Spec{Destination: orders}, "a", 1)
		r.reload(Rules{Virtual: forwardOnly(sharedDLQ, queueNamed("failed"))})
		check(t, r, dlq, "failed")
	})
	simulate(t, "fallback", func(t *testing.T) {
		r := newRig(t, deadLetters(func(p *policy.DeadLetter) { p.Kind = policy.DeadLetterIndividual }))
		r.connect("").sends(orders, 1, 1)
		r.reject(broker.Spec{Destination: orders}, "a")
		advance(time.Second)
		check(t, r, "ActiveMQ.DLQ.Queue.orders", dlq)
	})
}

// A rule copies each individual dead letter to the shared queue, whose consumer rejects the copy.
func TestFailedCopyInSharedQueueIsNoDuplicate(t *testing.T) {
	simulate(t, "shared", func(t *testing.T) {
		orders := queueNamed("orders")
		r := newRig(t, func(c *Config) {
			deadLetters(func(p *policy.DeadLetter) { p.Kind = policy.DeadLetterIndividual })(c)
			c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("ActiveMQ.DLQ.Queue.>"), Forward: []policy.Forward{{Destination: sharedDLQ}}}}
		})
		r.connect("").sends(orders, 1, 1)
		r.makeDeadLetters(broker.Spec{Destination: orders}, "a", 1)
		r.reject(broker.Spec{Destination: sharedDLQ}, "monitor")
		advance(time.Second)
		r.retry("ActiveMQ.DLQ.Queue.orders", 1)
		r.retry("ActiveMQ.DLQ.Queue."+dlq, 1)
		if n := r.depth(orders); n != 1 {
			t.Errorf("orders has %d messages, want 1", n)
		}
	})
}

// A rule gives alerts a copy of each dead letter. An operator moves that copy to the dead letter queue.
func TestMovedCopyOfADeadLetterIsNoDuplicate(t *testing.T) {
	simulate(t, "composite", func(t *testing.T) {
		orders := queueNamed("orders")
		r := newRig(t, func(c *Config) {
			c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, Forward: []policy.Forward{{Destination: queueNamed("alerts")}}}}
		})
		r.connect("").sends(orders, 1, 1)
		r.makeDeadLetters(broker.Spec{Destination: orders}, "a", 1)
		_, err := r.b.Move(t.Context(), "alerts", Selection{}, sharedDLQ)
		r.must(err)
		r.retry(dlq, 2)
		if n := r.depth(orders); n != 1 {
			t.Errorf("orders has %d messages, want 1", n)
		}
	})
}

// The broker has put a dead letter into a forwarding target. Its origin is a queue that another policy names.
func TestRetryFromForwardingTargetToSecondTier(t *testing.T) {
	for _, name := range []string{"control", "forwarded"} {
		simulate(t, name, func(t *testing.T) {
			slow, in := queueNamed("slow"), dlq
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Pattern: "fast", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Queue = "slow" })}}
				if name == "forwarded" {
					in, c.Virtual = "failed", forwardOnly(sharedDLQ, queueNamed("failed"))
				}
			})
			r.connect("").sends(slow, 1, 1)
			r.reject(broker.Spec{Destination: slow}, "a")
			advance(time.Second)
			if r.depth(queueNamed(in)) != 1 {
				t.Fatal("setup")
			}
			r.retry(in, 1)
		})
	}
}

// An application has resent a dead letter with its properties. A move must keep the application's properties.
func TestMoveKeepsPropertiesAfterTheCause(t *testing.T) {
	simulate(t, "long", func(t *testing.T) {
		r, q, to := newRig(t, nil), queueNamed("q"), queueNamed("to")
		m := persistent(q, "1").With(propCause, "failed")
		m = m.With("stack", strings.Repeat("x", store.MaxHeader-len(m.AppendHeader(nil))-60)).With("order", "17")
		r.connect("").send(m, nil)
		c, err := r.b.Move(t.Context(), "q", Selection{}, to)
		if r.must(err); c.Done == 0 {
			return
		}
		got := r.take(to)
		if _, ok := got.Property("order"); !ok {
			t.Errorf("the move has left %d of 3 properties", len(got.Properties))
		}
	})
}

func TestRetryNamesAMissingOrigin(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r := newRig(t, nil)
		r.connect("").send(persistent(sharedDLQ, "1").With(propCause, "failed"), nil)
		var review Review
		c, err := r.b.SendBack(WithReview(t.Context(), &review), dlq, Selection{})
		if r.must(err); c.Left != 1 || !strings.Contains(review.Cause, "original destination is unknown") {
			t.Errorf("the retry reports %+v, because %s", c, review.Cause)
		}
	})
}
