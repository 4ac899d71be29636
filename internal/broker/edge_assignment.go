package broker

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
)

// A queue assigns message groups and the exclusive role to its consumers, and logs neither. The edge
// of a consumer keeps a copy of these assignments, and restores them at the next master. It learns of
// a gain from the delivery itself, so the copy matches what the client has seen. A notice reports each
// loss, so the master's limit on groups also bounds the copy.

func queueRef(id uint64, dest message.Destination) relaywire.QueueRef {
	if id != 0 {
		return relaywire.QueueRef{ID: id}
	}
	return relaywire.QueueRef{Temp: dest.Name}
}

func (b *mailbox) ref() relaywire.QueueRef { return queueRef(uint64(b.id), b.dest) }

// assignment returns the record for a queue, which it creates if necessary. Edge.mu is held.
func (es *edgeSub) assignment(q relaywire.QueueRef) *relaywire.Assignment {
	a := es.assignments[q]
	if a == nil {
		a = &relaywire.Assignment{Queue: q}
		put(&es.assignments, q, a)
	}
	return a
}

// recordAssignment records what a delivery shows. Edge.mu is held.
func (es *edgeSub) recordAssignment(d *Delivery) {
	o := d.remote
	if d.End || !o.Has(relaywire.DeliveryGrouped|relaywire.DeliveryExclusive) {
		return
	}
	a, name := es.assignment(queueRef(o.Queue, d.Destination)), groupKey(d.Message.GroupID)
	a.Exclusive = o.Has(relaywire.DeliveryExclusive)
	switch {
	case !o.Has(relaywire.DeliveryGrouped):
	case d.Message.GroupSeq < 0:
		delete(a.Groups, name)
	default:
		put(&a.Groups, strings.Clone(name), [2]uint64{o.Place.Seq, o.Place.Sub})
	}
}

// assignmentChanged handles a notice of reportAssignment.
func (es *edgeSub) assignmentChanged(n *relaywire.Notice) {
	es.ec.e.mu.Lock()
	defer es.ec.e.mu.Unlock()
	switch n.Kind {
	case relaywire.NoticeGroupLost:
		delete(es.assignment(n.Queue).Groups, n.Group)
	case relaywire.NoticeQueueStarted:
		es.assignment(n.Queue).Started = true
	case relaywire.NoticeQueueLeft:
		delete(es.assignments, n.Queue)
	}
}

// reportAssignment notifies the edge of a relayed subscription.
func (s *Subscription) reportAssignment(kind relaywire.NoticeKind, q relaywire.QueueRef, group string) {
	if rc, ok := s.conn.out.(*relayConn); ok {
		rc.rl.notify(relaywire.Notice{Kind: kind, Conn: rc.number, Sub: s.Value().(*relaySub).number, Queue: q, Group: group})
	}
}

// forgetAssignments releases the memory of a deleted queue's assignments, here and on the edges.
func (b *mailbox) forgetAssignments() {
	if b.countGroups(0); !b.dest.Kind.IsTopic() {
		for _, l := range b.consumers() {
			l.sub.reportAssignment(relaywire.NoticeQueueLeft, b.ref(), "")
		}
	}
}

// restoreAssignments passes the saved assignments to the shards, ahead of the claims.
func restoreAssignments(subs []*resumingSub) {
	byBox := map[*mailbox][]pair[*source, *relaywire.Assignment]{}
	for _, s := range subs {
		if s.owner.err != nil || s.weak() || len(s.Assignments) == 0 {
			continue
		}
		sources := map[relaywire.QueueRef]*source{}
		for _, l := range s.sub.currentSources() {
			if !l.box.isTopicSubscriber() {
				sources[l.box.ref()] = l
			}
		}
		for i := range s.Assignments {
			a := &s.Assignments[i]
			if l := sources[a.Queue]; l != nil {
				byBox[l.box] = append(byBox[l.box], pairOf(l, a))
				put(&s.assigned, l, true)
			} else {
				s.sub.reportAssignment(relaywire.NoticeQueueLeft, a.Queue, "")
			}
		}
	}
	for box, list := range byBox {
		box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.restoreAssignments(list) }})
	}
}

// restoreAssignments runs on the shard. Two consumers name the same group if a crash has lost a
// notice. The group then goes to the consumer that has received the later message.
func (b *mailbox) restoreAssignments(list []pair[*source, *relaywire.Assignment]) {
	type owned struct {
		name string
		last [2]uint64
		by   *queue.Consumer
	}
	var groups []owned
	for _, p := range list {
		c, a := p.A.consumer, p.B
		if b.machine == nil || c.Gone() {
			continue
		}
		if a.Started {
			b.machine.RestoreStarted()
		}
		if a.Exclusive {
			b.machine.RestoreExclusive(c)
		}
		for name, last := range a.Groups {
			groups = append(groups, owned{name, last, c})
		}
	}
	slices.SortFunc(groups, func(x, y owned) int { return slices.Compare(x.last[:], y.last[:]) })
	for _, g := range groups {
		b.machine.RestoreGroup(g.name, g.by)
	}
}
