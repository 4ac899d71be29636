package test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

var consumerRules = []rule{
	{name: "an exclusive consumer gets everything, and another takes over", before: exclusive},
	{name: "every consumer is exclusive where the policy says so", before: allExclusive,
		policy: `<policyEntry queue="exclusive.all" allConsumersExclusiveByDefault="true"/>`},
	{name: "a consumer of a higher priority comes first", before: consumerPriority},
	{name: "message groups stick, close and move", before: groups},
	{name: "prioritized messages come by priority", before: priorities,
		policy: `<policyEntry queue="priority.>" prioritizedMessages="true" windowMessages="100"/>`},
	{name: "a consumer that does not read does not block others", before: stuckConsumer},
}

// exclusive has an active exclusive consumer and a second one that takes over when the first
// disconnects.
func exclusive(s *fixture) func(*fixture) {
	const queue = "/queue/exclusive"
	round := func(s *fixture, prefix string) {
		first, second := s.connect(), s.connect()
		a := first.subscribe(queue, "activemq.exclusive", "true")
		b := second.subscribe(queue, "activemq.exclusive", "true")
		plain := second.subscribe(queue)
		first.fill(queue, numbered(prefix, 0, 10), nil)
		s.equal("the first", a.take(4), numbered(prefix, 0, 4))
		s.equal("the first", bodies(a.peek(6)), numbered(prefix, 4, 10))
		b.wantNoMessages()
		plain.wantNoMessages()
		first.Close()
		again := b.peek(6)
		s.equal("the second", bodies(again), numbered(prefix, 4, 10))
		for _, f := range again {
			b.ack(f)
		}
		plain.wantNoMessages()
	}
	round(s, "a")
	c := s.connect()
	c.send(queue, "between")
	return func(s *fixture) {
		c := s.connect()
		s.equal("between", c.subscribe(queue, "activemq.exclusive", "true").take(1), []string{"between"})
		c.do("DISCONNECT", "")
		round(s, "b")
	}
}

func allExclusive(s *fixture) func(*fixture) {
	const queue = "/queue/exclusive.all"
	round := func(s *fixture, prefix string) {
		c := s.connect()
		a, b := c.subscribe(queue), c.subscribe(queue)
		c.fill(queue, numbered(prefix, 0, 10), nil)
		s.equal("the first", a.take(10), numbered(prefix, 0, 10))
		b.wantNoMessages()
	}
	round(s, "a")
	return func(s *fixture) { round(s, "b") }
}

// consumerPriority checks that the low-priority consumer receives messages only after the prefetch
// of the high-priority consumer is full.
func consumerPriority(s *fixture) func(*fixture) {
	const queue = "/queue/consumer.priority"
	round := func(s *fixture, prefix string) {
		c := s.connect()
		low := c.subscribe(queue, "activemq.priority", "-5", "activemq.prefetchSize", "3")
		high := c.subscribe(queue, "activemq.priority", "5", "activemq.prefetchSize", "3")
		c.fill(queue, numbered(prefix, 0, 6), nil)
		h, l := high.peek(3), low.peek(3)
		s.equal("high", bodies(h), numbered(prefix, 0, 3))
		s.equal("low", bodies(l), numbered(prefix, 3, 6))
		for i := range 3 {
			high.ack(h[i])
			low.ack(l[i])
		}
	}
	round(s, "a")
	return func(s *fixture) { round(s, "b") }
}

// A groupReader consumes grouped messages and records which consumer owns each group.
type groupReader struct {
	s     *fixture
	owner map[string]*sub
	last  map[string]int
}

func newGroupReader(s *fixture) *groupReader {
	return &groupReader{s: s, owner: map[string]*sub{}, last: map[string]int{}}
}

// take consumes n messages from any of the subscriptions and checks the order and owner of each
// group. Bodies have the form GROUP/NUMBER.
func (g *groupReader) take(n int, subs ...*sub) {
	g.s.Helper()
	for n > 0 {
		i := g.any(subs)
		f := subs[i].next()
		n--
		group, number, _ := strings.Cut(string(f.Body), "/")
		k, err := strconv.Atoi(number)
		g.s.must(err)
		if last, ok := g.last[group]; ok && k != last+1 {
			g.s.Fatalf("group %s: %d came after %d", group, k, last)
		}
		g.last[group] = k
		first := f.Headers["JMSXGroupFirstForConsumer"] == "true"
		switch owner := g.owner[group]; {
		case owner == nil && !first:
			g.s.Errorf("%s is the first of its group for its consumer and has no JMSXGroupFirstForConsumer", f.Body)
		case owner != nil && owner != subs[i]:
			g.s.Fatalf("%s was delivered to a different consumer than the earlier messages of its group", f.Body)
		case owner != nil && first:
			g.s.Errorf("%s is not the first of its group for its consumer and has JMSXGroupFirstForConsumer", f.Body)
		}
		g.owner[group] = subs[i]
		subs[i].ack(f)
	}
}

