package master

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
)

func (r *rig) trace(id string) trace.Trace {
	r.t.Helper()
	r.quiet()
	t, err := r.b.Trace(r.t.Context(), trace.NewQuery(id))
	r.must(err)
	t.Events = trace.Merge(t.Events, t.Logged, func(e *trace.Event) trace.Moment {
		return trace.Moment{At: e.At, Kind: e.Kind, Place: e.Destination.String()}
	})
	return t
}

// wantEvents compares a trace with lines of "kind destination client reason arrival".
func (r *rig) wantEvents(id string, want ...string) {
	r.t.Helper()
	var got []string
	for _, e := range r.trace(id).Events {
		got = append(got, strings.Join(strings.Fields(fmt.Sprint(e.Kind, " ", e.Destination.Name, " ", e.Client.ClientID, e.Client.User, " ", e.Reason, " ", e.Arrival)), " "))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("trace of %s:\n%s\nwant:\n%s", id, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestTraceFollowsEveryCopy(t *testing.T) {
	r := newRig(t, withBin)
	for _, name := range []string{"Consumer.A.VirtualTopic.t", "Consumer.B.VirtualTopic.t"} {
		r.must(r.b.Create(t.Context(), queueNamed(name)))
	}
	producer, consumer := r.connect("producer"), r.connect("consumer")
	producer.sends(topicNamed("VirtualTopic.t"), 1, 2)
	if events := r.trace("ID:1").Events; len(events) != 3 || events[0].Kind != trace.Published || events[1].Destination == events[2].Destination {
		t.Fatalf("want one publication and two copies, got %+v", events)
	}

	q := queueNamed("q")
	producer.sends(q, 3, 5)
	consumer.subscribe(broker.Spec{Destination: q})
	got := consumer.expect("3", "4", "5")
	r.settleAs(got[0], broker.Outcome{Result: broker.Failed})
	ack(t, consumer.expect("3")[0], false)
	r.settleAs(got[1], broker.Outcome{Result: broker.Poisoned, Cause: "no such customer"})
	r.wantEvents("ID:3", "enqueued q producer", "delivered q consumer", "redelivered q consumer", "left q consumer acknowledged")
	r.wantEvents("ID:5", "enqueued q producer", "delivered q consumer")
	r.untilDepth(sharedDLQ.Name, func(n uint64) bool { return n == 1 })
	r.must(r.b.Purge(WithUser(t.Context(), "operator"), sharedDLQ.Name))
	r.wantEvents("ID:4", "enqueued q producer", "delivered q consumer", "left q consumer rejected", "enqueued ActiveMQ.DLQ", "left ActiveMQ.DLQ operator purged")
	r.wantEvents("ID:unknown")

	r.failover()
	r.wantEvents("ID:4", "enqueued q producer", "left q consumer rejected", "enqueued ActiveMQ.DLQ", "left ActiveMQ.DLQ operator purged")
	trace := r.trace("ID:4")
	if len(trace.Copies) != 1 || !trace.SearchComplete || trace.Copies[0].Bin == 0 || trace.Copies[0].DeadLetter != "no such customer" || trace.Copies[0].Message.Original != q {
		t.Errorf("want one dead letter in the bin, got %+v", trace)
	}
	consumer = r.connect("next")
	consumer.subscribe(broker.Spec{Destination: q})
	ack(t, consumer.expect("5")[0], false)
	r.wantEvents("ID:5", "enqueued q producer", "redelivered q next", "left q next acknowledged")
	if copies := r.trace("ID:1").Copies; len(copies) != 2 {
		t.Errorf("want two stored copies, got %+v", copies)
	}
}

func TestTraceOfMessagesThatAreNotStored(t *testing.T) {
	r, topic := newRig(t, nil), topicNamed("t")
	a := r.connect("a")
	a.send(persistent(topic, "1"), nil)
	r.wantEvents("ID:1", "published t a", "not_enqueued t a no_subscription")
	s := a.subscribe(broker.Spec{Destination: topic})
	a.sends(topic, 2, 3)
	ack(t, a.expect("2", "3")[0], false)
	r.must(wait(t, s.Close))
	r.wantEvents("ID:2", "published t a", "delivered t a", "left t a acknowledged")
	r.wantEvents("ID:3", "published t a", "delivered t a", "left t subscriber_closed")
}

func TestTraceOfScheduledAndAMQPMessages(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	a.send(persistent(q, "later").With(propDelay, int64(3_600_000)), nil)
	r.wantEvents("ID:later", "scheduled q a")
	if copies := r.trace("ID:later").Copies; len(copies) != 1 || copies[0].Job == "" || copies[0].Destination != q {
		t.Errorf("want one scheduled copy, got %+v", copies)
	}
	m := persistent(q, "internal")
	m.Native = &message.Native{ID: "ID:AMQP_NO_PREFIX:order-7"}
	a.send(m, nil)
	r.wantEvents("order-7", "enqueued q a")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if trace, err := r.b.Trace(ended, trace.NewQuery("order-7")); err != nil || trace.SearchComplete {
		t.Errorf("an interrupted search is reported as complete: %+v, %v", trace, err)
	}
}

func TestTraceIsBounded(t *testing.T) {
	const limit = 128 << 10
	r := newRig(t, func(c *Config) { c.TraceBytes = limit })
	r.connect("a").sends(topicNamed("t"), 1, 10_000)
	r.wantEvents("ID:1")
	r.wantEvents("ID:10000", "published t a", "not_enqueued t a no_subscription")
}

func TestTraceCanBeDisabled(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"broker":  func(c *Config) { c.TraceBytes = -1 },
		"history": withPolicy(func(p *policy.Policy) { p.NoHistory = true }),
		"policy":  withPolicy(func(p *policy.Policy) { p.NoTrace = true }),
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, change)
			r.connect("a").sends(queueNamed("q"), 1, 1)
			if trace := r.trace("ID:1"); len(trace.Events) != 0 || (len(trace.Copies) == 0) != (name == "history") {
				t.Errorf("want no event, and the copy unless it is hidden, got %+v", trace)
			}
		})
	}
}

