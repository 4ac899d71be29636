package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/feature"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// Purge removes all pending messages of a queue. RestoreFromBin can restore them; see Review.
// Unacknowledged deliveries stay with their consumers, but are not redelivered.
func (b *Broker) Purge(ctx context.Context, name string) error {
	r, box, err := b.lookupQueue("purge", name)
	if err != nil {
		return err
	}
	if err := r.handover.beginRemoval("purge"); err != nil {
		return err
	}
	defer r.handover.endRemoval()
	return r.discardAll(ctx, "purge", exit{box: box, reason: ReasonPurged}, func(x *exit) error {
		if x.onlyEmpty {
			out, err := store.Outcome{}, r.syncLog(ctx) // proves that this node is still the master
			if _, exists := r.cfg.Store.Queue(box.id); !exists {
				out.Code = store.NoQueue
			}
			return queueOpError("purge", box, out, err)
		}
		box.intake.purging.Add(1)
		out, err := r.proposeAndWait(ctx, "purge", x.batch(), func(out store.Outcome, err error) {
			defer box.intake.purging.Add(-1)
			if err == nil {
				x.applied(&out)
				info, _ := r.cfg.Store.Queue(box.id)
				box.intake.purged.Store(uint64(info.Last))
				box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.purge(x) }})
			}
		})
		return queueOpError("purge", box, out, err)
	})
}

// queueOpError returns the error of an operation on a queue: err itself, or an error if the store's
// outcome shows that the queue was already deleted or is locked by a prepared transaction.
func queueOpError(op string, box *mailbox, out store.Outcome, err error) error {
	if err == nil && out.Code == store.NoQueue {
		return errorf(KindInvalidDestination, op, "%s was deleted", box.dest)
	}
	if err == nil && out.Code == store.NotEmpty {
		return errNotEmpty
	}
	if err == nil && out.Code == store.Locked {
		return errorf(KindInUse, op, "%s is in use by a prepared XA transaction", box.dest)
	}
	return err
}

// purge discards the pending messages in the mailbox's queue.Machine and in its spill. The
// mailbox's shard calls it.
func (b *mailbox) purge(x *exit) {
	defer b.gate.open()
	if x.resume != nil {
		defer x.resume() // before the arrival of a later persistent message
	}
	b.shard.releaseHeld(b)
	if b.machine != nil {
		b.shard.perform(b) // write the pending spills before the spill is cleared
	}
	b.shard.clearSpill(b)
	b.shard.r.retained.state.clear(b.id, delayPrefix)
	if b.machine == nil {
		return
	}
	b.markSeen(append(b.machine.Outstanding(), b.machine.Returned()...))
	b.purgeBin = x.bin
	b.machine.KeepPurged(x.bin != 0)
	if x.binnedAll {
		b.machine.DivertWaiting() // consumers have returned them since
	}
	x.countVolatile(b.stats.volatile.Load() - int64(b.machine.Purge()))
}

// Pause stops dispatch from a queue until Resume. The pause survives a failover. Consumers can
// still acknowledge, and producers can still send.
func (b *Broker) Pause(ctx context.Context, name string) error {
	return b.pause(ctx, "pause", name, true)
}

// Resume restarts dispatch from a paused queue.
func (b *Broker) Resume(ctx context.Context, name string) error {
	return b.pause(ctx, "resume", name, false)
}

func (b *Broker) pause(ctx context.Context, op, name string, paused bool) error {
	r, box, err := b.lookupQueue(op, name)
	if err != nil {
		return err
	}
	return r.pause(ctx, op, box, paused)
}

func (r *master) pause(ctx context.Context, op string, box *mailbox, paused bool) error {
	var batch store.Batch
	batch.Pause(box.id, paused)
	out, err := r.proposeAndWait(ctx, op, &batch, func(out store.Outcome, err error) {
		if err == nil && out.Code == store.Done {
			box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.open().Pause(paused) }})
		}
	})
	return queueOpError(op, box, out, err)
}

// Delete deletes a queue with its messages. RestoreFromBin can restore them. A queue with consumers is
// refused.
func (b *Broker) Delete(ctx context.Context, name string) error {
	const op = "delete"
	r, box, err := b.lookupQueue(op, name)
	if err != nil {
		return err
	}
	return r.discardQueue(ctx, op, exit{box: box, reason: ReasonDeleted})
}

