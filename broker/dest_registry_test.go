package broker

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

func TestPathSeparator(t *testing.T) {
	r := newRig(t, nil)
	old := r.connect("old")
	old.send(persistent(queueNamed("old/queue"), "in the queue"), nil)
	durable := Spec{Destination: topicNamed("old/topic"), DurableName: "d"}
	old.subscribe(durable).Close(nil)
	old.send(persistent(durable.Destination, "in the subscription"), nil)

	r.cfg.Virtual.PathSeparators = "/"
	r.failover()
	c := r.connect("old")
	c.subscribe(Spec{Destination: queueNamed("old/queue")})
	c.expect("in the queue")
	c.subscribe(durable)
	c.expect("in the subscription")

	c.subscribe(Spec{Destination: topicNamed("prices/>"), DurableName: "prices"})
	c.send(persistent(topicNamed("prices/eu/oil"), "wildcard"), nil)
	if d := c.expect("wildcard")[0]; d.Destination != topicNamed("prices.eu.oil") {
		t.Errorf("delivered from %s", d.Destination)
	}
	c.subscribe(Spec{Destination: queueNamed("Consumer/A/VirtualTopic/orders")})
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

func TestPathSeparatorWarnsOfOlderSubscriptions(t *testing.T) {
	simulate(t, "", func(t *testing.T) {
		r, log := newRig(t, nil), new(bytes.Buffer)
		for _, topic := range []string{"a/b.>", "a/b.c,d", "a/b", "a.>"} {
			r.must(r.b.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: topic, Topic: topic}))
		}
		r.connect("").sends(queueNamed("Consumer.A.VirtualTopic.a/b,a/b"), 1, 1)
		r.cfg.Virtual.PathSeparators, r.cfg.Logger = "/", slog.New(slog.NewTextHandler(log, nil))
		r.failover()
		if synctest.Wait(); strings.Count(log.String(), "path separator") != 3 {
			t.Error(log)
		}
	})
}
