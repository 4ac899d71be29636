package master

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

func TestCausePattern(t *testing.T) {
	for cause, want := range map[string]string{
		"java.lang.Throwable: Message Expired. Expiration:1700000000000":                                   "java.lang.Throwable: Message Expired. Expiration:#",
		"no order 6f1c2a9e-abcd-4b1e-9c3d-0a1b2c3d4e5f for café A17":                                       "no order # for café #",
		"Delivery[7] exceeds redelivery policy limit:RedeliveryPolicy {maximumRedeliveries = 6}, cause:Up": "Delivery[#] exceeds redelivery policy limit:RedeliveryPolicy {…}, cause:Up",
		"HTTP 503 for order 400":                                 "HTTP 503 for order #",
		"HttpClientErrorException: 400 Bad Request after 500 ms": "HttpClientErrorException: 400 Bad Request after # ms",
		"status=429, postal code 12345, ORA-00942, ORD-00942":    "status=429, postal code #, ORA-00942, #",
		"RedeliveryPolicy {":                                     "RedeliveryPolicy {",
	} {
		if got := causePattern(cause); got != want {
			t.Errorf("%q becomes %q, want %q", cause, got, want)
		}
	}
}

// Each of these messages is in a group of its own, although some look the same when they are cut.
func TestDeadLetterGroupsAreDistinct(t *testing.T) {
	long := strings.Repeat("x", 2*maxGroupText)
	letter := func(kind message.Kind, name, subscription string, cause any) *message.Message {
		return &message.Message{Original: message.Destination{Kind: kind, Name: name},
			Properties: []message.Property{{Name: propCause, Value: cause}, {Name: propSubscription, Value: subscription}}}
	}
	all := []*message.Message{
		{}, letter(0, "", "", ""), letter(message.Queue, "a", "", "b"), letter(message.Queue, "ab", "", ""), letter(message.Topic, "a", "", "b"),
		letter(message.Topic, "a", "ann:all", "b"), letter(message.Queue, "a", "", long+"y"), letter(message.Queue, "a", "", long+"z"), letter(message.Queue, "a", "", true),
	}
	for i, m := range all {
		g := BySimilarCause.keyOf(m).newGroup(BySimilarCause, &Seen{Message: m})
		matches, err := groupMatcher("test", g.ID)
		if err != nil || len(g.Cause) > maxGroupText+len("…") {
			t.Fatalf("group %d has a cause of %d bytes: %v", i, len(g.Cause), err)
		}
		for j, other := range all {
			if matches(&queue.Entry{Value: other}) != (i == j) {
				t.Errorf("group %d matches message %d: %v", i, j, i != j)
			}
		}
	}
}

func FuzzDeadLetterGroup(f *testing.F) {
	f.Add("exact-00112233445566778899aabbccddeeff")
	f.Add("RedeliveryPolicy {a = 1} x-1")
	f.Fuzz(func(t *testing.T, text string) {
		if pattern := causePattern(text); strings.Contains(pattern, "0123456789") { // no status code is that long
			t.Errorf("%q becomes %q", text, pattern)
		}
		if by, _, err := parseGroupID("test", text); err == nil && !strings.HasPrefix(text, string(by)+"-") {
			t.Errorf("%q has the grouping %q", text, by)
		}
	})
}

func (r *rig) retry(queue string, want int) {
	r.t.Helper()
	back, err := r.b.SendBack(r.t.Context(), queue, Selection{})
	if err != nil || back.Done != want {
		r.t.Fatalf("%+v, want %d: %v", back, want, err)
	}
	r.quiet()
}

const dlq = "ActiveMQ.DLQ"

// makeDeadLetters rejects n messages and waits until they are in the dead letter queue.
func (r *rig) makeDeadLetters(spec broker.Spec, client string, n int) {
	r.t.Helper()
	before := r.depth(queueNamed(dlq))
	for range n {
		spec.Prefetch = 1
		r.reject(spec, client)
	}
	r.untilDepth(dlq, func(exists uint64) bool { return exists >= before+uint64(n) })
}

