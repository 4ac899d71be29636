package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// A Search asks for a part of a list.
type Search struct {
	Text   string // that the name has in it, in any case; with * for any text
	Sort   string // a column, with "-" before it from the greatest down; empty: by name
	Offset int
	Limit  int // 0: 100
}

// Standard and greatest length of a part.
const (
	StandardPage = 100
	LongestPage  = 1000
)

// columns are what destinations can be sorted by, beside their names.
var columns = map[string]func(*broker.DestinationStats) uint64{
	"name":      nil,
	"messages":  func(d *broker.DestinationStats) uint64 { return d.Pending },
	"inFlight":  func(d *broker.DestinationStats) uint64 { return uint64(d.InFlight) },
	"bytes":     func(d *broker.DestinationStats) uint64 { return d.Bytes },
	"consumers": func(d *broker.DestinationStats) uint64 { return uint64(d.Consumers) },
	"producers": func(d *broker.DestinationStats) uint64 { return uint64(d.Producers) },
	"enqueued":  func(d *broker.DestinationStats) uint64 { return d.Enqueued },
	"dequeued":  func(d *broker.DestinationStats) uint64 { return d.Dequeued },
	"expired":   func(d *broker.DestinationStats) uint64 { return d.Expired },
	"dead":      func(d *broker.DestinationStats) uint64 { return d.Dead },
}

// Columns returns what a list of destinations can be sorted by.
func Columns() []string { return slices.Sorted(maps.Keys(columns)) }

// Destinations returns a part of those of some kinds, and how many there are in all. Those of equal
// rank come in the order of their names.
func (m *Model) Destinations(s Search, kinds ...message.Kind) (part []broker.DestinationStats, total int, err error) {
	order, descending := strings.CutPrefix(cmp.Or(s.Sort, "name"), "-")
	column, known := columns[order]
	if !known {
		return nil, 0, fmt.Errorf("%w: %q is no column to sort by: want one of %s", ErrBad, order, strings.Join(Columns(), ", "))
	}
	b, err := m.Serving()
	if err != nil {
		return nil, 0, m.Elsewhere(err)
	}
	text := strings.ToLower(s.Text)
	found := b.Find(func(f *broker.Found) bool {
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

// Written returns the name of a destination as its client wrote it. Where that is no UTF-8 the console shows U+FFFD for each
// wrong byte, and is asked for that.
func (m *Model) Written(d message.Destination) string {
	if b, err := m.Serving(); err == nil {
		for _, f := range b.Find(func(f *broker.Found) bool {
			return !f.Durable() && f.Destination().Kind == d.Kind && string([]rune(f.Destination().Name)) == d.Name
		}) {
			return f.Destination().Name
		}
	}
	return d.Name
}

// sorted orders by a column; those that are equal there stay in the order of their names.
func sorted(found []broker.Found, column func(*broker.DestinationStats) uint64, descending bool) []broker.Found {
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
	out := make([]broker.Found, len(rows))
	for i, r := range rows {
		out[i] = found[r.at]
	}
	return out
}

// Part returns the part of a list that is asked for.
func Part[T any](all []T, s Search) []T {
	limit := s.Limit
	if limit <= 0 {
		limit = StandardPage
	}
	from := min(max(s.Offset, 0), len(all))
	return all[from:min(from+min(limit, LongestPage), len(all))]
}

// Matches reports whether a name has a text in it, in which * stands for any text.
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
