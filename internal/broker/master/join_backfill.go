package master

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	backfillMessages = 500     // maximum messages in one batch, and in the pages of all cursors together
	backfillBytes    = 1 << 20 // maximum bytes in one batch, and in the pages of all cursors together
	backfillDigests  = 1 << 20 // copied messages that one backfill remembers
	backfillOverhead = 64      // bytes that the store counts for a message beside its header and body

	backfillHold = 5 * time.Second // maximum time for which a backfill holds sends before it proposes its last batch
)

// A backfill is the joinTarget for a new durable subscription. It stores the earlier messages in batches.
//
// The subscription gets neither new messages nor consumers until the backfill has ended. If the backfill
// fails or its master stops, the subscription is deleted, and the client's next request begins again.
type backfill struct {
	master *master
	sub    *subscription // the consumer that has created the subscription
	box    *mailbox
	marker store.QueueID // see mark
	err    error         // the first failure; no further message is stored

	principal   *broker.Principal // whose permissions select the retained messages and those of backlogs, from the first to the last
	hasBacklogs bool              // the join copies backlogs
	keys        keySet            // the messages that the subscription has
	holdLimit   *time.Timer       // releases the held sends after backfillHold

	batch  []store.Enqueue    // flush encodes them, because that copies their bodies
	copies []*message.Message // the messages in batch
	last   bool               // the batch deletes the marker
	bytes  int
}

// mayRecover reports whether a new durable subscription may be owed earlier messages. It does not block.
func (s *subscription) mayRecover() bool {
	rules := s.conn.master.rules()
	retroactive := rules.alwaysRecovers || rules.recovers && s.spec.Retroactive
	return s.spec.Backfill || s.mayWantRetained() || retroactive
}

func newBackfill(s *subscription) *backfill {
	return &backfill{master: s.conn.master, sub: s, principal: s.conn.Principal.Load(), keys: keySet{}}
}

// start begins the backfill of a subscription that was just created. The registry's lock is held.
func (f *backfill) start(box *mailbox) {
	ms, reg := f.master, &f.master.registry
	f.box, box.backfilled = box, make(chan struct{})
	reg.backfilling = append(reg.backfilling, box)
	ms.wg.Go(func() {
		defer close(box.backfilled)
		if box.backfillErr = f.newJoin(f.sources()).run(); box.backfillErr == nil {
			return
		}
		if err := ms.durables.drop(ms.ctx, "subscribe", exit{box: box, reason: ledger.Unsubscribed, actor: f.sub.conn.label}); err != nil && !box.removed.Load() {
			ms.logFailure(err, "Cannot delete a refused durable subscription", "client", box.durable.Client, "subscription", box.durable.Name)
			return // it stays out of the routes, and the client's next request replaces it
		}
		f.unmark()
	})
}

// sources returns the subscriptions whose backlogs may have messages of the new one's topics.
func (f *backfill) sources() (all []*mailbox) {
	box, reg := f.box, &f.master.registry
	if !f.sub.spec.Backfill {
		return nil
	}
	if !box.wildcard {
		return reg.durablesOf(box.dest.Name)
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, b := range reg.durables.Overlapping(box.matchedTopics()) {
		if b != box && (b.wildcard || box.subscribesTo(b.dest.Name)) {
			all = append(all, b)
		}
	}
	return reg.withoutBackfilling(all)
}

// newJoin returns the join that fills f, with the backlogs of the subscriptions in from.
func (f *backfill) newJoin(from []*mailbox) *join {
	j := &join{to: f, retained: &retainedReplay{sub: f.sub, to: f}}
	if f.sub.wantsRetained() {
		j.retained.names = f.box.subscribedNames()
	}
	if f.hasBacklogs = len(from) > 0; f.hasBacklogs {
		j.backlogs = &backlogReader{master: f.master, sub: f.sub, box: f.box, from: from, to: f, keys: f.keys}
	}
	return j
}

// holdSends delays the admitted sends to the subscription's topics, and waits until the earlier ones are applied.
func (f *backfill) holdSends(*retainedReplay) (release func(), err error) {
	released, cancel := context.WithCancel(f.master.ctx)
	f.holdLimit = time.AfterFunc(backfillHold, cancel)
	release = func() {
		f.holdLimit.Stop()
		cancel()
	}
	f.master.registry.beginEpoch(&routeEpoch{holds: []sendHold{{f.box.durable.Topic, released}}}).senders.Wait()
	if err := f.flush(); err != nil { // the log applies the earlier sends first, even if the batch is empty
		release()
		return nil, err
	}
	return release, nil
}

// attach logs the last batch, which deletes the marker, and adds the subscription to the routes.
func (f *backfill) attach() error {
	box, reg := f.box, &f.master.registry
	if stillHeld := f.holdLimit.Stop(); !stillHeld && !f.tolerateGap() {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "messages arrive faster than the broker can copy them to the retroactive subscription %s: subscribe again later", broker.Clip(box.durable.Name))
	}
	if f.lostPermission() {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "the logins or permissions changed while the broker copied messages to the retroactive subscription %s: subscribe again", broker.Clip(box.durable.Name))
	}
	f.last = true
	if err := f.flush(); err != nil {
		return err
	}
	// An earlier send without a log entry may have reached a buffer only now. A further batch could follow
	// newer messages, so its copy stays in memory.
	for _, m := range f.buffered() {
		if f.keys.add(m) {
			box.enqueueVolatile(box.replayed(m), nil, 0, failures{})
		}
	}
	reg.endBackfill(box)
	reg.beginEpoch(&routeEpoch{box: box}) // makes the waiting sends route again
	return nil
}

