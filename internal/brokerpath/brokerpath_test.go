package brokerpath

import (
	"slices"
	"strings"
	"testing"
)

func FuzzPath(f *testing.F) {
	f.Add("east", "hub")
	f.Add("Paris, FR", "[a,]")
	f.Fuzz(func(t *testing.T, first, second string) {
		Parse(first)
		path := Format(first, second)
		if got := Parse(path); strings.Count(path, ",") != 1 || !strings.Contains(first+second, comma) && !slices.Equal(got, []string{first, second}) {
			t.Errorf("%q and %q become %q, which is read as %q", first, second, path, got)
		}
	})
}
