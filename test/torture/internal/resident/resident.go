// Package resident runs the clients that check failover with clients="all". A resident is a client
// that stays on one node, has no timeouts, and never closes its connection. Every end of such a
// connection is therefore the node's decision, and needs a reason.
package resident

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	timeFormat   = "15:04:05,000"
	loginTimeout = 10 * time.Second
	pollInterval = 200 * time.Millisecond
)

// Options configures the residents of a cluster.
type Options struct {
	Nodes    []*proc.Node  // each gets a resident for STOMP, and for OpenWire and AMQP if it has those ports
	Interval time.Duration // between two messages of one resident
	Log      *Log          // must receive the log lines of the nodes

	Term       func() uint64 // returns the term of the latest master
	LeaderTerm func() uint64 // returns the term of the latest raft leader, which may not serve yet
	DiskFault  func(since time.Time) bool
	Report     func(format string, args ...any) // reports a violation
	Say        func(format string, args ...any) // logs an event
}

// Stats describes what has happened to the connections of the residents.
type Stats struct {
	Connections int            // all that were opened
	Survivors   int            // connections that have survived a change of master
	Survivals   int            // the sum of the changes that each connection has survived
	Longest     int            // the most changes that one connection has survived
	Changes     int            // changes of master that at least one connection has survived
	Closings    map[string]int // by reason
}

// Clients are the running residents.
type Clients struct {
	Options
	stop context.CancelFunc
	work sync.WaitGroup

	mu            sync.Mutex
	residents     []*resident
	stats         Stats
	survivedTerms map[uint64]bool
}

// A resident is one client. It connects to the same node again after each closing.
type resident struct {
	node *proc.Node
	name string
	addr string
	dial func(addr string, timeout time.Duration, headers ...string) (*wire.Conn, error)
	// links is true if commits and sends use different links. A send may then overtake a commit that
	// is not yet confirmed.
	links bool

	conn    *conn // nil between two connections; guarded by Clients.mu
	dialErr error // of the last failed attempt; guarded by Clients.mu
}

// Start starts the residents. They run until Stop is called.
func Start(o Options) *Clients {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Clients{Options: o, stop: cancel, stats: Stats{Closings: map[string]int{}}, survivedTerms: map[uint64]bool{}}
	for _, n := range o.Nodes {
		for _, r := range []*resident{
			{node: n, name: n.Name + ".stomp", addr: n.Stomp, dial: wire.Dial},
			{node: n, name: n.Name + ".openwire", addr: n.OpenWire, dial: wire.DialOpenWire},
			{node: n, name: n.Name + ".amqp", addr: n.AMQP, dial: wire.DialAMQP, links: true},
		} {
			if r.addr != "" {
				s.residents = append(s.residents, r)
				s.work.Go(func() { s.run(ctx, r) })
			}
		}
	}
	return s
}

// Stop closes the connections, and waits until all earlier closings are explained.
func (s *Clients) Stop() {
	s.stop()
	s.work.Wait()
}

// Stats returns the statistics so far.
func (s *Clients) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.stats
	stats.Closings = maps.Clone(stats.Closings)
	return stats
}

func (s *Clients) run(ctx context.Context, r *resident) {
	for timing.Sleep(ctx, pollInterval) == nil {
		pid := r.node.Pid()
		if pid == 0 {
			continue
		}
		began := time.Now()
		socket, err := r.dial(r.addr, loginTimeout, "heart-beat", wire.NoHeartBeats)
		c := &conn{c: socket, queue: "/queue/resident." + r.name, clients: s, links: r.links, audit: newAudit(), aliveAt: began, term: s.LeaderTerm()}
		s.mu.Lock()
		if r.dialErr = err; err == nil {
			s.stats.Connections++
			r.conn, c.name = c, fmt.Sprintf("%s/%d", r.name, s.stats.Connections)
		}
		s.mu.Unlock()
		if err != nil {
			continue
		}
		cause := c.run(ctx)
		s.mu.Lock()
		r.conn = nil
		s.mu.Unlock()
		if cause != nil {
			end := closing{node: r.node, pid: pid, conn: c.name, aliveAt: c.aliveAt, at: time.Now(), cause: cause}
			s.work.Go(func() { s.explain(end) })
		}
	}
}

// recordSurvival records that a connection has survived its count-th change of master.
func (s *Clients) recordSurvival(term uint64, count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if count == 1 {
		s.stats.Survivors++
	}
	s.survivedTerms[term] = true
	s.stats.Survivals++
	s.stats.Longest, s.stats.Changes = max(s.stats.Longest, count), len(s.survivedTerms)
}

// AwaitProgress reports each resident of the given nodes that is stuck until ctx ends: it cannot
// connect, or its open connection lacks a receipt or a delivery. No fault may be active.
func (s *Clients) AwaitProgress(ctx context.Context, nodes []*proc.Node) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for _, n := range nodes {
		for _, r := range s.residents {
			if r.node == n {
				waiting.Go(func() { s.awaitProgress(ctx, r) })
			}
		}
	}
}

func (s *Clients) awaitProgress(ctx context.Context, r *resident) {
	var watched *conn
	var since time.Time
	var seq int
	for {
		s.mu.Lock()
		c, problem := r.conn, fmt.Sprintf("%s has no connection; the last attempt failed with: %v", r.name, r.dialErr)
		s.mu.Unlock()
		if c != nil {
			c.mu.Lock()
			if c != watched {
				watched, since, seq = c, time.Now(), c.audit.sent+1
			}
			missing := c.audit.waitingFor(since, seq)
			c.mu.Unlock()
			if missing == "" {
				return
			}
			problem = fmt.Sprintf("open connection %s is waiting for %s", c.name, missing)
		}
		if timing.Sleep(ctx, pollInterval) != nil {
			s.Report("stuck: %s", problem)
			return
		}
	}
}