func TestRetry(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	a.sends(queueNamed("q"), 1, 2)
	a.sends(queueNamed("other"), 3, 3)
	r.makeDeadLetters(broker.Spec{Destination: queueNamed("q")}, "", 2)
	r.makeDeadLetters(broker.Spec{Destination: queueNamed("other")}, "", 1)
	a.send(persistent(queueNamed(dlq), "no dead letter"), nil)
	r.failover() // a retry needs only stored state
	r.retry(dlq, 3)
	b := r.connect("b")
	b.subscribe(broker.Spec{Destination: queueNamed("q")})
	for _, d := range b.expect("1", "2") {
		m := d.Message
		if d.Count != 0 || m.Destination != queueNamed("q") || !m.Original.IsZero() || len(m.Properties) > 0 {
			t.Fatalf("%q: count %d, %v from %v, %v", m.Body, d.Count, m.Destination, m.Original, m.Properties)
		}
		ack(t, d, false)
	}
	if m := r.take(queueNamed("other")); string(m.Body) != "3" {
		t.Fatalf("got %q", m.Body)
	}
	if n := r.depth(queueNamed(dlq)); n != 1 {
		t.Fatalf("%d are left, want 1", n)
	}
	r.retry(dlq, 0)
	_, err := r.b.SendBack(t.Context(), "nowhere", Selection{})
	wantKind(t, err, broker.KindInvalidDestination)
}

// A dead letter of a durable subscription is retried only to that subscription. It stays in the
// dead letter queue if the subscription was deleted.
func TestRetryOfADurableSubscription(t *testing.T) {
	r := newRig(t, nil)
	spec := broker.Spec{Destination: topicNamed("t"), DurableName: "s"}
	a, b, c := r.connect("a"), r.connect("b"), r.connect("c")
	b.subscribe(spec)
	a.subscribe(spec)
	c.send(persistent(topicNamed("t"), "1"), nil)
	a.expect("1")
	ack(t, b.expect("1")[0], false)
	a.c.Close()
	r.makeDeadLetters(spec, "a", 1)
	r.retry(dlq, 1)
	b.nothing(r)
	r.makeDeadLetters(spec, "a", 1)
	a = r.connect("a")
	if err := wait(t, func(done func(error)) { a.c.RemoveDurable("a", "s", done) }); err != nil {
		t.Fatal(err)
	}
	r.retry(dlq, 0)
	b.nothing(r)
}

// A retry skips the messages that a consumer holds, and ends although the retried messages are
// dead-lettered again.
func TestRetryBesideConsumers(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	const n = 300
	a.sends(queueNamed("q"), 1, n)
	rejecter := r.connect("killer")
	rejecter.subscribe(broker.Spec{Destination: queueNamed("q")})
	for range n {
		reject(await(t, rejecter.got), nil)
	}
	r.untilDepth(dlq, func(exists uint64) bool { return exists >= n })
	holder := r.connect("holder")
	holder.subscribe(broker.Spec{Destination: queueNamed(dlq), Prefetch: 10})
	var held []*broker.Delivery
	for range 10 {
		held = append(held, await(t, holder.got))
	}
	stop := make(chan struct{})
	ended := make(chan struct{})
	go func() { // rejects the retried messages
		defer close(ended)
		for {
			select {
			case d := <-rejecter.got:
				reject(d, nil)
			case <-stop:
				return
			}
		}
	}()
	back, err := r.b.SendBack(t.Context(), dlq, Selection{})
	if err != nil || back.Done < n-10 || back.Done > n {
		t.Fatalf("%+v: %v", back, err)
	}
	close(stop)
	await(t, ended)
	ack(t, held[0], false)
	r.until("the acknowledged message is removed", func() bool {
		r.quiet()
		return r.depth(queueNamed(dlq))+r.depth(queueNamed("q")) <= n-1
	})
	if all := r.depth(queueNamed(dlq)) + r.depth(queueNamed("q")); all != n-1 {
		t.Fatalf("%d are left, want %d", all, n-1)
	}
}

func TestRetryThatIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		a.sends(queueNamed("q"), 1, 3)
		r.makeDeadLetters(broker.Spec{Destination: queueNamed("q")}, "", 3)
		resume := r.log.pause()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		back, err := r.b.SendBack(ctx, dlq, Selection{})
		if back.Done != 0 || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "omits a running step") {
			t.Fatalf("%+v: %v", back, err)
		}
		resume()
		r.quiet()
		b := r.connect("")
		b.subscribe(broker.Spec{Destination: queueNamed("q")})
		b.subscribe(broker.Spec{Destination: queueNamed(dlq)})
		seen := map[string]bool{}
		for range 3 {
			seen[string(await(t, b.got).Message.Body)] = true
		}
		b.nothing(r)
		if len(seen) != 3 {
			t.Fatalf("got %v", fmt.Sprint(seen))
		}
	})
}

func TestInterruptedMoveCountsItsLastStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, to := newRig(t, nil), queueNamed("to")
		a := r.connect("a")
		a.sends(queueNamed("q"), 1, 2*bulkStepSize)
		r.must(a.c.Create(to))
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		time.AfterFunc(lastStepWait/2, r.log.pause())
		c, err := r.b.Move(ctx, "q", Selection{}, to)
		if r.quiet(); c.Done != bulkStepSize || r.depth(to) != bulkStepSize || !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "omits") {
			t.Errorf("%d messages have moved, and the result is %+v: %v", r.depth(to), c, err)
		}
	})
}

// A dead letter stays in its queue if no subscription would store it.
func TestRetryWithoutSubscription(t *testing.T) {
	r := newRig(t, nil)
	spec := broker.Spec{Destination: topicNamed("t"), DurableName: "s"}
	a, b := r.connect("a"), r.connect("b")
	a.subscribe(spec)
	a.c.Close()
	b.sends(topicNamed("t"), 1, 3)
	r.makeDeadLetters(spec, "a", 3)
	if err := wait(t, func(done func(error)) { b.c.RemoveDurable("a", "s", done) }); err != nil {
		t.Fatal(err)
	}
	b.sends(queueNamed("q"), 4, 4)
	r.makeDeadLetters(broker.Spec{Destination: queueNamed("q")}, "", 1)
	live, selective := r.connect("live"), r.connect("picky")
	live.subscribe(broker.Spec{Destination: topicNamed("t")})
	selective.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s", Selector: "JMSPriority = 9"})
	for _, want := range []Change{{Done: 1, Left: 3}, {Left: 3}} {
		if back, err := r.b.SendBack(t.Context(), dlq, Selection{}); err != nil || back != want {
			t.Fatalf("%+v, %v; want %+v", back, err, want)
		}
		r.quiet()
		if n := r.depth(queueNamed(dlq)); n != 3 {
			t.Fatalf("%d are left, want 3", n)
		}
	}
	live.nothing(r)
	c := r.connect("a")
	c.subscribe(spec)
	r.retry(dlq, 3)
	c.expect("1", "2", "3")
}

// A scheduled message that could not be routed has a list or a composite queue as its origin.
func TestRetryRoutesWhatNoQueueHasHeld(t *testing.T) {
	for _, to := range []string{"a,b", "both"} {
		simulate(t, to, func(t *testing.T) {
			allowed := false
			r := newRig(t, func(c *Config) {
				c.OperatorMaySend = func(string) bool { return allowed }
				c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("both"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("a")}, {Destination: queueNamed("b")}}}}
			})
			if _, err := r.b.Post(WithOperator(t.Context(), "user"), persistent(queueNamed(to), "1").With(propDelay, int64(1000))); err != nil {
				t.Fatal(err)
			}
			advance(time.Minute)
			r.retry(sharedDLQ.Name, 1)
			r.wantBodies("a", "1")
			r.wantBodies("b", "1")
		})
	}
}

// The retry of a scheduled message that was never routed makes all its copies. Later retries make one.
func TestRetryAppliesTheRulesOnce(t *testing.T) {
	for _, to := range []message.Destination{queueNamed("a"), topicNamed("t")} {
		simulate(t, to.Name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.OperatorMaySend = func(string) bool { return false }
				c.Virtual.Composites = []policy.Composite{
					{Destination: topicNamed("t"), Forward: []policy.Forward{{Destination: queueNamed("a")}}},
					{Destination: queueNamed("a"), Forward: []policy.Forward{{Destination: queueNamed("b")}}},
				}
			})
			if _, err := r.b.Post(WithOperator(t.Context(), "user"), persistent(to, "1").With(propDelay, int64(1000))); err != nil {
				t.Fatal(err)
			}
			advance(time.Minute)
			r.failover()
			r.retry(sharedDLQ.Name, 1)
			r.wantBodies("b", "1")
			a := r.connect("")
			s := a.subscribe(broker.Spec{Destination: queueNamed("a")})
			rejectDelivery(t, a.expect("1")[0])
			s.Close(nil)
			synctest.Wait()
			r.retry(sharedDLQ.Name, 1)
			r.wantBodies("a", "1")
			r.wantBodies("b", "1")
		})
	}
}

