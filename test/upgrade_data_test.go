package test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// storedData is the data that must survive the upgrades. It is never consumed.
type storedData struct{ backlog, subscribed []string }

const (
	dedupMessages     = 200 // messages with sequence numbers, which the producer resends
	scheduledMessages = 50  // messages that are due tomorrow
)

func (s storedData) fixture(ctx context.Context, t *testing.T, c *proc.Cluster) *fixture {
	return &fixture{T: t, c: c, addr: c.Master(ctx).Stomp, checker: newDeliveryChecker(), connOwner: t}
}

func fillStore(ctx context.Context, t *testing.T, c *proc.Cluster) storedData {
	t.Helper()
	all := storedData{backlog: numbered("waits ", 0, 1000), subscribed: numbered("published ", 0, 300)}
	s := all.fixture(ctx, t, c)
	all.subscribe(s).c.Leave(ctx)
	o := s.connect()
	o.fill("/queue/stock.backlog", all.backlog, nil)
	o.fill("/topic/stock", all.subscribed, nil)
	o.fill("/queue/stock.later", numbered("later ", 0, scheduledMessages), func(int) []string { return delayHeaders(24 * time.Hour) })
	all.sendNumbered(o)
	return all
}

// subscribe resumes the durable subscription on a new connection.
func (s storedData) subscribe(on *fixture) *sub {
	return on.connect("client-id", "stock").durable("/topic/stock", "stock", "activemq.prefetchSize", "1000")
}

// sendNumbered sends the same messages on each call. The cluster must discard the duplicates.
func (s storedData) sendNumbered(o *client) {
	o.fill("/queue/stock.numbered", numbered("number ", 0, dedupMessages), func(i int) []string {
		return []string{"quorate-producer", "stock", "quorate-sequence", fmt.Sprint(i + 1)}
	})
}

// check verifies that all data is present, in order and without duplicates.
func (s storedData) check(ctx context.Context, t *testing.T, c *proc.Cluster) {
	t.Helper()
	on := s.fixture(ctx, t, c)
	o := on.connect()
	s.sendNumbered(o)
	on.equal("numbered messages", o.browse("/queue/stock.numbered"), numbered("number ", 0, dedupMessages))
	on.equal("the backlog", o.browse("/queue/stock.backlog"), s.backlog)
	sub := s.subscribe(on)
	on.equal("the durable subscription", bodies(sub.peek(len(s.subscribed))), s.subscribed)
	sub.c.Leave(ctx) // frees the client id for the next check
	out, err := quorate(ctx, "job", "list", "--count", "0", "--data", c.Master(ctx).Dir)
	if n := strings.Count(out, "stock.later"); err != nil || n != scheduledMessages {
		t.Errorf("%d of %d scheduled messages are there: %v", n, scheduledMessages, err)
	}
}
