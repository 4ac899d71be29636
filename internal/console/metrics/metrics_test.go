package metrics_test

import (
	"bytes"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/metrics"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
)

func scrape(t *testing.T, s *station.Station, query string) string {
	t.Helper()
	w := httptest.NewRecorder()
	s.As(model.User{Name: "m", Role: model.Monitor}, metrics.Handler()).ServeHTTP(w, httptest.NewRequest("GET", "/metrics"+query, nil))
	if w.Code != 200 {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// TestLint runs the checks of promtool on the metrics.
func TestLint(t *testing.T) {
	s := station.New(t, master.Config{})
	s.Send(t, `a "quoted" \ name`+"\n", "1")
	for _, query := range []string{"", "?per_object=true"} {
		problems, err := promlint.New(bytes.NewReader([]byte(scrape(t, s, query)))).Lint()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range problems {
			t.Errorf("%q: %s: %s", query, p.Metric, p.Text)
		}
	}
	s.Demote()
	if text := scrape(t, s, "?per_object=true"); strings.Contains(text, "activemq_") || !strings.Contains(text, `quorate_node_role{broker="localhost",role="slave"} 1`) {
		t.Errorf("unexpected metrics on a slave: %s", text)
	}
}

// TestNames checks the names and values of metrics that dashboards use.
func TestNames(t *testing.T) {
	s := station.New(t, master.Config{})
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	text := scrape(t, s, "?per_object=true&aliases=true")
	for _, line := range []string{
		`activemq_broker_messages{broker="localhost"} 2`,
		`activemq_broker_messages_enqueued_total{broker="localhost"} 2`,
		`activemq_queue_messages{broker="localhost",destination="orders"} 2`,
		`activemq_queue_queue_size{broker="localhost",destination="orders"} 2`,
		`activemq_message_total{broker="localhost"} 2`,
		`quorate_member_lag{broker="localhost",member="node2:61619"} 1`,
		`quorate_bridge_up{broker="localhost",connector="east",remote="tcp://far:61616"} 0`,
		`quorate_bridge_forwarded_total{broker="localhost",connector="east",remote="tcp://east:61616"} 7`,
		`quorate_log_flush_seconds_bucket{broker="localhost",le="0.0025"} 0`,
		`quorate_log_flush_seconds_bucket{broker="localhost",le="0.005"} 1`,
		`quorate_log_commit_seconds_sum{broker="localhost"} 0.003`,
		`quorate_login_failures_total{broker="localhost",protocol="stomp"} 2`,
		`quorate_certificate_expiry_timestamp_seconds{broker="localhost",subject="CN=node1"} 1.893456e+09`,
	} {
		if !strings.Contains(text, line+"\n") {
			t.Errorf("%s is missing", line)
		}
	}
}

// TestAge checks that the age of the first message is exported only for non-empty queues.
func TestAge(t *testing.T) {
	s := station.New(t, master.Config{})
	s.Send(t, "orders", "1")
	if err := s.Broker.Create(t.Context(), message.Destination{Kind: message.Queue, Name: "empty"}); err != nil {
		t.Fatal(err)
	}
	text := scrape(t, s, "?per_object=true")
	if strings.Count(text, "activemq_queue_oldest_message_seconds{") != 1 || !strings.Contains(text, `activemq_queue_oldest_message_seconds{broker="localhost",destination="orders"} `) {
		t.Error(text)
	}
}

// TestSeriesAreBounded checks that only the busiest queues get series, and that the omitted queues
// are counted.
func TestSeriesAreBounded(t *testing.T) {
	s := station.New(t, master.Config{})
	for i := range 5 {
		s.Send(t, fmt.Sprint("q", i), "1")
	}
	s.Send(t, "q3", "2")
	text := scrape(t, s, "?per_object=true&max_objects=1")
	if n := strings.Count(text, "activemq_queue_messages{"); n != 1 || !strings.Contains(text, `destination="q3"} 2`) {
		t.Errorf("%d queues have series:\n%s", n, text)
	}
	if !strings.Contains(text, `activemq_queue_series_left_out{broker="localhost"} 4`) {
		t.Error("the number of omitted queues is missing")
	}
}