func TestRetryRetainsAnUnroutedMessage(t *testing.T) {
	for to, retaining := range map[message.Destination]string{topicNamed("t"): "t", topicNamed("in"): "out", queueNamed("in.topic"): "out"} {
		simulate(t, to.Name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.OperatorMaySend = func(string) bool { return false }
				withRetainingComposite(c)
				withRetainingQueue(c)
			})
			m := persistent(to, "1").With(propDelay, int64(1000)).With(broker.PropRetain, true)
			if _, err := r.b.Post(WithOperator(t.Context(), "user"), m); err != nil {
				t.Fatal(err)
			}
			advance(time.Minute)
			r.wantRetained(nil)
			live := r.connect("")
			live.subscribe(broker.Spec{Destination: topicNamed(retaining)})
			review := &Review{DryRun: true}
			if _, err := r.b.SendBack(WithReview(t.Context(), review), sharedDLQ.Name, Selection{}); review.Expected.Done != 1 {
				t.Errorf("a dry run expects %+v, want one retry: %v", review.Expected, err)
			}
			r.retry(sharedDLQ.Name, 1)
			if v, ok := live.expect("1")[0].Message.Property(broker.PropRetain); ok {
				t.Errorf("the delivery has the property %s=%v", broker.PropRetain, v)
			}
			live.wantSettled("")
			for range 2 {
				r.wantRetained(map[string]string{retaining: "1"})
				r.wantBodies(sharedDLQ.Name)
				r.failover()
			}
		})
	}
}

func TestMirrorSeesARetryThatIsOnlyRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.OperatorMaySend = func(string) bool { return false }
			c.Virtual.Mirror = &policy.Mirror{Prefix: "mirror.", Stage: 1}
			withRetainingQueue(c)
		})
		audit := r.connect("audit")
		audit.subscribe(broker.Spec{Destination: topicNamed("mirror.in.topic"), DurableName: "s"})
		m := persistent(queueNamed("in.topic"), "1").With(propDelay, int64(1000)).With(broker.PropRetain, true)
		_, err := r.b.Post(WithOperator(t.Context(), "user"), m)
		r.must(err)
		advance(time.Minute)
		r.retry(sharedDLQ.Name, 1)
		audit.expect("1")
	})
}

// A wildcard subscription cannot name the topic of a forwarded message after a reload has removed the
// rule. Its dead letter must not return to the other consumers.
func TestRetryOfAWildcardSubscriptionAfterAReload(t *testing.T) {
	for _, from := range []message.Destination{queueNamed("orders"), topicNamed("orders")} {
		simulate(t, from.String(), func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Virtual.Composites = []policy.Composite{{Destination: from, Forward: []policy.Forward{{Destination: topicNamed("audit.orders")}}}}
			})
			spec := broker.Spec{Destination: topicNamed("audit.>"), DurableName: "s"}
			audit, worker := r.connect("audit"), r.connect("")
			audit.subscribe(spec)
			audit.c.Close()
			worker.subscribe(broker.Spec{Destination: from})
			worker.sends(from, 1, 1)
			ack(t, worker.expect("1")[0], false)
			r.reload(Rules{})
			r.makeDeadLetters(spec, "audit", 1)
			back, err := r.b.SendBack(t.Context(), dlq, Selection{})
			worker.nothing(r)
			if back != (Change{Done: 1}) || err != nil {
				t.Errorf("%+v, %v", back, err)
			}
			audit = r.connect("audit")
			audit.subscribe(spec)
			audit.expect("1")
		})
	}
}

// A dead letter that has failed in its individual queue too returns to the place of its first failure.
func TestRetryThroughTwoDeadLetterQueues(t *testing.T) {
	for name, spec := range map[string]broker.Spec{
		"queue":        {Destination: queueNamed("orders")},
		"subscription": {Destination: topicNamed("orders"), DurableName: "d"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Kind: spec.Destination.Kind, Pattern: "orders", Policy: policyWith(func(p *policy.Policy) {
					p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.TopicPrefix = policy.DeadLetterIndividual, "DLQ.", "DLQ."
				})}}
			})
			first := r.connect("a")
			first.subscribe(spec)
			first.c.Close()
			other := r.connect("")
			other.subscribe(broker.Spec{Destination: topicNamed("orders")})
			other.sends(spec.Destination, 1, 1)
			if spec.DurableName != "" {
				other.expect("1")
			}
			r.reject(spec, "a")
			r.reject(broker.Spec{Destination: queueNamed("DLQ.orders")}, "")
			r.retry(dlq, 1)
			again := r.connect("a")
			again.subscribe(spec)
			again.expect("1")
			other.nothing(r)
		})
	}
}

