package mqtt

import (
	"sync"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

const (
	referralTimeout = 5 * time.Second // of a connection that is lost, until its client is told where to go
	referTimeout    = time.Second     // for all clients to be told
)

// A Referral is what clients of MQTT 5 are told when their server ends [MQTT-4.11].
type Referral struct {
	Alone bool   // no other server has their sessions
	To    string // host:port of the next master; empty: it is not known
}

// packet returns the last packet of a connection.
func (r Referral) packet(connackQueued bool) wire.Packet {
	p, code := new(wire.Properties), wire.UseAnotherServer
	if r.Alone {
		code = wire.ServerShuttingDown
	}
	if r.To != "" {
		p.ServerReference = r.To
		p.Set(wire.ServerReference)
	}
	if !connackQueued && r.Alone {
		code = wire.ServerUnavailable // a CONNACK has no word for the end of a server
	}
	if !connackQueued {
		return &wire.Connack{Code: code, Properties: p}
	}
	return &wire.Disconnect{Kind: wire.TypeDisconnect, Code: code, Properties: p}
}

// Clients are those of one connector. When this node ends being the master, Leave and Refer see them off. The zero value is
// ready for use, once.
type Clients struct {
	mu       sync.Mutex
	all      map[*connection]struct{}
	leaving  bool
	referral *Referral
	empty    chan struct{} // closed when the last one has gone; nil: nobody waits
}

// join takes a client in that is about to log in. It reports false if it is sent away.
func (s *Clients) join(c *connection) bool {
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = make(map[*connection]struct{})
	}
	s.all[c] = struct{}{}
	if s.referral != nil {
		c.refer(*s.referral)
	}
	return !s.leaving
}

func (s *Clients) remove(c *connection) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.all, c); len(s.all) == 0 && s.empty != nil {
		close(s.empty)
		s.empty = nil
	}
}

// Leave ends the connections of clients that cannot be told where to go. It reports whether there are others, which wait for Refer.
func (s *Clients) Leave() (others bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaving = true
	for c := range s.all {
		if c.version >= wire.V5 {
			others = true
			continue
		}
		c.mu.Lock()
		c.mu.referred = true
		c.mu.Unlock()
		c.end(broker.ErrNotMaster)
	}
	return others
}

// Refer tells the others, and those who still come, where to go. It returns when they have gone, or after a second.
func (s *Clients) Refer(r Referral) {
	s.mu.Lock()
	s.leaving, s.referral = true, &r
	for c := range s.all {
		c.refer(r)
	}
	empty := make(chan struct{})
	if len(s.all) == 0 {
		close(empty)
	} else {
		s.empty = empty
	}
	s.mu.Unlock()
	timeout := time.NewTimer(referTimeout)
	defer timeout.Stop()
	select {
	case <-empty:
	case <-timeout.C:
	}
}

// refer tells a client where to go, and ends its connection. Those up to 3.1.1 have no word for it.
func (c *connection) refer(r Referral) {
	c.Turns.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.referred = true
	if c.version < wire.V5 {
		return // its connection is about to be closed
	}
	c.Dismiss(item{packet: r.packet(c.mu.connackQueued)})
}

// lose ends a connection because this node does not serve any more, or because the outcome of a request is unknown, which has the
// same reason. Nothing is answered. A client of MQTT 5 is about to be told where to go.
func (c *connection) endOnFailover(err error) {
	if c.version < wire.V5 || c.opt.Clients == nil {
		c.end(err)
		return
	}
	c.Because(err)
	c.Turns.Close()
	c.mu.Lock()
	first := !c.mu.awaitingReferral
	c.mu.awaitingReferral = true
	c.mu.Unlock()
	if first {
		time.AfterFunc(referralTimeout, func() { c.end(err) })
	}
}
