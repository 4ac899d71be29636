package broker

import (
	"cmp"
	"container/heap"
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// openDurable opens a durable topic subscription, and creates it in the log if it is new. A
// subscription whose topic, selector or noLocal flag has changed is replaced [JMS 1.1 §6.11.1].
// The backlog of the old subscription goes to the bin, or the replacement is refused.
func (s *Subscription) openDurable(all []message.Destination) error {
	c := s.conn
	want, err := c.durableFor(&s.spec, all)
	if err != nil {
		return err
	}
	box, err := s.durableMailbox(want)
	for err == nil && !box.acquire(s.spec.Group != "" && !s.spec.Exclusive) {
		if !box.awaitDelete(c.ctx) {
			return inUse(&want)
		}
		box, err = s.durableMailbox(want)
	}
	if err != nil {
		return err
	}
	s.prefetch(box.policy().DurableTopicPrefetch)
	s.attach(s.newSource(box))
	return nil
}

// durableFor returns the durable subscription that a consumer asks for, if it is valid.
func (c *localConn) durableFor(spec *Spec, all []message.Destination) (want store.Subscription, err error) {
	const op = "subscribe"
	if c.r.cfg.NoDurables && !strings.HasPrefix(spec.Group, nonDurableSharedPrefix) {
		return want, errorf(KindInvalidArgument, op, "Durable Consumers are not allowed")
	}
	if c.info.ClientID == "" {
		return want, errorf(KindInvalidClientID, op, "a durable subscription needs a client id")
	}
	names := make([]string, len(all))
	for i, d := range all {
		switch {
		case d.Kind == message.TempTopic:
			return want, activeMQError(KindInvalidArgument, "A durable subscription cannot be created for a temporary topic.")
		case d.Kind != message.Topic:
			return want, errorf(KindInvalidDestination, op, "%s is not a topic: only topics have durable subscriptions", d)
		case isAdvisory(d):
			return want, activeMQError(KindInvalidArgument, "Cannot create a durable subscription for an advisory Topic")
		}
		if err := checkName(op, d); err != nil {
			return want, err
		}
		names[i] = d.Name
	}
	slices.Sort(names) // the order of the names does not matter
	d := message.Destination{Kind: message.Topic, Name: strings.Join(slices.Compact(names), ",")}
	if err := checkName(op, d); err != nil {
		return want, err
	}
	want = store.Subscription{Client: cmp.Or(spec.Group, c.info.ClientID), Name: spec.DurableName, Topic: d.Name, Selector: spec.Selector, NoLocal: spec.NoLocal}
	if other := c.r.conflictingDurable(&want); other != nil {
		return want, errorf(KindInUse, op, "client %q already has a subscription %q: a shared and an unshared subscription cannot have the same name", c.info.ClientID, want.Name)
	}
	return want, nil
}

// durableMailbox returns the mailbox of a durable subscription, which it creates or replaces if necessary.
func (s *Subscription) durableMailbox(want store.Subscription) (*mailbox, error) {
	const op = "subscribe"
	c := s.conn
	key := subscriber{want.Client, want.Name}
	reg := &c.r.registry
	var held charge // charge of the new subscription, until its creation is proposed
	defer reg.resources.release(&held)
	for {
		if err := c.usable(op); err != nil {
			return nil, err
		}
		reg.mu.RLock()
		box := reg.subs[key]
		reg.mu.RUnlock()
		switch {
		case box == nil:
			if err := s.admitDurable(&want, &held, &charge{}); err != nil {
				return nil, err
			}
			taken := held
			held = charge{}
			var b store.Batch
			b.CreateQueue(store.KindSubscription, subscriptionName(key), &want)
			if _, err := c.r.proposeAndWait(c.ctx, op, &b, func(out store.Outcome, err error) { c.r.createdDurable(out, err, want, taken, s) }); err != nil {
				return nil, err
			}
		case *box.durable == want:
			return box, c.awaitBackfill(box)
		default:
			if err := c.mayAll(access.Read, box.dest); err != nil {
				return nil, err // the old subscription may belong to another user
			}
			// A refused replacement must leave the old subscription in place.
			if err := s.admitDurable(&want, &held, &box.charge); err != nil {
				return nil, err
			}
			if err := c.dropDurable(op, box, ReasonSubscriptionReplaced); err != nil && KindOf(err) == KindResourceLimit {
				return nil, &Error{Kind: KindResourceLimit, Op: op, Err: err,
					Detail: "subscription " + clip(want.Name) + " has a backlog for another topic, selector or noLocal flag, so consume it or unsubscribe first"}
			} else if err != nil && !box.awaitDelete(c.ctx) {
				return nil, err
			}
		}
	}
}

// admitDurable checks the permissions and limits for a new durable subscription, and stores its
// charge in held. It does nothing if held already has a charge. old is the charge of the
// subscription that the new one replaces, or the zero charge.
func (s *Subscription) admitDurable(want *store.Subscription, held, old *charge) (err error) {
	if held.weight > 0 {
		return nil
	}
	c := s.conn
	if err := c.mayAddDurable(want.Client); err != nil {
		return err
	}
	*held, err = c.r.registry.resources.takeInPlaceOf("subscribe", durableCharge(c.account(resDurable), want, s.selector), old)
	return err
}

// createdDurable handles the outcome of the creation of a durable subscription. A subscription that
// already existed is unchanged. taken is the charge for a new subscription, or zero. by is the
// consumer that has asked for it, or nil.
func (r *master) createdDurable(out store.Outcome, err error, want store.Subscription, taken charge, by *Subscription) {
	defer r.registry.resources.release(&taken)
	if err != nil {
		return
	}
	key := subscriber{want.Client, want.Name}
	reg := &r.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if box := reg.subs[key]; box != nil && box.id == out.Queue {
		return
	}
	info, ok := r.cfg.Store.Queue(out.Queue)
	if !ok {
		return // the store failed
	}
	box := r.addDurable(out.Queue, info.Name, info.Subscription, taken)
	box.tail = uint64(info.Last)
	if by != nil && out.Code == store.Done && (by.spec.Backfill || by.mayRecover()) {
		r.startBackfill(box, by)
	}
	r.recordCreator(out.Queue, taken.user)
	taken = charge{}
}

func (c *localConn) Durables() []store.Subscription {
	reg := &c.r.registry
	reg.mu.RLock()
	boxes := slices.Collect(maps.Values(reg.subs))
	reg.mu.RUnlock()
	var all []store.Subscription
	for _, box := range boxes {
		if c.mayAll(access.Read, box.dest) == nil {
			all = append(all, *box.durable)
		}
	}
	return all
}

func inUse(s *store.Subscription) error {
	return activeMQError(KindInUse, "Durable consumer is in use for client: %s and subscriptionName: %s", s.Client, s.Name)
}

// subscriptionName returns the store's queue name for a durable subscription. The name is
// unambiguous for any client id and subscription name.
func subscriptionName(k subscriber) string {
	return clientEscaper.Replace(k.client) + ":" + k.name
}

var clientEscaper = strings.NewReplacer("%", "%25", ":", "%3A")

// subscriberOf is the inverse of subscriptionName.
func subscriberOf(name string) subscriber {
	client, sub, _ := strings.Cut(name, ":")
	return subscriber{strings.NewReplacer("%3A", ":", "%25", "%").Replace(client), sub}
}

// dropDurable deletes a durable subscription that has no consumer. It first blocks new consumers.
func (r *master) dropDurable(ctx context.Context, op string, x exit) error {
	box := x.box
	if !box.beginDelete() {
		return inUse(box.durable)
	}
	blocked := true // until a proposal takes over the call of endDelete
	err := r.discardAll(ctx, op, x, func(x *exit) error {
		if !blocked && !box.beginDelete() {
			return inUse(box.durable)
		}
		blocked = false
		out, err := r.proposeDeletion(ctx, op, x, func(out store.Outcome, err error) { r.durableDeleted(x, &out, err) })
		if out.Code == store.NotEmpty {
			return errNotEmpty
		}
		return err
	})
	if blocked {
		box.endDelete(false)
	}
	return err
}

// dropDurable deletes a durable subscription for its owner.
func (c *localConn) dropDurable(op string, box *mailbox, reason Reason) error {
	return c.r.dropDurable(c.reviewed(false), op, exit{box: box, reason: reason, actor: c.label})
}

// durableDeleted handles the outcome of the deletion of a durable subscription.
func (r *master) durableDeleted(x *exit, out *store.Outcome, err error) {
	box, reg := x.box, &r.registry
	deleted := err == nil && out.Code != store.NotEmpty
	defer box.endDelete(deleted)
	if !deleted {
		return
	}
	x.applied(out)
	reg.mu.Lock()
	r.removeDurable(box)
	reg.mu.Unlock()
	box.end(x.reason)
	r.observe(Event{Kind: SubscriptionRemoved, Destination: box.dest, Durable: box.durable})
}

func (c *localConn) RemoveDurable(client, name string, done func(error)) {
	const op = "unsubscribe"
	reg := &c.r.registry
	reg.mu.RLock()
	box := reg.subs[subscriber{client, name}]
	reg.mu.RUnlock()
	var err error
	if box != nil {
		err = c.mayAll(access.Read, box.dest)
	}
	if err != nil {
	} else if box == nil {
		err = activeMQError(KindNotFound, "No durable subscription exists for clientID: %s and subscriptionName: %s", client, name)
	} else {
		err = c.dropDurable(op, box, ReasonUnsubscribed)
	}
	c.submit(failedOp(op, done, err))
}

// sharedConsumers counts the consumers of a shared subscription, as defined by MQTT 5 and JMS 2.0.
// An unshared durable subscription has one consumer at a time.
type sharedConsumers struct {
	sync.Mutex
	n        int
	deleting chan struct{} // set while the subscription is being deleted; closed when the attempt ends
}

// A shared subscription is stored under a client id with one of these prefixes. A non-durable
// shared subscription ends with its last consumer.
const (
	sharedPrefix           = "$share/"
	nonDurableSharedPrefix = "$share-live/"
)

// nonDurableSharedGrace is how long a non-durable shared subscription waits for a consumer after a
// failover.
const nonDurableSharedGrace = time.Minute

// SharedBy returns the Spec.Group of a shared subscription that belongs to a client id. An empty
// client means a global subscription. If lasts is false, the subscription is non-durable and ends
// with its last consumer.
func SharedBy(client string, lasts bool) string {
	if lasts {
		return sharedPrefix + client
	}
	return nonDurableSharedPrefix + client
}

// IsShared reports whether consumers share the messages of a durable subscription.
func IsShared(s *store.Subscription) bool {
	return strings.HasPrefix(s.Client, sharedPrefix) || isNonDurableShared(s)
}

func isNonDurableShared(s *store.Subscription) bool {
	return s != nil && strings.HasPrefix(s.Client, nonDurableSharedPrefix)
}

// acquire admits a consumer to a durable subscription. It reports false if the subscription is
// being deleted. It also reports false if the subscription already has a consumer, unless both that
// consumer and the new one share the subscription.
func (b *mailbox) acquire(shares bool) bool {
	b.shared.Lock()
	defer b.shared.Unlock()
	if (!shares || b.shared.n == 0) && !b.active.CompareAndSwap(false, true) {
		return false
	}
	if shares {
		b.shared.n++
	}
	return true
}

// release removes a consumer. It reports true if the subscription must now be deleted, and then
// admits no further consumers.
func (b *mailbox) release() (last bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	b.shared.n = max(b.shared.n-1, 0)
	b.active.Store(b.shared.n > 0)
	return isNonDurableShared(b.durable) && b.beginDeleteLocked()
}

// beginDelete blocks new consumers of a subscription that is about to be deleted. It reports false
// if the subscription has consumers or is already being deleted.
func (b *mailbox) beginDelete() bool {
	b.shared.Lock()
	defer b.shared.Unlock()
	return b.beginDeleteLocked()
}

func (b *mailbox) beginDeleteLocked() bool {
	if b.shared.deleting != nil || !b.active.CompareAndSwap(false, true) {
		return false
	}
	b.shared.deleting = make(chan struct{})
	return true
}

// endDelete ends an attempt to delete the subscription. If it was not deleted, consumers may attach
// again.
func (b *mailbox) endDelete(deleted bool) {
	b.shared.Lock()
	defer b.shared.Unlock()
	close(b.shared.deleting)
	if !deleted {
		b.shared.deleting = nil
		b.active.Store(false)
	}
}

// awaitDelete waits for a running deletion of the subscription, so that the caller can create it
// again. It reports false if no deletion is running.
func (b *mailbox) awaitDelete(ctx context.Context) bool {
	b.shared.Lock()
	deleting := b.shared.deleting
	b.shared.Unlock()
	if deleting == nil {
		return false
	}
	select {
	case <-deleting:
	case <-ctx.Done():
	}
	return true
}

// deleteShared deletes a non-durable shared subscription whose last consumer has closed. It does
// not block.
func (r *master) deleteShared(box *mailbox) {
	x := &exit{box: box, reason: ReasonSubscriberClosed}
	r.cfg.Store.Propose(x.batch(), func(res store.Result, err error) {
		var out *store.Outcome
		if err == nil {
			out = &res.Ops[0]
		}
		r.durableDeleted(x, out, err)
		if err != nil { // sharedCleanupLoop retries the deletion
			r.logFailure(err, "Cannot delete an unused shared subscription", "client", box.durable.Client, "subscription", box.durable.Name)
		}
	})
}

// sharedCleanupLoop deletes non-durable shared subscriptions without a consumer. They remain if no
// consumer reconnects after a failover, or if the consumer disconnected while the subscription was
// being created.
func (r *master) sharedCleanupLoop() {
	t := time.NewTicker(nonDurableSharedGrace)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-r.ctx.Done():
			return
		}
		for _, b := range r.registry.boxes() {
			if isNonDurableShared(b.durable) && b.beginDelete() {
				r.deleteShared(b)
			}
		}
	}
}

