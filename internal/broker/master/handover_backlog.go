package master

import (
	"context"
	"maps"
	"slices"
)

// VolatileMessages returns the number of messages that Stop would discard, because they are only in
// memory or in the spill. It includes all confirmed messages. Advisory messages and the backlogs of lost clients are not counted.
func (b *Broker) VolatileMessages() int64 {
	ms := b.current()
	if ms == nil {
		return 0
	}
	_ = ms.countArrivals(ms.ctx) // it fails only at the end of the term, when the shards count no more
	messages, _ := ms.handover.countVolatile()
	return messages
}

// HandoverSize returns the size of the messages that VolatileMessages counts. complete is false if a
// planned transfer would now discard messages. It cannot wait for acknowledgements, so it disregards recent deliveries.
func (b *Broker) HandoverSize() (size int64, complete bool) {
	return b.watchHandover(func(box *mailbox) bool {
		return box.waitingVolatile(box.shard.master.now()-inFlightAge.Milliseconds()) > 0
	})()
}

// WatchHandover returns a HandoverSize that tells a backlog from messages in flight, which a busy broker
// always has. A mailbox or prepared branch counts only until it is done with the messages of the first call.
func (b *Broker) WatchHandover() func() (size int64, complete bool) {
	return b.watchHandover(func(*mailbox) bool { return true })
}

// watchHandover is WatchHandover for the mailboxes that pass a test.
func (b *Broker) watchHandover(counts func(*mailbox) bool) func() (size int64, complete bool) {
	var waiting map[any]backlogMark
	return func() (size int64, complete bool) {
		ms := b.current()
		if ms == nil || ms.countArrivals(ms.ctx) != nil {
			return 0, true
		}
		still := map[any]backlogMark{}
		note := func(holder any, box *mailbox) {
			mark, marked := waiting[holder]
			switch first := waiting == nil; {
			case first && box != nil:
				still[holder] = box.markBacklog()
			case first, marked && (box == nil || !box.hasPassed(mark)):
				still[holder] = mark
			}
		}
		for e := range ms.branches.preparedVolatileAcks() {
			note(e, nil)
		}
		for _, box := range ms.handover.volatileMailboxes() {
			size += box.stats.volatileBytes.Load()
			if box.isLostAtTransfer((*localConn).mayEndAtTransfer) && counts(box) {
				note(box, box)
			}
		}
		waiting = still
		return size, len(waiting) == 0 && size <= ms.handover.limit()
	}
}

// countVolatile returns the number of messages that are not in the store, and the number of
// mailboxes that have such messages.
func (h *handoverProgress) countVolatile() (messages, mailboxes int64) {
	for _, box := range h.volatileMailboxes() {
		messages += box.stats.volatile.Load()
		mailboxes++
	}
	return messages, mailboxes
}

// volatileBytes returns the size of the messages that Broker.VolatileMessages counts.
func (h *handoverProgress) volatileBytes() (size int64) {
	for _, box := range h.volatileMailboxes() {
		size += box.stats.volatileBytes.Load()
	}
	return size
}

func (h *handoverProgress) volatileMailboxes() []*mailbox {
	boxes := h.master.registry.boxes()
	for _, c := range h.master.conns.list() {
		for _, s := range c.subscriptions() {
			if box := s.topicMailbox(); box != nil && !s.readsAdvisories() {
				boxes = append(boxes, box)
			}
		}
	}
	return slices.DeleteFunc(append(boxes, h.master.detached.mailboxes()...), func(box *mailbox) bool {
		return box.stats.volatile.Load() <= 0 || box.isExpendable()
	})
}

// endsWith returns the connection whose end deletes or detaches a mailbox, or nil.
func (b *mailbox) endsWith() *localConn {
	switch sources := b.allSources(); {
	case b.id != 0:
		return nil
	case !b.isTopicSubscriber():
		return tempOwner(b)
	case len(sources) > 0:
		return sources[0].sub.conn
	}
	return nil
}

