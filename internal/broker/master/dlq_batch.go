package master

import (
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// Dead letters arrive in bursts, for example when a backlog expires or a consumer with a large
// prefetch fails. They are logged in separate batches, with a limit on the batches in flight. A
// mailbox with many pending moves loads no more pages until the moves complete.
const (
	moveBatchMessages  = 500       // messages per batch
	moveBatchBytes     = 200 << 10 // approximate bytes per batch, which is one log entry
	moveBatchBodyBytes = 2 << 20   // body bytes per batch; each node holds the bodies in memory while it applies the batch
	maxMoveBatches     = 4         // batches in flight per shard
	maxPendingMoves    = 2000      // pending moves at which a mailbox stops loading pages
	maxDyingBytes      = 8 << 20   // the same for the bytes of its non-persistent dead letters
)

// moveBatchFull reports whether a batch can take no further move. bodies is the sum of the sizes that
// dlqMove.log has returned.
func moveBatchFull(batch *store.Batch, moves, bodies int) bool {
	return moves >= moveBatchMessages || batch.Size() >= moveBatchBytes || bodies >= moveBatchBodyBytes
}

// A dlqMove is a pending move of one message: to a dead letter queue, into or out of the bin, or to
// a destination that an operator chose.
type dlqMove struct {
	box    *mailbox
	entry  *queue.Entry
	msg    *message.Message // the message as it is in box
	bare   bool             // msg and letter lack their body
	reason ledger.Reason
	actor  *trace.Label // the operator or consumer that caused the move; may be nil
	cause  string       // why the message is dead-lettered
	fate   letterFate
	letter *message.Message // the message for the target; nil if the message is discarded
	header []byte           // encoded header of letter, or of the message for the bin
	bin    store.QueueID    // bin entry for a removed message, or for the original of a letter that bridges may skip; 0: none
	to     dlqTarget

	fromBin     bool         // box stands in for a bin entry
	unreported  *queue.Cause // see adviseFailure; nil for an operator's move
	startExcess bool         // the message exceeded the limit of box when this term began

	bulk *bulkOp // the operator's request; nil for a dead letter
	then func()  // called on the shard after the move; may be nil

	binned   store.Seq // position of a non-persistent message in the bin, once it is logged
	room     reservation
	entered  *routeEpoch // see registry.enterEpoch; set while a move to a topic is among dlqMoves.waiting
	at, last int         // indexes of the move's first and last operation in the batch
}

// exit returns the exit that removes the message from its source mailbox.
func (b *dlqMove) exit() *exit {
	return &exit{box: b.box, reason: b.reason, entry: b.entry, msg: b.msg, actor: b.actor, cause: b.cause, bin: b.bin, header: b.header, fromBin: b.fromBin,
		erases: b.bulk != nil && b.bulk.erases}
}

// dlqMoves holds the pending moves of a shard. Only the shard uses it.
type dlqMoves struct {
	waiting  []dlqMove
	held     []dlqMove // moves to topics, from the first one that a sendHold delays
	refused  []dlqMove // moves that the log refused and that will be retried
	inFlight int
	binning  map[*mailbox][]dlqMove              // moves that wait for their bin entry, in order
	creating map[message.Destination]*pendingDLQ // dead letter queues that are being created
	failed   int                                 // number of creations that failed and will be retried
}

// add queues a move. A move that needs no log entry takes effect at once.
func (g *dlqMoves) add(s *shard, b dlqMove) {
	if b.letter != nil {
		b.letter = s.master.keepHidden(b.letter, b.msg, b.box.dest)
	}
	b.forward()
	topics := b.topicTargets()
	if b.letter == nil || len(topics) == 0 {
		g.addRouted(s, b)
		return
	}
	e := s.master.registry.joinEpoch()
	defer e.leave()
	if i := slices.IndexFunc(e.holds, func(h sendHold) bool { return h.delays(topics) }); i >= 0 || len(g.held) > 0 {
		if g.held = append(g.held, b); len(g.held) == 1 {
			context.AfterFunc(e.holds[i].released, func() { s.inbox.post(event{kind: evFunc, call: func() { g.addHeld(s) }}) })
		}
		return
	}
	if b.to.epoch.ended() && len(b.stored()) == len(b.to.boxes) {
		omitted := func(box *mailbox) bool { return !b.to.epoch.precedes(box) } // to prevent a cycle; see forward
		b.to.boxes = slices.Concat(b.to.boxes, slices.DeleteFunc(s.master.durables.missingFrom(b.letter, topics, b.to.boxes, nil), omitted))
	}
	n := len(g.waiting)
	if g.addRouted(s, b); len(g.waiting) > n {
		e.senders.Add(1)
		g.waiting[n].entered = e
	}
}

func (g *dlqMoves) addHeld(s *shard) {
	held := g.held
	g.held = nil
	for _, b := range held {
		g.add(s, b)
	}
	g.propose(s)
}

// leaveEpochs must be called when the moves are proposed or given up.
func leaveEpochs(moves []dlqMove) {
	for i := range moves {
		moves[i].entered.leave()
	}
}

// addRouted continues add with the final targets.
func (g *dlqMoves) addRouted(s *shard, b dlqMove) {
	if b.letter != nil && b.to.topic != nil {
		b.to.boxes = slices.DeleteFunc(slices.Clone(b.to.boxes), func(box *mailbox) bool { return !box.accepts(b.letter, nil) })
		if len(b.to.boxes) == 0 && b.bulk == nil {
			b.reason = ledger.DeadLetterTopic
			if b.bin != 0 { // only now, because a message that the bin refuses fails again
				b.publish() // the topic may keep it for retroactive subscriptions
				b.letter, b.to = nil, dlqTarget{}
			} else if b.needsBin() {
				s.moveToBin(b)
				return
			}
		}
	}
	if own := b.to.recipients(); b.bulk == nil && b.letter != nil && noneKeeps(own, b.letter) {
		if onlyBridges(own) { // a dead letter has a new identity, so its way can begin here
			b.letter = b.letter.Without(message.BrokerPath)
		}
		if b.bin == 0 && b.needsBin() {
			s.moveToBin(b)
			return
		}
	}
	if b.bulk != nil && b.letter != nil && len(b.to.boxes) == 0 {
		s.keepInMailbox(&b, noTarget)
		return
	}
	if b.bin != 0 {
		b.header = s.master.bin.header(b.bin, b.entry, b.msg)
		if len(b.header) > store.MaxHeader {
			s.keepInMailbox(&b, "the header is too long for the bin")
			return
		}
	}
	if b.recordTopics(); b.logs() {
		if b.letter != nil {
			b.letter, b.header = successor(b.letter, b.msg, b.box, b.to.boxes...)
		}
		if len(b.header) > store.MaxHeader {
			b.letter = minimalDeadLetter(b.letter)
			b.header = b.letter.AppendHeader(b.header[:0])
		}
		if len(b.header) > store.MaxHeader {
			s.keepInMailbox(&b, "the header is too long for the store")
			return
		}
		if err := s.master.usage.checkCopies("move", new(b.send()).copyBytes()); err != nil {
			s.keepInMailbox(&b, err.Error())
			return
		}
		b.passOnStartExcess()
		if n := len(g.waiting); n > 0 && slices.Equal(g.waiting[n-1].to.boxes, b.to.boxes) {
			b.to.boxes = g.waiting[n-1].to.boxes // thousands of moves can wait with the same long list
		}
		g.waiting = append(g.waiting, b)
		return
	}
	if s.master.handover.fenced.Load() && (b.letter != nil || b.bulk != nil) {
		return // the export passes the message on in its source, as after a refused batch
	}
	if full := b.reserve(); full != nil { // a temporary queue
		s.keepInMailbox(&b, full.explain())
		return
	}
	b.adviseFailure()
	b.publish()
	b.room.releaseAfterArrival()
	s.finishMove(&b)
}

// needsBin reports whether the bin must keep the original of a dead letter that no target is sure to keep.
func (b *dlqMove) needsBin() bool {
	return b.box.shard.master.cfg.Bin.Keep > 0 && !b.entry.Volatile && !b.hasSubscriber()
}

// noTarget is the cause for a message that stays in its mailbox because it has no stored target.
const noTarget = "no queue or durable subscription would store the message"

// needRoom sets room to the space that the move needs in its targets. An operator's move displaces no message.
func (b *dlqMove) needRoom() {
	b.room = nil
	b.room.need(b.to.boxes, b.bulk != nil || b.overflowReturns(), func() int { return storedSize(b.letter, max(len(b.letter.Body), b.entry.Missing)) })
}

// reserve takes space in the targets.
func (b *dlqMove) reserve() *queueFull {
	if b.needRoom(); b.bulk != nil {
		return b.bulk.reserve(b.room)
	}
	return b.room.take()
}

// overflowReturns reports whether the message that an overflowing dead letter displaces could in turn overflow into
// its source. Full queues would then exchange their messages forever.
func (b *dlqMove) overflowReturns() bool {
	if b.reason != ledger.QueueFull || !b.box.isDLQ() {
		return false
	}
	ms := b.box.shard.master
	var passed []message.Destination
	for d := b.letter.Destination; d != b.box.dest; {
		p := ms.policy(d)
		overflowsToShared := p.Overflow == policy.OverflowDropOldest && p.DeadLetter.Kind != policy.DeadLetterIndividual && !p.DestroysOverflow(d)
		if !overflowsToShared || slices.Contains(passed, d) {
			return false
		}
		passed, d = append(passed, d), ms.rules().confined(sharedQueueOf(&p.DeadLetter))
	}
	return true
}

// claimSpace applies the store limit to a dead letter that was only in memory.
func (b *dlqMove) claimSpace(ms *master) error {
	if b.bulk != nil || b.letter == nil || !b.entry.Volatile {
		return nil
	}
	return new(storeClaim).take(ms.ctx, ms, len(b.header)+len(b.letter.Body), len(b.stored()), b.stored()...)
}

// moveToBin finds a bin entry for a move. The message stays in its mailbox if the bin is unavailable.
func (s *shard) moveToBin(b dlqMove) {
	ms, earlier := s.master, s.moves.binning[b.box]
	if put(&s.moves.binning, b.box, append(earlier, b)); len(earlier) > 0 {
		return
	}
	ms.wg.Go(func() {
		var err error
		if ms.cfg.Bin.Keep > 0 {
			b.bin, err = ms.bin.find(ms.ctx, b.box)
			ms.bin.removals.release(b.bin) // a stored message stays in its mailbox if the entry is gone
		}
		s.inbox.post(event{kind: evFunc, box: b.box, call: func() {
			all := s.moves.binning[b.box]
			delete(s.moves.binning, b.box)
			for _, next := range all {
				if next.bin = b.bin; err != nil {
					s.keepInMailbox(&next, "the bin is unavailable: "+err.Error())
				} else {
					s.moves.add(s, next)
				}
			}
		}})
	})
}

func (b *dlqMove) logs() bool { return !b.entry.Volatile || len(b.stored()) > 0 || b.bin != 0 }

// stored returns the target mailboxes that are in the store.
func (b *dlqMove) stored() []*mailbox {
	if len(b.to.boxes) > 0 && b.to.boxes[0].id == 0 {
		return nil // a temporary queue
	}
	return b.to.boxes
}

// send returns the stored copies of the move, for the stages of a send.
func (b *dlqMove) send() outgoing {
	s := outgoing{msg: b.letter, boxes: b.stored(), stored: len(b.stored())}
	if b.entry.Bare {
		s.missing = max(b.entry.Missing, 1) // the length of an unreadable body is unknown
	}
	if b.fromBin {
		s.failed.count = b.entry.Count
	}
	return s
}

// log adds the move to a batch, and reports whether the message leaves its mailbox. moved is the
// size of the body if the nodes must read the body into memory to apply the move. It is 0 for a
// body larger than store.PartSize, because the store does not copy such a body. Further copies add to it.
func (b *dlqMove) log(batch *store.Batch) (moved int, leaves bool) {
	x := b.exit()
	if x.body = b.msg.Body; b.letter != nil {
		x.body = b.letter.Body
	}
	send := b.send()
	x.targets = send.targets(nil)
	if b.at = batch.Len(); b.bin != 0 && b.letter != nil {
		x.note(batch)
		send.enqueue(batch)
		x.header = b.msg.AppendHeader(nil)
	}
	leaves = x.log(batch)
	b.last = batch.Len() - 1
	storeMoves := !b.entry.Volatile && (b.bin != 0 || len(x.targets) == 1)
	if size := len(x.body) + b.entry.Missing; storeMoves && size <= store.PartSize {
		moved = size
	}
	return moved + int(send.copyBytes()), leaves
}

// propose logs the pending moves, up to maxMoveBatches batches in flight.
func (g *dlqMoves) propose(s *shard) {
	for len(g.waiting) > 0 && g.inFlight < maxMoveBatches && g.proposeBatch(s) {
		continue
	}
}

// proposeBatch logs one batch. It reports false if the next move must wait for other log entries.
func (g *dlqMoves) proposeBatch(s *shard) (more bool) {
	var batch store.Batch
	var list []dlqMove
	var targets entered
	var exposed exposure
	n := 0
	more = true
	for moved := 0; n < len(g.waiting) && !moveBatchFull(&batch, n, moved); n++ {
		b := g.waiting[n]
		b.entered = nil
		later := func(fn func()) { s.inbox.post(event{kind: evFunc, box: b.box, call: fn}) }
		if to := b.stored(); len(to) > 1 && !b.enter(&targets) {
			if more = !slices.ContainsFunc(to, (*mailbox).isBeingDeleted); !more {
				break
			}
			later(func() { s.retryMove(b) })
			continue
		}
		if full := b.reserve(); full != nil {
			if more = !full.undecided; !more {
				break
			}
			later(func() { s.keepInMailbox(&b, full.explain()) })
			continue
		}
		if err := b.claimSpace(s.master); err != nil {
			b.room.release()
			later(func() { s.keepInMailbox(&b, err.Error()) })
			continue
		}
		size, leaves := b.log(&batch)
		if !leaves {
			b.room.release()
			later(func() { s.keepInMailbox(&b, noTarget) })
			continue
		}
		for _, t := range b.to.topics() {
			exposed.addSubscribers(t)
		}
		b.adviseFailure()
		moved += size
		list = append(list, b)
	}
	if len(list) > 0 {
		g.inFlight++
		exposed.log(&batch)
		s.master.propose(&batch, func(res store.Result, err error) {
			if err == nil {
				exposed.logged()
			}
			g.logged(s, list, res, err)
		})
	}
	targets.leave()
	leaveEpochs(g.waiting[:n])
	clear(g.waiting[:n])
	if g.waiting = g.waiting[n:]; len(g.waiting) == 0 {
		g.waiting = nil
	}
	return more
}

// enter reports whether the move will reach all its queues, and at least one target.
func (b *dlqMove) enter(targets *entered) bool {
	return targets.enterQueues([]outgoing{b.send()}) && slices.ContainsFunc(b.stored(), func(box *mailbox) bool { return box.id != 0 && targets.enter(box) })
}

// keepInMailbox ends a move that is impossible now. A dead letter is held back, and tried again.
func (s *shard) keepInMailbox(b *dlqMove, cause string) {
	if b.bulk != nil && b.bulk.forced {
		s.finishMove(b)
		return
	}
	if b.bulk != nil {
		b.bulk.putBack(b.entry, cause)
		return
	}
	switch b.reason {
	case ledger.QueueFull:
		b.box.pauseOverflow()
	case ledger.QueueFullDiscarded: // the next attempt needs the bin too; see binsOverflow
		b.box.startExcess = b.box.startExcess.plus(pendingVolume(b.entry, b.msg))
	}
	b.box.held.rejecter = nil // hold the message for the full holdTime, even if its last rejecter has closed
	s.hold(b.box, b.entry, "A dead letter stays in its queue: "+cause)
}

// needsRetry reports whether a move or the creation of a dead letter queue must be retried.
func (g *dlqMoves) needsRetry() bool {
	stalled := len(g.waiting) > 0 && g.inFlight == 0
	return stalled || len(g.refused) > 0 || g.failed > 0
}

// retry proposes the refused moves again, and retries the failed creations.
func (g *dlqMoves) retry(s *shard) {
	g.waiting = append(g.refused, g.waiting...)
	g.refused = nil
	g.propose(s)
	s.retryCreateDLQs()
}

// logged handles the result of a batch of moves. It is called in log order.
func (g *dlqMoves) logged(s *shard, list []dlqMove, res store.Result, err error) {
	for i := range list {
		list[i].room.release()
	}
	if err != nil {
		s.master.logFailure(err, "Cannot replicate the move of dead letters", "destination", list[0].box.dest.String(), "messages", len(list))
		s.inbox.post(event{kind: evFunc, call: func() {
			g.inFlight--
			if errors.Is(err, store.ErrRefused) {
				g.refused = append(g.refused, list...)
			} // otherwise the messages stay in their queue, and are not delivered until the next term as master
		}})
		return
	}
	var again []dlqMove
	done := list[:0]
	for _, b := range list {
		if !b.entry.Volatile {
			b.exit().applied(&res.Ops[b.last])
		}
		if b.bin != 0 && b.letter != nil { // only the move to the bin may need a retry
			b.arrive(&res.Ops[b.at])
			b.letter, b.to, b.at, b.reason = nil, dlqTarget{}, b.last, ledger.DeadLetterTopic
		}
		if out := &res.Ops[b.at]; (b.letter != nil || b.bin != 0) && out.Code == store.NoQueue {
			again = append(again, b) // the dead letter queue, the bin entry or the source mailbox was deleted in the meantime
			continue
		} else if b.letter != nil && out.Code == store.Done {
			b.arrive(out)
		} else if b.bulk != nil && out.Code != store.Done {
			b.then = b.bulk.missed
		} else if b.bin != 0 && b.entry.Volatile && out.Code == store.Done {
			b.binned = out.Seqs[0]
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
		g.inFlight--
		g.propose(s)
	}})
}

