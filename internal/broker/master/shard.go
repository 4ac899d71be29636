package master

import (
	"container/heap"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	// leaseRetry is how often a paused shard checks whether it may dispatch again.
	leaseRetry = 10 * time.Millisecond
	// loadRetry is the delay before a failed read is retried.
	loadRetry = 500 * time.Millisecond
	// roundEvents is the maximum number of events that a shard handles between two dispatches.
	roundEvents = 512
)

type eventKind uint8

const (
	evArrive   eventKind = iota // a message was stored
	evVolatile                  // a non-persistent message for one mailbox
	evPublish                   // a message for non-durable topic subscriptions
	evAck                       // consumer has acknowledged entries
	evExtend                    // consumer keeps entries, and regains their credit
	evResume                    // the acknowledgement of entries was rolled back
	evSettle                    // entries have left the queue
	evReturn                    // consumer returns entries to the queue
	evReject                    // consumer rejects entries, which are dead-lettered
	evExpire                    // consumer found entries expired
	evRetry                     // consumer retries entries by itself
	evLoaded                    // a page was read
	evFunc                      // run call
)

// An event is a message to a shard.
type event struct {
	kind        eventKind
	box         *mailbox
	sources     []*source  // the subscriptions that receive a published message
	from        *localConn // the connection that caused the event
	msg         *message.Message
	missing     int // the length of a body that is only in the store, and not in msg
	lane        uint8
	seq         uint64
	arrival     uint64   // see arrivals; may be 0
	failed      failures // failed deliveries of msg before it arrived
	bytes       int64    // in-flight bytes to release after the event is handled
	weight      int64    // bytes in the workBacklog, until the event is handled
	consumer    *queue.Consumer
	entries     []*queue.Entry
	why         queue.Reason  // for evReturn
	note        string        // for evReject and evSettle
	reason      ledger.Reason // for evSettle
	publication *publication  // for evPublish; nil if it does not matter whether a subscription selects msg
	audit       *topicAudit   // for evPublish; may be nil
	page        *page
	call        func()
}

// A shard is the event loop for a subset of the mailboxes. It is the only goroutine that uses their
// machines.
type shard struct {
	master *master
	inbox  inbox[event]
	loader loader

	boxes      map[*mailbox]struct{} // the mailboxes that have a machine
	kept       int                   // their number after the last releaseIdle
	dirty      []*mailbox
	gated      []*mailbox // were dirty while the gate was closed
	effects    []queue.Effect
	spareEntry *queue.Entry // for the next stored message; one that stays in the store needs no entry of its own
	batch      store.Batch  // delivery counts to log at the end of the round
	counted    []*mailbox   // the mailbox of each count in batch that adds to mailbox.unlogged
	pool       *memoryPool  // counts the memory of all machines
	lowWindow  int          // the state of the pool that the mailboxes have
	paused     bool         // dispatch waits for the lease or for the log
	failed     []*page      // failed reads to retry
	moves      dlqMoves
	marks      markBatch
	alarms     alarms
	paged      int64      // bytes of the pages of this round; see loader.unhandled
	handled    int64      // bytes in flight of the events of this round; see releaseHandled
	worked     int64      // their event.weight
	arrival    uint64     // the highest event.arrival that was handled
	time       int64      // last reading of the clock, in milliseconds since 1970
	unscanned  []*mailbox // mailboxes with messages from earlier masters that need one expiry scan
}

func newShard(ms *master) *shard {
	s := &shard{master: ms, boxes: map[*mailbox]struct{}{}, spareEntry: new(queue.Entry)}
	s.inbox.init()
	s.loader.init(s)
	return s
}

