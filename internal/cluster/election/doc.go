// Package election decides when a node starts an election. raft keeps elections safe regardless of
// their timing. This package makes them fast, and lets the node with the most recent log campaign
// first. DESIGN.md describes the rules.
//
// Elector is the state machine that makes the decisions, and Run applies them to a replica. Two
// drivers, the subpackages peers and zookeeper, supply information about the other nodes: their
// addresses, whether the cluster is bootstrapped, and whether a node without a leader may start an
// election.
package election

import (
	"fmt"
	"strconv"

	"github.com/quorate/quorate/internal/cluster/replica"
)

// NodeText formats a node ID as sixteen hexadecimal digits, the form used in logs and in ZooKeeper.
func NodeText(id replica.ID) string { return fmt.Sprintf("%016x", uint64(id)) }

// ParseNode parses a node ID in the format of NodeText.
func ParseNode(s string) (replica.ID, error) {
	id, err := strconv.ParseUint(s, 16, 64)
	if err != nil || id == 0 || len(s) != 16 {
		return 0, fmt.Errorf("invalid node ID %q: expected sixteen hexadecimal digits", s)
	}
	return replica.ID(id), nil
}
