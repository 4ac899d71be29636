package master

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
)

// handoverGrowth counts the volatile messages that arrive after a handover has stopped the deliveries. The
// master may have confirmed them, so it exports them even beyond Limits.Handover. It limits their size
// only by means that lose nothing. The zero value belongs to a handover whose loss was accepted.
type handoverGrowth struct {
	exportLimit atomic.Int64 // replaces handoverProgress.limit
	left        atomic.Int64 // bytes until tooLarge reports true
	relayed     atomic.Int64 // bytes of the relayed sends, counted before they arrive
	committed   atomic.Int64 // likewise, of the prepared branches
}

// expectGrowth starts the count. The growth may take half of the space between the backlog and size.
// The other half is for the asynchronous sends that clients have already written.
func (h *handoverProgress) expectGrowth(size int64) {
	ms := h.master
	limit, pending := h.limit(), ms.cfg.Limits.InFlight+ms.cfg.Limits.Transaction
	if ms.cfg.Room != nil {
		pending = min(pending, ms.cfg.Room().Store)
	}
	h.growth.left.Store(max(min(limit, size)-h.volatileBytes(), 0) / 2)
	h.growth.exportLimit.Store(limit + pending)
}

// countGrowth counts a volatile message that has entered a mailbox.
func (h *handoverProgress) countGrowth(box *mailbox, size int64) {
	if h.holds(box) || h.begun.Load() && len(box.allSources()) == 0 {
		h.growth.left.Add(-size)
	}
}

// tooLarge reports whether the backlog has grown so much that the wait for acknowledgements must end.
func (g *handoverGrowth) tooLarge() bool { return g.exportLimit.Load() > 0 && g.left.Load() < 0 }

// holdRelayedSends blocks the sends of a relayed connection that would make the growth too large, until the handover
// cancels them. The edge then repeats them at the next master. A direct client is never blocked, because
// it does not repeat its asynchronous sends.
func (c *localConn) holdRelayedSends(sends []outgoing) error {
	g := &c.master.handover.growth
	if g.exportLimit.Load() == 0 || !c.relayed() {
		return nil
	}
	if size := volatileSize(sends); size == 0 || g.relayed.Add(size) <= g.left.Load() {
		return nil
	}
	<-c.Ctx.Done()
	return c.closedError(c.Ctx.Err())
}

// checkGrowth refuses the commit of a prepared branch if the handover could not pass on its messages. The branch stays
// prepared, and the next master commits it.
func (h *handoverProgress) checkGrowth(op string, sends []outgoing) error {
	g := &h.growth
	if g.exportLimit.Load() == 0 {
		return nil
	}
	if size := volatileSize(sends); size > 0 && g.committed.Add(size)+h.volatileBytes() > g.exportLimit.Load() {
		g.committed.Add(-size)
		return broker.Errorf(broker.KindResourceLimit, op, "leadership is being transferred, and the messages would exceed handoverLimit: try again")
	}
	return nil
}

func volatileSize(sends []outgoing) (size int64) {
	for i := range sends {
		if n := sends[i].volatileCopies(); n > 0 {
			size += n * int64(sends[i].msg.Size())
		}
	}
	return size
}

// volatileCopies returns the largest number of mailboxes that can receive the message in memory.
func (s *outgoing) volatileCopies() int64 {
	n := len(s.boxes) - s.stored
	for _, t := range s.topics {
		if set := t.topic.recipients(); set != nil {
			n += set.n
		}
	}
	return int64(n)
}
