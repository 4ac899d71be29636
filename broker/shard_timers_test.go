package broker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/message"
)

// A clock that was ahead and is set right again holds nothing up: neither the
// search for what has expired nor what waits to be redelivered.
func TestClockSetBack(t *testing.T) {
	var ahead atomic.Int64
	p := policyWith(func(p *Policy) { p.ExpirePeriod, p.RedeliveryDelay = 20*time.Millisecond, 20*time.Millisecond })
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &Entry{Policy: p}
		c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	ahead.Store(int64(time.Hour))
	a := r.connect("a")
	a.sends(queueNamed("unused"), 1, 1) // its expiry is looked for from now on
	a.sends(queueNamed("failing"), 1, 1)
	s := a.subscribe(Spec{Destination: queueNamed("failing")})
	s.Nack(a.expect("1")[0], false, nil, nil)
	r.quiet()
	ahead.Store(0)
	m := persistent(queueNamed("unused"), "2")
	m.Expiration = time.Now().UnixMilli() + 50
	a.send(m, nil)
	r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
	if d := a.expect("1")[0]; !d.Redelivered {
		t.Error("the message that failed is not marked as redelivered")
	}
}

// What expires behind the window comes whole to who waits for dead letters, at a
// topic and at a queue.
func TestExpiredBeyondTheWindow(t *testing.T) {
	for dead, individual := range map[message.Destination]bool{topicNamed("ActiveMQ.DLQ.Queue.q"): true, queueNamed("ActiveMQ.DLQ"): false} {
		t.Run(dead.String(), func(t *testing.T) {
			p := policyWith(func(p *Policy) {
				p.WindowMessages, p.ExpirePeriod = 2, 20*time.Millisecond
				if individual {
					p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = DeadLetterIndividual, true
				}
			})
			r := newRig(t, func(c *Config) { c.Policies.Default = &Entry{Policy: p} })
			dlqReader := r.connect("dead")
			dlqReader.subscribe(Spec{Destination: dead, Prefetch: 100})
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

// … also where somebody chooses among more dead letters than are in memory.
func TestExpiredBeyondTheWindowWithSelector(t *testing.T) {
	p := policyWith(func(p *Policy) { p.WindowMessages, p.ExpirePeriod = 2, 20*time.Millisecond })
	r := newRig(t, func(c *Config) { c.Policies.Default = &Entry{Policy: p} })
	dlqReader := r.connect("dead")
	dlqReader.subscribe(Spec{Destination: queueNamed("ActiveMQ.DLQ"), Prefetch: 100, Selector: "JMSPriority = 7"})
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
}
