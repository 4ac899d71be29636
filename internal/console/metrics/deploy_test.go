package metrics_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestDeployedNames checks that the dashboard uses only metrics that a node exports.
func TestDeployedNames(t *testing.T) {
	s := station.New(t, master.Config{})
	s.Send(t, "orders", "1")
	if _, err := s.Broker.Connect(broker.ConnInfo{Protocol: "stomp+1.2"}, solo.Idle{}); err != nil {
		t.Fatal(err)
	}
	subscribe(t, s)
	text := scrape(t, s, "?per_object=true")
	data, err := os.ReadFile("../../../deploy/monitoring/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`\b(activemq|quorate|process|go)_[a-z_]+`).FindAllString(string(data), -1)
	if len(names) < 10 {
		t.Errorf("the dashboard uses only %d metrics", len(names))
	}
	for _, name := range names {
		if !strings.Contains(text, "\n"+name+"{") && name != "quorate_site_behind_seconds" { // only a standby site exports this metric
			t.Errorf("the dashboard uses %s, which is not exported", name)
		}
	}
}
