package master

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// durables creates and deletes the durable subscriptions, and decides how long they last. The registry indexes them.
type durables struct {
	master   *master
	creating sync.Mutex // makes the checks of CreateDurable hold until its subscription exists
	taking   sync.Mutex // makes the check of an owner hold until takeDurable has stored the next one
}

// openDurable opens a durable topic subscription, and creates it in the log if it is new. A
// subscription whose topic, selector or noLocal flag has changed is replaced [JMS 1.1 §6.11.1].
// The backlog of the old subscription goes to the bin, or the replacement is refused.
func (s *subscription) openDurable(all []message.Destination) error {
	c := s.conn
	if err := c.answerMigration(&s.spec); err != nil {
		return err
	}
	want, err := c.durableFor(&s.spec, all)
	if err == nil && c.master.separators.unconverted(want.Topic) {
		err = c.auth().mayReadDurable(want) // includes the alias
	}
	if err == nil {
		err = c.keepOpened(&s.spec, &want)
	}
	if err != nil {
		return err
	}
	box, err := s.durableMailbox(want)
	for err == nil && !box.acquire(s.spec.Group != "" && !s.spec.Exclusive, c.resumesClosing) {
		if !box.awaitDelete(c.Ctx) {
			return inUse(&want)
		}
		box, err = s.durableMailbox(want)
	}
	if err != nil {
		return err
	}
	box.noteBridge(c)
	s.prefetch(box.policy().DurableTopicPrefetch)
	s.attach(s.newSource(box))
	return nil
}

// durableFor returns the durable subscription that a consumer asks for, if it is valid.
func (c *localConn) durableFor(spec *broker.Spec, all []message.Destination) (want store.Subscription, err error) {
	const op = "subscribe"
	if c.master.cfg.NoDurables && !strings.HasPrefix(spec.Group, broker.NonDurableSharedPrefix) {
		return want, broker.Errorf(broker.KindInvalidArgument, wording.Subscribe, wording.NoDurables)
	}
	if c.Info().ClientID == "" {
		return want, broker.Errorf(broker.KindInvalidClientID, op, "a durable subscription needs a client id")
	}
	names := make([]string, len(all))
	for i, d := range all {
		switch {
		case d.Kind == message.TempTopic:
			return want, broker.ActiveMQError(broker.KindInvalidArgument, "A durable subscription cannot be created for a temporary topic.")
		case d.Kind != message.Topic:
			return want, broker.Errorf(broker.KindInvalidDestination, op, "%s is not a topic: only topics have durable subscriptions", d)
		case broker.IsAdvisory(d):
			return want, broker.ActiveMQError(broker.KindInvalidArgument, "Cannot create a durable subscription for an advisory Topic")
		}
		if err := broker.CheckName(op, d); err != nil {
			return want, err
		}
		names[i] = d.Name
	}
	slices.Sort(names) // the order of the names does not matter
	d := message.Destination{Kind: message.Topic, Name: strings.Join(slices.Compact(names), ",")}
	if err := broker.CheckName(op, d); err != nil {
		return want, err
	}
	want = store.Subscription{Client: cmp.Or(spec.Group, c.Info().ClientID), Name: spec.DurableName, Topic: d.Name, Selector: spec.Selector, NoLocal: spec.NoLocal}
	if spec.Group == "" && broker.IsShared(&want) && !c.isTool() {
		return want, broker.Errorf(broker.KindInvalidClientID, op, "client ids that begin with %s or %s are reserved for shared subscriptions", broker.SharedPrefix, broker.NonDurableSharedPrefix)
	}
	if other := c.master.durables.conflicting(&want); other != nil {
		return want, broker.Errorf(broker.KindInUse, op, "client %q already has a subscription %q: a shared and an unshared subscription cannot have the same name", c.Info().ClientID, want.Name)
	}
	return want, nil
}

