package wildcard

import (
	"slices"
	"testing"
)

// Each function treats a name with wildcards as the set of the names that it matches.
func TestNameStandsForItsMatches(t *testing.T) {
	names := []string{"a", "b", "c"}
	for i := range 12 {
		names = append(names, names[i]+".a", names[i]+".b", names[i]+".c")
	}
	patterns := []string{">", "*", "a", "a.>", "a.*", "a.b", "*.b", "*.*", "a.b.>", "a.*.>", "b.>", "*.b.>"}
	matches := func(p string, all []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !Match(p, name) })
	}
	for _, p := range patterns {
		for _, name := range patterns {
			both := matches(p, matches(name, names))
			if got := Permits("+>,-"+p, name); got != (len(both) == 0) {
				t.Errorf("without %s, %s is permitted: %v", p, name, got)
			}
			if got := Permits("+"+p, name); got != (len(both) == len(matches(name, names))) {
				t.Errorf("with only %s, %s is permitted: %v", p, name, got)
			}
			for _, other := range []string{"", "+a.>", "-a.b", "+"} {
				if got := Permits(Both("+"+p, other), name); got != (Permits("+"+p, name) && Permits(other, name)) {
					t.Errorf("with only %s and with %q, %s is permitted: %v", p, other, name, got)
				}
			}
			if got := Intersect(p, name); len(both) > 0 && !slices.Equal(matches(got, names), both) {
				t.Errorf("the intersection of %s and %s is %s", p, name, got)
			}
		}
	}
	if Includes("a.*.b", "a.>.b") {
		t.Error("a suffix hides a wildcard")
	}
}

func FuzzPermits(f *testing.F) {
	f.Add("+a.>,-a.b", "a.>.c")
	f.Fuzz(func(t *testing.T, filter, name string) {
		if Permits(filter+",->", name) {
			t.Error("an exclusion has no effect")
		}
	})
}
