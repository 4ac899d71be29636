package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A resumingConn is a connection of an edge while a new master restores it.
type resumingConn struct {
	*relaywire.SavedConn
	rc  *relayConn
	err error // why the connection cannot be resumed
}

// A resumingSub is a subscription of a resumingConn.
type resumingSub struct {
	*relaywire.SavedSub
	owner  *resumingConn
	sub    *subscription // nil until it is restored
	claims []adoption

	assigned map[*source]bool // the sources whose assignments are restored
}

func (s *resumingSub) weak() bool { return s.Weak || s.owner.Weak }

// restoreEdges creates the connections, temporary destinations and subscriptions of the edges, and adopts
// their unacknowledged deliveries. The gate is closed. A connection that cannot be restored
// completely is closed.
func (ms *master) restoreEdges(edges []*relay) error {
	var conns []*resumingConn
	var subs []*resumingSub
	for _, rl := range edges {
		for i := range rl.saved {
			c := &resumingConn{SavedConn: &rl.saved[i]}
			rl.mu.Lock()
			c.rc = rl.newConn(c.Number)
			rl.mu.Unlock()
			conns = append(conns, c)
			for j := range c.Subs {
				subs = append(subs, &resumingSub{SavedSub: &c.Subs[j], owner: c})
			}
		}
		if len(rl.saved) > 0 {
			ms.handover.mu.Lock()
			ms.handover.resumed = append(ms.handover.resumed, rl.node)
			ms.handover.mu.Unlock()
		}
		rl.saved = nil
	}
	slices.SortStableFunc(conns, func(a, b *resumingConn) int { return compareBools(a.Weak, b.Weak) })
	slices.SortStableFunc(subs, func(a, b *resumingSub) int {
		return cmp.Or(compareBools(a.weak(), b.weak()), cmp.Compare(a.Rank, b.Rank))
	})
	owners := map[[3]string]*resumingConn{}
	for _, c := range conns {
		if c.err = c.checkUnique(owners); c.err == nil {
			c.err = c.restore()
		}
	}
	lastRank := uint64(0)
	var restored []*subscription
	for _, s := range subs {
		if lastRank = max(lastRank, s.Rank); s.owner.err == nil {
			s.owner.err = s.restore()
		}
		if s.sub != nil {
			restored = append(restored, s.sub)
		}
	}
	ms.wg.Go(func() { ms.advisor.replayAfterResume(restored) })
	ms.relays.rank.Store(lastRank)
	restoreAssignments(subs)
	if err := ms.adoptClaims(subs); err != nil {
		return err
	}
	for _, c := range conns {
		if c.err != nil && c.rc.rl.termEnds(c.err) {
			return c.err
		}
		c.restoreWill()
		c.closeIfFailed()
		if c.err != nil && !c.Login.Resumes {
			ms.handover.mu.Lock()
			delete(ms.handover.inherited, c.Login.ID)
			ms.handover.mu.Unlock()
		}
	}
	return nil
}

func compareBools(a, b bool) int {
	return cmp.Compare(relaywire.FlagIf(a, uint64(1)), relaywire.FlagIf(b, uint64(1)))
}

// checkUnique returns an error if an earlier connection has the same ID or client id. One of the two
// has missed that the previous master closed it. Unless that is known to be c, both are closed.
func (c *resumingConn) checkUnique(owners map[[3]string]*resumingConn) (err error) {
	var bridgeUser string // as in clientKey
	if c.Login.Via != "" {
		bridgeUser = c.Login.Record
	}
	for _, key := range [][3]string{{"connection id", c.Login.ID}, {"client id", c.Login.ClientID, bridgeUser}} {
		switch other := owners[key]; {
		case key[1] == "":
		case other == nil:
			owners[key] = c
		default:
			if err = broker.Errorf(broker.KindInvalidClientID, "resume", "two connections have the %s %s", key[0], broker.Clip(key[1])); !c.Weak {
				other.err = cmp.Or(other.err, err)
			}
		}
	}
	return err
}

