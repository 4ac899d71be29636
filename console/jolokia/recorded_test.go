package jolokia_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/jolokia"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
)

const answers = "testdata/answers.txt"

// requests reads the lines that are requests.
func requests(t *testing.T) []string {
	t.Helper()
	raw, err := os.ReadFile("testdata/requests.txt")
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for line := range strings.Lines(string(raw)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			all = append(all, line)
		}
	}
	return all
}

// ask sends a line to an agent, and returns the answer.
func ask(t *testing.T, base, line string) []byte {
	t.Helper()
	method, path, body := http.MethodGet, line, ""
	if line[0] != '/' {
		method, path, body = http.MethodPost, "/", line
	}
	r, err := http.NewRequestWithContext(t.Context(), method, base+strings.NewReplacer(" ", "%20", "[", "%5B", "]", "%5D").Replace(path), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %s: %v", line, resp.Status, answer, err)
	}
	return answer
}

// TestRecord writes the answers of a real ActiveMQ: see testdata/record.sh.
func TestRecord(t *testing.T) {
	base := os.Getenv("QUORATE_JOLOKIA")
	if base == "" {
		t.Skip("QUORATE_JOLOKIA says no agent")
	}
	var out bytes.Buffer
	for _, line := range requests(t) {
		var v map[string]any
		var list []map[string]any
		answer := ask(t, base, line)
		if json.Unmarshal(answer, &v) == nil {
			delete(v, "stacktrace")
			answer, _ = json.Marshal(v)
		} else if json.Unmarshal(answer, &list) == nil {
			for _, v := range list {
				delete(v, "stacktrace")
			}
			answer, _ = json.Marshal(list)
		}
		out.Write(append(answer, '\n'))
	}
	if err := os.WriteFile(answers, out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestAnswers holds our answers to those that ActiveMQ gave: the same fields of the same types, and where the scene
// decides, the same values.
func TestAnswers(t *testing.T) {
	raw, err := os.ReadFile(answers)
	if err != nil {
		t.Fatal(err)
	}
	recorded := strings.Split(strings.TrimSpace(string(raw)), "\n")
	s := station.New(t, broker.Config{Name: "localhost"})
	server := httptest.NewServer(s.As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler()))
	defer server.Close()
	for i, line := range requests(t) {
		var want, got any
		answer := ask(t, server.URL+"/api/jolokia", line)
		if err := json.Unmarshal([]byte(recorded[i]), &want); err != nil {
			t.Fatalf("the answer to %s: %v", line, err)
		}
		if err := json.Unmarshal(answer, &got); err != nil {
			t.Errorf("%s: %s: %v", line, answer, err)
			continue
		}
		for _, d := range differences("", want, got) {
			t.Errorf("%.200s: %s", line, d)
		}
	}
}

// exact are the fields whose values the scene decides.
var exact = []string{"status", "error_type", "QueueSize", "TotalConsumerCount", "EnqueueCount", "DequeueCount", "ConsumerCount", "DispatchCount", "InFlightCount", "Name", "BrokerName", "Paused", "Text", "JMSCorrelationID", "JMSDestination", "JMSRedelivered", "colour", "CurrentStatus", "objectName", "mbean", "Active", "SubscriptionName", "ClientId", "DestinationName", "type", "operation"}

// leftOut are fields that are not here, and why.
var leftOut = map[string]string{
	"addConnector": "opens connectors", "addNetworkConnector": "opens connectors", "removeConnector": "closes connectors", "removeNetworkConnector": "closes connectors",
	"terminateJVM": "ends the process", "start": "nodes do that", "stop": "ends the process", "restart": "ends the process", "stopGracefully": "ends the process",
	"reloadLog4jProperties": "loads code", "enableStatistics": "they always are", "disableStatistics": "they always are", "getExecutionCount": "not counted",
	"config": "of an agent that is not here", "service=Log4JConfiguration": "likewise", "instanceName=Kaha": "another store", "ActiveMQ.Advisory": "topics come when somebody listens",
	"JMImplementation": "Java's own", "jdk.": "likewise", "jmx4perl": "likewise", "jolokia": "likewise", "com.sun": "likewise", "java.nio": "likewise", "java.util": "likewise", "type=Memory": "Go has other pools",
	"type=GarbageCollector": "and another collector", "type=Compilation": "and compiles before",
}

func isLeftOut(field string) bool {
	for part := range leftOut {
		if field == part || strings.HasSuffix(part, "=") || strings.ContainsAny(part, ".=") && strings.Contains(field, part) && field != "type=Memory" {
			return true
		}
	}
	return false
}

// order sorts what has no order: names of MBeans, and operations of one name.
func order(list []any) {
	slices.SortFunc(list, func(a, b any) int { return strings.Compare(rank(a), rank(b)) })
}

func rank(v any) string {
	o, _ := v.(map[string]any)
	if args, ok := o["args"].([]any); ok {
		kinds := ""
		for _, arg := range args {
			kinds += fmt.Sprint(arg.(map[string]any)["type"])
		}
		return kinds
	}
	return fmt.Sprint(o["objectName"], o["Text"])
}

func differences(path string, want, got any) (all []string) {
	field := path[strings.LastIndexByte(path, '/')+1:]
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		if !ok {
			return []string{fmt.Sprintf("%s: want an object", path)}
		}
		for k, v := range want {
			if isLeftOut(k) {
				continue
			}
			if _, exists := got[k]; !exists {
				all = append(all, fmt.Sprintf("%s/%s is missing, it is %.200v", path, k, v))
				continue
			}
			all = append(all, differences(path+"/"+k, v, got[k])...)
		}
	case []any:
		got, ok := got.([]any)
		if !ok {
			return []string{fmt.Sprintf("%s: want a list", path)}
		}
		want = slices.DeleteFunc(want, func(v any) bool { return strings.Contains(rank(v), "ActiveMQ.Advisory") })
		order(want)
		order(got)
		if len(got) < len(want) {
			return []string{fmt.Sprintf("%s: %d elements, want %d: %v", path, len(got), len(want), want)}
		}
		for i := range want {
			all = append(all, differences(path+"/"+field, want[i], got[i])...)
		}
	default:
		if fmt.Sprintf("%T", want) != fmt.Sprintf("%T", got) && want != nil || slices.Contains(exact, field) && want != got {
			return []string{fmt.Sprintf("%s: %#v, want %#v", path, got, want)}
		}
	}
	return all
}

// TestBrowse: a browse answers as many messages as ActiveMQ's, but not more than fits into memory.
func TestBrowse(t *testing.T) {
	s := station.New(t, broker.Config{Name: "localhost"})
	server := httptest.NewServer(s.As(model.User{Name: "monitor", Role: model.Monitor}, jolokia.Handler()))
	defer server.Close()
	for _, c := range []struct{ sent, size, seen int }{{401, 40 << 10, 400}, {5, 8 << 20, 4}} {
		queue, body := fmt.Sprint("of", c.size), strings.Repeat("x", c.size)
		for range c.sent {
			s.Send(t, queue, body)
		}
		var answer struct{ Value []struct{ Text string } }
		line := "/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=" + queue + "/browse"
		if err := json.Unmarshal(ask(t, server.URL+"/api/jolokia", line), &answer); err != nil {
			t.Fatal(err)
		}
		if len(answer.Value) != c.seen || answer.Value[0].Text != body {
			t.Errorf("%d of %d messages of %d bytes are seen, want %d", len(answer.Value), c.sent, c.size, c.seen)
		}
	}
}
