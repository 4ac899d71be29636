package openwire

import (
	"strings"
	"sync"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A Cluster sends the addresses of all nodes to clients. A client with the failover transport adds
// the addresses to its own list or replaces that list, so one known address is enough to find every
// node. The zero value sends nothing.
type Cluster struct {
	mu      sync.Mutex
	brokers string // in the format of ConnectionControl.ConnectedBrokers
	clients map[*connection]struct{}
}

// Set replaces the addresses of all nodes, such as tcp://host:61616. If they have changed, it sends
// them to the clients.
func (s *Cluster) Set(urls []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	brokers := strings.Join(urls, ",")
	if brokers == s.brokers {
		return
	}
	s.brokers = brokers
	for c := range s.clients {
		s.sendLocked(c)
	}
}

// join sends the addresses to a client that has logged in, and registers the client for updates.
func (s *Cluster) join(c *connection) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clients == nil {
		s.clients = make(map[*connection]struct{})
	}
	s.clients[c] = struct{}{}
	s.sendLocked(c)
}

// leave unregisters a client.
func (s *Cluster) leave(c *connection) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.clients, c)
}

func (s *Cluster) sendLocked(c *connection) {
	if s.brokers != "" {
		c.send(&wire.ConnectionControl{ConnectedBrokers: s.brokers})
	}
}
