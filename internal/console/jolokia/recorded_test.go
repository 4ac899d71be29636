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

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
)

const answers = "testdata/answers.txt"

// requests returns the requests in testdata/requests.txt, without comments and blank lines.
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

// ask sends one request line to a Jolokia agent and returns the response.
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

// TestRecord records the responses of a real ActiveMQ. See testdata/record.sh.
func TestRecord(t *testing.T) {
	base := os.Getenv("QUORATE_JOLOKIA")
	if base == "" {
		t.Skip("QUORATE_JOLOKIA is not set")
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

// TestAnswers compares the responses with those recorded from ActiveMQ. The fields and their types
// must match. The values must match where the scenario determines them.
func TestAnswers(t *testing.T) {
	raw, err := os.ReadFile(answers)
	if err != nil {
		t.Fatal(err)
	}
	recorded := strings.Split(strings.TrimSpace(string(raw)), "\n")
	s := station.New(t, master.Config{Name: "localhost"})
	server := httptest.NewServer(s.As(model.User{Name: "admin", Role: model.Admin}, jolokia.Handler()))
	defer server.Close()
	for i, line := range requests(t) {
		var want, got any
		answer := ask(t, server.URL+"/api/jolokia", line)
		if err := json.Unmarshal([]byte(recorded[i]), &want); err != nil {
			t.Fatalf("recorded response to %s: %v", line, err)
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

// exact lists the fields whose values the scenario determines.
var exact = []string{"status", "error_type", "QueueSize", "TotalConsumerCount", "EnqueueCount", "DequeueCount", "ConsumerCount", "DispatchCount", "InFlightCount", "Name", "BrokerName", "Paused", "Text", "JMSCorrelationID", "JMSDestination", "JMSRedelivered", "colour", "CurrentStatus", "objectName", "mbean", "Active", "SubscriptionName", "ClientId", "DestinationName", "type", "operation"}

// leftOut lists ActiveMQ's fields that Quorate omits, with the reason.
var leftOut = map[string]string{
	"addConnector": "opens connectors", "addNetworkConnector": "opens connectors", "removeConnector": "closes connectors", "removeNetworkConnector": "closes connectors",
	"terminateJVM": "ends the process", "start": "the node starts the broker", "stop": "ends the process", "restart": "ends the process", "stopGracefully": "ends the process",
	"reloadLog4jProperties": "loads code", "enableStatistics": "statistics are always on", "disableStatistics": "statistics are always on", "getExecutionCount": "not counted",
	"config": "settings of the Java agent", "service=Log4JConfiguration": "likewise", "instanceName=Kaha": "a different store", "ActiveMQ.Advisory": "advisory topics exist only with subscribers",
	"JMImplementation": "specific to Java", "jdk.": "likewise", "jmx4perl": "likewise", "jolokia": "likewise", "com.sun": "likewise", "java.nio": "likewise", "java.util": "likewise", "type=Memory": "Go has other pools",
	"type=GarbageCollector": "Go has a different collector", "type=Compilation": "Go has no JIT compiler",
}

func isLeftOut(field string) bool {
	for part := range leftOut {
		if field == part || strings.HasSuffix(part, "=") || strings.ContainsAny(part, ".=") && strings.Contains(field, part) && field != "type=Memory" {
			return true
		}
	}
	return false
}

// order sorts lists whose order is unspecified: MBean names, and the overloads of an operation.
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
		if overloads, ok := got.([]any); ok && want["args"] != nil { // later releases of ActiveMQ have added overloads
			got = overloads[0]
		}
		got, ok := got.(map[string]any)
		if !ok {
			return []string{fmt.Sprintf("%s: want an object", path)}
		}
		for k, v := range want {
			if isLeftOut(k) {
				continue
			}
			if _, exists := got[k]; !exists {
				all = append(all, fmt.Sprintf("%s/%s is missing, want %.200v", path, k, v))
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

// TestBrowse checks that browse returns as many messages as ActiveMQ does, up to the size limit.
func TestBrowse(t *testing.T) {
	s := station.New(t, master.Config{Name: "localhost"})
	server := httptest.NewServer(s.As(model.User{Name: "monitor", Role: model.Monitor}, jolokia.Handler()))
	defer server.Close()
	for _, c := range []struct{ sent, size, seen int }{{401, 40 << 10, 400}, {5, 8 << 20, 4}} {
		queue, body := fmt.Sprint("of", c.size), strings.Repeat("x", c.size)
		for range c.sent {
			s.Send(t, queue, body)
		}
		var answer struct{ Value []struct{ Text string } }
		line := "/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=" + queue + "/browse"
		const mark = "the whole body" // replaces each body, because the JSON decoder is slow under the race detector
		short := bytes.ReplaceAll(ask(t, server.URL+"/api/jolokia", line), []byte(body), []byte(mark))
		if err := json.Unmarshal(short, &answer); err != nil {
			t.Fatal(err)
		}
		if len(answer.Value) != c.seen || answer.Value[0].Text != mark {
			t.Errorf("got %d of %d messages of %d bytes, want %d", len(answer.Value), c.sent, c.size, c.seen)
		}
	}
}
