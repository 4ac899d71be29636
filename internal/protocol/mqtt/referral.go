package mqtt

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

const (
	referralTimeout = 5 * time.Second // how long a connection waits for its redirection after a failover error
	referTimeout    = time.Second     // how long Refer waits for all clients to disconnect
)

// A Referral is the server redirection that MQTT 5 clients receive when this node stops serving
// [MQTT-4.11].
type Referral struct {
	Alone bool   // no other server has the clients' sessions
	To    string // host:port of the next master; empty if unknown
}

// packet returns the CONNACK or DISCONNECT that redirects a client.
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
		code = wire.ServerUnavailable // CONNACK has no reason code for a shutdown
	}
	if !connackQueued {
		return &wire.Connack{Code: code, Properties: p}
	}
	return &wire.Disconnect{Kind: wire.TypeDisconnect, Code: code, Properties: p}
}

// Clients is the set of connections of one connector. When this node stops being the master, Leave
// and Refer disconnect them. The zero value is ready for use. A Clients cannot be reused after
// Leave or Refer.
type Clients struct {
	mu       sync.Mutex
	all      map[*connection]struct{}
	leaving  bool
	referral *Referral
	empty    chan struct{} // closed when the last connection is removed; nil unless Refer is waiting
}

// join adds a connection before its login. It reports false if the node has stopped serving.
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

// Leave closes the connections that cannot be redirected, which are those of MQTT 3.1 and 3.1.1. It
// reports whether MQTT 5 connections remain. Those wait for Refer.
func (s *Clients) Leave() (others bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaving = true
	for c := range s.all {
		if c.revokeWill(); c.version >= wire.V5 {
			others = true
			continue
		}
		c.end(broker.ErrNotMaster)
	}
	return others
}

// Refer redirects the remaining clients and any that connect later. It returns when all have
// disconnected, or after one second.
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

// refer redirects a client and ends its connection. MQTT 3.1 and 3.1.1 have no redirection.
func (c *connection) refer(r Referral) {
	c.Turns.Close()
	c.revokeWill()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version < wire.V5 {
		return // the connection is about to be closed
	}
	c.Dismiss(item{packet: r.packet(c.mu.connackQueued)})
}

// endOnFailover ends a connection because this node is no longer the master, or because a loss of
// leadership left the outcome of a request unknown. No request is answered. An MQTT 5 connection
// stays open for up to referralTimeout, so that it can be redirected.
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
