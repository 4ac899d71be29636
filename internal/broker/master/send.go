package master

import (
	"errors"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A message passes through five stages: accept, route, admit, log and publish. sendTo shows them in
// order. DESIGN.md lists the stages that each other entrance uses.

func (c *localConn) Send(m *message.Message, tx broker.Tx, done func(error)) error {
	return c.SendFrom(broker.Producer{}, m, tx, done)
}

func (c *localConn) SendFrom(p broker.Producer, m *message.Message, in broker.Tx, done func(error)) (err error) {
	tx := transactionOf(in)
	kind := ordinarySend
	if p.NoReply && tx == nil {
		kind = unconfirmedSend
	}
	if p.NoReply = false; p.Forwarded { // duplicate detection compares Producer values
		err = c.sendForwarded(p, m, tx, done)
	} else {
		err = c.sendTo(outgoing{msg: m, producer: p, kind: kind}, tx, done)
	}
	if err != nil && kind == unconfirmedSend && !c.edgeRepeats(err) {
		c.LogRefusal(m, err)
	}
	return err
}

// edgeRepeats reports whether the next master gets a send that has failed with err. It does not if the
// broker has ended the connection, or the client's next login has replaced it.
func (c *localConn) edgeRepeats(err error) bool {
	return broker.EndsConnection(err) && c.relayed() && !c.Dropped.Load() && !c.Failed()
}

func (c *localConn) SendTo(sub broker.Subscription, m *message.Message, failed uint32, in broker.Tx, done func(error)) error {
	to, tx := sub.(*subscription), transactionOf(in)
	if err := c.mayImport(m.Destination); err != nil {
		return err
	}
	box := to.storedMailbox()
	switch {
	case !c.is(to.conn) || box == nil:
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s is not a single queue or a durable subscription of this connection", to.spec.Destination)
	case box.durable == nil && box.dest != m.Destination, box.durable != nil && !box.subscribesToAny(m.Destination) && len(box.topicsOf(withoutReached(m))) == 0:
		return broker.Errorf(broker.KindInvalidDestination, "send", "a message to %s does not match the consumer of %s", m.Destination, to.spec.Destination)
	}
	if err := c.keepForBatch(box, tx); err != nil {
		return err
	}
	kind := importedSend
	if textProperty(m, message.ReachedProperty) == message.ReachedUnknown {
		kind = unrecordedImport
	}
	return c.sendTo(outgoing{msg: m, only: box, kind: kind, failed: failed}, tx, done)
}

// storedMailbox returns the subscription's mailbox if it has exactly one and that mailbox is in the
// store. Otherwise it returns nil.
func (s *subscription) storedMailbox() *mailbox {
	if s.browser != nil {
		return s.browser.at.Load()
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if len(s.sources) != 1 || s.sources[0].box.id == 0 {
		return nil
	}
	return s.sources[0].box
}

// hugeBody is the size in bytes above which a send returns only when its message is no longer in flight.
// The protocol keeps its memory reserved until then, so the node does not yet receive the next such message.
const hugeBody = 32 << 20

// sendTo implements Send and its variants.
func (c *localConn) sendTo(send outgoing, tx *transaction, done func(error)) error {
	one := [1]outgoing{send}
	s := &one[0]
	if tx == nil && c.nextTag.Owner != 0 {
		s.tag, c.nextTag = c.nextTag, requestTag{} // messages that this one causes have no tag
	}
	if err := c.limitRefusal.Load(); err != nil && tx == nil { // a transaction is refused at its commit, in request order
		return *err
	}
	var journaled int64 // an edge keeps a transacted message as it was before accept
	if tx != nil && c.Info().Node != "" {
		journaled = int64(s.msg.Size())
	}
	by := c.Principal.Load()
	if answered, err := c.accept(s, done); answered || err != nil {
		return err
	}
	if err := c.master.routeOrSchedule(c.Ctx, s, c); err != nil {
		return err
	}
	if s.kind == copiedSend {
		if !s.hasTargets() && s.scheduled == nil {
			return errNoRecipient
		}
		if err := c.master.deadLetters.park("copy", s); err != nil {
			return err
		}
		if s.expiresUnseen() {
			return errNoRecipient
		}
	}
	c.sendsTo(s.msg.Destination)
	if tx != nil {
		s.shared = nil                                     // a commit does not merge routes
		return tx.send(*s, max(journaled-s.size, 0), done) // the commit continues with route
	}
	if err := c.checkSalvaged(s); err != nil {
		return err
	}
	c.master.duplicates.avoidUsedNumber(s, false)
	a, err := c.admit("send", by, one[:], nil)
	if err != nil {
		return err
	}
	if s.shared != nil {
		done = c.master.duplicates.common.sequence(c.master.ctx, s, done)
		c.master.duplicates.mergeRoutes(s)
	}
	o := newSendOp("send", s, done)
	o.room = a.room
	c.stats.enqueued.Add(1)
	c.logAndPublish(o, c)
	a.leave()
	if len(s.msg.Body) > hugeBody {
		c.master.admission.awaitRoom(c.Ctx)
	}
	return nil
}

// Stage 1: accept.

// accept checks a client's message, and gives it the form in which it is stored. A request to the
// broker itself is answered instead, and goes no further.
func (c *localConn) accept(s *outgoing, done func(error)) (answered bool, err error) {
	m, p := s.msg, &s.producer
	if c.master.cfg.Virtual.PathSeparators != "" && s.only == nil {
		m = c.master.dottedMessage(m)
	}
	if err := c.usable("send"); err != nil {
		return false, err
	}
	if err := c.master.host.CheckSize(m); err != nil {
		return false, err
	}
	if err := c.maySend(m.Destination); err != nil {
		return false, err
	}
	if err := c.checkMovedOrigin(m); err != nil {
		return false, err
	}
	if err := checkRetainable(m); err != nil && s.only == nil {
		return false, err
	}
	if m = c.stripForgedAdvisory(c.stripForgedOrigin(c.master.advisor.stripForeign(m))); c.master.cfg.UserIDs {
		m = c.withUserID(m)
	}
	if c.master.host.ManagesJobs(m.Destination) {
		return true, c.manageJobs(m, done)
	}
	if !m.ReplyTo.IsZero() && s.only == nil && c.master.host.AnswersStatistics(m.Destination) {
		return true, c.answerStatistics(m, done)
	}
	if p.Forwarded {
		m = c.withOwners(m)
	} else if c.migrates() && !policy.IsMigrationQueue(m.Destination) {
		m = withJobOwner(m, "") // the job is gone, or has a new id
	}
	if c.master.rules().stamped && s.only == nil && !policy.IsMigrationQueue(m.Destination) {
		m = c.master.rules().stamp(m, c)
	}
	if (s.only == nil || m.Destination.Kind == message.Topic) && c.master.retained.retains(m) { // a fixed queue leads to no topic
		s.retain, m = true, m.Without(broker.PropRetain)
	}
	if m.Wire != nil && m.Wire.Compressed {
		m = withInflateLimit(m, c.master.cfg.Limits.InflatedSize)
	}
	if p.ID, err = duplicateID(p, m.Destination); err != nil {
		return false, err
	}
	m, s.shared = c.separate(p, m)
	s.msg, s.size = m, int64(m.Size())
	return false, nil
}

// Stage 2: route. See route.go.

// Stage 3: admit.

// admitted holds the resources that admit has reserved for a request.
type admitted struct {
	room     reservation
	inFlight int64 // the sum of the sizes of the sends
	entered  entered
	epoch    *routeEpoch
}

// leave must be called as soon as the request is proposed or given up.
func (a *admitted) leave() {
	a.entered.leave()
	a.epoch.leave()
}

// admit waits until the disks, the bytes in flight and the target queues have space for the routed
// messages of one request. by is the principal that passed the permission check. acks free space in their queues.
// After success, the caller must release the reservation and the bytes in flight, and call leave.
func (c *localConn) admit(op string, by *broker.Principal, sends []outgoing, acks []*ackSet) (a admitted, err error) {
	var disk, logged, copies int64
	for i := range sends {
		s := &sends[i]
		if err := c.omitSkipped(s); err != nil {
			return a, err
		}
		if err := c.checkKeepable(op, s); err != nil {
			return a, err
		}
		own, further := s.weigh(&c.master.usage, a.inFlight)
		disk, copies, a.inFlight = disk+own+further, copies+further, a.inFlight+s.size
		if s.logged() {
			logged += own + further
		}
	}
	if err := c.master.usage.checkCopies(op, copies); err != nil {
		return a, err
	}
	u := &c.master.usage
	for i := range sends {
		if s := &sends[i]; u.blocks(s, disk) {
			if err := u.awaitSpace(c.Ctx, c, s, disk); err != nil {
				return a, c.closedError(err)
			}
		}
	}
	if err := c.holdRelayedSends(sends); err != nil {
		return a, err
	}
	var credit reservation
	needs := func() (room reservation, err error) {
		if err := c.recheckRequest(by, sends, acks); err != nil {
			return nil, err
		}
		for i := range sends {
			if err := c.confirmTargets(op, &sends[i], &room); err != nil {
				return nil, err
			}
		}
		credit = room.deduct(acks)
		return room, nil
	}
	for {
		if a.room, err = c.awaitQueueSpace(op, a.inFlight, &sends[0], needs); err != nil {
			return a, err
		}
		a.epoch = c.master.registry.enterEpoch(sends)
		reserved := true
		if a.epoch != nil && slices.ContainsFunc(sends, func(s outgoing) bool { return s.epoch.ended() }) {
			a.room.release() // the routes may have changed
			a.room, err = needs()
			reserved = err == nil && a.room.take() == nil
		}
		if reserved {
			if op == "send" && sends[0].failsAsAWhole() || a.entered.enterQueues(sends) {
				break
			}
			a.room.release()
			err = c.closedError(c.Ctx.Err()) // otherwise needs waits for the deletion
		}
		a.epoch.leave() // a hold must not wait for flow control, or for the reservation of a held send
		if c.master.admission.release(a.inFlight); err != nil {
			return a, err
		}
	}
	credit.force() // a purge can free the space of the consumed messages before the commit
	for box, v := range credit {
		a.room[box] = a.room[box].plus(v)
	}
	if logged > 0 {
		u.take(logged)
	}
	return a, nil
}

// failsAsAWhole reports whether nothing of a send takes effect if the log deletes its queue first.
func (s *outgoing) failsAsAWhole() bool {
	return len(s.boxes) <= 1 && len(s.topics) == 0 && s.note == nil
}

// admitNow is admit for a message of the broker itself. It ignores the disks, and returns the limit of
// a full queue instead of waiting for a consumer.
func (c *localConn) admitNow(op string, s *outgoing) (room reservation, full *queueFull, err error) {
	_, copies := s.weigh(&c.master.usage, 0)
	if err := c.master.usage.checkCopies(op, copies); err != nil {
		return nil, nil, err
	}
	if err := c.master.admission.acquire(c.Ctx, s.size); err != nil {
		return nil, nil, err
	}
	if err = c.confirmTargets(op, s, &room); err == nil {
		if full = room.takeSettled(c.Ctx); full == nil {
			return room, nil, nil
		}
		full.alias = c.nameOf(full.box)
	}
	c.master.admission.release(s.size)
	return nil, full, err
}

// weigh adds the copies of a routed message to s.size. It returns the size of the message, and that
// of its further stored copies. earlier is the size of the preceding messages of the request.
func (s *outgoing) weigh(u *usage, earlier int64) (own, copies int64) {
	if own = s.size; len(s.boxes) > 1 {
		own, copies = int64(s.msg.Size()), s.copyBytes()
		s.size = own*int64(max(len(s.boxes)-s.stored, 1)) + copies // each copy that is not logged may have to be spilled
	}
	s.size = max(s.size, u.fanOutWeight(s.topics, own, earlier))
	return own, copies
}

// copyBytes returns the size of the stored copies after the first. They share only the body.
func (s *outgoing) copyBytes() int64 {
	if s.stored <= 1 {
		return 0
	}
	return int64(s.stored-1) * int64(s.msg.Size()-len(s.msg.Body))
}

// checkCopies bounds the stored copies of one request, which every node holds in memory at once. The
// limit is the memory for the subscriptions themselves, so an ordinary message can reach all of them.
func (u *usage) checkCopies(op string, bytes int64) error {
	ms := u.master
	if bytes <= ms.cfg.Limits.Transaction || bytes <= ms.registry.resources.quotas.ObjectBytes {
		return nil
	}
	return broker.Errorf(broker.KindResourceLimit, op, "the headers of the copies for all queues and subscriptions would take at least %d bytes, and the limit is %d: "+
		"use fewer properties or smaller transactions, or raise broker.memory", bytes, max(ms.cfg.Limits.Transaction, ms.registry.resources.quotas.ObjectBytes))
}

// confirmTargets makes the targets of a message final, and adds the space that they need to room.
func (c *localConn) confirmTargets(op string, s *outgoing, room *reservation) error {
	if err := c.refreshRoute(op, s); err != nil {
		return err
	}
	if err := c.omitSkipped(s); err != nil { // the route may be new, or a bridge may have connected
		return err
	}
	room.needFor(s)
	return nil
}

// closedError replaces err with a KindNotMaster error if the connection's context has ended.
func (c *localConn) closedError(err error) error {
	if err == nil || c.Ctx.Err() == nil {
		return err
	}
	return &broker.Error{Kind: broker.KindNotMaster, Op: "send", Detail: "the connection is closed"}
}

// Stage 4: log.

// logAndPublish completes an admitted send in request order. from is the sender of an unlogged message.
func (c *localConn) logAndPublish(o *op, from *localConn) {
	s := o.send
	if !s.logged() {
		o.shardBytes = s.size
		o.local = func() { _ = from.publish(s, nil) } // only a logged message can miss a target
		c.submitSends(o, s.tag)
		return
	}
	b := new(store.Batch)
	if s.tag.Owner != 0 && len(s.msg.Body) <= store.PartSize {
		b.Grow(s.msg.Size() + len(s.producer.Name) + len(s.producer.ID)) // Size leaves enough space for the tag, whose addition would otherwise copy the message
	}
	s.log(c.master, b)
	s.tag.addTo(b)
	o.bytes, o.applied = s.size, sendApplied
	c.propose(o, b)
}

// log adds the operations for the message to a batch.
func (s *outgoing) log(ms *master, b *store.Batch) {
	switch {
	case s.scheduled != nil:
		s.schedule(ms, b)
	case s.logsOnlyKeys():
		ms.retained.keys.log(s, b)
	default:
		s.enqueue(b)
	}
	if s.note != nil {
		note := noteOf(s.note[0], s.note[1])
		b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: ms.retained.box.id}}, Header: note.AppendHeader(nil)})
	}
}

