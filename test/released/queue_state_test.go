package released

import (
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func writeRedeliveryDelay(s *scene) {
	c := s.stomp()
	c.send(s.queue("delayed"), "rejected")
	c.do("NACK", "", "id", c.next(c.subscribe(s.queue("delayed"))).Headers["ack"])
}

// Without the stored delay, the consumer would receive the rejected message first.
func checkRedeliveryDelay(s *scene) {
	c := s.stomp()
	c.send(s.queue("delayed"), "new")
	c.consume(c.subscribe(s.queue("delayed")), "new")
	c.holds(s.queue("delayed"), "rejected")
}

func selectingQueue(s *scene) string { return "/queue/Consumer.a." + s.name("virtual") }

func writeCachedSelector(s *scene) {
	c := s.stomp()
	c.do("UNSUBSCRIBE", "", "id", c.subscribe(selectingQueue(s), "selector", "colour = 'red'"))
	publishColours(s, s.topic("virtual"), "old")
}

// Without the stored selector, a queue that has no consumer would receive nothing.
func checkCachedSelector(s *scene) {
	publishColours(s, s.topic("virtual"), "new")
	s.stomp().drain(selectingQueue(s), "old", "new")
}

func writeMarks(s *scene) {
	c := s.stomp()
	c.send(s.queue("marks.pending"), "never delivered")
	c.sendAll(s.queue("marks.delivered"), "first", "second")
	id := c.subscribe(s.queue("marks.delivered"))
	c.next(id)
	c.next(id)
}

// A node without marks would flag all messages, and one that misread them might flag none. A restored
// cluster must flag all, because the original cluster may have delivered them after the backup.
func checkMarks(s *scene) {
	c := s.stomp()
	flagged := func(subscription string) bool { return c.next(subscription).Headers["redelivered"] == "true" }
	s.equal("flag of the pending message", flagged(c.subscribe(s.queue("marks.pending"))), s.node.restored)
	id := c.subscribe(s.queue("marks.delivered"))
	s.equal("flags of the delivered messages", []bool{flagged(id), flagged(id)}, []bool{true, true})
}

// subscribeWithLongSelector activates a durable subscription whose selector has more than 16 KiB. Such a
// selector does not fit into a STOMP header.
func subscribeWithLongSelector(s *scene) *openWireClient {
	c := s.openWireAs(wire.ConnectionInfo{ClientID: s.name("long.subscriber")})
	ok(s, c.Ask(s.ctx, &wire.ConsumerInfo{ConsumerID: c.Consumer(1), Destination: &wire.Destination{Kind: wire.TypeTopic, Name: s.name("long")},
		PrefetchSize: 10, SubscriptionName: "long", Selector: "colour IN ('" + strings.Repeat("x", 20<<10) + "', 'red')"}))
	return c
}

func writeLongSelector(s *scene) {
	subscribeWithLongSelector(s).Close()
	publishColours(s, s.topic("long"), "old")
}

func checkLongSelector(s *scene) {
	publishColours(s, s.topic("long"), "new")
	c := subscribeWithLongSelector(s)
	for _, body := range []string{"old", "new"} {
		s.equal("message", string(c.next().Message.Content), body)
	}
}

func writeOperatorTopic(s *scene) { s.operator("topic", "create", s.name("created")) }

func checkOperatorTopic(s *scene) {
	type topic struct{ Name string }
	s.equal("topics", list[topic](s, "topic", "list", s.name("created")), []topic{{s.name("created")}})
}
