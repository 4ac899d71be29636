package replica

// A node that ran alone has a store with one seat. When it is configured as one of
// several, the others may have run alone too, each with messages of its own. Only
// one of these histories can go on, and a person chooses it: until all the others
// are there and empty, the node leads its log and does not serve. Then it takes
// them as learners, which is durable, and serves while they are caught up. They
// get their seats together, by one change (package seat, resize.go).

// waits reports whether this node holds the only seat of what is to be a cluster,
// and has not begun to feed others.
func (l *loop) waitingToGrow() bool {
	if l.chosen && l.table.Replicas == 1 && l.n.cfg.Replicas > 1 {
		return !l.served
	}
	return l.table != nil && l.table.Replicas == 1 && l.n.cfg.Replicas > 1 && (len(l.conf.GetLearners()) == 0 || l.n.anyForeign(l.conf.GetLearners()))
}

// elsewhere reports whether one of these nodes turned out to belong to another
// cluster.
func (n *Node) anyForeign(ids []uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range ids {
		if r, ok := n.mu.refusals.foreign[ID(id)]; ok && r.current() {
			return true
		}
	}
	return false
}

// Hold keeps a node that holds the only seat from taking others in, and says why.
// An empty reason lets it. A driver that asks a record outside holds the node
// until it knows that no other cluster is meant.
func (n *Node) Hold(reason string) { n.inbox.call(func(l *loop) { l.hold = reason }) }
