package metrics

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/station"
)

var update = flag.Bool("update", false, "regenerate docs/reference/metrics.md")

const referencePath = "../../../docs/reference/metrics.md"

// TestReferenceIsCurrent compares docs/reference/metrics.md with the scrapes of a slave, a standby site and a master.
func TestReferenceIsCurrent(t *testing.T) {
	template, err := os.ReadFile("testdata/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	ms, slave := activeMaster(t), station.New(t, master.Config{})
	slave.Demote()
	want, listed := string(template), map[string]*family{}
	// Each metric is listed in the first section whose scrape has it.
	for _, section := range []struct{ placeholder, scrape string }{
		{"EVERY_NODE", scrapeNode(t, slave, "")},
		{"STANDBY", scrapeNode(t, standbyNode{slave}, "")},
		{"MASTER", scrapeNode(t, ms, "")},
		{"PER_OBJECT", scrapeNode(t, ms, "?per_object=true") + reasonSeries(ms)},
		{"ALIASES", scrapeNode(t, ms, "?per_object=true&aliases=true")},
	} {
		table := "| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n"
		families := parseFamilies(section.scrape)
		for _, name := range slices.Sorted(maps.Keys(families)) {
			if f := families[name]; listed[name] == nil {
				listed[name] = f
				table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, f.kind, strings.Join(f.labels, ", "), f.help)
			}
		}
		want = strings.Replace(want, section.placeholder, table, 1)
	}
	want = strings.TrimRight(want, "\n") + "\n"
	checkComplete(t, want)
	if *update {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(referencePath); err != nil || string(got) != want {
		t.Fatalf("docs/reference/metrics.md is out of date (%v): run go test ./internal/console/metrics -run TestReferenceIsCurrent -update", err)
	}
}

// metricLiteral matches the string literals that are a metric's name, the prefix of a name, or a help text.
var metricLiteral = regexp.MustCompile(`^((activemq|quorate|process|go)_\w*|[A-Z0-9].* .*\.)$`)

// checkComplete fails if the package's source has a metric name or a help text that the page lacks.
// It catches a new metric that is exported only in a state that the test does not set up.
func checkComplete(t *testing.T, text string) {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			lit, ok := node.(*ast.BasicLit)
			if !ok || lit.Kind != token.STRING {
				continue
			}
			if s, _ := strconv.Unquote(lit.Value); metricLiteral.MatchString(s) && !strings.Contains(text, s) {
				t.Errorf("%s: no scrape has %q: make the test's nodes export the metric", path, s)
			}
		}
	}
}

// activeMaster returns a master with a client, a queue, a topic and a durable subscription.
// One message has left the queue, and one was not enqueued on the topic.
func activeMaster(t *testing.T) *station.Station {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := station.New(t, master.Config{})
	_, err := s.Broker.Connect(broker.ConnInfo{Protocol: "stomp+1.2"}, solo.Idle{})
	must(err)
	s.Send(t, "orders", "1")
	must(s.Broker.Purge(t.Context(), "orders"))
	s.Send(t, "orders", "2")
	must(s.Broker.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "s", Topic: "prices", Selector: "JMSType = 'a'"}))
	for _, kind := range []string{"a", "b"} {
		_, err := s.Broker.Post(t.Context(), &message.Message{Destination: message.Destination{Kind: message.Topic, Name: "prices"}, Type: kind, Persistent: true})
		must(err)
	}
	return s
}

// reasonSeries returns the balance series of every kind of destination. The series by reason exist only
// after a reason has occurred, so it uses the broker's totals, which have both kinds of reasons.
func reasonSeries(s *station.Station) string {
	p := page{label: labels("broker", "b")}
	for prefix, durable := range map[string]*store.Subscription{"activemq_queue_": nil, "activemq_topic_": nil, "activemq_subscription_": {}} {
		p.balances(prefix, []*master.DestinationStats{{Durable: durable, Balance: s.Broker.Totals()}})
	}
	return p.String()
}

// A standbyNode reports that it replicates from another cluster.
type standbyNode struct{ model.Node }

func (n standbyNode) Status() console.Status {
	st := n.Node.Status()
	st.Role, st.Site = console.Following, &console.Site{}
	return st
}

func scrapeNode(t *testing.T, n model.Node, query string) string {
	t.Helper()
	s := model.New(n, time.Now).With(model.User{Role: model.Monitor})
	w := httptest.NewRecorder()
	s.Serve(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics"+query, nil), Handler())
	if w.Code != http.StatusOK {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// A family describes one metric of a scrape.
type family struct {
	kind, help string
	labels     []string // in Markdown; without broker and a histogram's le
}

var labelName = regexp.MustCompile(`[{,](\w+)="`)

// parseFamilies returns the metrics of a scrape by name.
func parseFamilies(scrape string) map[string]*family {
	families := map[string]*family{}
	var current *family
	for line := range strings.Lines(scrape) {
		switch words := strings.SplitN(strings.TrimSpace(line), " ", 4); {
		case strings.HasPrefix(line, "# HELP "):
			current = &family{help: words[3]}
			families[words[2]] = current
		case strings.HasPrefix(line, "# TYPE "):
			current.kind = words[3]
		default:
			for _, m := range labelName.FindAllStringSubmatch(line, -1) {
				if label := "`" + m[1] + "`"; m[1] != "broker" && m[1] != "le" && !slices.Contains(current.labels, label) {
					current.labels = append(current.labels, label)
				}
			}
		}
	}
	return families
}
