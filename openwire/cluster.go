package openwire

import (
	"strings"
	"sync"

	"github.com/quorate/quorate/openwire/wire"
)

// A Cluster tells clients under which addresses they reach its nodes. Clients with the
// failover transport add these to their own list, or put them in its place: whoever knows
// one node finds them all. The zero value says nothing.
type Cluster struct {
	mu      sync.Mutex
	brokers string // as ConnectionControl has them
	clients map[*connection]struct{}
}

// Set changes the addresses, which are those of all nodes, such as tcp://host:61616. The
// clients are told if it is a change.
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

// join tells a client that has logged in, now and after each change.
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

// leave forgets a client.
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