// withStoredPrefixes returns the destination of spec. If that repeats the stored list of its durable subscription, which has
// no prefixes, it returns the subscription's topics. Split could find other topics, and they would replace the subscription.
func (c *localConn) withStoredPrefixes(spec *broker.Spec) message.Destination {
	if d := spec.Destination; spec.IsDurable() && d.Kind == message.Topic && d.Composite() {
		reg := &c.master.registry
		reg.mu.RLock()
		defer reg.mu.RUnlock()
		if box := reg.subs[subscriber{cmp.Or(spec.Group, c.Info().ClientID), spec.DurableName}]; box != nil && box.durable.Topic == d.Name {
			return box.dest
		}
	}
	return spec.Destination
}

// storedSelector returns the selector of spec, or its stored form for a guest.
func (c *localConn) storedSelector(spec *broker.Spec) string {
	durableGuest := spec.Guest && spec.IsDurable() && c.Info().ClientID != ""
	if plain, converts := strings.CutPrefix(spec.Selector, "convert_string_expressions:"); converts && durableGuest {
		if box := c.master.registry.recipient(c.Info().ClientID, spec.DurableName); box != nil && box.durable.Selector == plain {
			return plain
		}
	}
	return spec.Selector
}

// reopensList reports whether a consumer asks for an existing durable subscription to a list. Such a subscription
// neither keeps its topics nor creates them, so its user needs no permission to create those that were removed.
func (c *localConn) reopensList(spec *broker.Spec, all []message.Destination) bool {
	if !spec.IsDurable() || len(all) < 2 {
		return false
	}
	want, err := c.durableFor(spec, all)
	if err != nil {
		return false
	}
	reg := &c.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	box := reg.subs[subscriber{want.Client, want.Name}]
	return box != nil && box.wildcard && *box.durable == want
}

// durableMailbox returns the mailbox of a durable subscription, which it creates or replaces if necessary.
func (s *subscription) durableMailbox(want store.Subscription) (*mailbox, error) {
	const op = "subscribe"
	c := s.conn
	key := subscriber{want.Client, want.Name}
	reg := &c.master.registry
	var held charge // charge of the new subscription, until its creation is proposed
	defer reg.resources.release(&held)
	for {
		if err := c.usable(op); err != nil {
			return nil, err
		}
		reg.mu.RLock()
		box := reg.subs[key]
		reg.mu.RUnlock()
		switch {
		case box == nil:
			if err := s.admitDurable(&want, &held, c.chargeWidenedBy(&want)); err != nil {
				return nil, err
			}
			taken := held
			held = charge{}
			if err := s.createDurable(want, taken); err != nil {
				return nil, err
			}
		case *box.durable == want && (box.inBackfill() || box.backfillErr == nil):
			if err := s.takeDurable(box); err != nil {
				return nil, err
			}
			return box, c.awaitBackfill(box)
		default:
			if err := c.auth().mayUseMailbox(box); err != nil {
				return nil, err
			}
			if c.isTool() && *box.durable != want { // a client may have changed it since the command's check
				return nil, broker.Errorf(broker.KindInUse, op, "subscription %s has another topic, selector or noLocal flag, which this command does not replace: run it again", broker.Clip(want.Name))
			}
			if old := box.durable; s.spec.Guest && *old != want {
				return nil, broker.Errorf(broker.KindInvalidArgument, op, "subscription %s has the topic %q, the selector %q and noLocal=%t: use these settings, or delete the subscription first",
					broker.Clip(old.Name), broker.Clip(old.Topic), old.Selector, old.NoLocal)
			}
			if err := box.checkStrategy(want.Topic, false); err != nil {
				return nil, err
			}
			// A refused replacement must leave the old subscription in place.
			if err := s.admitDurable(&want, &held, &box.charge); err != nil {
				return nil, err
			}
			if err := s.checkBackfillSpace(&want, box); err != nil {
				return nil, err
			}
			if err := c.dropDurable(op, box, ledger.SubscriptionReplaced); err != nil && broker.KindOf(err) == broker.KindResourceLimit {
				return nil, &broker.Error{Kind: broker.KindResourceLimit, Op: op, Err: err,
					Detail: "subscription " + broker.Clip(want.Name) + " has a backlog for another topic, selector or noLocal flag, so consume it or unsubscribe first"}
			} else if err != nil && !box.awaitDelete(c.Ctx) {
				return nil, err
			}
		}
	}
}

