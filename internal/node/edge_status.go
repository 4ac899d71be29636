package node

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// edgeReportInterval is the interval at which a node updates the number of connections that the
// other nodes show for it.
const edgeReportInterval = 200 * time.Millisecond

// edgeReport returns the state of this node's edge and the number of its client connections.
func (n *Node) edgeReport() replica.Edge {
	r := replica.Edge{Accepts: n.acceptsEdges() && !n.isOpen()}
	n.mu.Lock()
	connectors := n.mu.connectors
	n.mu.Unlock()
	r.Connections = uint64(countConnections(connectors))
	if e := n.edge.Load(); e != nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		r.Runs, r.Admitted, r.Draining, r.Discarded = true, e.mu.open, e.mu.draining, uint64(e.mu.discarded)
	}
	return r
}

func countConnections(connectors []*connector) (total int) {
	for _, c := range connectors {
		open, _ := c.server.Connections()
		total += open
	}
	return total
}

// reportEdge passes the current edgeReport to the other nodes.
func (n *Node) reportEdge() {
	n.reporting.Lock()
	defer n.reporting.Unlock()
	n.replica.SetEdge(n.edgeReport())
}

// reportConnections keeps the reported number of connections current until ctx is done.
func (n *Node) reportConnections(ctx context.Context) error {
	for n.acceptsEdges() && timing.Sleep(ctx, edgeReportInterval) == nil {
		n.reportEdge()
	}
	return nil
}

// edgeState translates a report for the status.
func edgeState(r replica.Edge) console.EdgeState {
	switch {
	case !r.Runs:
		return ""
	case r.Draining && r.Admitted:
		return console.EdgeDraining
	case r.Draining:
		return console.EdgeDrained
	case r.Admitted:
		return console.EdgeAccepting
	}
	return console.EdgeClosed
}

// addEdges adds the state of the edges to s. A node with an edge is ready only once its ports are
// open, unless a drain has closed them.
func (n *Node) addEdges(s *console.Status, st *replica.Status) {
	own := n.edgeReport()
	s.Edge = edgeState(own)
	for i := range s.Members {
		m, r := &s.Members[i], own
		if m.MemberName != st.MemberName {
			j := slices.IndexFunc(st.Peers, func(p replica.PeerStatus) bool { return p.Up && p.MemberName == m.MemberName })
			if j < 0 {
				continue
			}
			r = st.Peers[j].Edge
		}
		m.Edge, m.Connections, m.DrainDiscarded = edgeState(r), int(r.Connections), r.Discarded
	}
	if s.Edge == console.EdgeDrained {
		n.edge.Load().addDrainNotes(s)
	}
	if s.Edge != console.EdgeClosed || !s.Ready {
		return
	}
	if s.Ready, s.Reason = false, n.edge.Load().whyUnserved(st); s.Reason == "" {
		s.Reason = "the client ports are not open yet"
	}
}

// addDrainNotes adds the warnings of the finished drain.
func (e *edgeRole) addDrainNotes(s *console.Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, warning := range (&console.Handover{Cut: e.mu.cut}).Warnings() {
		s.AddNote(console.NoteDrain, console.DrainNotePrefix+warning)
	}
}

// peerURLs returns the published URLs of another node that accepts clients, or "". The node is
// chosen at random, which spreads the clients that are referred to it.
func (n *Node) peerURLs() string {
	peers := slices.DeleteFunc(n.replica.Status().Peers, func(p replica.PeerStatus) bool { return !p.Up || p.Serving == "" })
	if len(peers) == 0 {
		return ""
	}
	return peers[rand.N(len(peers))].Serving
}
