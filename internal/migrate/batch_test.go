package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestMoveBelowASmallTransactionLimit(t *testing.T) {
	t.Parallel()
	var want []string
	for i := range 12 {
		want = append(want, fmt.Sprint(i, strings.Repeat(" ", 12<<10)))
	}
	for _, kind := range []string{"queue", "subscription", "schedule"} {
		cfg := master.Config{Name: "new"}
		cfg.Limits.MessageSize, cfg.Limits.Transaction = 16<<10, 64<<10
		from, to := start(t, master.Config{Name: "old"}), start(t, cfg)
		info := wire.ConsumerInfo{Destination: queue("orders")}
		var properties []wire.Property
		switch kind {
		case "subscription":
			info = wire.ConsumerInfo{Destination: topic("news"), SubscriptionName: "audit"}
			app := from.client("app")
			from.consumeAll(app, new(info))
			app.disconnect()
		case "schedule":
			properties = []wire.Property{{Name: propDelay, Value: int64(3_600_000)}}
		}
		for _, body := range want {
			from.send(text(info.Destination, body, properties...))
		}
		if plan := move(t, Options{From: from.Broker, To: to.Broker}); len(plan.Left) > 0 {
			t.Fatalf("%s: not moved: %+v", kind, plan.Left)
		}
		if kind != "schedule" {
			if got := to.texts(to.client("app"), &info); !slices.Equal(got, want) {
				t.Errorf("%s: the %d moved messages differ from the %d sent ones", kind, len(got), len(want))
			}
		} else if plan, err := Survey(testContext(t), Options{From: to.Broker}); err != nil || plan.Scheduled != len(want) {
			t.Errorf("schedule: %v, %+v; want %d scheduled messages", err, plan, len(want))
		}
	}
}

// If the new broker refuses a batch, its messages have not moved. When the batch is repeated, a
// message that originally came over a bridge from the new broker must not be mistaken for a moved
// message that has returned.
func TestRepeatedBatchWithBridgedMessages(t *testing.T) {
	t.Parallel()
	const n = 12
	cfg := master.Config{Name: "new"}
	cfg.Limits.MessageSize, cfg.Limits.Transaction = 16<<10, 64<<10
	from, to := start(t, master.Config{Name: "old"}), start(t, cfg)
	path := to.client("").brokerPath()
	for range n {
		m := text(queue("q"), strings.Repeat(" ", 12<<10))
		m.BrokerPath = path
		from.send(m)
	}
	left := move(t, Options{From: from.Broker, To: to.Broker}).Left
	if moved := len(to.drain("q")); moved != n || len(left) > 0 {
		t.Errorf("%d of %d messages moved, Plan.Left = %v", moved, n, left)
	}
}

const retainProperty = "ActiveMQ.Retain"

// ActiveMQ stores a subscription's message with the request to retain it.
func TestMovedBacklogKeepsTheRetainedMessage(t *testing.T) {
	to, ctx, retain := start(t, master.Config{Name: "new"}), testContext(t), wire.Property{Name: retainProperty, Value: true}
	to.send(text(topic("t"), "new", retain))
	conn := to.client("device")
	target, err := (&Subscription{Name: "s", Topic: "t"}).open(ctx, conn)
	if err == nil {
		backlog := []*wire.MessageDispatch{{Message: conn.assignID(text(topic("t"), "old", retain))}}
		err = (&writer{conn: conn, target: target}).write(ctx, backlog, &record{queue: queue("records")})
	}
	if err != nil {
		t.Fatal(err)
	}
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: topic("t"), Retroactive: true, PrefetchSize: 1})
	if err != nil {
		t.Fatal(err)
	}
	if d, err := r.next(ctx); err != nil {
		t.Fatal(err)
	} else if body, _ := wire.DecodeText(d.Message.Content); string(body) != "new" {
		t.Errorf("the topic retains %q", body)
	}
}