// chargeWidenedBy returns the charge of a bridge's subscription that want widens, or the zero charge. A bridge deletes
// the narrower subscription only after it has the wider one, so it may exceed a limit by one subscription.
func (c *localConn) chargeWidenedBy(want *store.Subscription) *charge {
	reg := &c.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if c.Info().Via != "" {
		for _, box := range reg.clients[want.Client] {
			if box.ofBridge() && box.durable.Topic != want.Topic && wildcard.Includes(want.Topic, box.durable.Topic) {
				return &box.charge
			}
		}
	}
	return &charge{}
}

// admitDurable checks the permissions and limits for a new durable subscription, and stores its
// charge in held. It does nothing if held already has a charge. old is the charge of the
// subscription that the new one replaces, or the zero charge.
func (s *subscription) admitDurable(want *store.Subscription, held, old *charge) (err error) {
	if held.weight > 0 {
		return nil
	}
	c := s.conn
	if err := c.auth().mayAddDurable(want); err != nil {
		return err
	}
	if !usesSessions(c.Info()) && c.Info().Protocol != internalProtocol && !c.Migrates() { // these continue a stored one
		if err := c.master.sessions.checkName("subscribe", want); err != nil {
			return err
		}
	}
	*held, err = c.master.registry.resources.takeInPlaceOf("subscribe", durableCharge(c.account(resDurable), want, s.selector), old)
	if err != nil {
		return err
	}
	return c.master.registry.createTopicOf(want, s.creator())
}

// createTopicOf creates the topic of a new durable subscription within the limits of its creator. addDurable cannot
// refuse the topic, because the log already has the subscription. A pattern or a list creates no topic.
func (reg *registry) createTopicOf(sub *store.Subscription, by creator) (err error) {
	if d := (message.Destination{Kind: message.Topic, Name: sub.Topic}); !wildcard.IsPattern(d.Name) && !d.Composite() {
		_, err = reg.topicFor("subscribe", d, by)
	}
	return err
}

// createDurable logs a new durable subscription, and waits for its backfill if it needs one.
func (s *subscription) createDurable(want store.Subscription, taken charge) error {
	c := s.conn
	var f *backfill
	if s.mayRecover() {
		f = newBackfill(s)
		if err := c.auth().mayReadDurable(want); err != nil { // a replacement has waited for the log since the last check
			c.master.registry.resources.release(&taken)
			return err
		}
	}
	var b store.Batch
	created := c.master.durables.logCreation(&b, want, f)
	err := c.master.proposeThen(c.Ctx, "subscribe", &b, func(res store.Result, err error) {
		if err != nil {
			c.master.registry.resources.release(&taken)
			return
		}
		created(res.Ops, taken)
	})
	if err != nil || f == nil || f.box == nil {
		return err
	}
	return c.awaitBackfill(f.box)
}

// logCreation adds a new durable subscription to a batch. The caller passes the batch's outcomes and the subscription's
// charge to created, which also starts f. f may be nil.
func (ds *durables) logCreation(b *store.Batch, want store.Subscription, f *backfill) (created func([]store.Outcome, charge)) {
	name := subscriptionName(subscriber{want.Client, want.Name})
	if f != nil {
		f.mark(b, name)
	}
	i := b.Len()
	b.CreateQueue(store.KindSubscription, name, &want)
	return func(outs []store.Outcome, taken charge) {
		if f != nil {
			f.marker = outs[i-1].Queue
		}
		if ds.created(outs[i], nil, want, taken, f); f != nil && f.box == nil { // another consumer was first
			f.unmark()
		}
	}
}

