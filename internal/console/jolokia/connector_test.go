package jolokia_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// connectorRequest formats a request with the options that Jolokia's JMX connector sends. make
// suite NAME=monitoring runs the connector itself.
func connectorRequest(fields string) string {
	return `{` + fields + `,"config":{"listCache":"true","maxDepth":"10","ignoreErrors":"true"}}`
}

// at follows a path into nested JSON objects, and returns nil if the path does not exist.
func at(v any, path ...string) any {
	for _, key := range path {
		o, _ := v.(map[string]any)
		v = o[key]
	}
	return v
}

func TestCachedList(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "a", "1")
	s.Send(t, "b", "1")
	for path, want := range map[string][]string{
		"":          {"java.lang", "org.apache.activemq"},
		"java.lang": {"java.lang"},
		"missing":   nil,
		"org.apache.activemq/destinationType=Queue,*": {"org.apache.activemq"},
	} {
		status, value := ask(connectorRequest(`"type":"list","path":"` + path + `"`))
		domains, _ := at(value, "domains").(map[string]any)
		if got := slices.Sorted(maps.Keys(domains)); status != 200 || !slices.Equal(got, want) {
			t.Errorf("%q: status %d, domains %q, want %q", path, status, got, want)
		}
		for _, beans := range domains {
			for name, key := range beans.(map[string]any) {
				if at(value, "cache", key.(string), "class") == nil {
					t.Errorf("%q: %s has no description", path, name)
				}
			}
		}
		if strings.Contains(path, "Queue") && (len(at(value, "cache").(map[string]any)) != 1 || len(domains[want[0]].(map[string]any)) != 2) {
			t.Errorf("two queues must share one description: %v", domains)
		}
	}
}

// TestOpenTypesAreComplete checks that every attribute is marked as readable, and that every
// attribute and operation with a structured value declares its open type.
func TestOpenTypesAreComplete(t *testing.T) {
	s, ask := open(t)
	s.Send(t, "a", "1")
	_, value := ask(connectorRequest(`"type":"list"`))
	check := func(name string, feature any, class, open string) {
		if strings.Contains(fmt.Sprint(at(feature, class)), "openmbean") != (at(feature, open) != nil) {
			t.Errorf("%s has the class %v and the open type %v", name, at(feature, class), at(feature, open))
		}
	}
	for _, description := range at(value, "cache").(map[string]any) {
		for name, attr := range at(description, "attr").(map[string]any) {
			if check(name, attr, "type", "openType"); at(attr, "r") != true {
				t.Errorf("%s is not readable", name)
			}
		}
		operations, _ := at(description, "op").(map[string]any)
		for name, op := range operations {
			overloads, several := op.([]any)
			if !several {
				overloads = []any{op}
			}
			for _, op := range overloads {
				check(name, op, "ret", "openRet")
			}
		}
	}
}

func TestUnreadableAttributeOnASlave(t *testing.T) {
	s, ask := open(t)
	s.Demote()
	const read = `"type":"read","mbean":"` + bean + `","attribute":["Slave","TotalMessageCount"]`
	if _, value := ask(connectorRequest(read)); at(value, "Slave") != true || at(value, "TotalMessageCount", ".error") != true {
		t.Errorf("a client of Jolokia 2 got %v", value)
	}
	if _, value := ask(`{` + read + `,"config":{"ignoreErrors":true}}`); !strings.HasPrefix(fmt.Sprint(at(value, "TotalMessageCount")), "ERROR: ") {
		t.Errorf("a client of Jolokia 1 got %v", value)
	}
}
