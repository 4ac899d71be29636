package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
)

// A Search selects one page of a filtered and sorted list.
type Search struct {
	Text   string // case-insensitive name filter; see Matches
	Sort   string // a column name, prefixed with "-" for descending order; empty sorts by name
	Offset int
	Limit  int // 0 selects StandardPage
}

// The default and the maximum page size.
const (
	StandardPage = 100
	LongestPage  = 1000
)

// columns maps each sortable column of a destination list to its value. The name column needs no
// function.
var columns = map[string]func(*master.DestinationStats) uint64{
	"name":      nil,
	"messages":  func(d *master.DestinationStats) uint64 { return d.Pending },
	"inFlight":  func(d *master.DestinationStats) uint64 { return uint64(d.InFlight) },
	"bytes":     func(d *master.DestinationStats) uint64 { return d.Bytes },
	"consumers": func(d *master.DestinationStats) uint64 { return uint64(d.Consumers) },
	"producers": func(d *master.DestinationStats) uint64 { return uint64(d.Producers) },
	"enqueued":  func(d *master.DestinationStats) uint64 { return d.Enqueued },
	"dequeued":  func(d *master.DestinationStats) uint64 { return d.Dequeued },
	"expired":   func(d *master.DestinationStats) uint64 { return d.Expired },
	"dead":      func(d *master.DestinationStats) uint64 { return d.Dead },
}

// Columns returns the names of the columns by which destinations can be sorted.
func Columns() []string { return slices.Sorted(maps.Keys(columns)) }

// Destinations returns one page of the destinations of the given kinds, and the total number of
// matches. Destinations with equal sort values are ordered by name.
func (m *Model) Destinations(s Search, kinds ...message.Kind) (part []master.DestinationStats, total int, err error) {
	order, descending := strings.CutPrefix(cmp.Or(s.Sort, "name"), "-")
	column, known := columns[order]
	if !known {
		return nil, 0, fmt.Errorf("%w: cannot sort by %q: the columns are %s", ErrBad, order, strings.Join(Columns(), ", "))
	}
	b, err := m.Serving()
	if err != nil {
		return nil, 0, m.Elsewhere(err)
	}
	text := strings.ToLower(s.Text)
	found := b.Find(func(f *master.Found) bool {
		return !f.Durable() && slices.Contains(kinds, f.Destination().Kind) && (text == "" || Matches(text, strings.ToLower(f.Destination().Name)))
	})
	switch {
	case column != nil:
		found = sorted(found, column, descending)
	case descending:
		slices.Reverse(found)
	}
	for _, f := range Part(found, s) {
		part = append(part, f.Stats())
	}
	return part, len(found), nil
}

// Written maps the displayed name of a destination back to the name that its client sent. The two
// differ if the name is not valid UTF-8: the console displays each invalid byte as U+FFFD, and
// requests then contain that form. If several destinations have that form, the name stays unchanged.
func (m *Model) Written(d message.Destination) string {
	if b, err := m.Serving(); err == nil {
		found := b.Find(func(f *master.Found) bool {
			return !f.Durable() && f.Destination().Kind == d.Kind && string([]rune(f.Destination().Name)) == d.Name
		})
		if len(found) == 1 {
			return found[0].Destination().Name
		}
	}
	return d.Name
}

// sorted orders destinations by a column. The sort is stable, so ties stay in name order.
func sorted(found []master.Found, column func(*master.DestinationStats) uint64, descending bool) []master.Found {
	type row struct {
		at    int
		value uint64
	}
	rows := make([]row, len(found))
	for i := range found {
		d := found[i].Stats()
		rows[i] = row{i, column(&d)}
	}
	slices.SortStableFunc(rows, func(a, b row) int {
		if descending {
			a, b = b, a
		}
		return cmp.Compare(a.value, b.value)
	})
	out := make([]master.Found, len(rows))
	for i, r := range rows {
		out[i] = found[r.at]
	}
	return out
}

// Part returns the page of all that s selects.
func Part[T any](all []T, s Search) []T {
	limit := s.Limit
	if limit <= 0 {
		limit = StandardPage
	}
	from := min(max(s.Offset, 0), len(all))
	return all[from:min(from+min(limit, LongestPage), len(all))]
}

// Matches reports whether name contains text. If text has a *, it is a pattern for the whole name,
// in which * matches any sequence of characters.
func Matches(text, name string) bool {
	parts := strings.Split(text, "*")
	if len(parts) == 1 {
		return strings.Contains(name, text)
	}
	for i, p := range parts {
		at := strings.Index(name, p)
		switch {
		case i == len(parts)-1 && p != "":
			return strings.HasSuffix(name, p)
		case at < 0, i == 0 && at > 0:
			return false
		}
		name = name[at+len(p):]
	}
	return true
}
