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
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	handoverOp        = "hand over"
	handoverDiscarded = "Discarding the non-persistent messages that an earlier master handed over"
	// handoverInFlight is the number of parts of the record that are proposed and not yet applied.
	handoverInFlight = 16
)

// handoverSubscription is the internal durable subscription that stores the handover.Record, in parts
// of store.PartSize. It exists only between the export and the import. No client can open it, and
// no topic feeds it.
var handoverSubscription = store.Subscription{Name: "handover", Topic: "ActiveMQ.Handover"}

// isHandoverQueue reports whether a stored queue holds a handover.Record.
func isHandoverQueue(q *store.QueueInfo) bool {
	return q.Subscription != nil && *q.Subscription == handoverSubscription
}

// An export collects the volatile state of a sealed master.
type export struct {
	master  *master
	record  handover.Record
	report  HandoverReport
	limit   int64                          // bytes of messages
	targets map[*mailbox]*handover.Backlog // the place in the record for each mailbox that ends with a connection
}

// A boxSnapshot is the volatile part of a mailbox's window, with the keys of its spill lists.
type boxSnapshot struct {
	box              *mailbox
	window           []queue.Carried
	spill, offloaded spillKey
	leaving          int64 // messages that a prepared XA branch consumes
	purged           int64 // delivered messages that a purge has removed
	bytes            int64 // in the window and in the spill
}