var headers = sync.Pool{New: func() any { b := make([]byte, 0, 512); return &b }}

// enqueue adds the message to a batch.
func (s *outgoing) enqueue(b *store.Batch) {
	var few [4]store.Target
	targets := s.targets(few[:0])
	h := headers.Get().(*[]byte)
	*h = s.msg.AppendHeader((*h)[:0])
	b.Enqueue(store.Enqueue{
		Targets: targets, Header: *h, Body: s.msg.Body,
		Producer: s.producer.Name, Sequence: s.producer.Sequence, ID: s.producer.ID,
	})
	headers.Put(h)
}

// lane returns the lane of the stored copy in boxes[i].
func (s *outgoing) lane(i int) uint8 {
	if s.lanes != nil {
		return s.lanes[i]
	}
	return s.boxes[i].lane(s.msg)
}

// targets appends the store targets of the message.
func (s *outgoing) targets(to []store.Target) []store.Target {
	to = slices.Grow(to, s.stored)
	for i, box := range s.boxes[:s.stored] {
		to = append(to, store.Target{Queue: box.id, Lane: store.Lane(s.lane(i))})
	}
	if s.needsVolatileTarget() {
		to = append(to, volatileTarget)
	}
	return to
}

// errNumberUsed means that the store reported a duplicate for a message whose Producer has New set.
var errNumberUsed = errors.New("an earlier message has the same sequence number")