// any waits until one of the subscriptions has a message and returns its index. All subscriptions
// must belong to one client.
func (g *groupReader) any(subs []*sub) int {
	g.s.Helper()
	i := -1
	g.s.must(subs[0].c.Until(g.s.wait(), func() bool {
		i = slices.IndexFunc(subs, func(b *sub) bool { return b.c.Waiting(b.id) > 0 })
		return i >= 0
	}))
	return i
}

// groups spreads message groups over two consumers. One consumer unsubscribes, and one group is
// closed.
func groups(s *fixture) func(*fixture) {
	const queue, n = "/queue/groups", 4
	send := func(c *client, from, to int) {
		for k := from; k < to; k++ {
			for g := range n {
				c.send(queue, fmt.Sprintf("g%d/%d", g, k), "JMSXGroupID", fmt.Sprintf("g%d", g))
			}
		}
	}
	c := s.connect()
	a, b := c.subscribe(queue, "activemq.prefetchSize", "2"), c.subscribe(queue, "activemq.prefetchSize", "2")
	g := newGroupReader(s)
	send(c, 0, 5)
	g.take(5*n, a, b)
	owned := 0
	for _, owner := range g.owner {
		if owner == a {
			owned++
		}
	}
	if owned != n/2 {
		s.Errorf("one of two consumers has %d of %d groups", owned, n)
	}
	// One consumer unsubscribes, and the other takes over its groups.
	send(c, 5, 6)
	a.unsubscribe()
	for group, owner := range g.owner {
		if owner == a {
			delete(g.owner, group)
		}
	}
	g.take(n, b)
	// A group is closed and then starts again.
	c.send(queue, "g0/6", "JMSXGroupID", "g0", "JMSXGroupSeq", "-1")
	g.take(1, b)
	delete(g.owner, "g0")
	c.send(queue, "g0/7", "JMSXGroupID", "g0")
	g.take(1, b)
	for k := range n {
		g.last[fmt.Sprintf("g%d", k)] = 7
	}
	send(c, 8, 20)
	b.peek(2) // in flight when the master is killed
	last := g.last
	return func(s *fixture) {
		c := s.connect()
		a, b := c.subscribe(queue, "activemq.prefetchSize", "2"), c.subscribe(queue, "activemq.prefetchSize", "2")
		g := newGroupReader(s)
		g.last = last
		g.take(12*n, a, b)
		send(c, 20, 25)
		g.take(5*n, a, b)
	}
}

// priorities checks priority order with a backlog that exceeds the queue's in-memory window.
func priorities(s *fixture) func(*fixture) {
	const queue, n = "/queue/priority.a", 1000
	priority := func(i int) int { return (i * 7) % 10 }
	order := func(list []int) (want []string) {
		for p := 9; p >= 0; p-- {
			for _, i := range list {
				if priority(i) == p {
					want = append(want, fmt.Sprintf("p%d", i))
				}
			}
		}
		return want
	}
	var list []int
	for i := range n {
		list = append(list, i)
	}
	c := s.connect()
	c.fill(queue, numbered("p", 0, n), func(i int) []string { return []string{"priority", strconv.Itoa(priority(i))} })
	want := order(list)
	sub := c.subscribe(queue, "activemq.prefetchSize", "1")
	s.equal("by priority", sub.take(150), want[:150])
	sub.unsubscribe()
	return func(s *fixture) {
		c := s.connect()
		// Each new message is delivered after the existing messages of the same priority.
		c.send(queue, "top", "priority", "9")
		c.send(queue, "bottom", "priority", "0")
		sub := c.subscribe(queue, "activemq.prefetchSize", "1")
		rest := slices.Concat([]string{"top"}, want[150:], []string{"bottom"})
		s.equal("by priority", sub.take(n-150+2), rest)
	}
}

// stuckConsumer sends large messages to two consumers, one of which never reads.
func stuckConsumer(s *fixture) func(*fixture) {
	const queue, size = "/queue/stuck", 1 << 20
	big := func(prefix string, n int) []string {
		list := numbered(prefix, 0, n)
		for i := range list {
			list[i] += strings.Repeat(" ", size)
		}
		return list
	}
	c := s.connect()
	first := big("a", 8)
	c.subscribe(queue, "activemq.prefetchSize", "4") // never read
	free := c.subscribe(queue, "activemq.prefetchSize", "1")
	c.fill(queue, first, nil)
	got := free.take(4)
	for _, b := range got {
		if len(b) != len(first[0]) {
			s.Errorf("received %d of %d bytes", len(b), len(first[0]))
		}
	}
	return func(s *fixture) {
		c := s.connect()
		var want []string
		for _, b := range first {
			if !slices.Contains(got, b) {
				want = append(want, b[:2])
			}
		}
		again := c.subscribe(queue).take(4)
		for i := range again {
			again[i] = again[i][:2]
		}
		s.equal("unread messages", again, want)
	}
}
