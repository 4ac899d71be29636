package audit

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestMerge(t *testing.T) {
	// page has a record for each second. reached is 0 at the start of the log.
	page := func(reached int64, seconds ...int64) (p Page) {
		for _, s := range seconds {
			p.Records = append(p.Records, Entry{Record: Record{Time: time.Unix(s, 0)}, Position: strconv.FormatInt(s, 10)})
		}
		if reached > 0 {
			p.Next, p.Reached = "older", time.Unix(reached, 0)
		}
		return p
	}
	for _, c := range []struct {
		name  string
		a, b  Page
		limit int
		want  string
	}{
		{"whole logs", page(0, 9, 4), page(0, 7, 1), 9, "a9 b7 a4 b1 map[]"},
		{"the limit", page(0, 9, 4), page(0, 7, 1), 2, "a9 b7 map[a:4 b:1]"},
		{"an unfinished search", page(5, 9), page(0, 7, 1), 9, "a9 b7 map[a:older b:1]"},
		{"no match yet", page(8), page(3), 9, "map[a:older b:older]"},
		{"an empty log", page(0), page(7, 7), 9, "b7 map[b:older]"},
	} {
		merged, next := Merge(map[string]Page{"a": c.a, "b": c.b}, c.limit)
		var got []string
		for _, e := range merged {
			got = append(got, e.Node+e.Position)
		}
		if text := strings.Join(append(got, fmt.Sprint(next)), " "); text != c.want {
			t.Errorf("%s: got %s, want %s", c.name, text, c.want)
		}
	}
}
