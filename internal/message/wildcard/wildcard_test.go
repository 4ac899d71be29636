package wildcard

import (
	"strings"
	"testing"
)

// TestComparisons shows where the rules agree and where they differ.
func TestComparisons(t *testing.T) {
	type results struct{ match, covers, overlap, policy, permApplies, permCovers bool }
	const y, n = true, false
	for _, c := range []struct {
		a, b string
		want results
	}{
		{"a.b", "a.b", results{y, y, y, y, y, y}},
		{"a.b", "a.c", results{n, n, n, n, n, n}},
		{"a", "a.b", results{n, n, n, n, n, n}},
		{"a.*", "a.b", results{y, y, y, y, y, y}},
		{"a.*", "a", results{n, n, n, n, n, n}},
		{"a.*", "a.b.c", results{n, n, n, n, n, n}},
		{"a.>", "a", results{y, y, y, y, y, y}},
		{"a.>", "a.b.c", results{y, y, y, y, y, y}},
		{">", "a.>", results{y, y, y, y, y, y}},
		{"a.>", "b.>", results{n, n, n, n, n, n}},
		{"a.>", "a.*", results{y, y, y, y, y, y}},
		{"a.*", "a.>", results{y, n, y, y, y, n}},
		{"a.b", "a.*", results{n, n, y, n, y, n}},
		{"a.b", "a.>", results{n, n, y, n, n, n}},
		{"a.*", "*.b", results{n, n, y, n, y, n}},
		{"a.>", "*.b", results{n, n, y, y, y, n}},
		{"a.*.>", "a.>", results{y, n, y, y, y, n}},
		{"a.>.c", "a.b.c", results{n, n, y, n, y, y}},
		{"a.*", "a.<b>", results{y, y, y, y, y, y}},
		{"a*", "ab", results{n, n, n, n, n, n}},
		{"x,a.b", "a.>", results{n, n, y, n, n, n}},
	} {
		a, b := strings.Split(c.a, "."), strings.Split(c.b, ".")
		got := results{Match(c.a, c.b), Covers(c.a, c.b), Overlap(c.a, c.b), policyCovers(c.a, c.b), PermissionApplies(a, b), PermissionCovers(a, b)}
		if got != c.want {
			t.Errorf("%q and %q:\n got %+v\nwant %+v", c.a, c.b, got, c.want)
		}
		if Overlap(c.b, c.a) != c.want.overlap {
			t.Errorf("Overlap(%q, %q) depends on the order of its arguments", c.a, c.b)
		}
	}
}

func TestPrefixAndIsPattern(t *testing.T) {
	for name, prefix := range map[string]string{"": "", "a.b": "a.b", "a*.b>": "a*.b>", "a.b.*": "a.b", "a.>.c": "a", ">": ""} {
		if got := Prefix(name); got != prefix {
			t.Errorf("Prefix(%q) = %q, want %q", name, got, prefix)
		}
		if got, want := IsPattern(name), name != prefix; got != want {
			t.Errorf("IsPattern(%q) = %v, want %v", name, got, want)
		}
	}
}

func TestPolicyOverrides(t *testing.T) {
	for _, c := range [][2]string{{"a.b", "a.*"}, {"a.>", ">"}, {"a.*", "a.>"}, {"*.b", "a.*"}} {
		if winner, loser := c[0], c[1]; !PolicyOverrides(winner, loser, "a.b") || PolicyOverrides(loser, winner, "a.b") {
			t.Errorf("%q must win over %q in either order", winner, loser)
		}
	}
}

// The broker calls these functions for sent messages.
func TestNoAllocations(t *testing.T) {
	if n := testing.AllocsPerRun(10, func() { Match("a.*.>", "a.b.c"); IsPattern("a.b.c"); Prefix("a.b.>") }); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}
