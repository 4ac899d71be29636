package master

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// A subscription drops the second copy of a message to two of its topics. No message waits for that copy.
func TestDroppedCopyEndsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Policies.Entries = []policy.Entry{{Kind: message.Topic, Pattern: "a", Policy: policyWith(func(p *policy.Policy) { p.Audit = true })}}
		})
		c := r.connect("c")
		a := c.subscribe(broker.Spec{Destination: topicNamed("a"), Ordered: true}).topics[0]
		b := c.subscribe(broker.Spec{Destination: topicNamed("b"), Ordered: true}).topics[0]
		m, audit := volatileMessage(a.dest, "twice"), newTopicAudit(2)
		for range 2 {
			a.publish(m, nil, 0, false, audit)
			synctest.Wait()
		}
		b.publish(volatileMessage(b.dest, "next"), nil, 0, false, nil)
		if synctest.Wait(); len(c.got) != 2 {
			t.Fatalf("%d messages arrive at once, want 2", len(c.got))
		}
		c.expect("twice", "next")
	})
}
