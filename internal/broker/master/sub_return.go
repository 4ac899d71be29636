package master

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// deadLetterTimeout limits how long a confirmation waits for a dead letter queue that cannot be
// created, because the later requests of the connection wait too.
const deadLetterTimeout = 5 * time.Second

// submitReturn submits a request that has returned messages to their queues. The client's
// confirmation waits until the resulting dead letters and redelivery delays are in the log. The
// confirmation of Unread follows the deliveries that the queues have made before the return.
func (c *localConn) submitReturn(o *op) {
	if result := o.ack.outcome.Result; result == broker.Returned || result == broker.Tried {
		c.submit(o)
		return
	}
	sets, ms := append([]ackSet{*o.ack}, o.ack.more...), c.master
	o.c, o.applied = c, ignoreOutcome
	c.enqueue(o)
	ms.handover.removals.Add(1) // the export must include the non-persistent sends that wait behind o
	moving, moved := context.WithTimeout(ms.ctx, deadLetterTimeout)
	var left atomic.Int32
	left.Store(int32(len(sets)))
	step := func() {
		if left.Add(-1) == 0 {
			moved()
		}
	}
	delays := false
	for _, a := range sets {
		box := a.source.box
		storesDelays := box.id != 0 && box.policy().RedeliveryDelay > 0
		delays = delays || storesDelays && o.ack.outcome.Result != broker.Unread
		box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
			defer step()
			if box.machine == nil {
				return
			}
			box.shard.perform(box)
			for _, e := range a.entries {
				if then, ok := box.dying[e]; ok && then == nil {
					left.Add(1)
					box.dying[e] = step
				}
			}
		}})
	}
	finish := func(err error) {
		o.outcome(store.Result{}, err)
		ms.handover.endRemoval()
	}
	context.AfterFunc(moving, func() {
		switch {
		case ms.ctx.Err() != nil:
			finish(store.ErrUnknown)
		case delays:
			ms.retained.state.whenLogged(finish)
		default:
			finish(nil)
		}
	})
}

// moveEnded records that a dead letter has left the mailbox, or stays there. The shard calls it.
func (b *mailbox) moveEnded(e *queue.Entry) {
	if !e.Volatile {
		b.shard.master.retained.state.set(b.id, rejectedKey(e.Place), "")
	}
	b.endRead(e)
	then, dying := b.dying[e]
	if dying && e.Volatile {
		b.dyingBytes -= e.Size
	}
	if delete(b.dying, e); len(b.dying) == 0 {
		b.dying, b.dyingBytes = nil, 0
	}
	if then != nil {
		then()
	}
}
