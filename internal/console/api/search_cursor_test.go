package api

import "testing"

func FuzzSearchCursor(f *testing.F) {
	f.Add("a.\xff", "0-1-0")
	f.Fuzz(func(t *testing.T, queue, place string) {
		_, _, _ = parseSearchCursor(queue)
		if q, p, err := parseSearchCursor(searchCursor(queue, place)); q != queue || string(p) != place || err != nil {
			t.Errorf("got %q, %q, %v", q, p, err)
		}
	})
}
