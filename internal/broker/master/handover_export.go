package master

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/handover"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// An export collects the volatile state of a sealed master.
type export struct {
	master  *master
	record  handover.Record
	report  HandoverReport
	limit   int64 // bytes of messages
	spare   int64 // bytes that remain for the messages of lost clients
	clients map[*connection]*handover.Client
	targets map[*mailbox]*handover.Backlog // the place in the record for each mailbox that ends with a connection
}

// handoverSpare limits the messages of lost clients in a handover, in bytes, so that they do not delay it.
const handoverSpare = 1 << 20

// A boxSnapshot is the volatile part of a mailbox's window, with the keys of its spill lists.
type boxSnapshot struct {
	box              *mailbox
	window           []queue.Carried
	spill, offloaded spillKey
	leaving          int64 // messages that a prepared XA branch consumes
	purged           int64 // delivered messages that a purge has removed
	bytes            int64 // in the window and in the spill
	expendable       bool  // see mailbox.isExpendable
}

// export writes the volatile state to the log. It writes nothing if there is no such state.
func (h *handoverProgress) export(ctx context.Context, wills []*handover.Will) (HandoverReport, error) {
	ms := h.master
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ms.ctx, cancel)()
	// The shards propose their pending moves and final marks, the log completes the requests in flight, and the
	// shards handle the resulting events.
	for _, step := range []func(context.Context) error{ms.syncShards, ms.marks.seal, h.fence, ms.syncLog, ms.syncShards} {
		if err := step(ctx); err != nil {
			return HandoverReport{}, err
		}
	}
	x := &export{master: ms, limit: max(h.limit(), h.growth.exportLimit.Load(), h.imported.Load()), spare: handoverSpare, targets: map[*mailbox]*handover.Backlog{}}
	x.record.TermIndex, x.record.Wills = uint64(ms.cfg.Store.TermIndex()), wills
	x.addClients()
	boxes, err := x.snapshot(ctx)
	if err != nil {
		return HandoverReport{}, err
	}
	// The smallest backlogs come first, so that one large backlog does not displace all others.
	slices.SortFunc(boxes, func(a, b boxSnapshot) int {
		return cmp.Or(compareBools(a.expendable, b.expendable), cmp.Compare(a.bytes, b.bytes))
	})
	for i := range boxes {
		add := x.addMessages
		if boxes[i].expendable {
			add = x.addExpendable
		}
		if err := add(ctx, &boxes[i]); err != nil {
			return HandoverReport{}, err
		}
	}
	var keys []keyPart
	for _, part := range ms.duplicates.forwarded.export() {
		keys = append(keys, keyPart{forwarded: part})
	}
	for _, part := range ms.duplicates.clients.export() {
		keys = append(keys, keyPart{client: part})
	}
	if len(x.record.Queues)+len(x.record.Clients)+len(wills)+len(keys) == 0 {
		return x.report, nil
	}
	return x.report, h.write(ctx, x.record.Encode(int(x.report.Bytes)), keys...)
}

// limit returns the bytes of messages that can be passed on. On nearly full disks, the record
// takes only a small part of the space that is reserved for the log.
func (h *handoverProgress) limit() int64 {
	ms := h.master
	const always = 1 << 20
	if ms.cfg.Room == nil {
		return ms.cfg.Limits.Handover
	}
	return min(ms.cfg.Limits.Handover, max(ms.cfg.Room().Store/2, always))
}

// addClients records the objects of the detached clients, and of the connected clients that can
// resume them.
func (x *export) addClients() {
	ms, connected := x.master, map[*localConn][]*subscription{}
	for _, c := range ms.conns.list() {
		if c.resumable() {
			connected[c] = slices.DeleteFunc(c.subscriptions(), func(s *subscription) bool { return !s.resumable() })
		}
	}
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	for _, list := range connected {
		for _, s := range list {
			if s.live != nil && !s.onlyAwaitsTopic() {
				x.addSubscription(s, false)
			}
		}
	}
	for _, d := range ms.detached.clients {
		for _, s := range d.subs {
			if !s.ofBridge() {
				x.addSubscription(s, !s.carriedOver)
			}
		}
	}
	for dest, temp := range ms.registry.temps {
		_, isConnected := connected[tempOwner(temp)]
		if isDetached := tempOwner(temp).standsIn() && tempOwner(temp).Info().Via == ""; isConnected || isDetached {
			x.addTemp(dest, temp, isDetached && !ownershipOf(temp).carriedOver.Load())
		}
	}
}

