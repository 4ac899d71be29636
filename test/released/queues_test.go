package released

import (
	"strconv"
	"strings"
)

func writeQueue(s *scene) {
	c := s.stomp()
	c.send(s.queue("queue"), "first", "correlation-id", "c1", "reply-to", "/queue/replies", "type", "order", "priority", "7",
		"JMSXGroupID", "g1", "expires", "4102444800000", "colour", "grün")
	c.sendAll(s.queue("queue"), "", "binary \x00\xff")
	for i, f := range c.browse(s.queue("queue")) {
		s.observe("queue."+strconv.Itoa(i), f.Headers)
	}
}

func checkQueue(s *scene) {
	c := s.stomp()
	for i, f := range c.holds(s.queue("queue"), "first", "", "binary \x00\xff") {
		s.asObserved("queue."+strconv.Itoa(i), f.Headers)
	}
	c.send(s.queue("queue"), "new")
	c.drain(s.queue("queue"), "first", "", "binary \x00\xff", "new")
}

// The index copy and the log copy of the feature share one queue, so that the log contains an
// acknowledgement of a message that is in the index.
const commonQueue = "/queue/acknowledgements"

func writeAcknowledgements(s *scene) {
	c := s.stomp()
	c.sendAll(commonQueue, s.name("kept"), s.name("a"), s.name("b"))
	id := c.subscribe(commonQueue)
	for f := c.next(id); string(f.Body) != s.name("b"); f = c.next(id) {
		if body := string(f.Body); body == s.name("a") || body == inIndex+".b" {
			c.do("ACK", "", "id", f.Headers["ack"])
		}
	}
}

func checkAcknowledgements(s *scene) {
	s.stomp().holds(commonQueue, inIndex+".kept", inLog+".kept", inLog+".b")
}

func writePriorities(s *scene) {
	c := s.stomp()
	for _, priority := range []string{"4", "0", "9", "5"} {
		c.send(s.queue("priorities"), priority, "priority", priority)
	}
}

func checkPriorities(s *scene) { s.stomp().drain(s.queue("priorities"), "9", "5", "4", "0") }

// large returns a body that compresses well. The length of its repeating text is prime, so a
// misplaced part changes the body.
func large(size int) string {
	const period = "the quick brown fox jumps over the lazy dog" // 43 bytes
	return strings.Repeat(period, size/len(period)+1)[:size]
}

// The store keeps a body above 256 KiB in parts, and uploads one above 900 KiB in several log entries.
var bodies = []string{"small", large(300 << 10), large(1100 << 10)}

func writeBodies(s *scene) {
	c := s.stomp()
	c.sendAll(s.queue("own"), bodies...)
	c.sendAll(s.queue("shared.a")+","+s.queue("shared.b")+","+s.queue("shared.c"), bodies[:2]...)
	c.drain(s.queue("shared.a"), bodies[:2]...)
}

func checkBodies(s *scene) {
	c := s.stomp()
	c.drain(s.queue("own"), bodies...)
	c.holds(s.queue("shared.a"))
	c.drain(s.queue("shared.b"), bodies[:2]...)
	c.drain(s.queue("shared.c"), bodies[:2]...)
}

// writeTransactions commits a transaction that needs several log entries, and rolls another one back.
func writeTransactions(s *scene) {
	c := s.stomp()
	for _, tx := range []string{"committed", "rolled back"} {
		c.do("BEGIN", "", "transaction", tx)
		for i := range 5 {
			c.send(s.queue("transactions"), tx+large(200<<10+i), "transaction", tx)
		}
	}
	c.do("COMMIT", "", "transaction", "committed")
	c.do("ABORT", "", "transaction", "rolled back")
}

func checkTransactions(s *scene) {
	var want []string
	for i := range 5 {
		want = append(want, "committed"+large(200<<10+i))
	}
	s.stomp().drain(s.queue("transactions"), want...)
}

func writeRedeliveries(s *scene) {
	c := s.stomp()
	c.send(s.queue("redelivered"), "again")
	id := c.subscribe(s.queue("redelivered"))
	for range 3 {
		c.do("NACK", "", "id", c.next(id).Headers["ack"])
	}
	c.next(id)
}

func checkRedeliveries(s *scene) {
	c := s.openWire()
	c.subscribe(s.name("redelivered"))
	s.equal("redelivery count", c.next().RedeliveryCounter, int32(3))
}

func writeDeadLetters(s *scene) {
	c := s.stomp()
	c.send(s.queue("rejected"), "dead")
	c.do("NACK", "", "id", c.next(c.subscribe(s.queue("rejected"))).Headers["ack"])
	dlq := "/queue/DLQ." + s.name("rejected")
	for len(c.browse(dlq)) == 0 { // the message is dead-lettered after the receipt
	}
	s.observe("dead letter", c.holds(dlq, "dead")[0].Headers)
}

func checkDeadLetters(s *scene) {
	c, dlq := s.stomp(), "DLQ."+s.name("rejected")
	s.asObserved("dead letter", c.holds("/queue/"+dlq, "dead")[0].Headers)
	s.operator("queue", "retry", dlq)
	c.drain(s.queue("rejected"), "dead")
	c.holds("/queue/" + dlq)
}

func writePaused(s *scene) {
	s.stomp().send(s.queue("paused"), "held")
	s.operator("queue", "pause", s.name("paused"))
}

func checkPaused(s *scene) {
	if out := s.operator("queue", "list", s.name("paused"), "--json"); !strings.Contains(out, `"paused": true`) {
		s.Errorf("the queue is not paused:\n%s", out)
	}
	s.operator("queue", "resume", s.name("paused"))
	s.stomp().drain(s.queue("paused"), "held")
}

// subscribeDurable activates a durable subscription with a wildcard and a selector.
func subscribeDurable(s *scene) (*stompClient, string) {
	c := s.stomp("client-id", s.name("subscriber"))
	return c, c.subscribe(s.topic("prices.>"), "activemq.subscriptionName", "red", "selector", "colour = 'red'")
}

func publishColours(s *scene, topic, body string) {
	c := s.stomp()
	c.send(topic, "not selected", "colour", "blue")
	c.send(topic, body, "colour", "red")
}

func writeDurable(s *scene) {
	c, _ := subscribeDurable(s)
	c.leave()
	publishColours(s, s.topic("prices.a"), "old")
}

func checkDurable(s *scene) {
	publishColours(s, s.topic("prices.b"), "new")
	c, id := subscribeDurable(s)
	c.consume(id, "old", "new")
}

// sendNumbered sends messages that the broker recognises by a sequence number or by a duplicate-id.
func sendNumbered(s *scene, numbers ...string) {
	c := s.stomp()
	for _, n := range numbers {
		c.send(s.queue("numbered"), "sequence "+n, "quorate-producer", s.name("producer"), "quorate-sequence", n)
		c.send(s.queue("numbered"), "id "+n, "duplicate-id", n)
	}
}

func writeDuplicates(s *scene) { sendNumbered(s, "1", "3") }

func checkDuplicates(s *scene) {
	sendNumbered(s, "1", "2", "3")
	s.stomp().drain(s.queue("numbered"), "sequence 1", "id 1", "sequence 3", "id 3", "sequence 2", "id 2")
}