// export writes the volatile state to the log. It writes nothing if there is no such state.
func (h *handoverProgress) export(ctx context.Context, wills []*handover.Will) (HandoverReport, error) {
	ms := h.master
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ms.ctx, cancel)()
	// The shards propose their pending moves, the log completes the requests in flight, and the
	// shards handle the resulting events.
	for _, step := range []func(context.Context) error{ms.syncShards, h.fence, ms.syncLog, ms.syncShards} {
		if err := step(ctx); err != nil {
			return HandoverReport{}, err
		}
	}
	x := &export{master: ms, limit: max(h.limit(), h.growth.exportLimit.Load(), h.imported.Load()), targets: map[*mailbox]*handover.Backlog{}}
	x.record.TermIndex, x.record.Wills = uint64(ms.cfg.Store.TermIndex()), wills
	x.addClients()
	boxes, err := x.snapshot(ctx)
	if err != nil {
		return HandoverReport{}, err
	}
	// The smallest backlogs come first, so that one large backlog does not displace all others.
	slices.SortFunc(boxes, func(a, b boxSnapshot) int { return cmp.Compare(a.bytes, b.bytes) })
	for i := range boxes {
		if err := x.addMessages(ctx, &boxes[i]); err != nil {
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
	subs := map[*localConn][]*subscription{}
	for _, c := range x.master.conns.list() {
		if c.resumable() {
			subs[c] = slices.DeleteFunc(c.subscriptions(), func(s *subscription) bool { return !s.resumable() })
		}
	}
	reg := &x.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	clients := map[*localConn]*handover.Client{}
	clientOf := func(c *localConn) *handover.Client {
		if clients[c] == nil {
			clients[c] = &handover.Client{ID: c.Info().ID, User: c.Info().User, UserRecord: c.UserRecord()}
			x.record.Clients = append(x.record.Clients, clients[c])
		}
		return clients[c]
	}
	addSub := func(c *localConn, s *subscription, partial bool) {
		spec, client := s.detachedSpec(), clientOf(c)
		carried := &handover.Subscription{ID: spec.ID, Destination: spec.Destination, Selector: spec.Selector, NoLocal: spec.NoLocal, MaxWaiting: spec.MaxWaiting}
		carried.Partial = partial
		client.Subs, x.targets[s.box] = append(client.Subs, carried), &carried.Backlog
		x.report.Subscriptions++
	}
	for c, list := range subs {
		for _, s := range list {
			if s.live != nil && !s.onlyAwaitsTopic() {
				addSub(c, s, false)
			}
		}
	}
	for _, d := range x.master.detached.clients {
		for _, s := range d.subs {
			addSub(d.conn, s, !s.carriedOver)
		}
	}
	for dest, temp := range reg.temps {
		owner := tempOwner(temp)
		if _, connected := subs[owner]; !connected && x.master.detached.holder(owner) == nil {
			continue
		}
		carried, client := &handover.Temp{Dest: dest}, clientOf(owner)
		client.Temps = append(client.Temps, carried)
		if box, ok := temp.(*mailbox); ok {
			x.targets[box] = &carried.Backlog
			carried.Partial = x.master.detached.holder(owner) != nil && !box.owner.carriedOver.Load()
		}
		x.report.Temporary++
	}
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
	}
	passed := 0
	if target != nil {
		list, err := snap.read(ctx, x.limit-x.report.Bytes)
		if err != nil {
			return err
		}
		target.Messages, passed = list, len(list)
		for i := range list {
			x.report.Bytes += int64(list[i].Size)
		}
	}
	var doomed int64 // the next master discards them with their connection
	if x.master.handover.losesBacklog(box, (*localConn).endsAtTransfer) {
		doomed = min(int64(passed), max(box.undeliveredVolatile(), 0))
	}
	if c, rc := box.fragileOwner(); rc != nil && c.edgeLost() { // even a delivered message may not have reached the client
		doomed = int64(passed)
	} else if h := &x.master.handover; rc != nil {
		h.mu.Lock()
		put(&h.atEdges, rc.rl.node, h.atEdges[rc.rl.node]+int64(passed)-doomed)
		h.mu.Unlock()
	}
	x.report.Messages += int64(passed) - doomed
	x.report.Discarded += doomed + snap.leaving // a rollback cannot return the latter
	x.report.Excess += doomed + snap.leaving
	(&exit{box: box, reason: ledger.Purged}).countVolatile(snap.purged)
	if lost := box.stats.volatile.Load() - snap.leaving - int64(passed); lost > 0 {
		(&exit{box: box, reason: ledger.NotHandedOver}).countVolatile(lost)
		if target != nil {
			target.Partial = true
			x.report.Excess += lost
		}
	}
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

// A keyPart has exported keys for duplicate detection.
type keyPart struct{ forwarded, client string }

// write writes an encoded record to the log. The keys follow in the headers of empty parts.
func (h *handoverProgress) write(ctx context.Context, record []byte, keys ...keyPart) error {
	var create store.Batch
	sub := handoverSubscription
	create.CreateQueue(store.KindSubscription, subscriptionName(subscriber{sub.Client, sub.Name}), &sub)
	var out store.Outcome
	created := make(pendingStep, 1)
	h.master.cfg.Store.Propose(&create, func(res store.Result, err error) { // passes the fence
		if err == nil {
			out = res.Ops[0]
		}
		created <- storeError(handoverOp, err)
	})
	if err := created.wait(ctx); err != nil {
		return err
	}
	m := &message.Message{Destination: message.Destination{Kind: message.Topic, Name: sub.Topic}, ID: "ID:handover", Persistent: true}
	header := m.AppendHeader(nil)
	var inFlight []pendingStep
	for part := range slices.Chunk(record, store.PartSize) {
		if len(inFlight) == handoverInFlight {
			if err := inFlight[0].wait(ctx); err != nil {
				return err
			}
			inFlight = inFlight[1:]
		}
		b := new(store.Batch)
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: out.Queue}}, Header: header, Body: part})
		inFlight = append(inFlight, h.master.proposeBatch(b))
	}
	for _, part := range keys {
		m.CorrelationID, m.Type = part.forwarded, part.client
		b := new(store.Batch)
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: out.Queue}}, Header: m.AppendHeader(nil)})
		inFlight = append(inFlight, h.master.proposeBatch(b))
	}
	for _, p := range inFlight {
		if err := p.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// importState imports the volatile state that the previous master has handed over, if any. The
// record is deleted from the log first, so that no later master can import it again. A record that
// cannot be used is logged and dropped. An error means that the deletion has failed.
func (h *handoverProgress) importState() error {
	ms := h.master
	queues := ms.cfg.Store.Queues()
	i := slices.IndexFunc(queues, func(q store.QueueInfo) bool { return isHandoverQueue(&q) })
	if i < 0 {
		return nil
	}
	record, unusable := h.read(&queues[i])
	var b store.Batch
	b.DeleteQueue(queues[i].ID)
	if err := ms.proposeBatch(&b).wait(ms.ctx); err != nil {
		return err
	}
	if unusable != nil {
		ms.cfg.Logger.Warn(handoverDiscarded, "error", unusable)
		return nil
	}
	im := importer{master: ms}
	im.queues(record.Queues)
	if err := ms.restoreWithNotes(handoverOp, func() error { im.clients(record.Clients); return nil }); err != nil {
		return err
	}
	if err := ms.syncShards(ms.ctx); err != nil {
		return err
	}
	ms.wills.takeOver(record.Wills)
	ms.cfg.Logger.Info("Received the non-persistent messages of the previous master", "messages", im.report.Messages,
		"temporary", im.report.Temporary, "subscriptions", im.report.Subscriptions, "discarded", im.report.Discarded)
	return nil
}

// restoreWithNotes runs a step of the promotion that may wait for the notes. If they stay unreadable,
// retainedStore.loadPage ends the term, so that another node can serve.
func (ms *master) restoreWithNotes(op string, restore func() error) error {
	ms.importing.Store(true)
	err := restore()
	if !ms.importing.Swap(false) {
		return &broker.Error{Kind: broker.KindInternal, Op: op, Err: errNotesUnreadable}
	}
	return err
}

// read reads the record. No master has served since it was written, because each one deletes it first.
func (h *handoverProgress) read(q *store.QueueInfo) (*handover.Record, error) {
	st := h.master.cfg.Store
	encoded := make([]byte, 0, q.Bytes)
	for part, err := range walkQueue(st, q.ID).all(1000, 1<<20) {
		if err != nil {
			return nil, err
		}
		body, err := st.Body(q.ID, part)
		if err != nil {
			return nil, err
		}
		m, err := message.DecodeHeader(part.Header)
		if err != nil {
			return nil, err
		}
		h.master.duplicates.forwarded.restore(m.CorrelationID)
		h.master.duplicates.clients.restore(m.Type)
		encoded = append(encoded, body...)
	}
	return handover.Decode(encoded)
}

// An importer restores the contents of a handover.Record.
type importer struct {
	master *master
	report HandoverReport
}

func (im *importer) queues(all []*handover.Queue) {
	boxes := map[store.QueueID]*mailbox{}
	for _, box := range im.master.registry.boxes() {
		boxes[box.id] = box
	}
	for _, q := range all {
		if box := boxes[store.QueueID(q.ID)]; box != nil {
			im.messages("", box, q.Messages)
		} else {
			im.discard(q.Messages)
		}
	}
}

// clients restores the objects of connections as detached objects. They get the current permissions of
// their users. A subscription can need a temporary topic of a later record.
func (im *importer) clients(all []*handover.Client) {
	restored := make([]*detachedClient, len(all))
	for i, c := range all {
		restored[i] = im.client(c)
	}
	for i, c := range all {
		for _, s := range c.Subs {
			switch d := restored[i]; {
			case d == nil:
				im.discard(s.Messages)
			case c.UserRecord == "" && hasWildcard(s.Destination.Name): // the client's return proves only the permission for the pattern
				claimed := im.master.deferred.onBehalfOf(byClaim + c.User)
				im.subscription(d, s, claimed)
				claimed.Close()
			default:
				im.subscription(d, s, d.conn)
			}
		}
	}
}

// client restores a client with its temporary destinations. It returns nil if two users had the same connection id.
func (im *importer) client(c *handover.Client) *detachedClient {
	ms := im.master
	p := ms.deferred.principalFor(c.UserRecord)
	if p != nil {
		p.AnyTopic = true
	}
	ms.registry.mu.Lock()
	d := ms.detached.clientLocked(c.ID, c.User, p)
	ms.registry.mu.Unlock()
	if d == nil {
		for _, t := range c.Temps {
			im.discard(t.Messages)
		}
		return nil
	}
	for _, t := range c.Temps {
		temp, err := d.restoreTemp(t.Dest)
		if err != nil {
			ms.cfg.Logger.Warn("Cannot restore a temporary destination of the previous master", "destination", t.Dest.String(), "error", err)
			im.discard(t.Messages)
			continue
		}
		im.report.Temporary++
		if box, ok := temp.(*mailbox); ok {
			box.owner.carriedOver.Store(!t.Partial)
			box.owner.persistent.Store(slices.ContainsFunc(t.Messages, func(c queue.Carried) bool { return c.Value.(*message.Message).Persistent }))
			im.messages(c.ID, box, t.Messages)
		}
	}
	return d
}

// subscription restores a subscription with the messages that reader may receive.
func (im *importer) subscription(d *detachedClient, carried *handover.Subscription, reader *localConn) {
	var readable, forbidden []queue.Carried
	for _, c := range carried.Messages {
		if reader.mayReceive(carried.Destination, c.Value.(*message.Message).Destination) {
			readable = append(readable, c)
		} else {
			forbidden = append(forbidden, c)
		}
	}
	spec := broker.Spec{ID: carried.ID, Destination: carried.Destination, Selector: carried.Selector, NoLocal: carried.NoLocal, MaxWaiting: carried.MaxWaiting}
	box, err := d.restoreSubscription(spec, !carried.Partial && len(forbidden) == 0)
	if err != nil {
		im.master.cfg.Logger.Warn("Cannot restore a subscription of the previous master", "destination", spec.Destination.String(), "error", err)
		im.discard(carried.Messages)
		return
	}
	im.report.Subscriptions++
	im.discard(forbidden)
	im.messages(d.conn.Info().ID, box, readable)
}

// messages adds messages to a mailbox at their old places. The balance counts them as recovered.
// owner is the id of the connection with which the mailbox ends, if any.
func (im *importer) messages(owner string, box *mailbox, list []queue.Carried) {
	if len(list) == 0 {
		return
	}
	im.report.Messages += int64(len(list))
	h := &im.master.handover
	h.mu.Lock()
	put(&h.inherited, owner, h.inherited[owner]+int64(len(list)))
	h.mu.Unlock()
	for i := range list {
		box.keepLane(list[i].Lane)
		h.imported.Add(int64(list[i].Value.(*message.Message).Size()))
	}
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		box.countRecovered(uint64(len(list)))
		box.stats.volatile.Add(int64(len(list)))
		m := box.open()
		var added volume
		for _, c := range list {
			e := box.entryAt(c.Place, c.Value.(*message.Message))
			e.Redelivered, e.Inherited, e.Count, e.Attempts = c.Redelivered, c.Redelivered && c.Count == 0, c.Count, c.Attempts
			if c.Due != 0 {
				e.DelayUntil(c.Due)
			}
			box.stats.volatileBytes.Add(int64(e.Size))
			added = added.plus(volume{1, int64(e.Size)})
			m.Import(e)
		}
		if v, p := box.volume(), box.policy(); box.id != 0 {
			box.startExcess = box.startExcess.plus(v.over(p).minus(v.minus(added).over(p)))
		}
	}})
}

// discard counts messages whose mailbox no longer exists.
func (im *importer) discard(list []queue.Carried) {
	for _, c := range list {
		m := c.Value.(*message.Message)
		im.master.notEnqueued(ledger.DestinationDeleted, m.Destination, nil, m, nil)
	}
	im.report.Discarded += int64(len(list))
}
