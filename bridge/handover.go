package bridge

import (
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/openwire/wire"
)

// A handover keeps a non-durable topic subscription open after its last consumer, because the queues of a virtual
// destination still need its backlog. Their new subscription has only the later messages.
type handover struct {
	unwanted bool // false if a consumer has joined again; the subscription can then still hold second copies
	probed   bool // the source has executed a probe, and thus the earlier subscribe requests
	done     bool // the subscription was empty after that probe
}

// noteVirtual records a consumer that is or may relay the demand of a virtual destination, whichever flow serves it.
func (t *table) noteVirtual(info *wire.ConsumerInfo) {
	if info.ConsumerID != nil && info.Destination != nil && info.Destination.Kind == wire.TypeTopic && t.reachable(info.BrokerPath) {
		t.virtual[*info.ConsumerID] = info.Destination.Name
	}
}

// feedsVirtual reports whether a virtual destination may need the messages of dest. Without useVirtualDestSubs that is
// only a guess, so it must not keep a wildcard open for a narrower subscription.
func (t *table) feedsVirtual(dest *wire.Destination) bool {
	if dest.Kind != wire.TypeTopic {
		return false
	}
	needs := wildcard.Covers
	if t.terms.VirtualDemand {
		needs = wildcard.Overlap
	}
	for _, name := range t.virtual {
		if needs(name, dest.Name) {
			return true
		}
	}
	return t.findOverlapping(*dest, func(o *demand) bool { return o.hasDistantSubscriber() && needs(o.info.Destination.Name, dest.Name) }) != nil
}

// surplus reports whether d has delivered a message to dest only because its handover keeps it open for other topics.
func (t *table) surplus(d *demand, dest *wire.Destination) bool {
	return d.handover != nil && !d.wanted() && !namesSeveralTopics(dest) && d.includes(*dest) && !t.feedsVirtual(dest)
}

// stepHandover starts or ends the handover of a non-durable subscription, and reports whether one is running. mu is held.
func (f *flow) stepHandover(d *demand) bool {
	switch h, unwanted := d.handover, !d.wanted(); {
	case d.phase != open, unwanted && !f.mu.demands.feedsVirtual(d.info.Destination):
		d.handover = nil
	case h == nil && unwanted, h != nil && h.unwanted != unwanted:
		d.handover = &handover{unwanted: unwanted}
		f.probeHandover(d, d.handover)
	case h != nil && h.done:
		d.handover = nil
	}
	return d.handover != nil
}

// probeHandover probes a subscription until its handover ends. The first delay lets another connector subscribe.
func (f *flow) probeHandover(d *demand, h *handover) {
	f.later(probeInterval, d, func() {
		if d.handover != h || d.phase != open || f.mu.ending {
			return
		}
		f.probe(d, func(error) {
			f.update(d, func() { h.probed = true })
			f.probeHandover(d, h)
		})
	})
}
