package master

import (
	"cmp"
	"container/heap"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

const (
	backfillMessages = 500     // maximum messages in one batch, and in the pages of all cursors together
	backfillBytes    = 1 << 20 // maximum bytes in one batch, and in the pages of all cursors together
	backfillDigests  = 1 << 20 // copied messages that one backfill remembers
	backfillOverhead = 64      // bytes that the store counts for a message beside its header and body

	backfillHold = 5 * time.Second // maximum time for which a backfill holds sends before it proposes its last batch
)

// A backfill stores the earlier messages of a new retroactive durable subscription: the retained and
// buffered messages of its topics and, with Spec.Backfill, the persistent messages that other durable
// subscriptions have not acknowledged. The latter matches ActiveMQ, whose store keeps one message list for
// each topic. The backlogs are merged by log index, which is the order of publication.
//
// The subscription gets neither new messages nor consumers until the backfill has ended. If the backfill
// fails or its master stops, the subscription is deleted, and the client's next request begins again.
type backfill struct {
	master *master
	sub    *subscription // the consumer that has created the subscription
	box    *mailbox
	marker store.QueueID // see mark
	err    error         // the first failure; no further message is stored

	principal *broker.Principal // whose permissions select the retained messages and those of backlogs, from the first to the last

	dryRun  bool                     // only collect keys
	from    []*mailbox               // the subscriptions whose backlogs are copied
	read    map[sourceLane]store.Seq // the last message that was read
	cursors cursors

	// copied holds the contentDigest of each copied message. The log index alone cannot detect
	// duplicates, because an earlier backfill may have stored the same message under another index.
	// copied is nil if there is only one source.
	copied  map[[16]byte]struct{}
	keys    map[[16]byte]struct{} // digests of the keys of the messages that the subscription has
	retried map[[16]byte]bool     // digests of the first keys of the retried messages among them
	late    *lateTopics           // nil unless a wildcard subscription has several sources

	batch  []store.Enqueue    // flush encodes them, because that copies their bodies
	copies []*message.Message // the messages in batch
	last   bool               // the batch deletes the marker
	bytes  int
}

func newBackfill(s *subscription) *backfill {
	return &backfill{master: s.conn.master, sub: s, principal: s.conn.Principal.Load()}
}

type sourceLane struct {
	from *mailbox
	lane store.Lane
}

// A cursor reads one lane of a subscription. Its page is never empty.
type cursor struct {
	from  *mailbox
	depth uint64 // the pending messages of from when the cursor was made
	page  []store.Stored

	entry   wal.Index         // the log entry that backfill.holds has last read
	headers map[[16]byte]bool // the digests of its messages
}

// cursors is a heap with the oldest message first. Within one log entry, the longest backlog determines the order,
// because the others may lack the entry's first messages.
type cursors []*cursor

func (h cursors) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].page[0].Index, h[j].page[0].Index), cmp.Compare(h[j].depth, h[i].depth)) < 0
}

func (h cursors) Len() int      { return len(h) }
func (h cursors) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *cursors) Push(c any)   { *h = append(*h, c.(*cursor)) }

