package broker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// A gate wakes the senders that wait for space in a mailbox.
type gate struct {
	waiting atomic.Bool // changed may be non-nil

	mu      sync.Mutex
	changed chan struct{} // closed by open; nil unless a sender is waiting
}

func (g *gate) wait() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
		g.waiting.Store(true)
	}
	return g.changed
}

// open is called whenever a message leaves the mailbox. Without waiting senders it costs one atomic
// load.
func (g *gate) open() {
	if !g.waiting.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
	g.waiting.Store(false)
}

// queueFull is the blockReason for a queue that has reached its message or byte limit.
type queueFull struct {
	box           *mailbox
	depth, bytes  int64
	messageLimits bool
}

func (o *queueFull) String() string {
	used, limit, unit := o.depth, o.box.policy().QueueMessages, "messages"
	if !o.messageLimits {
		used, limit, unit = o.bytes, o.box.policy().QueueBytes, "bytes"
	}
	return fmt.Sprintf("%v is Full, %d%% of %d %s", o.box.dest, percent(used, limit), limit, unit)
}

func (o *queueFull) key() string { return o.box.dest.String() }

func (o *queueFull) usage() (string, int64) {
	if o.messageLimits {
		return "maxQueueMessages", o.depth
	}
	return "maxQueueBytes", o.bytes
}

func (o *queueFull) describeUsage(*master) string {
	return fmt.Sprintf("%d messages of %d bytes in total are pending, and the queue has %d consumers", o.depth, o.bytes, o.box.stats.consumers.Load())
}

// bounded reports whether the queue has a limit that blocks or refuses senders.
func (b *mailbox) bounded() bool {
	p := b.policy()
	return (p.QueueMessages > 0 || p.QueueBytes > 0) && p.Overflow != OverflowDropOldest && !b.dest.Kind.IsTopic()
}

// full returns the limit that refuses a message of size bytes, or nil if the message fits.
func (b *mailbox) full(size int64) *queueFull {
	o := &queueFull{box: b, depth: max(b.stats.volatile.Load(), 0)}
	if b.id != 0 {
		if info, ok := b.shard.r.cfg.Store.Queue(b.id); ok {
			o.depth += int64(info.Depth)
			o.bytes = int64(info.Bytes)
		}
	}
	p := b.policy()
	switch {
	case p.QueueMessages > 0 && o.depth >= p.QueueMessages:
		o.messageLimits = true
		return o
	case p.QueueBytes > 0 && o.bytes > 0 && o.bytes+size > p.QueueBytes:
		return o
	}
	return nil
}

// awaitQueueSpace checks that a message of size bytes fits into a queue with OverflowReject. If the
// queue is full and the policy has producer flow control, it waits for up to SendTimeout. Without
// flow control it fails at once.
//
// Messages that the log has not applied are not counted. Queues can therefore exceed their limits
// by the messages in flight, which are at most Limits.InFlight bytes for all queues together.
func (c *Conn) awaitQueueSpace(ctx context.Context, box *mailbox, size int64) error {
	if !box.bounded() {
		return nil
	}
	o := box.full(size)
	if o == nil {
		return nil
	}
	b := c.r.usage.block(c, box.dest, o)
	defer b.end()
	for {
		opened, looked := box.gate.wait(), c.r.usage.wait()
		if o = box.full(size); o == nil || !box.bounded() { // a reload may have changed the policy
			return nil
		}
		if !box.policy().ProducerFlowControl {
			b.stop()
		}
		b.why = o
		if err := b.wait(ctx, opened, looked); err != nil {
			return err
		}
	}
}

// adviseBlocked emits the events that the policy requests for a blocked sender.
func (r *master) adviseBlocked(b *blockedSend) {
	p := r.policy(b.dest)
	if p.Advise.FastProducers {
		r.observe(Event{Kind: ProducerBlocked, Destination: b.dest, Conn: b.c, Producer: b.c.producerTo(b.dest)})
	}
	if p.Advise.WhenFull {
		name, used := b.why.usage()
		r.observe(Event{Kind: LimitReached, Destination: b.dest, Conn: b.c, Limit: name, Used: used})
	}
}
