package broker

import (
	"time"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

const (
	// leaseRetry is how often a shard asks whether it may deliver again.
	leaseRetry = 10 * time.Millisecond
	// loadRetry is how long it waits after a page that could not be read.
	loadRetry = 500 * time.Millisecond
	// roundEvents is how many events a shard handles before it dispatches.
	roundEvents = 512
)

type eventKind uint8

const (
	evArrive   eventKind = iota // a message is in the store
	evVolatile                  // a message that is not stored, for one mailbox
	evPublish                   // a message for live subscriptions to a topic
	evAck                       // entries are acknowledged by consumer
	evExtend                    // … not yet, but consumer has room for as many more
	evResume                    // … not after all
	evSettle                    // entries have left the queue
	evReturn                    // consumer gives entries back
	evReject                    // consumer makes entries dead
	evExpire                    // consumer found entries expired
	evRetry                     // consumer tries entries again by itself
	evLoaded                    // a page was read
	evFunc                      // call
)

// An event is something that a shard is told.
type event struct {
	kind        eventKind
	box         *mailbox
	sources     []*source // whose subscriptions a message is published to
	from        *Conn     // who published
	msg         *message.Message
	bare        bool // msg is without its body, which is in the store
	seq         uint64
	failed      uint32 // deliveries of msg in vain, elsewhere
	bytes       int64  // given back to the admission when handled
	consumer    *queue.Consumer
	entries     []*queue.Entry
	why         queue.Reason // of evReturn
	note        string       // of evReject and evSettle
	reason      Reason       // of evSettle
	publication *publication // of evPublish; nil: nobody needs to know whether a subscription selects msg
	page        *page
	call        func()
}

// A shard is the event loop of some of the mailboxes: the only goroutine that
// touches their machines.
type shard struct {
	r      *master
	inbox  inbox[event]
	loader loader

	boxes     map[*mailbox]struct{} // those with a machine
	dirty     []*mailbox
	effects   []queue.Effect
	batch     store.Batch // of the round's counts
	bytes     int         // of all machines
	lowMemory bool        // bytes is above the shard's part of the memory limit
	paused    bool        // not leased: nothing is dispatched
	failed    []*page     // to be asked for again
	moves     dlqMoves
	alarms    alarms
	time      int64      // when it last looked at the clock, in milliseconds since 1970
	unscanned []*mailbox // with messages that may expire, to be looked at once
}

func newShard(r *master) *shard {
	s := &shard{r: r, boxes: map[*mailbox]struct{}{}}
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
		case <-s.r.ctx.Done():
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
		s.dispatch()
		s.alarms.arm(s.now())
		if !armed && (s.paused || len(s.failed) > 0 || s.moves.needsRetry()) {
			armed = true
			retry.Reset(s.retryDelay())
		}
	}
}

// patience is how long to wait before what was not possible is tried again.
func (s *shard) retryDelay() time.Duration {
	if s.paused {
		return leaseRetry
	}
	return loadRetry
}

func (s *shard) handle(ev *event) {
	switch ev.kind {
	case evArrive:
		if !ev.box.deleted.Load() {
			if ev.box.policy.Advise.Delivery && !ev.box.dest.Kind.IsTopic() {
				s.r.observe(Event{Kind: MessageDelivered, Destination: ev.box.dest, Message: ev.msg})
			}
			m := ev.box.open()
			ev.box.tail = max(ev.box.tail, ev.seq)
			e := ev.box.entry(ev.msg, ev.seq)
			e.Bare = ev.bare
			if ev.failed > 0 {
				e.Count, e.Redelivered = ev.failed, true
				s.batch.SetCount(ev.box.id, ev.box.pos(e), e.Count)
			}
			m.Arrive(e)
		}
	case evVolatile:
		if ev.box.policy.Advise.Delivery && !ev.box.dest.Kind.IsTopic() {
			s.r.observe(Event{Kind: MessageDelivered, Destination: ev.box.dest, Message: ev.msg})
		}
		s.volatile(ev.box, ev.msg, ev.from)
	case evPublish:
		selected := false
		for _, l := range ev.sources {
			if (!l.sub.spec.NoLocal || !l.sub.conn.is(ev.from)) && selects(l.sub.selector, ev.msg) {
				s.volatile(l.box, ev.msg, ev.from)
				selected = true
			}
		}
		ev.publication.report(selected, ev.msg, ev.from)
	case evLoaded:
		s.loaded(ev.box, ev.page)
	case evFunc:
		ev.call()
	default:
		s.acknowledge(ev)
	}
	if ev.bytes > 0 {
		s.r.admission.release(ev.bytes)
	}
	if ev.box != nil {
		s.mark(ev.box)
	}
}