func (h *cursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// markerTopic identifies a marker: an empty internal subscription that exists while a backfill runs.
const markerTopic = "ActiveMQ.Backfill"

func markerPrefix(term wal.Index) string { return fmt.Sprintf(":backfill %d ", term) }

// mark adds the marker to the batch that next creates the named subscription. If that subscription is new,
// its id therefore follows the marker's.
func (f *backfill) mark(b *store.Batch, name string) {
	unique := fmt.Sprint(markerPrefix(f.master.cfg.Store.TermIndex()), f.master.ids.Add(1))
	b.CreateQueue(store.KindSubscription, unique, &store.Subscription{Name: name, Topic: markerTopic})
}

// unmark deletes the marker of a backfill that has no subscription. If that fails, the next master does it.
func (f *backfill) unmark() {
	var b store.Batch
	b.DeleteQueue(f.marker)
	f.master.cfg.Store.Propose(&b, func(store.Result, error) {})
}

func isMarker(q *store.QueueInfo) bool {
	s := q.Subscription
	return s != nil && s.Client == "" && s.Topic == markerTopic
}

// markedBy returns the subscription that was created with a marker, if there is one.
func (ms *master) markedBy(marker *store.QueueInfo) (store.QueueInfo, bool) {
	q, _ := ms.cfg.Store.Queue(marker.ID + 1)
	return q, q.Subscription != nil && q.Name == marker.Subscription.Name
}

// dropUnfinished deletes the subscriptions whose backfill an earlier master has not finished.
func (ms *master) dropUnfinished() error {
	var b store.Batch
	for _, marker := range ms.cfg.Store.Queues() {
		if !isMarker(&marker) {
			continue
		}
		b.DeleteQueue(marker.ID)
		if q, ok := ms.markedBy(&marker); ok {
			b.DeleteQueue(q.ID)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	_, err := ms.proposeAndWait(ms.ctx, "delete unfinished subscriptions", &b, nil)
	return err
}

// start begins the backfill of a subscription that was just created. The registry's lock is held.
func (f *backfill) start(box *mailbox) {
	ms, reg := f.master, &f.master.registry
	f.box, box.backfilled = box, make(chan struct{})
	reg.backfilling = append(reg.backfilling, box)
	ms.wg.Go(func() {
		defer close(box.backfilled)
		if box.backfillErr = f.run(); box.backfillErr == nil {
			return
		}
		if err := ms.dropDurable(ms.ctx, "subscribe", exit{box: box, reason: ledger.Unsubscribed, actor: f.sub.conn.label}); err != nil && !box.removed.Load() {
			ms.logFailure(err, "Cannot delete a refused durable subscription", "client", box.durable.Client, "subscription", box.durable.Name)
			return // it stays out of the routes, and the client's next request replaces it
		}
		f.unmark()
	})
}

// run stores the copies, and then adds the subscription to the routes.
func (f *backfill) run() error {
	box, reg := f.box, &f.master.registry
	f.from = f.sources()
	if err := f.replayAhead(); err != nil {
		return err
	}
	if err := f.copyBacklogs(); err != nil {
		return err
	}
	p := f.retainedReplay(f.replay)
	defer p.begin()()
	for _, step := range []func() error{f.copyBacklogs, p.run, func() error { return f.catchUp(p) }} {
		if err := step(); err != nil {
			return err
		}
	}

	released, release := context.WithCancel(f.master.ctx)
	defer release()
	limit := time.AfterFunc(backfillHold, release)
	defer limit.Stop()
	reg.beginEpoch(&routeEpoch{holds: []sendHold{{box.durable.Topic, released}}}).senders.Wait()
	if err := f.flush(); err != nil { // the log applies the earlier sends first, even if the batch is empty
		return err
	}
	if err := f.catchUp(p); err != nil {
		return err
	}
	if !limit.Stop() && !f.tolerateGap() {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "messages arrive faster than the broker can copy them to the retroactive subscription %s: subscribe again later", broker.Clip(box.durable.Name))
	}
	if now := f.sub.conn.Principal.Load(); now != nil && now.Closing || now != f.principal && (len(f.from) > 0 || f.sub.mayWantRetained() || f.sub.conn.mayReadDurable(*box.durable) != nil) {
		return broker.Errorf(broker.KindResourceLimit, "subscribe", "the logins or permissions changed while the broker copied messages to the retroactive subscription %s: subscribe again", broker.Clip(box.durable.Name))
	}
	f.last = true
	if err := f.flush(); err != nil {
		return err
	}
	// An earlier send without a log entry may have reached a buffer only now. A further batch could follow
	// newer messages, so its copy stays in memory.
	for _, m := range f.sub.bufferedFor(box) {
		if f.remember(m) {
			box.enqueueVolatile(box.replayed(m), nil, 0)
		}
	}
	reg.endBackfill(box)
	reg.beginEpoch(&routeEpoch{box: box}) // makes the waiting sends route again
	return nil
}

// catchUp copies the messages that were published since its last call. It lists the retained and buffered
// messages before it reads the backlogs, so that those which a backlog has keep their place in it.
func (f *backfill) catchUp(p *retainedReplay) error {
	var later []*message.Message
	p.deliver = func(m *message.Message, _ int64) { later = append(later, m) }
	if err := p.catchUp(func() error { return nil }); err != nil {
		return err
	}
	later = append(later, f.sub.bufferedFor(f.box)...)
	if err := f.copyBacklogs(); err != nil {
		return err
	}
	return f.replayBuffered(later, f.replay)
}

// checkBackfillSpace refuses the replacement of old if the store is nearly full, and the new subscription
// would have earlier messages.
func (s *subscription) checkBackfillSpace(want *store.Subscription, old *mailbox) error {
	ms := s.conn.master
	if !s.mayRecover() || cannotDeclineReplay(want) || !ms.usage.nearlyFull(0) {
		return nil
	}
	box := ms.standIn(message.Topics(want.Topic), want)
	box.selector, box.wildcard = s.selector, true
	plan := &backfill{master: ms, sub: s, box: box, dryRun: true}
	plan.from = slices.DeleteFunc(plan.sources(), func(b *mailbox) bool { return b == old })
	p := plan.retainedReplay(func(m *message.Message, _ int64) { plan.rememberCopy(m) })
	p.onlyEarlier = true
	defer p.begin()()
	if err := cmp.Or(plan.copyBacklogs(), p.run()); len(s.bufferedFor(box))+len(plan.keys) == 0 {
		return err
	}
	return noBackfillSpace(box)
}

// cannotDeclineReplay reports whether s belongs to a bridge or an MQTT session. A refusal would keep all new messages from it.
func cannotDeclineReplay(s *store.Subscription) bool {
	return strings.HasPrefix(s.Name, bridgePrefix) || session.IsSubscription(s.Name)
}

// tolerateGap reports whether the subscription begins even without some earlier messages, and then logs the gap.
func (f *backfill) tolerateGap() bool {
	s := f.box.durable
	if cannotDeclineReplay(s) && f.master.host.ShouldLog("partial backfill") {
		f.master.cfg.Logger.Warn("A retroactive durable subscription may lack earlier messages", "client", s.Client, "subscription", s.Name)
	}
	return cannotDeclineReplay(s)
}

func noBackfillSpace(box *mailbox) error {
	return broker.Errorf(broker.KindResourceLimit, "subscribe", "the earlier messages for the retroactive subscription %s would fill the store to more than 90%%", broker.Clip(box.durable.Name))
}

// replayAhead stores the retained and buffered messages that no backlog has. As in ActiveMQ, they precede
// the backlogs, which are usually newer.
func (f *backfill) replayAhead() error {
	if f.box.wildcard && len(f.from) > 1 {
		f.late = new(lateTopics)
		defer func() { f.late.first = nil }()
	}
	plan := &backfill{master: f.master, sub: f.sub, box: f.box, from: f.from, late: f.late, dryRun: true}
	p := f.retainedReplay(func(m *message.Message, _ int64) {
		if _, later := plan.keys[keyDigest(m)]; !later {
			f.replay(m, 0)
		}
	})
	p.onlyEarlier = true // the backlogs may have later messages that the plan lacks
	defer p.begin()()
	buffered := f.sub.bufferedFor(f.box)
	if err := plan.copyBacklogs(); err != nil || len(plan.keys) == 0 {
		return err
	}
	if err := p.run(); err != nil {
		return err
	}
	return f.replayBuffered(buffered, p.deliver)
}

// retainedReplay returns a replay that has no names if the consumer wants no retained messages.
func (f *backfill) retainedReplay(deliver func(*message.Message, int64)) *retainedReplay {
	p := &retainedReplay{sub: f.sub, fill: f, deliver: deliver}
	if f.sub.wantsRetained() {
		p.names = f.box.subscribedNames()
	}
	return p
}

func (f *backfill) replayBuffered(all []*message.Message, deliver func(*message.Message, int64)) error {
	for _, m := range f.newestThatFit(all) {
		deliver(m, 0)
		if err := f.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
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
					f.remember(m)
				}
			}
			return all[i+1:]
		}
	}
	return all
}