// client returns the record of a connection, which it adds if necessary.
func (x *export) client(c *connection) *handover.Client {
	if x.clients[c] == nil {
		put(&x.clients, c, &handover.Client{ID: c.ID(), User: c.Info().User, UserRecord: c.UserRecord(), Lost: c.main.ofLostClientLocked()})
		x.record.Clients = append(x.record.Clients, x.clients[c])
	}
	return x.clients[c]
}

// addSubscription records a subscription without its messages. partial means that it has already lost some.
func (x *export) addSubscription(s *subscription, partial bool) {
	client, carried := x.client(s.conn.connection), &handover.Subscription{Spec: handover.CarriedSpec(s.ID(), &s.spec), Partial: partial}
	client.Subs, x.targets[s.box] = append(client.Subs, carried), &carried.Backlog
	x.report.Subscriptions++
}

// addTemp is addSubscription for the *mailbox or *topic of a temporary destination.
func (x *export) addTemp(dest message.Destination, temp any, partial bool) {
	client, carried := x.client(tempOwner(temp).connection), &handover.Temp{Dest: dest}
	client.Temps = append(client.Temps, carried)
	if box, ok := temp.(*mailbox); ok {
		carried.Partial, x.targets[box] = partial, &carried.Backlog
	}
	x.report.Temporary++
}

// onlyAwaitsTopic reports whether a live subscription has neither its topic nor a backlog. The import would create
// that topic, although the user may not. The registry's lock is held.
func (s *subscription) onlyAwaitsTopic() bool {
	return s.awaitsTopic && s.conn.master.registry.topics[s.spec.Destination.Name] == nil && s.box.stats.volatile.Load() == 0
}