// sendApplied handles the result of one logged message.
func sendApplied(o *op, res store.Result) error {
	if res.Ops[0].Code == store.Duplicate && o.send.producer.New {
		return errNumberUsed
	}
	if n := o.send.note; n != nil && len(res.Ops) > 1 {
		o.c.master.retained.noted(noteOf(n[0], n[1]), &res.Ops[1])
	}
	if o.send.logsOnlyKeys() {
		o.c.master.retained.keys.applied(&res.Ops[0])
	}
	return o.c.publish(o.send, &res.Ops[0])
}

// sendUnchecked proposes a message again without duplicate detection.
func (o *op) sendUnchecked() {
	o.send.producer, o.send.msg = broker.Producer{}, o.c.master.identities.asCopy(o.send.msg)
	var b store.Batch
	o.send.log(o.c.master, &b)
	o.send.tag.addTo(&b)
	o.c.master.propose(&b, o.outcome)
}

// Stage 5: publish.

// publish passes a message to its mailboxes and to the non-durable subscribers of its topics. out
// has the positions that the store assigned, and is nil if the message was not logged. For an
// unlogged message, the last shard that receives it releases its in-flight bytes.
func (c *localConn) publish(s *outgoing, out *store.Outcome) error {
	if out == nil && c.master.duplicates.resent(s) {
		c.duplicate(s)
		c.master.admission.release(s.size)
		return nil
	}
	arrived := 0
	if out != nil {
		switch out.Code {
		case store.Done, store.NoQueue:
		case store.Duplicate:
			if s.producer.New {
				return &broker.Error{Kind: broker.KindInvalidArgument, Op: "send", Detail: "message " + s.msg.ID, Err: errNumberUsed}
			}
			c.duplicate(s)
			return nil
		default:
			return broker.Errorf(broker.KindInternal, "send", "the message was not stored in %s: %v", s.msg.Destination, out.Code)
		}
		if s.scheduled != nil {
			c.master.scheduler.arrived(store.JobPos{Due: s.scheduled.due, ID: out.Job})
			c.master.trace.scheduled(s.msg, out.Job, c)
			return nil
		}
	}
	for i := range s.topics {
		c.master.trace.published(s.topics[i].topic, s.msg, c)
	}
	bytes := s.size
	if out != nil {
		if s.stored > 0 && s.boxes[0].retained != nil {
			c.master.retained.publishing.Lock()
			defer c.master.retained.publishing.Unlock()
		}
		arrived, bytes = s.arrive(out, c), 0
	}
	rest := s.boxes[s.stored:]
	each := bytes / int64(max(len(rest)+min(len(s.topics), 1), 1)) // a copy counts until its own shard has handled it
	bytes -= each * int64(len(rest))
	enqueued, targets := arrived > 0 || len(rest)+len(s.late) > 0, append(slices.Clip(s.boxes), s.late...)
	audit, published := c.master.duplicates.published.audit(s), forReplay(s.msg, s.topics)
	for i := len(s.topics) - 1; i >= 0; i-- {
		t := c.master.currentTopic(s.topics[i].topic)
		if s.epoch.publish(t, published, targets, c, bytes, enqueued, audit) {
			bytes = 0
		}
	}
	for _, box := range rest {
		c.adviseQueue(s, box)
		box.enqueueVolatile(s.msg, c, each)
	}
	if bytes > 0 {
		c.master.admission.release(bytes)
	}
	if s.missed(out) {
		return broker.Errorf(broker.KindInvalidDestination, "send", "a target queue of %s was deleted as inactive during the send: send the message again", s.msg.Destination)
	}
	if out != nil && arrived == 0 && len(rest) == 0 && len(s.topics) == 0 {
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s was deleted", s.msg.Destination)
	}
	c.countMissing(s, out)
	return nil
}

