package broker

import (
	"cmp"
	"slices"
	"strings"
)

// ProtocolStats tells what the clients of a protocol have done since the reign began.
type ProtocolStats struct {
	Protocol    string // without its version: stomp, openwire
	Connections int    // that are open
	Sent        uint64 // messages that came from clients
	Delivered   uint64 // messages that went to clients
	Dequeued    uint64 // messages that they acknowledged
}

func (p *ProtocolStats) add(c *counters) {
	p.Sent += c.enqueued.Load()
	p.Delivered += c.dispatched.Load()
	p.Dequeued += c.dequeued.Load()
}

// Protocols returns the statistics of each protocol that a client has spoken, by name; nil when not serving.
func (b *Broker) Protocols() []ProtocolStats {
	r := b.current()
	if r == nil {
		return nil
	}
	r.conns.Lock()
	defer r.conns.Unlock()
	all := map[string]ProtocolStats{}
	for name, closed := range r.conns.closedStats {
		all[name] = closed
	}
	for c := range r.conns.all {
		p := all[c.protocol()]
		p.Connections++
		p.add(&c.stats)
		all[c.protocol()] = p
	}
	out := make([]ProtocolStats, 0, len(all))
	for name, p := range all {
		p.Protocol = name
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b ProtocolStats) int { return cmp.Compare(a.Protocol, b.Protocol) })
	return out
}

// protocol returns what the client speaks, without the version.
func (c *Conn) protocol() string {
	name, _, _ := strings.Cut(c.info.Protocol, "+")
	return name
}

// keepLocked keeps what a connection has done that is about to go.
func (r *master) retainStatsLocked(c *Conn) {
	if _, exists := r.conns.all[c]; exists {
		p := r.conns.closedStats[c.protocol()]
		p.add(&c.stats)
		r.conns.closedStats[c.protocol()] = p
	}
}
