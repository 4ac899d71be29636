package bridge

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// The full target keeps a message in flight, which delays the deletion of a subscription after its last probe.
func TestRetryAfterTheLastProbe(t *testing.T) {
	t.Parallel()
	cfg, p := master.Config{Name: "target"}, policy.Default()
	p.QueueMessages = 1
	cfg.Policies.Entries = []policy.Entry{{Pattern: ">", Policy: p}}
	l := link{start(t, "source"), startWith(t, cfg, 0), false}
	l.target.subscribe("ann", "t.>", wire.ConsumerInfo{})
	l.up()
	l.source.awaitBridgeTopics("t.>")
	l.down()
	old := l.source.durables()[0]
	l.target.unsubscribe("ann", "ann")
	l.target.subscribe("bob", "*.b", wire.ConsumerInfo{})
	l.source.sendNames("t.a", "t.b", "t.b")
	l.up()
	l.source.awaitPending(old.Client, 1)
	l.source.await("the last probe", func() bool { return l.source.anyDemand(func(d *demand) bool { return d.drained }) })
	l.source.retry(1)
	l.target.receive(l.target.resume("bob", "*.b"), "t.b", "t.b")
	l.source.awaitBridgeTopics("*.b")
	l.source.expectDeadLetters(old, "t.a")
}
