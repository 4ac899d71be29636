// Package trace tells an operator what happened to a message.
//
// The arrivals and exits of stored messages come from package history, which derives them from the log. This package
// keeps the events that the log lacks in memory: deliveries, publications, and all steps of non-persistent messages.
//
// A node has one [History] of those, with a [Term] for each time that it was master. The master calls [Term.Add]
// for each event, which usually allocates nothing. [Term.Query] and [History.Search]
// read the whole history. When the history reaches its limit, it discards its oldest events.
package trace

import (
	"sync"
	"time"
)

// A History holds the message events of one node. It outlives the node's terms as master, which
// share one limit on its size. The zero value is empty and ready for use.
type History struct {
	mu     sync.Mutex
	terms  []*Term  // the oldest first
	chunks []*chunk // the oldest first; only the last one changes
	serial uint64   // serial number of the last chunk
	bytes  int
}

// maxTerms is the number of terms that a History keeps.
const maxTerms = 64

// A Term is the part of a History that one master writes.
type Term struct {
	history      *History
	id, previous uint64

	// history.mu guards the following fields.
	since     time.Time
	limit     int  // bytes of the whole history while this term writes to it
	truncated bool // a chunk was discarded
}

// Term returns a new term. Ids grow from term to term in the whole cluster. previous
// is the id of the preceding term on any node, or 0.
func (h *History) Term(id, previous uint64) *Term {
	return &Term{history: h, id: id, previous: previous}
}

// Begin starts the term. From now on, the history discards its oldest events to stay near limit bytes.
func (t *Term) Begin(now time.Time, limit int) {
	h := t.history
	h.mu.Lock()
	defer h.mu.Unlock()
	t.since, t.limit = now, limit
	h.terms = append(h.terms[max(len(h.terms)+1-maxTerms, 0):], t)
}

// snapshot returns the term's chunks as they are now, and a result without events.
func (t *Term) snapshot() (chunks []chunk, e TermEvents) {
	t.history.mu.Lock()
	defer t.history.mu.Unlock()
	e = TermEvents{Since: t.since, ID: t.id, Previous: t.previous, Until: t.since, Truncated: t.truncated}
	for _, c := range t.history.chunks {
		if c.term == t {
			chunks, e.Until = append(chunks, *c), c.until()
		}
	}
	return chunks, e
}

// discardChunk discards the oldest chunk. mu is held.
func (h *History) discardChunk() {
	c := h.chunks[0]
	c.term.since, c.term.truncated = c.until(), true
	h.bytes -= c.bytes
	h.chunks[0], h.chunks = nil, h.chunks[1:]
}
