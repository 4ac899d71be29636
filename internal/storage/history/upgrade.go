package history

// This file serves a cluster that still has nodes of release 0.5. Delete it together with part.Current and its call in readAnywhere.

// answers reports whether a peer's part answers a query. Release 0.5 ignores the fields that it does not know.
func (p *part) answers(q *Query) bool {
	return p.Current || q.Pattern.IsZero() && q.ID == "" && q.Text == "" && !q.Remains
}
