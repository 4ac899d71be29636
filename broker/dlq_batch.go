package broker

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Dead letters come in bursts: a backlog expires, a consumer with a large
// prefetch fails. They are logged in batches of their own, a bounded number of
// them in flight, and a mailbox with many does not read on until they are gone.
const (
	moveBatchMessages  = 500       // dead letters of one batch
	moveBatchBytes     = 200 << 10 // bytes of one batch, about: one entry of the log
	moveBatchBodyBytes = 2 << 20   // bytes of bodies that one batch moves: each node has them in memory while it applies the batch
	maxMoveBatches     = 4         // batches of a shard in flight
	maxPendingMoves    = 2000      // dead messages of a mailbox above which it does not read on
)

// A grave is where a dead letter goes: a queue, or a topic's durable
// subscriptions and its live ones.
type dlqTarget struct {
	boxes []*mailbox
	topic *topic

	route     *route   // of a composite destination, until burial.forward applies it
	forwarded []*topic // further topics on that route
}

// A burial is one dead message on its way out of its mailbox.
type dlqMove struct {
	box    *mailbox
	entry  *queue.Entry
	msg    *message.Message // as it is in box
	reason Reason
	actor  *traceLabel      // the operator who moves it; may be nil
	cause  string           // of a dead letter
	letter *message.Message // nil: it is dropped
	header []byte           // of the letter, or of what goes to the bin
	bin    store.QueueID    // where a removed message goes; 0: nowhere
	to     dlqTarget

	onNoTarget func() // of one that is sent back: called if there is no place for it after all
	then       func() // what follows, on the shard; may be nil

	at, last int // its first and last operation in the batch
}

// exit returns the exit of the message from its mailbox.
func (b *dlqMove) exit() *exit {
	return &exit{box: b.box, reason: b.reason, entry: b.entry, msg: b.msg, actor: b.actor, cause: b.cause, bin: b.bin, header: b.header}
}

// burials are the dead messages of a shard. Only the shard touches them.
type dlqMoves struct {
	waiting  []dlqMove
	refused  []dlqMove // by the log: they are tried again
	inFlight int
	creating map[message.Destination]*pendingDLQ // queues that are being made
	failed   int                                 // of those, to be tried again
}

// A digging is a dead letter queue that is being made.
type pendingDLQ struct {
	waiting []func(dlqTarget)
	failed  bool // it is tried again
	logged  bool // the log has that it failed
}

// add takes a dead message. What has nothing to log has its effect at once.
func (g *dlqMoves) add(s *shard, b dlqMove) {
	if b.forward(); b.letter != nil && b.to.topic != nil {
		b.to.boxes = slices.DeleteFunc(slices.Clone(b.to.boxes), func(box *mailbox) bool { return !box.accepts(b.letter, nil) })
		if len(b.to.boxes) == 0 && b.onNoTarget == nil {
			b.reason = ReasonDeadLetterTopic
			if !b.entry.Volatile && !b.hasSubscriber() {
				s.binDeadLetter(b)
				return
			}
		}
	}
	if b.onNoTarget != nil && len(b.to.boxes) == 0 {
		b.onNoTarget()
		return
	}
	if b.bin != 0 {
		b.header = b.msg.AppendHeader(nil)
		if len(b.header) > store.MaxHeader {
			b.bin, b.header = 0, nil
		}
	}
	if b.logs() {
		if b.letter != nil {
			b.header = b.letter.AppendHeader(nil)
		}
		if len(b.header) > store.MaxHeader {
			b.letter = minimalDeadLetter(b.letter)
			b.header = b.letter.AppendHeader(b.header[:0])
		}
		if len(b.header) > store.MaxHeader {
			s.abandonMove(&b)
			return
		}
		g.waiting = append(g.waiting, b)
		return
	}
	b.publish()
	s.finishMove(&b)
}

