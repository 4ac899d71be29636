package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A schedule takes part in no transaction, so its messages wait in a queue of the new broker on their
// way, under the number that the old schedule gave them:
//
//  1. The messages are copied into the queue [Waiting].
//  2. They are removed from the old schedule.
//  3. They leave the queue and enter the new schedule, in one transaction.
//
// An interrupted command goes on with what it finds in that queue. What is about to be delivered is
// left to the old broker, and moves with its queue.

// Waiting is the queue of the new broker with scheduled messages on their way.
const Waiting = Records + ".Scheduled"

// soon is how long before its time a message is left to the old broker.
var soon = 5 * time.Second

var (
	waitingQueue = &wire.Destination{Kind: wire.TypeQueue, Name: Waiting}
	management   = &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Scheduler.Management"}
)

// schedule moves the scheduled messages.
func (m *mover) schedule(ctx context.Context) error {
	some, err := m.browse(ctx)
	if err == nil && len(some) > 0 {
		err = m.to.keepsTime(ctx)
	}
	if err != nil {
		return err
	}
	r, err := m.to.read(ctx, &wire.ConsumerInfo{Destination: waitingQueue, DispatchAsync: true})
	if err != nil {
		return err
	}
	r.batchLimit = m.batchLimit
	for err == nil {
		// What an interruption has left is there at first.
		if err = m.enter(ctx, r); err != nil {
			break
		}
		if some, err = m.browse(ctx); err != nil || len(some) == 0 {
			break
		}
		err = m.hold(ctx, some)
	}
	return errors.Join(err, r.close(ctx))
}

// keepsTime returns an error if a broker delivers scheduled messages at once. Without schedulerSupport ActiveMQ
// takes what is for its scheduler for a message to a topic, which comes into being by that.
func (l *link) keepsTime(ctx context.Context) error {
	if err := l.manage(ctx, nil, wire.Property{Name: propAction, Value: ""}); err != nil {
		return err
	}
	there, err := l.advised(ctx)
	if err == nil && there.places[*management] {
		err = &peer.Refused{Message: "the new broker would deliver them at once: its schedulerSupport is off"}
	}
	return err
}

// browse returns scheduled messages that are not due soon, at most as many as move at once. The last ones
// are the first to go: where ActiveMQ removes one before others it may fail with a NullPointerException,
// forget what is due at the same time, and not start any more.
func (m *mover) browse(ctx context.Context) (some []*job, err error) {
	return m.chooseJobs(func(f func(*job)) error { return m.from.eachJob(ctx, f) })
}

// chooseJobs selects the next batch from the jobs that list shows. Up to ActiveMQ 5.16 several jobs can have
// one id, as the redeliveries of a virtual topic's message do. A removal by that id takes any of them, so
// they move together or not at all.
func (m *mover) chooseJobs(list func(func(*job)) error) (some []*job, err error) {
	m.soon, m.listed = 0, map[string]bool{}
	shared, excluded, due := false, map[string]bool{}, map[string]bool{}
	bytes := 0
	choose := func(j *job) {
		some, bytes = append(some, j), bytes+weight(j.shown)
		for len(some) > mostWindow/2 || len(some) > 1 && bytes > cmp.Or(m.batchLimit, batchBytes) {
			some, bytes = some[1:], bytes-weight(some[0].shown)
		}
	}
	err = list(func(j *job) {
		shared, m.listed[j.id] = shared || m.listed[j.id], true
		switch {
		case !m.opt.takes(j.shown.OriginalDestination):
			excluded[j.id] = true
		case j.isDue(time.Now()):
			due[j.id] = true
			m.soon++
		default:
			choose(j)
		}
	})
	if err != nil || !shared {
		return some, err
	}
	some, bytes = nil, 0
	held := Left{"scheduled messages", "some have the same job id as a message for a destination that is not part of the move: include all consumer queues of their virtual topic"}
	err = list(func(j *job) {
		switch {
		case !m.opt.takes(j.shown.OriginalDestination) || due[j.id]:
		case !excluded[j.id]:
			choose(j)
		case !slices.Contains(m.plan.Left, held):
			m.plan.Left = append(m.plan.Left, held)
		}
	})
	if err != nil {
		return nil, err
	}
	chosen := map[string]bool{}
	for _, j := range some {
		chosen[j.id] = true
	}
	some = nil
	err = list(func(j *job) {
		if chosen[j.id] {
			some = append(some, j)
		}
	})
	return some, err
}

