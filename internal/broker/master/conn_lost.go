package master

import "github.com/quorate/quorate/internal/broker/queue"

// lost reports whether the connection is ending although neither its client nor the broker has asked for that. Bridges, tools
// and polling clients run no application that a message could kill.
func (c *localConn) lost() bool {
	intended := c.SignedOff.Load() || c.interrupted()
	relaysMessages := c.Info().Via != "" || c.Info().Polls || c.isTool()
	return !intended && !relaysMessages
}

// reportLoss reports a lost connection to the queues of its consumers, before their messages are returned.
//
// One thread may serve several consumers, so the loss counts against only one message. That is the oldest delivery of the
// connection, unless another consumer's oldest delivery has already been involved in a loss.
func (c *localConn) reportLoss() {
	if !c.lost() {
		return
	}
	alone := map[*delivery]bool{}
	var cause *delivery
	for _, s := range c.subscriptions() {
		if d, only := s.oldestDelivery(); d != nil {
			if alone[d] = only; cause == nil || d.likelierCause(cause) {
				cause = d
			}
		}
	}
	for d, only := range alone {
		l, loss := d.source, queue.Loss{Oldest: d.entry, Alone: only, Counts: d == cause}
		l.box.shard.inbox.post(event{kind: evFunc, call: func() {
			if l.box.machine != nil {
				l.box.machine.Lose(l.consumer, loss)
			}
		}})
	}
}

func (d *delivery) likelierCause(other *delivery) bool {
	if d.lostBefore != other.lostBefore {
		return d.lostBefore
	}
	return d.ID < other.ID
}

// oldestDelivery returns the oldest delivery from a stored queue that the application may be processing, or nil.
// alone reports that the subscription has no other such delivery from that queue.
func (s *subscription) oldestDelivery() (oldest *delivery, alone bool) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for d := range s.outstanding() {
		switch {
		case !d.hasEntry() || d.source.box.id == 0 || d.Kept():
		case oldest == nil:
			oldest = d
		case d.source == oldest.source:
			return oldest, false
		}
	}
	return oldest, true
}
