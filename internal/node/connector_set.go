package node

import (
	"context"
	"sync"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/protocol/mqtt"
	"github.com/quorate/quorate/internal/protocol/transport"
)

// A connectorSet is the open client ports of a node, with their connections. The set belongs to one
// term as master, or with clients="all" to the node's edge. A closed set cannot be opened again.
type connectorSet struct {
	n              *Node
	broker         broker.Broker
	leased         func() bool          // whether the protocols may write to their clients
	connLimit      *transport.ConnLimit // shared by all connectors
	all            []*connector
	clusterClients []clusterClients
	mqttClients    map[string]*mqtt.Clients // by connector name; only connectors that support MQTT
	closing        context.Context          // done when close is called; see untilClosing
	startClosing   context.CancelFunc
	failed         chan error // receives the error of a failed connector
	ofEdge         bool       // the set belongs to the node's edge
	paused         bool       // the ports are closed, but their connections remain
}

func (n *Node) newConnectorSet(b broker.Broker, leased func() bool) *connectorSet {
	s := &connectorSet{n: n, broker: b, leased: leased, connLimit: n.files.connectionLimit(), failed: make(chan error, 1)}
	s.closing, s.startClosing = context.WithCancel(context.Background())
	return s
}

// listen binds all ports. Clients wait in the kernel's accept queues until serve is called. The set
// must be closed even if listen fails.
func (s *connectorSet) listen() error {
	n := s.n
	for _, cfg := range n.cfg.Transports {
		c, err := n.listen(cfg, s)
		if err != nil && cfg.Optional {
			n.log.Warn("Skipping a default connector that cannot be opened", "connector", cfg.Name, "error", err)
			continue
		}
		if err != nil {
			return err
		}
		s.all = append(s.all, c)
	}
	s.updateClusterClients(n.replica.Table())
	return nil
}

// serve starts to accept clients, and publishes the URLs of the ports to the other nodes.
func (s *connectorSet) serve(ctx context.Context) {
	for _, c := range s.all {
		c.serve(ctx)
	}
	s.n.replica.SetServing(s.servingURLs())
}

// pause closes the ports and keeps their connections.
func (s *connectorSet) pause() {
	s.paused = true
	for _, c := range s.all {
		c.server.Pause()
	}
}

// resume opens the ports again if they are paused, and publishes their URLs.
func (s *connectorSet) resume() error {
	for _, c := range s.all {
		if err := c.server.Resume(); err != nil {
			return err
		}
	}
	s.paused = false
	s.n.replica.SetServing(s.servingURLs())
	return nil
}

// close closes the ports and their connections without answering requests in flight. It refers MQTT
// 5 clients to the node whose published URLs successor returns. The set of an edge refers no
// client and does not call successor.
func (s *connectorSet) close(successor func() string) {
	s.startClosing()
	var closed sync.WaitGroup
	for _, c := range s.all { // close concurrently, because closing may block: logins can wait for an LDAP server
		closed.Go(func() {
			s.referMQTTClients(c, successor)
			c.close()
		})
	}
	closed.Wait()
	for _, c := range s.all {
		s.n.logLine(logging.ConnectorStopped, c.cfg.Name)
	}
}

// setConnectors records the open connectors for the status.
func (n *Node) setConnectors(cs []*connector) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.connectors = cs
}
