package master

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

const sessionOp = "change session"

// A sessionBatch is a session.Change on its way to the log. A failed operation does not undo the others
// of its batch, so everything is checked and reserved before the proposal.
type sessionBatch struct {
	c       *localConn
	batch   store.Batch
	effects []func([]store.Outcome) // run in order when the batch is applied
	cleanup []func()                // run in reverse order afterwards, or if the batch is given up

	mayBin                    bool // the batch is small; the store cannot split a batch that uses the bin
	repeated                  bool // an earlier master has committed the change, so the limits already count it
	creates                   bool // the batch creates a subscription or queue that replaces none
	consumers, counted, bytes int  // what the earlier targets add to the limits
}

func (c *localConn) ChangeSession(change session.Change, done func(refused []error, err error)) {
	b := &sessionBatch{c: c}
	refused, err := b.prepare(&change)
	o := &op{name: sessionOp, err: err, done: func(err error) { b.release(); done(refused, err) }}
	switch {
	case err != nil || refused != nil:
		c.submit(o)
	case b.batch.Len() == 0:
		b.applied(nil)
		c.submit(o)
	default:
		o.applied = func(_ *op, res store.Result) error { b.applied(res.Ops); return nil }
		c.propose(o, &b.batch)
	}
}

func (b *sessionBatch) applied(outs []store.Outcome) {
	for _, effect := range b.effects {
		effect(outs)
	}
	if b.creates {
		b.c.missedEpoch.Store(b.c.master.registry.beginEpoch(new(routeEpoch)))
	}
	b.release()
}

func (b *sessionBatch) release() {
	for _, fn := range slices.Backward(b.cleanup) {
		fn()
	}
	b.cleanup = nil
}

// then sets the effect of the operation that was added last.
func (b *sessionBatch) then(effect func(*store.Outcome)) {
	i := b.batch.Len() - 1
	b.effects = append(b.effects, func(outs []store.Outcome) { effect(&outs[i]) })
}

func (b *sessionBatch) finally(fn func()) { b.cleanup = append(b.cleanup, fn) }

func (b *sessionBatch) prepare(change *session.Change) (refused []error, err error) {
	c, client := b.c, b.c.Info().ClientID
	if _, err := c.master.retained.mailbox(c.master.ctx, sessionOp); err != nil {
		return nil, err
	}
	b.mayBin = len(change.Targets)*(64+len(c.UserID()))+len(change.Remove)*32+len(change.Add)*(256+len(client)) < store.PartSize/2
	c.master.registry.countCreators()
	if err := b.lock(change.Targets); err != nil {
		return nil, err
	}
	replaced := client != "" && c.master.conns.byClient(c.clientKey()) != c.main
	if replaced { // a connection that takes the client id after this check waits in Notes
		return nil, broker.ClosedError(sessionOp)
	}
	b.repeated = len(change.Targets) > 0 && b.stored(change.Add)
	for i := range change.Targets {
		t, stage := &change.Targets[i], b.create
		if t.From = withSingleTail(c.master.sessions.dottedTarget(t.From)); t.Action == session.Leave || t.Action == session.Delete {
			stage = b.delete
		}
		if err := stage(t); broker.EndsConnection(err) {
			return nil, err
		} else if err != nil {
			if refused == nil {
				refused = make([]error, len(change.Targets))
			}
			refused[i] = err
		}
	}
	b.forget(client, change.Remove...)
	b.note(client, change.Add...)
	return refused, nil
}

// dottedTarget is dotted for the target of a session. A queue keeps its name if the conversion would split the
// client id or the QoS, so that its topic no longer feeds it. It then works like a queue from before the plug-in.
func (ss *sessions) dottedTarget(d message.Destination) message.Destination {
	ms := ss.master
	converted := ms.dotted(d)
	consumer, topic, _ := wildcard.CutElements(d.Name, 2)
	feeds := func(v policy.VirtualTopic) bool {
		return reaches(v.QueuesOf(ms.separators.dottedTopics(topic)), converted.Name)
	}
	if d.Kind == message.Queue && ms.separators.unconverted(consumer) && !slices.ContainsFunc(ms.rules().virtualTopics(), feeds) {
		return d
	}
	return converted
}