// eachJob calls f for each message that a broker has scheduled.
func (l *link) eachJob(ctx context.Context, f func(*job)) error {
	reply, err := l.temporary(ctx)
	if err != nil {
		return err
	}
	r, err := l.read(ctx, &wire.ConsumerInfo{Destination: reply, DispatchAsync: true})
	if err == nil {
		err = l.manage(ctx, reply, wire.Property{Name: propAction, Value: "BROWSE"}, wire.Property{Name: propDue, Value: true})
	}
	for err == nil {
		var b *batch
		if b, err = r.gather(ctx); err != nil || len(b.all) == 0 {
			break
		}
		for _, d := range b.all {
			j, err := readJob(d.Message)
			if err != nil {
				return err
			}
			f(j)
		}
		err = l.Ask(ctx, r.acknowledge(b.all, nil))
	}
	if err == nil {
		err = r.close(ctx)
	}
	if err == nil {
		err = l.Ask(ctx, &wire.DestinationInfo{ConnectionID: l.ID(), Destination: reply, OperationType: wire.RemoveDestination})
	}
	return err
}

// manage asks a schedule for something.
func (l *link) manage(ctx context.Context, reply *wire.Destination, what ...wire.Property) error {
	properties, err := wire.AppendMap(nil, what)
	if err != nil {
		return err
	}
	return l.Ask(ctx, l.own(&wire.Message{Kind: wire.TypeMessage, Destination: management, ReplyTo: reply, Priority: 4, Timestamp: time.Now().UnixMilli(), Properties: properties}))
}

// hold copies scheduled messages into the queue, the last one first. While they have the number of their
// job they are not scheduled anew, and without an expiration and a time stamp they do not expire there: see record.message.
func (m *mover) hold(ctx context.Context, some []*job) error {
	m.lastBatch = len(some)
	if err := m.checkImportedJobs(some); err != nil {
		return err
	}
	tx := m.to.transaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	for _, one := range slices.Backward(some) {
		c := *one.shown
		properties, verbatim, err := wire.DecodeProperties(c.Properties)
		if err == nil {
			c.Properties, err = wire.AppendProperties(nil, append(properties, wire.Property{Name: propExpiration, Value: c.Expiration}, wire.Property{Name: propSent, Value: c.Timestamp}, wire.Property{Name: propFrom, Value: m.from.String()}), verbatim)
		}
		if err != nil {
			return err
		}
		c.Destination, c.Expiration, c.Timestamp, c.Persistent, c.TransactionID = waitingQueue, 0, 0, true, tx
		c.TargetConsumerID, c.BrokerPath, c.Cluster = nil, nil, nil
		if err := m.to.Room(); err != nil {
			return err
		}
		if err := m.to.Send(m.to.own(&c), nil); err != nil {
			return err
		}
	}
	if err := m.to.step(ctx, tx, wire.CommitOnePhase); err != nil {
		return err
	}
	return m.at("held")
}

// enter has what is in the queue leave the old schedule and enter the new one. What has become due
// meanwhile, and was not removed before, is left to the old broker after all.
func (m *mover) enter(ctx context.Context, r *reader) error {
	for {
		b, err := r.gather(ctx)
		if err != nil || len(b.all) == 0 {
			return err
		}
		m.lastBatch = len(b.all)
		jobs, moved := make([]*job, len(b.all)), 0
		for i, d := range b.all {
			if jobs[i], err = readJob(d.Message); err != nil {
				return err
			}
			if jobs[i].from != m.from.String() {
				return fmt.Errorf("a move of scheduled messages from %s was interrupted: finish that one first", jobs[i].from)
			}
			if m.listed[jobs[i].id] && jobs[i].isDue(time.Now()) {
				jobs[i] = nil
				continue
			}
			if err := m.remove(ctx, jobs[i].id); err != nil {
				return err
			}
			moved++
		}
		if err := m.at("removed"); err != nil {
			return err
		}
		if err := m.scheduleAt(ctx, r, b, jobs); err != nil {
			return err
		}
		m.arrived += moved
		m.count("schedule", moved, b.bytes)
		m.moved++ // another pass finds what was left to the old broker
	}
}

