package selector

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestNoSelector(t *testing.T) {
	for _, text := range []string{"", "  \t", "convert_string_expressions: ", "/* nothing */"} {
		s, err := Parse(text)
		if s != nil || err != nil {
			t.Errorf("Parse(%q) = %v, %v", text, s, err)
		}
		if !s.Match(nil) || s.String() != "" || s.Identifiers() != nil {
			t.Errorf("the nil Selector of %q does not match everything", text)
		}
	}
}

func TestIdentifiers(t *testing.T) {
	const text = "b = 1 AND (a.x LIKE 'c' OR NOT b) AND INLIST(MAKELIST(JMSType), d + 1) AND a IN ('e')"
	s, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"JMSType", "a", "a.x", "b", "d"}; !slices.Equal(s.Identifiers(), want) {
		t.Errorf("%q, want %q", s.Identifiers(), want)
	}
	if s.String() != text {
		t.Errorf("String() = %s", s)
	}
}

// TestBounds checks each limit with a selector at the limit and a selector just above it.
func TestBounds(t *testing.T) {
	nested := func(n int) string {
		return strings.Repeat("(", n) + "a = 1" + strings.Repeat(")", n)
	}
	for _, test := range []struct{ good, bad string }{
		{nested(maxDepth), nested(maxDepth + 1)},
		{strings.Repeat("NOT ", maxDepth) + "a", strings.Repeat("NOT ", maxDepth+1) + "a"},
		{strings.Repeat("- ", maxDepth) + "a = 1", strings.Repeat("- ", maxDepth+1) + "a = 1"},
		{"a = " + strings.Repeat("+ ", maxDepth) + "1", "a = " + strings.Repeat("+ ", maxDepth+1) + "1"},
		{"a" + strings.Repeat(" ", maxText-1), "a" + strings.Repeat(" ", maxText)},
		{"a LIKE '%" + strings.Repeat("_", maxUnderscores) + "%'", "a LIKE '%" + strings.Repeat("_", maxUnderscores+1) + "%'"},
		{strings.Repeat("a OR ", maxNodes-2) + "b", strings.Repeat("a OR ", maxNodes-1) + "b"},
		{"a LIKE '" + strings.Repeat("_", 9000) + "%'", "a LIKE 'x%" + strings.Repeat("_x", maxUnderscores+1) + "%'"},
		{"REGEX('[" + strings.Repeat("a", maxExpressions-2) + "]', b)", "REGEX('[" + strings.Repeat("a", maxExpressions-2) + "]', b) OR REGEX('a', b)"},
		{"REGEX('" + strings.Repeat("(a)", maxGroups) + "', b)", "REGEX('" + strings.Repeat("(a)", maxGroups+1) + "', b)"},
	} {
		if _, err := Parse(test.good); err != nil {
			t.Error(err)
		}
		var e *Error
		if _, err := Parse(test.bad); !errors.As(err, &e) || len(err.Error()) > 500 {
			t.Errorf("%.40s...: %v", test.bad, err)
		}
	}
	calls := strings.Repeat("REPLACE(", maxDepth+1) + "a" + strings.Repeat(", 'b', 'c')", maxDepth+1) + " = 'd'"
	if _, err := Parse(calls); err == nil {
		t.Errorf("%.40s... is accepted", calls)
	}
}

// TestLongChains evaluates the deepest syntax trees that maxNodes allows.
func TestLongChains(t *testing.T) {
	for _, operator := range []string{"+", "*", "=", "<>"} {
		text := "a" + strings.Repeat(operator+"a", maxNodes/2-20) + " = 1"
		matches(t, text, map[string]any{"a": int32(1)})
		matches(t, text, map[string]any{"a": strings.Repeat("x", 1000)})
	}
}