// lock marks the client's notes as changing. It also waits for the running changes to the members of the
// shared subscriptions, and excludes further ones.
func (b *sessionBatch) lock(targets []session.Target) error {
	ret, client := &b.c.master.retained, b.c.Info().ClientID
	var shared []string
	for _, t := range targets {
		if t.Members != "" {
			shared = append(shared, t.Members)
		}
	}
	slices.Sort(shared)
	for _, owner := range slices.Compact(shared) {
		ret.mu.Lock()
		err := ret.awaitNotes(b.c.Ctx, owner)
		if err == nil {
			ret.beginLocked(owner)
			b.finally(func() { ret.end(owner) })
		}
		if ret.mu.Unlock(); err != nil {
			return err
		}
	}
	ret.begin(client)
	b.finally(func() { ret.end(client) })
	return nil
}

// stored reports whether there are names, and the client has a note for each of them.
func (b *sessionBatch) stored(names []string) bool {
	ret := &b.c.master.retained
	ret.mu.Lock()
	defer ret.mu.Unlock()
	own := ret.notes[b.c.Info().ClientID]
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return own[name] == nil })
}

// note stores notes. It replaces an existing note, whose deletion may be in flight.
func (b *sessionBatch) note(owner string, names ...string) {
	ret := &b.c.master.retained
	b.forget(owner, names...)
	for _, name := range names {
		m := ret.logNote(&b.batch, owner, name)
		b.then(func(out *store.Outcome) { ret.noted(m, out) })
	}
}

func (b *sessionBatch) forget(owner string, names ...string) {
	forgotten := b.c.master.retained.logForget(&b.batch, owner, names)
	b.effects = append(b.effects, func([]store.Outcome) { forgotten() })
}

// mailbox returns the durable subscription or queue of a target, or nil.
func (b *sessionBatch) mailbox(t *session.Target) *mailbox {
	reg := &b.c.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	switch {
	case t.From.Kind == message.Queue:
		return reg.queues[t.From.Name]
	case t.Durable != "":
		return reg.subs[subscriber{cmp.Or(t.Group, b.c.Info().ClientID), t.Durable}]
	}
	return nil
}

// members reports whether a shared subscription has the note t.Member, and whether it has other stored members.
func (b *sessionBatch) members(t *session.Target) (joined, others bool) {
	ret := &b.c.master.retained
	ret.mu.Lock()
	defer ret.mu.Unlock()
	all := ret.notes[t.Members]
	for name := range all {
		if others = name != t.Member && name != session.TransientMember; others {
			break
		}
	}
	return all[t.Member] != nil, others
}

func (b *sessionBatch) create(t *session.Target) error {
	c := b.c
	spec := broker.Spec{Destination: t.From, DurableName: t.Durable, Group: t.Group, NoLocal: t.NoLocal}
	all := []message.Destination{t.From}
	err := cmp.Or(broker.CheckName("subscribe", t.From), c.auth().maySubscribe(all, spec.IsDurable(), c.master.rules().virtualTopics()))
	if err == nil && isNew(t) && !b.repeated {
		err = b.admit(t, &spec, all)
	}
	switch box := b.mailbox(t); {
	case err != nil:
	case box != nil:
		if err = c.awaitBackfill(box); err == nil && t.Group != "" {
			_, others := b.members(t)
			err = box.checkStrategy(t.From.Name, others || box.stats.consumers.Load() > 0)
		}
	case spec.IsDurable():
		err = b.createDurable(t, &spec, all)
	case t.From.Kind == message.Queue:
		if err = c.auth().mayCreate(t.From); err == nil { // maySubscribe skips a name that is a pattern
			err = b.createQueue(t)
		}
	}
	if err != nil {
		return err
	}
	if joined, _ := b.members(t); t.Members != "" && !joined {
		b.note(t.Members, t.Member)
	}
	if t.Replaces != "" {
		b.effects = append(b.effects, func([]store.Outcome) { c.replaceSubscription(t.Replaces, b.mailbox(t)) })
	} else if b.mailbox(t) == nil {
		b.creates = true
	}
	return nil
}

// isNew reports whether a target creates a subscription that replaces none.
func isNew(t *session.Target) bool { return t.Action == session.Create && t.Replaces == "" }