// binDeadLetter moves a dead letter to the bin because its topic has no subscription that takes it.
func (s *shard) binDeadLetter(b dlqMove) {
	b.count()
	b.publishToTopics() // the topic may keep it for retroactive subscriptions
	b.letter, b.to = nil, dlqTarget{}
	r := s.r
	r.wg.Go(func() {
		var err error
		if r.cfg.Bin.Keep > 0 {
			if err = r.raiseFormatVersion(r.ctx, createDLQOp); err == nil { // fails while a node may run a version without the bin
				b.bin, err = r.removalBins.find(r.ctx, r, b.box)
			}
		}
		s.inbox.post(event{kind: evFunc, box: b.box, call: func() {
			if err != nil {
				b.box.held.rejecter = nil // no consumer ends the pause
				s.hold(b.box, b.entry)
				return
			}
			s.moves.add(s, b)
		}})
	})
}

// strand lets go of a message that cannot be moved: one that is stored stays out
// of the way until the next reign, and its mailbox reads on.
func (s *shard) abandonMove(b *dlqMove) {
	s.r.cfg.Logger.Error("cannot move a dead letter: with what is noted in it its header is too long",
		"destination", b.box.dest.String(), "id", b.letter.ID, "bytes", len(b.header), "limit", store.MaxHeader, "lost", b.entry.Volatile)
	switch {
	case b.onNoTarget != nil:
		b.onNoTarget()
	case b.entry.Volatile:
		b.reason = ReasonFailedDiscarded
		s.finishMove(b)
	default:
		b.entry.Value = nil
		s.releaseMove(b.box)
	}
}

func (b *dlqMove) logs() bool { return !b.entry.Volatile || len(b.stored()) > 0 || b.bin != 0 }

// stored gives the mailboxes in the store that the letter goes to.
func (b *dlqMove) stored() []*mailbox {
	if len(b.to.boxes) > 0 && b.to.boxes[0].id == 0 {
		return nil // a temporary queue
	}
	return b.to.boxes
}

// log adds the burial to a batch, and reports whether the message leaves. moved is the size
// of the body if the nodes have to read it into memory: a large body stays where it is.
func (b *dlqMove) log(batch *store.Batch) (moved int, leaves bool) {
	x := b.exit()
	if x.body = b.msg.Body; b.letter != nil {
		x.body = b.letter.Body
	}
	for _, box := range b.stored() {
		x.targets = append(x.targets, store.Target{Queue: box.id, Lane: store.Lane(box.lane(b.letter))})
	}
	b.at = batch.Len()
	leaves = x.log(batch)
	b.last = batch.Len() - 1
	if size := len(x.body) + b.entry.Missing; !b.entry.Volatile && (b.bin != 0 || len(x.targets) == 1) && size <= store.PartSize {
		moved = size
	}
	return moved, leaves
}

// propose logs the pending burials, as far as the bound allows.
func (g *dlqMoves) propose(s *shard) {
	for len(g.waiting) > 0 && g.inFlight < maxMoveBatches {
		var batch store.Batch
		var list []dlqMove
		n := 0
		for moved := 0; n < len(g.waiting) && n < moveBatchMessages && batch.Size() < moveBatchBytes && moved < moveBatchBodyBytes; n++ {
			b := g.waiting[n]
			size, leaves := b.log(&batch)
			if !leaves {
				s.inbox.post(event{kind: evFunc, box: b.box, call: func() { s.keepInMailbox(&b) }})
				continue
			}
			moved += size
			list = append(list, b)
		}
		clear(g.waiting[:n])
		if g.waiting = g.waiting[n:]; len(g.waiting) == 0 {
			g.waiting = nil
		}
		if len(list) > 0 {
			g.inFlight++
			s.r.cfg.Store.Propose(&batch, func(res store.Result, err error) { g.logged(s, list, res, err) })
		}
	}
}

// stay keeps a message in its mailbox because its target is not in the store.
func (s *shard) keepInMailbox(b *dlqMove) {
	if b.onNoTarget != nil {
		b.onNoTarget()
	} else {
		s.hold(b.box, b.entry)
	}
}

// waits reports whether something is to be tried again.
func (g *dlqMoves) needsRetry() bool { return len(g.refused) > 0 || g.failed > 0 }

