package selector

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

func parseAll(t *testing.T, texts []string) (all []*Selector) {
	t.Helper()
	for _, text := range texts {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, s)
	}
	return all
}

// Equality crosses types, so the index must not tell 1, 1.0 and '1' apart.
func TestIndexOmitsNoMatch(t *testing.T) {
	texts := []string{"", "a > 0", "a = b", "a <> 1", "NOT a = 1", "a IN ('x', '1')", "a NOT IN ('x')", "a = 1 OR b > 0", "a = 1 OR b = 'x'",
		"a = 1 AND b = 'x'", "(a = 1 OR a = 'x') AND b > 0", "a + 1 = 2", "1 = 1", "JMSActiveMQBrokerPath = 'null'"}
	for _, literal := range []string{"0", "-0.0", "1", "1.0", "-1", "'1'", "'1e0'", "'x'", "''", "TRUE", "'True'", "9007199254740993"} {
		texts = append(texts, "a = "+literal, literal+" = a")
	}
	for _, text := range texts[1:] {
		texts = append(texts, convertPrefix+text)
	}
	all := parseAll(t, texts)
	x := NewIndex(all)
	values := []any{nil, int8(0), math.Copysign(0, -1), int32(1), int64(-1), float32(1), "1", "+1.0", "1e0", "-0", "x", new("x"), "", true, "TRUE", "True",
		int64(9007199254740993), 9007199254740992.0, math.NaN(), []byte("x")}
	for _, a := range values {
		for _, b := range values {
			get := func(name string) any { return map[string]any{"a": a, "b": b}[name] }
			found := x.Candidates(get)
			for i, s := range all {
				if _, listed := slices.BinarySearch(found, int32(i)); !listed && s.Match(get) {
					t.Errorf("%s is no candidate for a = %#v, b = %#v", s, a, b)
				}
			}
		}
	}
}

func TestIndexUsesTheRarestEquality(t *testing.T) {
	for _, format := range []string{"id = %d", "kind = 'order' AND id = '%d' AND price > 0", "id IN ('%[1]d', 'x%[1]d')", "id = %[1]d OR parent = %[1]d"} {
		var texts []string
		for i := range 1000 {
			texts = append(texts, fmt.Sprintf(format, i))
		}
		found := NewIndex(parseAll(t, texts)).Candidates(func(name string) any { return map[string]any{"kind": "order", "id": "7"}[name] })
		if !slices.Contains(found, 7) || len(found) > 2 { // two keys may have the same hash
			t.Errorf("%s: the candidates are %v", format, found)
		}
	}
}
