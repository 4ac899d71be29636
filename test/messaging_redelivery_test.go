package test

import (
	"slices"
	"time"
)

// tick is the resolution of the broker's clock. A delay may be shorter by this much.
const tick = time.Millisecond

var redeliveryRules = []rule{
	{name: "a delayed redelivery blocks only its own group", before: delayedRedelivery,
		policy: `<policyEntry queue="aside.>" maximumRedeliveries="2" initialRedeliveryDelay="3600000"/>`},
	{name: "the redelivery delay grows each time", before: backOff,
		policy: `<policyEntry queue="backoff.>" maximumRedeliveries="2" initialRedeliveryDelay="200" backOffMultiplier="2"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ."/></deadLetterStrategy></policyEntry>`},
	{name: "a group keeps its order through a redelivery", before: backOffGroup,
		policy: `<policyEntry queue="backoff.group" maximumRedeliveries="5" initialRedeliveryDelay="300"/>`},
}

// delayedRedelivery rejects the first of many messages. The others must be delivered during its
// redelivery delay of one hour.
func delayedRedelivery(s *fixture) func(*fixture) {
	c := s.connect()
	c.fill("/queue/aside.one", numbered("m", 0, 20), nil)
	one := c.subscribe("/queue/aside.one", "activemq.prefetchSize", "1")
	one.nack(one.next())
	s.equal("the others", one.take(19), numbered("m", 1, 20))

	c.sendGroups("/queue/aside.group", "")
	group := c.subscribe("/queue/aside.group", "activemq.prefetchSize", "1")
	group.nack(group.next())
	s.equal("the other group", group.take(3), numbered("h", 0, 3))
	return nil
}

// backOff rejects a message until it is dead-lettered.
func backOff(s *fixture) func(*fixture) {
	const queue, dead = "/queue/backoff.a", "/queue/DLQ.backoff.a"
	c := s.connect()
	c.send(queue, "m0")
	sub := c.subscribe(queue, "activemq.prefetchSize", "1")
	f := sub.next()
	for _, delay := range []time.Duration{200 * time.Millisecond, 400 * time.Millisecond} {
		began := time.Now()
		sub.nack(f)
		f = sub.next()
		if waited := time.Since(began); string(f.Body) != "m0" || f.Headers["redelivered"] != "true" || waited < delay-tick {
			s.Fatalf("%s, redelivered %q, arrived after %v, want m0 after %v", f.Body, f.Headers["redelivered"], waited, delay)
		}
	}
	sub.nack(f)
	c.waitContents(dead, []string{"m0"})
	c.send(queue, "late")
	sub.nack(sub.next())
	return func(s *fixture) {
		c := s.connect()
		sub := c.subscribe(queue)
		f := sub.next()
		s.equal("again", []string{string(f.Body), f.Headers["redelivered"]}, []string{"late", "true"})
		began := time.Now()
		sub.nack(f)
		f = sub.next()
		if waited := time.Since(began); waited < 400*time.Millisecond-tick {
			s.Errorf("the second delay after a failover was %v, want 400ms: the count is in the log", waited)
		}
		sub.nack(f)
		c.waitContents(dead, []string{"m0", "late"})
	}
}

// sendGroups sends three messages to each of two groups, alternating between the groups.
func (c *client) sendGroups(queue, prefix string) {
	c.s.Helper()
	for _, b := range numbered(prefix, 0, 3) {
		c.send(queue, "g"+b, "JMSXGroupID", "g")
		c.send(queue, "h"+b, "JMSXGroupID", "h")
	}
}

// backOffGroup rejects the first message of a group and checks that the group stays in order.
func backOffGroup(s *fixture) func(*fixture) {
	const queue = "/queue/backoff.group"
	begin := func(s *fixture, prefix string) *sub {
		c := s.connect()
		c.sendGroups(queue, prefix)
		sub := c.subscribe(queue, "activemq.prefetchSize", "1")
		f := sub.next()
		s.equal("first", []string{string(f.Body)}, []string{"g" + prefix + "0"})
		sub.nack(f)
		return sub
	}
	end := func(sub *sub, prefix string) {
		groups := map[byte][]string{}
		for _, b := range sub.take(6) {
			groups[b[0]] = append(groups[b[0]], b)
		}
		sub.c.s.equal("both groups", slices.Concat(groups['g'], groups['h']), slices.Concat(numbered("g"+prefix, 0, 3), numbered("h"+prefix, 0, 3)))
		sub.unsubscribe()
	}
	end(begin(s, "a"), "a")
	begin(s, "b")
	return func(s *fixture) {
		end(s.connect().subscribe(queue, "activemq.prefetchSize", "1"), "b")
		end(begin(s, "c"), "c")
	}
}
