package test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/console"
)

var adminRules = []rule{
	{name: "a paused queue delivers nothing until it is resumed", before: paused},
	{name: "a queue is purged while a selector scans it", before: purged},
	{name: "dead letters are moved back to their original queue", before: retried,
		policy: `<policyEntry queue="admin.retry"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ."/></deadLetterStrategy></policyEntry>`},
	{name: "a message group is unassigned from its consumer", before: droppedGroup},
	{name: "an unused queue is deleted and a used queue is kept", before: collected},
}

// admin runs a command of the binary against the cluster, as an operator does.
func (s *fixture) admin(args ...string) string {
	s.Helper()
	for _, n := range s.c.Nodes {
		if n.Running() {
			args = append(args, "--data", n.Dir)
		}
	}
	out, err := quorate(s.wait(), args...)
	if err != nil {
		s.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// paused pauses a queue before the failover and resumes it afterwards.
func paused(s *fixture) func(*fixture) {
	const queue = "/queue/admin.pause"
	c := s.connect()
	sub := c.subscribe(queue)
	c.send(queue, "before")
	s.equal("before", sub.take(1), []string{"before"})
	s.admin("queue", "pause", "admin.pause")
	c.fill(queue, numbered("m", 0, 10), nil)
	s.equal("pending messages", c.browse(queue), numbered("m", 0, 10))
	sub.wantNoMessages()
	sub.unsubscribe()
	return func(s *fixture) {
		c := s.connect()
		sub := c.subscribe(queue)
		c.send(queue, "m10")
		s.equal("pending messages", c.browse(queue), numbered("m", 0, 11))
		sub.wantNoMessages()
		s.admin("queue", "resume", "admin.pause")
		s.equal("resumed", sub.take(11), numbered("m", 0, 11))
	}
}

// purged purges a long queue that has a consumer whose selector matches nothing.
func purged(s *fixture) func(*fixture) {
	const queue = "/queue/admin.purge"
	round := func(s *fixture, prefix string) {
		c := s.connect()
		c.fill(queue, numbered(prefix, 0, 5000), nil)
		needle := c.subscribe(queue, "selector", "kind = 'needle'")
		held := c.subscribe(queue, "activemq.prefetchSize", "1").next()
		s.admin("queue", "purge", "admin.purge")
		c.send(queue, prefix+" needle", "kind", "needle")
		s.equal("sent after the purge", needle.take(1), []string{prefix + " needle"})
		for _, b := range c.browse(queue) {
			if b != string(held.Body) {
				s.Fatalf("%s is there after the purge", b)
			}
		}
		c.do("DISCONNECT", "")
	}
	round(s, "a")
	return func(s *fixture) {
		c := s.connect()
		for _, b := range c.browse(queue) {
			if b != "a0" {
				s.Fatalf("%s is there after the purge and a failover", b)
			}
		}
		round(s, "b")
	}
}

func retried(s *fixture) func(*fixture) {
	const queue, dead = "/queue/admin.retry", "/queue/DLQ.admin.retry"
	c := s.connect()
	c.fill(queue, numbered("m", 0, 5), nil)
	sub := c.subscribe(queue)
	for _, f := range sub.peek(5) {
		sub.nack(f)
	}
	sub.unsubscribe()
	c.waitContents(dead, numbered("m", 0, 5))
	return func(s *fixture) {
		s.admin("queue", "retry", "DLQ.admin.retry")
		s.checker.forget(queue)
		c := s.connect()
		c.waitContents(dead, nil)
		sub := c.subscribe(queue)
		for i, f := range sub.peek(5) {
			if string(f.Body) != fmt.Sprint("m", i) || f.Headers["dlqDeliveryFailureCause"] != "" || f.Headers["destination"] != queue {
				s.Errorf("%s came back as %v", f.Body, f.Headers)
			}
			sub.ack(f)
		}
	}
}

func droppedGroup(s *fixture) func(*fixture) {
	const queue = "/queue/admin.groups"
	round := func(s *fixture, from int) {
		c := s.connect()
		subs := []*sub{c.subscribe(queue), c.subscribe(queue)}
		send := func(k int) {
			c.send(queue, fmt.Sprintf("g/%d", k), "JMSXGroupID", "g")
		}
		g := newGroupReader(s)
		send(from)
		g.take(1, subs...)
		if out := s.admin("queue", "groups", "admin.groups"); !slices.Contains(strings.Fields(out), "g") {
			s.Errorf("the group is not listed:\n%s", out)
		}
		s.admin("queue", "drop-group", "admin.groups", "g")
		delete(g.owner, "g") // the group's next message counts as the first for its new consumer
		send(from + 1)
		g.take(1, subs...)
	}
	round(s, 0)
	return func(s *fixture) { round(s, 2) }
}

// collected checks that an inactive queue is deleted and a queue with a message is not.
func collected(s *fixture) func(*fixture) {
	const used, unused = "/queue/inactive.used", "/queue/inactive.unused"
	c := s.connect()
	c.send(used, "stays")
	sub := c.subscribe(unused)
	c.send(unused, "goes")
	s.equal("taken", sub.take(1), []string{"goes"})
	sub.unsubscribe()
	return func(s *fixture) {
		eventually(s.wait(), s.T, "the unused queue is deleted", func() error { return s.checkDeleted("inactive.unused") })
		if s.checkDeleted("inactive.used") == nil {
			s.Fatal("a queue with a message is gone")
		}
		s.equal("used", s.connect().subscribe(used).take(1), []string{"stays"})
	}
}

// checkDeleted returns an error if the master lists the queue.
func (s *fixture) checkDeleted(queue string) error {
	s.Helper()
	ctx := s.wait()
	var all []console.Destination
	s.must(socketOf(s.c.Master(ctx)).Ask(ctx, "GET", "/api/v1/destinations", nil, &all))
	if slices.ContainsFunc(all, func(d console.Destination) bool { return d.Name == "queue://"+queue }) {
		return fmt.Errorf("the master lists %s", queue)
	}
	return nil
}
