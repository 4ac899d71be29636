package broker

// A roster is a list of durable subscriptions. Whoever reads it may keep it as it was:
// it is only appended to, or replaced. Those that have gone stay in it until they are
// half of it, so that the end of very many costs no more than that of one each.
type durableList struct {
	boxes   []*mailbox
	removed int
}

func (l *durableList) add(b *mailbox) { l.boxes = append(l.boxes, b) }

// remove follows the end of a subscription in the list, whose mailbox is marked as
// removed.
func (l *durableList) remove() {
	if l.removed++; 2*l.removed < len(l.boxes) {
		return
	}
	*l = durableList{boxes: l.present(nil, nil)}
}

// present appends the subscriptions that are there and that ok takes, nil being all.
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