// snapshot returns the mailboxes that have volatile messages.
func (x *export) snapshot(ctx context.Context) ([]boxSnapshot, error) {
	prepared := x.master.branches.preparedVolatileAcks()
	var all []boxSnapshot
	for _, s := range x.master.shards {
		var some []boxSnapshot
		err := s.runAndWait(ctx, func() {
			for box := range s.boxes {
				if box.stats.volatile.Load() > 0 {
					some = append(some, s.snapshot(box, prepared))
				}
			}
		})
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	for i := range all {
		all[i].expendable = all[i].box.isExpendable()
	}
	return all, nil
}

func (s *shard) snapshot(box *mailbox, prepared map[*queue.Entry]bool) boxSnapshot {
	s.releaseHeld(box) // the export omits messages that are being dead-lettered
	s.perform(box)     // a message may be on its way to the spill
	snap := boxSnapshot{box: box, spill: box.spill, offloaded: box.offloaded, bytes: box.stats.spilled.Load()}
	snap.purged = int64(box.machine.Purged())
	snap.window = box.machine.Export(s.now(), func(e *queue.Entry) bool {
		if prepared[e] {
			snap.leaving++
		}
		return prepared[e]
	})
	for i := range snap.window {
		snap.bytes += int64(snap.window[i].Size)
	}
	return snap
}

// preparedVolatileAcks returns the non-persistent messages that prepared branches have acknowledged.
// The next master must not deliver them, because it may commit the branch.
func (bs *branches) preparedVolatileAcks() map[*queue.Entry]bool {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	all := map[*queue.Entry]bool{}
	for _, b := range bs.all {
		if b.prepared == nil {
			continue
		}
		for _, a := range b.prepared.acks {
			for _, d := range a.held {
				if a.outcome.Result == broker.Consumed && d.entry.Volatile {
					all[d.entry] = true
				}
			}
		}
	}
	return all
}

// addMessages records the oldest messages of a mailbox, as far as the limit allows, and counts the
// others as discarded.
func (x *export) addMessages(ctx context.Context, snap *boxSnapshot) error {
	box := snap.box
	target := x.targets[box]
	switch {
	case box.id != 0:
		q := &handover.Queue{ID: uint64(box.id)}
		x.record.Queues, target = append(x.record.Queues, q), &q.Backlog
	case target == nil && box.isTopicSubscriber() && broker.IsAdvisory(box.dest):
		return nil
	case target == nil:
		(&exit{box: box, reason: box.reasonAtTransfer()}).countVolatile(box.stats.volatile.Load())
		return nil
	}
	if err := x.fill(ctx, target, snap, x.limit-x.report.Bytes); err != nil {
		return err
	}
	passed := int64(len(target.Messages))
	switch c, rc := box.fragileOwner(); {
	case box.isLostAtTransfer((*localConn).endsAtTransfer), rc != nil && c.edgeLost():
		x.report.Discarded += passed // the next master discards them with their connection
	case rc != nil:
		h := &x.master.handover
		h.mu.Lock()
		put(&h.atEdges, rc.rl.node, h.atEdges[rc.rl.node]+passed)
		h.mu.Unlock()
		fallthrough
	default:
		x.report.Messages += passed
	}
	x.report.Discarded += snap.leaving // a rollback cannot return them
	(&exit{box: box, reason: ledger.Purged}).countVolatile(snap.purged)
	if lost := box.stats.volatile.Load() - snap.leaving - passed; lost > 0 {
		(&exit{box: box, reason: ledger.NotHandedOver}).countVolatile(lost)
		target.Partial = true
	}
	return nil
}

// fill records the oldest messages of a mailbox that fit into limit bytes.
func (x *export) fill(ctx context.Context, target *handover.Backlog, snap *boxSnapshot, limit int64) (err error) {
	target.Messages, err = snap.read(ctx, limit)
	for i := range target.Messages {
		x.report.Bytes += int64(target.Messages[i].Size)
	}
	return err
}

// addExpendable is addMessages for the mailbox of a lost client. The messages that do not fit end as they would
// without the transfer, so the report does not count them as discarded.
func (x *export) addExpendable(ctx context.Context, snap *boxSnapshot) error {
	rest := snap.box.stats.volatile.Load()
	if target := x.targets[snap.box]; target != nil {
		before := x.report.Bytes
		if err := x.fill(ctx, target, snap, min(x.spare, x.limit-before)); err != nil {
			return err
		}
		x.spare -= x.report.Bytes - before
		x.report.Messages += int64(len(target.Messages))
		rest -= int64(len(target.Messages))
		target.Partial = target.Partial || rest > 0
	}
	(&exit{box: snap.box, reason: ledger.NotResumed}).countVolatile(rest)
	return nil
}

// read returns the oldest messages of the window and the spill that together fit into limit bytes.
func (snap *boxSnapshot) read(ctx context.Context, limit int64) ([]queue.Carried, error) {
	box, list := snap.box, snap.window
	if snap.spill != 0 && limit > 0 {
		// One byte more than the limit, so that the result never ends before an unread message.
		q := &queue.Query{Source: queue.Spilled, N: math.MaxInt32, Bytes: int(min(limit, math.MaxInt32-1) + 1)}
		p, err := box.shard.readPage(ctx, request{box: box, key: snap.spill, keep: true, query: q})
		if err != nil {
			return nil, err
		}
		for _, e := range p.entries {
			list = append(list, queue.Carried{Place: e.Place, Redelivered: e.Redelivered, Size: e.Size, Value: e.Value})
		}
		slices.SortFunc(list, func(a, b queue.Carried) int { return a.Place.Compare(b.Place) })
	}
	for i := range list {
		if limit -= int64(list[i].Size); limit < 0 {
			list = list[:i]
			break
		}
	}
	return snap.readOffloaded(ctx, list)
}

// readOffloaded reads the messages of list that are not in memory. It drops the unreadable ones.
func (snap *boxSnapshot) readOffloaded(ctx context.Context, list []queue.Carried) ([]queue.Carried, error) {
	var want []*queue.Entry
	for i := range list {
		if list[i].Value == nil {
			want = append(want, &queue.Entry{Place: list[i].Place})
		}
	}
	if len(want) == 0 {
		return list, nil
	}
	p, err := snap.box.shard.readPage(ctx, request{box: snap.box, key: snap.offloaded, query: &queue.Query{Entries: want, N: len(want)}})
	if err != nil {
		return nil, err
	}
	for _, e := range p.entries {
		i, _ := slices.BinarySearchFunc(list, e.Place, func(c queue.Carried, p queue.Place) int { return c.Place.Compare(p) })
		list[i].Value = e.Value
	}
	return slices.DeleteFunc(list, func(c queue.Carried) bool { return c.Value == nil }), nil
}