// checkStrategy refuses a member of a shared MQTT subscription whose connector maps the filter to another topic, because the
// member would replace the subscription. A subscription without a backlog may follow a changed strategy, unless it is used.
// It may always follow a changed path separator, which applies to all connectors.
func (b *mailbox) checkStrategy(topic string, used bool) error {
	const virtual = "VirtualTopic."
	s := b.durable
	ofSessions := s != nil && broker.IsShared(s) && session.IsSubscription(s.Name)
	if !ofSessions || strings.Contains(s.Topic, ",") || slices.Contains(strings.Split(b.matchedTopics(), ","), topic) {
		return nil
	}
	otherStrategy := topic == virtual+s.Topic || s.Topic == virtual+topic
	if b.pending() == 0 && (!used || !otherStrategy) {
		return nil
	}
	return broker.Errorf(broker.KindInUse, "subscribe", "the shared subscription %s reads the topic %s, but the subscription strategy of this connector or the path separator needs %s: use another group or connector, or delete the subscription",
		broker.Clip(b.name), broker.Clip(s.Topic), broker.Clip(topic))
}

// admit checks the limits for a new subscription, and for the consumer that the caller will open.
func (b *sessionBatch) admit(t *session.Target, spec *broker.Spec, all []message.Destination) error {
	c, rs := b.c, &b.c.master.registry.resources
	err := c.mayConsume(all, b.consumers)
	if t.Stored {
		err = cmp.Or(err, rs.objects.check("subscribe", ownerOverhead+noteOverhead+b.bytes))
	}
	if t.Counted {
		err = cmp.Or(err, rs.checkSubscriptionNotes(b.counted))
	}
	if err != nil {
		return err
	}
	taken, err := c.chargeConsumer(spec, all, c.master.rules().virtualTopics(), 0, 0)
	if err != nil {
		return err
	}
	b.finally(func() { rs.release(&taken) })
	b.consumers++
	if b.bytes += noteOverhead + len(t.From.Name); t.Counted {
		b.counted++
	}
	return nil
}

func (b *sessionBatch) createDurable(t *session.Target, spec *broker.Spec, all []message.Destination) error {
	c, rs := b.c, &b.c.master.registry.resources
	want, err := c.durableFor(spec, all)
	if err != nil {
		return err
	}
	var replaced charge
	if t.Replaces != "" {
		replaced = charge{user: c.account(resConsumer), kind: resConsumer}
	}
	taken, err := rs.takeInPlaceOf("subscribe", durableCharge(c.account(resDurable), &want, nil), &replaced)
	if err != nil {
		return err
	}
	b.finally(func() { rs.release(&taken) })
	if t.Action == session.Create {
		if err := c.master.registry.createTopicOf(&want, c.creator()); err != nil {
			return err
		}
	}
	var f *backfill
	if isNew(t) && c.master.rules().Policies.MayBuffer(want.Topic) {
		spec.Retroactive = true
		f = newBackfill(&subscription{conn: c, spec: *spec}) // the session's consumer waits for it
	}
	created := c.master.durables.logCreation(&b.batch, want, f)
	b.effects = append(b.effects, func(outs []store.Outcome) {
		created(outs, taken)
		taken = charge{}
	})
	return nil
}

func (b *sessionBatch) createQueue(t *session.Target) error {
	ms, reg := b.c.master, &b.c.master.registry
	if !ms.rules().virtualTopics().feed(t.From) && ms.host.ShouldLog("unfed session") {
		ms.cfg.Logger.Warn("No virtual topic feeds the queue of an MQTT session: add the default virtual topic, or remove the connector's subscriptionStrategy", "queue", broker.Clip(t.From.Name))
	}
	if _, owned := reg.beginCreate(t.From.Name); !owned {
		return nil // another request is creating the queue
	}
	b.finally(func() { reg.endCreate(t.From.Name) })
	by := b.c.creator()
	by.limited = t.Action == session.Create
	box, taken, err := ms.registry.admitQueue("subscribe", t.From, by)
	if box != nil || err != nil {
		return err
	}
	b.finally(func() { reg.resources.release(&taken) })
	b.batch.CreateQueue(store.KindQueue, t.From.Name, nil)
	b.then(func(out *store.Outcome) {
		ms.registry.createdQueue(t.From, out.Queue, taken)
		taken = charge{}
	})
	return nil
}