func TestTraceNamesOperators(t *testing.T) {
	r, q := newRig(t, withBin), queueNamed("q")
	as := func(user string) context.Context { return WithUser(t.Context(), user) }
	restore := func() {
		_, err := r.b.RestoreFromBin(as("restorer"), r.b.InBin()[0].ID)
		r.must(err)
	}
	_, err := r.b.Post(as("poster"), persistent(q, "1"))
	r.must(err)
	_, err = r.b.Move(as("mover"), "q", Selection{ID: "ID:1"}, queueNamed("p"))
	r.must(err)
	r.must(r.b.Purge(as("purger"), "p"))
	restore()
	r.failover()
	r.wantEvents("ID:1", "enqueued q poster", "left q mover moved", "enqueued p mover", "left p purger purged", "enqueued p restorer restored")

	r.connect("a").send(persistent(q, "2").With(propDelay, int64(3_600_000)), nil)
	r.must(r.b.Reschedule(as("planner"), "ID:2", time.Now().Add(2*time.Hour)))
	r.must(r.b.RemoveJob(as("canceller"), "ID:2"))
	restore()
	r.wantEvents("ID:2", "scheduled q a", "scheduled q planner", "left q canceller removed", "scheduled q restorer restored")
}

func TestTraceNamesTheLastConsumerThatFailed(t *testing.T) {
	r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.MaxRedeliveries = 0 })), queueNamed("q")
	consumer := r.connect("consumer")
	r.connect("producer").sends(q, 1, 1)
	consumer.subscribe(broker.Spec{Destination: q})
	r.settleAs(consumer.expect("1")[0], broker.Outcome{Result: broker.Failed})
	r.untilDepth(sharedDLQ.Name, func(n uint64) bool { return n == 1 })
	r.failover()
	r.wantEvents("ID:1", "enqueued q producer", "left q consumer redelivery_limit", "enqueued ActiveMQ.DLQ")
}

func TestTraceTellsReplaysAndCopiesFromSends(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a, ctx := r.connect("a"), WithUser(t.Context(), "operator")
	a.sends(q, 1, 1)
	s := a.subscribe(broker.Spec{Destination: q})
	ack(t, a.expect("1")[0], false)
	r.must(wait(t, s.Close))
	replay, err := r.operator().BeginReplay(ctx, ReplayRequest{Queue: "q"}, ResumeSame)
	r.must(err)
	_, err = r.operator().ContinueReplay(ctx, replay.ID)
	r.must(err)
	_, err = r.b.Copy(ctx, "q", Selection{ID: "ID:1"}, queueNamed("copies"))
	r.must(err)
	_, err = r.b.Move(ctx, "q", Selection{ID: "ID:1"}, queueNamed("p"))
	r.must(err)
	r.failover()
	r.wantEvents("ID:1", "enqueued q a", "left q a acknowledged", "enqueued q operator replayed", "enqueued copies operator copied",
		"left q operator moved", "enqueued p operator")
}