// conflictingDurable returns the subscription that prevents the creation of want, or nil. A shared
// and an unshared subscription cannot have the same name and client id [JMS 2.0 §8.3.4].
func (r *master) conflictingDurable(want *store.Subscription) *mailbox {
	client, shared := strings.CutPrefix(want.Client, sharedPrefix)
	if !shared {
		client = sharedPrefix + client
	}
	reg := &r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.subs[subscriber{client, want.Name}]
}

// owner returns the client id under which the durable subscription is stored.
func (s *Subscription) owner() string { return cmp.Or(s.spec.Group, s.conn.info.ClientID) }

// A durableList is a list of durable subscriptions. It is only appended to or replaced, so readers
// may keep the slice. Removed subscriptions stay in the list until they are half of it, which makes
// a removal amortized constant time.
type durableList struct {
	boxes   []*mailbox
	removed int
}

func (l *durableList) add(b *mailbox) { l.boxes = append(l.boxes, b) }

// remove counts the removal of a subscription whose mailbox is already marked as removed.
func (l *durableList) remove() {
	if l.removed++; 2*l.removed < len(l.boxes) {
		return
	}
	*l = durableList{boxes: l.present(nil, nil)}
}

// present appends the subscriptions that are not removed and for which ok returns true. A nil ok
// selects all.
func (l *durableList) present(to []*mailbox, ok func(*mailbox) bool) []*mailbox {
	for _, b := range l.boxes {
		if !b.removed.Load() && (ok == nil || ok(b)) {
			to = append(to, b)
		}
	}
	return to
}

