package model

import (
	"cmp"
	"maps"
	"math"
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

// Destinations returns one page of the queues or topics, and the total number of
// matches. Destinations with equal sort values are ordered by name.
func (m *Model) Destinations(s Search, kind message.Kind) ([]master.DestinationStats, int, error) {
	return m.sortedPage(s, columns, func(b *master.Scope, l master.Listing) ([]master.Found, int) { return b.DestinationPage(kind, l) })
}

// subscriptionColumns is columns for durable subscriptions. Their order by name begins with the name of the topic.
var subscriptionColumns = map[string]func(*master.DestinationStats) uint64{
	"name": nil, "messages": columns["messages"], "inFlight": columns["inFlight"], "dequeued": columns["dequeued"],
	"offline": func(d *master.DestinationStats) uint64 {
		if d.Active {
			return 0
		}
		return math.MaxInt64 - uint64(d.Offline.UnixMilli())
	},
}

// Subscriptions is Destinations for the durable subscriptions.
func (m *Model) Subscriptions(s Search) ([]master.DestinationStats, int, error) {
	return m.sortedPage(s, subscriptionColumns, (*master.Scope).DurablePage)
}

func (m *Model) sortedPage(s Search, sortable map[string]func(*master.DestinationStats) uint64,
	list func(*master.Scope, master.Listing) ([]master.Found, int)) (part []master.DestinationStats, total int, err error) {
	order, descending := strings.CutPrefix(cmp.Or(s.Sort, "name"), "-")
	column, known := sortable[order]
	if !known {
		return nil, 0, BadField("sort", "cannot sort by %q: the columns are %s", order, strings.Join(slices.Sorted(maps.Keys(sortable)), ", "))
	}
	b, err := m.Serving()
	if err != nil {
		return nil, 0, m.Elsewhere(err)
	}
	l := s.Listing()
	if column != nil || descending {
		l.Offset, l.Limit = 0, math.MaxInt
	}
	found, total := list(b, l)
	switch {
	case column != nil:
		found = Part(sorted(found, column, descending), s)
	case descending:
		slices.Reverse(found)
		found = Part(found, s)
	}
	for _, f := range found {
		part = append(part, f.Stats())
	}
	return part, total, nil
}

// Listing returns the page and the filter of s. The text may match one name of an item, or all its names joined by spaces.
func (s Search) Listing() master.Listing {
	l := master.Listing{Offset: max(s.Offset, 0), Limit: min(cmp.Or(max(s.Limit, 0), StandardPage), LongestPage)}
	if wanted := strings.ToLower(s.Text); wanted != "" {
		matches := func(text string) bool { return Matches(wanted, strings.ToLower(text)) }
		l.Matches = func(texts ...string) bool {
			return slices.ContainsFunc(texts, matches) || len(texts) > 1 && matches(strings.Join(texts, " "))
		}
	}
	return l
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
	l := s.Listing()
	from := min(l.Offset, len(all))
	return all[from:min(from+l.Limit, len(all))]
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
