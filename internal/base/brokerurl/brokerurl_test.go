package brokerurl

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var splits = []struct{ text, nested, flat string }{
	{"(a,b)?x=1", `["a" "b"] x=1`, `["a" "b"] x=1`},
	{"//(a?y=2,b,)", `["a?y=2" "b"] `, `["a?y=2" "b"] `},
	{"a,b?x=1", `["a,b"] x=1`, `["a" "b"] x=1`},
	{"(a,,b)", `["a" "b"] `, `["a" "" "b"] `},
	{"(a, b)", `["a" " b"] `, `["a" "b"] `},
	{"(f:(a,b)?y=2,c)", `["f:(a,b)?y=2" "c"] `, `["f:(a" "b)?y=2" "c"] `},
	{"(a)x=1", "only ?options may follow the closing bracket", `["a"] x=1`},
	{"()", ErrEmpty.Error(), `[""] `},
	{"(a", ErrUnclosed.Error(), ErrUnclosed.Error()},
}

func format(addresses []string, query string, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%q %s", addresses, query)
}

func TestSplit(t *testing.T) {
	for _, c := range splits {
		if got := format(SplitNested(c.text)); got != c.nested {
			t.Errorf("SplitNested(%q) = %s, want %s", c.text, got, c.nested)
		}
		if got := format(SplitFlat(c.text)); got != c.flat {
			t.Errorf("SplitFlat(%q) = %s, want %s", c.text, got, c.flat)
		}
	}
}

// FuzzSplit checks that a successful split has an address, and that a nested list survives a round trip.
func FuzzSplit(f *testing.F) {
	for _, c := range splits {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if addresses, _, err := SplitFlat(text); (err == nil) != (len(addresses) > 0) {
			t.Fatalf("SplitFlat returned %q and error %v", addresses, err)
		}
		addresses, query, err := SplitNested(text)
		if (err == nil) != (len(addresses) > 0) {
			t.Fatalf("SplitNested returned %q and error %v", addresses, err)
		}
		if err != nil || !strings.HasPrefix(text, "(") {
			return
		}
		joined := "(" + strings.Join(addresses, ",") + ")?" + query
		if got, gotQuery, err := SplitNested(joined); err != nil || !slices.Equal(got, addresses) || gotQuery != query {
			t.Fatalf("SplitNested(%q) = %s, want %s", joined, format(got, gotQuery, err), format(addresses, query, nil))
		}
	})
}
