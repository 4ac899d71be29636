package replica

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// ErrOpen means that the cluster has not pinned its members' keys, so that it admits every node.
var ErrOpen = errors.New("the cluster admits nodes without an approval until all its members run this release and are connected")

// HasPins reports whether this node admits only known keys.
func (n *Node) HasPins() bool { return n.trusted.Load() != nil }

// checkHasKey refuses a node of release 0.4, and with it every unencrypted link, once the keys are pinned.
func (n *Node) checkHasKey(p link.Hello) error {
	if p.Proof.Key.IsZero() && n.trusted.Load() != nil {
		return fmt.Errorf("%w: node %.100s runs release 0.4 or older, but the cluster has been upgraded: upgrade that node", link.ErrProtocol, p.MemberName)
	}
	return nil
}
