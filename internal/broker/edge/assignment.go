package edge

import (
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// A queue assigns message groups and the exclusive role to its consumers, and logs neither. The edge
// of a consumer keeps a copy of these assignments, and restores them at the next master. It learns of
// a gain from the delivery itself, so the copy matches what the client has seen. A notice reports each
// loss, so the master's limit on groups also bounds the copy.

// assignment returns the record for a queue, which it creates if necessary. Edge.mu is held.
func (es *subscription) assignment(q relaywire.QueueRef) *relaywire.Assignment {
	a := es.assignments[q]
	if a == nil {
		a = &relaywire.Assignment{Queue: q}
		put(&es.assignments, q, a)
	}
	return a
}

// recordAssignment records what a delivery shows. Edge.mu is held.
func (es *subscription) recordAssignment(d *delivery) {
	o := &d.origin
	if d.End || !o.Has(relaywire.DeliveryGrouped|relaywire.DeliveryExclusive) {
		return
	}
	a, name := es.assignment(relaywire.NewQueueRef(o.Queue, d.Destination)), broker.GroupKey(d.Message.GroupID)
	a.Exclusive = o.Has(relaywire.DeliveryExclusive)
	switch {
	case !o.Has(relaywire.DeliveryGrouped):
	case d.Message.GroupSeq < 0:
		delete(a.Groups, name)
	default:
		put(&a.Groups, strings.Clone(name), [2]uint64{o.Place.Seq, o.Place.Sub})
	}
}

// assignmentChanged handles the master's notice that an assignment has changed.
func (es *subscription) assignmentChanged(n *relaywire.Notice) {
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
