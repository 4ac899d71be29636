package metrics_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

// subscribe creates a durable subscription to the topic "prices", and publishes one message
// that it selects and one that it does not.
func subscribe(t *testing.T, s *station.Station) {
	t.Helper()
	admin := s.Model.With(model.User{Role: model.Admin})
	if err := admin.Subscribe(t.Context(), store.Subscription{Client: `c"1`, Name: "s", Topic: "prices", Selector: "JMSType = 'a'"}); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"a", "b"} {
		if _, err := s.Broker.Post(t.Context(), &message.Message{Destination: message.Destination{Kind: message.Topic, Name: "prices"}, Type: kind, Persistent: true}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestBalances(t *testing.T) {
	s := station.New(t, master.Config{})
	subscribe(t, s)
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	if err := s.Broker.Purge(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	s.Send(t, "orders", "3")
	text := scrape(t, s, "?per_object=true")
	for _, line := range []string{
		`activemq_broker_exits_total{broker="localhost",reason="purged"} 2`,
		`activemq_broker_exits_total{broker="localhost",reason="spill_lost"} 0`,
		`activemq_broker_not_enqueued_total{broker="localhost",reason="no_subscription"} 1`,
		`activemq_queue_balance_enqueued_total{broker="localhost",destination="orders"} 3`,
		`activemq_queue_balance_pending{broker="localhost",destination="orders"} 1`,
		`activemq_queue_balance_unaccounted{broker="localhost",destination="orders"} 0`,
		`activemq_queue_exits_total{broker="localhost",destination="orders",reason="purged"} 2`,
		`activemq_topic_not_enqueued_total{broker="localhost",destination="prices",reason="no_subscription"} 1`,
		`activemq_subscription_balance_pending{broker="localhost",destination="prices",client="c\"1",subscription="s"} 1`,
	} {
		if !strings.Contains(text, line+"\n") {
			t.Errorf("%s is missing", line)
		}
	}
	if n := strings.Count(text, "activemq_queue_exits_total{"); n != 1 {
		t.Errorf("got %d series of exits from queues, want one for the reason that occurred", n)
	}
	if problems, err := promlint.New(strings.NewReader(text)).Lint(); err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, %v", problems, err)
	}
	text = scrape(t, s, "?per_object=true&max_objects=0")
	if strings.Contains(text, "destination=") || !strings.Contains(text, `activemq_subscription_series_left_out{broker="localhost"} 1`) {
		t.Errorf("max_objects does not limit the balances:\n%s", text)
	}
}
