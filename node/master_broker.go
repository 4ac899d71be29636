package node

import (
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
)

// master gives the broker, if this node is the master.
func (n *Node) masterBroker() (*broker.Broker, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.broker == nil {
		return nil, console.ErrNotMaster
	}
	return n.mu.broker, nil
}