// duplicate counts a message that is confirmed and dropped as a duplicate.
func (c *localConn) duplicate(s *outgoing) {
	l := c.master.ledgerOf(s.msg.Destination)
	if l == nil && len(s.boxes) > 0 {
		l = &s.boxes[0].ledger
	}
	c.master.notEnqueued(ledger.Duplicate, s.msg.Destination, l, s.msg, c)
}

// countMissing counts a confirmed message without a target, and each target that was deleted
// before the log applied the message.
func (c *localConn) countMissing(s *outgoing, out *store.Outcome) {
	if to := s.msg.Destination; !s.hasTargets() {
		c.master.notEnqueued(ledger.NoRoute, to, c.master.ledgerOf(to), s.msg, c)
	}
	for i, box := range s.boxes[:s.stored] {
		if out != nil && (i >= len(out.Seqs) || out.Seqs[i] == 0) {
			c.master.notEnqueued(ledger.DestinationDeleted, box.dest, box.topicLedger, s.msg, c)
		}
	}
}

func (s *outgoing) bodySize() int { return max(s.missing, len(s.msg.Body)) }

// missed reports whether a target queue was deleted as inactive just before the message was
// applied.
func (s *outgoing) missed(out *store.Outcome) bool {
	if out == nil {
		return false
	}
	for i, box := range s.boxes[:s.stored] {
		if i < len(out.Seqs) && out.Seqs[i] == 0 && box.lastUse.ended() {
			return true
		}
	}
	return out.Code == store.NoQueue && s.stored > 0 && s.boxes[0].lastUse.ended()
}