// empty reports whether no subscription is left.
func (l *durableList) empty() bool { return l == nil || len(l.boxes) == l.removed }

func (c *localConn) Backlogs() (pending map[[2]string]uint64, hidden bool) {
	reg := &c.r.registry
	reg.mu.RLock()
	boxes := slices.Collect(maps.Values(reg.subs))
	reg.mu.RUnlock()
	pending = map[[2]string]uint64{}
	for _, box := range boxes {
		if c.mayAll(access.Read, box.dest) == nil {
			pending[[2]string{box.durable.Client, box.durable.Name}] = box.pending()
		} else {
			hidden = true
		}
	}
	return pending, hidden || slices.ContainsFunc(c.r.cfg.Store.Branches(), func(b store.Branch) bool {
		return b.State == store.BranchPrepared && c.mayEnd(c.r.branches.known(b.Xid)) != nil
	})
}

const (
	backfillMessages = 500     // maximum messages in one batch, and in the pages of all cursors together
	backfillBytes    = 1 << 20 // maximum bytes in one batch, and in the pages of all cursors together
	backfillDigests  = 1 << 20 // copied messages that one backfill remembers
)

// A backfill copies into a new retroactive durable subscription the persistent messages that other
// durable subscriptions of its topics have not acknowledged. This matches ActiveMQ, whose store
// keeps one message list for each topic, so that a new retroactive subscription starts with those
// messages.
//
// The backlogs are merged by log index, which is the order of publication. New messages are not
// routed to the subscription until the backfill has ended, so that no new message overtakes an old
// one. It includes the replay of retained and buffered messages.
type backfill struct {
	box     *mailbox
	dryRun  bool // only collect keys
	cursors cursors
	left    uint64 // number of messages that may still be read; ends the backfill if producers add messages faster than it copies them

	// copied holds a digest of the header of each copied message. The log index alone cannot detect
	// duplicates, because an earlier backfill may have stored the same message under another index.
	// copied is nil if there is only one cursor.
	copied map[[16]byte]struct{}
	keys   map[[16]byte]struct{} // digests of the keys of the messages that the subscription has; see replay

	batch  store.Batch
	copies []*message.Message // the messages in batch
	bytes  int
}

