package migrate

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/openwire"
	"github.com/quorate/quorate/openwire/wire"
)

// A watchedConn counts the writes that contain a text.
type watchedConn struct {
	net.Conn
	text   string
	writes *atomic.Int64
}

func (c watchedConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.text)) {
		c.writes.Add(1)
	}
	return c.Conn.Write(b)
}

// ActiveMQ can deliver a message twice after a consumer has received and returned it.
func TestRollbackDoesNotReceiveMovedMessages(t *testing.T) {
	const body = "the moved message"
	var deliveries atomic.Int64
	n := solo.Start(t, broker.Config{Name: "new"})
	from, to := start(t, broker.Config{Name: "old"}), &testBroker{t, Broker{URL: "tcp://" + n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = openwire.Serve(ctx, watchedConn{conn, body, &deliveries}, n.Broker, openwire.Options{BrokerName: "new"}) // the client reports any error
	})}, n}
	from.pending("c", "s", "t")
	from.send(text(topic("t"), body))
	for run := range 2 {
		p := move(t, Options{From: from.Broker, To: to.Broker, asActiveMQ: true})
		if len(p.Left) > 0 || deliveries.Load() > 0 {
			t.Fatalf("run %d left %v and received the message %d times", run, p.Left, deliveries.Load())
		}
	}
	to.expectPending("c", "s", "t", body)
	if deliveries.Load() == 0 {
		t.Error("the delivery to the application was not counted")
	}
}

// An OpenWire producer chooses the identity of a message, and can use it again.
func TestRollbackOfMessagesWithOneIdentity(t *testing.T) {
	for _, between := range []int{0, 3 * maxPrefetch} {
		from, to, o := startBrokers(t)
		o.To = to.asActiveMQ("new")
		from.pending("c", "s", "t")
		first, last := text(topic("t"), "first"), text(topic("t"), "last")
		from.send(first)
		from.fill(topic("t"), between)
		conn := from.client("")
		conn.assignID(last).MessageID = first.MessageID
		if err := conn.Ask(testContext(t), last); err != nil {
			t.Fatal(err)
		}
		if p := move(t, o); between == 0 && len(p.Left) == 1 {
			from.expectPending("c", "s", "t", "first", "last")
			continue
		}
		var keys []string
		for _, d := range to.consumeAll(to.client("c"), &wire.ConsumerInfo{Destination: topic("t"), SubscriptionName: "s"}) {
			keys = append(keys, messageKey(d))
		}
		slices.Sort(keys)
		if n := len(slices.Compact(keys)); n != between+2 {
			t.Errorf("%d of %d messages have arrived with their own identity", n, between+2)
		}
	}
}
