package message

import (
	"slices"
	"strings"
	"testing"
)

func FuzzPath(f *testing.F) {
	f.Add("east", "hub")
	f.Add("Paris, FR", "[a,]")
	f.Fuzz(func(t *testing.T, first, second string) {
		ParseBrokerPath(first)
		path := FormatBrokerPath(first, second)
		if got := ParseBrokerPath(path); strings.Count(path, ",") != 1 || !strings.Contains(first+second, escapedComma) && !slices.Equal(got, []string{first, second}) {
			t.Errorf("%q and %q become %q, which is read as %q", first, second, path, got)
		}
	})
}
