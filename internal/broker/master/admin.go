package master

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// admin is the part of a master that has the checks and the resources of operators' requests.
type admin struct{ master *master }

// queueOpError returns the error of an operation on a queue: err itself, or an error if the store's
// outcome shows that the queue was already deleted or is locked by a prepared transaction.
func queueOpError(op string, box *mailbox, out store.Outcome, err error) error {
	if err == nil && out.Code == store.NoQueue {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s was deleted", box.dest)
	}
	if err == nil && out.Code == store.NotEmpty {
		return errNotEmpty
	}
	if err == nil && out.Code == store.Locked {
		return broker.Errorf(broker.KindInUse, op, "%s is in use by a prepared XA transaction", box.dest)
	}
	return err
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
	_, box, err := b.lookupQueue(op, name)
	if err != nil {
		return err
	}
	return box.pause(ctx, op, paused)
}

func (b *mailbox) pause(ctx context.Context, op string, paused bool) error {
	var batch store.Batch
	batch.Pause(b.id, paused)
	out, err := b.shard.master.proposeAndWait(ctx, op, &batch, func(out store.Outcome, err error) {
		if err == nil && out.Code == store.Done {
			b.shard.inbox.post(event{kind: evFunc, box: b, call: func() { b.open().Pause(paused) }})
		}
	})
	return queueOpError(op, b, out, err)
}

func (b *Broker) lookupQueue(op, name string) (*master, *mailbox, error) {
	ms := b.current()
	if ms == nil {
		return nil, nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	box, err := ms.registry.lookupQueue(op, name)
	return ms, box, err
}

func (reg *registry) lookupQueue(op, name string) (*mailbox, error) {
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	box := reg.queues[name]
	if box == nil {
		return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s does not exist", message.Destination{Kind: message.Queue, Name: name})
	}
	return box, nil
}

// Create creates a queue or a topic unless it exists. It returns an error if the destination
// exceeds a limit of its policy.
func (b *Broker) Create(ctx context.Context, d message.Destination) error {
	const op = "create"
	ms := b.current()
	if ms == nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	d = ms.dotted(d)
	if err := broker.CheckName(op, d); err != nil {
		return err
	}
	consumerQueue := ms.rules().virtualTopics().feed(d) && withSingleTail(d) == d
	pattern := wildcard.IsPattern(d.Name) && !consumerQueue
	if d.Kind.IsTemp() || pattern || d.Composite() {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s: name a single queue or topic that is not temporary, without wildcards or commas", d)
	}
	if d.Kind == message.Topic {
		return ms.registry.stored.declare(op, d)
	}
	_, err := ms.registry.queueFor(ctx, op, d, creator{outsider: true})
	return err
}

// lookupDurable returns the mailbox of a durable subscription.
func (b *Broker) lookupDurable(op, client, name string) (*master, *mailbox, error) {
	ms := b.current()
	if ms == nil {
		return nil, nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	reg := &ms.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if box := reg.subs[subscriber{client, name}]; box != nil {
		return ms, box, nil
	}
	return ms, nil, broker.ActiveMQError(broker.KindNotFound, "No durable subscription exists for clientID: %s and subscriptionName: %s", client, name)
}

// CreateDurable creates a durable subscription without a connected client.
func (b *Broker) CreateDurable(ctx context.Context, want store.Subscription) error {
	const op = "subscribe"
	ms := b.current()
	if ms == nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if want.Client == "" || want.Name == "" {
		return broker.Errorf(broker.KindInvalidArgument, op, "a durable subscription needs a client id and a name")
	}
	if strings.Contains(want.Topic, "?consumer.") {
		return broker.Errorf(broker.KindInvalidArgument, op, "the topic %q has options, which belong to a consumer: remove them", broker.Clip(want.Topic))
	}
	ms.durables.creating.Lock()
	defer ms.durables.creating.Unlock()
	if _, _, err := b.lookupDurable(op, want.Client, want.Name); err == nil {
		return broker.Errorf(broker.KindInUse, op, "client %q already has a subscription %q", want.Client, want.Name)
	}
	if err := ms.sessions.checkName(op, &want); err != nil {
		return err
	}
	return ms.admin.openDurable(ctx, want)
}

// openDurable opens and closes a consumer of a durable subscription, which it creates if necessary.
func (a *admin) openDurable(ctx context.Context, want store.Subscription) error {
	c := a.master.internalConn(want.Client)
	defer c.Close()
	s, err := c.Subscribe(broker.Spec{Destination: message.Destination{Kind: message.Topic, Name: want.Topic}, DurableName: want.Name, Selector: want.Selector, NoLocal: want.NoLocal, Pull: true})
	if err != nil {
		return err
	}
	return c.await(ctx, func(done func(error)) error { s.Close(done); return nil })
}

// internalProtocol is the protocol of the connections that internalConn returns.
const internalProtocol = "broker"

// internalConn opens a connection for the broker's own use. The connection is not listed in
// Connections. The caller must close it.
func (ms *master) internalConn(client string) *localConn {
	c := ms.newConn(broker.ConnInfo{ID: ms.name("ID:"), ClientID: client, Protocol: internalProtocol}, broker.DiscardOutlet{})
	c.Ctx, c.Cancel = context.WithCancel(ms.ctx)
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
		return &broker.Error{Kind: broker.KindUnknown, Err: ctx.Err()}
	case <-c.master.ctx.Done():
		return &broker.Error{Kind: broker.KindUnknown, Detail: "the broker is stopping"}
	}
}

// Copy sends copies of the selected messages to another destination, and returns their number.
// Messages that arrive during the operation are not copied.
func (b *Broker) Copy(ctx context.Context, name string, s Selection, to message.Destination) (int, error) {
	const op = "copy"
	ms, box, err := b.lookupQueue(op, name)
	if err == nil {
		to = ms.dotted(to)
		err = checkTarget(op, to)
	}
	if err == nil {
		err = ms.checkStores(op, to)
	}
	if err == nil {
		ReviewOf(ctx).Creates = ms.queueCreatedBy(to)
		forward := forwardTo(ms, op, box.dest, to)
		z := &bulkOp{box: box, copies: true, to: func(ctx context.Context, m *message.Message) (*outgoing, error) {
			on, err := forward(ctx, m)
			if err == nil && len(on.boxes) == 0 && !ms.router.reachesTopic(on.msg) {
				return nil, nil
			}
			if err == nil && on.expiresUnseen() {
				err = expiredError(op, to, "")
			}
			return on, err
		}}
		err = z.check(ctx, op, &s)
	}
	if err != nil {
		return 0, err
	}
	done, selected := 0, 0
	z := &bulkOp{box: box, copies: true}
	err = z.eachSelected(ctx, op, &s, false, func(ctx context.Context, page []Seen) error {
		var copies []*message.Message
		for _, seen := range page {
			c := ms.deadLetters.readdressed(seen.Message, box.dest, to).Without(message.BrokerPath) // a bridge would not return it to an earlier broker
			copies = append(copies, ms.keepHidden(c, seen.Message, box.dest))
		}
		n, err := b.postCopies(ctx, copies)
		done, selected = done+n, selected+len(page)
		return err
	})
	if err == nil && z.gap.Len() > 0 && done != s.Most {
		err = broker.Errorf(broker.KindInternal, op, "%d messages were not copied, because %s", z.gap.Len(), z.gap)
	}
	if err == nil && done < selected {
		err = broker.Errorf(broker.KindInvalidArgument, op, "%d of the %d messages were not copied, because no routing rule of %s selects them, or its policy would discard them as expired", selected-done, selected, to)
	}
	return done, err
}

// ErrNoConnection means that no connection has the given id.
var ErrNoConnection = errors.New("no such connection")

// Disconnect closes a connection. The client receives an error that says that an operator closed
// it.
func (b *Broker) Disconnect(id string) error {
	ms := b.current()
	if ms == nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: "disconnect", Detail: "this node is not the master"}
	}
	c := ms.conns.byID(id)
	if c == nil {
		return &broker.Error{Kind: broker.KindNotFound, Op: "disconnect", Detail: id, Err: ErrNoConnection}
	}
	c.Fail(broker.Errorf(broker.KindDisconnected, "disconnect", "an operator has closed the connection"))
	return nil
}

