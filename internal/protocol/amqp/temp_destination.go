package amqp

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// dropTemp deletes the temporary destination that a link has created, because the link has ended
// [AMQP 3.5.10]. Other links that consume from it are detached. d may be zero.
func (c *connection) dropTemp(d message.Destination) {
	if d.IsZero() {
		return
	}
	var consumers []*consumer
	c.mu.Lock()
	c.mu.tempsToDelete = append(c.mu.tempsToDelete, d)
	for _, s := range c.mu.sessions {
		for _, l := range s.links {
			if k, ok := l.(*consumer); ok && k.dest == d {
				consumers = append(consumers, k)
			}
		}
	}
	c.mu.Unlock()
	for _, k := range consumers {
		k.s.forceDetach(k.remoteHandle, k, newError(wire.ResourceDeleted, "%s was deleted because the link that created it has ended", d))
	}
	c.deleteDropped()
}

// deleteDropped deletes the temporary destinations whose links have ended. A destination that still
// has a consumer stays in tempsToDelete. Its deletion is retried because every consumer calls
// deleteDropped when it ends.
func (c *connection) deleteDropped() {
	c.mu.Lock()
	all := slices.Clone(c.mu.tempsToDelete)
	c.mu.Unlock()
	for _, d := range all {
		if err := c.bc.DeleteTemp(d); err != nil && broker.KindOf(err) == broker.KindInUse {
			continue
		}
		c.mu.Lock()
		c.mu.tempsToDelete = slices.DeleteFunc(c.mu.tempsToDelete, func(other message.Destination) bool { return other == d })
		c.mu.Unlock()
	}
}
