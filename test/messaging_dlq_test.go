package test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

var deadRules = []rule{
	{name: "an expired message is dead-lettered with its reason", before: expired,
		policy: `<policyEntry queue="expire.>" expireMessagesPeriod="100"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ."/></deadLetterStrategy></policyEntry>`},
	{name: "a poison message goes to an individual dead letter queue", before: poison,
		policy: `<policyEntry queue="poison.own" maximumRedeliveries="1" initialRedeliveryDelay="1"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ." queueSuffix=".dead"/></deadLetterStrategy></policyEntry>`},
	{name: "a durable subscription has its own dead letter queue", before: poisonDurable,
		policy: `<policyEntry topic="poison.topic"><deadLetterStrategy><individualDeadLetterStrategy topicPrefix="DLT." destinationPerDurableSubscriber="true"/></deadLetterStrategy></policyEntry>`},
	{name: "several queues share a named dead letter queue", before: poisonShared,
		policy: `<policyEntry queue="poison.shared.>" maximumRedeliveries="0"><deadLetterStrategy><sharedDeadLetterStrategy><deadLetterQueue><queue physicalName="DLQ.shared"/></deadLetterQueue></sharedDeadLetterStrategy></deadLetterStrategy></policyEntry>`},
	{name: "a discarding strategy keeps no dead letter", before: poisonDiscarded,
		policy: `<policyEntry queue="poison.gone" maximumRedeliveries="0" expireMessagesPeriod="100"><deadLetterStrategy><discarding/></deadLetterStrategy></policyEntry>`},
	{name: "a failover alone does not dead-letter a message", before: noPoison,
		policy: `<policyEntry queue="poison.not" maximumRedeliveries="0"/>`},
}

// expiresIn returns the expires header for a message with time to live d.
func expiresIn(d time.Duration) []string {
	return []string{"expires", strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10)}
}

// expired has one message that expires before the failover and one that expires during it.
func expired(s *fixture) func(*fixture) {
	c := s.connect()
	c.send("/queue/expire.a", "short", expiresIn(50*time.Millisecond)...)
	c.send("/queue/expire.a", "stays")
	c.waitContents("/queue/DLQ.expire.a", []string{"short"})
	letter := c.browseFrames("/queue/DLQ.expire.a")[0]
	for header, want := range map[string]string{"expires": "0", "persistent": "true"} {
		if letter.Headers[header] != want {
			s.Errorf("a dead letter has %s %q, want %q", header, letter.Headers[header], want)
		}
	}
	if cause := letter.Headers["dlqDeliveryFailureCause"]; !strings.Contains(cause, "Expired") {
		s.Errorf("the reason is %q", cause)
	}
	if letter.Headers["originalExpiration"] == "" {
		s.Errorf("there is no originalExpiration: %v", letter.Headers)
	}
	c.send("/queue/expire.b", "soon", expiresIn(time.Second)...)
	return func(s *fixture) {
		c := s.connect()
		c.waitContents("/queue/DLQ.expire.b", []string{"soon"})
		s.equal("expire.a", c.browse("/queue/expire.a"), []string{"stays"})
		s.equal("expire.b", c.browse("/queue/expire.b"), nil)
		s.equal("dead letters", c.subscribe("/queue/DLQ.expire.a").take(1), []string{"short"})
	}
}

