package broker

// A durableList is a list of durable subscriptions. It is only appended to or replaced, so readers
// may keep the slice. Removed subscriptions stay in the list until they are half of it, which makes
// a removal amortized constant time.
type durableList struct {
	boxes   []*mailbox
	removed int
}

func (l *durableList) add(b *mailbox) { l.boxes = append(l.boxes, b) }

// remove counts the removal of a subscription whose mailbox is already marked as removed.
func (l *durableList) remove() {
	if l.removed++; 2*l.removed < len(l.boxes) {
		return
	}
	*l = durableList{boxes: l.present(nil, nil)}
}

// present appends the subscriptions that are not removed and for which ok returns true. A nil ok
// selects all.
func (l *durableList) present(to []*mailbox, ok func(*mailbox) bool) []*mailbox {
	for _, b := range l.boxes {
		if !b.removed.Load() && (ok == nil || ok(b)) {
			to = append(to, b)
		}
	}
	return to
}

// empty reports whether no subscription is left.
func (l *durableList) empty() bool { return l == nil || len(l.boxes) == l.removed }
