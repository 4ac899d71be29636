package api

import (
	"strings"
	"testing"
)

func FuzzSearchCursor(f *testing.F) {
	f.Add("a.\xff", "0-1-0")
	f.Fuzz(func(t *testing.T, queue, place string) {
		_, _, _, _ = parseSearchCursor(queue)
		place = strings.ReplaceAll(place, "~", "")
		q, p, upTo, err := parseSearchCursor(searchCursor(queue, place, "0-2-0.1"))
		if got := [3]string{q, string(p), string(upTo)}; got != [3]string{queue, place, "0-2-0.1"} || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
