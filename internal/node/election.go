package node

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/cluster/election/peers"
	"github.com/quorate/quorate/internal/cluster/election/zookeeper"
	"github.com/quorate/quorate/internal/config"
)

// A driver decides when this node starts an election. The implementations are subpackages of
// election.
type driver interface {
	// Run runs the driver until ctx is done.
	Run(ctx context.Context) error
	// Announce publishes the replication address of this node and whether it is master. The address
	// is empty while the node is not master. Announce does not block.
	Announce(address string, master bool)
	// Trouble describes a problem that prevents the nodes from finding each other and may need an
	// operator. It returns "" if there is none.
	Trouble() string
}

// newDriver returns the configured election driver. A standalone node uses a peer list with one
// entry.
func (n *Node) newDriver() (driver, error) {
	s := n.cfg.Store
	log := n.log.With(logging.ComponentKey, "quorate.cluster")
	switch s.Election {
	case config.Alone:
		self := s.MemberName()
		return peers.New(peers.Config{Replica: n.replica, Peers: []string{self}, Self: self, Replicas: 1, Weight: s.Weight, Logger: log}), nil
	case config.Peers:
		return peers.New(peers.Config{Replica: n.replica, Peers: s.Peers, Self: s.Self, Replicas: s.Replicas, Weight: s.Weight, Logger: log}), nil
	case config.ZooKeeper:
		return zookeeper.New(zookeeper.Config{
			Replica: n.replica, Addresses: s.ZK.Addresses, Password: s.ZK.Password, Path: s.ZK.Path, SessionTimeout: s.ZK.SessionTimeout,
			TLS: zkTLS(s.ZK.SSL, s.ZK.Enabled), AnyHost: s.ZK.AnyHost,
			BrokerName: n.cfg.BrokerName, Container: s.Container, Weight: s.Weight, Replicas: s.Replicas, MemberName: s.MemberName(), Logger: log,
			SaveAddresses: n.savePeers, SavedAddresses: n.loadPeers(), SaveRecord: n.saveBootstrapRecord, SavedRecord: n.readHintFile(recordFile),
		}), nil
	}
	return nil, fmt.Errorf("unknown election %q: use %s, %s or %s", s.Election, config.ZooKeeper, config.Peers, config.Alone)
}