// lostPermission reports whether the user's current permissions might not have selected the stored messages.
func (f *backfill) lostPermission() bool {
	now := f.sub.conn.Principal.Load()
	switch {
	case now != nil && now.Closing:
		return true
	case now == f.principal:
		return false
	}
	return f.hasBacklogs || f.sub.mayWantRetained() || f.sub.conn.auth().mayReadDurable(*f.box.durable) != nil
}

func (f *backfill) buffered() []*message.Message { return f.sub.bufferedFor(f.box) }

// admit counts nothing, because the size of the batches bounds the memory.
func (f *backfill) admit(*message.Message) (int64, error) { return 0, nil }

// recordRetained adds the record by which a later backfill recognizes the copy, because applications can forward
// propRetained. The copy for a bridge also lists the topics that still retain the message.
func (f *backfill) recordRetained(m *message.Message, topic string, stored *message.Message, at store.Pos) *message.Message {
	m = m.With(broker.PropRetain, recordedPrefix+topic)
	if f.keys.has(m) || !f.box.ofBridge() {
		return m
	}
	replaced := func(name string) bool { return at != store.Pos{} && f.master.retained.position(name) != at }
	return withReached(m, slices.DeleteFunc(retainingTopics(stored), replaced)...)
}

// newestThatFit omits the oldest messages of a replay that exceeds the subscription's limit and cannot be refused.
func (f *backfill) newestThatFit(all []*message.Message) []*message.Message {
	var v volume
	counted := map[[16]byte]bool{} // a message for several topics is stored once
	for i := len(all) - 1; i >= 0 && f.box.bounded(false); i-- {
		key := keyDigest(all[i])
		if counted[key] {
			continue
		}
		counted[key] = true
		if v = v.plus(volume{1, int64(storedSize(all[i], len(all[i].Body)))}); !v.fits(f.box.policy()) && f.tolerateGap() {
			delete(counted, key)
			for _, m := range all[:i+1] {
				if !counted[keyDigest(m)] {
					f.keys.add(m)
				}
			}
			return all[i+1:]
		}
	}
	return all
}

// deliver adds a retained or buffered message to the batch, unless the subscription has it.
func (f *backfill) deliver(m *message.Message, _ int64) {
	if f.keys.add(m) && (m.Expiration == 0 || m.Expiration > f.master.now()) {
		for _, m = range []*message.Message{f.box.replayed(m), withReached(m), withoutReached(m)} {
			if storedSize(m, 0) <= store.MaxHeader {
				break
			}
		}
		f.add(m, m.AppendHeader(nil))
	}
}

// add adds a message to the batch, or sets f.err if the subscription has no space for it.
func (f *backfill) add(m *message.Message, header []byte) {
	box, size := f.box, len(header)+len(m.Body)
	if box.bounded(false) { // no other message is routed to the subscription yet
		if o := box.full(volume{int64(len(f.copies)), int64(f.bytes)}, volume{1, int64(size)}); o != nil {
			if f.tolerateGap() {
				return
			}
			f.err = o.refuse("subscribe")
		}
	}
	if f.err == nil {
		f.batch = append(f.batch, store.Enqueue{Targets: []store.Target{{Queue: box.id, Lane: store.Lane(box.lane(m))}}, Header: header, Body: m.Body})
		f.copies, f.bytes = append(f.copies, m), f.bytes+size
	}
}

func (f *backfill) flushIfFull() error {
	if len(f.copies) < backfillMessages && f.bytes < backfillBytes {
		return f.err
	}
	return f.flush()
}

