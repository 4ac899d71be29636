package released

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
