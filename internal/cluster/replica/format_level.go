package replica

import (
	"fmt"
	"maps"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// lateUpgradeStep is the remedy for a peer below Config.Level. One below Config.MinReads gets link.UpgradeStep.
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
	needed, step := n.cfg.MinReads, link.UpgradeStep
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
	n.logOutdated(hello, step, "formatLevel", level, "needed", needed)
	n.mesh.Drop(id, err)
}

// refuseKeyless is refuseOutdated for a release without node keys, which gets no link on which it could report its level.
// Anybody can pose as such a node, so the record of those that were logged is bounded.
func (n *Node) refuseKeyless(p link.Hello) error {
	n.mu.Lock()
	all := n.mu.refusals.keyless
	maps.DeleteFunc(all, func(_ ID, r refusal) bool { return !r.current() })
	_, known := all[p.ID]
	isNew := !known && len(all) < maxApplicants
	if known || isNew {
		all[p.ID] = refusal{peer: p, at: link.Now()}
	}
	n.mu.Unlock()
	if isNew {
		n.logOutdated(p, link.UpgradeStep)
	}
	return fmt.Errorf("%w: node %.100s at %.100s runs a release before 0.5: %s", link.ErrProtocol, p.MemberName, p.Address, link.UpgradeStep)
}

func (n *Node) logOutdated(p link.Hello, step string, details ...any) {
	n.log.With("node", p.MemberName, "address", p.Address).Error("Refusing a node that runs too old a release: "+step, details...)
}