// ResetStatistics resets the counters of a destination. If d is zero, it resets those of all
// destinations and connections.
func (b *Broker) ResetStatistics(d message.Destination) {
	ms := b.current()
	if ms == nil {
		return
	}
	if !d.IsZero() {
		q, t := ms.registry.find(d)
		switch {
		case q != nil:
			q.stats.reset()
		case t != nil:
			t.stats.reset()
			t.durableStats.reset()
		}
		return
	}
	for _, q := range ms.registry.boxes() {
		q.stats.reset()
	}
	for _, t := range ms.registry.allTopics() {
		t.stats.reset()
		t.durableStats.reset()
	}
	for _, c := range ms.conns.list() {
		c.stats.reset()
	}
}

// Holding returns the prepared XA branches that lock messages of a queue.
func (b *Broker) Holding(name string) (all []store.Branch, err error) {
	_, box, err := b.lookupQueue("list transactions", name)
	if err != nil {
		return nil, err
	}
	return box.holding(), nil
}

func (b *mailbox) holding() (all []store.Branch) {
	ms := b.shard.master
	for _, t := range ms.cfg.Store.Branches() {
		if t.State == store.BranchPrepared && slices.ContainsFunc(ms.cfg.Store.Touches(t.Xid), func(t store.Touch) bool { return t.Queue == b.id }) {
			all = append(all, t)
		}
	}
	return all
}
