package broker

import (
	"slices"

	"github.com/quorate/quorate/store"
)

// This file supports protocols whose clients resume a persistent session.

// OwnDurables returns the durable subscriptions of the connection's client id, in order of
// creation.
func (c *Conn) OwnDurables() []store.Subscription {
	if c.edge != nil {
		return query[[]store.Subscription](c, "OwnDurables", none{})
	}
	reg := &c.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	boxes := reg.clients[c.info.ClientID]
	all := make([]store.Subscription, len(boxes))
	for i, b := range boxes {
		all[i] = *b.durable
	}
	return all
}

// QueuesWith returns the names of the queues that begin with prefix, in order.
func (c *Conn) QueuesWith(prefix string) (all []string) {
	if c.edge != nil {
		return query[[]string](c, "QueuesWith", prefix)
	}
	reg := &c.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	all = slices.AppendSeq(all, reg.queueNames.withPrefix(prefix))
	return all
}

// After calls done in request order, when all earlier requests are complete.
func (c *Conn) After(done func(error)) {
	if c.edge != nil {
		c.edge.e.mu.Lock()
		c.echo(flagOrdered, nil, done)
		return
	}
	c.submit(&op{name: "wait", done: done})
}