// created handles the outcome of the creation of a durable subscription. A subscription that
// already existed is unchanged. taken is the charge for a new subscription, or zero. f may be nil.
func (ds *durables) created(out store.Outcome, err error, want store.Subscription, taken charge, f *backfill) {
	ms := ds.master
	defer ms.registry.resources.release(&taken)
	if err != nil {
		return
	}
	key := subscriber{want.Client, want.Name}
	reg := &ms.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if box := reg.subs[key]; box != nil && box.id == out.Queue {
		return
	}
	info, ok := ms.cfg.Store.Queue(out.Queue)
	if !ok {
		return // the store failed
	}
	box := ms.registry.addDurable(out.Queue, info.Name, info.Subscription, taken)
	box.tail, box.shared.fresh = uint64(info.Last), true
	if f != nil && out.Code == store.Done {
		f.start(box)
	}
	ms.registry.recordCreator(out.Queue, taken.user)
	reg.listed.durables.add(Found{q: box})
	taken = charge{}
}

func (c *localConn) Durables() []store.Subscription {
	reg := &c.master.registry
	reg.mu.RLock()
	boxes := slices.Collect(maps.Values(reg.subs))
	reg.mu.RUnlock()
	var all []store.Subscription
	for _, box := range boxes {
		if c.auth().mayReadStored(box.dest) == nil {
			all = append(all, *box.durable)
		}
	}
	return all
}

func inUse(s *store.Subscription) error {
	return broker.ActiveMQError(broker.KindInUse, "Durable consumer is in use for client: %s and subscriptionName: %s", s.Client, s.Name)
}

// subscriptionName returns the store's queue name for a durable subscription. The name is
// unambiguous for any client id and subscription name.
func subscriptionName(k subscriber) string {
	return clientEscaper.Replace(k.client) + ":" + k.name
}

var clientEscaper = strings.NewReplacer("%", "%25", ":", "%3A")

// subscriberOf is the inverse of subscriptionName.
func subscriberOf(name string) subscriber {
	client, sub, _ := strings.Cut(name, ":")
	return subscriber{strings.NewReplacer("%3A", ":", "%25", "%").Replace(client), sub}
}

// drop deletes a durable subscription that has no consumer. It first blocks new consumers.
func (ds *durables) drop(ctx context.Context, op string, x exit) error {
	box := x.box
	if !box.beginDelete() {
		return inUse(box.durable)
	}
	blocked := true // until a proposal takes over the call of endDelete
	err := ds.master.bin.discardAll(ctx, op, x, func(x *exit) error {
		if !blocked && !box.beginDelete() {
			return inUse(box.durable)
		}
		blocked = false
		out, err := ds.master.proposeDeletion(ctx, op, x, func(out store.Outcome, err error) { ds.deleted(x, &out, err) })
		ReviewOf(ctx).took(ds.master, out.Messages, out.Bin)
		if out.Code == store.NotEmpty {
			return errNotEmpty
		}
		return err
	})
	if blocked {
		box.endDelete(false)
	}
	return err
}

// dropDurable deletes a durable subscription for its owner.
func (c *localConn) dropDurable(op string, box *mailbox, reason ledger.Reason) error {
	return c.master.durables.drop(c.reviewed(false), op, exit{box: box, reason: reason, actor: c.label})
}

// deleted handles the outcome of the deletion of a durable subscription.
func (ds *durables) deleted(x *exit, out *store.Outcome, err error) {
	ms := ds.master
	box, reg := x.box, &ms.registry
	deleted := err == nil && out.Code != store.NotEmpty
	defer box.endDelete(deleted)
	if !deleted {
		return
	}
	x.applied(out)
	reg.mu.Lock()
	ms.registry.removeDurable(box)
	reg.mu.Unlock()
	reg.endBackfill(box)
	box.end(x.reason)
	ms.observe(Event{Kind: SubscriptionRemoved, Destination: box.dest, Durable: box.durable})
}

