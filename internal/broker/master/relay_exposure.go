package master

import (
	"context"
	"slices"

	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Temporary queues and non-durable subscriptions keep even persistent messages only in memory. The
// master logs that a relayed connection is exposed to their loss before it accepts the first such
// message. After a crash, an edge disconnects only the exposed connections; see backlogLost in package edge.

// An exposure collects the relayed connections whose exposure one batch logs.
type exposure struct {
	conns map[*relayConn]struct{}
	sets  []*subscriberSet
}

func (x *exposure) addConn(c *localConn) {
	if rc, ok := c.Outlet.(*relayConn); ok && !rc.exposed.Load() {
		put(&x.conns, rc, struct{}{})
	}
}

func (x *exposure) addSubscribers(t *topic) {
	set := t.master.registry.currentTopic(t).recipients()
	if set == nil || set.exposed.Load() || slices.Contains(x.sets, set) {
		return
	}
	x.sets = append(x.sets, set)
	for l := range set.members() {
		x.addConn(l.sub.conn)
	}
}

// log adds the tags to b. It proposes those that do not fit at once, so that they precede b in the log.
func (x *exposure) log(b *store.Batch) {
	for rc := range x.conns {
		if t := (store.Tag{Owner: rc.rl.session, Number: relaywire.ExposedConn | rc.number}); b.Len() < maxBatchOps {
			b.Tag(t)
		} else {
			rc.rl.postTags(t)
		}
	}
}

// logged records that the log has the exposure, so that no later batch repeats it.
func (x *exposure) logged() {
	for rc := range x.conns {
		rc.exposed.Store(true)
	}
	for _, set := range x.sets {
		set.exposed.Store(true)
	}
}

// exposeRecipients waits until the log has the exposure of the recipients of a routed persistent message.
func (rs *relays) exposeRecipients(ctx context.Context, op string, s *outgoing) error {
	var x exposure
	for _, box := range s.boxes[s.stored:] {
		if o := box.owner; o != nil {
			o.persistent.Store(true) // before the owner is read, because it may be changing
			x.addConn(o.conn.Load())
		}
	}
	for _, t := range s.topics {
		x.addSubscribers(t.topic)
	}
	if len(x.conns) > 0 {
		var b store.Batch
		x.log(&b)
		if _, err := rs.master.proposeAndWait(ctx, op, &b, nil); err != nil {
			return err
		}
	}
	x.logged()
	return nil
}

// createTemp serves TempDestination, which may take over a queue with its messages.
func (rc *relayConn) createTemp(want relaywire.TempRequest) (message.Destination, error) {
	c := rc.conn.Load()
	d, err := c.createTemp(want)
	reg := &c.master.registry
	reg.mu.RLock()
	box, ok := reg.temps[d].(*mailbox)
	reg.mu.RUnlock()
	mayHavePersistent := ok && (box.owner.persistent.Load() || box.owner.carriedOver.Load())
	if err == nil && mayHavePersistent {
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeExposed, Conn: rc.number})
	}
	return d, err
}
