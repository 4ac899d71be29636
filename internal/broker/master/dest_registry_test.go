package master

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

func TestPathSeparator(t *testing.T) {
	r := newRig(t, nil)
	old := r.connect("old")
	old.send(persistent(queueNamed("old/queue"), "in the queue"), nil)
	durable := broker.Spec{Destination: topicNamed("old/topic"), DurableName: "d"}
	old.subscribe(durable).Close(nil)
	old.send(persistent(durable.Destination, "in the subscription"), nil)

	r.cfg.Virtual.PathSeparators = "/"
	r.failover()
	c := r.connect("old")
	c.subscribe(broker.Spec{Destination: queueNamed("old/queue")})
	c.expect("in the queue")
	c.subscribe(durable)
	c.expect("in the subscription")

	c.subscribe(broker.Spec{Destination: topicNamed("prices/>"), DurableName: "prices"})
	c.send(persistent(topicNamed("prices/eu/oil"), "wildcard"), nil)
	if d := c.expect("wildcard")[0]; d.Destination != topicNamed("prices.eu.oil") {
		t.Errorf("delivered from %s", d.Destination)
	}
	c.subscribe(broker.Spec{Destination: queueNamed("Consumer/A/VirtualTopic/orders")})
	c.send(persistent(topicNamed("VirtualTopic.orders"), "virtual"), nil)
	c.expect("virtual")
}

// A list has the kind of its first part.
func TestPathSeparatorInAListBehindATemporaryQueue(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Virtual.PathSeparators = "/" })
	for name, want := range map[string]string{"t/x": "t/x", "t/x,queue://a/b": "t/x,queue://a.b", "t,temp-queue://queue://a/b": "t,temp-queue://queue://a/b"} {
		if got := r.b.current().dotted(message.Destination{Kind: message.TempQueue, Name: name}); got != (message.Destination{Kind: message.TempQueue, Name: want}) {
			t.Errorf("%s became %v", name, got)
		}
	}
}

func TestWildcardDoesNotMatchAcrossAComma(t *testing.T) {
	box := &mailbox{durable: &store.Subscription{Topic: "a.*.secret"}}
	if box.subscribesToAny(topicNamed("a.x,a.secret")) || !box.subscribesToAny(topicNamed("b,a.x.secret")) {
		t.Error("the parts of the list are not matched one by one")
	}
}

var olderSubscriptions = []broker.Spec{
	{Destination: topicNamed("VirtualTopic.a/b.>"), DurableName: "d"},
	{Destination: topicNamed("VirtualTopic.a/b.c,d"), DurableName: "d"},
	{Destination: queueNamed("Consumer.A.VirtualTopic.a/b.c")},
	{Destination: queueNamed("Consumer.A.VirtualTopic.a/b.>")},
	{Destination: queueNamed("Consumer.A/1.VirtualTopic.a/b.c")},
}

func TestPathSeparatorKeepsOlderSubscriptions(t *testing.T) {
	for _, spec := range olderSubscriptions {
		simulate(t, spec.Destination.Name, func(t *testing.T) {
			r, to := newRig(t, withBin), topicNamed("VirtualTopic.a/b.c")
			c := r.connect("c")
			c.subscribe(spec).Close(nil)
			c.sends(to, 1, 1)
			r.cfg.Virtual.PathSeparators = "/"
			r.failover()
			c = r.connect("c")
			c.sends(to, 2, 2)
			c.subscribe(spec)
			c.sends(topicNamed("VirtualTopic.a/other.c"), 9, 9)
			c.sends(to, 3, 3)
			synctest.Wait()
			wantBodies(t, c.drain(r), []string{"1", "2", "3"})
		})
	}
}

func TestSingleTailKeepsANameThatLooksLikeADestination(t *testing.T) {
	if got := withSingleTail(queueNamed("a.>.>,queue://topic://b")); got != queueNamed("a.>,queue://topic://b") {
		t.Error(got)
	}
}

