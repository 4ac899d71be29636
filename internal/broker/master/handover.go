package master

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/storage/store"
)

// A planned transfer has these steps:
//
//  1. [Broker.BeginHandover] stops the deliveries and waits for the acknowledgements.
//  2. The caller disconnects the clients. It calls [Conn.ExpectReconnect] for each connection.
//  3. [Broker.HandOver] writes the volatile state to the log.
//  4. The caller transfers leadership and calls [Broker.Stop].
//  5. [Broker.Start] on the next master imports the state.

const (
	// handoverQuiet ends the wait for acknowledgements if none has arrived for this long.
	handoverQuiet = 200 * time.Millisecond
	// handoverPoll is the time between two checks for outstanding acknowledgements.
	handoverPoll = time.Millisecond
	// handoverRemovals limits awaitRemovals if the handover has no deadline.
	handoverRemovals = 2500 * time.Millisecond
)

// A HandoverReport describes the volatile state of a master in a planned transfer.
type HandoverReport struct {
	Messages      int64 // messages that were only in memory or in the spill, and were passed on
	Bytes         int64 // their size
	Temporary     int   // temporary destinations that were passed on
	Subscriptions int   // non-durable topic subscriptions that were passed on
	Discarded     int64 // messages that were not passed on; see ReasonNotHandedOver
	Excess        int64 // those of them that exceeded the limit, were held by a prepared XA branch, end with a relayed connection, or could not be read or written

	// Unacknowledged names the consumers that were disconnected with unacknowledged messages, and whose
	// clients may reject those messages as duplicates.
	Unacknowledged string
}

// handoverProgress is the progress of a planned transfer.
type handoverProgress struct {
	master *master

	begun  atomic.Bool  // no new client is accepted, and most deliveries have stopped
	sealed atomic.Bool  // the state is being exported, so no request is accepted and nothing is delivered
	passed atomic.Int64 // messages that are in the log for the next master
	growth handoverGrowth

	imported atomic.Int64 // bytes of the messages from the previous master, which no limit of this one may discard

	removals atomic.Int64 // running purges, removals and moves; see beginRemoval
	fenced   atomic.Bool  // no message enters or leaves a mailbox anymore; see master.fence
	changing atomic.Int64 // running calls of unlessFenced

	mu             sync.Mutex
	unacknowledged []string         // see noteUnacknowledged
	atEdges        map[string]int64 // see EdgeBacklogs
	inherited      map[string]int64 // messages from the previous master, by the id of the connection that they end with, or ""
	resumed        []string         // see Inherited
}

// Inherited returns the number of messages that this master has kept from the handover of its predecessor, and the members whose
// edges have resumed connections. The EdgeBacklogs of other members are lost. The results are final when AwaitEdges has returned.
func (b *Broker) Inherited() (messages int64, edges []string) {
	if ms := b.current(); ms != nil {
		ms.handover.mu.Lock()
		defer ms.handover.mu.Unlock()
		for _, n := range ms.handover.inherited {
			messages += n
		}
		edges = slices.Clone(ms.handover.resumed)
	}
	return messages, edges
}

// holds reports whether the handover has stopped the deliveries from a mailbox. A mailbox that
// ends with its connection delivers until the connection closes, because its messages cannot be
// passed on.
func (h *handoverProgress) holds(box *mailbox) bool {
	if !h.begun.Load() {
		return false
	}
	if box.id != 0 || h.sealed.Load() {
		return true
	}
	return slices.ContainsFunc(box.allSources(), func(l *source) bool { return l.sub.outlivesTransfer(box) })
}

// outlivesTransfer reports whether the messages of one of the subscription's mailboxes reach the
// next master.
func (s *subscription) outlivesTransfer(box *mailbox) bool {
	switch {
	case box.id != 0:
		return true
	case box.isTopicSubscriber():
		return s.resumable()
	}
	return s.conn.resumable()
}

// HandoverOptions are the options of BeginHandover.
type HandoverOptions struct {
	// Lossless means that the caller has checked HandoverSize. The messages that have arrived since the
	// check are passed on even if they exceed the limit.
	Lossless bool
	// Size is the number of bytes below which the broker tries to keep the handover; 0: no such goal.
	Size int64
}

