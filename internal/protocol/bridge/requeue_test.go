package bridge

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// changed fails the test unless an operator's command has processed a message.
func (s *testBroker) changed(c master.Change, err error) {
	s.t.Helper()
	if c.Done == 0 || err != nil {
		s.t.Fatalf("the command returned %+v, %v", c, err)
	}
}

// move moves all messages along a path of queues.
func (s *testBroker) move(path ...string) {
	s.t.Helper()
	for i, to := range path[1:] {
		s.changed(s.Broker.Move(s.ctx(), path[i], master.Selection{}, queue(to)))
	}
}

func (s *testBroker) restore() {
	s.t.Helper()
	s.changed(s.Broker.RestoreFromBin(s.ctx(), s.Broker.InBin()[0].ID))
}

// rejectAndRetry dead-letters the message in q and retries it.
func (s *testBroker) rejectAndRetry() {
	s.t.Helper()
	sub := s.consume(s.client(), client.Spec{Destination: "/queue/q"})
	d, err := sub.Receive(s.ctx())
	if err == nil {
		err = d.Nack(s.ctx())
	}
	if err == nil {
		err = sub.Unsubscribe(s.ctx())
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.awaitConsumers("queue://q", 0)
	s.await("the dead letter", func() bool {
		moved, _ := s.Broker.SendBack(s.ctx(), "ActiveMQ.DLQ", master.Selection{}) // the queue may not exist yet
		return moved.Done == 1
	})
}

// The target has stored a message, and a failover of the source loses the acknowledgement. The
// message then leaves its queue and returns. Only intended copies arrive at the target.
func TestForwardedMessageIsEnqueuedAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		operate func(*testBroker)
		expires bool
		copies  int
		ends    string // the last queue of the message, if it is not q
	}{
		"move":        {operate: func(s *testBroker) { s.move("q", "a", "q") }},
		"other queue": {ends: "a", operate: func(s *testBroker) { s.move("q", "a") }},
		"move often":  {operate: func(s *testBroker) { s.move("q", "a", "q", "b", "c", "d", "e", "f", "g", "h", "q") }},
		"failover":    {operate: func(s *testBroker) { s.move("q", "a"); s.Failover(); s.move("a", "q"); s.Failover() }},
		"dead letter": {operate: (*testBroker).rejectAndRetry},
		"remove": {operate: func(s *testBroker) {
			s.changed(s.Broker.Remove(s.ctx(), "q", master.Selection{}))
			s.restore()
		}},
		"purge": {operate: func(s *testBroker) {
			if err := s.Broker.Purge(s.ctx(), "q"); err != nil {
				s.t.Fatal(err)
			}
			s.restore()
		}},
		"copy":                     {copies: 1, operate: func(s *testBroker) { s.move("q", "a"); s.copyAll("a", "q"); s.move("a", "q") }},
		"move to two queues":       {copies: 1, operate: func(s *testBroker) { s.move("q", "a,b"); s.move("a", "q"); s.move("b", "q") }},
		"retry without the expiry": {copies: 1, expires: true, operate: (*testBroker).rejectAndRetry},
	} {
		for _, direction := range []string{"forwarded", "fetched"} {
			t.Run(name+"/"+direction, func(t *testing.T) {
				source, target := startWith(t, master.Config{Name: "source", Bin: master.Bin{Keep: time.Hour, Bytes: 1 << 20}}, 0), start(t, "target")
				near, far := source, target
				if direction == "fetched" {
					near, far = target, source
				}
				m := &message.Message{Destination: queue("q"), Persistent: true, Format: message.Text, Body: []byte("m")}
				if c.expires {
					m.Expiration = time.Now().Add(time.Hour).UnixMilli()
				}
				if _, err := source.Broker.Post(source.ctx(), m); err != nil {
					t.Fatal(err)
				}
				sub := target.consume(target.client(), client.Spec{Destination: "/queue/q"})
				target.Hold(true, false)
				near.connect(far, duplex)
				near.await("the message in flight", func() bool { return near.network.Bridges()[0].UnderWay == 1 })
				source.Hold(true, false)
				target.Hold(false, false)
				target.receive(sub, "m")
				if err := sub.Unsubscribe(target.ctx()); err != nil {
					t.Fatal(err)
				}
				target.awaitConsumers("queue://q", 0)
				source.Failover()

				c.operate(source)
				source.post(queue(cmp.Or(c.ends, "q")), "", "last")
				sub = target.consume(target.client(), client.Spec{Destination: "/queue/" + cmp.Or(c.ends, "q")})
				for range c.copies {
					target.receiveFlagged(sub, "m", true)
				}
				target.receive(sub, "last")
			})
		}
	}
}

