package master

import (
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
)

// withForwarding adds rules that lead from open destinations through hidden ones.
func withForwarding(c *Config) {
	withBin(c)
	forward := func(from message.Destination, to ...message.Destination) {
		rule := policy.Composite{Destination: from, ForwardOnly: true}
		for _, d := range to {
			rule.Forward = append(rule.Forward, policy.Forward{Destination: d})
		}
		c.Virtual.Composites = append(c.Virtual.Composites, rule)
	}
	forward(queueNamed("fork"), queueNamed("secret.hop"), queueNamed("beside"))
	forward(queueNamed("secret.hop"), queueNamed("hop"))
	forward(queueNamed("hop"), queueNamed("out"))
	forward(topicNamed("in"), topicNamed("secret.eu"))
	forward(topicNamed("secret.feed"), topicNamed("relay"))
	forward(topicNamed("relay"), topicNamed("news.eu"))
}

func withHiding(c *Config) {
	withForwarding(c)
	hiding := policyWith(func(p *policy.Policy) { p.NoHistory = true })
	c.Policies.Entries = []policy.Entry{{Pattern: "secret.>", Policy: hiding}, {Pattern: "VirtualTopic.secret", Policy: hiding}}
}

var (
	outQueue     = broker.Spec{Destination: queueNamed("out")}
	allOfEurope  = broker.Spec{Destination: topicNamed("*.eu"), DurableName: "s"}
	virtualQueue = broker.Spec{Destination: queueNamed("Consumer.A.VirtualTopic.secret")}
)

// wantOnlyOpen checks that the history of a consumer has only the message "open", and that the trace knows nothing of "hidden".
func (r *rig) wantOnlyOpen(consumer broker.Spec) {
	r.t.Helper()
	r.quiet()
	q := history.Query{Queue: consumer.Destination.Name, Bodies: true}
	if consumer.DurableName != "" {
		q.Queue, q.Client, q.Subscription = "", "c", consumer.DurableName
	}
	page, err := r.b.History(r.t.Context(), q)
	if err != nil || len(page.Messages) != 1 || string(page.Messages[0].Message.Body) != "open" || page.Gap == nil || page.Gap.Messages != 1 {
		r.t.Fatalf("the history has %+v with the gap %v and the error %v", page.Messages, page.Gap, err)
	}
}

// wantUntraced checks that the trace has nothing about the message "hidden" in a destination.
func (r *rig) wantUntraced(d message.Destination) {
	r.t.Helper()
	found := r.trace("ID:hidden")
	for _, e := range found.Events {
		if e.Destination == d {
			r.t.Errorf("the trace has %+v", e)
		}
	}
	for _, c := range found.Copies {
		if c.Destination == d {
			r.t.Errorf("the trace has %+v", c)
		}
	}
}

// rejectFrom makes a dead letter of the message "hidden".
func (r *rig) rejectFrom(from broker.Spec, sentTo message.Destination) {
	r.t.Helper()
	c := r.connect("rejecter")
	c.subscribe(from)
	c.send(persistent(sentTo, "hidden"), nil)
	r.settleAs(c.expect("hidden")[0], broker.Outcome{Result: broker.Poisoned})
	c.c.Close()
	r.quiet()
}

func (r *rig) moveAll(from string, to message.Destination) {
	r.t.Helper()
	_, err := r.b.Move(r.t.Context(), from, Selection{}, to)
	r.must(err)
}

func TestHidingFollowsAMessage(t *testing.T) {
	sentTo := func(d message.Destination) func(*rig, *client) {
		return func(_ *rig, p *client) { p.send(persistent(d, "hidden"), nil) }
	}
	secret, out := queueNamed("secret.q"), outQueue.Destination
	for name, c := range map[string]struct {
		consumer broker.Spec
		arrive   func(*rig, *client)
	}{
		"wildcard subscription":       {allOfEurope, sentTo(topicNamed("secret.eu"))},
		"forwarded to a hidden topic": {allOfEurope, sentTo(topicNamed("in"))},
		"subscription to a list":      {broker.Spec{Destination: topicNamed("news.eu,secret.eu"), DurableName: "s"}, sentTo(topicNamed("secret.eu"))},
		"virtual topic":               {virtualQueue, sentTo(topicNamed("VirtualTopic.secret"))},
		"chain of composite queues":   {outQueue, sentTo(queueNamed("fork"))},
		"list":                        {outQueue, sentTo(queueNamed("out,secret.q"))},
		"schedule": {outQueue, func(_ *rig, p *client) {
			p.send(delayed(queueNamed("secret.hop"), "hidden", 1000), nil)
			time.Sleep(2 * time.Second)
		}},
		"dead letter of a subscription": {broker.Spec{Destination: sharedDLQ}, func(r *rig, _ *client) { r.rejectFrom(allOfEurope, topicNamed("in")) }},
		"dead letter of a target":       {broker.Spec{Destination: sharedDLQ}, func(r *rig, _ *client) { r.rejectFrom(outQueue, queueNamed("fork")) }},
		"retry": {outQueue, func(r *rig, _ *client) {
			r.rejectFrom(outQueue, queueNamed("fork"))
			_, err := r.b.SendBack(r.t.Context(), sharedDLQ.Name, Selection{})
			r.must(err)
		}},
		"copy, moves and the bin": {outQueue, func(r *rig, p *client) {
			p.send(persistent(secret, "hidden"), nil)
			_, err := r.b.Copy(r.t.Context(), secret.Name, Selection{}, queueNamed("a"))
			r.must(err)
			r.moveAll("a", queueNamed("b"))
			r.moveAll("b", out)
			r.must(r.b.Purge(r.t.Context(), out.Name))
			r.restoreAll(Change{Done: 1})
		}},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withHiding)
			p := r.connect("c")
			p.subscribe(c.consumer)
			p.c.Close()
			p = r.connect("p")
			c.arrive(r, p)
			open := c.consumer.Destination
			if open.Kind == message.Topic {
				open = topicNamed("news.eu")
			}
			p.send(persistent(open, "open"), nil)
			r.wantUntraced(c.consumer.Destination)
			r.failover()
			consumer := r.connect("c")
			consumer.subscribe(c.consumer)
			ack(t, consumer.expect("hidden", "open")[1], true)
			r.wantOnlyOpen(c.consumer)
			r.wantUntraced(c.consumer.Destination)
			if len(r.trace("ID:open").Events) == 0 {
				t.Error("the trace omits the other message")
			}
			r.reload(Rules{})
			r.wantOnlyOpen(c.consumer)
		})
	}
}

