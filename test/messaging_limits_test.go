package test

import (
	"fmt"
	"slices"
	"strings"
)

var limitRules = []rule{
	{name: "a full queue rejects messages with a reason", before: fullQueue,
		policy: `<policyEntry queue="limit.reject" maxQueueMessages="5" producerFlowControl="false"/>`},
	{name: "a full queue drops its oldest messages", before: dropOldest,
		policy: `<policyEntry queue="limit.drop" maxQueueMessages="5" overflow="dropOldest"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ."/></deadLetterStrategy></policyEntry>`},
	{name: "a non-persistent backlog spills and keeps its order", before: spills,
		policy: `<policyEntry queue="limit.spill" memoryLimit="64kb"/>`},
	{name: "a message that is sent twice is stored once", before: duplicateSends},
	{name: "deleting an inactive queue loses no message", before: inactive,
		policy: `<policyEntry queue="inactive.>" gcInactiveDestinations="true" inactiveTimeoutBeforeGC="50"/>`},
	{name: "a configured destination exists from the start", before: startup,
		elements: `<destinations><queue physicalName="Consumer.Early.VirtualTopic.Startup"/></destinations>`},
	{name: "messages of a megabyte in transactions", before: bigTransactions},
}

// fullQueue sends to a queue until the queue rejects a message.
func fullQueue(s *fixture) func(*fixture) {
	const queue = "/queue/limit.reject"
	c := s.connect()
	c.fill(queue, numbered("m", 0, 5), nil)
	c.wantError([]string{"limit.reject", "5", "100%"}, "SEND", "too much", "destination", queue, "persistent", "true")
	return func(s *fixture) {
		s.connect().wantError([]string{"limit.reject"}, "SEND", "too much", "destination", queue, "persistent", "true")
		c := s.connect()
		sub := c.subscribe(queue, "activemq.prefetchSize", "1")
		s.equal("taken", sub.take(1), []string{"m0"})
		c.send(queue, "m5")
		s.equal("the rest", sub.take(5), numbered("m", 1, 6))
	}
}

func dropOldest(s *fixture) func(*fixture) {
	const queue, dead = "/queue/limit.drop", "/queue/DLQ.limit.drop"
	c := s.connect()
	c.fill(queue, numbered("m", 0, 8), nil)
	c.waitContents(dead, numbered("m", 0, 3))
	return func(s *fixture) {
		c := s.connect()
		c.send(queue, "m8")
		c.waitContents(dead, numbered("m", 0, 4))
		s.equal("the newest", c.subscribe(queue).take(5), numbered("m", 4, 9))
	}
}

// spills checks the order of mixed persistent and non-persistent messages from one producer when
// the queue exceeds its memory limit.
func spills(s *fixture) func(*fixture) {
	const queue, n = "/queue/limit.spill", 2000
	list := numbered("m", 0, n)
	for i := range list {
		list[i] += strings.Repeat(".", 500)
	}
	persistent := func(i int) bool { return i%100 == 0 }
	c := s.connect()
	c.fillMixed(queue, list, persistent)
	sub := c.subscribe(queue)
	s.equal("the first half", sub.take(n/2), list[:n/2])
	return func(s *fixture) {
		rest := list[n/2:]
		if s.afterFailover {
			rest = slices.DeleteFunc(slices.Clone(rest), func(b string) bool { return !persistent(slices.Index(list, b)) })
		}
		s.equal("the second half", s.connect().subscribe(queue).take(len(rest)), rest)
	}
}

// fillMixed sends a mix of persistent and non-persistent messages.
func (c *client) fillMixed(queue string, list []string, persistent func(i int) bool) {
	c.s.Helper()
	for i, b := range list {
		c.s.checker.sent(b)
		c.s.must(c.Post("SEND", []byte(b), "destination", queue, "persistent", fmt.Sprint(persistent(i))))
	}
	c.do("SEND", "end", "destination", "/queue/limit.end", "persistent", "false")
}