// TestWork checks the work budget. Each selector ends with OR TRUE, after operations that would
// take seconds on a long string.
func TestWork(t *testing.T) {
	long, short := map[string]any{"a": strings.Repeat("x", 10_000)}, map[string]any{"a": "x"}
	for _, costly := range []string{
		"INLIST(SPLIT(a, ''), 'y')",
		"REPLACE(a, '', '') = 'y'",
		"REGEX('x?x?x?x?y', a)",
		"NOT INLIST(SPLIT(a, 'x'), '')",
		"a LIKE '%_x_y%'",
		strings.Repeat("a LIKE '%y%' OR ", 400) + "b",
	} {
		text := strings.Repeat(costly+" OR ", 80) + "TRUE"
		if matches(t, text, long) {
			t.Errorf("80 repetitions of %s did not exceed the work budget for a long string", costly)
		}
		if !matches(t, text, short) {
			t.Errorf("80 repetitions of %s exceeded the work budget for a short string", costly)
		}
	}
}

// TestLongStrings checks that strings longer than maxString evaluate to unknown.
func TestLongStrings(t *testing.T) {
	message := map[string]any{"a": strings.Repeat("x", maxString/2), "b": strings.Repeat("x", maxString+1)}
	for _, test := range []struct {
		selector string
		want     bool
	}{
		{"a + a IS NULL", false},
		{"a + a + 'x' IS NULL", true},
		{"REPLACE(a, 'x', 'yy') IS NULL", false},
		{"REPLACE(a, 'x', 'yyy') IS NULL", true},
		{"REPLACE(a, '.*', '$0$0$0') IS NULL", true},
		{"REPLACE(a, '$', 'y') IS NULL", false},
		{"REPLACE(b, 'y', '') IS NULL", true},
		{"REGEX('x', a)", true},
		{"REGEX('x', b)", false},
		{"NOT REGEX('x', b)", false},
		{"INLIST(SPLIT(a, ''), 'x')", true},
		{"INLIST(SPLIT(b, ''), 'x') OR NOT INLIST(SPLIT(b, ''), 'x')", false},
		{"b LIKE 'x%x'", true},
	} {
		if got := matches(t, test.selector, message); got != test.want {
			t.Errorf("%s: %t, want %t", test.selector, got, test.want)
		}
	}
}

func TestNilPointers(t *testing.T) {
	message := map[string]any{"s": (*string)(nil), "n": (*int64)(nil)}
	if !matches(t, "s IS NULL AND n IS NULL", message) {
		t.Error("a nil pointer was not treated as unset")
	}
	n := int64(5)
	if !matches(t, "n = 5", map[string]any{"n": &n}) {
		t.Error("a pointer was not dereferenced")
	}
}

func TestWorkOfRepeatedSearches(t *testing.T) {
	message := map[string]any{"a": strings.Repeat("x", 2000), "list": strings.Repeat("ü , ", 2000) + "y"}
	for text, want := range map[string]bool{
		`INLIST(SPLIT(a, '.*z|x'), '')`:       false,
		`REPLACE(a, '\B.*z|x', '') = ''`:      false,
		`REPLACE(a, '(.*z)?', '') = a`:        false,
		`REPLACE(a, '^.*z|x', '') = ''`:       true,
		`REPLACE(a, 'z*', '') = a`:            true,
		`REPLACE(a, '\Qx', '') = ''`:          true,
		`INLIST(SPLIT(list, '\s*,\s*'), 'y')`: true,
	} {
		if got := matches(t, text, message); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// Formatting a parsed expression visits every character of a class such as \S, which takes milliseconds for each class.
func TestRepeatedSearchReusesTheSourceText(t *testing.T) {
	x, err := new(parser).compile(`\S+`, true)
	if err != nil {
		t.Fatal(err)
	}
	if got := x.next.String(); !strings.Contains(got, `\S+`) {
		t.Errorf("the expression was formatted again: %s", got)
	}
}

// An import must keep the messages that ActiveMQ has selected by comparing with a missing property.
func TestMayMatchComparesUnsetValues(t *testing.T) {
	for text, want := range map[string]bool{"color = red": true, "'red' <> color": true, "color <> red": false, "color <> 'red'": false} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		unset := func(string) any { return nil }
		if match, may := s.Match(unset), s.MayMatch(unset); match || may != want {
			t.Errorf("%s: Match is %v and MayMatch is %v, want false and %v", text, match, may, want)
		}
	}
}
