package replica

import (
	"encoding/binary"

	"github.com/quorate/quorate/internal/base/varint"
)

// Edge is a node's report about its edge, the part of a node that holds client connections and
// relays their requests to the master. This package only carries the report.
type Edge struct {
	Runs        bool   // the node runs an edge
	Accepts     bool   // as master, the node accepts the edges of other nodes
	Admitted    bool   // the edge may hold connections that a new master has to resume
	Draining    bool   // the node is moving its clients to other nodes, or has done so
	Connections uint64 // client connections on the node's ports
	Discarded   uint64 // messages that the finished drain has discarded
}

// SetEdge sets the report that other nodes see in PeerStatus. A changed flag is sent at once, and a
// changed number of connections with the next periodic report.
func (n *Node) SetEdge(e Edge) {
	if old := n.edge.Swap(&e); old.flags() != e.flags() {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}

// flags returns the boolean fields as bits. Later versions may add bits.
func (e Edge) flags() (bits uint64) {
	for i, set := range [...]bool{e.Runs, e.Accepts, e.Admitted, e.Draining} {
		if set {
			bits |= 1 << i
		}
	}
	return bits
}

func appendEdge(b []byte, e Edge) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, e.flags()), e.Connections)
}

func readEdge(d *varint.Reader) Edge {
	bits := d.Uvarint()
	return Edge{Runs: bits&1 != 0, Accepts: bits&2 != 0, Admitted: bits&4 != 0, Draining: bits&8 != 0, Connections: d.Uvarint()}
}
