package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/message"
)

func deadLetterTopics(p *Policy) {
	p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = DeadLetterIndividual, true
}

func TestCompositeDeadLetterDestinationForwards(t *testing.T) {
	q, all, red, alerts := queueNamed("q"), queueNamed("all"), queueNamed("red"), topicNamed("alerts")
	for to, policy := range map[message.Destination]func(*Policy){
		sharedDLQ:                          func(*Policy) {},
		topicNamed("ActiveMQ.DLQ.Queue.q"): deadLetterTopics,
	} {
		t.Run(to.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					withPolicy(policy)(c)
					c.Virtual.Composites = []Composite{{Destination: to, ForwardOnly: true, Forward: []Forward{
						{Destination: all}, {Destination: red, Selector: "color = 'red'"}, {Destination: alerts}, {Destination: q},
					}}}
				})
				a, watcher := r.connect(""), r.connect("")
				watcher.subscribe(Spec{Destination: alerts})
				old := persistent(q, "1").With("color", "red")
				old.Expiration = time.Now().Add(time.Second).UnixMilli()
				a.send(old, nil)
				advance(2 * time.Minute) // the expiry scan reads no bodies
				a.send(persistent(q, "2"), nil)
				a.subscribe(Spec{Destination: q})
				r.settleAs(a.expect("2")[0], Outcome{Result: Poisoned})
				r.wantBalance(q, 2, 0, counted{ReasonExpired: 1, ReasonRejected: 1})
				r.wantBalance(all, 2, 2, counted{})
				watcher.expect("1", "2")
				r.failover()
				r.wantBodies("all", "1", "2")
				r.wantBodies("red", "1")
				if n := r.depth(sharedDLQ); n != 0 {
					t.Errorf("the shared queue has %d messages", n)
				}
			})
		})
	}
}

func TestDeadLetterThatNoFilterSelectsStays(t *testing.T) {
	r, q := newRig(t, func(c *Config) {
		c.Virtual.Composites = []Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []Forward{{Destination: queueNamed("red"), Selector: "color = 'red'"}}}}
	}), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	a.subscribe(Spec{Destination: q})
	r.settleAs(a.expect("1")[0], Outcome{Result: Poisoned})
	r.wantBalance(sharedDLQ, 1, 1, counted{})
}

func TestDeadLetterThatNoSubscriberSelectsUsesTheBin(t *testing.T) {
	r, q := newRig(t, withPolicy(deadLetterTopics)), queueNamed("q")
	a := r.connect("")
	a.subscribe(Spec{Destination: topicNamed("ActiveMQ.DLQ.>"), Selector: "color = 'red'"})
	a.sends(q, 1, 1)
	a.subscribe(Spec{Destination: q})
	r.settleAs(a.expect("1")[0], Outcome{Result: Poisoned})
	r.wantBalance(q, 1, 0, counted{ReasonDeadLetterTopic: 1})
	r.wantInBin(1)
}

func TestExpiredDeadLettersDoNotMultiply(t *testing.T) {
	readers := []string{"Consumer.A.VirtualTopic.DLQ.>", "Consumer.B.VirtualTopic.DLQ.>"}
	for name, change := range map[string]func(*Config){
		"virtual topic": withPolicy(func(p *Policy) {
			deadLetterTopics(p)
			p.DeadLetter.QueuePrefix, p.DeadLetter.Expiration = "VirtualTopic.DLQ.", time.Minute
		}),
		"composite queue": func(c *Config) {
			withPolicy(func(p *Policy) { p.DeadLetter.Expiration = time.Minute })(c)
			c.Virtual.Composites = []Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []Forward{{Destination: queueNamed("a")}, {Destination: queueNamed("b")}}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, change), queueNamed("q")
				for _, reader := range readers {
					r.visit(reader, "")
				}
				a := r.connect("")
				a.sends(q, 1, 1)
				a.subscribe(Spec{Destination: q})
				r.settleAs(a.expect("1")[0], Outcome{Result: Poisoned})
				advance(6 * time.Minute)
				r.wantTotals(counted{ReasonRejected: 1, ReasonExpired: 2, ReasonExpiredDiscarded: 2})
			})
		})
	}
}

