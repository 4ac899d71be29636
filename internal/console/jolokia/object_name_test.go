package jolokia

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console"
)

// TestPatterns checks that names and patterns match as in Java. The number of keys must be equal
// unless the pattern ends in "*".
func TestPatterns(t *testing.T) {
	const queue = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=a.b"
	for pattern, want := range map[string]bool{
		queue: true,
		"org.apache.activemq:destinationName=a.b,type=Broker,destinationType=Queue,brokerName=localhost": true,
		"org.apache.activemq:brokerName=*,destinationName=*,destinationType=Queue,type=Broker":           true,
		"org.apache.activemq:type=Broker,brokerName=*":                                                   false,
		"org.apache.activemq:type=Broker,brokerName=*,*":                                                 true,
		"org.apache.activemq:*": true,
		"*:*":                   true,
		"org.*:type=Bro?er,*":   true,
		"org.apache.activemq:destinationName=a.*,*":   true,
		"org.apache.activemq:destinationName=b*,*":    false,
		"org.apache.activemq:destinationType=Topic,*": false,
		"java.lang:*": false,
		"org.apache.activemq:type=Broker,endpoint=Cons,*": false,
	} {
		p, err := parseName(pattern)
		if err != nil {
			t.Errorf("%s: %v", pattern, err)
			continue
		}
		n, _ := parseName(queue)
		if got := p.matches(&n); got != want {
			t.Errorf("%s: %v, want %v", pattern, got, want)
		}
	}
	for _, wrong := range []string{"", "type=Broker", "d:", "d:a", "d:=b", "d:a=1,a=2"} {
		if n, err := parseName(wrong); err == nil {
			t.Errorf("invalid name %q was parsed as %v", wrong, n)
		}
	}
}

// TestPaths checks how a path is split [Jolokia reference, "GET request"].
func TestPaths(t *testing.T) {
	for path, want := range map[string][]string{
		"read/java.lang:type=Memory/HeapMemoryUsage/used": {"read", "java.lang:type=Memory", "HeapMemoryUsage", "used"},
		"read/d:n=tcp_!/!/host/A":                         {"read", "d:n=tcp_//host", "A"},
		"exec/d:n=a!!b/op":                                {"exec", "d:n=a!b", "op"},
		"":                                                {""},
	} {
		if got := split(path); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// FuzzRequests parses arbitrary input as a path and as JSON, and checks the encoding of the echoed
// request.
func FuzzRequests(f *testing.F) {
	for _, seed := range []string{
		"read/java.lang:type=Memory/HeapMemoryUsage", "exec/d:a=b/op(java.lang.String)/!/x", `{"type":"read","mbean":"d:a=b","attribute":["A"],"path":"x/y"}`,
		`[{"type":"exec","mbean":"d:a=\"x,y\"","operation":"o","arguments":[1,{"a":null},[true]]}]`, `{"type":"write","value":1e999,"path":["a",1]}`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a := &responder{}
		list, _, _ := parseBody([]byte(text))
		if one, err := parsePath(text); err == nil {
			list = append(list, one)
		}
		for i := range list {
			out := a.appendJSON(nil, list[i].echo(), 0)
			if !json.Valid(out) {
				t.Errorf("%q is echoed as invalid JSON: %s", text, out)
			}
			if strings.ContainsAny(string(out), "<>") {
				t.Errorf("%s has unescaped HTML characters", out)
			}
		}
		if n, err := parseName(text); err == nil && !n.matches(&n) {
			t.Errorf("%s does not match itself", text)
		}
	})
}

// TestTransactionAttributes checks that the parts of an XID have their Java representation.
func TestTransactionAttributes(t *testing.T) {
	of := &console.Transaction{Name: "4660:01ff:02"}
	for name, want := range map[string]string{"FormatId": "4660", "GlobalTransactionId": "[1,-1]", "BranchQualifier": "[2]"} {
		if got, err := transactionClass.find(name).value(nil, of); err != nil || string(new(responder).appendJSON(nil, got, 0)) != want {
			t.Errorf("%s: %v, %v, want %v", name, got, err, want)
		}
	}
}