// arrive posts the moved message to its target mailboxes and topics.
func (b *dlqMove) arrive(out *store.Outcome) {
	b.count()
	send := b.send()
	if send.stored > 0 && send.boxes[0].retained != nil {
		b.box.shard.master.retained.publishing.Lock()
		defer b.box.shard.master.retained.publishing.Unlock()
	}
	send.arrive(out, nil)
	b.publishToTopics()
}

// publish passes a message to its targets if the move is not logged.
func (b *dlqMove) publish() {
	if b.letter == nil {
		return
	}
	b.count()
	for _, box := range b.to.boxes {
		box.enqueueVolatile(b.letter, nil, 0, failures{})
	}
	b.publishToTopics()
}

// count counts a moved message in the statistics of its source mailbox.
func (b *dlqMove) count() {
	if b.bulk != nil {
		b.box.stats.dequeued.Add(1)
	} else {
		b.box.stats.dead.Add(1)
		if to := b.stored(); len(to) > 0 && b.letter != nil {
			b.box.countDeadLetter(to[0], len(b.header)+max(len(b.letter.Body), b.entry.Missing))
		}
	}
}

// publishToTopics passes the moved message to the non-durable subscribers of its target topics.
func (b *dlqMove) publishToTopics() {
	topics := b.to.topics()
	audit, published := newTopicAudit(len(topics)), forReplay(b.letter, b.topicTargets())
	for _, t := range topics {
		b.to.epoch.publish(t.master.registry.currentTopic(t), published, b.to.boxes, nil, 0, len(b.to.boxes) > 0, audit)
	}
}