func (c *resumingConn) restore() error {
	if err := c.rc.open(c.Login, false); err != nil {
		return err
	}
	conn := c.rc.conn.Load()
	conn.departing.Store(c.Departing)
	conn.lastID.Store(c.LastDelivery)
	conn.lastSub.Store(c.LastSub)
	conn.room.Fill(c.Unwritten)
	for _, d := range c.Temps {
		if _, err := conn.createTemp(relaywire.TempRequest{Kind: d.Kind, Name: d.Name}); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(c.Temps, func(d message.Destination) bool { return conn.master.registry.lostBacklog(d, c.Uninformed) }) {
		c.rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeTempLost, Conn: c.Number})
	}
	for id, to := range c.Producers {
		conn.AddProducer(id, to)
	}
	return nil
}

func (s *resumingSub) restore() error {
	rc := s.owner.rc
	claims, err := relaywire.DecodeClaims(s.Claims)
	if err != nil {
		return err
	}
	spec := s.Spec.Spec
	if n := s.Spec.InitialPrefetch; n != nil {
		spec.Prefetch, spec.Pull = *n, *n == 0
	}
	spec.Retroactive, spec.Backfill, spec.Resumed = false, false, true
	rc.mu.Lock()
	line := rc.line(s.Line)
	rc.mu.Unlock()
	if line.conn.lostSource(&spec) {
		if s.weak() {
			return nil // a repeated request closes the consumer, and its messages no longer exist
		}
		if spec.IsDurable() {
			return broker.Errorf(broker.KindNotFound, "resume", "the durable subscription %s was deleted or replaced", broker.Clip(spec.DurableName))
		}
	}
	line.conn.resumesClosing = s.Weak && s.Spec.Pull // its successor may have the durable subscription already
	_, err = rc.subscribe(line, s.Number, spec)
	if line.conn.resumesClosing = false; err != nil {
		return err
	}
	rs := rc.subs[s.Number]
	rs.sub.SetPrefetch(s.Spec.Prefetch) // the closed gate has kept the initial credit unused
	if s.sub = rs.sub; s.Suspended > 0 {
		s.sub.room.Fill(s.Suspended)
		rs.suspend(s.Suspended)
	}
	if s.NoLocal != nil {
		s.sub.SetNoLocal(*s.NoLocal)
	}
	if l := s.sub.liveSource(); l != nil && (!s.sub.carriedOver || s.owner.Uninformed) {
		l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: l.box.expectCredit})
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeBacklogLost, Conn: rc.number, Sub: s.Number})
	}
	s.claims = make([]adoption, len(claims))
	for i, c := range claims {
		s.claims[i] = adoption{Claim: c, by: s}
	}
	return nil
}

// lostSource reports whether the durable subscription or all queues of a consumer were deleted or
// replaced. Subscribe would undo that change, which may be newer than the edge's state.
func (c *localConn) lostSource(spec *broker.Spec) bool {
	all, err := spec.Destination.Split()
	if err != nil {
		return false // Subscribe reports the error
	}
	var want store.Subscription
	if spec.IsDurable() {
		if want, err = c.durableFor(spec, all); err != nil {
			return false
		}
	}
	reg, virtual := &c.master.registry, c.virtualTopics()
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if spec.IsDurable() {
		box := reg.subs[subscriber{want.Client, want.Name}]
		return box == nil || *box.durable != want
	}
	return !slices.ContainsFunc(all, func(d message.Destination) bool {
		if d.Kind.IsTemp() {
			return reg.temps[d] != nil
		}
		return d.Kind != message.Queue || virtual.watches(d) || reg.queues[d.Name] != nil
	})
}

// liveSource returns the source of a non-durable topic subscription, or nil.
func (s *subscription) liveSource() *source {
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return s.live
}

// closeIfFailed closes a connection that could not be resumed, at both ends.
func (c *resumingConn) closeIfFailed() {
	if c.err == nil {
		return
	}
	rc := c.rc
	if conn := rc.conn.Load(); conn != nil {
		conn.ExpectReconnect() // it may have taken over detached objects
		conn.Close()
	}
	rc.forget()
	rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeNotResumed, Conn: rc.number, Err: relaywire.ToError(c.err)})
}

// restoreWill registers the will of a connection whose other state is restored. A connection that
// cannot be resumed thus closes without a will.
func (c *resumingConn) restoreWill() {
	var w *broker.Will
	if c.err == nil {
		w, c.err = relaywire.FromWill(c.Will)
	}
	if c.err != nil || w == nil {
		return
	}
	conn := c.rc.conn.Load()
	ws := &conn.master.wills
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !conn.will.closed {
		ws.add(conn.Info().ClientID, conn, conn.Principal.Load(), *w)
	}
}