func (s *shard) run() {
	scan := time.NewTicker(expiryPeriod)
	defer scan.Stop()
	retry := time.NewTimer(leaseRetry)
	defer retry.Stop()
	armed := true
	s.alarms.timer = time.NewTimer(expiryPeriod)
	defer s.alarms.timer.Stop()
	s.listUnscanned()
	var events []event
	for {
		select {
		case <-s.master.ctx.Done():
			leaveEpochs(s.moves.waiting)
			return
		case <-s.inbox.wake:
			events = s.inbox.take(events)
			for i := range events {
				s.handle(&events[i])
				if i%roundEvents == roundEvents-1 {
					s.dispatch()
				}
			}
			clear(events)
			if cap(events) > 1<<14 {
				events = nil
			}
		case <-scan.C:
			s.scan()
		case <-retry.C:
			armed = false
			s.retryFailed()
		case <-s.alarms.timer.C:
			s.alarms.set = 0
			s.fireAlarms()
		}
		if len(s.boxes) > 2*s.kept+spareMachines {
			s.releaseIdle()
		}
		s.dispatch()
		s.alarms.arm(s.now())
		if !armed && s.needsRetry() {
			armed = true
			retry.Reset(s.retryDelay())
		}
	}
}

// needsRetry reports whether a lease check, a read or a move must be repeated.
func (s *shard) needsRetry() bool { return s.paused || len(s.failed) > 0 || s.moves.needsRetry() }

// retryDelay returns the delay before the shard retries a lease check or a failed operation.
func (s *shard) retryDelay() time.Duration {
	if s.paused {
		return leaseRetry
	}
	return loadRetry
}

func (s *shard) handle(ev *event) {
	s.arrival = max(s.arrival, ev.arrival)
	switch ev.kind {
	case evArrive:
		if !ev.box.deleted.Load() {
			if ev.box.policy().Advise.Delivery && !ev.box.dest.Kind.IsTopic() {
				s.master.observe(Event{Kind: MessageDelivered, Destination: ev.box.dest, Message: ev.msg})
			}
			m := ev.box.open()
			ev.box.tail = max(ev.box.tail, ev.seq)
			e := s.spareEntry
			ev.box.initEntry(e, queue.Place{Lane: ev.lane, Seq: ev.seq}, ev.msg)
			if e.Bare = ev.missing > 0; e.Bare { // a trim subtracts the size from the stored bytes
				e.Missing, e.Size = ev.missing, e.Size+ev.missing
			}
			measureStored(ev.box.policy(), e, ev.msg)
			if ev.failed.applyTo(e); ev.failed.count > 0 {
				s.logCount(ev.box.id, ev.box.pos(e), e.Count)
			}
			ev.box.preserveStartExcess(e, ev.msg)
			s.master.taps.arrived(ev.box, ev.msg, e.Place, ev.missing > 0)
			if m.Arrive(e) || e.State() == queue.Gone { // an evicted entry may still be in the window
				s.spareEntry = new(queue.Entry)
			} else {
				e.Value = nil
			}
		}
	case evVolatile:
		if ev.box.policy().Advise.Delivery && !ev.box.dest.Kind.IsTopic() {
			s.master.observe(Event{Kind: MessageDelivered, Destination: ev.box.dest, Message: ev.msg})
		}
		s.volatile(ev.box, ev.msg, ev.from, ev.failed)
	case evPublish:
		selected := false
		for _, l := range ev.sources {
			if ev.arrival != 0 {
				s.mark(l.box) // skipTurns ends the turn of a copy that is dropped here
			}
			if l.accepts(ev.msg, ev.from) {
				if !ev.audit.repeats(l, ev.msg) {
					l.box.setSharers(len(ev.sources))
					s.volatile(l.box, ev.msg, ev.from, failures{})
				}
				if ev.from == nil {
					l.abortAtOverrun()
				}
				selected = true
			}
		}
		ev.publication.report(selected, ev.msg, ev.from)
	case evLoaded:
		s.paged += int64(ev.page.bytes)
		s.loaded(ev.box, ev.page)
	case evFunc:
		ev.call()
	default:
		s.acknowledge(ev)
	}
	s.handled, s.worked = s.handled+ev.bytes, s.worked+ev.weight
	if ev.box != nil {
		s.mark(ev.box)
	}
}

