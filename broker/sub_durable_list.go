package broker

// A roster is a list of durable subscriptions. Whoever reads it may keep it as it was:
// it is only appended to, or replaced. Those that have gone stay in it until they are
// half of it, so that the end of very many costs no more than that of one each.
type roster struct {
	boxes []*mailbox
	gone  int
}

func (l *roster) add(b *mailbox) { l.boxes = append(l.boxes, b) }

// remove follows the end of a subscription in the list, whose mailbox is marked as
// removed.
func (l *roster) remove() {
	if l.gone++; 2*l.gone < len(l.boxes) {
		return
	}
	*l = roster{boxes: l.present(nil, nil)}
}

// present appends the subscriptions that are there and that ok takes, nil being all.
func (l *roster) present(to []*mailbox, ok func(*mailbox) bool) []*mailbox {
	for _, b := range l.boxes {
		if !b.removed.Load() && (ok == nil || ok(b)) {
			to = append(to, b)
		}
	}
	return to
}

// empty reports whether no subscription is left.
func (l *roster) empty() bool { return l == nil || len(l.boxes) == l.gone }
