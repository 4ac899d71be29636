package membership

// A table from release 0.4 has no Trust, and neither has one that a node of that release has helped to
// bootstrap. Such a cluster admits every node, and its table keeps the encoding that 0.4 reads.

// firstPins closes a cluster without a Trust, as soon as all its voters and learners are connected with keys.
func firstPins(t *Table, v View) Action {
	next := Trust{Secret: v.Secret}
	add := func(id, pinned uint64) bool {
		p, _ := v.holder(id)
		next.Pins = append(next.Pins, Pin{Key: p.Key, Node: pinned})
		return !p.Key.IsZero()
	}
	for _, s := range t.Members {
		if !s.Vacant && !add(s.ID, s.ID) {
			return Action{}
		}
	}
	for _, id := range v.Learners {
		if !add(id, 0) {
			return Action{}
		}
	}
	return Action{Kind: Repin, Trust: next, Old: v.Self.ID, Why: "all members have keys, so the cluster now admits other nodes only after an approval"}
}
