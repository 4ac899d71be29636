package replica

import (
	"fmt"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// upgradeStep is the remedy for a peer below Config.MinReads.
const upgradeStep = "upgrade all nodes to release 0.4 first, or stop all nodes and upgrade them together"

// An outdatedPeer is the start of a peer that has reported a format level below Config.MinReads.
type outdatedPeer struct {
	incarnation uint64
	err         error // nil if there is no such start
}

// refuseOutdated closes the link to a peer that has reported too low a format level. The handshake has
// no level, so the peer's first report is the earliest sign. Admit then refuses the peer until it
// restarts, which also puts the reason into the peer's own log.
func (n *Node) refuseOutdated(id ID, level uint64) {
	n.mu.Lock()
	q := n.peerLocked(id)
	hello := q.hello
	err := fmt.Errorf("%w: node %s at %s has format level %d, and node %s needs level %d: %s",
		link.ErrProtocol, hello.Seat, hello.Address, level, n.cfg.Seat, n.cfg.MinReads, upgradeStep)
	q.outdated = outdatedPeer{hello.Incarnation, err}
	n.mu.Unlock()
	n.log.Error("Refusing a node that runs too old a release: "+upgradeStep,
		"node", hello.Seat, "address", hello.Address, "formatLevel", level, "needed", n.cfg.MinReads)
	n.mesh.Drop(id, err)
}