func (s *shard) acknowledge(ev *event) {
	m := ev.box.machine
	if ev.kind == evResume || ev.kind == evReturn && ev.why != queue.Unread {
		for i, e := range ev.entries {
			if ev.box.binned.Load() || e.Purged() { // a transaction may have held the message
				ev.box.markSeen(ev.entries[i : i+1])
			}
		}
	}
	if m == nil {
		return
	}
	for _, e := range ev.entries {
		switch ev.kind {
		case evAck:
			m.Ack(e, ev.consumer)
		case evSettle:
			if ev.box.policy().Advise.Consumed {
				s.consumed(ev.box, e)
			}
			s.settle(&exit{box: ev.box, reason: ev.reason, entry: e, actor: labelOf(ev.from), cause: ev.note})
		case evReturn:
			m.GiveBack(e, ev.consumer, ev.why)
		case evReject:
			e.Note, ev.box.held.rejecter = ev.note, ev.consumer
			m.Reject(e, ev.consumer)
		case evExtend:
			m.Extend(e, ev.consumer)
		case evResume:
			m.Resume(e, ev.consumer)
		case evExpire:
			m.Lapse(e, ev.consumer)
		case evRetry:
			m.Retry(e, ev.consumer)
		}
	}
}

// consumed emits MessageConsumed for an acknowledged message.
func (s *shard) consumed(box *mailbox, e *queue.Entry) {
	if m, ok := e.Value.(*message.Message); ok && e.State() != queue.Gone {
		s.master.observe(Event{Kind: MessageConsumed, Destination: box.destination(m), Message: m})
	}
}

// settle removes a message that has left its mailbox from the mailbox's machine. A non-persistent
// message is counted here. A stored message was already counted when the log applied its removal.
func (s *shard) settle(x *exit) {
	box, e := x.box, x.entry
	if e.State() == queue.Gone {
		return
	}
	if e.Volatile {
		x.msg, _ = e.Value.(*message.Message)
		if x.countVolatile(1); x.reason == ledger.Acknowledged {
			box.volatileConsumed.include(max(x.at, s.time))
		}
	}
	box.forgetDelay(e)
	box.forgetPin(e)
	box.machine.Settle(e)
	box.gate.open()
}

// volatile adds a non-persistent message to a mailbox. from may be nil. failed is as in event.
func (s *shard) volatile(box *mailbox, m *message.Message, from *localConn, failed failures) {
	if box.withheld.requests > 0 {
		box.withhold(m, from)
		return
	}
	if box.deleted.Load() {
		if box.lastUse.ended() || box.recreatedBy(m) && from.auth().mayCreate(box.dest) == nil {
			s.master.registry.resend(box, m)
		} else if !box.isTopicSubscriber() {
			s.master.accounts.notEnqueued(ledger.DestinationDeleted, box.dest, nil, m, from)
		}
		return
	}
	box.stats.volatile.Add(1)
	size := int64(m.Size())
	box.stats.volatileBytes.Add(size)
	s.master.handover.countGrowth(box, size)
	box.countEnqueued()
	if !box.isTopicSubscriber() { // a topic records one event for all its non-durable subscriptions
		s.master.trace.enqueued(box, m, from)
	}
	e := box.entryAt(queue.Place{Lane: box.lane(m)}, m)
	failed.applyTo(e)
	s.master.taps.arrived(box, m, e.Place, false)
	box.open().ArriveVolatile(e)
	box.preserveStartExcess(e, m)
	s.mark(box)
}

// mark includes a mailbox in the next dispatch.
func (s *shard) mark(box *mailbox) {
	if !box.dirty {
		box.dirty = true
		s.dirty = append(s.dirty, box)
	}
}

