package metrics

import (
	"testing"
	"unicode/utf8"
)

func TestDifferentNamesHaveDifferentLabels(t *testing.T) {
	seen := map[string]string{}
	for _, name := range []string{"gr\xf6sse", "gr\xfcsse", "gr\uFFFDF6sse", "gr\uFFFDsse", "gr\xf6\xf6sse"} {
		label := labels("destination", name)[0].GetValue()
		if other, twice := seen[label]; twice || !utf8.ValidString(label) {
			t.Errorf("%q and %q: %s", name, other, label)
		}
		seen[label] = name
	}
}