func TestHidingFollowsAMirrorAndARetainedMessage(t *testing.T) {
	for name, c := range map[string]struct {
		consumer     broker.Spec
		hidden, open *message.Message
	}{
		"mirror": {broker.Spec{Destination: topicNamed("copy.*.q"), DurableName: "s"}, persistent(queueNamed("secret.q"), "hidden"), persistent(queueNamed("news.q"), "open")},
		"retained": {broker.Spec{Destination: topicNamed("news.eu"), DurableName: "s", Retroactive: true},
			persistent(topicNamed("secret.feed"), "hidden").With(broker.PropRetain, true), persistent(topicNamed("news.eu"), "open")},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { withHiding(c); c.Virtual.Mirror = &policy.Mirror{Prefix: "copy."} })
			consumer := r.connect("c")
			if !c.consumer.Retroactive {
				consumer.subscribe(c.consumer)
			}
			consumer.send(c.hidden, nil)
			if c.consumer.Retroactive {
				consumer.subscribe(c.consumer)
			}
			consumer.send(c.open, nil)
			ack(t, consumer.expect("hidden", "open")[1], true)
			r.wantUntraced(c.consumer.Destination)
			r.reload(Rules{})
			r.wantOnlyOpen(c.consumer)
		})
	}
}

func TestCopyBesideAHiddenOneKeepsItsHistory(t *testing.T) {
	r := newRig(t, withHiding)
	c := r.connect("c")
	c.subscribe(broker.Spec{Destination: queueNamed("beside")})
	c.send(persistent(queueNamed("fork"), "1"), nil)
	ack(t, c.expect("1")[0], false)
	r.wantHistory(history.Query{Queue: "beside"}, "1 c c")
}

// Without the policy, the exits and headers are those that release 0.5 writes.
func TestNewPolicyHidesEarlierCopies(t *testing.T) {
	for name, c := range map[string]struct {
		consumer broker.Spec
		arrive   func(*rig)
		open     message.Destination
	}{
		"subscription": {allOfEurope, func(r *rig) { r.connect("p").send(persistent(topicNamed("secret.eu"), "hidden"), nil) }, topicNamed("news.eu")},
		"dead letter":  {broker.Spec{Destination: sharedDLQ}, func(r *rig) { r.rejectFrom(virtualQueue, topicNamed("VirtualTopic.secret")) }, sharedDLQ},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withForwarding)
			consumer := r.connect("c")
			consumer.subscribe(c.consumer)
			c.arrive(r)
			consumer.send(persistent(c.open, "open"), nil)
			ack(t, consumer.expect("hidden", "open")[1], true)
			withHiding(&r.cfg)
			r.quiet()
			r.failover()
			r.wantOnlyOpen(c.consumer)
			r.wantEvents("ID:hidden")
		})
	}
}

func TestHiddenNonPersistentMessageIsNotTraced(t *testing.T) {
	r := newRig(t, withHiding)
	c := r.connect("c")
	c.subscribe(broker.Spec{Destination: topicNamed("*.eu")})
	for _, topic := range []string{"secret.eu", "secret.feed"} {
		c.send(volatileMessage(topicNamed(topic), "hidden"), nil)
		ack(t, c.expect("hidden")[0], false)
	}
	r.wantEvents("ID:hidden")
}

func TestHidingWritesNoFlagThatThePreviousReleaseRefuses(t *testing.T) {
	r := newRig(t, func(c *Config) { withHiding(c); c.MembersUpgraded = func() bool { return false } })
	c := r.connect("c")
	c.send(persistent(queueNamed("secret.q"), "hidden"), nil)
	r.moveAll("secret.q", outQueue.Destination)
	c.send(persistent(outQueue.Destination, "open"), nil)
	c.subscribe(outQueue)
	got := c.expect("hidden", "open")
	if slices.ContainsFunc(got, func(d *broker.Delivery) bool { return d.Message.Blank&message.NoHistory != 0 }) {
		t.Error("a header has the flag")
	}
	ack(t, got[1], true)
	r.wantOnlyOpen(outQueue)
}