func (b *sessionBatch) delete(t *session.Target) (err error) {
	if t.Members != "" && t.Member != session.TransientMember {
		b.forget(t.Members, t.Member)
	}
	if _, others := b.members(t); t.Action == session.Leave || t.Members != "" && others {
		return nil
	}
	var grace time.Duration
	transient, _ := b.members(&session.Target{Members: t.Members, Member: session.TransientMember})
	if t.Members != "" && (transient || b.c.interrupted()) { // any other member has a note while it is disconnected
		grace = session.SharedGrace
	}
	if box := b.mailbox(t); box != nil {
		err = b.deleteMailbox(box, grace)
	}
	switch {
	case t.Members == "":
	case err == nil:
		b.forget(t.Members, session.TransientMember)
	case broker.KindOf(err) == broker.KindInUse: // other members are connected, or may reconnect
		if grace > 0 && !transient {
			b.note(t.Members, session.TransientMember) // the sweeper finds the subscription by this note
		}
		return nil
	}
	return err
}

func (b *sessionBatch) deleteMailbox(box *mailbox, grace time.Duration) error {
	c, ms := b.c, b.c.master
	x := &exit{box: box, reason: ledger.Unsubscribed, actor: c.label}
	var ended func(store.Outcome, error)
	if box.durable != nil {
		if err := c.auth().mayUseMailbox(box); err != nil {
			return err
		}
		if !box.beginDeleteAfter(grace) {
			return inUse(box.durable)
		}
		if c.Info().Trusted && c.Info().ClientID != "" { // the broker ends an abandoned session
			x.reason = ledger.SubscriptionExpired
		}
		ended = func(out store.Outcome, err error) { ms.durables.deleted(x, &out, err) }
	} else {
		err := cmp.Or(c.auth().mayAll(access.Delete, box.dest), box.checkUnused(sessionOp))
		x.reason, x.user = ledger.Deleted, userOf(c.reviewed(true))
		if q, _ := ms.cfg.Store.Queue(box.id); err == nil && q.Depth > 0 && b.mayBin {
			err = ms.bin.discardVia(c.reviewed(true), sessionOp, box.volume(), 0, func(toBin bool) error { x.toBin = toBin; return nil })
		}
		if err == nil {
			ended, err = ms.registry.beginQueueDeletion(sessionOp, x)
		}
		if err != nil {
			return err
		}
	}
	ended = box.closeIntake(ended)
	x.log(&b.batch)
	outcome, err := store.Outcome{}, broker.ClosedError(sessionOp)
	b.then(func(out *store.Outcome) { outcome, err = *out, nil })
	b.finally(func() { ended(outcome, err) })
	return nil
}

// consumeWithNote implements Outcome.Note. s is nil if the subscription has ended.
func (c *localConn) consumeWithNote(s *subscription, sel broker.Span, note string, done func(error)) {
	b, ret := &sessionBatch{c: c}, &c.master.retained
	o := newAckOp("settle", func(err error) {
		if b.release(); done != nil {
			done(err)
		}
	})
	if _, o.err = ret.mailbox(c.master.ctx, o.name); o.err != nil {
		c.submit(o)
		return
	}
	ret.begin(c.Info().ClientID)
	b.finally(func() { ret.end(c.Info().ClientID) })
	if s != nil {
		_, _ = s.take(o.name, o.ack, sel, nil, nil) // only a named delivery can be refused
	}
	if o.ack.source == nil && c.Ended.Load() { // the message may be back in its queue
		o.err = broker.ClosedError(o.name)
		c.submit(o)
		return
	}
	if o.ack.source != nil {
		o.ack.remove(&b.batch)
		o.undo, b.effects = undoAck, append(b.effects, func(outs []store.Outcome) { o.ack.settled(broker.Outcome{}, outs) })
	}
	b.note(c.Info().ClientID, note)
	o.applied = func(_ *op, res store.Result) error { b.applied(res.Ops); return nil }
	c.propose(o, &b.batch)
}
