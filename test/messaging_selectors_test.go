package test

import (
	"fmt"
	"slices"
)

// longBacklog is a number of messages that exceeds a queue's in-memory window.
const longBacklog = 20_000

var selectorRules = []rule{
	{name: "a selector finds its messages behind a long backlog", before: selectFar},
	{name: "consumers with and without selectors share a queue", before: selectShared},
	{name: "a thousand consumers each select their reply", before: selectReplies},
	{name: "topic subscriptions receive only matching messages", before: selectTopic},
	{name: "a rolled-back acknowledgement leaves the message with the selecting consumer", before: selectRolledBack},
}

// selectFar selects messages at the end and in the middle of a long backlog.
func selectFar(s *fixture) func(*fixture) {
	const queue = "/queue/select.far"
	match := func(i int) bool { return i == longBacklog/2 || i >= longBacklog-4 }
	all := numbered("far-", 0, longBacklog)
	var want []string
	for i, b := range all {
		if match(i) {
			want = append(want, b)
		}
	}
	c := s.connect()
	c.fill(queue, all, func(i int) []string {
		return []string{"kind", map[bool]string{true: "needle", false: "hay"}[match(i)], "size", fmt.Sprint(i % 10)}
	})
	const selector = "kind = 'needle' AND size BETWEEN 0 AND 9"
	sub := c.subscribe(queue, "selector", selector)
	s.equal("selected", sub.take(2), want[:2])
	s.equal("selected", bodies(sub.peek(3)), want[2:])
	sub.wantNoMessages()
	return func(s *fixture) {
		c := s.connect()
		s.equal("browsed", c.browse(queue, "selector", selector), want[2:])
		sub := c.subscribe(queue, "selector", selector)
		for _, w := range want[2:] {
			f := sub.next()
			if string(f.Body) != w || f.Headers["redelivered"] != "true" {
				s.Fatalf("%s, redelivered %q, want %s once more", f.Body, f.Headers["redelivered"], w)
			}
			sub.ack(f)
		}
		hay := c.subscribe(queue, "activemq.prefetchSize", "1000")
		s.equal("the rest", hay.take(longBacklog-len(want)), slices.DeleteFunc(all, func(b string) bool { return slices.Contains(want, b) }))
	}
}

// selectShared has two consumers with different selectors and a third that consumes the unmatched
// messages.
func selectShared(s *fixture) func(*fixture) {
	const queue = "/queue/select.shared"
	round := func(s *fixture, from, to int) {
		c := s.connect()
		red := c.subscribe(queue, "selector", "colour = 'red'")
		big := c.subscribe(queue, "selector", "colour <> 'red' AND size > 5")
		c.fill(queue, numbered("m", from, to), func(i int) []string {
			return []string{"colour", []string{"red", "green", "blue"}[(from+i)%3], "size", fmt.Sprint((from + i) % 10)}
		})
		var reds, bigs, others []string
		for i := from; i < to; i++ {
			b := fmt.Sprintf("m%d", i)
			switch {
			case i%3 == 0:
				reds = append(reds, b)
			case i%10 > 5:
				bigs = append(bigs, b)
			default:
				others = append(others, b)
			}
		}
		s.equal("red", red.take(len(reds)), reds)
		s.equal("big", big.take(len(bigs)), bigs)
		s.equal("unmatched messages", c.browse(queue), others)
		red.unsubscribe()
		big.unsubscribe()
		s.equal("the others", c.subscribe(queue).take(len(others)), others)
	}
	round(s, 0, 120)
	return func(s *fixture) { round(s, 120, 240) }
}

// selectReplies does request and reply over one queue. The replies arrive in reverse order, and one
// consumer unsubscribes before its reply arrives.
func selectReplies(s *fixture) func(*fixture) {
	const queue, n = "/queue/select.answers", 1000
	round := func(s *fixture, name string) {
		c := s.connect()
		var subs []*sub
		for i := range n {
			subs = append(subs, c.subscribe(queue, "selector", fmt.Sprintf("JMSCorrelationID = '%s-%d'", name, i), "activemq.prefetchSize", "1"))
		}
		subs[7].unsubscribe()
		answers := numbered(name+"-", 0, n)
		slices.Reverse(answers)
		s.connect().fill(queue, answers, func(i int) []string { return []string{"correlation-id", answers[i]} })
		for i, b := range subs {
			if i != 7 {
				s.equal("answer", b.take(1), []string{fmt.Sprintf("%s-%d", name, i)})
			}
		}
	}
	round(s, "first")
	return func(s *fixture) {
		round(s, "second")
		c := s.connect()
		s.equal("replies without a consumer", c.subscribe(queue).take(2), []string{"first-7", "second-7"})
		s.equal("left", c.browse(queue), nil)
	}
}

// selectTopic has a non-durable and a durable subscription, both with selectors.
func selectTopic(s *fixture) func(*fixture) {
	const topic = "/topic/select.news"
	publish := func(s *fixture, prefix string) {
		s.connect().fill(topic, numbered(prefix, 0, 30), func(i int) []string { return []string{"n", fmt.Sprint(i % 3)} })
	}
	third := func(prefix string, from int) (list []string) {
		for i := from; i < 30; i += 3 {
			list = append(list, fmt.Sprintf("%s%d", prefix, i))
		}
		return list
	}
	c := s.connect("client-id", "select-news")
	ones := c.subscribe(topic, "selector", "n = 1")
	twos := c.durable(topic, "twos", "selector", "n = 2")
	publish(s, "a")
	s.equal("live", ones.take(10), third("a", 1))
	s.equal("durable", twos.take(4), third("a", 2)[:4])
	c.Close()
	publish(s, "b")
	return func(s *fixture) {
		publish(s, "c")
		c := s.connect("client-id", "select-news")
		twos := c.durable(topic, "twos", "selector", "n = 2")
		s.equal("durable", twos.take(26), slices.Concat(third("a", 2)[4:], third("b", 2), third("c", 2)))
		ones := c.subscribe(topic, "selector", "n = 1")
		publish(s, "d")
		s.equal("live", ones.take(10), third("d", 1))
		s.equal("durable", twos.take(10), third("d", 2))
		ones.wantNoMessages()
		twos.wantNoMessages()
	}
}

// selectRolledBack rolls back a transaction that contains an acknowledgement and a send.
func selectRolledBack(s *fixture) func(*fixture) {
	const queue = "/queue/select.rollback"
	c := s.connect()
	c.fill(queue, numbered("m", 0, 10), func(i int) []string { return []string{"even", fmt.Sprint(i%2 == 0)} })
	even := c.subscribe(queue, "selector", "even = TRUE")
	c.begin("t")
	f := even.next()
	even.ack(f, "transaction", "t")
	c.send(queue, "never", "even", "true", "transaction", "t")
	c.abort("t")
	s.equal("even", bodies(even.peek(4)), []string{"m2", "m4", "m6", "m8"})
	even.wantNoMessages() // the client still holds m0 and may acknowledge it again
	even.ack(f)
	return func(s *fixture) {
		c := s.connect()
		even := c.subscribe(queue, "selector", "even = TRUE")
		s.equal("even", even.take(4), []string{"m2", "m4", "m6", "m8"})
		s.equal("odd", c.subscribe(queue).take(5), []string{"m1", "m3", "m5", "m7", "m9"})
	}
}
