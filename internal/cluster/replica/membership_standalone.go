package replica

// A node that ran standalone has a store with one member. When the node is reconfigured as part of a
// cluster, the other nodes may also have run standalone, each with its own messages. Only one of
// these stores can be kept, and an operator chooses which. Until all other nodes are up and empty,
// the node is the raft leader but does not serve clients. It then adds the other nodes as learners,
// which records the choice of its store in the log, and serves while they catch up. One membership
// change makes them all voters (see resize.go in package membership).

// waitingToGrow reports whether this node must not serve yet: it is the only voter, it is
// configured for more replicas, and it has not started to replicate to other nodes.
func (l *loop) waitingToGrow() bool {
	if l.chosenAlone() {
		return !l.served || l.mustGiveWay()
	}
	return l.table != nil && l.table.Replicas == 1 && l.n.cfg.Replicas > 1 && (len(l.conf.GetLearners()) == 0 || l.n.anyForeign(l.conf.GetLearners()))
}

// chosenAlone reports whether an operator has chosen this node's store for a cluster that has not grown yet.
func (l *loop) chosenAlone() bool {
	return l.chosen && l.table.Replicas == 1 && l.n.cfg.Replicas > 1
}

// mustGiveWay reports whether this restored node serves alone although the original cluster has returned.
func (l *loop) mustGiveWay() bool {
	return l.chosenAlone() && l.served && l.n.seesOriginalQuorum()
}

// anyForeign reports whether any of the nodes belongs to another cluster.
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

// Hold prevents a single-voter cluster from adding members, for the given reason. An empty reason
// lifts the hold. An election driver with an external cluster record holds the node until it has
// checked that the record does not name another cluster.
func (n *Node) Hold(reason string) { n.inbox.call(func(l *loop) { l.hold = reason }) }
