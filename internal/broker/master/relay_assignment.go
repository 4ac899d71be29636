package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

// An edge keeps a copy of the message groups and the exclusive role of its consumers. See "Assignments" in
// the design of package edge.

func (b *mailbox) ref() relaywire.QueueRef { return relaywire.NewQueueRef(uint64(b.id), b.dest) }

// reportAssignment notifies the edge of a relayed subscription.
func (s *subscription) reportAssignment(kind relaywire.NoticeKind, q relaywire.QueueRef, group string) {
	if rc, ok := s.conn.Outlet.(*relayConn); ok {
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
	byBox := map[*mailbox][]relaywire.Pair[*source, *relaywire.Assignment]{}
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
				byBox[l.box] = append(byBox[l.box], relaywire.PairOf(l, a))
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
func (b *mailbox) restoreAssignments(list []relaywire.Pair[*source, *relaywire.Assignment]) {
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
