package master

import (
	"context"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

func (c *localConn) Create(d message.Destination) error {
	const op = "create"
	if err := c.auth().mayCreateAll(c.master.dotted(d)); err != nil {
		return err
	}
	if c.Migrates() {
		if err := c.master.sessions.checkClientFinds(op, d); err != nil {
			return err
		}
	}
	if err := c.createAll(op, d); err != nil || d.Kind != message.Topic {
		return err
	}
	return c.master.registry.stored.sync(op)
}

func (c *localConn) CreateForProducer(to message.Destination) error {
	const op = "produce"
	if to.IsZero() {
		return nil
	}
	if err := c.MayProduce(to); err != nil {
		return err
	}
	return c.createAll(op, to)
}

// createAll creates each part of d that is an ordinary queue or topic. It uses the router, so that the
// permissions and limits of a send apply.
func (c *localConn) createAll(op string, d message.Destination) error {
	if err := c.usable(op); err != nil {
		return err
	}
	list, err := c.master.dotted(d).Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: op, Err: err}
	}
	for _, one := range list {
		isPermanentName := !one.Kind.IsTemp() && !wildcard.IsPattern(one.Name)
		if !isPermanentName || isService(c.master.host, one) {
			continue
		}
		if _, err := c.master.router.buildRoute(c.Ctx, op, one, c, func(l leg) bool { return l.to == one }); err != nil {
			return err
		}
	}
	return nil
}

// isService reports whether the broker itself writes or reads the messages of d.
func isService(h *broker.Host, d message.Destination) bool {
	return broker.IsAdvisory(d) || h.ManagesJobs(d) || h.AnswersStatistics(d)
}

// createConfigured creates the destinations of Config.Destinations.
func (reg *registry) createConfigured() {
	defer close(reg.declared)
	reg.createDestinations(reg.master.cfg.Destinations)
}

// createDestinations creates configured destinations, and logs the failures.
func (reg *registry) createDestinations(all []message.Destination) {
	const op = "create destination"
	ms := reg.master
	for _, d := range all {
		d = ms.dotted(d)
		err := broker.CheckName(op, d)
		switch {
		case err != nil:
		case d.Kind == message.Topic:
			err = reg.declareTopic(op, d)
		case d.Kind == message.Queue:
			_, err = reg.queue(ms.ctx, op, d)
		default:
			err = broker.Errorf(broker.KindInvalidDestination, op, "%s: only a connection can create a temporary destination", d)
		}
		if ms.ctx.Err() != nil {
			return
		}
		if err != nil {
			reg.uncreated.Store(d, true)
			ms.logFailure(err, "Cannot create a configured destination", "destination", d.String())
		}
	}
}

// createDLQOp is the operation that creates a dead letter queue. No limit applies to it.
const createDLQOp = "create dead letter queue"

// queue returns the mailbox of a queue, and creates the queue on first use. It may block until the
// creation is logged.
func (reg *registry) queue(ctx context.Context, op string, d message.Destination) (*mailbox, error) {
	return reg.queueFor(ctx, op, d, creator{})
}

// queueFor is like queue. If the queue must be created, the limits of its creator apply.
func (reg *registry) queueFor(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	for {
		reg.mu.RLock()
		b := reg.queues[d.Name]
		if d.Kind == message.TempQueue {
			b, _ = reg.temps[d].(*mailbox)
		}
		reg.mu.RUnlock()
		if b != nil {
			b.baseLane()
			return b, nil
		}
		if d.Kind == message.TempQueue {
			return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s does not exist", d)
		}
		wait, owned := reg.beginCreate(d.Name)
		if !owned {
			select {
			case <-wait:
				continue
			case <-ctx.Done():
				return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
			}
		}
		if by.limited {
			return reg.createQueueDetached(ctx, op, d, by)
		}
		return reg.createQueue(ctx, op, d, by)
	}
}

// createQueueDetached creates a queue on a separate goroutine, so that the creation finishes even
// if the client disconnects. Once proposed, the queue is created in the store in any case, so the
// registry must list and count it.
func (reg *registry) createQueueDetached(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	ms := reg.master
	var box *mailbox
	done := make(chan error, 1)
	ms.conns.Lock() // stop sets closed before it waits for the goroutines
	stopped := ms.conns.closed
	if !stopped {
		ms.wg.Go(func() {
			var err error
			box, err = reg.createQueue(ms.ctx, op, d, by)
			done <- err
		})
	}
	ms.conns.Unlock()
	if stopped {
		return reg.createQueue(ctx, op, d, by)
	}
	select {
	case err := <-done:
		return box, err
	case <-ctx.Done():
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
	}
}