func TestRetryOfActiveMQsDeadLetterWithoutACause(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, m := newRig(t, nil), persistent(queueNamed(dlq), "1").With(propExpiration, int64(0))
		m.Original = queueNamed("q")
		r.connect("").send(m, nil)
		r.retry(dlq, 1)
		if got := r.take(m.Original); len(got.Properties) > 0 || !got.Original.IsZero() {
			t.Errorf("the message keeps %v and its origin %v", got.Properties, got.Original)
		}
	})
}

func TestDeadLetterWithoutACauseKeepsItsOrigin(t *testing.T) {
	for _, how := range []string{"moved", "rejected"} {
		simulate(t, how, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Kind: message.Queue, Pattern: "q", Policy: policyWith(func(p *policy.Policy) {
					p.DeadLetter.Kind, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, "DLQ."
				})}}
			})
			m := persistent(queueNamed("DLQ.q"), "1").With(propExpiration, int64(0))
			m.Original = queueNamed("q")
			r.connect("").send(m, nil)
			if how == "rejected" {
				r.reject(broker.Spec{Destination: queueNamed("DLQ.q")}, "")
			} else if _, err := r.b.Move(t.Context(), "DLQ.q", Selection{}, queueNamed(dlq)); err != nil {
				t.Fatal(err)
			}
			r.retry(dlq, 1)
			r.take(queueNamed("q"))
		})
	}
}

// An application's own record of a message's topic survives the dead letter queue.
func TestRetryKeepsApplicationProperties(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, q := newRig(t, nil), queueNamed("q")
		r.connect("").send(persistent(q, "1").With("originalTopic", "orders"), nil)
		r.makeDeadLetters(broker.Spec{Destination: q}, "", 1)
		r.retry(dlq, 1)
		if v, _ := r.take(q).Property("originalTopic"); v != "orders" {
			t.Errorf("the property is %v, want orders", v)
		}
	})
}

// The sender's permission is checked for the queue "t.news", so the retry must not reach the topic of that name.
func TestForgedDeadLetterReachesNoSubscription(t *testing.T) {
	r := newRig(t, nil)
	r.connect("app").subscribe(broker.Spec{Destination: topicNamed("*.news"), DurableName: "sub", Pull: true})
	m := persistent(queueNamed("ActiveMQ.DLQ"), "forged").With(propCause, "x").With(propSubscription, "app:sub")
	for _, original := range []message.Destination{queueNamed("t.news"), topicNamed(",queue://t.news")} {
		forged := *m
		forged.Original = original
		r.connect("").send(&forged, nil)
	}
	r.must(errorOf(r.b.Retry(t.Context(), "ActiveMQ.DLQ")))
	r.wantBodies("ActiveMQ.DLQ", "forged", "forged")
}

func TestDeadLetterOfAJobFollowsTheRules(t *testing.T) {
	for to, want := range map[message.Destination]string{queueNamed("audit"): "audit", topicNamed("unread"): dlq} {
		simulate(t, to.Name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.OperatorMaySend = func(string) bool { return false }
				c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: to}}}}
			})
			_, err := r.b.Post(WithOperator(t.Context(), "user"), persistent(queueNamed("q"), "1").With(propDelay, int64(1000)))
			r.must(err)
			advance(time.Minute)
			r.wantBodies(want, "1")
		})
	}
}

// The wildcard in the name of the dead letter queue must not lead to the rules of other queues.
func TestRefusedJobStaysOutOfItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var guard atomic.Pointer[access.Guard]
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			guard.Store(c.Access())
			c.Access = guard.Load
			deadLetters(func(p *policy.DeadLetter) {
				p.Kind, p.QueuePrefix, p.QueueSuffix = policy.DeadLetterIndividual, "", ".DLQ"
			})(c)
			c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("t.a.in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("t.work")}}}}
		})
		r.login("rwa").send(persistent(queueNamed("t.a.>"), "refused").With(propDelay, int64(1000)), nil)
		r.login("root").send(persistent(queueNamed("t.work"), "allowed"), nil)
		guard.Store(guard.Load().WithoutPermissions())
		advance(time.Minute)
		r.wantBodies("t.work", "allowed")
	})
}