// retryMove retries a move that failed because a queue was deleted. If the source queue was
// deleted, the message has left with it.
func (s *shard) retryMove(b dlqMove) {
	if _, ok := s.master.cfg.Store.Queue(b.box.id); b.box.id != 0 && !ok || b.box.deleted.Load() {
		if b.bulk != nil {
			b.then = b.bulk.missed
		}
		s.finishMove(&b)
		return
	}
	if b.bin != 0 && b.letter == nil {
		s.moveToBin(b)
		return
	}
	b.bin = 0 // the new targets decide whether a dead letter needs the bin
	if b.bulk != nil {
		s.keepInMailbox(&b, "the target was deleted")
		s.mark(b.box)
		return
	}
	if b.bare {
		s.addDeadLetter(b)
		return
	}
	s.resolveDLQ(b)
}

// finishMove completes a move and calls its callback.
func (s *shard) finishMove(b *dlqMove) {
	if n := countInBin(b.entry); n > 0 && b.binned != 0 {
		s.logCount(b.bin, store.Pos{Seq: b.binned}, n)
	}
	s.settleMoved(b.exit())
	if b.then != nil {
		b.then()
	}
}

// settleMoved removes a moved message from the machine of its mailbox.
func (s *shard) settleMoved(x *exit) {
	box := x.box
	if box.machine != nil {
		s.settle(x)
		s.mark(box)
	}
	box.moveEnded(x.entry)
	s.releaseMove(box)
}

// releaseMove decrements the pending moves of a mailbox. When few moves remain, it starts the
// deferred page loads.
func (s *shard) releaseMove(box *mailbox) {
	box.pendingMoves--
	if box.pendingMoves < maxPendingMoves/2 && box.dyingBytes < maxDyingBytes/2 && len(box.deferred) > 0 {
		for _, q := range box.deferred {
			s.loader.inbox.post(q)
		}
		box.deferred = nil
	}
}

// load requests a page. The request is deferred while the mailbox has too many pending moves.
func (s *shard) load(q request) {
	if q.box.pendingMoves >= maxPendingMoves || q.box.dyingBytes >= maxDyingBytes {
		q.box.deferred = append(q.box.deferred, q)
		return
	}
	s.loader.inbox.post(q)
}