const (
	// gatePoll is the time between two checks of which edges are still expected.
	gatePoll = 5 * time.Millisecond
)

// An edgeGate holds a new master back until the edges have resumed their connections. While the
// gate is closed, the master dispatches nothing and executes no request.
type edgeGate struct {
	open    atomic.Bool
	opened  chan struct{} // closed when open is set
	since   time.Time     // when it was set
	arrival chan struct{} // signals that an edge was added to waiting

	mu      sync.Mutex
	sealed  bool // the list of resuming edges is final
	waiting []*relay
}

func (g *edgeGate) init(gated bool) {
	g.opened, g.arrival = make(chan struct{}), make(chan struct{}, 1)
	if !gated {
		g.sealed, g.since = true, time.Now()
		g.open.Store(true)
		close(g.opened)
	}
}

// join adds an edge to those that resume. It reports false if the edge is too late.
func (g *edgeGate) join(rl *relay) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sealed {
		return false
	}
	g.waiting = append(g.waiting, rl)
	select {
	case g.arrival <- struct{}{}:
	default:
	}
	return true
}

// missing returns the nodes whose edges have not joined.
func (g *edgeGate) missing(nodes []string) []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return slices.ContainsFunc(g.waiting, func(rl *relay) bool { return rl.node == node })
	})
}

// seal returns the edges that have joined, and refuses all later ones.
func (g *edgeGate) seal() []*relay {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := g.waiting
	g.sealed, g.waiting = true, nil
	return all
}

// openFor returns the time for which clients have been able to return to this master.
func (g *edgeGate) openFor(now time.Time) time.Duration {
	if !g.open.Load() {
		return 0
	}
	return now.Sub(g.since)
}

// await waits until the gate is open. It reports false if ctx ends first.
func (g *edgeGate) await(ctx context.Context) bool {
	if g.open.Load() {
		return true
	}
	select {
	case <-g.opened:
		return true
	case <-ctx.Done():
		return false
	}
}

// AwaitEdges opens the gate of a broker with Config.Gated. It first waits for the edges of the nodes
// that expected returns, for at most two seconds, and restores their connections. An edge that
// arrives later must close its clients. After an error, the caller must stop the broker.
func (b *Broker) AwaitEdges(ctx context.Context, expected func() []string) error {
	ms := b.current()
	switch {
	case ms == nil:
		return broker.NotServing()
	case ms.edgeGate.open.Load():
		return nil
	}
	if err := ms.collectEdges(ctx, expected); err != nil {
		return err
	}
	edges := ms.edgeGate.seal()
	if err := ms.restoreWithNotes("resume", func() error { return ms.restoreEdges(edges) }); err != nil {
		return err
	}
	var batch store.Batch
	for _, rl := range edges {
		batch.Tag(store.Tag{Owner: relaywire.TagAdmitted, Number: rl.session})
	}
	batch.Tag(store.Tag{Owner: relaywire.TagOpened, Number: ms.cfg.MasterID})
	if _, err := ms.proposeAndWait(ctx, "admit the edges", &batch, nil); err != nil {
		return err
	}
	for _, rl := range edges {
		rl.out.Add(relaywire.FrameAdmitted, nil, nil)
	}
	ms.edgeGate.since = time.Now()
	ms.edgeGate.open.Store(true)
	close(ms.edgeGate.opened)
	for _, s := range ms.shards {
		s.inbox.post(event{kind: evFunc, call: func() {}}) // a dispatch follows each event
	}
	return nil
}

// collectEdges waits until the expected edges have joined, or until gateTimeout has passed.
func (ms *master) collectEdges(ctx context.Context, expected func() []string) error {
	timeout, poll := time.NewTimer(timing.Timeout(relaywire.GateTimeout)), time.NewTicker(gatePoll)
	defer timeout.Stop()
	defer poll.Stop()
	for {
		missing := ms.edgeGate.missing(expected())
		if len(missing) == 0 {
			return nil
		}
		select {
		case <-ms.edgeGate.arrival:
		case <-poll.C:
		case <-timeout.C:
			ms.cfg.Logger.Warn("Serving without the client connections of nodes that did not resume them in time", "nodes", missing, "waited", relaywire.GateTimeout)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-ms.ctx.Done():
			return errors.Join(broker.NotServing(), ms.ctx.Err())
		}
	}
}