// checkUnused returns an error if a queue has consumers or prepared transactions.
func (r *master) checkUnused(op string, box *mailbox) error {
	if box.stats.consumers.Load() > 0 {
		return hasConsumersError(box.dest)
	}
	if box.intake.prepared.Load().orZero().messages > 0 || len(r.holding(box)) > 0 {
		return queueOpError(op, box, store.Outcome{Code: store.Locked}, nil)
	}
	return nil
}

// discardQueue deletes a queue that is not in use.
func (r *master) discardQueue(ctx context.Context, op string, x exit) error {
	box := x.box
	if r.cfg.Bin.Keep > 0 { // a new consumer must not get messages that go to the bin
		box.discarding.Add(1)
		defer box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.discarding.Add(-1) }})
	}
	if err := r.checkUnused(op, box); err != nil {
		return err
	}
	return r.discardAll(ctx, op, x, func(x *exit) error {
		out, err := r.deleteQueue(ctx, op, x)
		return queueOpError(op, box, out, err)
	})
}

func (c *localConn) Delete(d message.Destination, done func(error)) {
	const op = "delete"
	d = c.r.dotted(d)
	asked := d
	if d.Kind != message.Topic {
		asked.Kind = message.Queue // the name is looked up among the queues
	}
	err := c.mayAll(access.Delete, asked)
	if err != nil {
	} else if d.Kind == message.Topic {
		if err = c.r.checkNoSubscribers(op, d); err == nil {
			err = c.r.forgetTopic(op, d.Name)
		}
	} else if box, none := c.r.lookupQueue(op, d.Name); none == nil {
		err = c.deleteQueue(op, box)
	}
	c.submit(failedOp(op, done, err))
}

// deleteQueue deletes a queue for a client. The messages may be meant for other clients, so the
// request is refused if the bin cannot keep them. A queue with a name such as
// Consumer.CLIENT:QOS.VirtualTopic.X is the subscription of a stored session, which its own client
// can always end. An edge of 0.3 does that with this request.
func (c *localConn) deleteQueue(op string, box *mailbox) error {
	own := strings.HasPrefix(c.info.Protocol, "mqtt") && strings.HasPrefix(box.name, "Consumer.") && strings.Contains(box.name, "_ONCE.VirtualTopic.")
	return c.r.discardQueue(c.reviewed(own), op, exit{box: box, reason: ReasonDeleted, actor: c.label})
}

// checkNoSubscribers returns an error if a topic has subscribers or durable subscriptions. A topic
// without them has no stored state to delete.
func (r *master) checkNoSubscribers(op string, d message.Destination) error {
	reg := &r.registry
	reg.mu.RLock()
	t := reg.topics[d.Name]
	reg.mu.RUnlock()
	if t != nil && t.subscribers.Load() != nil {
		return hasConsumersError(d)
	}
	if len(reg.durablesOf(d.Name)) > 0 {
		return errorf(KindInUse, op, "%s has durable subscriptions", d)
	}
	return nil
}

func hasConsumersError(d message.Destination) error {
	return activeMQError(KindInUse, "Destination still has an active subscription: %s", d)
}

func (c *localConn) DeleteUnused(queue string, done func(error)) {
	const op = "delete"
	c.submit(failedOp(op, done, c.deleteUnused(op, queue)))
}

func (c *localConn) deleteUnused(op, queue string) error {
	if err := c.may(access.Delete, message.Destination{Kind: message.Queue, Name: queue}); err != nil {
		return err
	}
	r := c.r
	box, err := r.lookupQueue(op, queue)
	if err != nil {
		return err
	}
	if !box.unused() {
		return errorf(KindInUse, op, "%s has consumers or messages", box.dest)
	}
	err = r.exitIfEmpty(op, exit{box: box, reason: ReasonDeleted}, func(x *exit) error {
		out, err := r.deleteQueue(c.ctx, op, x)
		return queueOpError(op, box, out, err)
	})
	if errors.Is(err, errNotEmpty) {
		return errorf(KindInUse, op, "%s has messages", box.dest)
	}
	return err
}

// queueDeleted updates the master's state after the log has applied the deletion of a queue.
func (r *master) queueDeleted(name string, box *mailbox) {
	r.registry.mu.Lock()
	if r.registry.queues[name] == box {
		r.registry.dropQueue(box)
	}
	r.registry.mu.Unlock()
	r.registry.resources.release(&box.charge)
	box.end(ReasonDeleted)
	r.observe(Event{Kind: DestinationRemoved, Destination: box.dest})
}