// beginCreate reports whether the caller must create the queue and then call endCreate. Otherwise
// another goroutine is creating the queue, and the channel is closed when that attempt ends.
func (reg *registry) beginCreate(name string) (<-chan struct{}, bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if wait := reg.creating[name]; wait != nil {
		return wait, false
	}
	reg.creating[name] = make(chan struct{})
	return nil, true
}

func (reg *registry) endCreate(name string) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	close(reg.creating[name])
	delete(reg.creating, name)
}

func (reg *registry) createQueue(ctx context.Context, op string, d message.Destination, by creator) (*mailbox, error) {
	defer reg.endCreate(d.Name)
	if err := reg.master.sessions.checkQueue(op, d, by); err != nil {
		return nil, err
	}
	b, taken, err := reg.admitQueue(op, d, by)
	if b != nil || err != nil {
		return b, err
	}
	var batch store.Batch
	batch.CreateQueue(store.KindQueue, d.Name, nil)
	out, err := reg.master.proposeAndWait(ctx, op, &batch, nil)
	if err != nil {
		reg.resources.release(&taken)
		return nil, err
	}
	return reg.createdQueue(d, out.Queue, taken), nil
}

// admitQueue checks the limits for a new queue, and counts it. It returns the mailbox if the queue was
// created since the caller's lookup.
func (reg *registry) admitQueue(op string, d message.Destination, by creator) (b *mailbox, taken charge, err error) {
	if by.user != "" {
		reg.countCreators()
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if b = reg.queues[d.Name]; b != nil {
		return b, taken, nil
	}
	if err = reg.mayAdd(op, d); err == nil {
		taken, err = reg.chargeDestination(op, d, by)
	}
	return nil, taken, err
}

// createdQueue registers a queue that the log has created.
func (reg *registry) createdQueue(d message.Destination, id store.QueueID, taken charge) *mailbox {
	b := reg.newMailbox(d, id, nil)
	b.charge = taken
	reg.recordCreator(b.id, taken.user)
	reg.mu.Lock()
	b.prioritized = b.policy().Prioritized // a reload cannot check a queue that is not registered yet
	reg.addQueue(b)
	reg.mu.Unlock()
	reg.master.observe(Event{Kind: DestinationAdded, Destination: d})
	reg.master.router.listMirrors(d)
	reg.warnIfUnconverted(b) // a restore or retry can bring an old name back
	return b
}

// A quota counts the destinations that match a policy with MaxDestinations.
type quota struct{ queues, topics int }

// of returns the count for the kind of d.
func (q *quota) of(d message.Destination) *int {
	if d.Kind.IsTopic() {
		return &q.topics
	}
	return &q.queues
}

// quotasOf returns a quota for each policy that has MaxDestinations.
func quotasOf(ps *policy.Set) (all map[*policy.Entry]*quota) {
	add := func(e *policy.Entry) {
		if e != nil && e.Policy.MaxDestinations > 0 {
			put(&all, e, new(quota))
		}
	}
	add(ps.Default)
	for i := range ps.Entries {
		add(&ps.Entries[i])
	}
	return all
}

// count updates the quotas for a destination that was added (n is 1) or removed
// (n is -1). The lock is held.
func (reg *registry) count(to message.Destination, n int) {
	if len(reg.quotas) == 0 || broker.IsAdvisory(to) {
		return
	}
	add := func(e *policy.Entry) {
		if q := reg.quotas[e]; q != nil && e.Matches(to) {
			*q.of(to) += n
		}
	}
	ps := &reg.master.rules().Policies
	add(ps.Default)
	for e := range ps.Candidates(to.Name) {
		add(e)
	}
}

// mayAdd refuses a destination that would exceed MaxDestinations of its policy. The lock
// is held.
func (reg *registry) mayAdd(op string, d message.Destination) error {
	if len(reg.quotas) == 0 || op == createDLQOp || broker.IsAdvisory(d) {
		return nil
	}
	e := reg.master.rules().Policies.EntryFor(d)
	if q := reg.quotas[e]; q != nil && *q.of(d) >= e.Policy.MaxDestinations {
		return broker.Errorf(broker.KindResourceLimit, op, "cannot create %s: maxDestinations of the policy for %q is %d, and %d exist",
			d, e.EffectivePattern(), e.Policy.MaxDestinations, *q.of(d))
	}
	return nil
}