// dispatch runs the machines of the marked mailboxes. It delivers messages only while this node
// holds the lease.
func (s *shard) dispatch() {
	defer s.releaseHandled()
	open := s.master.edgeGate.open.Load()
	if open && s.gated != nil {
		for _, box := range s.gated {
			box.gated = false
			s.mark(box)
		}
		s.gated = nil
	}
	if len(s.dirty) == 0 {
		s.paused = false
		return
	}
	leased := open && s.master.cfg.Leased()
	s.paused = !leased
	now := s.now()
	keep := s.dirty[:0]
	for _, box := range s.dirty {
		readable := leased
		if readable && box.awaitsLog() {
			readable, s.paused = false, true
		}
		leased := readable && !s.master.handover.holds(box) && box.discarding.Load() == 0
		if box.machine != nil {
			if leased {
				s.act(box, now)
			} else {
				s.perform(box)
				s.account(box)
			}
		}
		for _, b := range box.browsers {
			if leased || readable && b.query != nil { // an operator's query may have the turn that a deletion or transfer waits for
				b.advance()
			}
		}
		if leased {
			box.dirty = false
		} else if open {
			keep = append(keep, box)
		} else if box.dirty = false; !box.gated { // a resume takes many rounds, which must not all visit every mailbox
			box.gated, s.gated = true, append(s.gated, box)
		}
	}
	clear(s.dirty[len(keep):])
	s.dirty = keep
	s.flush()
	s.checkMemory()
}

// releaseHandled releases the bytes in flight of a round after its messages have gone to the spill, which counts
// them again. Senders could otherwise use those bytes twice, and exceed the allowance for a failed spill.
// It also lets the loader continue, because the pool now counts the messages of its pages.
func (s *shard) releaseHandled() {
	if s.paged > 0 {
		s.loader.unhandled.release(s.paged)
		s.paged = 0
	}
	if s.handled > 0 {
		s.master.admission.release(s.handled)
		s.handled = 0
	}
	s.master.work.add(-s.worked)
	s.worked = 0
}

// act runs one machine: it expires, trims and dispatches messages, and sets the next alarm.
func (s *shard) act(box *mailbox, now int64) {
	m := box.machine
	box.replay(now)
	if box.held.until != 0 && now >= box.held.until {
		s.releaseHeld(box)
	}
	s.expire(box, now)
	n, bytes := box.excess()
	m.TrimThrough(box.lastCounted(bytes), n, bytes) // also without an excess, which ends a trim that waits for a page
	if n <= 0 && bytes <= 0 && box.intake.stalled.Load() {
		box.intake.stalled.Store(false)
	}
	m.Dispatch(now)
	box.limitGroups()
	s.perform(box)
	s.account(box)
	if len(box.largeTurns) > 0 && !m.Preparing() {
		box.endUnusedTurns()
	}
	s.skipTurns(box)
	if box.pulls.Len() > 0 {
		s.checkPulls(box, now)
	}
	s.alarms.at(box, queue.Earliest(m.Due(), box.expiry, box.held.until, box.nextPull(), box.replayAt()))
}

// fireAlarms marks the mailboxes whose alarms are due.
func (s *shard) fireAlarms() {
	now := s.now()
	for box := s.alarms.due(now); box != nil; box = s.alarms.due(now) {
		if box.machine == nil { // see expireLater
			box.open()
			box.expiry = now
		}
		s.mark(box)
	}
}

// perform executes the pending effects of a machine.
func (s *shard) perform(box *mailbox) {
	s.effects = box.machine.Take(s.effects)
	delays := false
	for i := range s.effects {
		f := &s.effects[i]
		switch f.Action {
		case queue.Deliver:
			s.deliver(box, f)
		case queue.AskTrial:
			s.master.trials.ask(f)
		case queue.BeginTrial:
			s.master.trials.begin(f)
		case queue.Load:
			s.load(request{box: box, query: f.Query, key: box.list(f.Query.Source)})
		case queue.Spill:
			s.spill(box, f.Entry)
		case queue.DeadLetter:
			s.moveToDLQ(box, f.Entry, f.Cause, consumerLabel(f.Consumer))
		case queue.Count:
			s.logCount(box.id, box.pos(f.Entry), f.Entry.Count)
			s.counted = append(s.counted, box)
			box.addUnlogged(1)
		case queue.Mark:
			s.marks.add(box, f.N)
		case queue.Delay:
			delays = true
		case queue.Purged:
			(&exit{box: box, reason: ledger.Purged, entry: f.Entry}).countVolatile(1)
		case queue.Erase:
			s.loader.inbox.post(request{box: box, key: box.offloaded, erase: f.Entry})
		case queue.Unreadable:
			(&exit{box: box, reason: ledger.SpillLost, entry: f.Entry}).countVolatile(1)
		case queue.Discard:
			s.discarded(box, f)
		case queue.Disowned:
			f.Consumer.Value.(*source).sub.reportAssignment(relaywire.NoticeGroupLost, box.ref(), f.Entry.Group)
		case queue.Started:
			f.Consumer.Value.(*source).sub.reportAssignment(relaywire.NoticeQueueStarted, box.ref(), "")
		}
	}
	if delays {
		s.recordDelays(box)
	}
	clear(s.effects)
}