// isExpendable reports whether the mailbox waits for a client that may have crashed. A mirror does not, because its
// requester is connected to another broker.
func (b *mailbox) isExpendable() bool {
	c := b.endsWith()
	if c == nil || !c.standsIn() {
		return false
	}
	c.master.registry.mu.RLock()
	defer c.master.registry.mu.RUnlock()
	isMirror := c.Info().Via != "" && !b.isTopicSubscriber()
	return c.standsFor.lost && !isMirror
}

// isLostAtTransfer reports whether a mailbox belongs to a client that cannot resume it, or to one for which ends is true.
func (b *mailbox) isLostAtTransfer(ends func(*localConn) bool) bool {
	owner := b.endsWith()
	switch {
	case owner == nil:
		return false
	case owner.standsIn():
		return owner.Info().Via != ""
	case b.isTopicSubscriber() && !slices.ContainsFunc(b.allSources(), func(l *source) bool { return l.sub.resumable() }):
		return true
	}
	return !owner.resumable() || ends(owner)
}

// settleEnding marks the mailboxes that the transfer cannot pass on, and gives their consumers time to catch up. They have just
// done so in the check before a lossless transfer, so only such a transfer waits long.
func (h *handoverProgress) settleEnding(ctx context.Context, lossless bool) {
	ending := slices.DeleteFunc(h.volatileMailboxes(), func(box *mailbox) bool {
		return !box.isLostAtTransfer(func(*localConn) bool { return false })
	})
	for _, box := range ending {
		box.markForDisconnect()
	}
	limit := handoverQuiet
	if lossless {
		limit = catchUpTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	awaitCatchUp(ctx, slices.DeleteFunc(ending, func(box *mailbox) bool { return len(box.consumers()) == 0 }), h.growth.tooLarge)
}

// endsAtTransfer reports whether an edge will dismiss the connection, and its client would not return to its objects.
// See dismissIfIncomplete in package edge. STOMP also disconnects after a transaction that the edge's repeatState has failed.
func (c *localConn) endsAtTransfer() bool {
	if !c.relayed() || c.Info().Resumes {
		return false
	}
	browses := func(s *subscription) bool { return s.spec.Browser }
	isOpenBranch := func(t *transaction) bool { return t.xid != nil && !t.hasEnded() }
	return c.acksOutliveConsumer() || slices.ContainsFunc(c.subscriptions(), browses) || slices.ContainsFunc(c.transactions(), isOpenBranch)
}

// mayEndAtTransfer adds to endsAtTransfer that a prepared branch may hold the connection's messages.
func (c *localConn) mayEndAtTransfer() bool {
	if c.endsAtTransfer() {
		return true
	}
	rc, relayed := c.Outlet.(*relayConn)
	return relayed && !c.Info().Resumes && rc.usesXA()
}

// acksOutliveConsumer reports whether an open transaction holds a message of a consumer that has closed.
func (c *localConn) acksOutliveConsumer() bool {
	for _, t := range c.transactions() {
		for l := range t.sources() {
			if !l.box.isTopicSubscriber() && l.sub.isClosed() {
				return true
			}
		}
	}
	return false
}

// fragileConns returns the fragileOwner of each mailbox that has messages.
func (h *handoverProgress) fragileConns() (all map[*relayConn]*localConn) {
	for _, box := range h.volatileMailboxes() {
		if c, rc := box.fragileOwner(); rc != nil {
			put(&all, rc, c)
		}
	}
	return all
}

// fragileOwner returns the open, relayed connection whose disconnect deletes a mailbox. rc is nil if there is none.
func (b *mailbox) fragileOwner() (c *localConn, rc *relayConn) {
	if !slices.ContainsFunc(b.allSources(), func(l *source) bool { return l.sub.readsAdvisories() }) {
		c = b.endsWith()
	}
	if c != nil && !c.Info().Resumes {
		rc, _ = c.Outlet.(*relayConn)
	}
	return c, rc
}

// EdgeBacklogs returns, for each member, how many of the messages that HandOver has passed on are lost unless
// its edge resumes at the next master. That requires the member to have the whole log.
func (b *Broker) EdgeBacklogs() map[string]int64 {
	ms := b.current()
	if ms == nil {
		return nil
	}
	ms.handover.mu.Lock()
	defer ms.handover.mu.Unlock()
	return maps.Clone(ms.handover.atEdges)
}
