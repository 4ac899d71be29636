package master

import (
	"context"
	"sync"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A message passes through five stages: accept, route, admit, log and publish. sendTo runs them, and this file has
// them in that order. DESIGN.md lists the stages that each other entrance uses.

func (c *localConn) Send(p broker.Producer, m *message.Message, in broker.Tx, done func(error)) (err error) {
	tx := transactionOf(in)
	s := outgoing{msg: m, producer: p, defaultMode: p.DefaultMode && c.master.cfg.Force == AsSent}
	if p.NoReply && tx == nil {
		s.kind = unconfirmedSend
	}
	s.producer.NoReply, s.producer.DefaultMode = false, false // duplicate detection compares Producer values
	if p.Forwarded {
		err = c.sendForwarded(s, tx, done)
	} else {
		err = c.sendTo(s, tx, done)
	}
	if err != nil && s.kind == unconfirmedSend && !c.edgeRepeats(err) {
		c.LogRefusal(m, err)
	}
	return err
}

// edgeRepeats reports whether the next master gets a send that has failed with err. It does not if the
// broker has ended the connection, or the client's next login has replaced it.
func (c *localConn) edgeRepeats(err error) bool {
	if !broker.EndsConnection(err) || !c.relayed() {
		return false
	}
	return !c.Dropped.Load() && !c.Failed()
}

// hugeBody is the size in bytes above which a send returns only when its message is no longer in flight.
// The protocol keeps its memory reserved until then, so the node does not yet receive the next such message.
const hugeBody = 32 << 20

// sendTo implements Send and its variants.
func (c *localConn) sendTo(send outgoing, tx *transaction, done func(error)) error {
	if err := c.awaitRate(send.msg); err != nil {
		return err
	}
	if tx != nil {
		return c.sendIn(tx, send, done)
	}
	one := [1]outgoing{send}
	s := &one[0]
	if c.nextTag.Owner != 0 {
		s.tag, c.nextTag = c.nextTag, requestTag{} // messages that this one causes have no tag
	}
	if err := c.limitRefusal.Load(); err != nil {
		return *err
	}
	by := c.Principal.Load()
	if answered, err := c.accept(s, done); answered || err != nil {
		return err
	}
	if err := c.route(s); err != nil {
		return err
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
	o.room, o.claimed = a.room, a.claimed
	c.countSend(s.msg)
	c.log(o, c) // publish follows when the log has applied the message
	a.leave()
	if len(s.msg.Body) > hugeBody {
		c.master.admission.awaitRoom(c.Ctx)
	}
	return nil
}

// Stage 1: accept. The rewrites are in send_rewrite.go, and the duplicate keys in send_dedup.go.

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
	if err := c.master.host.CheckSize(m); err != nil && c.entersHere(s) {
		return false, err
	}
	if err := c.maySend(m.Destination); err != nil {
		return false, err
	}
	if err := c.auth().checkMovedOrigin(m, c); err != nil {
		return false, err
	}
	if err := checkRetainable(m); err != nil && s.only == nil {
		return false, err
	}
	m = c.takeFedQueues(s, c.withoutForgeries(m))
	if c.negotiated {
		m = takeLosses(s, m)
	}
	if c.master.host.ManagesJobs(m.Destination) {
		return true, c.manageJobs(m, done)
	}
	if !m.ReplyTo.IsZero() && s.only == nil && c.master.host.AnswersStatistics(m.Destination) {
		return true, c.answerStatistics(m, done)
	}
	m = c.rewrite(s, m)
	if p.ID, err = duplicateID(p, m.Destination); err != nil {
		return false, err
	}
	m, s.shared = c.separate(p, m)
	s.msg, s.size = m, int64(m.Size())
	return false, nil
}

// entersHere reports whether a message enters the cluster at this node. An edge has checked a relayed message, and an
// operator's copy or replay is of a stored one. The nodes that accepted them may have had more memory.
func (c *localConn) entersHere(s *outgoing) bool { return s.kind != copiedSend && !c.relayed() }

// Stage 2: route. The routes of destinations are built and cached in route.go.

// route finds the targets of an accepted message, or attaches a schedule if its properties request one.
func (c *localConn) route(s *outgoing) (err error) {
	var plan *schedule.Plan
	if s.only == nil { // an imported message is never scheduled again
		if plan, err = c.master.scheduler.planOf(s.msg, c); err != nil {
			return err
		}
	}
	if plan == nil {
		err = c.master.router.findTargets(c.Ctx, "send", s, c)
	} else {
		err = c.attachSchedule(s, plan)
	}
	if err != nil {
		return err
	}
	if s.kind == copiedSend {
		if err := c.checkCopy(s); err != nil {
			return err
		}
	}
	c.sendsTo(s.msg.Destination)
	return nil
}

// findTargets sets the target mailboxes and topics of s. It creates missing queues, and may block to do so.
func (r *router) findTargets(ctx context.Context, op string, s *outgoing, from *localConn) error {
	if s.msg = withoutReached(s.msg); s.only != nil {
		return s.routeToOnly(op)
	}
	s.epoch = r.master.registry.epoch.Load()
	rt, err := r.routeFor(ctx, op, s.msg.Destination, s.msg, from)
	if err != nil {
		return err
	}
	if persistent := s.persistsOn(rt); persistent != s.msg.Persistent {
		m := *s.msg
		m.Persistent, s.msg = persistent, &m
		if len(rt.postponed) > 0 { // a filter may select the new delivery mode
			return r.findTargets(ctx, op, s, from)
		}
	}
	s.boxes, s.topics = rt.boxesFor(s.msg, from), rt.topicsFor(s.msg, from)
	s.feedOnce(rt.rules)
	if s.kind.needsRecipient() {
		s.dropLoneMirrors(rt, from)
	}
	s.stored = 0
	if s.wantsStore() {
		s.order()
	}
	if s.msg.Persistent && s.hasUnstoredTargets() && !ReviewOf(ctx).DryRun {
		if err := r.master.relays.exposeRecipients(ctx, op, s); err != nil {
			return err
		}
	}
	if s.retain {
		if err := s.addRetainedTarget(ctx, op, r.master); err != nil {
			return err
		}
	}
	return s.recordTopics(op)
}

// persistsOn reports whether the message is persistent when it takes the route rt.
func (s *outgoing) persistsOn(rt *route) bool {
	if s.defaultMode {
		return rt.persistent || rt.stores
	}
	return rt.persistent || s.msg.Persistent
}

// Stage 3: admit. The steps are in send_admit.go, and the limits in the files of flow control.

// admit waits until the disks, the bytes in flight and the target queues have space for the routed
// messages of one request. by is the principal that passed the permission check. acks free space in their queues.
// After success, the caller must release the reservation and the bytes in flight, and call leave.
func (c *localConn) admit(op string, by *broker.Principal, sends []outgoing, acks []*ackSet) (a admitted, err error) {
	w, err := c.weighRequest(op, sends)
	if err != nil {
		return a, err
	}
	u := &c.master.usage
	for i := range sends {
		if s := &sends[i]; u.blocks(s, w.disk) {
			if err := u.awaitSpace(c.Ctx, c, s, w.disk); err != nil {
				return a, c.closedError(err)
			}
		}
	}
	c.master.work.await(c.Ctx)
	if err := c.holdRelayedSends(sends); err != nil {
		return a, err
	}
	a.inFlight = w.inFlight
	for {
		if err := c.enterTargets(&a, w, op, by, sends, acks); err != nil {
			return a, err
		}
		waits := u.claim(&a, sends, w)
		if waits == nil {
			return a, nil
		}
		a.leave() // a blocked request holds nothing that others need
		a.room.release()
		c.master.admission.release(a.inFlight)
		a = admitted{inFlight: w.inFlight}
		u.awaitConsumers(c.Ctx, waits, w.disk)
		if err := u.awaitSpace(c.Ctx, c, waits, w.disk); err != nil {
			return a, c.closedError(err)
		}
	}
}

// Stage 4: log.

// log proposes an admitted send, which sendApplied then publishes. A message that needs no log entry is published
// in request order instead, with from as its sender.
func (c *localConn) log(o *op, from *localConn) {
	s := o.send
	if !s.logged() {
		o.shardBytes = s.size
		o.local = func() { from.publishUnlogged(s) }
		c.submitSends(o, s.tag)
		return
	}
	b := store.NewBatch()
	s.addTo(c, b)
	s.tag.addTo(b)
	o.bytes, o.applied = s.size, sendApplied
	c.propose(o, b)
}

// addTo adds the operations for the message of a sender to a batch.
func (s *outgoing) addTo(from *localConn, b *store.Batch) {
	ms := from.master
	s.loggedAt = ms.note(b, from.label, store.Note{})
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

// enqueueMemory is the scratch space of enqueue.
type enqueueMemory struct {
	header  []byte
	targets [4]store.Target
}

var enqueueMemories = sync.Pool{New: func() any { return new(enqueueMemory) }}

// enqueue adds the message to a batch.
func (s *outgoing) enqueue(b *store.Batch) {
	m := enqueueMemories.Get().(*enqueueMemory)
	defer enqueueMemories.Put(m)
	m.header = s.msg.AppendHeader(m.header[:0])
	b.Enqueue(store.Enqueue{
		Targets: s.targets(m.targets[:0]), Header: m.header, Body: s.msg.Body,
		Producer: s.producer.Name, Sequence: s.producer.Sequence, ID: s.producer.ID,
	})
}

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

// Stage 5: publish. Topics, unlogged messages and failures are in send_publish.go.

// publish passes a message to its mailboxes and to the non-durable subscribers of its topics. out
// has the positions that the store assigned, and is nil if the message was not logged.
func (c *localConn) publish(s *outgoing, out *store.Outcome) error {
	switch {
	case out == nil:
		c.publishUnlogged(s)
		return nil
	case out.Code != store.Done && out.Code != store.NoQueue:
		return c.notStored(s, out)
	case s.scheduled != nil:
		c.master.scheduler.index.add(c.master.scheduler.index.key(s.msg, out.Job))
		c.master.scheduler.arrived(store.JobPos{Due: s.scheduled.due, ID: out.Job})
		return nil
	}
	c.traceTopics(s)
	if s.stored > 0 && s.boxes[0].retained != nil {
		c.master.retained.publishing.Lock()
		defer c.master.retained.publishing.Unlock()
	}
	arrived := s.arrive(out, c) > 0
	c.publishInMemory(s, 0, arrived) // the op releases the in-flight bytes
	if s.missed(out) {
		return broker.Errorf(broker.KindInvalidDestination, "send", "a target queue of %s was deleted as inactive during the send: send the message again", s.msg.Destination)
	}
	if !arrived && !s.hasUnstoredTargets() {
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s was deleted", s.msg.Destination)
	}
	c.countMissing(s, out)
	return nil
}

// arrive posts the stored positions of a message to the shards, and returns the number of mailboxes
// that received it.
func (s *outgoing) arrive(out *store.Outcome, from *localConn) (n int) {
	var offline map[*shard][]storedCopy
	many := s.stored > store.Width()/16        // 1,024
	weight := s.size / int64(max(s.stored, 1)) // the message no longer counts as in flight
	for i, box := range s.boxes[:s.stored] {
		if i < len(out.Seqs) && out.Seqs[i] != 0 {
			n++
			if box.retained != nil {
				box.retained.arrived(s.msg, store.Pos{Lane: store.Lane(s.lane(i)), Seq: out.Seqs[i]}, s.bodySize())
				for p := range box.retained.replays {
					p.published(s.msg)
				}
				continue
			}
			box.enqueued(s.msg, s.missing > 0)
			if many && s.failed == (failures{}) && box.stats.consumers.Load() == 0 {
				put(&offline, box.shard, append(offline[box.shard], storedCopy{box, s.lane(i), uint64(out.Seqs[i])}))
				continue
			}
			box.shard.arrive(event{kind: evArrive, box: box, from: from, msg: s.msg, weight: weight, missing: s.missing, lane: s.lane(i), seq: uint64(out.Seqs[i]), failed: s.failed})
		}
	}
	for shard, copies := range offline {
		shard.arriveOffline(s.msg, s.missing, copies)
	}
	return n
}
