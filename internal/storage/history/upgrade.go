package history

import "github.com/quorate/quorate/internal/storage/store"

// This file serves a cluster that still has nodes of release 0.5. Delete it together with part.Current and the calls of its functions.

// mayPrune reports whether the node can no longer return to release 0.5, which cannot read pruned files.
func (h *History) mayPrune() bool { return h.store.Level() >= store.ErasureLevel }

// answers reports whether a peer's part answers a query. Release 0.5 ignores the fields that it does not know.
func (p *part) answers(q *Query) bool {
	return p.Current || q.Pattern.IsZero() && q.ID == "" && q.Text == "" && !q.Remains
}