// The copies of a fan-out share one key. Both arrive after an operator has merged them.
func TestMergedFanOutIsForwarded(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.post(queue("q,other"), "", "m")
	near.move("q", "other", "q")
	near.post(queue("q"), "", "last")
	near.connect(far)
	far.receive(far.consume(far.client(), client.Spec{Destination: "/queue/q"}), "m", "m", "last")
}

// The producer has sent so many later messages that the target's window no longer covers the first
// key of a moved message. The target must still detect a resend.
func TestResendOfOldMovedMessage(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	post := func(sequence int, text string) {
		m := &message.Message{ID: fmt.Sprint("ID:app:1:1:1:", sequence), Destination: queue("q"), Persistent: true, Format: message.Text, Body: []byte(text)}
		if _, err := source.Broker.Post(source.ctx(), m); err != nil {
			t.Fatal(err)
		}
	}
	post(100, "old")
	source.move("q", "parked")
	post(100+1<<20, "recent")
	sub := target.consume(target.client(), client.Spec{Destination: "/queue/q"})
	source.connect(target)
	target.receive(sub, "recent")
	source.await("the confirmation", func() bool { return source.network.Bridges()[0].Forwarded == 1 })

	target.Hold(true, false)
	source.move("parked", "q")
	source.await("the message in flight", func() bool { return source.network.Bridges()[0].UnderWay == 1 })
	source.Hold(true, false)
	target.Hold(false, false)
	target.receive(sub, "old")
	source.Failover()
	source.post(queue("q"), "", "last")
	target.receive(sub, "last")
}

// The target remembers a message that the restored source has again, but may have passed it back since. The
// target drops only the resends within one life of the source.
func TestRestoredSourceForwardsAgain(t *testing.T) {
	t.Parallel()
	for i := range 4 {
		fetched, toTopic := i&1 != 0, i&2 != 0
		source, target := start(t, "source"), start(t, "target")
		to, sub := queue("q"), target.consume(target.client(), client.Spec{Destination: "/queue/q"})
		if toTopic {
			to, sub = message.Topics("t"), target.resume("ann", "t")
		}
		owner := source
		if fetched {
			owner = target
			target.connect(source, duplex)
		} else {
			source.connect(target)
		}
		if source.awaitConsumers("queue://q", 1); toTopic {
			source.awaitBridgeTopics("t")
		}
		resend := func(text, recovery string) { // the failover loses the acknowledgement
			owner.await("an idle bridge", func() bool { return owner.network.Bridges()[0].UnderWay == 0 })
			target.Hold(true, false)
			source.post(to, "", text)
			owner.await("the message in flight", func() bool { return owner.network.Bridges()[0].UnderWay == 1 })
			source.Hold(true, false)
			target.Hold(false, false)
			target.receive(sub, text)
			source.recovery.Store(&recovery)
			source.Failover()
		}
		resend("1", "restored")
		if !target.receive(sub, "1").Redelivered() {
			t.Error("the second copy lacks the redelivered flag")
		}
		source.post(to, "", "2")
		target.receive(sub, "2")
		resend("3", "restored")
		source.post(to, "", "last")
		target.receive(sub, "last")
	}
}

func TestOperatorsCopyReturnsToItsFirstBroker(t *testing.T) {
	t.Parallel()
	near, far := start(t, "near"), start(t, "far")
	near.connect(far, func(t *Terms) { t.Static = []message.Destination{queue("q")} })
	far.connect(near)
	ann := near.resume("ann", "t")
	far.awaitBridgeTopics("t")
	near.post(queue("q"), "", "m")
	far.await("the copy", func() bool {
		n, _ := far.Broker.Copy(far.ctx(), "q", master.Selection{}, message.Destination{Kind: message.Topic, Name: "t"})
		return n == 1
	})
	near.receive(ann, "m")
}