// replay adds a retained or buffered message to the batch, unless the subscription has it. It does not block.
func (f *backfill) replay(m *message.Message, _ int64) {
	if f.remember(m) && (m.Expiration == 0 || m.Expiration > f.master.now()) {
		for _, m = range []*message.Message{f.box.replayed(m), withReached(m), withoutReached(m)} {
			if storedSize(m, 0) <= store.MaxHeader {
				break
			}
		}
		f.add(m, m.AppendHeader(nil))
	}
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

// copyBacklogs continues to copy the backlogs, up to the log entry that is the last one now.
func (f *backfill) copyBacklogs() error {
	end, _, _ := f.master.cfg.Store.Applied()
	if err := f.open(); err != nil {
		return err
	}
	// Subscriptions have the same log index and header for their copies of a message.
	var previous wal.Index
	seen := map[[16]byte]*mailbox{}
	for len(f.cursors) > 0 && f.cursors[0].page[0].Index <= end && !f.box.removed.Load() {
		c := f.cursors[0]
		st := &c.page[0]
		if st.Index != previous {
			clear(seen)
		}
		previous = st.Index
		put(&f.read, sourceLane{c.from, st.Lane}, st.Seq)
		if err := f.copy(c.from, st, seen); err != nil {
			return err
		}
		if err := f.advance(); err != nil {
			return err
		}
	}
	return nil
}

// sources returns the subscriptions that may have messages of the new one's topics.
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
	for _, b := range reg.subs {
		if b != box && (b.wildcard || box.subscribesTo(b.dest.Name)) {
			all = append(all, b)
		}
	}
	return reg.withoutBackfilling(all)
}