func (b *Broker) lookupQueue(op, name string) (*master, *mailbox, error) {
	r := b.current()
	if r == nil {
		return nil, nil, &Error{Kind: KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	box, err := r.lookupQueue(op, name)
	return r, box, err
}

func (r *master) lookupQueue(op, name string) (*mailbox, error) {
	r.registry.mu.RLock()
	defer r.registry.mu.RUnlock()
	box := r.registry.queues[name]
	if box == nil {
		return nil, errorf(KindInvalidDestination, op, "%s does not exist", message.Destination{Kind: message.Queue, Name: name})
	}
	return box, nil
}

// Create creates a queue or a topic unless it exists. It returns an error if the destination
// exceeds a limit of its policy.
func (b *Broker) Create(ctx context.Context, d message.Destination) error {
	const op = "create"
	r := b.current()
	if r == nil {
		return &Error{Kind: KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if err := checkName(op, d); err != nil {
		return err
	}
	if d.Kind.IsTemp() || wildcard.IsPattern(d.Name) || d.Composite() {
		return errorf(KindInvalidDestination, op, "%s: name a single queue or topic that is not temporary, without wildcards or commas", d)
	}
	if d.Kind == message.Topic {
		return r.registry.stored.declare(op, d)
	}
	_, err := r.queue(ctx, op, d)
	return err
}

// DeleteTopic deletes a topic that has no subscriptions.
func (b *Broker) DeleteTopic(name string) error {
	const op = "delete"
	r, d := b.current(), message.Destination{Kind: message.Topic, Name: name}
	if r == nil {
		return &Error{Kind: KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	<-r.registry.stored.restored
	if _, t := r.find(d); t == nil {
		return errorf(KindInvalidDestination, op, "%s does not exist", d)
	}
	if err := r.checkNoSubscribers(op, d); err != nil {
		return err
	}
	return r.forgetTopic(op, name)
}

// lookupDurable returns the mailbox of a durable subscription.
func (b *Broker) lookupDurable(op, client, name string) (*master, *mailbox, error) {
	r := b.current()
	if r == nil {
		return nil, nil, &Error{Kind: KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	reg := &r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if box := reg.subs[subscriber{client, name}]; box != nil {
		return r, box, nil
	}
	return r, nil, activeMQError(KindNotFound, "No durable subscription exists for clientID: %s and subscriptionName: %s", client, name)
}

// CreateDurable creates a durable subscription without a connected client.
func (b *Broker) CreateDurable(ctx context.Context, want store.Subscription) error {
	const op = "subscribe"
	r := b.current()
	if r == nil {
		return &Error{Kind: KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if want.Client == "" || want.Name == "" {
		return errorf(KindInvalidArgument, op, "a durable subscription needs a client id and a name")
	}
	if _, _, err := b.lookupDurable(op, want.Client, want.Name); err == nil {
		return errorf(KindInUse, op, "client %q already has a subscription %q", want.Client, want.Name)
	}
	c := r.internalConn(want.Client)
	defer c.Close()
	s, err := c.Subscribe(Spec{Destination: message.Destination{Kind: message.Topic, Name: want.Topic}, DurableName: want.Name, Selector: want.Selector, NoLocal: want.NoLocal, Pull: true})
	if err != nil {
		return err
	}
	return c.await(ctx, func(done func(error)) error { s.Close(done); return nil })
}

// DeleteDurable deletes a durable subscription with its pending messages. RestoreFromBin can restore
// them. An active subscription is refused. So is one to which a prepared XA branch sends, unless the
// request is forced.
func (b *Broker) DeleteDurable(ctx context.Context, client, name string) error {
	r, box, err := b.lookupDurable("unsubscribe", client, name)
	if err != nil {
		return err
	}
	return r.dropDurable(ctx, "unsubscribe", exit{box: box, reason: ReasonDeleted})
}

// internalProtocol is the protocol of the connections that internalConn returns.
const internalProtocol = "broker"

// internalConn opens a connection for the broker's own use. The connection is not listed in
// Connections. The caller must close it.
func (r *master) internalConn(client string) *localConn {
	c := newConn(&connection{connBase: connBase{r: r, info: ConnInfo{ID: r.name("ID:"), ClientID: client, Protocol: internalProtocol}, out: discardOutlet{}}, since: r.cfg.Now()})
	c.ctx, c.cancel = context.WithCancel(r.ctx)
	c.producerSet.named.Store(true) // suppresses producer advisories
	return c
}

// await waits until a request is complete.
func (c *localConn) await(ctx context.Context, request func(done func(error)) error) error {
	ended := make(chan error, 1)
	if err := request(func(err error) { ended <- err }); err != nil {
		return err
	}
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return &Error{Kind: KindUnknown, Err: ctx.Err()}
	case <-c.r.ctx.Done():
		return &Error{Kind: KindUnknown, Detail: "the broker is stopping"}
	}
}

// Post sends a message on an internal connection, and returns when the message is confirmed. It
// returns the message's ID, which it generates if m has none. No permission is checked. With
// Config.UserIDs, the message names the user of WithUser as its sender.
func (b *Broker) Post(ctx context.Context, m *message.Message) (id string, err error) {
	r := b.current()
	if r == nil {
		return "", &Error{Kind: KindNotMaster, Op: "send", Detail: "this node is not the master"}
	}
	c := r.internalConn("")
	defer c.Close()
	c.operator, _ = ctx.Value(operatorKey{}).(string)
	if IsMigrationQueue(m.Destination) {
		return "", errorf(KindInvalidArgument, "send", "%s %s", m.Destination, internalQueue)
	}
	o := *m
	if o.ID == "" {
		o.ID = c.ID() + ":1:1:1"
	}
	if r.cfg.UserIDs {
		o.UserID = userOf(ctx)
	}
	if action, _ := m.Property(propAction); (action == actionRemove || action == actionRemoveAll) && b.ChangesSchedules(m) {
		return o.ID, b.discardJobs(ctx, r, m)
	}
	return o.ID, c.await(ctx, func(done func(error)) error { return c.Send(&o, nil, done) })
}

// postAll sends messages on an internal connection, and may modify them. It returns the number of
// confirmed messages, which is len(all) unless there is an error. The sends are pipelined, so that
// one log flush covers many of them.
func (b *Broker) postAll(ctx context.Context, all []*message.Message) (done int, err error) {
	r := b.current()
	if r == nil {
		return 0, &Error{Kind: KindNotMaster, Op: "send", Detail: "this node is not the master"}
	}
	c := r.internalConn("")
	defer c.Close()
	ended, sent := make(chan error, len(all)), 0
	for i, m := range all {
		if m.ID == "" {
			m.ID = fmt.Sprintf("%s:1:1:%d", c.ID(), i+1)
		} else {
			m = r.asCopy(m)
		}
		if err = c.sendTo(outgoing{msg: m, noDrop: true}, nil, func(err error) { ended <- err }); err != nil {
			break
		}
		sent++
	}
	for range sent {
		select {
		case failed := <-ended:
			if failed == nil {
				done++
			} else if err == nil {
				err = failed
			}
		case <-ctx.Done():
			return done, &Error{Kind: KindUnknown, Op: "send", Err: ctx.Err()}
		case <-r.ctx.Done():
			return done, &Error{Kind: KindUnknown, Op: "send", Detail: "the broker is stopping"}
		}
	}
	return done, err
}

// Copy sends copies of the selected messages to another destination, and returns their number.
// Messages that arrive during the operation are not copied.
func (b *Broker) Copy(ctx context.Context, name string, s Selection, to message.Destination) (int, error) {
	const op = "copy"
	r, box, err := b.lookupQueue(op, name)
	if err == nil {
		err = checkTarget(op, to)
	}
	if err == nil {
		err = r.checkBulkOp(ctx, op, &s, &bulkOp{box: box, copies: true, to: forwardTo(r, op, to)})
	}
	if err != nil {
		return 0, err
	}
	done := 0
	err = r.eachSelected(ctx, op, &s, &bulkOp{box: box, copies: true}, false, func(page []Seen) error {
		var copies []*message.Message
		for _, seen := range page {
			c := *seen.Message
			c.Original, c.Destination = c.Destination, to
			copies = append(copies, &c)
		}
		n, err := b.postAll(ctx, copies)
		done += n
		return err
	})
	return done, err
}

// ErrNoConnection means that no connection has the given id.
var ErrNoConnection = errors.New("no such connection")

// Disconnect closes a connection. The client receives an error that says that an operator closed
// it.
func (b *Broker) Disconnect(id string) error {
	r := b.current()
	if r == nil {
		return &Error{Kind: KindNotMaster, Op: "disconnect", Detail: "this node is not the master"}
	}
	r.conns.Lock()
	c := r.conns.ids[id]
	r.conns.Unlock()
	if c == nil {
		return &Error{Kind: KindNotFound, Op: "disconnect", Detail: id, Err: ErrNoConnection}
	}
	c.fail(errorf(KindInternal, "disconnect", "an operator has closed the connection"))
	return nil
}

// ResetStatistics resets the counters of a destination. If d is zero, it resets those of all
// destinations and connections.
func (b *Broker) ResetStatistics(d message.Destination) {
	r := b.current()
	if r == nil {
		return
	}
	if !d.IsZero() {
		q, t := r.find(d)
		switch {
		case q != nil:
			q.stats.reset()
		case t != nil:
			t.stats.reset()
			t.durableStats.reset()
		}
		return
	}
	for _, q := range r.registry.boxes() {
		q.stats.reset()
	}
	for _, t := range r.registry.allTopics() {
		t.stats.reset()
		t.durableStats.reset()
	}
	for _, c := range r.connections() {
		c.stats.reset()
	}
}

// Holding returns the prepared XA branches that lock messages of a queue.
func (b *Broker) Holding(name string) (all []store.Branch, err error) {
	r, box, err := b.lookupQueue("list transactions", name)
	if err != nil {
		return nil, err
	}
	return r.holding(box), nil
}

func (r *master) holding(box *mailbox) (all []store.Branch) {
	for _, t := range r.cfg.Store.Branches() {
		if t.State == store.BranchPrepared && slices.ContainsFunc(r.cfg.Store.Touches(t.Xid), func(t store.Touch) bool { return t.Queue == box.id }) {
			all = append(all, t)
		}
	}
	return all
}

// A Review accompanies an operator's request that takes messages away: a purge, removal, move,
// retry or deletion. Copies, restores and decisions on XA branches honour it too. Each request runs
// all its checks, and calls proceed before its first change.
type Review struct {
	DryRun bool // change nothing, and return ErrDryRun if the checks pass
	Force  bool // allow a change of an internal queue, and destroy messages that the bin cannot keep

	// The broker sets the following fields. Expected is complete only after a dry run.
	Expected  Change
	Permanent bool   // the messages are destroyed
	Cause     string // why the first message of Change.Left was skipped

	client bool // a client made the request, so it cannot be forced
	owner  bool // see localConn.reviewed
}

// forceHint returns the end of a refusal, which tells an operator the effect of forcing the request.
func (v *Review) forceHint(effect string) string {
	if v.client {
		return ""
	}
	return "; --force (force=true in the API) " + effect
}

// ErrDryRun is the result of a request with Review.DryRun that would have been carried out.
var ErrDryRun = errors.New("dry run: nothing was changed")

type reviewKey struct{}

// WithReview returns a context that carries the review of one request.
func WithReview(ctx context.Context, v *Review) context.Context {
	return context.WithValue(ctx, reviewKey{}, v)
}

// ReviewOf returns the review that ctx carries, or a new one.
func ReviewOf(ctx context.Context) *Review {
	if v, ok := ctx.Value(reviewKey{}).(*Review); ok {
		return v
	}
	return new(Review)
}

// reviewed returns the context of a client's request. owner means that the client explicitly ends its own
// subscription. Such a request is never refused for lack of the bin, because the protocols define it.
func (c *localConn) reviewed(owner bool) context.Context {
	return WithReview(WithUser(c.ctx, c.UserID()), &Review{client: true, owner: owner})
}

// proceed records what a checked request is about to do, and ends a dry run.
func (v *Review) proceed(messages int64, permanent bool) error {
	v.Expected.Done, v.Permanent = int(messages), permanent && messages > 0
	if v.DryRun {
		return ErrDryRun
	}
	return nil
}

// destroys adds the messages that the bin cannot keep to the result of proceed, which has counted the
// pending ones. With Permanent, Expected.Done is the number of destroyed messages.
func (v *Review) destroys(prepared, pending int64) {
	if v.Permanent {
		v.Expected.Done += int(prepared)
	} else if n := prepared + pending; n > 0 {
		v.Expected.Done, v.Permanent = int(n), true
	}
}

// checkInternal refuses a change of an internal queue, unless the request is forced.
func (v *Review) checkInternal(op string, box *mailbox) error {
	if IsMigrationQueue(box.dest) && !v.Force {
		return errorf(KindInvalidArgument, op, "%s %s%s", box.dest, internalQueue, v.forceHint("overrides this protection"))
	}
	return nil
}

// discardVia is the path of every request whose messages belong in the bin. It refuses the request
// if the bin cannot keep them. Otherwise it calls remove. toBin is false only if the bin is disabled,
// or the request is forced or a subscription owner's.
func (r *master) discardVia(ctx context.Context, op string, v volume, remove func(toBin bool) error) error {
	review, toBin := ReviewOf(ctx), r.cfg.Bin.Keep > 0
	others := r.removalBins.arriving.Add(v.bytes) - v.bytes
	defer r.removalBins.arriving.Add(-v.bytes)
	if toBin {
		err := r.checkBin(v.bytes, others)
		if toBin = err == nil; !toBin && review.owner {
			r.cfg.Logger.Warn("A client deletes messages that the bin cannot keep", "request", op, "user", userOf(ctx), "messages", v.messages, "err", err)
		} else if !toBin && !review.Force {
			return errorf(KindResourceLimit, op, "nothing was changed, because the bin cannot keep the %d messages: %v%s", v.messages, err, review.forceHint("destroys them"))
		}
	}
	if err := review.proceed(v.messages, !toBin); err != nil {
		return err
	}
	if toBin {
		if err := r.activate(ctx, op, feature.Bin); err != nil {
			return err
		}
	}
	return remove(toBin)
}

// binGrace is how long no request may displace an entry from a full bin.
const binGrace = time.Hour

// checkBin returns the reason why the bin cannot take further bytes. Running requests add arriving bytes.
func (r *master) checkBin(bytes, arriving int64) error {
	if err := r.checkFeature(feature.Bin); err != nil {
		return fmt.Errorf("its first use needs all nodes, but %w", err)
	}
	if r.usage.store.disk.Load() < binMinFreeSpace {
		return errors.New("the disk is full")
	}
	free := r.binLimit() - arriving
	for _, q := range r.cfg.Store.InBin() {
		if r.cfg.Now().Sub(time.UnixMilli(q.Binned.Wall)) < min(binGrace, r.cfg.Bin.Keep) {
			free -= int64(q.Bytes)
		}
	}
	if bytes > free {
		return fmt.Errorf("they have %d bytes, and binLimit leaves %d", bytes, max(free, 0))
	}
	return nil
}

// discardAll takes all messages out of a mailbox, by a purge or a deletion. propose logs the exit.
//
// An empty mailbox does not need the bin, whose first use rules out a downgrade. Its exit has onlyEmpty
// set, and is repeated with the bin if propose returns errNotEmpty.
func (r *master) discardAll(ctx context.Context, op string, x exit, propose func(*exit) error) error {
	box, review := x.box, ReviewOf(ctx)
	if err := review.checkInternal(op, box); err != nil {
		return err
	}
	if x.user = userOf(ctx); x.actor == nil {
		x.actor = operatorLabel(x.user)
	}
	if x.reason.fate() != fateBin {
		return propose(&x)
	}
	var prepared, held int64 // messages that the bin cannot keep
	if box.durable != nil {
		prepared = box.intake.prepared.Load().orZero().messages
	}
	if x.reason != ReasonPurged {
		held = r.orphanAcks.countVolatile(box)
	}
	switch hasBin := r.cfg.Bin.Keep > 0; {
	case review.Force || review.owner:
	case prepared > 0 && (hasBin || !review.client):
		return errorf(KindInUse, op, "a prepared XA transaction sends messages to the subscription, which the bin cannot keep: end the transaction first%s", review.forceHint("destroys them"))
	case held > 0 && hasBin:
		return errorf(KindInUse, op, "%s has non-persistent messages in an open transaction, which the bin cannot keep: end the transaction first%s", box.dest, review.forceHint("destroys them"))
	}
	defer review.destroys(prepared, held)
	if box.shard.runAndWait(r.ctx, func() {}) != nil { // the shard counts the confirmed non-persistent messages
		return notServing()
	}
	v := box.volume()
	if v.messages == 0 {
		if err := review.proceed(0, false); err != nil {
			return err
		}
		if err := r.exitIfEmpty(op, x, propose); !errors.Is(err, errNotEmpty) {
			return err
		}
		v = box.volume()
	}
	return r.discardVia(ctx, op, v, func(toBin bool) error {
		if x.toBin = toBin; toBin {
			return r.binVolatile(ctx, op, &x, propose)
		}
		return propose(&x)
	})
}

// exitIfEmpty proposes an exit that takes no message, or returns errNotEmpty.
func (r *master) exitIfEmpty(op string, x exit, propose func(*exit) error) error {
	x.onlyEmpty = true
	return r.withholding(op, &x, func() error {
		if x.box.stats.volatile.Load() > 0 {
			return errNotEmpty
		}
		return propose(&x)
	})
}

// errNotEmpty means that a message has arrived before an exit with onlyEmpty.
var errNotEmpty = errors.New("a message has arrived")

// IsMigrationQueue reports whether d is Quorate.Migration or a queue below that name. quorate migrate and
// quorate import keep their progress in these queues, and would duplicate messages if a record were lost. Wildcard
// consumers, bridges, policy entries, composite queues and a forced delivery mode therefore do not apply to them.
func IsMigrationQueue(d message.Destination) bool {
	rest, ok := strings.CutPrefix(d.Name, "Quorate.Migration")
	return ok && d.Kind == message.Queue && (rest == "" || rest[0] == '.')
}

// internalQueue completes the refusal of a request for a migration queue.
const internalQueue = "is internal to quorate import and quorate migrate, which would duplicate messages without its records"

// migrationConnPrefix begins the connection ids of package migrate. It prevents mistakes, and is no
// permission.
const migrationConnPrefix = "ID:quorate-migrate-"

// checkInternalConsumer refuses an application's consumer of a migration queue.
func (c *localConn) checkInternalConsumer(spec *Spec, all []message.Destination) error {
	for _, d := range all {
		if IsMigrationQueue(d) && !spec.Browser && !wildcard.IsPattern(d.Name) && !strings.HasPrefix(c.info.ID, migrationConnPrefix) {
			return errorf(KindInvalidDestination, "subscribe", "%s %s: use a browser to read it", d, internalQueue)
		}
	}
	return nil
}

// checkTarget returns an error if an operator may not move or copy messages to d.
func checkTarget(op string, d message.Destination) error {
	if all, err := d.Split(); err == nil && slices.ContainsFunc(all, IsMigrationQueue) {
		return errorf(KindInvalidArgument, op, "%s %s", d, internalQueue)
	}
	return checkNames(op, d)
}

// A storeClaim applies the store limit to an operator's move or restore. After one refusal it refuses
// every message, so that none overtakes a message that was left behind.
type storeClaim struct {
	planned int64 // bytes that a dry run would have added
	refusal error
}

// take claims space for writing a message of size bytes, which adds the given number of pending
// messages to the store. A move that adds none needs only disk space: operators must be able to
// rearrange a full store.
func (c *storeClaim) take(ctx context.Context, r *master, size, added int) error {
	s, n := &r.usage.store, int64(size)
	switch grows := n * int64(max(added, 0)); {
	case c.refusal != nil:
	case s.disk.Load()-c.planned < n || grows > 0 && (s.refuses(n) || s.left.Load() <= c.planned):
		c.refusal = errorf(KindResourceLimit, "", "the store has no space within its limit of %d bytes: consume messages, free disk space or raise storeUsage", r.usage.storeLimit().max)
	case ReviewOf(ctx).DryRun:
		c.planned += grows
	default:
		r.usage.take(n)
		s.left.Add(-grows) // until the next refresh
	}
	return c.refusal
}

// claimSpace claims space for the routed copies of a message. stored is true if the original is in the store.
func (z *bulkOp) claimSpace(ctx context.Context, on *outgoing, body int, stored bool) error {
	added := 0
	for _, box := range on.boxes {
		if box.id != 0 {
			added++
		}
	}
	if added == 0 {
		return nil
	}
	if stored && !z.copies {
		added--
	}
	return z.space.take(ctx, z.box.shard.r, storedSize(on.msg, body), added)
}
