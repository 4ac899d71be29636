package metrics

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var (
	// selector matches a metric with its labels, in a scrape or in PromQL.
	selector = regexp.MustCompile(`\b((?:activemq|quorate|process)_\w+|up\b)(\{[^}]*\})?`)
	matcher  = regexp.MustCompile(`(\w+)(?:=~|!~|!=|=)"([^"]*)"`)
	// labelUse matches the labels by which a rule groups or joins series, and those in its texts.
	labelUse = regexp.MustCompile(`(?:\b(?:by|on|without) \(|\$labels\.)(\w+(?:, \w+)*)`)

	targetLabels = []string{"job", "instance", "broker"}     // Prometheus adds them, the last one optionally
	closedLabels = []string{"role", "reason", "le", "cause"} // a scrape has all their values
)

// A catalog has the values of each label of each metric that a node exports.
type catalog map[string]map[string][]string

func exported(t *testing.T) catalog {
	ms := activeMaster(t)
	all := catalog{"up": {}}
	for line := range strings.Lines(scrapeNode(t, ms, "?per_object=true") + scrapeNode(t, standbyNode{ms}, "")) {
		series := selector.FindStringSubmatch(line)
		if series == nil || strings.HasPrefix(line, "#") {
			continue
		}
		if all[series[1]] == nil {
			all[series[1]] = map[string][]string{}
		}
		for _, m := range matcher.FindAllStringSubmatch(series[2], -1) {
			all[series[1]][m[1]] = append(all[series[1]][m[1]], m[2])
		}
	}
	return all
}

// check fails unless a node exports the metrics, labels and values of each selector in text. It returns the labels of those metrics.
func (c catalog) check(t *testing.T, text string) (labels []string) {
	t.Helper()
	for _, s := range selector.FindAllStringSubmatch(text, -1) {
		known := c[s[1]]
		if known == nil {
			t.Errorf("no node exports %s", s[1])
		}
		for label := range known {
			labels = append(labels, label)
		}
		for _, m := range matcher.FindAllStringSubmatch(s[2], -1) {
			if known[m[1]] == nil && !slices.Contains(targetLabels, m[1]) {
				t.Errorf("%s has no label %s", s[1], m[1])
			}
			for value := range strings.SplitSeq(m[2], "|") {
				if slices.Contains(closedLabels, m[1]) && !slices.Contains(known[m[1]], value) {
					t.Errorf("%s has no series with %s=%q", s[1], m[1], value)
				}
			}
		}
	}
	return labels
}

func readDeployed(t *testing.T, name string, into any) {
	t.Helper()
	data, err := os.ReadFile("../../../deploy/monitoring/" + name)
	if err == nil {
		err = yaml.Unmarshal(data, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// alertCases is the content of alerts_test.yml, which promtool runs.
type alertCases struct {
	Tests []struct {
		Input  []struct{ Series string } `yaml:"input_series"`
		Alerts []struct {
			Alertname string
			Expected  []any `yaml:"exp_alerts"`
		} `yaml:"alert_rule_test"`
		Queries []struct {
			Expr     string
			Expected []struct{ Labels string } `yaml:"exp_samples"`
		} `yaml:"promql_expr_test"`
	}
}

// fires reports whether a case expects the alert to fire.
func (c *alertCases) fires(alert string) (found bool) {
	for _, test := range c.Tests {
		for _, a := range test.Alerts {
			found = found || a.Alertname == alert && len(a.Expected) > 0
		}
		for _, q := range test.Queries {
			for _, sample := range q.Expected {
				found = found || strings.Contains(q.Expr, `alertstate="firing"`) && strings.Contains(sample.Labels, `alertname="`+alert+`"`)
			}
		}
	}
	return found
}

// TestAlertsCanFire checks that each alert has a case in which it fires, and that the rules and the cases use only series
// that a node exports.
func TestAlertsCanFire(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations struct{ Summary, Description string }
			}
		}
	}
	var cases alertCases
	readDeployed(t, "alerts.yml", &file)
	readDeployed(t, "alerts_test.yml", &cases)
	if len(file.Groups) == 0 {
		t.Fatal("alerts.yml has no rules")
	}
	all := exported(t)
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			if !cases.fires(r.Alert) {
				t.Errorf("%s has no case in which it fires", r.Alert)
			}
			labels := slices.Concat(all.check(t, r.Expr), targetLabels)
			for _, use := range labelUse.FindAllStringSubmatch(r.Expr+r.Annotations.Summary+r.Annotations.Description, -1) {
				for label := range strings.SplitSeq(use[1], ", ") {
					if !slices.Contains(labels, label) {
						t.Errorf("%s uses the label %s, which none of its metrics has", r.Alert, label)
					}
				}
			}
		}
	}
	for _, test := range cases.Tests {
		for _, input := range test.Input {
			for _, label := range all.check(t, input.Series) {
				if !strings.Contains(input.Series, label+`="`) {
					t.Errorf("%s lacks the label %s", input.Series, label)
				}
			}
		}
	}
}
