package node

// This file serves a cluster that still has nodes of release 0.5. Delete it together with its call in lineage.

// lineageLevel is the format level from which broker paths have lineages.
const lineageLevel = 8

// masterStatesLineage reports whether the master tells other clusters the lineage of this one, which its edges must do
// too. A master of release 0.5 can serve below lineageLevel, as long as a member has not returned from its upgrade.
func (n *Node) masterStatesLineage() bool { return n.store.Level() >= lineageLevel }