// removals is how often the removal of a scheduled message is tried. ActiveMQ 5.15 fails at some with a
// NullPointerException, and does them the next time.
const removals = 20

func (m *mover) remove(ctx context.Context, id string) (err error) {
	for range removals {
		err = m.from.manage(ctx, nil, wire.Property{Name: propAction, Value: "REMOVE"}, wire.Property{Name: propJob, Value: id})
		if _, refused := errors.AsType[*peer.Refused](err); !refused {
			return err
		}
		if stopped := rest(ctx, 50*time.Millisecond); stopped != nil {
			return stopped
		}
	}
	return fmt.Errorf("remove scheduled message %s from the old broker: %w", id, err)
}

// scheduleAt puts messages into the new schedule, the first one first, and takes them from the queue.
func (m *mover) scheduleAt(ctx context.Context, r *reader, b *batch, jobs []*job) error {
	if !m.to.ours() || m.opt.plain {
		return m.scheduleEach(ctx, r, b, jobs)
	}
	tx := m.to.transaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	now := time.Now() // the same for all keeps their order
	for i, j := range slices.Backward(jobs) {
		if j == nil {
			continue
		}
		w, err := m.scheduling(b.all[i], j, now)
		if err != nil {
			return err
		}
		w.TransactionID = tx
		if err := m.to.Send(w, nil); err != nil {
			return err
		}
	}
	if err := m.to.Send(r.acknowledge(b.all, tx), nil); err != nil {
		return err
	}
	return m.to.step(ctx, tx, wire.CommitOnePhase)
}

// scheduleEach does the same one by one. ActiveMQ schedules after a commit, and forgets that when it is
// killed in between, so it gets them without a transaction. What an interrupted command has scheduled is
// known by its id: up to 5.16 a job has that of its message.
func (m *mover) scheduleEach(ctx context.Context, r *reader, b *batch, jobs []*job) error {
	there := map[string]bool{}
	if err := m.to.eachJob(ctx, func(j *job) { there[j.id] = true }); err != nil {
		return err
	}
	for i, j := range slices.Backward(jobs) {
		if j != nil {
			if err := m.scheduleOne(ctx, b.all[i], j, there); err != nil {
				return err
			}
		}
		if err := m.to.Ask(ctx, r.acknowledge(b.all[i:i+1], nil)); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) scheduleOne(ctx context.Context, waits *wire.MessageDispatch, j *job, there map[string]bool) error {
	now := time.Now()
	w, err := m.scheduling(waits, j, now)
	if err == nil {
		restamp(w, now)
	}
	if err == nil && !there[w.MessageID.String()] {
		err = m.to.Ask(ctx, w)
	}
	if err != nil {
		return err
	}
	return m.at("scheduled")
}

// restamp has a scheduled message be sent now: nothing else at an ActiveMQ tells when its delay began. It keeps its
// time to live, which begins with the delivery.
func restamp(m *wire.Message, now time.Time) {
	at := now.UnixMilli()
	if m.Expiration > 0 {
		m.Expiration += at - m.Timestamp
	}
	m.Timestamp = at
}

// scheduling returns what has the new broker schedule a message that waits in the queue.
func (m *mover) scheduling(waits *wire.MessageDispatch, j *job, now time.Time) (*wire.Message, error) {
	w, err := j.message(now)
	if err != nil {
		return nil, err
	}
	w.ProducerID, w.MessageID = m.to.producer, scheduledID(j.id, waits.Message.MessageID)
	return w, nil
}