// An adoption is a claim while a new master processes it.
type adoption struct {
	relaywire.Claim
	by       *resumingSub
	source   *source
	stored   *queue.Entry // the message, if it is in the store
	purged   bool         // stored is in the bin
	delivery *delivery    // nil if the message is not adopted
	priority uint8        // of the adopted message
	err      error        // the message is not adopted, but may still exist
}

func (a *adoption) weak() bool { return a.returned() || a.by.weak() }

// adoptClaims gives each subscription its unacknowledged deliveries back, with their old IDs, and
// reports to the edges which messages no longer exist.
func (ms *master) adoptClaims(subs []*resumingSub) error {
	byShard := map[*shard]map[*mailbox][]*adoption{}
	for _, s := range subs {
		if s.owner.err != nil || s.sub == nil {
			continue
		}
		s.findSources()
		for i := range s.claims {
			if a := &s.claims[i]; a.source != nil {
				box := a.source.box
				if byShard[box.shard] == nil {
					byShard[box.shard] = map[*mailbox][]*adoption{}
				}
				byShard[box.shard][box] = append(byShard[box.shard][box], a)
			}
		}
	}
	for _, boxes := range byShard {
		for box, list := range boxes {
			boxes[box] = withoutConflicts(list)
		}
	}
	var adopting sync.WaitGroup
	errs := make(chan error, len(byShard))
	for s, boxes := range byShard {
		adopting.Go(func() { errs <- s.adopt(boxes) })
	}
	adopting.Wait()
	for range byShard {
		if err := <-errs; err != nil {
			return err
		}
	}
	for _, s := range subs {
		if s.sub != nil {
			s.finishClaims()
		}
	}
	return nil
}

// findSources sets the source of each claim whose mailbox the subscription still consumes from.
func (s *resumingSub) findSources() {
	stored, temps := map[uint64]*source{}, map[message.Destination]*source{}
	for _, l := range s.sub.currentSources() {
		if l.box.id != 0 {
			stored[uint64(l.box.id)] = l
		} else if !l.box.isTopicSubscriber() {
			temps[l.box.dest] = l
		}
	}
	live := s.sub.liveSource()
	for i := range s.claims {
		switch a := &s.claims[i]; {
		case a.Queue != 0:
			if a.source = stored[a.Queue]; a.source == nil {
				a.err = s.sub.conn.master.checkQueueIsGone(store.QueueID(a.Queue))
			}
		case a.Dest.Kind.IsTopic():
			a.source = live
		default:
			a.source = temps[a.Dest]
		}
	}
}

// checkQueueIsGone returns an error if a claimed queue exists, although this master's rules deny it to the consumer.
func (ms *master) checkQueueIsGone(id store.QueueID) error {
	if q, ok := ms.cfg.Store.Queue(id); ok && q.Kind == store.KindQueue && q.Binned == nil {
		return broker.Errorf(broker.KindInUse, "resume", "the consumer holds messages of the queue %s, which it no longer reads", broker.Clip(q.Name))
	}
	return nil
}

// withoutConflicts sorts the claims of one mailbox by place, and keeps one claim for each message.
// If the claims do not show which delivery is the later one, both connections close, because the loser's settlement would have no effect.
func withoutConflicts(list []*adoption) []*adoption {
	slices.SortFunc(list, func(a, b *adoption) int {
		return cmp.Or(a.Place.Compare(b.Place), cmp.Compare(a.Identity, b.Identity), compareClaims(a, b), cmp.Compare(b.ID, a.ID))
	})
	kept := list[:0]
	for _, a := range list {
		if len(kept) == 0 || kept[len(kept)-1].Place != a.Place || kept[len(kept)-1].Identity != a.Identity {
			kept = append(kept, a)
		} else if !a.yieldsTo(kept[len(kept)-1]) && !a.Has(relaywire.DeliveryVolatile) {
			err := broker.Errorf(broker.KindInUse, "resume", "two consumers of %s hold the same message", a.source.box.dest)
			a.by.owner.err, kept[len(kept)-1].by.owner.err = err, err
		}
	}
	return kept
}

// returned reports whether an unanswered request may have returned the delivery itself. A claim that is only weak may instead
// have been acknowledged before its consumer closed.
func (a *adoption) returned() bool { return a.Has(relaywire.DeliveryWeak) }

