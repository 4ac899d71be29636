package broker

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// TopicDemand returns what another broker needs to decide which topics it forwards over this connection: the durable
// subscriptions, and the connected consumers of topics that are not durable, with their Spec.ID filled in. It
// includes only topics that the connection may read from or write to.
func (c *Conn) TopicDemand() (durables []store.Subscription, consumers []Spec) {
	dir := &c.r.directory
	dir.mu.RLock()
	boxes := slices.Collect(maps.Values(dir.subs))
	dir.mu.RUnlock()
	for _, box := range boxes {
		if c.mayUse(box.dest) {
			durables = append(durables, *box.durable)
		}
	}
	for _, other := range c.r.connections() {
		for _, s := range other.subscriptions() {
			if spec := s.spec; spec.Destination.Kind == message.Topic && !spec.durable() && !isAdvisory(spec.Destination) && c.mayUse(spec.Destination) {
				spec.ID, spec.Value = s.ID(), nil
				consumers = append(consumers, spec)
			}
		}
	}
	return durables, consumers
}

func (c *Conn) mayUse(d message.Destination) bool {
	return c.mayAll(access.Read, d) == nil || c.mayAll(access.Write, d) == nil
}