// duplicateSends resends messages, as a client does when it missed the confirmations.
func duplicateSends(s *fixture) func(*fixture) {
	const queue = "/queue/twice"
	send := func(c *client, n int) {
		c.send(queue, fmt.Sprintf("m%d", n), "quorate-producer", "p", "quorate-sequence", fmt.Sprint(n))
	}
	c := s.connect()
	for _, n := range []int{1, 2, 2, 3, 1} {
		send(c, n)
	}
	s.equal("once", c.browse(queue), numbered("m", 1, 4))
	// A client without sequence numbers gives each message an id instead.
	for _, b := range []string{"x", "y", "x"} {
		c.send("/queue/twice.id", b, "duplicate-id", b)
	}
	return func(s *fixture) {
		c := s.connect()
		for _, n := range []int{3, 2, 4, 4} {
			send(c, n)
		}
		s.equal("once", c.subscribe(queue).take(4), numbered("m", 1, 5))
		s.equal("left", c.browse(queue), nil)
		for _, b := range []string{"y", "z"} {
			c.send("/queue/twice.id", b, "duplicate-id", b)
		}
		s.equal("once by id", c.browse("/queue/twice.id"), []string{"x", "y", "z"})
	}
}

// inactive uses queues just as they are about to be deleted for inactivity. The queues stay idle for
// different times around the limit. A witness queue shows that the broker deletes queues meanwhile.
func inactive(s *fixture) func(*fixture) {
	const queues, deletions = 8, 4
	play := func(s *fixture) {
		c, polls := s.connect(), 0
		use := func(name string) {
			body := fmt.Sprint(name, "/", polls)
			c.send("/queue/"+name, body)
			sub := c.subscribe("/queue/" + name)
			s.equal(name, sub.take(1), []string{body})
			sub.unsubscribe()
		}
		for range deletions {
			use("inactive.witness")
			eventually(s.wait(), s.T, "the witness queue is deleted", func() error {
				for q := range queues {
					if polls%(3+q) == 0 {
						use(fmt.Sprint("inactive.", q))
					}
				}
				polls++
				return s.checkDeleted("inactive.witness")
			})
		}
	}
	play(s)
	s.connect().send("/queue/inactive.0", "stays")
	return func(s *fixture) {
		c := s.connect()
		s.equal("stays", c.subscribe("/queue/inactive.0").take(1), []string{"stays"})
		c.do("DISCONNECT", "")
		play(s)
	}
}

// startup checks that a configured consumer queue of a virtual topic receives messages before it
// has had a consumer.
func startup(s *fixture) func(*fixture) {
	c := s.connect()
	c.send("/topic/VirtualTopic.Startup", "early")
	return func(s *fixture) {
		c := s.connect()
		c.send("/topic/VirtualTopic.Startup", "late")
		s.equal("from the start", c.subscribe("/queue/Consumer.Early.VirtualTopic.Startup").take(2), []string{"early", "late"})
	}
}

// bigTransactions commits one large transaction, rolls one back and leaves one open.
func bigTransactions(s *fixture) func(*fixture) {
	const queue, size = "/queue/big", 1 << 20
	big := func(name string) string { return name + strings.Repeat("x", size) }
	c := s.connect()
	for _, tx := range []string{"commit", "abort", "open"} {
		c.begin(tx)
		for i := range 4 {
			c.send(queue, big(fmt.Sprint(tx, i)), "transaction", tx, "n", fmt.Sprint(i))
		}
	}
	c.abort("abort")
	c.commit("commit")
	return func(s *fixture) {
		c := s.connect()
		odd := c.subscribe(queue, "selector", "n = 1 OR n = 3", "activemq.prefetchSize", "1")
		s.equal("odd", odd.take(2), []string{big("commit1"), big("commit3")})
		s.equal("even", c.subscribe(queue).take(2), []string{big("commit0"), big("commit2")})
		s.equal("left", c.browse(queue), nil)
	}
}
