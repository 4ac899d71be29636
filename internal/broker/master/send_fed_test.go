package master

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/storage/store"
)

func FuzzParseRanges(f *testing.F) {
	for _, text := range []string{"3-7,9", "1", "", "7-3", "0-9223372036854775807"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		ids := parseRanges(text)
		if again := parseRanges(formatRanges(ids)); !slices.Equal(again, ids) {
			t.Errorf("%q is %v, and then %v", text, ids, again)
		}
	})
}

func TestFormatRanges(t *testing.T) {
	if got := formatRanges([]store.QueueID{9, 3, 5, 4}); got != "3-5,9" {
		t.Errorf("got %q", got)
	}
}
