package migrate

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A busy ActiveMQ can answer one pull with a message and then with "no message".
func TestSurplusEmptyAnswerEndsNoBacklog(t *testing.T) {
	b, ctx := start(t, master.Config{}), testContext(t)
	b.fill(queue("q"), 6)
	conn := b.client("")
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: queue("q")})
	if err != nil {
		t.Fatal(err)
	}
	var got []*wire.MessageDispatch
	for range 2 {
		d, err := r.pullOne(ctx)
		if d == nil {
			t.Fatalf("the backlog ends after %d messages: %v", len(got), err)
		}
		got = append(got, d)
		conn.handle(&wire.MessageDispatch{ConsumerID: r.info.ConsumerID})
	}
	total := 0
	for len(got) > 0 {
		total += len(got)
		if err := r.commitAck(ctx, got); err != nil {
			t.Fatal(err)
		}
		next, err := r.nextBatch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		got = next.messages
	}
	if total != 6 {
		t.Errorf("got %d messages, want 6", total)
	}
}

// ActiveMQ can keep a "no message" answer in a durable subscription, and send it first to the next consumer.
func TestStaleEmptyAnswerHidesNoSubscriptionBacklog(t *testing.T) {
	b, ctx := start(t, master.Config{}), testContext(t)
	b.pending("c", "s", "t")
	b.fill(topic("t"), 1)
	conn := b.client("c")
	r, err := (&Subscription{Name: "s", Topic: "t"}).open(ctx, conn)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		conn.handle(&wire.MessageDispatch{ConsumerID: r.info.ConsumerID})
	}
	if d, err := r.pullOne(ctx); d == nil {
		t.Errorf("the subscription looks empty: %v", err)
	}
}
