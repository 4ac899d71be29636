package replica

import (
	"fmt"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// upgradeStep is the remedy for a peer below Config.MinReads.
const upgradeStep = "upgrade all nodes to release 0.4 first, or stop all nodes and upgrade them together"

// lateUpgradeStep is the remedy for a peer below Config.Level.
const lateUpgradeStep = "upgrade that node to the release of the other nodes, whose formats the cluster already uses"

// isOutdated reports whether a peer that reads the given format level must be refused.
func (n *Node) isOutdated(level uint64) bool {
	if level >= n.cfg.Reads { // the usual case, which does not wait for the machine
		return false
	}
	return level < n.cfg.MinReads || n.cfg.Level != nil && level < n.cfg.Level()
}

// An outdatedPeer is the start of a peer that has reported too low a format level.
type outdatedPeer struct {
	incarnation uint64
	err         error // nil if there is no such start
}

// refuseOutdated closes the link to a peer that has reported too low a format level. The handshake has
// no level, so the peer's first report is the earliest sign. Admit then refuses the peer until it
// restarts, which also puts the reason into the peer's own log.
func (n *Node) refuseOutdated(id ID, level uint64) {
	needed, step := n.cfg.MinReads, upgradeStep
	if level >= needed {
		needed, step = n.cfg.Level(), lateUpgradeStep
	}
	n.mu.Lock()
	q := n.peerLocked(id)
	hello := q.hello
	err := fmt.Errorf("%w: node %s at %s has format level %d, and node %s needs level %d: %s",
		link.ErrProtocol, hello.MemberName, hello.Address, level, n.cfg.MemberName, needed, step)
	q.outdated = outdatedPeer{hello.Incarnation, err}
	n.mu.Unlock()
	n.log.Error("Refusing a node that runs too old a release: "+step,
		"node", hello.MemberName, "address", hello.Address, "formatLevel", level, "needed", needed)
	n.mesh.Drop(id, err)
}
