package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/message"
)

// The old rules store each message in one queue, and the new rules in another. A message that is
// sent during the reload must be in one of them.
func TestReloadCreatesConsumerQueuesBeforeItRoutes(t *testing.T) {
	topic, before, after := topicNamed("VirtualTopic.t"), queueNamed("before"), queueNamed("Consumer.a.VirtualTopic.t")
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []Composite{{Destination: topic, ForwardOnly: true, Forward: []Forward{{Destination: before}}}}
	})
	a := r.connect("")
	a.sends(topic, 1, 1)
	var declared []message.Destination
	for i := range 200 {
		declared = append(declared, queueNamed(fmt.Sprint("other.", i)))
	}
	reloaded := make(chan error, 1)
	go func() { reloaded <- r.b.Reload(Rules{Destinations: append(declared, after)}) }()
	sent := 1
	for len(reloaded) == 0 {
		sent++
		a.sends(topic, sent, sent)
	}
	if err := <-reloaded; err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if stored := r.depth(before) + r.depth(after); stored != uint64(sent) {
		t.Fatalf("%d messages were confirmed, and %d are stored", sent, stored)
	}
}

func TestReloadEndsFlowControlForBlockedSenders(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.Limits.SendTimeout = time.Hour }), queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 1)
	r.reload(defaultEntry(func(p *Policy) { p.QueueMessages = 1 }))
	sent := make(chan error, 1)
	go func() { sent <- a.trySend(persistent(q, "2"), nil) }()
	r.until("the sender is blocked", func() bool { return len(r.b.Blocked()) == 1 })
	r.reload(defaultEntry(func(p *Policy) { p.QueueMessages, p.ProducerFlowControl = 1, false }))
	wantKind(t, await(t, sent), KindResourceLimit)
}

// The manual switches prioritizedMessages with a reload of the slaves and a planned transfer.
func TestTransferToAMasterWithoutPriorities(t *testing.T) {
	r, q := newRig(t, func(c *Config) { c.Policies = defaultEntry(func(p *Policy) { p.Prioritized = true }).Policies }), queueNamed("q")
	r.connect("").sendVolatile(q, "1", "2")
	r.cfg.Policies = Policies{}
	r.transfer()
	a := r.connect("")
	a.sendVolatile(q, "3")
	a.sends(q, 4, 4)
	a.subscribe(Spec{Destination: q})
	a.expect("1", "2", "3", "4")
}