func TestTraceByCorrelationID(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	for id, correlation := range map[string]string{"request": "order-17", "reply": "ID:request"} {
		m := persistent(queueNamed(id), id)
		m.CorrelationID = correlation
		a.send(m, nil)
	}
	a.sends(q, 1, 1)
	a.subscribe(broker.Spec{Destination: queueNamed("request")})
	ack(t, a.expect("request")[0], false)
	for _, name := range []string{"order-17", "ID:request"} {
		r.wantEvents(name, "enqueued request a", "delivered request a", "left request a acknowledged")
	}
	found, err := r.b.Trace(t.Context(), trace.NewCorrelationQuery("ID:request"))
	if err != nil || len(found.Logged) != 1 || found.Logged[0].MessageID != "ID:reply" || len(found.Copies) != 1 {
		t.Errorf("want the pending reply, got %+v, %v", found, err)
	}
}

const testTraceID = "4bf92f3577b34da6a3ce929d0e0e4736"

func traceparent(span int) string { return fmt.Sprintf("00-%s-%016x-01", testTraceID, span) }

func inTrace(m *message.Message, span int) *message.Message {
	return m.With("traceparent", traceparent(span)).With("tracestate", "a=1")
}

func (r *rig) wantContexts(id string, want ...trace.Context) {
	r.t.Helper()
	if got := r.trace(id).Contexts; !slices.Equal(got, want) {
		r.t.Fatalf("contexts of %s:\n%+v\nwant:\n%+v", id, got, want)
	}
}

func TestTraceContext(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	a.send(inTrace(persistent(q, "1"), 1), nil)
	a.send(persistent(q, "2").With("traceparent", "invalid "+testTraceID), nil)
	a.send(inTrace(persistent(q, "3"), 3), nil)
	first, third := trace.Context{MessageID: "ID:1", TraceID: testTraceID, Parent: traceparent(1), State: "a=1"}, trace.Context{MessageID: "ID:3", TraceID: testTraceID, Parent: traceparent(3), State: "a=1"}
	a.subscribe(broker.Spec{Destination: q})
	got := a.expect("1", "2", "3")
	ack(t, got[0], false)
	r.settleAs(got[2], broker.Outcome{Result: broker.Poisoned, Cause: "no such customer"})
	r.untilDepth(sharedDLQ.Name, func(n uint64) bool { return n == 1 })
	r.wantContexts("ID:1", first) // only the history has the message
	r.wantContexts("ID:2")
	r.wantContexts(testTraceID, first, third)
	r.wantContexts(traceparent(9), first, third)

	var events []string
	for _, e := range r.trace(testTraceID).Events {
		events = append(events, fmt.Sprint(e.MessageID, " ", e.Kind, " ", e.Destination.Name))
	}
	if want := []string{"ID:1 enqueued q", "ID:3 enqueued q", "ID:1 delivered q", "ID:3 delivered q", "ID:1 left q", "ID:3 left q", "ID:3 enqueued ActiveMQ.DLQ"}; !slices.Equal(events, want) {
		t.Errorf("the events are %q, want %q", events, want)
	}

	r.failover()
	r.wantContexts(testTraceID, first, third)
	b := r.connect("b")
	b.subscribe(broker.Spec{Destination: sharedDLQ})
	ack(t, b.expect("3")[0], false)
	r.wantContexts("ID:3", third)
}

func TestPurgeAppearsForEachMessageOfATrace(t *testing.T) {
	r, q := newRig(t, nil), queueNamed("q")
	a := r.connect("a")
	for n := 1; n <= trace.MaxContexts+1; n++ {
		a.send(inTrace(persistent(q, strconv.Itoa(n)), n), nil)
	}
	r.must(r.b.Purge(t.Context(), "q"))
	traced := r.trace(testTraceID)
	purged := slices.DeleteFunc(traced.Events, func(e trace.Event) bool { return e.Reason != ledger.Purged })
	if len(traced.Contexts) != trace.MaxContexts || !traced.MoreContexts || len(purged) != trace.MaxContexts {
		t.Errorf("got %d contexts (more: %v) and %d purges, want %d of each", len(traced.Contexts), traced.MoreContexts, len(purged), trace.MaxContexts)
	}
}

func TestTraceContextsAreBounded(t *testing.T) {
	const limit, messages = 512 << 10, 3000
	r := newRig(t, func(c *Config) { c.TraceBytes = limit })
	a, state := r.connect("a"), strings.Repeat("vendor=value,", 1000)
	for n := 1; n <= messages; n++ {
		a.send(inTrace(persistent(topicNamed("t"), strconv.Itoa(n)), n).With("tracestate", state), nil)
	}
	r.wantContexts("ID:1")
	r.wantContexts("ID:3000", trace.Context{MessageID: "ID:3000", TraceID: testTraceID, Parent: traceparent(messages), State: state[:39*len("vendor=value,")-1]})
}
