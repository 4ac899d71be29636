package metrics_test

import (
	"net/url"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestDatadogConfiguration makes the request of deploy/monitoring/datadog.yaml, and looks for each
// metric and label that the file names. make suite NAME=monitoring runs Datadog's own check.
func TestDatadogConfiguration(t *testing.T) {
	data, err := os.ReadFile("../../../deploy/monitoring/datadog.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Instances []struct {
			Endpoint string            `yaml:"openmetrics_endpoint"`
			Labels   map[string]string `yaml:"rename_labels"`
			Metrics  []map[string]struct{ Name string }
		}
	}
	if err := yaml.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	check := file.Instances[0]
	endpoint, err := url.Parse(check.Endpoint)
	if err != nil || endpoint.Path != "/metrics" || len(check.Metrics) < 27 {
		t.Fatalf("the file has %d metrics from %s: %v", len(check.Metrics), check.Endpoint, err)
	}
	s := station.New(t, master.Config{})
	s.Send(t, "orders", "1")
	subscribe(t, s)
	text := scrape(t, s, "?"+endpoint.RawQuery)
	for _, metric := range check.Metrics {
		for name := range metric {
			if !strings.Contains(text, "\n"+name+"{") && !strings.Contains(text, "\n"+name+"_total{") {
				t.Errorf("%s is not exported", name)
			}
		}
	}
	for label := range check.Labels {
		if !strings.Contains(text, label+`="`) {
			t.Errorf("no metric has the label %s", label)
		}
	}
	const pending = `destination="prices",client="c\"1",subscription="s"} 1` + "\n"
	for _, name := range []string{"activemq_subscription_undelivered_messages", "activemq_subscription_enqueued_total"} {
		_, rest, _ := strings.Cut(text, "\n"+name+"{")
		if line, _, _ := strings.Cut(rest, "\n"); !strings.HasSuffix(line+"\n", pending) {
			t.Errorf("%s{%s does not end in %s", name, line, pending)
		}
	}
}