func (s *shard) deliver(box *mailbox, f *queue.Effect) {
	l := f.Consumer.Value.(*source)
	sub, e := l.sub, f.Entry
	m := e.Value.(*message.Message)
	d := l.deliveryFor(e, s.time)
	d.Message, d.Destination, d.First = m, box.destination(m), e.FirstInGroup
	d.exclusive, d.credited = f.Consumer.Exclusive, e.HoldsCredit()
	d.address(s.master)
	d.Message, d.topic = box.withDelay(d.Message, e), box.topicCounters(d.Destination)
	if f.Consumer.Room != nil {
		d.size = int64(e.Size)
	}
	d.large = box.useTurn(l, m)
	d.measure(m)
	e.Hidden = s.master.arrivedHidden(box.dest, m) // the acknowledgement will not have the message
	advise := &box.policy().Advise
	switch {
	case advise.Consumed: // the advisory needs the message
		d.kilobytes = uint32(e.Size >> 10)
	case !e.Volatile:
		e.Value = nil // the message can be read again from the store
	case box.machine.ShouldOffload(e) || box.exceedsLowWindow():
		s.offload(box, e, m)
	}
	s.master.trace.delivered(d, m) // before the push, which may lead to an acknowledgement at once
	if !sub.pushInTurn(d) {
		d.Written()
		return // the consumer has closed, and its pending removal from the machine requeues e
	}
	if advise.Dispatched {
		s.master.observe(Event{Kind: MessageDispatched, Destination: d.Destination, Conn: sub.conn, Consumer: sub, Message: m})
	}
	box.stats.deliver(d, m, s.time)
	sub.conn.stats.dispatched.Add(1)
	sub.dispatched.Add(1)
	if d.topic != nil {
		d.topic.deliver(d, m, s.time)
	}
}

// discarded counts a message that a topic subscription dropped at its pending limit.
func (s *shard) discarded(box *mailbox, f *queue.Effect) {
	m := f.Entry.Value.(*message.Message)
	if c := box.topicCounters(m.Destination); c != nil {
		c.left.Add(1)
	}
	(&exit{box: box, reason: ledger.SlowSubscriber, entry: f.Entry, msg: m}).countVolatile(1)
	box.stats.discarded.Add(1)
	if box.policy().Advise.Discarding {
		ev := Event{Kind: MessageDiscarded, Destination: m.Destination, Message: m, Count: f.N}
		if sources := box.sources.Load(); sources != nil && len(*sources) > 0 {
			ev.Consumer = (*sources)[0].sub
		}
		s.master.observe(ev)
	}
	f.Entry.Value = nil
}

// flush logs the marks, the pending moves and the changed delivery counts.
func (s *shard) flush() {
	s.marks.propose(s)
	s.moves.propose(s)
	s.flushCounts()
}

// logCount adds a delivery count to the batch of the round.
func (s *shard) logCount(q store.QueueID, p store.Pos, count uint32) {
	if s.batch.Len() >= maxBatchOps {
		s.flushCounts()
	}
	s.batch.SetCount(q, p, count)
}

// flushCounts logs the delivery counts that changed.
func (s *shard) flushCounts() {
	if s.batch.Len() == 0 {
		return
	}
	b, counted := s.batch, s.counted
	s.batch, s.counted = store.Batch{}, nil
	b.Later()
	s.master.cfg.Store.Propose(&b, func(store.Result, error) {
		for _, box := range counted {
			box.addUnlogged(-1)
		}
	})
}

