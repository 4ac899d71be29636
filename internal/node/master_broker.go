package node

import (
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
)

// masterBroker returns the broker, or console.ErrNotMaster if this node is not the master.
func (n *Node) masterBroker() (*master.Broker, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.broker == nil {
		return nil, console.ErrNotMaster
	}
	return n.mu.broker, nil
}