// compareClaims puts the claim first that is probably the later delivery of a message.
func compareClaims(a, b *adoption) int {
	return cmp.Or(compareBools(a.weak(), b.weak()), compareBools(a.returned(), b.returned()), cmp.Compare(b.Count, a.Count))
}

// yieldsTo reports whether a may be dropped in favour of a claim that compareClaims puts first.
func (a *adoption) yieldsTo(first *adoption) bool {
	if a.by.owner == first.by.owner {
		return a.weak()
	}
	// A redelivery delay can lower the count, so a lower one proves nothing.
	return a.returned() && compareClaims(first, a) != 0 && first.Count >= a.Count
}

// adopt reads the claimed messages of the shard's mailboxes, and enters them as delivered.
func (s *shard) adopt(boxes map[*mailbox][]*adoption) error {
	covered, bin := map[*mailbox]queue.Place{}, sync.OnceValue(s.master.cfg.Store.InBin)
	for box, list := range boxes {
		last, err := s.readClaimed(box, list)
		if err == nil {
			err = s.readPurged(box, list, bin)
		}
		for _, a := range list {
			if a.stored == nil && !a.Has(relaywire.DeliveryVolatile) {
				a.err = storeError("resume", err)
			}
		}
		covered[box] = last
	}
	adopted := make(chan struct{})
	s.inbox.post(event{kind: evFunc, call: func() {
		now := s.now()
		for box, list := range boxes {
			box.open().SkipAdopted(covered[box])
			for _, a := range list {
				s.adoptOne(box, a, now)
			}
			s.mark(box)
		}
		close(adopted)
	}})
	select {
	case <-adopted:
		return nil
	case <-s.master.ctx.Done():
		return broker.NotServing()
	}
}

// readClaimed reads the headers of the claimed messages that are in the store. It returns the place
// up to which every stored message of the mailbox is claimed.
func (s *shard) readClaimed(box *mailbox, list []*adoption) (covered queue.Place, err error) {
	list = slices.DeleteFunc(slices.Clone(list), func(a *adoption) bool { return a.Has(relaywire.DeliveryVolatile) })
	w, n, contiguous := box.walk(), 1, true
	for len(list) > 0 {
		page, err := w.page(n, scanBytes)
		if err != nil || len(page) == 0 {
			return covered, err
		}
		hits := 0
		for i := range page {
			st := &page[i]
			for len(list) > 0 && storePos(list[0].Place).Less(st.Pos) {
				list = list[1:] // the message has left the queue
			}
			// A higher count than that of a returned claim shows that the request has taken effect, unless the client has reported a failure.
			if len(list) == 0 || storePos(list[0].Place) != st.Pos || st.Locked || list[0].returned() && !list[0].Has(relaywire.DeliveryCounted) && st.Count > list[0].Count {
				contiguous = false
				continue
			}
			if list[0].stored, err = s.loader.claimedEntry(box, st); err != nil {
				return covered, err
			}
			if contiguous {
				covered = list[0].Place
			}
			list, hits = list[1:], hits+1
		}
		n = min(4*hits+1, scanBatch)
		if !contiguous && len(list) > 0 && w.after.Less(posBefore(list[0].Place)) {
			w.seek(posBefore(list[0].Place))
		}
	}
	return covered, nil
}