// An inbox passes values from many goroutines to one, in order. It has no size limit and never
// blocks a sender. It stays bounded because each sender has a limit of its own: the bytes in
// flight, the workBacklog, the prefetch, or one page per mailbox.
type inbox[T any] struct {
	mu    sync.Mutex
	items []T
	wake  chan struct{} // holds one token when items is not empty
}

func (b *inbox[T]) init() { b.wake = make(chan struct{}, 1) }

func (b *inbox[T]) post(v T) {
	b.mu.Lock()
	first := len(b.items) == 0
	b.items = append(b.items, v)
	b.mu.Unlock()
	if first {
		select {
		case b.wake <- struct{}{}:
		default:
		}
	}
}

// take returns the posted values, and reuses spare as the buffer for the next ones.
func (b *inbox[T]) take(spare []T) []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	items := b.items
	b.items = spare[:0]
	return items
}

// alarms holds the mailboxes of a shard that have a deadline. They share one timer.
type alarms struct {
	heap  alarmHeap
	timer *time.Timer
	set   int64 // the timer's deadline; 0 if the timer is stopped
}

type alarmHeap []*mailbox

func (h alarmHeap) Len() int           { return len(h) }
func (h alarmHeap) Less(i, j int) bool { return h[i].alarm < h[j].alarm }
func (h alarmHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].alarmAt, h[j].alarmAt = i+1, j+1
}
func (h *alarmHeap) Push(x any) {
	b := x.(*mailbox)
	*h = append(*h, b)
	b.alarmAt = len(*h)
}
func (h *alarmHeap) Pop() any {
	old := *h
	b := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	b.alarmAt = 0
	return b
}

// at sets the time of a mailbox's next dispatch, in milliseconds since 1970. A time of 0 cancels
// the alarm.
func (a *alarms) at(box *mailbox, when int64) {
	if box.alarm == when {
		return
	}
	box.alarm = when
	switch {
	case when == 0:
		heap.Remove(&a.heap, box.alarmAt-1)
	case box.alarmAt == 0:
		heap.Push(&a.heap, box)
	default:
		heap.Fix(&a.heap, box.alarmAt-1)
	}
}

// due removes and returns a mailbox whose alarm is due, or nil.
func (a *alarms) due(now int64) *mailbox {
	if len(a.heap) == 0 || a.heap[0].alarm > now {
		return nil
	}
	box := a.heap[0]
	a.at(box, 0)
	return box
}

// setBack moves all alarms ms milliseconds earlier.
func (a *alarms) setBack(ms int64) {
	for _, box := range a.heap {
		box.alarm -= ms
	}
	a.set = -1 // an impossible deadline, so that arm resets the timer
}

// clockSlack is the largest backward step of the clock that is ignored, in milliseconds. Time
// synchronization makes such small steps.
const clockSlack = 500

// now returns the wall time in milliseconds since 1970. If the clock was set back, now moves all
// delays and timeouts by the same amount, so that they do not get longer. Message expiry follows
// the wall clock.
func (s *shard) now() int64 {
	now := s.master.now()
	if back := s.time - now; back > clockSlack {
		s.alarms.setBack(back)
		for box := range s.boxes {
			box.expiry = max(box.expiry-back, 0)
			for p := range box.pulls.All() { // their order stays the same
				if p.deadline > 0 {
					p.deadline -= back
				}
			}
			box.machine.SetBack(back)
		}
	}
	s.time = now
	return now
}

// arm sets the timer to the earliest alarm.
func (a *alarms) arm(now int64) {
	first := int64(0)
	if len(a.heap) > 0 {
		first = a.heap[0].alarm
	}
	if first == a.set {
		return
	}
	a.set = first
	if first == 0 {
		a.timer.Stop()
		return
	}
	a.timer.Reset(time.Duration(max(first-now, 0)) * time.Millisecond)
}