func (s *shard) acknowledge(ev *event) {
	m := ev.box.machine
	if m == nil {
		return
	}
	for _, e := range ev.entries {
		switch ev.kind {
		case evAck:
			m.Ack(e, ev.consumer)
		case evSettle:
			if ev.box.policy.Advise.Consumed {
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

// consumed tells of a message that was acknowledged.
func (s *shard) consumed(box *mailbox, e *queue.Entry) {
	if m, ok := e.Value.(*message.Message); ok && e.State() != queue.Gone {
		s.r.observe(Event{Kind: MessageConsumed, Destination: box.destination(m), Message: m})
	}
}

// settle takes a message that has left out of its machine. A non-persistent message is
// counted here. A stored message was counted when the log applied its removal.
func (s *shard) settle(x *exit) {
	box, e := x.box, x.entry
	if e.State() == queue.Gone {
		return
	}
	if e.Volatile {
		x.msg, _ = e.Value.(*message.Message)
		x.countVolatile(1)
	}
	box.forgetDelay(e)
	box.forgetPin(e)
	box.machine.Settle(e)
	box.gate.open()
}

// volatile adds a non-persistent message to a mailbox. from may be nil.
func (s *shard) volatile(box *mailbox, m *message.Message, from *Conn) {
	if box.deleted.Load() {
		if box.lastUse.ended() {
			s.r.resend(box, m)
		} else if !box.isTopicSubscriber() {
			s.r.notEnqueued(ReasonDestinationDeleted, box.dest, nil, m, from)
		}
		return
	}
	box.stats.volatile.Add(1)
	box.countEnqueued()
	if !box.isTopicSubscriber() { // a topic records one event for all its live subscriptions
		s.r.trace.enqueued(box, m, 0, from)
	}
	box.open().ArriveVolatile(box.entry(m, 0))
	s.mark(box)
}

// mark makes the next dispatch look at a mailbox.
func (s *shard) mark(box *mailbox) {
	if !box.dirty {
		box.dirty = true
		s.dirty = append(s.dirty, box)
	}
}

// dispatch lets the machines that something happened to act, if this node may.
func (s *shard) dispatch() {
	if len(s.dirty) == 0 {
		s.paused = false
		return
	}
	leased := s.r.cfg.Leased()
	s.paused = !leased
	now := s.now()
	keep := s.dirty[:0]
	for _, box := range s.dirty {
		if box.machine != nil {
			if leased {
				s.act(box, now)
			} else {
				s.perform(box)
				s.account(box)
			}
		}
		if leased {
			box.dirty = false
			for _, b := range box.browsers {
				b.advance()
			}
		} else {
			keep = append(keep, box)
		}
	}
	clear(s.dirty[len(keep):])
	s.dirty = keep
	s.flush()
	s.checkMemory()
}

// act lets a machine do what there is to do.
func (s *shard) act(box *mailbox, now int64) {
	m := box.machine
	if box.policy.Replay {
		box.replay(now)
	}
	if box.held.until != 0 && now >= box.held.until {
		s.releaseHeld(box)
	}
	s.expire(box, now)
	if n, bytes := box.excess(); n > 0 || bytes > 0 {
		m.Trim(n, bytes)
	}
	m.Dispatch(now)
	s.perform(box)
	s.account(box)
	if len(box.pulls) > 0 {
		s.checkPulls(box, now)
	}
	s.alarms.at(box, earliest(m.Due(), box.expiry, box.held.until, box.nextPull(), box.replayAt(now)))
}

// earliest gives the first of some times, of which 0 is none.
func earliest(times ...int64) int64 {
	first := int64(0)
	for _, t := range times {
		if t != 0 && (first == 0 || t < first) {
			first = t
		}
	}
	return first
}

// ring looks at the mailboxes whose time has come.
func (s *shard) fireAlarms() {
	now := s.now()
	for box := s.alarms.due(now); box != nil; box = s.alarms.due(now) {
		s.mark(box)
	}
}

// perform does what a machine asks for.
func (s *shard) perform(box *mailbox) {
	s.effects = box.machine.Take(s.effects)
	delays := false
	for i := range s.effects {
		f := &s.effects[i]
		switch f.Action {
		case queue.Deliver:
			s.deliver(box, f)
		case queue.Load:
			s.load(request{box: box, query: f.Query, key: box.list(f.Query.Source)})
		case queue.Spill:
			s.spill(box, f.Entry)
		case queue.DeadLetter:
			s.moveToDLQ(box, f.Entry, f.Cause)
		case queue.Count:
			s.batch.SetCount(box.id, box.pos(f.Entry), f.Entry.Count)
		case queue.Delay:
			delays = true
		case queue.Purged:
			(&exit{box: box, reason: ReasonPurged, entry: f.Entry}).countVolatile(1)
		case queue.Erase:
			s.loader.inbox.post(request{box: box, key: box.offloaded, erase: f.Entry})
		case queue.Unreadable:
			(&exit{box: box, reason: ReasonSpillLost, entry: f.Entry}).countVolatile(1)
		case queue.Discard:
			s.discarded(box, f)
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
	d := &Delivery{
		Sub: sub, Message: m, Destination: box.destination(m), First: e.FirstInGroup,
		Redelivered: e.Redelivered, Inherited: e.Inherited, Count: e.Count, attempts: e.Attempts, pinned: e.Pinned, source: l, entry: e, at: s.time,
	}
	if f.Consumer.Room != nil {
		d.size = int64(e.Size)
	}
	advise := &box.policy.Advise
	switch {
	case advise.Consumed: // the advisory needs the message
		d.kilobytes = uint32(e.Size >> 10)
	case !e.Volatile:
		e.Value = nil // the store has it
	case box.machine.ShouldOffload(e):
		s.offload(box, e, m)
	}
	s.r.trace.delivered(d, m) // before the push, which may lead to an acknowledgement at once
	if !sub.push(d) {
		d.Written()
		return // the consumer's removal is on its way, and gives e back
	}
	if advise.Dispatched {
		s.r.observe(Event{Kind: MessageDispatched, Destination: d.Destination, Conn: sub.conn, Consumer: sub, Message: m})
	}
	box.stats.deliver(d, m, s.time)
	sub.conn.stats.dispatched.Add(1)
	sub.dispatched.Add(1)
	if t := l.topic.Load(); t != nil {
		t.stats.deliver(d, m, s.time)
	}
}

// discarded follows the loss of a message that a topic's subscription had too
// many of.
func (s *shard) discarded(box *mailbox, f *queue.Effect) {
	(&exit{box: box, reason: ReasonSlowSubscriber, entry: f.Entry, msg: f.Entry.Value.(*message.Message)}).countVolatile(1)
	box.stats.discarded.Add(1)
	if box.policy.Advise.Discarding {
		ev := Event{Kind: MessageDiscarded, Destination: box.dest, Message: f.Entry.Value.(*message.Message), Count: f.N}
		if sources := box.sources.Load(); sources != nil && len(*sources) > 0 {
			ev.Consumer = (*sources)[0].sub
		}
		s.r.observe(ev)
	}
	f.Entry.Value = nil
}

// flush logs the dead letters and the counts that changed.
func (s *shard) flush() {
	s.moves.propose(s)
	s.flushCounts()
}

// flushCounts logs the delivery counts that changed.
func (s *shard) flushCounts() {
	if s.batch.Len() == 0 {
		return
	}
	b := s.batch
	s.batch = store.Batch{}
	s.r.cfg.Store.Propose(&b, func(store.Result, error) {})
}
