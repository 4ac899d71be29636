package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/handover"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const handoverDiscarded = "Discarding the non-persistent messages that an earlier master handed over"

// importState imports the volatile state that the previous master has handed over, if any. The
// record is deleted from the log first, so that no later master can import it again. A record that
// cannot be used is logged and dropped. An error means that the deletion has failed.
func (h *handoverProgress) importState() error {
	ms := h.master
	q, ok := ms.internalQueue(handoverSubscription)
	if !ok {
		return nil
	}
	record, unusable := h.read(&q)
	var b store.Batch
	b.DeleteQueue(q.ID)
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
// their users. The subscriptions come last, because one can need a temporary topic of a later client.
func (im *importer) clients(all []*handover.Client) {
	restored := make([]*detachedClient, len(all))
	for i, c := range all {
		restored[i] = im.client(c)
		for _, t := range c.Temps {
			im.temp(restored[i], t)
		}
	}
	for i, c := range all {
		for _, s := range c.Subs {
			im.subscription(restored[i], c, s)
		}
	}
	im.master.registry.mu.Lock()
	defer im.master.registry.mu.Unlock()
	for i, c := range all {
		if d := restored[i]; d != nil && c.Lost {
			d.loseLocked()
		}
	}
}

// client returns the detached client for a record. It returns nil if two users had the same connection id.
func (im *importer) client(c *handover.Client) *detachedClient {
	ms := im.master
	p := ms.deferred.principalFor(c.UserRecord)
	if p != nil {
		p.AnyTopic = true
	}
	ms.registry.mu.Lock()
	defer ms.registry.mu.Unlock()
	return ms.detached.clientLocked(detachedKey{id: c.ID}, &broker.ConnInfo{ID: c.ID, User: c.User}, p)
}

// temp restores a temporary destination with its messages. d may be nil.
func (im *importer) temp(d *detachedClient, carried *handover.Temp) {
	if d == nil {
		im.discard(carried.Messages)
		return
	}
	temp, err := d.restoreTemp(carried.Dest)
	if err != nil {
		im.master.cfg.Logger.Warn("Cannot restore a temporary destination of the previous master", "destination", carried.Dest.String(), "error", err)
		im.discard(carried.Messages)
		return
	}
	im.report.Temporary++
	if box, ok := temp.(*mailbox); ok {
		box.owner.carriedOver.Store(!carried.Partial)
		box.owner.persistent.Store(slices.ContainsFunc(carried.Messages, func(c queue.Carried) bool { return c.Value.(*message.Message).Persistent }))
		im.messages(d.conn.ID(), box, carried.Messages)
	}
}

// restoreTemp creates a detached temporary destination for one that the previous master had. It
// returns the *mailbox or *topic.
func (d *detachedClient) restoreTemp(dest message.Destination) (any, error) {
	const op = "create temporary destination"
	c := d.conn
	if err := broker.CheckName(op, dest); err != nil {
		return nil, err
	}
	if err := c.mayOwnTemp(dest, true); err != nil {
		return nil, err
	}
	reg := &c.master.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if !dest.Kind.IsTemp() || reg.temps[dest] != nil {
		return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s is not a new temporary destination", dest)
	}
	d.temps[dest] = struct{}{}
	return c.master.temps.addLocked(dest, c, reg.resources.force(destinationCharge(c.account(resDestination), dest))), nil
}

// subscription restores a subscription of c with the messages that its user may receive. d may be nil.
func (im *importer) subscription(d *detachedClient, c *handover.Client, carried *handover.Subscription) {
	if d == nil {
		im.discard(carried.Messages)
		return
	}
	reader, from := d.conn, carried.Spec.Destination
	if c.UserRecord == "" && hasWildcard(from.Name) { // the client's return proves only the permission for the pattern
		reader = im.master.deferred.onBehalfOf(byClaim + c.User)
		defer reader.Close()
	}
	var readable, forbidden []queue.Carried
	for _, m := range carried.Messages {
		if reader.auth().mayReceive(from, m.Value.(*message.Message).Destination) {
			readable = append(readable, m)
		} else {
			forbidden = append(forbidden, m)
		}
	}
	box, err := d.restoreSubscription(carried.Spec, !carried.Partial && len(forbidden) == 0)
	if err != nil {
		im.master.cfg.Logger.Warn("Cannot restore a subscription of the previous master", "destination", from.String(), "error", err)
		im.discard(carried.Messages)
		return
	}
	im.report.Subscriptions++
	im.discard(forbidden)
	im.messages(d.conn.ID(), box, readable)
}

// restoreSubscription creates a detached subscription for one that the previous master had, and
// returns its mailbox. complete means that none of its messages was discarded.
func (d *detachedClient) restoreSubscription(spec broker.Spec, complete bool) (*mailbox, error) {
	const op = "subscribe"
	sel, err := parseSelector(op, spec.Selector)
	if err != nil {
		return nil, err
	}
	all, err := spec.Destination.Split()
	if all = slices.DeleteFunc(all, func(d message.Destination) bool { return !d.Kind.IsTopic() }); err != nil || len(all) == 0 {
		return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s names no topic", spec.Destination)
	}
	if err := d.conn.auth().maySubscribe(all, false, nil); err != nil { // virtual topics affect only the names of queues
		return nil, err
	}
	reg := &d.conn.master.registry
	reg.mu.RLock()
	taken := d.subs[spec.ID] != nil
	reg.mu.RUnlock()
	if taken { // the client has reused the id, and a handover lists its open subscription first
		return nil, broker.Errorf(broker.KindInUse, op, "another subscription has the id %s", broker.Clip(spec.ID))
	}
	spec.Pull, spec.Resumed = true, true
	s := d.newSubscription(spec, sel, complete)
	if err := s.open(all); err != nil {
		s.end(queue.Seen)
		return nil, err
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	box := s.box
	box.shard.inbox.post(event{kind: evFunc, call: func() { box.open().Pause(true) }})
	d.subs[spec.ID] = s
	s.adviseBridges(ConsumerAdded)
	return box, nil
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
		im.master.accounts.notEnqueued(ledger.DestinationDeleted, m.Destination, nil, m, nil)
	}
	im.report.Discarded += int64(len(list))
}
