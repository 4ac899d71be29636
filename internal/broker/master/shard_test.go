package master

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// Setting the clock back delays neither the expiry scan nor a delayed redelivery.
func TestClockSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64
		p := policyWith(func(p *policy.Policy) { p.ExpirePeriod, p.RedeliveryDelay = 20*time.Millisecond, 20*time.Millisecond })
		r := newRig(t, func(c *Config) {
			c.Policies.Default = &policy.Entry{Policy: p}
			c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		})
		ahead.Store(int64(time.Hour))
		a := r.connect("a")
		a.sends(queueNamed("unused"), 1, 1) // starts the expiry scans of this queue
		a.sends(queueNamed("failing"), 1, 1)
		a.subscribe(broker.Spec{Destination: queueNamed("failing")})
		nack(a.expect("1")[0], false, nil, nil)
		r.quiet()
		ahead.Store(0)
		m := persistent(queueNamed("unused"), "2")
		m.Expiration = time.Now().UnixMilli() + 50
		a.send(m, nil)
		r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
		if d := a.expect("1")[0]; !d.Redelivered {
			t.Error("the message that failed is not marked as redelivered")
		}
	})
}

// Messages that expire beyond the window reach the consumers of a dead letter topic or queue with
// their bodies.
func TestExpiredBeyondTheWindow(t *testing.T) {
	for dead, individual := range map[message.Destination]bool{topicNamed("ActiveMQ.DLQ.Queue.q"): true, queueNamed("ActiveMQ.DLQ"): false} {
		simulate(t, dead.String(), func(t *testing.T) {
			p := policyWith(func(p *policy.Policy) {
				p.WindowMessages, p.ExpirePeriod = 2, 20*time.Millisecond
				if individual {
					p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, true
				}
			})
			r := newRig(t, func(c *Config) { c.Policies.Default = &policy.Entry{Policy: p} })
			dlqReader := r.connect("dead")
			dlqReader.subscribe(broker.Spec{Destination: dead, Prefetch: 100})
			a := r.connect("a")
			for range 20 {
				m := persistent(queueNamed("q"), "whole")
				m.Expiration = time.Now().UnixMilli() + 50
				a.send(m, nil)
			}
			for range 20 {
				dlqReader.expect("whole")
			}
		})
	}
}

// Expired messages keep their bodies if the consumer of the dead letter queue has a selector and
// the queue exceeds its window.
func TestExpiredBeyondTheWindowWithSelector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policyWith(func(p *policy.Policy) { p.WindowMessages, p.ExpirePeriod = 2, 20*time.Millisecond })
		r := newRig(t, func(c *Config) { c.Policies.Default = &policy.Entry{Policy: p} })
		dlqReader := r.connect("dead")
		dlqReader.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ"), Prefetch: 100, Selector: "JMSPriority = 7"})
		a := r.connect("a")
		for i := range 40 {
			m := persistent(queueNamed("q"), "whole")
			m.Expiration = time.Now().UnixMilli() + 50
			if i%2 == 1 {
				m.Priority = 7
			}
			a.send(m, nil)
		}
		for range 20 {
			dlqReader.expect("whole")
		}
	})
}
