package bridge

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/openwire/wire"
)

func (s *testBroker) awaitReplacement(old Durable) Durable {
	s.t.Helper()
	s.await("the replacement", func() bool { all := s.durables(); return len(all) == 1 && !slices.Contains(all, old) })
	return s.durables()[0]
}

func (s *testBroker) retry(want int) {
	s.t.Helper()
	if n, err := s.Broker.Retry(s.ctx(), "ActiveMQ.DLQ"); n != want || err != nil {
		s.t.Fatalf("retried %d, want %d: %v", n, want, err)
	}
}

func TestRetryAfterAReplacement(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first, sub := start(t, "first"), l.target.resume("ann", "t.>")
		l.up(twoHops)
		first.connect(l.source, twoHops)
		first.awaitBridgeTopics("t.>")
		l.down()
		old := l.source.durables()[0]
		first.send(first.client(), "/topic/t.a", "distant")
		l.source.awaitPending(old.Client, 1)
		l.outage("t.b", []string{"excluded"}, func(t *Terms) { t.Excluded = topics("t.b") })
		old = l.source.awaitReplacement(old)
		l.source.retry(1) // the excluded message is dead-lettered again
		l.source.awaitPending(old.Client, 0)
		l.outage("t.a", nil, func(t *Terms) { t.MessageTTL = 3 })
		l.source.awaitReplacement(old)
		l.owner().await("a clean status", func() bool { return l.owner().network.Bridges()[0].Trouble == "" })
		l.source.retry(2)
		l.target.receive(sub, "distant", "excluded")
	})
}

func TestRetryOfADistantMessageStaysOwed(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first := start(t, "first")
		l.target.resume("ann", "t.>")
		l.up(twoHops)
		first.connect(l.source, twoHops)
		first.awaitBridgeTopics("t.>")
		l.down()
		old := l.source.durables()[0]
		first.sendNames("t.b")
		l.source.awaitPending(old.Client, 1)
		l.up(twoHops, func(t *Terms) { t.Excluded = topics("t.b") })
		l.source.awaitReplacement(old)
		l.source.retry(1)
		l.source.expectDeadLetters(old, "t.b")
	})
}

func TestRetryIsNotOwedAtTheNextHop(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		first, sub := link{start(t, "first"), l.source, false}, l.target.resume("ann", "t.>")
		exclude := func(t *Terms) { t.Excluded = topics("t.b") }
		l.source.subscribe("bob", "t.>", wire.ConsumerInfo{})
		l.up(twoHops, exclude)
		first.up()
		l.source.awaitBridgeTopics("t.>")
		first.source.awaitBridgeTopics("t.>")
		old := first.source.durables()[0]
		first.outage("t.b", []string{"retried"}, exclude)
		first.source.awaitReplacement(old)
		first.down()
		first.source.retry(1)
		first.outage("t.a", []string{"last"})
		l.target.receive(sub, "last")
		l.source.awaitPending("bob", 2)
		l.down()
		l.source.expectDeadLetters(Durable{})
	})
}

// The target has stored the first copy, but only for the opposite bridge.
func TestRetryOfAnOrphanIsNoResend(t *testing.T) {
	forEachDirection(t, func(t *testing.T, l link) {
		l.source.subscribe("bob", "t", wire.ConsumerInfo{})
		l.target.subscribe("ann", "t", wire.ConsumerInfo{})
		l.up(duplex)
		l.source.awaitBridgeTopics("t")
		l.target.awaitBridgeTopics("t")
		l.down()
		l.target.unsubscribe("ann", "ann")
		l.outage("t", []string{"orphan"}, duplex)
		l.source.awaitBridgeTopics()
		sub := l.target.resume("ann", "t")
		l.source.awaitBridgeTopics("t")
		l.source.retry(1)
		l.source.sendNames("t")
		l.target.receive(sub, "orphan", "t")
	})
}