// A message that moves at each broker is not taken for a duplicate when it returns over a bridge.
func TestMovedMessageIsReplayed(t *testing.T) {
	t.Parallel()
	near, far := startWithReplay(t, "near", 0), startWithReplay(t, "far", 0)
	near.connect(far, duplex)
	near.post(queue("q"), "", "m")
	for _, s := range []*testBroker{far, near, far, near} {
		sub := s.consume(s.client(), client.Spec{Destination: "/queue/q"})
		if _, err := sub.Receive(s.ctx()); err != nil {
			t.Fatal(err)
		}
		if err := sub.Unsubscribe(s.ctx()); err != nil {
			t.Fatal(err)
		}
		near.awaitConsumers("queue://q", 0)
		far.awaitConsumers("queue://q", 0)
		s.await("the move", func() bool {
			c, err := s.Broker.Move(s.ctx(), "q", master.Selection{}, queue("parked"))
			return c.Done == 1 && err == nil
		})
		s.move("parked", "q")
	}
}

// A forwarded message of a durable subscription is dead-lettered after a failover, and retried.
func TestRetryIntoTheBridgesSubscription(t *testing.T) {
	t.Parallel()
	source, target := start(t, "source"), start(t, "target")
	l := link{source: source, target: target}
	sub := target.resume("s", "t")
	l.up()
	source.awaitBridgeTopics("t")
	target.Hold(true, false)
	source.post(topics("t")[0], "", "m")
	source.await("the message in flight", func() bool { return source.network.Bridges()[0].UnderWay == 1 })
	source.Hold(true, false)
	target.Hold(false, false)
	target.receive(sub, "m")
	source.network.Cut()
	source.Failover()
	l.down()

	l.up(func(t *Terms) { t.Excluded = topics("t") })
	source.awaitBridgeTopics()
	l.down()
	l.up()
	source.awaitBridgeTopics("t")
	source.changed(source.Broker.SendBack(source.ctx(), "ActiveMQ.DLQ", master.Selection{}))
	source.post(topics("t")[0], "", "last")
	target.receive(sub, "last")
}

// A lost acknowledgement leaves one copy of a message at b, and its resend goes to c. Each of the two
// brokers then forwards its copy to the other, which must not leave both without the message.
func TestCopiesOfAResendCross(t *testing.T) {
	t.Parallel()
	a, b, c := start(t, "a"), start(t, "b"), start(t, "c")
	static := func(t *Terms) { t.MessageTTL, t.StaticOnly, t.Static = 2, true, []message.Destination{queue("q")} }
	forward := func(from, to *testBroker) {
		from.connect(to, static)
		from.await("the confirmation", func() bool { return from.network.Bridges()[0].Forwarded == 1 })
		link{source: from}.down()
	}
	a.post(queue("q"), "", "m")
	a.Hold(true, false)
	a.connect(b, static)
	a.await("the marks", a.CommitMarks)
	a.await("the confirmation", func() bool { return a.network.Bridges()[0].Forwarded == 1 })
	a.network.Cut()
	a.Failover()
	a.resetNetwork()

	forward(a, c)
	forward(b, c)
	forward(c, b)
	for _, s := range []*testBroker{b, c} {
		s.post(queue("q"), "", "last")
		s.receiveFlagged(s.consume(s.client(), client.Spec{Destination: "/queue/q"}), "m", true)
	}
}

// Two subscriptions read one queue, and the target refuses a message of one.
func TestRefusalPausesAllSubscriptionsOfAQueue(t *testing.T) {
	t.Parallel()
	cfg, p := master.Config{Name: "b", Limits: master.Limits{SendTimeout: 50 * time.Millisecond}}, policy.Default()
	p.QueueMessages = 10
	cfg.Policies.Entries = []policy.Entry{{Pattern: "q.a", Policy: p}}
	a, b := start(t, "a"), startWith(t, cfg, 0)
	sub := b.consume(b.client(), client.Spec{Destination: "/queue/q.a"})
	a.connect(b, twoHops, func(t *Terms) { t.Prefetch, t.Static = 4, []message.Destination{queue("q.>")} })
	a.awaitConsumers("queue://q.a", 2)
	a.send(a.client(), "/queue/q.a", numbers(1, 20)...)
	a.awaitTrouble("is Full")
	b.receive(sub, numbers(1, 20)...)
}

func TestMovedMessageInAQueueWithALongName(t *testing.T) {
	t.Parallel()
	a, b, name := start(t, "a"), start(t, "b"), strings.Repeat("q", 1000)
	a.send(a.client(), "/queue/parked", "1")
	a.move("parked", name)
	a.connect(b)
	b.receive(b.consume(b.client(), client.Spec{Destination: "/queue/" + name}), "1")
}
