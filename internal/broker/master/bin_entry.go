package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A binEntry holds the messages of one request. A purge or deletion keeps its stored and its non-persistent messages in
// different queues of the store, which have the same origin, user and time.
type binEntry struct {
	store.QueueInfo                   // of the first part, with the depth and the bytes of all parts
	parts           []store.QueueInfo // the one with the stored messages comes first
}

// binEntries joins the queues of the bin to entries. Both lists begin with the oldest item.
func binEntries(queues []store.QueueInfo) []binEntry {
	all := make([]binEntry, 0, len(queues))
	open := map[store.Binned]int{} // the entries that may get further parts
	for i, q := range queues {
		request := *q.Binned
		request.How = request.How.Request()
		if at, joins := open[request]; joins {
			all[at].add(q)
		} else {
			all = append(all, binEntry{q, queues[i : i+1 : i+1]})
			open[request] = len(all) - 1
		}
		if q.Binned.How == store.HowRemoved || q.Binned.How == store.HowPurged { // a purge creates this part last
			delete(open, request)
		}
	}
	return all
}

func (e *binEntry) add(part store.QueueInfo) {
	depth, bytes := e.Depth+part.Depth, e.Bytes+part.Bytes
	if part.Binned.How.IsVolatile() {
		e.parts = append(e.parts, part)
	} else {
		e.QueueInfo, e.parts = part, slices.Insert(e.parts, 0, part)
	}
	e.Depth, e.Bytes = depth, bytes
}

// entryWith returns the entry that a queue of the bin belongs to.
func (rb *recycleBin) entryWith(part store.QueueID) (binEntry, bool) {
	for _, e := range binEntries(rb.master.cfg.Store.InBin()) {
		if slices.ContainsFunc(e.parts, func(q store.QueueInfo) bool { return q.ID == part }) {
			return e, true
		}
	}
	return binEntry{}, false
}

// propBinPlace is the last property of a message in a volatile part of an entry. It has the lane and the sequence number of
// the stored message that preceded it in its queue.
const (
	propBinPlace = "QuorateBinPlace"
	laneShift    = 56
)

// header returns the header with which a message enters a queue of the bin.
func (rb *recycleBin) header(part store.QueueID, e *queue.Entry, m *message.Message) []byte {
	if !e.Volatile {
		return m.AppendHeader(nil)
	}
	placed := *m
	if q, ok := rb.master.cfg.Store.Discarded(part); ok && q.Binned.How.IsVolatile() {
		placed.Properties = append(slices.Clip(m.Properties), message.Property{Name: propBinPlace, Value: int64(e.Lane)<<laneShift | int64(e.Seq)})
	}
	return placed.AppendHeader(nil)
}

// A binned is a message of a bin entry. Its header is the one that it had in its queue.
type binned struct {
	store.Stored
	part  int         // index in binEntry.parts
	order queue.Place // in its queue
}

func (e *binEntry) binned(part int, st *store.Stored) (binned, error) {
	b := binned{*st, part, storedPlace(st.Pos)}
	if !e.parts[part].Binned.How.IsVolatile() {
		return b, nil
	}
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return b, err
	}
	if last := len(m.Properties) - 1; last >= 0 && m.Properties[last].Name == propBinPlace {
		place, _ := m.Properties[last].Value.(int64)
		m.Properties = m.Properties[:last]
		b.Header, b.order = m.AppendHeader(nil), queue.Place{Lane: uint8(place >> laneShift), Seq: uint64(place & (1<<laneShift - 1)), Sub: 1}
	}
	return b, nil
}

// A binWalk reads the messages of an entry in the order that they had in their queue.
type binWalk struct {
	store Store
	entry *binEntry
	after []store.Pos // for each part, the last message that was passed
}

func (e *binEntry) walk(st Store) *binWalk { return &binWalk{st, e, make([]store.Pos, len(e.parts))} }

// peek returns some of the next messages, or none at the end. The limits apply to each part; see walk.page.
func (w *binWalk) peek(n, bytes int) (merged []binned, err error) {
	var pages [][]binned
	for i := range w.entry.parts {
		list, err := walkQueue(w.store, w.entry.parts[i].ID).seek(w.after[i]).page(n, bytes)
		if err != nil {
			return nil, err
		}
		page := make([]binned, len(list))
		for j := range list {
			if page[j], err = w.entry.binned(i, &list[j]); err != nil {
				return nil, err
			}
		}
		if len(page) > 0 {
			pages = append(pages, page)
		}
	}
	for len(pages) > 0 {
		first := 0
		for i := range pages {
			if pages[i][0].order.Less(pages[first][0].order) {
				first = i
			}
		}
		merged, pages[first] = append(merged, pages[first][0]), pages[first][1:]
		if len(pages[first]) == 0 { // the next message of that part may precede the others
			break
		}
	}
	return merged, nil
}

// pass makes the walk continue after b, which must be its next message.
func (w *binWalk) pass(b *binned) { w.after[b.part] = b.Pos }
