package message

import (
	"regexp"
	"strings"
	"testing"
)

const (
	id     = "4bf92f3577b34da6a3ce929d0e0e4736"
	parent = "00-" + id + "-00f067aa0ba902b7-01"
)

var parents = map[string]bool{
	parent:                                  true,
	"01" + parent[2:] + "-later":            true,
	"01" + parent[2:] + "later":             false,
	"ff" + parent[2:]:                       false,
	parent + "-later":                       false,
	parent[:54]:                             false,
	strings.ToUpper(parent):                 false,
	"00-" + id + "-0000000000000000-01":     false,
	"00-" + id + "_00f067aa0ba902b7-01":     false,
	strings.Replace(parent, id, zeros, 1):   false,
	strings.Replace(parent, "-01", "-é", 1): false,
	"":                                      false,
}

var zeros = strings.Repeat("0", 32)

// [Trace Context 3.2.2] [Trace Context 3.2.4]
func TestValidParent(t *testing.T) {
	for s, want := range parents {
		if got := ValidTraceParent(s); got != want {
			t.Errorf("ValidParent(%q) = %v", s, got)
		}
	}
}

func TestParseID(t *testing.T) {
	for s, want := range map[string]string{id: id, parent: id, strings.ToUpper(id): id, zeros: "", id[1:]: "", "ID:" + id: ""} {
		if got := ParseTraceID(s); got != want {
			t.Errorf("ParseID(%q) = %q, want %q", s, got, want)
		}
	}
}

func TestOf(t *testing.T) {
	m, entry := new(Message).With(TraceParent, parent), "a="+strings.Repeat("x", 510)
	for state, want := range map[any]string{"a=1,b=2": "a=1,b=2", entry: entry, entry + ",b=2": entry, entry + "x": "", int32(7): ""} {
		if c, ok := TraceContextOf(m.With(TraceState, state)); !ok || c != (TraceContext{parent, want}) || c.TraceID() != id {
			t.Errorf("tracestate %v: got %+v, %v", state, c, ok)
		}
	}
	for _, invalid := range []any{"x", int32(7), nil} {
		if c, ok := TraceContextOf(m.With(TraceParent, invalid)); ok {
			t.Errorf("traceparent %v: got %+v", invalid, c)
		}
	}
}

func FuzzValidParent(f *testing.F) {
	for s := range parents {
		f.Add(s)
	}
	form := regexp.MustCompile(`^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}($|-)`)
	f.Fuzz(func(t *testing.T, s string) {
		if got, match := ParseTraceID(s), form.FindStringSubmatch(s); ValidTraceParent(s) && (match == nil || match[1] != (TraceContext{Parent: s}).TraceID()) {
			t.Errorf("%q is accepted with the trace id %q", s, got)
		}
	})
}