// open makes a cursor for each lane that has unread messages.
func (f *backfill) open() error {
	f.cursors = nil
	for _, from := range f.from {
		for lane := store.Lane(0); lane <= topPriority; lane++ {
			page, err := f.master.cfg.Store.Load(from.id, store.Pos{Lane: lane, Seq: f.read[sourceLane{from, lane}]}, 1, 1)
			if err != nil {
				return err
			}
			if len(page) == 0 {
				break
			}
			if page[0].Lane == lane {
				f.cursors = append(f.cursors, &cursor{from: from, depth: from.pending(), page: page})
			} else {
				lane = page[0].Lane - 1
			}
		}
	}
	if f.copied == nil && len(f.from) > 1 {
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
		if c.page, err = f.master.cfg.Store.Load(c.from.id, at, max(backfillMessages/n, 1), max(backfillBytes/n, 1)); err != nil {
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
func (f *backfill) copy(from *mailbox, st *store.Stored, seen map[[16]byte]*mailbox) error {
	box, ms := f.box, f.master
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return err
	}
	key := backfillDigest(st.Header) // equal headers in one source belong to different messages
	if cmp.Or(seen[key], from) != from || m.Expiration != 0 && m.Expiration <= ms.now() || !f.takes(from, m) || !box.matcher(box.selector)(&queue.Entry{Value: m}) {
		return nil
	}
	record, _ := m.Property(broker.PropRetain)
	if replayed, _ := m.Property(propRetained); replayed == true && record == m.Destination.String() || !m.Persistent {
		return nil // a copy from another replay, which could follow the newer retained message
	}
	if f.repeatsRetry(from, m) {
		return nil
	}
	if f.sub.spec.NoLocal && f.sub.conn.sameClient(ms.senderOf(m)) {
		return nil
	}
	if f.dryRun {
		f.rememberCopy(m)
		return f.collectLate(from, st, m)
	}
	m, header := f.flaggedIfDoubtful(from, m, st.Header)
	if found, err := f.loadBody(from, st, m); !found {
		return err
	}
	seen[key] = from
	if f.copied != nil && m.Key() != "" { // different messages without an id may be equal
		digest := contentDigest(m)
		if _, again := f.copied[digest]; again {
			return nil
		}
		if len(f.copied) < backfillDigests {
			f.copied[digest] = struct{}{}
		}
	}
	f.rememberCopy(m)
	if m, header, err = f.recorded(m, header); err != nil {
		return err
	}
	f.add(m, header)
	return f.flushIfFull()
}

// loadBody sets the body of m. A message that was acknowledged in the meantime is not found.
func (f *backfill) loadBody(from *mailbox, st *store.Stored, m *message.Message) (found bool, err error) {
	if st.BodySize > 0 {
		if m.Body, err = from.sharedBody(f.master.ctx, st); errors.Is(err, budget.ErrCanceled) {
			return false, broker.NotServing()
		}
	}
	return err == nil, ignoreMissing(err)
}

// at returns the cursors whose next message is in the log entry of the first one. They form the top of the heap.
func (h cursors) at(index wal.Index) (all []*cursor) {
	for next := []int{0}; len(next) > 0; next = next[1:] {
		if i := next[0]; i < len(h) && h[i].page[0].Index == index {
			all, next = append(all, h[i]), append(next, 2*i+1, 2*i+2)
		}
	}
	return all
}

// holds reports whether the subscription of c has a copy of st. The cursor must be at the log entry of st.
func (f *backfill) holds(c *cursor, st *store.Stored) (_ bool, err error) {
	if c.entry != st.Index {
		c.entry, c.headers = st.Index, map[[16]byte]bool{}
		for page := c.page; len(page) > 0 && page[0].Index == st.Index && err == nil; {
			c.headers[backfillDigest(page[0].Header)] = true
			at := page[0].Pos
			if page = page[1:]; len(page) == 0 {
				page, err = f.master.cfg.Store.Load(c.from.id, at, len(c.headers), backfillBytes)
			}
		}
	}
	return c.headers[backfillDigest(st.Header)], err
}

// repeatsRetry reports whether m and an earlier copy are one message, which an operator has retried for another subscription.
func (f *backfill) repeatsRetry(from *mailbox, m *message.Message) bool {
	first := m.OriginIn(from.destination(m)).Key
	if first == m.Key() && f.retried == nil {
		return false
	}
	digest := backfillDigest([]byte(first))
	if f.retried[digest] || first == m.Key() {
		return f.retried[digest]
	}
	if len(f.retried) < backfillDigests {
		put(&f.retried, digest, true)
	}
	_, has := f.keys[digest]
	return has
}

// flaggedIfDoubtful sets the redelivered flag of a retried message that has lost its origin with its expiration.
// Another source may have the original.
func (f *backfill) flaggedIfDoubtful(from *mailbox, m *message.Message, header []byte) (*message.Message, []byte) {
	if len(f.from) > 1 && strings.HasPrefix(m.Identity, message.CopyPrefix) && m.OriginIn(from.destination(m)).Key == m.Key() {
		flagged := asResent(m)
		if h := flagged.AppendHeader(nil); len(h) <= store.MaxHeader {
			return flagged, h
		}
	}
	return m, header
}

// takes reports whether the subscription has the topic of a message in another one. Without a record, the topic of a
// routed message is a guess from the current rules, so the user must be permitted to read all topics of the source.
func (f *backfill) takes(from *mailbox, m *message.Message) bool {
	sent, _ := m.Destination.Split() // the send has checked the list
	wanted := func(to message.Destination, recorded bool) bool {
		return to.Kind == message.Topic && f.box.subscribesTo(to.Name) &&
			(recorded || slices.Contains(sent, to) && from.subscribesTo(to.Name) || f.sub.conn.mayReadStored(from.dest) == nil)
	}
	return wanted(from.destination(m), false) || // one copy may belong to several topics
		slices.ContainsFunc(from.topicsOf(m), func(name string) bool { return wanted(message.Topics(name), m.Blank&message.ReachedKnown != 0) })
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

// remember records that the subscription has a message, and reports whether that is new.
func (f *backfill) remember(m *message.Message) bool {
	n := len(f.keys)
	put(&f.keys, keyDigest(m), struct{}{})
	return len(f.keys) > n
}

// rememberCopy is remember for a message of a backlog, whose length has no bound.
func (f *backfill) rememberCopy(m *message.Message) {
	if len(f.keys) < backfillDigests {
		f.remember(m)
	}
}

// keyDigest identifies a message and its copies for other topics.
func keyDigest(m *message.Message) [16]byte {
	if m.Key() == "" {
		return backfillDigest(append(withoutReached(m).AppendHeader(nil), m.Body...))
	}
	return backfillDigest([]byte(m.Key()))
}

// contentDigest omits the fields in which a copy from a retroactiveBuffer differs from the stored message.
func contentDigest(m *message.Message) [16]byte {
	c := asResent(withoutReached(m)).WithIdentity(m.Key())
	c.Destination, c.Original = message.Destination{}, message.Destination{}
	body := backfillDigest(m.Body) // the sender may have reused its id
	return backfillDigest(c.AppendHeader(body[:]))
}

func backfillDigest(b []byte) [16]byte {
	sum := sha256.Sum256(b)
	return [16]byte(sum[:])
}

// nearlyFull reports whether storing the additional bytes would leave less than a tenth of the
// capacity. A backfill fails at that point. Otherwise a user who has only the read permission could
// fill the store, and so block all producers, by creating a few retroactive subscriptions.
// nearlyFull measures the store itself, because a backfill logs many batches between two refreshes.
func (u *usage) nearlyFull(bytes int64) bool {
	used := u.master.cfg.Store.Usage().Used + u.master.branches.storedBytes.Load() + bytes
	return u.store.full.Load() || min(u.master.cfg.Limits.Store-used, u.store.disk.Load()-bytes) <= used/9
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
				box.enqueued(copies[i], false, seqs[0], nil, 0)
				box.shard.inbox.post(event{kind: evArrive, box: box, msg: copies[i], lane: box.lane(copies[i]), seq: uint64(seqs[0])})
			}
		}
	})
}
