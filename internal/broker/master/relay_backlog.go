package master

import (
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// endingMailboxes returns the mailboxes that a planned disconnect of c would delete.
func (c *localConn) endingMailboxes() (all []*mailbox) {
	for _, s := range c.subscriptions() {
		if box := s.topicMailbox(); box != nil && !s.readsAdvisories() && !s.detaches() {
			all = append(all, box)
		}
	}
	if c.returns() || c.Info().Via != "" { // see endTempWithConn
		return all
	}
	c.mu.Lock()
	temps := slices.Collect(maps.Keys(c.mu.temps))
	c.mu.Unlock()
	c.master.registry.mu.RLock()
	defer c.master.registry.mu.RUnlock()
	for _, d := range temps {
		if box, ok := c.master.registry.temps[d].(*mailbox); ok {
			all = append(all, box)
		}
	}
	return all
}

// countDiscarded returns the number of messages that a planned disconnect discards, including those that Leave has
// already discarded. It omits the mailboxes that have caught up since stopDeliveries, and returns 0 for any other disconnect.
func (c *localConn) countDiscarded() (n int64) {
	if !c.expected.Load() {
		return 0
	}
	boxes := c.endingMailboxes()
	if len(boxes) > 0 {
		_ = c.master.countArrivals(c.master.ctx) // it fails only at the end of the term
	}
	for _, box := range boxes {
		if !c.marked.Load() || !box.catchesUp() {
			n += max(box.stats.volatile.Load(), 0)
		}
	}
	return max(n, c.discarded.Load())
}

// backlog serves Edge.Backlog. As in WatchHandover, a mailbox counts only until it is done with its present messages.
func (rl *relay) backlog(wait time.Duration) (int64, error) {
	if err := rl.master.countArrivals(rl.ctx); err != nil {
		return 0, err
	}
	goals := map[*mailbox]backlogMark{}
	for _, rc := range rl.connections() {
		if c := rc.conn.Load(); c != nil {
			for _, box := range c.endingMailboxes() {
				goals[box] = box.markBacklog()
			}
		}
	}
	for end := time.Now().Add(wait); ; {
		var total int64
		for box, goal := range goals {
			if n := box.stats.volatile.Load(); n > 0 && !box.hasPassed(goal) && !box.deleted.Load() {
				total += n
			} else {
				delete(goals, box)
			}
		}
		if total == 0 || !time.Now().Before(end) || rl.frozen.Load() {
			return total, nil
		}
		if timing.Sleep(rl.ctx, freezeGrace) != nil {
			return total, nil
		}
	}
}
