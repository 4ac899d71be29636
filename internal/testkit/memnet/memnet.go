// Package memnet is an in-memory network with fault injection. It uses package time and blocks only
// on channels, so it runs in virtual time inside a testing/synctest bubble. The same seed produces
// the same delays.
//
// A host is identified by its name, and an address has the form host:port. Each host dials and
// listens through its own [Host] value, so that faults can apply to specific pairs of hosts:
//
//   - Delay sets the latency between two hosts.
//   - Rate limits the bandwidth between two hosts.
//   - Hold blocks one direction, as packet loss does for TCP: no data arrives, no error is
//     reported, and all data arrives when the hold ends. Dial blocks as well.
//   - Cut holds both directions, which is a partition.
//   - Reset breaks the connections between two hosts at both ends.
//   - Kill simulates the death of a process: its listeners and connections close.
//
// If a reader stops reading, the writer blocks after Window bytes.
package memnet

import (
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Window is the maximum number of bytes that can be in transit or unread in one direction of a
// connection.
const Window = 256 << 10

var errRefused = errors.New("connection refused")

// A Net is a network of hosts. It is safe for concurrent use.
type Net struct {
	mu struct {
		sync.Mutex
		rng          *rand.Rand
		listeners    map[string]*listener
		conns        map[*conn]struct{}
		held         map[route]bool
		delays       map[route]span
		rates        map[route]int // bytes per second; 0 means no limit
		defaultDelay span
		port         int
		changed      chan struct{} // closed when a hold begins or ends
	}
}

// A route is one direction between two hosts.
type route struct{ from, to string }

// A span is the range from which a random delay is chosen.
type span struct{ least, most time.Duration }

// New returns a network with a latency of 50 µs to 2 ms.
func New(seed uint64) *Net {
	n := &Net{}
	n.mu.rng = rand.New(rand.NewPCG(seed, 1))
	n.mu.listeners = make(map[string]*listener)
	n.mu.conns = make(map[*conn]struct{})
	n.mu.held = make(map[route]bool)
	n.mu.delays = make(map[route]span)
	n.mu.rates = make(map[route]int)
	n.mu.defaultDelay = span{50 * time.Microsecond, 2 * time.Millisecond}
	n.mu.port = 40000
	n.mu.changed = make(chan struct{})
	return n
}

// Delay sets the latency between a and b, in both directions, to a random value between least and
// most.
func (n *Net) Delay(a, b string, least, most time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.delays[route{a, b}] = span{least, max(least, most)}
	n.mu.delays[route{b, a}] = span{least, max(least, most)}
}

// Rate limits each direction of each connection between a and b to the given bytes per second. A
// value of 0 removes the limit.
func (n *Net) Rate(a, b string, bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.rates[route{a, b}], n.mu.rates[route{b, a}] = bytes, bytes
}

// Hold starts or stops blocking the data that one host sends to another.
func (n *Net) Hold(from, to string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.held[route{from, to}] = on
	close(n.mu.changed)
	n.mu.changed = make(chan struct{})
}

// Cut starts or ends a partition between two hosts.
func (n *Net) Cut(a, b string, on bool) {
	n.Hold(a, b, on)
	n.Hold(b, a, on)
}

// Reset breaks all connections between two hosts, with an error on both sides.
func (n *Net) Reset(a, b string) {
	n.breakAll(func(c *conn) bool { return c.between(a, b) })
}

// Kill closes the listeners of a host and breaks its connections.
func (n *Net) Kill(host string) {
	n.mu.Lock()
	for addr, l := range n.mu.listeners {
		if l.host == host {
			delete(n.mu.listeners, addr)
			l.shut()
		}
	}
	n.mu.Unlock()
	n.breakAll(func(c *conn) bool { return c.route.from == host || c.route.to == host })
}

// Conns returns the number of connections between two hosts.
func (n *Net) Conns(a, b string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	ends := 0
	for c := range n.mu.conns {
		if c.between(a, b) {
			ends++
		}
	}
	return (ends + 1) / 2
}

func (n *Net) breakAll(which func(*conn) bool) {
	n.mu.Lock()
	var broken []*conn
	for c := range n.mu.conns {
		if which(c) {
			broken = append(broken, c)
		}
	}
	n.mu.Unlock()
	for _, c := range broken {
		c.abort()
	}
}

// isHeld reports whether a route is held. It also returns a channel that is closed when any hold
// changes.
func (n *Net) isHeld(r route) (held bool, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.held[r], n.mu.changed
}

// delayAndRate returns a random delay for a route, and the route's rate limit.
func (n *Net) delayAndRate(r route) (time.Duration, int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s, ok := n.mu.delays[r]
	if !ok {
		s = n.mu.defaultDelay
	}
	return s.least + time.Duration(n.mu.rng.Int64N(int64(s.most-s.least)+1)), n.mu.rates[r]
}

type addr string

func (a addr) Network() string { return "mem" }
func (a addr) String() string  { return string(a) }

func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}
