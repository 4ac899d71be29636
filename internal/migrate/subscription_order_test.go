package migrate

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A move to Quorate copies one subscription after the other, so the arrival times there do not show
// the order of publication.
func TestRollbackOfSubscriptionsWithDifferentBacklogs(t *testing.T) {
	first, second, forward := startBrokers(t)
	bodies := numbers(2*maxReadAhead + 20)
	published := time.Now().Add(-time.Hour).UnixMilli()
	publish := func(bodies []string) {
		var all []*wire.Message
		for _, body := range bodies {
			m := text(topic("t"), body)
			published++
			m.Timestamp, all = published, append(all, m)
		}
		first.send(all...)
	}
	first.pending("c", "b-long", "t")
	publish(bodies[:maxReadAhead+10])
	first.pending("c", "a-short", "t") // its name makes it move first
	publish(bodies[maxReadAhead+10:])
	move(t, forward)

	third := start(t, master.Config{Name: "third"})
	if p := move(t, Options{From: second.Broker, To: third.Broker, asActiveMQ: true}); len(p.Left) > 0 {
		t.Fatalf("Plan.Left = %v", p.Left)
	}
	third.expectPending("c", "b-long", "t", bodies...)
	third.expectPending("c", "a-short", "t", bodies[maxReadAhead+10:]...)
}

// startWithPriorities is like startBrokers for a move to ActiveMQ. At the old broker, only the
// subscriptions of the topic t.a deliver higher priorities first.
func startWithPriorities(t *testing.T) (from, to *testBroker, o Options) {
	settings := policy.Default()
	settings.Prioritized = true
	from = start(t, master.Config{Name: "old", Policies: policy.Set{Entries: []policy.Entry{{Pattern: "t.a", Policy: settings}, {Pattern: "t.>", Policy: policy.Default()}}}})
	to = start(t, master.Config{Name: "new"})
	return from, to, Options{From: from.Broker, To: to.Broker, asActiveMQ: true}
}

func urgent(to *wire.Destination, body string) *wire.Message {
	m := text(to, body)
	m.Priority = 9
	return m
}

func TestSubscriptionsThatDeliverInDifferentOrders(t *testing.T) {
	from, to, o := startWithPriorities(t)
	from.pending("c", "arrival", "t.>")
	from.pending("c", "priority", "t.a")
	from.send(text(topic("t.a"), "1"), urgent(topic("t.a"), "2"))
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("c", "arrival", "t.>", "1", "2")
	to.expectPending("c", "priority", "t.a", "1", "2")
}

// An interrupted run has published a message that is far back in the backlog of another
// subscription. That subscription did not exist at the new broker, so it still needs the message.
func TestMessagePublishedBeforeItsSubscriptionExists(t *testing.T) {
	for _, allowCopies := range []bool{false, true} {
		t.Run(fmt.Sprint("AllowCopies=", allowCopies), func(t *testing.T) {
			from, to, o := startWithPriorities(t)
			o.AllowCopies = allowCopies
			from.pending("c", "arrival", "t.>")
			from.pending("c", "priority", "t.a")
			messages := []*wire.Message{text(topic("t.a"), "low")}
			for _, body := range numbers(maxReadAhead + 10) {
				messages = append(messages, urgent(topic("t.a"), body))
			}
			from.send(messages...)
			if !runUntilKilled(t, o, "sent", 1) {
				t.Fatal("the run sent no batch")
			}
			move(t, o)
			got := slices.Concat(to.pending("c", "priority", "t.a"), from.pending("c", "priority", "t.a"))
			if want := append(numbers(maxReadAhead+10), "low"); !slices.Equal(got, want) {
				t.Errorf("the two brokers have %q, want %q", got, want)
			}
		})
	}
}

// A subscription receives a message at the new broker before it has reached that message in its own
// backlog. The run is interrupted in between.
func TestInterruptionAfterMessageWasPublishedEarly(t *testing.T) {
	from, to, o := startWithPriorities(t)
	from.pending("c", "arrival", "t.>")
	from.pending("c", "priority", "t.a")
	from.send(text(topic("t.a"), "1"), urgent(topic("t.a"), "2"))
	if !runUntilKilled(t, o, "sent", 2) {
		t.Fatal("the run had no second batch")
	}
	if p := move(t, o); len(p.Left) > 0 {
		t.Errorf("Plan.Left = %v", p.Left)
	}
	to.expectPending("c", "arrival", "t.>", "1", "2")
	to.expectPending("c", "priority", "t.a", "1", "2")
	from.expectPending("c", "priority", "t.a")
	to.expectNoRecords()
}

// ActiveMQ has delivered each wildcard backlog topic by topic, and in another order for each subscription.
func TestRollbackOfWildcardBacklogs(t *testing.T) {
	const n = maxReadAhead/2 + 5
	backlogs := map[string][]string{"long": {"a0", "a1", "b0", "b1"}, "short": {"b1", "a1"}}
	for batch := range 3 {
		t.Run(fmt.Sprint("interrupted in batch ", batch), func(t *testing.T) {
			from, to, o := startBrokers(t)
			o.asActiveMQ = true
			want := map[string][]string{}
			for name, parts := range backlogs {
				conn := from.client(name)
				target, err := (&Subscription{Name: "s", Topic: "t.>"}).open(testContext(t), conn)
				if err != nil {
					t.Fatal(err)
				}
				var all []*wire.MessageDispatch
				for _, part := range parts {
					for i := range int64(n) {
						body := fmt.Sprintf("%s %03d", part, i)
						m := text(topic("t."+part[:1]), body)
						m.Timestamp, m.MessageID = 1, &wire.MessageID{ProducerID: &wire.ProducerID{ConnectionID: "ID:" + part}, ProducerSequenceID: i + 1}
						all, want[name] = append(all, &wire.MessageDispatch{Message: m}), append(want[name], body)
					}
				}
				if err := (&writer{conn: conn, target: target}).write(testContext(t), all, &record{queue: queue("records")}); err != nil {
					t.Fatal(err)
				}
				conn.disconnect()
			}
			from.drain("records")
			if batch > 0 && !runUntilKilled(t, o, "sent", batch) {
				t.Fatal("the run was not interrupted")
			}
			if p := move(t, o); len(p.Left) > 0 {
				t.Fatalf("Plan.Left = %v", p.Left)
			}
			for name, bodies := range want {
				got := to.pending(name, "s", "t.>")
				slices.SortStableFunc(got, func(a, b string) int { return int(a[0]) - int(b[0]) }) // by topic
				if slices.Sort(bodies); !slices.Equal(got, bodies) {
					t.Errorf("%s has %q", name, got)
				}
			}
			to.expectNoRecords()
		})
	}
}