// flush logs the batch, and waits until it is applied.
func (f *backfill) flush() error {
	box, ms := f.box, f.master
	if ms.ctx.Err() != nil { // the index of retained messages may be incomplete
		return broker.NotServing()
	}
	if f.err != nil {
		return f.err
	}
	if size := int64(f.bytes + len(f.copies)*backfillOverhead); size > 0 {
		defer ms.usage.backfills.Add(-size)
		switch {
		case !ms.usage.nearlyFull(ms.usage.backfills.Add(size)):
			ms.usage.take(size)
		case f.tolerateGap():
			f.batch, f.copies, f.bytes = nil, nil, 0
		default:
			f.err = noBackfillSpace(box)
			return f.err
		}
	}
	if f.bytes >= backfillBytes {
		const logCopies = 4 // the batch, the log entry, its record and the store's copy
		memory := ms.cfg.Limits.Budget.Hold(budget.Load, ms.ctx.Done())
		defer memory.Release()
		if memory.Resize(logCopies*f.bytes) != nil {
			return broker.NotServing()
		}
	}
	var batch store.Batch
	ms.note(&batch, nil, store.Note{})
	for _, e := range f.batch {
		batch.Enqueue(e)
	}
	if f.last {
		batch.DeleteQueue(f.marker)
	}
	copies := f.copies
	f.batch, f.copies, f.bytes = nil, nil, 0
	return ms.proposeThen(ms.ctx, "subscribe", &batch, func(res store.Result, err error) {
		for i := 0; err == nil && i < len(copies); i++ {
			if seqs := res.Ops[i].Seqs; len(seqs) > 0 && seqs[0] != 0 {
				box.enqueued(copies[i], false)
				box.shard.inbox.post(event{kind: evArrive, box: box, msg: copies[i], lane: box.lane(copies[i]), seq: uint64(seqs[0])})
			}
		}
	})
}

// tolerateGap reports whether the subscription begins even without some earlier messages, and then logs the gap.
func (f *backfill) tolerateGap() bool {
	s := f.box.durable
	if cannotDeclineReplay(s) && f.master.host.ShouldLog("partial backfill") {
		f.master.cfg.Logger.Warn("A retroactive durable subscription may lack earlier messages", "client", s.Client, "subscription", s.Name)
	}
	return cannotDeclineReplay(s)
}

// cannotDeclineReplay reports whether s belongs to a bridge or an MQTT session. A refusal would keep all new messages from it.
func cannotDeclineReplay(s *store.Subscription) bool {
	return strings.HasPrefix(s.Name, bridgePrefix) || session.IsSubscription(s.Name)
}

// checkBackfillSpace refuses the replacement of old if the store is nearly full, and the new subscription
// would have earlier messages.
func (s *subscription) checkBackfillSpace(want *store.Subscription, old *mailbox) error {
	ms := s.conn.master
	if !s.mayRecover() || cannotDeclineReplay(want) || !ms.usage.nearlyFull(0) {
		return nil
	}
	f := newBackfill(s)
	f.box = ms.standIn(message.Topics(want.Topic), want)
	f.box.selector, f.box.wildcard = s.selector, true
	from := slices.DeleteFunc(f.sources(), func(b *mailbox) bool { return b == old })
	if found, err := f.newJoin(from).findsMessages(); !found {
		return err
	}
	return noBackfillSpace(f.box)
}

func noBackfillSpace(box *mailbox) error {
	return broker.Errorf(broker.KindResourceLimit, "subscribe", "the earlier messages for the retroactive subscription %s would fill the store to more than 90%%", broker.Clip(box.durable.Name))
}

// nearlyFull reports whether storing the additional bytes would leave less than a tenth of the
// capacity. A backfill fails at that point. Otherwise a user who has only the read permission could
// fill the store, and so block all producers, by creating a few retroactive subscriptions.
// nearlyFull measures the store itself, because a backfill logs many batches between two refreshes.
func (u *usage) nearlyFull(bytes int64) bool {
	used := u.master.cfg.Store.Usage().Used + u.master.branches.storedBytes.Load() + bytes
	return u.store.full.Load() || min(u.master.cfg.Limits.Store-used, u.store.disk.Load()-bytes) <= used/9
}

// endBackfill adds a subscription to the routes, unless they have it already.
func (d *registry) endBackfill(box *mailbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.Index(d.backfilling, box); i >= 0 {
		d.backfilling = slices.Delete(d.backfilling, i, i+1)
		d.invalidateRoutesTo(box)
	}
}

// withoutBackfilling returns the subscriptions that receive new messages. mu is held.
func (d *registry) withoutBackfilling(all []*mailbox) []*mailbox {
	if len(d.backfilling) == 0 {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(b *mailbox) bool { return slices.Contains(d.backfilling, b) })
}

// inBackfill reports whether the backfill of a durable subscription is running.
func (b *mailbox) inBackfill() bool {
	select {
	case <-b.backfilled:
		return false
	default:
		return b.backfilled != nil
	}
}

// awaitBackfill waits until a durable subscription receives new messages, or is refused.
func (c *localConn) awaitBackfill(box *mailbox) error {
	if box.backfilled == nil {
		return nil
	}
	select {
	case <-box.backfilled:
		return box.backfillErr
	case <-c.Ctx.Done():
		return c.closedError(c.Ctx.Err())
	}
}