func TestOlderSubscriptionNeedsThePermissionForItsAlias(t *testing.T) {
	for _, spec := range olderSubscriptions {
		simulate(t, spec.Destination.Name, func(t *testing.T) {
			permit := func(c *Config, topics string) {
				permitUsers(c, access.Topic, topics, "d")
				permitUsers(c, access.Queue, "Consumer.*."+topics)
			}
			r := newRig(t, func(c *Config) { withStatisticsUsers(c); permit(c, "VirtualTopic.a/b.>") })
			r.login("other").subscribe(spec).Close(nil)
			r.cfg.Virtual.PathSeparators = "/"
			r.failover()
			wantSecurity(t, errorOf(r.login("other").c.Subscribe(spec)))
			withStatisticsUsers(&r.cfg)
			permit(&r.cfg, "VirtualTopic.>")
			r.failover()
			r.login("other").subscribe(spec)
		})
	}
}

func TestOlderPatternDoesNotKeepOtherSubscribersUnconverted(t *testing.T) {
	r := newRig(t, nil)
	r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "a/b.>"}))
	r.cfg.Virtual.PathSeparators = "/"
	r.failover()
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: topicNamed("a/b.>")})
	c.sends(topicNamed("a/b.c"), 1, 1)
	c.expect("1")
}

// A dot as the separator removes empty elements.
func TestDotAsPathSeparatorKeepsOlderSubscriptions(t *testing.T) {
	for _, name := range []string{"reopened", "restored"} {
		simulate(t, name, func(t *testing.T) {
			r, to := newRig(t, withBin), topicNamed("a..b")
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "a..*"}))
			r.connect("").sends(to, 1, 1)
			r.cfg.Virtual.PathSeparators = "."
			if r.failover(); name == "restored" {
				r.must(r.b.DeleteDurable(t.Context(), "c", "s"))
				r.must(errorOf(r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)))
			}
			c := r.connect("c")
			c.sends(to, 2, 2)
			c.subscribe(broker.Spec{Destination: topicNamed("a..*"), DurableName: "s"})
			c.expect("1", "2")
		})
	}
}

func TestPathSeparatorWarnsOfUnconvertedNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log := newRig(t, withBin), new(bytes.Buffer)
		for _, topic := range []string{"a/b", "a/b.>", "a.b"} {
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: topic, Topic: topic}))
		}
		r.connect("").sends(queueNamed("a/b"), 1, 1)
		r.must(r.b.Delete(t.Context(), "a/b"))
		r.cfg.Virtual.PathSeparators, r.cfg.Logger = "/", slog.New(slog.NewTextHandler(log, nil))
		r.failover()
		c := r.connect("")
		c.sends(queueNamed("a/b"), 2, 2)
		r.must(errorOf(r.b.RestoreFromBin(t.Context(), r.b.InBin()[0].ID)))
		c.sends(queueNamed("a/b"), 3, 3)
		r.wantBodies("a.b", "2")
		if synctest.Wait(); strings.Count(log.String(), "path separator") != 2 {
			t.Error(log)
		}
	})
}

func TestRetainedConvertsPathSeparators(t *testing.T) {
	r, to := newRig(t, nil), topicNamed("a/b")
	for _, body := range []string{"before the separator", "converted"} {
		r.connect("").send(persistent(to, body).With(broker.PropRetain, true), nil)
		r.cfg.Virtual.PathSeparators = "/"
		r.failover()
		var got []string
		for m, err := range r.connect("").c.Retained(to) {
			r.must(err)
			got = append(got, string(m.Body))
		}
		wantBodies(t, got, []string{body})
	}
}

func TestRetainedConvertsPathSeparatorsOnAnEdge(t *testing.T) {
	simulate(t, "a/b", func(t *testing.T) {
		c := newEdgeRig(t, policy.Virtual{PathSeparators: "/"}).connectToEdge()
		c.sendRetained("a/b", "1", 0)
		if c.c.Retained(topicNamed("a/b")) == nil {
			t.Error("the topic has no retained message")
		}
	})
}

func TestClearingAConvertedTopicClearsItsOlderSpelling(t *testing.T) {
	r, to := newRig(t, nil), topicNamed("a/b")
	r.connect("").send(persistent(topicNamed("a/b,other"), "before the separator").With(broker.PropRetain, true), nil)
	r.cfg.Virtual.PathSeparators = "/"
	r.failover()
	r.connect("").send(persistent(to, "").With(broker.PropRetain, true), nil)
	for range 2 {
		var got []string
		for m, err := range r.connect("").c.Retained(topicNamed(">")) {
			r.must(err)
			got = append(got, m.Destination.Name)
		}
		wantBodies(t, got, []string{"other"})
		r.failover()
	}
}