// poison rejects a message until it exceeds the redelivery limit.
func poison(s *fixture) func(*fixture) {
	const queue, dead = "/queue/poison.own", "/queue/DLQ.poison.own.dead"
	c := s.connect()
	sub := c.subscribe(queue)
	c.send(queue, "poison", "colour", "green", "correlation-id", "x")
	sub.nack(sub.next())
	f := sub.next()
	if f.Headers["redelivered"] != "true" {
		s.Errorf("redelivered without the redelivered flag: %v", f.Headers)
	}
	sub.nack(f)
	c.waitContents(dead, []string{"poison"})
	letter := c.browseFrames(dead)[0]
	for header, want := range map[string]string{"colour": "green", "correlation-id": "x", "original-destination": queue} {
		if letter.Headers[header] != want {
			s.Errorf("a dead letter has %s %q, want %q", header, letter.Headers[header], want)
		}
	}
	if letter.Headers["dlqDeliveryFailureCause"] == "" {
		s.Error("the dead letter has no failure cause")
	}
	c.send(queue, "once")
	sub.nack(sub.next()) // the count is replicated, so one delivery remains after the failover
	sub.unsubscribe()
	return func(s *fixture) {
		c := s.connect()
		sub := c.subscribe(queue)
		f := sub.next()
		s.equal("again", []string{string(f.Body), f.Headers["redelivered"]}, []string{"once", "true"})
		sub.nack(f)
		c.waitContents(dead, []string{"poison", "once"})
		s.equal("the queue", c.browse(queue), nil)
		s.equal("dead letters", c.subscribe(dead).take(2), []string{"poison", "once"})
	}
}

// poisonDurable has two durable subscriptions, one of which rejects its messages.
func poisonDurable(s *fixture) func(*fixture) {
	const topic, dead = "/topic/poison.topic", "/queue/DLT.poison.topic.poisoned:bad"
	c := s.connect("client-id", "poisoned")
	bad, good := c.durable(topic, "bad"), c.durable(topic, "good")
	c.send(topic, "one")
	bad.nack(bad.next())
	s.equal("good", good.take(1), []string{"one"})
	c.waitContents(dead, []string{"one"})
	c.send(topic, "two")
	return func(s *fixture) {
		c := s.connect("client-id", "poisoned")
		bad, good := c.durable(topic, "bad"), c.durable(topic, "good")
		bad.nack(bad.next())
		s.equal("good", good.take(1), []string{"two"})
		c.waitContents(dead, []string{"one", "two"})
	}
}

// poisonShared has two queues with one dead letter queue.
func poisonShared(s *fixture) func(*fixture) {
	c := s.connect()
	want := []string{}
	for _, q := range []string{"a", "b"} {
		queue := "/queue/poison.shared." + q
		c.send(queue, "from "+q)
		sub := c.subscribe(queue)
		sub.nack(sub.next())
		want = append(want, "from "+q)
		c.waitContents("/queue/DLQ.shared", want)
	}
	return func(s *fixture) {
		c := s.connect()
		sub := c.subscribe("/queue/DLQ.shared")
		f := sub.next()
		for range 16 { // a rolled-back message stays with the client, regardless of the number of rollbacks
			sub.ackAndRollBack(f)
		}
		sub.ack(f)
		got := append(sub.take(1), string(f.Body))
		slices.Sort(got)
		s.equal("dead letters", got, want)
	}
}

func poisonDiscarded(s *fixture) func(*fixture) {
	const queue = "/queue/poison.gone"
	round := func(s *fixture, n int) {
		c := s.connect()
		sub := c.subscribe(queue)
		c.send(queue, fmt.Sprint("poison", n))
		sub.nack(sub.next())
		c.waitContents(queue, nil)
		for _, letter := range c.browseFrames("/queue/ActiveMQ.DLQ") {
			if strings.HasPrefix(string(letter.Body), "poison") {
				s.Errorf("%s is a dead letter", letter.Body)
			}
		}
	}
	round(s, 1)
	return func(s *fixture) { round(s, 2) }
}

// noPoison checks that a failover does not count as a redelivery: a message with
// maximumRedeliveries="0" is delivered before and after it.
func noPoison(s *fixture) func(*fixture) {
	const queue = "/queue/poison.not"
	c := s.connect()
	c.send(queue, "innocent")
	sub := c.subscribe(queue)
	s.equal("delivered", bodies(sub.peek(1)), []string{"innocent"})
	return func(s *fixture) {
		if s.afterFailover {
			s.equal("delivered", s.connect().subscribe(queue).take(1), []string{"innocent"})
		}
	}
}