// A cursor reads one lane of a subscription. Its page is never empty.
type cursor struct {
	from *mailbox
	page []store.Stored
}

// cursors is a heap with the oldest message first.
type cursors []*cursor

func (h cursors) Len() int           { return len(h) }
func (h cursors) Less(i, j int) bool { return h[i].page[0].Index < h[j].page[0].Index }
func (h cursors) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *cursors) Push(c any)        { *h = append(*h, c.(*cursor)) }

func (h *cursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// startBackfill begins the copy for a subscription that s has just created. The registry's lock is
// held.
func (r *master) startBackfill(box *mailbox, s *Subscription) {
	reg, done := &r.registry, make(chan struct{})
	box.backfilled = done
	reg.backfilling = append(reg.backfilling, box)
	r.wg.Go(func() {
		defer close(done)
		defer reg.endBackfill(box)
		f := &backfill{box: box}
		var err error
		if s.spec.Backfill {
			err = errors.Join(s.recoverAhead(f), f.run())
		}
		if err = errors.Join(err, s.recoverNew(f)); err != nil {
			r.logFailure(err, "Cannot copy all earlier messages to a retroactive durable subscription", "client", box.durable.Client, "subscription", box.durable.Name)
		}
	})
}

// endBackfill adds a subscription to the routes, unless they have it already.
func (d *registry) endBackfill(box *mailbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.Index(d.backfilling, box); i >= 0 {
		d.backfilling = slices.Delete(d.backfilling, i, i+1)
		d.generation.Add(1)
	}
}

// withoutBackfilling returns the subscriptions that receive new messages. mu is held.
func (d *registry) withoutBackfilling(all []*mailbox) []*mailbox {
	if len(d.backfilling) == 0 {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(b *mailbox) bool { return slices.Contains(d.backfilling, b) })
}

// awaitBackfill waits until a durable subscription receives new messages.
func (c *localConn) awaitBackfill(box *mailbox) error {
	if box.backfilled == nil {
		return nil
	}
	select {
	case <-box.backfilled:
		return nil
	case <-c.ctx.Done():
		return c.closedError(c.ctx.Err())
	}
}

func (f *backfill) run() error {
	if err := f.open(); err != nil {
		return err
	}
	// Subscriptions have the same log index for their copies of a message.
	var previous wal.Index
	seen := map[string]bool{}
	for ; len(f.cursors) > 0 && f.left > 0 && !f.box.removed.Load(); f.left-- {
		c := f.cursors[0]
		st := &c.page[0]
		if st.Index != previous {
			clear(seen)
		}
		previous = st.Index
		if err := f.copy(c.from, st, seen); err != nil {
			return err
		}
		if err := f.advance(); err != nil {
			return err
		}
	}
	return f.flush()
}

// sources returns the subscriptions that may have messages of the new one's topics.
func (f *backfill) sources() (all []*mailbox) {
	box, reg := f.box, &f.box.shard.r.registry
	if !box.wildcard {
		return reg.durablesOf(box.dest.Name)
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for _, b := range reg.subs {
		if b != box && (b.wildcard || box.subscribesTo(b.dest.Name)) {
			all = append(all, b)
		}
	}
	return all
}

// open makes a cursor for each lane that has messages.
func (f *backfill) open() error {
	for _, from := range f.sources() {
		f.left += 2 * from.pending()
		for lane := store.Lane(0); lane <= topPriority; lane++ {
			page, err := f.box.shard.r.cfg.Store.Load(from.id, store.Pos{Lane: lane}, 1, 1)
			if err != nil {
				return err
			}
			if len(page) == 0 {
				break
			}
			lane = page[0].Lane
			f.cursors = append(f.cursors, &cursor{from, page})
		}
	}
	if len(f.cursors) > 1 {
		f.copied = map[[16]byte]struct{}{}
	}
	heap.Init(&f.cursors)
	return nil
}

// advance moves the first cursor to its next message.
func (f *backfill) advance() (err error) {
	c := f.cursors[0]
	at := c.page[0].Pos
	if c.page = c.page[1:]; len(c.page) == 0 {
		n := len(f.cursors)
		if c.page, err = f.box.shard.r.cfg.Store.Load(c.from.id, at, max(backfillMessages/n, 1), max(backfillBytes/n, 1)); err != nil {
			return err
		}
	}
	if len(c.page) == 0 || c.page[0].Lane != at.Lane {
		heap.Pop(&f.cursors)
	} else {
		heap.Fix(&f.cursors, 0)
	}
	return nil
}

// copy adds a message to the batch if the subscription selects it and has no copy of it yet.
func (f *backfill) copy(from *mailbox, st *store.Stored, seen map[string]bool) error {
	box, r := f.box, f.box.shard.r
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return err
	}
	key := m.Key()
	if key == "" {
		key = string(st.Header)
	}
	if seen[key] || m.Expiration != 0 && m.Expiration <= r.now() || !box.subscribesTo(from.destination(m).Name) || !selects(box.selector, m) {
		return nil
	}
	if f.dryRun {
		f.remember(m)
		return nil
	}
	digest := backfillDigest(st.Header)
	if _, again := f.copied[digest]; again {
		return nil
	}
	if st.BodySize > 0 {
		if m.Body, err = r.cfg.Store.Body(from.id, st); err != nil {
			return ignoreMissing(err) // a missing message was acknowledged in the meantime
		}
	}
	size := len(st.Header) + len(m.Body)
	if r.usage.store.nearlyFull(int64(f.bytes + size)) {
		return errors.Join(errors.New("the store is 90% full"), f.flush())
	}
	if box.bounded(false) { // no other message is routed to the subscription yet
		if o := box.full(volume{int64(len(f.copies)), int64(f.bytes)}, volume{1, int64(size)}); o != nil {
			return errors.Join(o.refuse("subscribe"), f.flush())
		}
	}
	r.usage.take(int64(size))
	seen[key] = true
	if f.copied != nil && m.Key() != "" && len(f.copied) < backfillDigests { // different messages without an id may have equal headers
		f.copied[digest] = struct{}{}
	}
	f.remember(m)
	f.batch.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id, Lane: store.Lane(box.lane(m))}}, Header: st.Header, Body: m.Body})
	f.copies, f.bytes = append(f.copies, m), f.bytes+size
	if len(f.copies) < backfillMessages && f.bytes < backfillBytes {
		return nil
	}
	return f.flush()
}