// BeginHandover starts a planned transfer. The broker refuses new connections, and stops the
// scheduler and the deliveries. BeginHandover then waits until the clients have acknowledged their
// deliveries and ended their transactions. The wait ends early if the clients make no progress, if
// producers build a backlog, or when ctx ends. The broker does not deliver again: the caller must call
// Stop eventually.
func (b *Broker) BeginHandover(ctx context.Context, o HandoverOptions) {
	ms := b.current()
	if ms == nil {
		return
	}
	if !o.Lossless {
		_ = ms.countArrivals(ctx) // after an error, the handover may only pass on more
	}
	if o.Lossless || ms.handover.volatileBytes() <= ms.handover.limit() {
		ms.handover.expectGrowth(cmp.Or(o.Size, math.MaxInt64))
	}
	ms.stopping.Store(true)
	ms.handover.begun.Store(true)
	if ms.syncShards(ctx) != nil { // a dispatch may be in progress
		return
	}
	poll := time.NewTicker(handoverPoll)
	defer poll.Stop()
	fragile := ms.handover.fragileConns()
	for last, moved := -1, time.Now(); ; {
		n := ms.handover.unsettled(fragile) + len(ms.branches.preparedVolatileAcks())
		if n != last {
			last, moved = n, time.Now()
		}
		var quiet time.Duration
		if n > 0 {
			quiet = handoverQuiet
		}
		for _, c := range fragile {
			if c.endsAtTransfer() { // its browser or transaction may be about to end
				quiet = 2 * handoverQuiet
			}
		}
		if time.Since(moved) >= quiet || ms.handover.growth.tooLarge() {
			return
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// fragileConns returns the fragileOwner of each mailbox that has messages.
func (h *handoverProgress) fragileConns() (all map[*relayConn]*localConn) {
	for _, box := range h.volatileMailboxes() {
		if c, rc := box.fragileOwner(); rc != nil {
			put(&all, rc, c)
		}
	}
	return all
}

// fragileOwner returns the open, relayed connection whose disconnect deletes a mailbox. rc is nil if there is none.
func (b *mailbox) fragileOwner() (c *localConn, rc *relayConn) {
	if b.id == 0 && !b.isTopicSubscriber() {
		c = tempOwner(b)
	} else if sources := b.allSources(); b.id == 0 && len(sources) > 0 && !sources[0].sub.readsAdvisories() {
		c = sources[0].sub.conn
	}
	if c != nil && !c.Info().Resumes {
		rc, _ = c.Outlet.(*relayConn)
	}
	return c, rc
}

// EdgeBacklogs returns, for each member, how many of the messages that HandOver has passed on are lost unless
// its edge resumes at the next master. That requires the member to have the whole log.
func (b *Broker) EdgeBacklogs() map[string]int64 {
	ms := b.current()
	if ms == nil {
		return nil
	}
	ms.handover.mu.Lock()
	defer ms.handover.mu.Unlock()
	return maps.Clone(ms.handover.atEdges)
}

// unsettled returns the number of deliveries to direct, fragile and XA clients that the next master would repeat.
// It includes the deliveries that open transactions have acknowledged.
func (h *handoverProgress) unsettled(fragile map[*relayConn]*localConn) (n int) {
	for _, c := range h.master.conns.list() {
		if rc, ok := c.Outlet.(*relayConn); c.relayed() && !(ok && (fragile[rc] != nil || rc.usesXA())) { // a later prepare could hold a non-persistent message
			continue
		}
		for _, s := range c.subscriptions() {
			if s.browser != nil || !slices.ContainsFunc(s.currentSources(), func(l *source) bool { return s.outlivesTransfer(l.box) }) {
				continue
			}
			n += s.unsettled()
		}
	}
	return n
}

// maxNamedConsumers limits the names in HandoverReport.Unacknowledged.
const maxNamedConsumers = 20

// noteUnacknowledged warns of a consumer that is disconnected for a planned reason with
// unacknowledged messages, if its client resumes. Such a client may reject them as duplicates.
func (s *subscription) noteUnacknowledged() {
	c, h, n := s.conn, &s.conn.master.handover, s.unsettled()
	if n == 0 || !c.returns() || !s.spec.OutlivesDisconnect(s.conn.Info()) {
		return
	}
	name := fmt.Sprintf("%s of client %s on %s (%d)", broker.Clip(s.ID()), broker.Clip(c.name()), broker.Clip(s.spec.Destination.String()), n)
	if h.begun.Load() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.unacknowledged = append(h.unacknowledged, name)
	} else if c.master.host.ShouldLog("unacknowledged") {
		c.master.cfg.Logger.Warn("A consumer was disconnected with unacknowledged messages: those that it has seen can become dead letters, or be discarded", "consumer", name)
	}
}

func (h *handoverProgress) unacknowledgedConsumers() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	names := slices.Sorted(slices.Values(h.unacknowledged))
	if more := len(names) - maxNamedConsumers; more > 0 {
		names = append(names[:maxNamedConsumers], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// HandOver writes the volatile state to the log, from which the next master imports it. The state
// consists of the messages that are only in memory or in the spill, up to Limits.Handover, and of
// the temporary destinations and non-durable subscriptions whose clients can resume them.
//
// Call HandOver after BeginHandover, when the direct clients are disconnected. The broker then
// accepts no more requests. After an error, the report counts all messages as discarded.
func (b *Broker) HandOver(ctx context.Context) (HandoverReport, error) {
	ms := b.current()
	if ms == nil {
		return HandoverReport{}, &broker.Error{Kind: broker.KindNotMaster, Op: handoverOp, Detail: "this node is not the master"}
	}
	ms.stopping.Store(true)
	ms.handover.begun.Store(true)
	b.freezeEdges(ctx)
	ms.handover.awaitClosing(ctx)
	wills := ms.wills.handOver(ctx)
	ms.handover.sealed.Store(true)
	ms.handover.awaitRemovals(ctx)
	report, err := ms.handover.export(ctx, wills)
	if err != nil {
		report = HandoverReport{Discarded: b.VolatileMessages()}
		report.Excess = report.Discarded
	} else {
		ms.retained.logVolatileNotes(ctx)
	}
	ms.handover.passed.Store(report.Messages)
	report.Discarded += int64(ms.totals.Balance(0).Count(ledger.NotHandedOver))
	report.Unacknowledged = ms.handover.unacknowledgedConsumers()
	return report, err
}

// awaitClosing waits until the connections that are being closed have detached their objects.
func (h *handoverProgress) awaitClosing(ctx context.Context) {
	for _, c := range h.master.conns.list() {
		c.mu.Lock()
		closing := c.mu.closed
		c.mu.Unlock()
		if closing {
			select {
			case <-c.done:
			case <-ctx.Done():
			}
		}
	}
}

// VolatileMessages returns the number of messages that Stop would discard, because they are only in
// memory or in the spill. Advisory messages are not counted.
func (b *Broker) VolatileMessages() int64 {
	ms := b.current()
	if ms == nil {
		return 0
	}
	messages, _ := ms.handover.countVolatile()
	return messages
}

// HandoverSize returns the size of the messages that VolatileMessages counts. complete is false if a
// planned transfer would now discard messages.
func (b *Broker) HandoverSize() (size int64, complete bool) { return b.WatchHandover()() }

// WatchHandover returns a HandoverSize that tells a backlog from messages in flight, which a busy broker
// always has. A mailbox or prepared branch counts only until it is done with the messages of the first call.
func (b *Broker) WatchHandover() func() (size int64, complete bool) {
	var waiting map[any]backlogMark
	return func() (size int64, complete bool) {
		ms := b.current()
		if ms == nil || ms.countArrivals(ms.ctx) != nil {
			return 0, true
		}
		still := map[any]backlogMark{}
		note := func(holder any, box *mailbox) {
			mark, marked := waiting[holder]
			if waiting == nil && box != nil {
				mark = box.markBacklog()
			}
			if waiting == nil || marked && (box == nil || !box.hasPassed(mark)) {
				still[holder] = mark
			}
		}
		for e := range ms.branches.preparedVolatileAcks() {
			note(e, nil)
		}
		for _, box := range ms.handover.volatileMailboxes() {
			size += box.stats.volatileBytes.Load()
			if ms.losesBacklog(box, (*localConn).mayEndAtTransfer) {
				note(box, box)
			}
		}
		waiting = still
		return size, len(waiting) == 0 && size <= ms.handover.limit()
	}
}

// countArrivals waits until the shards have counted the confirmed messages.
func (ms *master) countArrivals(ctx context.Context) error {
	for _, s := range ms.shards {
		if err := s.runAndWait(ctx, func() {}); err != nil {
			return err
		}
	}
	return nil
}

// losesBacklog reports whether a mailbox has undelivered messages, and a client that cannot resume it or that ends.
func (ms *master) losesBacklog(box *mailbox, ends func(*localConn) bool) bool {
	if box.id != 0 {
		return false
	}
	waiting := box.undeliveredVolatile()
	for _, l := range box.allSources() {
		if box.isTopicSubscriber() && l.sub.resumable() && !ends(l.sub.conn) {
			return false
		}
	}
	var owner *localConn
	if sources := box.allSources(); !box.isTopicSubscriber() {
		if owner = tempOwner(box); owner.resumable() && !ends(owner) {
			return false
		}
	} else if len(sources) > 0 {
		owner = sources[0].sub.conn
	}
	ms.registry.mu.RLock()
	defer ms.registry.mu.RUnlock()
	if waiting <= 0 || owner == nil {
		return false
	}
	d := ms.detached.holder(owner)
	return d == nil || d.parked[box.dest] == box
}

// endsAtTransfer reports whether an edge will dismiss the connection, and its client would not return to its objects.
// See edgeConn.dismissIfIncomplete. STOMP also disconnects after a transaction that edgeConn.repeatState has failed.
func (c *localConn) endsAtTransfer() bool {
	return c.relayed() && !c.Info().Resumes && (c.acksOutliveConsumer() ||
		slices.ContainsFunc(c.subscriptions(), func(s *subscription) bool { return s.spec.Browser }) ||
		slices.ContainsFunc(c.transactions(), func(t *transaction) bool { return t.xid != nil && !t.hasEnded() }))
}

// mayEndAtTransfer adds to endsAtTransfer that a prepared branch may hold the connection's messages.
func (c *localConn) mayEndAtTransfer() bool {
	rc, relayed := c.Outlet.(*relayConn)
	return c.endsAtTransfer() || relayed && !c.Info().Resumes && rc.usesXA()
}

// acksOutliveConsumer reports whether an open transaction holds a message of a consumer that has closed.
func (c *localConn) acksOutliveConsumer() bool {
	for _, t := range c.transactions() {
		for l := range t.sources() {
			if !l.box.isTopicSubscriber() && l.sub.isClosed() {
				return true
			}
		}
	}
	return false
}

// countVolatile returns the number of messages that are not in the store, and the number of
// mailboxes that have such messages.
func (h *handoverProgress) countVolatile() (messages, mailboxes int64) {
	for _, box := range h.volatileMailboxes() {
		messages += box.stats.volatile.Load()
		mailboxes++
	}
	return messages, mailboxes
}

func (h *handoverProgress) volatileMailboxes() []*mailbox {
	boxes := h.master.registry.boxes()
	for _, c := range h.master.conns.list() {
		for _, s := range c.subscriptions() {
			if box := s.topicMailbox(); box != nil && !s.readsAdvisories() {
				boxes = append(boxes, box)
			}
		}
	}
	return slices.DeleteFunc(append(boxes, h.master.detached.mailboxes()...), func(box *mailbox) bool { return box.stats.volatile.Load() <= 0 })
}

// syncLog waits until the log has applied all earlier proposals.
func (ms *master) syncLog(ctx context.Context) error {
	return ms.proposeBatch(new(store.Batch)).wait(ctx)
}

// syncShards waits until each shard has handled its earlier events, and has received the pages that
// it had requested.
func (ms *master) syncShards(ctx context.Context) error {
	for _, s := range ms.shards {
		if _, err := s.readPage(ctx, request{box: &mailbox{shard: s}, query: new(queue.Query)}); err != nil {
			return err
		}
	}
	return nil
}

// A pendingStep receives the outcome of one asynchronous step of a handover.
type pendingStep chan error

func (p pendingStep) wait(ctx context.Context) error {
	select {
	case err := <-p:
		return err
	case <-ctx.Done():
		return &broker.Error{Kind: broker.KindUnknown, Op: handoverOp, Err: ctx.Err()}
	}
}

// proposeBatch proposes a batch without waiting for its outcome.
func (ms *master) proposeBatch(b *store.Batch) pendingStep {
	p := make(pendingStep, 1)
	ms.cfg.Store.Propose(b, func(_ store.Result, err error) { p <- storeError(handoverOp, err) })
	return p
}

// runAndWait calls f on the shard's goroutine and waits for it.
func (s *shard) runAndWait(ctx context.Context, f func()) error {
	p := make(pendingStep, 1)
	s.inbox.post(event{kind: evFunc, call: func() {
		f()
		p <- nil
	}})
	return s.await(ctx, p)
}

// await waits for a step of the shard, which never completes after the end of the term.
func (s *shard) await(ctx context.Context, p pendingStep) error {
	select {
	case err := <-p:
		return err
	case <-ctx.Done():
		return p.wait(ctx)
	case <-s.master.ctx.Done():
		return broker.NotServing()
	}
}

// readPage passes a request to the loader after the shard's earlier events, and waits for the page.
func (s *shard) readPage(ctx context.Context, q request) (*page, error) {
	var result *page
	done := make(pendingStep, 1)
	q.then = func(p *page) {
		result = p
		done <- p.err
	}
	s.inbox.post(event{kind: evFunc, call: func() { s.loader.inbox.post(q) }})
	if err := s.await(ctx, done); err != nil {
		return nil, err
	}
	return result, nil
}

// A purge, removal or move must not overlap the export. The next master would import messages that
// the operation has removed, and would miss those that are on their way to another queue.

// beginRemoval registers an operation that takes messages out of a queue. Unless it returns an
// error, the caller must call endRemoval.
func (h *handoverProgress) beginRemoval(op string) error {
	h.removals.Add(1) // first, so that HandOver cannot miss an operation that is allowed
	if h.sealed.Load() {
		h.endRemoval()
		return transferError(op)
	}
	return nil
}

func (h *handoverProgress) endRemoval() { h.removals.Add(-1) }

// awaitRemovals waits until the running operations have finished their current steps, and until no
// non-persistent message is being dead-lettered. Flow control may block a move, so the wait uses at most
// a quarter of the time that ctx has left.
func (h *handoverProgress) awaitRemovals(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.master.ctx, cancel)()
	if h.master.syncLog(ctx) != nil || h.master.syncShards(ctx) != nil { // a send in flight can start a resend
		return
	}
	limit := timing.Timeout(handoverRemovals)
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 4
	}
	defer time.AfterFunc(limit, cancel).Stop()
	for h.removals.Load() > 0 || h.movesVolatile(ctx) {
		select {
		case <-time.After(handoverPoll):
		case <-ctx.Done():
			return
		}
	}
}

// movesVolatile reports whether a mailbox with non-persistent messages has pending moves.
func (h *handoverProgress) movesVolatile(ctx context.Context) bool {
	var moving atomic.Bool
	for _, s := range h.master.shards {
		if s.runAndWait(ctx, func() {
			for box := range s.boxes {
				if box.stats.volatile.Load() > 0 {
					s.releaseHeld(box)
					if s.perform(box); box.pendingMoves > 0 {
						s.mark(box) // the dispatch proposes the moves
						moving.Store(true)
					}
				}
			}
		}) != nil {
			return false
		}
	}
	return moving.Load()
}

// fence refuses all further changes of messages, and waits until the earlier ones are submitted. A later
// change could leave a confirmed message in the memory of this master, after the export has read it.
func (h *handoverProgress) fence(ctx context.Context) error {
	h.fenced.Store(true)
	for h.changing.Load() > 0 {
		if err := timing.Sleep(ctx, handoverPoll); err != nil {
			return err
		}
	}
	return nil
}

// unlessFenced calls submit and reports true, unless the export has begun.
func (h *handoverProgress) unlessFenced(submit func()) bool {
	h.changing.Add(1) // first, so that fence cannot miss a call that is allowed
	defer h.changing.Add(-1)
	open := !h.fenced.Load()
	if open {
		submit()
	}
	return open
}

// propose is Store.Propose for a batch that may add or remove messages.
func (ms *master) propose(b *store.Batch, done func(store.Result, error)) {
	if !ms.handover.unlessFenced(func() { ms.cfg.Store.Propose(b, done) }) {
		done(store.Result{}, store.ErrRefused)
	}
}

// transferError returns the error for a request that a sealed master refuses.
func transferError(op string) error {
	return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "leadership is being transferred"}
}