// arrive posts the stored positions of a message to the shards, and returns the number of mailboxes
// that received it.
func (s *outgoing) arrive(out *store.Outcome, from *localConn) (n int) {
	var offline map[*shard][]storedCopy
	var now int64
	many := s.stored > store.Width()/16 // 1,024
	for i, box := range s.boxes[:s.stored] {
		if i < len(out.Seqs) && out.Seqs[i] != 0 {
			if n++; n == 1 {
				now = box.shard.master.now()
			}
			if box.retained != nil {
				box.retained.arrived(s.msg, store.Pos{Lane: store.Lane(s.lane(i)), Seq: out.Seqs[i]}, s.bodySize())
				for p := range box.retained.replays {
					p.published(s.msg)
				}
				continue
			}
			box.enqueued(s.msg, s.missing > 0, out.Seqs[i], from, now)
			if many && s.failed == 0 && box.stats.consumers.Load() == 0 {
				put(&offline, box.shard, append(offline[box.shard], storedCopy{box, s.lane(i), uint64(out.Seqs[i])}))
				continue
			}
			box.shard.arrive(event{kind: evArrive, box: box, from: from, msg: s.msg, missing: s.missing, lane: s.lane(i), seq: uint64(out.Seqs[i]), failed: s.failed})
		}
	}
	for shard, copies := range offline {
		shard.arriveOffline(s.msg, s.missing, copies)
	}
	return n
}

// A storedCopy is the position of a message in one mailbox.
type storedCopy struct {
	box  *mailbox
	lane uint8
	seq  uint64
}

// arriveOffline posts the copies for many mailboxes without consumers as one event. A mailbox gets a
// machine only if it has work for one, because the machines would take more memory than the copies.
func (s *shard) arriveOffline(m *message.Message, missing int, copies []storedCopy) {
	s.inbox.post(event{kind: evFunc, call: func() {
		now := s.now()
		for i, c := range copies {
			box, p := c.box, c.box.policy()
			if box.machine == nil && len(box.browsers) == 0 && !p.Advise.Delivery && p.Overflow != policy.OverflowDropOldest {
				box.tail = max(box.tail, c.seq)
				s.expireLater(box, m.Expiration, now)
			} else {
				s.handle(&event{kind: evArrive, box: box, msg: m, missing: missing, lane: c.lane, seq: c.seq})
			}
			if i%roundEvents == roundEvents-1 {
				s.dispatch()
			}
		}
	}})
}