func (c *localConn) RemoveDurable(client, name string, done func(error)) {
	const op = "unsubscribe"
	reg := &c.master.registry
	reg.mu.RLock()
	box := reg.subs[subscriber{client, name}]
	reg.mu.RUnlock()
	var err error
	if box != nil {
		err = c.auth().mayUseMailbox(box)
	}
	if err == nil && box != nil && c.Info().Via != "" {
		err = c.checkDrained(op, box)
	}
	if err != nil {
	} else if box == nil {
		err = broker.ActiveMQError(broker.KindNotFound, "No durable subscription exists for clientID: %s and subscriptionName: %s", client, name)
	} else if err = c.dropDurable(op, box, ledger.Unsubscribed); err != nil {
		box.retryGate.reopen()
	}
	c.submit(failedOp(op, done, err))
}

// noteEmptyPull records which messages a durable subscription had when a pull found none. Only the shard calls it.
func (b *mailbox) noteEmptyPull() {
	next := b.machine.Mark().Seq + 1
	if b.hasPrepared() {
		next = math.MaxUint64
	}
	b.afterEmptyPull.Store(next)
}

func (b *mailbox) hasPrepared() bool { return b.intake.prepared.Load().orZero().messages > 0 }

// checkDrained refuses a bridge's deletion of a subscription that its last pull has wrongly found empty. A pull misses
// the messages that are delayed, held back, prepared or retried later.
func (c *localConn) checkDrained(op string, box *mailbox) error {
	next := box.afterEmptyPull.Load()
	if next == 0 && c.relayed() && c.Info().Gone == nil { // the connection was resumed, so the pull may have reached an earlier master
		next = math.MaxUint64
	} else if next == 0 {
		return nil // the bridge of an ActiveMQ does not pull
	}
	if err := c.awaitRequests(); err != nil {
		return err
	}
	remains, err := box.hasMessageBefore(next)
	if err != nil {
		return storeError(op, err)
	}
	if remains || !box.retryGate.close() {
		return broker.Errorf(broker.KindInUse, op, "subscription %s has messages that cannot be delivered yet", broker.Clip(box.durable.Name))
	}
	return nil
}

// hasMessageBefore reports whether the mailbox has a stored message with a lower Seq, or a prepared one.
func (b *mailbox) hasMessageBefore(seq uint64) (bool, error) {
	if b.hasPrepared() {
		return true, nil
	}
	for head, err := range b.walk().laneHeads(0) {
		if err != nil {
			return false, err
		}
		if uint64(head.Seq) < seq {
			return true, nil
		}
	}
	return false, nil
}

// conflicting returns the subscription that prevents the creation of want, or nil. A shared
// and an unshared subscription cannot have the same name and client id [JMS 2.0 §8.3.4].
// The groups of MQTT are no client ids.
func (ds *durables) conflicting(want *store.Subscription) *mailbox {
	if session.IsSubscription(want.Name) {
		return nil
	}
	client, shared := strings.CutPrefix(want.Client, broker.SharedPrefix)
	if !shared {
		client = broker.SharedPrefix + client
	}
	reg := &ds.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	return reg.subs[subscriber{client, want.Name}]
}

// owner returns the client id under which the durable subscription is stored.
func (s *subscription) owner() string { return cmp.Or(s.spec.Group, s.conn.Info().ClientID) }

func (c *localConn) Backlogs() (pending map[[2]string]uint64, hidden bool) {
	reg := &c.master.registry
	reg.mu.RLock()
	boxes := slices.Collect(maps.Values(reg.subs))
	reg.mu.RUnlock()
	pending = map[[2]string]uint64{}
	for _, box := range boxes {
		if c.auth().mayReadStored(box.dest) == nil {
			pending[[2]string{box.durable.Client, box.durable.Name}] = box.pending()
		} else {
			hidden = true
		}
	}
	return pending, hidden || c.missesJob() || slices.ContainsFunc(c.master.cfg.Store.Branches(), func(b store.Branch) bool {
		return b.State == store.BranchPrepared && c.auth().mayEnd(c.master.branches.known(b.Xid)) != nil
	})
}

// recipient returns the mailbox of a durable subscription, or of a queue if client is empty. It returns nil if there is none.
func (reg *registry) recipient(client, name string) *mailbox {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if client == "" {
		return reg.queues[name]
	}
	return reg.subs[subscriber{client, name}]
}
