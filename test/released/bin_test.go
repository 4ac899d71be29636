package released

import "slices"

func subscribeBinned(s *scene) (*stompClient, string) {
	c := s.stomp("client-id", s.name("bin.subscriber"))
	return c, c.subscribe(s.topic("bin.topic"), "activemq.subscriptionName", "deleted")
}

func writeBin(s *scene) {
	subscriber, _ := subscribeBinned(s)
	subscriber.leave()
	c := s.stomp()
	c.send(s.topic("bin.topic"), "published")
	c.sendAll(s.queue("bin.purged"), "purged 1", "purged 2")
	c.sendAll(s.queue("bin.deleted"), "deleted")
	c.send(s.queue("bin.removed"), "removed", "colour", "red")
	c.send(s.queue("bin.removed"), "kept")

	s.operator("subscription", "delete", s.name("bin.subscriber"), "deleted")
	s.operator("queue", "purge", s.name("bin.purged"))
	s.operator("queue", "delete", s.name("bin.deleted"))
	s.operator("message", "remove", s.name("bin.removed"), "--selector", "colour = 'red'")
	c.send(s.queue("bin.purged"), "after the purge")
}

func checkBin(s *scene) {
	c := s.stomp()
	c.drain(s.queue("bin.purged"), "after the purge")
	c.drain(s.queue("bin.removed"), "kept")

	var kinds []string
	for _, entry := range list[struct{ ID, How string }](s, "bin", "list", s.name("bin.")) {
		kinds = append(kinds, entry.How)
		s.operator("bin", "restore", entry.ID)
	}
	slices.Sort(kinds)
	s.equal("bin entries", kinds, []string{"deleted", "deleted", "purged", "removed"})

	c.drain(s.queue("bin.purged"), "purged 1", "purged 2")
	c.drain(s.queue("bin.deleted"), "deleted")
	c.drain(s.queue("bin.removed"), "removed")
	subscriber, id := subscribeBinned(s)
	subscriber.consume(id, "published")
}

func writeVolatileBin(s *scene) {
	c := s.stomp()
	for _, how := range []string{"purge", "delete"} {
		c.do("SEND", "non-persistent", "destination", s.queue("volatile."+how), "persistent", "false")
		c.send(s.queue("volatile."+how), "persistent")
		s.operator("queue", how, s.name("volatile."+how))
	}
}

func checkVolatileBin(s *scene) {
	for _, entry := range list[struct{ ID string }](s, "bin", "list", s.name("volatile.")) {
		s.operator("bin", "restore", entry.ID)
	}
	c := s.stomp()
	c.drain(s.queue("volatile.purge"), "non-persistent", "persistent")
	c.drain(s.queue("volatile.delete"), "non-persistent", "persistent")
}
