package zookeeper

import "sync"

// roundRobin is a zk.HostProvider that returns the ensemble's addresses in the configured order.
// The library's default provider resolves all names once at startup and fails if any name is
// unknown. With roundRobin, a name is resolved each time it is dialed, so an unknown name affects
// only that server.
type roundRobin struct {
	mu    sync.Mutex
	list  []string
	at    int
	round int // addresses returned since the last successful connection
}

// Init implements zk.HostProvider.
func (s *roundRobin) Init(list []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list, s.at, s.round = list, 0, 0
	return nil
}

// Len implements zk.HostProvider.
func (s *roundRobin) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.list)
}

// Next implements zk.HostProvider. The second result is true when all servers have been tried
// without success.
func (s *roundRobin) Next() (server string, restarted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	server, restarted = s.list[s.at%len(s.list)], s.round > 0 && s.round%len(s.list) == 0
	s.at++
	s.round++
	return server, restarted
}

// Connected implements zk.HostProvider. If the current server is lost later, the other servers are
// tried first.
func (s *roundRobin) Connected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.round = 0
}