// retry proposes again what the log has refused.
func (g *dlqMoves) retry(s *shard) {
	g.waiting = append(g.refused, g.waiting...)
	g.refused = nil
	g.propose(s)
	s.retryCreateDLQs()
}

// logged follows a batch in the log's order.
func (g *dlqMoves) logged(s *shard, list []dlqMove, res store.Result, err error) {
	if err != nil {
		s.r.logFailure(err, "cannot log dead letters", "destination", list[0].box.dest.String(), "messages", len(list))
		s.inbox.post(event{kind: evFunc, call: func() {
			g.inFlight--
			if errors.Is(err, store.ErrRefused) {
				g.refused = append(g.refused, list...)
			} // else they stay where they are, out of the way until the next reign
		}})
		return
	}
	var again, orphans []dlqMove
	done := list[:0]
	for _, b := range list {
		if !b.entry.Volatile {
			b.exit().applied(&res.Ops[b.last])
		}
		if out := &res.Ops[b.at]; out.Code == store.NoQueue && b.last > b.at && removed(&res.Ops[b.last]) {
			orphans = append(orphans, b)
			continue
		} else if (b.letter != nil || b.bin != 0) && out.Code == store.NoQueue {
			again = append(again, b) // the dead letter queue, the place in the bin, or the mailbox, was deleted meanwhile
			continue
		} else if b.letter != nil && out.Code == store.Done {
			b.arrive(out)
		}
		done = append(done, b)
	}
	s.inbox.post(event{kind: evFunc, call: func() {
		for i := range done {
			s.finishMove(&done[i])
		}
		for _, b := range again {
			s.retryMove(b)
		}
		for _, b := range orphans {
			s.binOrphan(b)
		}
		g.inFlight--
		g.propose(s)
	}})
}

// binOrphan puts a message into the bin that has left its mailbox for several targets, all of which
// were deleted first. The deletion would have put it there if it had arrived in time.
func (s *shard) binOrphan(b dlqMove) {
	b.count()
	b.publishToTopics()
	r := s.r
	r.wg.Go(func() {
		if r.usesBin(r.ctx, createDLQOp) {
			bin, err := r.removalBins.find(r.ctx, r, b.box)
			if err == nil {
				x := exit{box: b.box, reason: ReasonRemoved, entry: &queue.Entry{Volatile: true}, bin: bin, header: b.msg.AppendHeader(nil), body: b.letter.Body}
				_, err = r.proposeAndWait(r.ctx, createDLQOp, x.batch(), nil)
			}
			if err != nil {
				r.logFailure(err, "cannot put a message into the bin after its targets were deleted", "destination", b.box.dest.String(), "id", b.msg.ID)
			}
		}
		s.inbox.post(event{kind: evFunc, box: b.box, call: func() { s.finishMove(&b) }})
	})
}

// arrive tells who gets the letter.
func (b *dlqMove) arrive(out *store.Outcome) {
	b.count()
	for i, box := range b.stored() {
		if i < len(out.Seqs) && out.Seqs[i] != 0 {
			box.enqueued(b.letter, b.entry.Bare, out.Seqs[i], nil)
			box.shard.inbox.post(event{kind: evArrive, box: box, msg: b.letter, bare: b.entry.Bare, seq: uint64(out.Seqs[i])})
		}
	}
	b.publishToTopics()
}

// publish hands over a letter that is not logged.
func (b *dlqMove) publish() {
	if b.letter == nil {
		return
	}
	b.count()
	for _, box := range b.to.boxes {
		box.enqueueVolatile(b.letter, nil, 0)
	}
	b.publishToTopics()
}

// count counts a message that has left its mailbox with a letter.
func (b *dlqMove) count() {
	if b.onNoTarget != nil {
		b.box.stats.dequeued.Add(1)
	} else {
		b.box.stats.dead.Add(1)
	}
}

// live hands the letter to the live subscriptions of its topics.
func (b *dlqMove) publishToTopics() {
	for _, t := range b.to.topics() {
		t.r.currentTopic(t).publish(b.letter, nil, 0, len(b.to.boxes) > 0)
	}
}