// The interceptor makes the messages of the queue persistent, so their failures are kept.
func TestRefusedJobHasForcedPersistence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.OperatorMaySend = func(string) bool { return false }
			c.Policies.Entries = []policy.Entry{{Pattern: "q", Policy: policy.Default(), Interceptor: policy.Interceptor{ForcePersistent: true}}}
		})
		_, err := r.b.Post(WithOperator(t.Context(), "user"), volatileMessage(queueNamed("q"), "1").With(propDelay, int64(1000)))
		r.must(err)
		advance(time.Minute)
		if n := r.depth(sharedDLQ); n != 1 {
			t.Errorf("%d dead letters", n)
		}
	})
}

// Rules apply to dead letters. This one has no wildcard in its name, and does not lead to the refused queue.
func TestRefusedJobFollowsIndividualRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.OperatorMaySend = func(string) bool { return false }
			deadLetters(func(p *policy.DeadLetter) { p.Kind = policy.DeadLetterIndividual })(c)
			c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("ActiveMQ.DLQ.Queue.>"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("failed")}}}}
		})
		_, err := r.b.Post(WithOperator(t.Context(), "user"), persistent(queueNamed("q"), "1").With(propDelay, int64(1000)))
		r.must(err)
		advance(time.Minute)
		if n := r.depth(queueNamed("failed")); n != 1 {
			t.Errorf("%d dead letters are forwarded, and %d are in the queue that only forwards", n, r.depth(queueNamed("ActiveMQ.DLQ.Queue.q")))
		}
	})
}

// The policy of orders keeps its dead letters without a limit, whatever the order of the list.
func TestRefusedJobOfListKeepsLongest(t *testing.T) {
	for _, to := range []string{"orders,metrics", "metrics,orders"} {
		simulate(t, to, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withBin(c)
				c.OperatorMaySend = func(string) bool { return false }
				c.Policies.Entries = []policy.Entry{{Kind: message.Queue, Pattern: "metrics", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Expiration = time.Minute })}}
			})
			_, err := r.b.Post(WithOperator(t.Context(), "user"), persistent(queueNamed(to), "1").With(propDelay, int64(1000)))
			r.must(err)
			advance(5 * time.Minute)
			if n := r.depth(sharedDLQ); n != 1 {
				t.Errorf("%d dead letters and %d bin entries, want 1 dead letter", n, len(r.b.InBin()))
			}
		})
	}
}

// A reload makes the original queue forward all its messages. The retry must follow that rule.
func TestRetryToForwardingConsumerQueue(t *testing.T) {
	for _, name := range []string{"orders", "Consumer.A.VirtualTopic.orders"} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			from := queueNamed(name)
			r.connect("").sends(from, 1, 1)
			r.makeDeadLetters(broker.Spec{Destination: from}, "a", 1)
			r.reload(Rules{Virtual: forwardOnly(from, queueNamed("work"))})
			r.retry(dlq, 1)
			r.quiet()
			if n := r.depth(queueNamed("work")); n != 1 {
				t.Errorf("work has %d messages, and the queue that only forwards has %d", n, r.depth(from))
			}
		})
	}
}

func (r *rig) retryAll(t *testing.T, queues ...string) {
	for range 2 {
		for _, name := range queues {
			if r.depth(queueNamed(name)) > 0 {
				c, err := r.b.SendBack(t.Context(), name, Selection{})
				r.must(err)
				t.Logf("retry %s: %+v", name, c)
				r.quiet()
			}
		}
	}
}

// The rule covers one topic of a consumer queue with wildcards. A dead letter of another topic must return to that queue.
func TestRetryIgnoresTheRuleOfAnotherTopic(t *testing.T) {
	simulate(t, "wildcard", func(t *testing.T) {
		all, refunds := queueNamed("Consumer.A.VirtualTopic.>"), queueNamed("refunds")
		r := newRig(t, func(c *Config) { c.Virtual = forwardOnly(queueNamed("Consumer.A.VirtualTopic.refunds"), refunds) })
		a := r.connect("")
		a.subscribe(broker.Spec{Destination: all})
		a.c.Close()
		r.connect("").sends(topicNamed("VirtualTopic.orders"), 1, 1)
		if r.quiet(); r.depth(all) != 1 || r.depth(refunds) != 0 {
			t.Fatalf("setup: %d and %d messages", r.depth(all), r.depth(refunds))
		}
		r.makeDeadLetters(broker.Spec{Destination: all}, "a", 1)
		r.retry(dlq, 1)
		if own, other := r.depth(all), r.depth(refunds); own != 1 || other != 0 {
			t.Errorf("the consumer's queue has %d messages and refunds has %d, want 1 and 0", own, other)
		}
	})
}
