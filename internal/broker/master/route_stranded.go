package master

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

const (
	strandAuditMessages = 10              // stranded messages are soon the oldest of their queue
	strandAuditTimeout  = 2 * time.Second // for one queue, because a damaged message blocks its readers
)

// A strandAudit warns of queue messages that cannot reach their consumer, because they have made too many hops or
// have already passed its broker.
type strandAudit struct {
	master *master
	found  map[*mailbox]int // the number of consecutive audits that have found such a message
}

func (a *strandAudit) check() {
	next := map[*mailbox]int{}
	for _, box := range a.master.registry.boxes() {
		if box.dest.Kind != message.Queue || !slices.ContainsFunc(box.consumers(), (*source).leadsAway) || box.pending() == 0 {
			continue
		}
		m, route := a.find(box)
		if route == nil {
			continue
		}
		if next[box] = a.found[box] + 1; next[box] == 2 { // a consumer may only be reconnecting
			path, _ := m.Property(message.BrokerPath)
			a.master.cfg.Logger.Warn("Messages wait because their bridge may not forward them again: raise the connector's messageTTL, "+
				"set replayWhenNoConsumers=true, or consume them at this broker",
				"destination", box.dest.String(), "passed", path, "route", route.sub.spec.Via)
		}
	}
	a.found = next
}

// leadsAway reports whether the consumer fetches messages for another broker.
func (l *source) leadsAway() bool { return l.sub.spec.Via != "" && !isPlaceholder(&l.sub.spec) }

// hasOnlyRemoteConsumers reports whether the queue has consumers, and each is a bridge to a broker with a consumer.
// A static inclusion fetches messages without one.
func (b *mailbox) hasOnlyRemoteConsumers() bool {
	all := b.consumers()
	return len(all) > 0 && !slices.ContainsFunc(all, func(l *source) bool { return l.sub.spec.Via == "" || l.sub.spec.Replay == "" })
}

// find returns one of the oldest messages of a queue with its strandedRoute, which is nil if none is stranded.
// An unreadable queue has its own warnings.
func (a *strandAudit) find(box *mailbox) (*message.Message, *source) {
	ctx, cancel := context.WithTimeout(a.master.ctx, strandAuditTimeout)
	defer cancel()
	page, _ := box.browse(ctx, "audit", Question{Most: strandAuditMessages, Bare: true})
	waiting := slices.DeleteFunc(page.Messages, func(s Seen) bool { return s.busy || local(s.Message, nil) })
	var m *message.Message
	var route *source
	if len(waiting) == 0 || box.shard.runAndWait(ctx, func() {
		for i := 0; i < len(waiting) && route == nil; i++ {
			m, route = waiting[i].Message, box.strandedRoute(&waiting[i])
		}
	}) != nil {
		return nil, nil
	}
	return m, route
}

// strandedRoute returns a bridge's consumer that rejects a message only for its path, if no consumer can get the message.
// The shard calls it.
func (b *mailbox) strandedRoute(seen *Seen) (route *source) {
	if b.machine == nil || b.replayAt() != 0 {
		return nil
	}
	matches := func(sel *selector.Selector) bool { return b.matcher(sel)(seen.entry()) }
	for _, l := range b.consumers() {
		switch owner := b.machine.Owner(); {
		case owner != nil && owner != l.consumer, isPlaceholder(&l.sub.spec):
		case matches(l.sub.selector), l.route.replays && l.replayMatcher()(seen.entry()):
			return nil
		case l.leadsAway():
			if own, err := selector.Parse(broker.WithoutHopFilters(l.sub.spec.Selector)); err == nil && matches(own) {
				route = l
			}
		}
	}
	return route
}