// readPurged reads the claimed messages that a purge has moved to the bin. Their acknowledgements remove
// them there.
func (s *shard) readPurged(box *mailbox, list []*adoption, bin func() []store.QueueInfo) error {
	list = slices.DeleteFunc(slices.Clone(list), func(a *adoption) bool { return a.stored != nil || a.returned() || a.Has(relaywire.DeliveryVolatile) })
	if len(list) == 0 {
		return nil
	}
	for _, q := range bin() {
		if q.Binned.Queue != box.id || q.Binned.How != store.HowPurged {
			continue
		}
		for _, a := range list {
			st, err := walkQueue(s.master.cfg.Store, q.ID).at(storePos(a.Place))
			if st != nil && !st.Locked {
				a.purged = true
				a.stored, err = s.loader.claimedEntry(box, st)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// adoptOne enters one message as delivered. The shard calls it.
func (s *shard) adoptOne(box *mailbox, a *adoption, now int64) {
	if a.stored == nil && !a.Has(relaywire.DeliveryVolatile) {
		return
	}
	l := a.source
	if a.Has(relaywire.DeliveryVolatile) && !a.namesMessageIn(box.open()) {
		return
	}
	// An earlier master may have given the message to another consumer. The claim is not weak if the
	// edge has missed that the master closed the consumer.
	if (a.weak() || a.stored != nil) && !a.Has(relaywire.DeliveryRedelivered) {
		a.Flags |= relaywire.DeliveryRedelivered | relaywire.DeliveryInherited
	}
	if a.purged && a.Place.Seq > box.intake.purged.Load() { // its acknowledgement frees no space
		box.intake.purged.Store(a.Place.Seq)
	}
	e := box.open().Adopt(queue.Claim{
		Place: a.Place, Stored: a.stored, Purged: a.purged, HoldsCredit: a.Has(relaywire.DeliveryHoldsCredit), Redelivered: a.Has(relaywire.DeliveryRedelivered), Inherited: a.Has(relaywire.DeliveryInherited),
		FirstInGroup: a.Has(relaywire.DeliveryFirst), GroupsRestored: a.by.assigned[l],
	}, l.consumer)
	if e == nil {
		if a.stored != nil && !a.purged { // the consumer has just left; the message must be read again
			box.machine.Restore(a.Place)
		}
		return
	}
	d := l.deliveryFor(e, now)
	d.ID, d.Destination = a.ID, box.dest
	if m, ok := e.Value.(*message.Message); ok {
		d.Destination, a.priority = box.destination(m), m.Priority
		d.topic = box.topicCounters(d.Destination)
		d.measure(m)
		s.master.trace.delivered(d, m)
	}
	if !e.Volatile && (e.Missing > 0 || !box.policy().Advise.Consumed) { // a redelivery would take a header for the whole message
		e.Value, e.Missing = nil, 0
	}
	box.stats.dispatched.Add(1)
	a.delivery = d
}

// namesMessageIn reports whether the volatile message at the claim's place is the claimed one.
func (a *adoption) namesMessageIn(machine *queue.Machine) bool {
	m, ok := machine.ValueAt(a.Place).(*message.Message)
	return ok && relaywire.IdentityOf(m) == a.Identity
}

// finishClaims makes the adopted deliveries outstanding, and reports the others to the edge.
func (s *resumingSub) finishClaims() {
	sub, rc := s.sub, s.owner.rc
	var lost []uint64
	sub.Mu.Lock()
	slices.SortFunc(s.claims, func(a, b adoption) int { return cmp.Compare(a.ID, b.ID) })
	for i := range s.claims {
		a := &s.claims[i]
		s.owner.err = cmp.Or(s.owner.err, a.err) // an acknowledgement would succeed and remove nothing
		if a.delivery == nil || sub.Closed() {
			lost = append(lost, a.ID)
			continue
		}
		d := &a.delivery.Delivery
		sub.Add(d, a.priority)
		sub.countUnacked(a.delivery.cost())
		if a.Has(relaywire.DeliveryCounted) {
			sub.Mark(d, broker.Retrying)
		}
		if a.Has(relaywire.DeliveryKept) {
			sub.Mark(d, broker.Kept)
		}
	}
	sub.Mu.Unlock()
	adopted := uint64(len(s.claims) - len(lost))
	sub.dispatched.Add(adopted)
	sub.conn.stats.dispatched.Add(adopted)
	if len(lost) > 0 {
		rc.rl.notify(relaywire.Notice{Kind: relaywire.NoticeClaimsLost, Conn: rc.number, Sub: s.Number, IDs: lost})
	}
}

// claimedEntry returns the entry of an adopted message. Only the advisory of its consumption needs the body. The size always
// includes the body, because no page corrects it, and a trim subtracts it from the stored bytes.
func (l *loader) claimedEntry(box *mailbox, st *store.Stored) (*queue.Entry, error) {
	e, err := l.entry(box, st)
	if err != nil {
		return nil, err
	}
	if box.policy().Advise.Consumed {
		if loaded, _ := l.body(box, e, st); loaded { // an unreadable body costs only the advisory
			return e, nil
		}
	}
	e.Missing, e.Size = int(st.BodySize), e.Size+int(st.BodySize)
	return e, nil
}