// exhume buries again what could not be moved because one of the two queues is
// gone, if it is not its own.
func (s *shard) retryMove(b dlqMove) {
	if _, ok := s.r.cfg.Store.Queue(b.box.id); b.box.id != 0 && !ok || b.box.deleted.Load() {
		s.finishMove(&b)
		return
	}
	if b.bin != 0 {
		b.bin = 0
		s.moves.add(s, b)
		return
	}
	s.resolveDLQ(b.letter.Destination, func(g dlqTarget) {
		b.to = g
		s.moves.add(s, b)
	})
}

// over ends a burial.
func (s *shard) finishMove(b *dlqMove) {
	s.settleMoved(b.exit())
	if b.then != nil {
		b.then()
	}
}

// buried ends a dead message.
func (s *shard) settleMoved(x *exit) {
	box := x.box
	if box.machine != nil {
		s.settle(x)
		s.mark(box)
	}
	s.releaseMove(box)
}

// rested notes that a mailbox has one dead message less to get rid of, and lets
// it read on when few are left.
func (s *shard) releaseMove(box *mailbox) {
	box.pendingMoves--
	if box.pendingMoves < maxPendingMoves/2 && len(box.deferred) > 0 {
		for _, q := range box.deferred {
			s.loader.inbox.post(q)
		}
		box.deferred = nil
	}
}

// load has a page read, later if the mailbox has too many dead messages.
func (s *shard) load(q request) {
	if q.box.pendingMoves >= maxPendingMoves {
		q.box.deferred = append(q.box.deferred, q)
		return
	}
	s.loader.inbox.post(q)
}

// findGrave calls fn on the shard with where dead letters for d go, at once if
// it is there, else when it has been made.
func (s *shard) resolveDLQ(d message.Destination, fn func(dlqTarget)) {
	if pending := s.moves.creating[d]; pending != nil {
		pending.waiting = append(pending.waiting, fn) // nobody overtakes
		return
	}
	if g, ok := s.r.lookupDLQ(d); ok {
		fn(g)
		return
	}
	if s.moves.creating == nil {
		s.moves.creating = map[message.Destination]*pendingDLQ{}
	}
	pending := &pendingDLQ{waiting: []func(dlqTarget){fn}}
	s.moves.creating[d] = pending
	s.createDLQ(d, pending)
}

// dig makes a dead letter queue, or finds out how to put something into it.
func (s *shard) createDLQ(d message.Destination, pending *pendingDLQ) {
	r := s.r
	pending.failed = false
	r.wg.Go(func() {
		g, err := r.createDeadLetterTarget(d)
		s.inbox.post(event{kind: evFunc, call: func() {
			if err != nil {
				if !pending.logged {
					r.logFailure(err, "cannot create the dead letter queue, it is tried again", "queue", d.Name)
				}
				pending.failed, pending.logged = true, true
				s.moves.failed++
				return
			}
			delete(s.moves.creating, d)
			for _, fn := range pending.waiting {
				fn(g)
			}
			s.moves.propose(s)
		}})
	})
}

// digAgain tries again what could not be made.
func (s *shard) retryCreateDLQs() {
	if s.moves.failed == 0 {
		return
	}
	s.moves.failed = 0
	for d, pending := range s.moves.creating {
		if pending.failed {
			s.createDLQ(d, pending)
		}
	}
}

// grave gives where dead letters for d go; false: that takes time.
func (r *master) lookupDLQ(d message.Destination) (dlqTarget, bool) {
	if r.isComposite(d) {
		return dlqTarget{}, false
	}
	if d.Kind.IsTopic() {
		t, err := r.topic(createDLQOp, d)
		if err != nil {
			return dlqTarget{}, false
		}
		return dlqTarget{boxes: r.deadLetterTargets(d.Name), topic: t}, true
	}
	r.registry.mu.RLock()
	defer r.registry.mu.RUnlock()
	if q := r.registry.queues[d.Name]; q != nil && q.base.Load() != unknownLane {
		return dlqTarget{boxes: []*mailbox{q}}, true
	}
	return dlqTarget{}, false
}
