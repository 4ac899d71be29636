package replica

import "github.com/quorate/quorate/internal/cluster/replica/link"

// A Gossip exchanges opaque payloads with the other nodes, outside the replicated log. Payloads
// have the lowest priority and may be lost. The methods run
// on the goroutines of the replication connections, so they must return quickly.
type Gossip interface {
	// Greeting returns the payload for a node that has just connected.
	Greeting() []byte
	// Receive handles the greeting or a broadcast of another node.
	Receive(payload []byte) error
}

// Broadcast sends a payload to the Gossip of each connected node. It does not block.
func (n *Node) Broadcast(payload []byte) {
	framed := append([]byte{kindGossip}, payload...)
	for id, up := range n.up() {
		if up {
			n.mesh.Send(id, link.Bulk, framed)
		}
	}
}

func (n *Node) sendGreeting(to ID) {
	if n.cfg.Gossip != nil {
		n.mesh.Send(to, link.Bulk, append([]byte{kindGossip}, n.cfg.Gossip.Greeting()...))
	}
}

func (n *Node) handleGossip(peer ID, payload []byte) {
	if n.cfg.Gossip == nil {
		return
	}
	if err := n.cfg.Gossip.Receive(payload); err != nil {
		n.log.Warn("Dropped invalid monitoring data", "peer", idText(peer), "error", err)
	}
}