func (f *backfill) remember(m *message.Message) {
	if len(f.keys) < backfillDigests {
		put(&f.keys, backfillDigest([]byte(m.Key())), struct{}{})
	}
}

// replay adds a retained or buffered message to the subscription. It reports false if the backfill remembers the message.
func (f *backfill) replay(m *message.Message, admitted int64) bool {
	if _, ok := f.keys[backfillDigest([]byte(m.Key()))]; ok {
		f.box.shard.r.admission.release(admitted)
		return false
	}
	f.box.enqueueVolatile(m, nil, admitted)
	return true
}

func backfillDigest(b []byte) [16]byte {
	sum := sha256.Sum256(b)
	return [16]byte(sum[:])
}

// nearlyFull reports whether storing the additional bytes would leave less than a tenth of the
// capacity. A backfill stops at that point. Otherwise a user who has only the read permission could
// fill the store, and so block all producers, by creating a few retroactive subscriptions.
func (s *diskUsage) nearlyFull(bytes int64) bool {
	return s.full.Load() || min(s.left.Load(), s.disk.Load())-bytes <= (s.used.Load()+bytes)/9
}

// flush logs the batch, and waits until it is applied.
func (f *backfill) flush() error {
	box, r := f.box, f.box.shard.r
	batch, copies := f.batch, f.copies
	if len(copies) == 0 {
		return nil
	}
	f.batch, f.copies, f.bytes = store.Batch{}, nil, 0
	applied := make(chan error, 1)
	r.cfg.Store.Propose(&batch, func(res store.Result, err error) {
		for i := 0; err == nil && i < len(copies); i++ {
			if seqs := res.Ops[i].Seqs; len(seqs) > 0 && seqs[0] != 0 {
				box.enqueued(copies[i], false, seqs[0], nil, 0)
				box.shard.inbox.post(event{kind: evArrive, box: box, msg: copies[i], seq: uint64(seqs[0])})
			}
		}
		applied <- storeError("subscribe", err)
	})
	select {
	case err := <-applied:
		return err
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
}