func TestIndividualDeadLetterQueueIsNamedAfterTheTopicOfTheMessage(t *testing.T) {
	for _, c := range []struct{ subscribed, sent, want string }{
		{"prices.>", "prices.eu", "ActiveMQ.DLQ.Topic.prices.eu"},
		{"a,b", "b", "ActiveMQ.DLQ.Topic.b"},
		{"a,b", "b,c", "ActiveMQ.DLQ.Topic.b"},
	} {
		t.Run(c.sent, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *Policy) { p.DeadLetter.Kind = DeadLetterIndividual }))
			a := r.connect("a")
			a.subscribe(Spec{Destination: topicNamed(c.subscribed), DurableName: "s"})
			a.sends(topicNamed(c.sent), 1, 1)
			r.settleAs(a.expect("1")[0], Outcome{Result: Poisoned})
			r.wantBalance(queueNamed(c.want), 1, 1, counted{})
		})
	}
}

func TestDeadLetterUsesTheBinAfterItsEntryWasDeleted(t *testing.T) {
	r, q := newRig(t, withPolicy(deadLetterTopics)), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 2)
	a.subscribe(Spec{Destination: q})
	for i, d := range a.expect("1", "2") {
		r.settleAs(d, Outcome{Result: Poisoned})
		r.wantBalance(q, 2, uint64(1-i), counted{ReasonDeadLetterTopic: uint64(1 + i)})
		r.wantInBin(1)
		r.must(r.b.Forget(t.Context(), r.b.InBin()[0].ID))
	}
}

// When a consumer rejects its copy of a forwarded dead letter, the copy is not forwarded again,
// because the other consumers already have their own copies.
func TestRejectedDeadLettersDoNotMultiply(t *testing.T) {
	one, other := "Consumer.A.VirtualTopic.DLQ.>", "Consumer.B.VirtualTopic.DLQ.>"
	for name, c := range map[string]struct {
		one, other string
		change     func(*Config)
	}{
		"virtual topic": {one, other, withPolicy(func(p *Policy) {
			deadLetterTopics(p)
			p.DeadLetter.QueuePrefix = "VirtualTopic.DLQ."
		})},
		"composite queue": {"a", "b", func(c *Config) {
			c.Virtual.Composites = []Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []Forward{{Destination: queueNamed("a")}, {Destination: queueNamed("b")}}}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, q := newRig(t, c.change), queueNamed("q")
				r.visit(c.one, "")
				r.visit(c.other, "")
				r.connect("").sends(q, 1, 1)
				r.reject(Spec{Destination: q}, "")
				r.reject(Spec{Destination: queueNamed(c.one), Prefetch: 1}, "")
				synctest.Wait()
				r.wantBodies(c.other, "1")
				r.wantBodies(c.one)
				r.wantBodies(sharedDLQ.Name, "1")
			})
		})
	}
}

// A move is not proposed behind the deletions of all its targets, so no log entry is without the message.
func TestMessageWhoseTargetsAreAllDeletedSurvives(t *testing.T) {
	q, both := queueNamed("q"), queueNamed("a,b")
	for _, leave := range []string{"dead letter", "move"} {
		simulate(t, leave, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Virtual.Composites = []Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []Forward{{Destination: both}}}}
			})
			for _, name := range []string{"a", "b", sharedDLQ.Name} {
				r.visit(name, "")
			}
			m := persistent(q, "1")
			if leave == "dead letter" {
				m.Expiration = r.b.current().now() + 1000
			}
			r.connect("").send(m, nil)
			resume := r.log.pause()
			for _, name := range []string{"a", "b"} {
				go func() { r.must(r.b.Delete(t.Context(), name)) }()
			}
			synctest.Wait()
			if leave == "move" {
				go func() {
					if c, err := r.b.Move(t.Context(), q.Name, Selection{}, both); c != (Change{Left: 1}) || err != nil {
						t.Errorf("moved %+v, %v", c, err)
					}
				}()
			}
			time.Sleep(2 * time.Minute)
			resume()
			time.Sleep(time.Minute)
			r.failover()
			if leave == "move" {
				r.wantBodies("q", "1")
			} else {
				r.wantBodies("a", "1")
				r.wantBodies("b", "1")
			}
		})
	}
}
