package console

// An EdgeState says whether a node with clients="all" accepts clients. It is empty for a node that
// accepts clients only as master.
type EdgeState string

// The states of an edge.
const (
	EdgeAccepting EdgeState = "accepting" // the client ports are open
	EdgeClosed    EdgeState = "closed"    // the client ports are closed, usually because the node has no master
	EdgeDraining  EdgeState = "draining"  // the node is moving its clients to other nodes
	EdgeDrained   EdgeState = "drained"   // the node has no clients, and its client ports stay closed
)

// InService reports whether a load balancer or an orchestrator should count the node as ready. A
// node with clients="all" has to accept clients. It stays in service during an election, because it
// keeps its clients until there is a new master.
func (s *Status) InService() bool {
	if s.Edge == "" {
		return s.Ready
	}
	return s.Edge == EdgeAccepting && (s.Ready || s.Role == Electing)
}
