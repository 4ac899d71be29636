package trace

import (
	"slices"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Places selects destinations and durable subscriptions. It runs under the history's lock, and must not block.
type Places func(d message.Destination, durable *store.Subscription) bool

// Forget discards the events and contexts of erased messages in this term. ids has their Hash. All events in the
// emptied places go too; emptied may be nil.
func (t *Term) Forget(ids map[uint64]struct{}, emptied Places) {
	h := t.history
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.chunks {
		if c.term == t {
			c.forget(ids, emptied)
		}
	}
}

// forget replaces the slices of the chunk, because snapshots share them. An entry keeps only its time.
func (c *chunk) forget(ids map[uint64]struct{}, emptied Places) {
	gone := make([]bool, len(c.labels))
	for i, l := range c.labels {
		isPlace := l != nil && !l.destination.IsZero()
		gone[i] = isPlace && emptied != nil && emptied(l.destination, l.durable)
	}
	erased := func(rec entry) bool {
		_, named := ids[rec.id]
		return named || gone[rec.place]
	}
	if !slices.ContainsFunc(c.records, erased) {
		return
	}
	forgotten := map[uint64]bool{}
	c.records = append(make([]entry, 0, chunkRecords), c.records...)
	for i, rec := range c.records {
		if erased(rec) {
			forgotten[rec.id], c.records[i] = true, entry{at: rec.at}
		}
	}
	c.contexts = slices.DeleteFunc(slices.Clone(c.contexts), func(tc *Context) bool { return forgotten[Hash(tc.MessageID)] })
}
