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
var dueMargin = 5 * time.Second

var (
	stagingQueue   = &wire.Destination{Kind: wire.TypeQueue, Name: Waiting}
	schedulerTopic = &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Scheduler.Management"}
)

// schedule moves the scheduled messages.
func (m *mover) moveSchedule(ctx context.Context) error {
	jobs, err := m.nextJobs(ctx)
	if err == nil && len(jobs) > 0 {
		err = m.to.checkScheduler(ctx)
	}
	if err != nil {
		return err
	}
	r, err := m.to.subscribe(ctx, &wire.ConsumerInfo{Destination: stagingQueue, DispatchAsync: true})
	if err != nil {
		return err
	}
	r.batchLimit = m.batchLimit
	for err == nil {
		// What an interruption has left is there at first.
		if err = m.moveStagedJobs(ctx, r); err != nil {
			break
		}
		if jobs, err = m.nextJobs(ctx); err != nil || len(jobs) == 0 {
			break
		}
		err = m.stageJobs(ctx, jobs)
	}
	return errors.Join(err, r.close(ctx))
}

// keepsTime returns an error if a broker delivers scheduled messages at once. Without schedulerSupport ActiveMQ
// takes what is for its scheduler for a message to a topic, which comes into being by that.
func (conn *connection) checkScheduler(ctx context.Context) error {
	if err := conn.sendSchedulerRequest(ctx, nil, wire.Property{Name: propAction, Value: ""}); err != nil {
		return err
	}
	state, err := conn.readAdvisories(ctx)
	if err == nil && state.destinations[*schedulerTopic] {
		err = &peer.Refused{Message: "the new broker would deliver them at once: its schedulerSupport is off"}
	}
	return err
}

// browse returns scheduled messages that are not due soon, at most as many as move at once. The last ones
// are the first to go: where ActiveMQ removes one before others it may fail with a NullPointerException,
// forget what is due at the same time, and not start any more.
func (m *mover) nextJobs(ctx context.Context) (jobs []*job, err error) {
	return m.chooseJobs(func(f func(*job)) error { return m.from.eachJob(ctx, f) })
}

// chooseJobs selects the next batch from the jobs that list shows. Up to ActiveMQ 5.16 several jobs can have
// one id, as the redeliveries of a virtual topic's message do. A removal by that id takes any of them, so
// they move together or not at all.
func (m *mover) chooseJobs(list func(func(*job)) error) (jobs []*job, err error) {
	m.dueSoon, m.listedJobs = 0, map[string]bool{}
	shared, excluded, due := false, map[string]bool{}, map[string]bool{}
	bytes := 0
	choose := func(j *job) {
		jobs, bytes = append(jobs, j), bytes+approxSize(j.listed)
		for len(jobs) > maxPrefetch/2 || len(jobs) > 1 && bytes > cmp.Or(m.batchLimit, batchBytes) {
			jobs, bytes = jobs[1:], bytes-approxSize(jobs[0].listed)
		}
	}
	err = list(func(j *job) {
		shared, m.listedJobs[j.id] = shared || m.listedJobs[j.id], true
		switch {
		case !m.opt.includes(j.listed.OriginalDestination):
			excluded[j.id] = true
		case j.isDue(time.Now()):
			due[j.id] = true
			m.dueSoon++
		default:
			choose(j)
		}
	})
	if err != nil || !shared {
		return jobs, err
	}
	jobs, bytes = nil, 0
	held := Left{"scheduled messages", "some have the same job id as a message for a destination that is not part of the move: include all consumer queues of their virtual topic"}
	err = list(func(j *job) {
		switch {
		case !m.opt.includes(j.listed.OriginalDestination) || due[j.id]:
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
	for _, j := range jobs {
		chosen[j.id] = true
	}
	jobs = nil
	err = list(func(j *job) {
		if chosen[j.id] {
			jobs = append(jobs, j)
		}
	})
	return jobs, err
}

// eachJob calls f for each message that a broker has scheduled.
func (conn *connection) eachJob(ctx context.Context, f func(*job)) error {
	reply, err := conn.createTempQueue(ctx)
	if err != nil {
		return err
	}
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: reply, DispatchAsync: true})
	if err == nil {
		err = conn.sendSchedulerRequest(ctx, reply, wire.Property{Name: propAction, Value: "BROWSE"}, wire.Property{Name: propDue, Value: true})
	}
	for err == nil {
		var b *batch
		if b, err = r.nextBatch(ctx); err != nil || len(b.messages) == 0 {
			break
		}
		for _, d := range b.messages {
			j, err := readJob(d.Message)
			if err != nil {
				return err
			}
			f(j)
		}
		err = conn.Ask(ctx, r.newAck(b.messages, nil))
	}
	if err == nil {
		err = r.close(ctx)
	}
	if err == nil {
		err = conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: reply, OperationType: wire.RemoveDestination})
	}
	return err
}

// manage asks a schedule for something.
func (conn *connection) sendSchedulerRequest(ctx context.Context, reply *wire.Destination, request ...wire.Property) error {
	properties, err := wire.AppendMap(nil, request)
	if err != nil {
		return err
	}
	return conn.Ask(ctx, conn.assignID(&wire.Message{Kind: wire.TypeMessage, Destination: schedulerTopic, ReplyTo: reply, Priority: 4, Timestamp: time.Now().UnixMilli(), Properties: properties}))
}

// hold copies scheduled messages into the queue, the last one first. While they have the number of their
// job they are not scheduled anew, and without an expiration and a time stamp they do not expire there: see record.message.
func (m *mover) stageJobs(ctx context.Context, jobs []*job) error {
	m.lastBatch = len(jobs)
	if err := m.checkImportedJobs(jobs); err != nil {
		return err
	}
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	for _, j := range slices.Backward(jobs) {
		c := *j.listed
		properties, verbatim, err := wire.DecodeProperties(c.Properties)
		if err == nil {
			c.Properties, err = wire.AppendProperties(nil, append(properties, wire.Property{Name: propExpiration, Value: c.Expiration}, wire.Property{Name: propSent, Value: c.Timestamp}, wire.Property{Name: propFrom, Value: m.from.String()}), verbatim)
		}
		if err != nil {
			return err
		}
		c.Destination, c.Expiration, c.Timestamp, c.Persistent, c.TransactionID = stagingQueue, 0, 0, true, tx
		c.TargetConsumerID, c.BrokerPath, c.Cluster = nil, nil, nil
		if err := m.to.Room(); err != nil {
			return err
		}
		if err := m.to.Send(m.to.assignID(&c), nil); err != nil {
			return err
		}
	}
	if err := m.to.step(ctx, tx, wire.CommitOnePhase); err != nil {
		return err
	}
	return m.afterStep("held")
}

// enter has what is in the queue leave the old schedule and enter the new one. What has become due
// meanwhile, and was not removed before, is left to the old broker after all.
func (m *mover) moveStagedJobs(ctx context.Context, r *consumer) error {
	for {
		b, err := r.nextBatch(ctx)
		if err != nil || len(b.messages) == 0 {
			return err
		}
		m.lastBatch = len(b.messages)
		jobs, moved := make([]*job, len(b.messages)), 0
		for i, d := range b.messages {
			if jobs[i], err = readJob(d.Message); err != nil {
				return err
			}
			if jobs[i].from != m.from.String() {
				return fmt.Errorf("a move of scheduled messages from %s was interrupted: finish that one first", jobs[i].from)
			}
			if m.listedJobs[jobs[i].id] && jobs[i].isDue(time.Now()) {
				jobs[i] = nil
				continue
			}
			if err := m.removeJob(ctx, jobs[i].id); err != nil {
				return err
			}
			moved++
		}
		if err := m.afterStep("removed"); err != nil {
			return err
		}
		if err := m.scheduleBatch(ctx, r, b, jobs); err != nil {
			return err
		}
		m.confirmed += moved
		m.count("schedule", moved, b.bytes)
		m.moved++ // another pass finds what was left to the old broker
	}
}

// removals is how often the removal of a scheduled message is tried. ActiveMQ 5.15 fails at some with a
// NullPointerException, and does them the next time.
const removeAttempts = 20

func (m *mover) removeJob(ctx context.Context, id string) (err error) {
	for range removeAttempts {
		err = m.from.sendSchedulerRequest(ctx, nil, wire.Property{Name: propAction, Value: "REMOVE"}, wire.Property{Name: propJob, Value: id})
		if _, refused := errors.AsType[*peer.Refused](err); !refused {
			return err
		}
		if stopped := sleep(ctx, 50*time.Millisecond); stopped != nil {
			return stopped
		}
	}
	return fmt.Errorf("remove scheduled message %s from the old broker: %w", id, err)
}

// scheduleAt puts messages into the new schedule, the first one first, and takes them from the queue.
func (m *mover) scheduleBatch(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	if !m.to.isQuorate() || m.opt.asActiveMQ {
		return m.scheduleEach(ctx, r, b, jobs)
	}
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	now := time.Now() // the same for all keeps their order
	for i, j := range slices.Backward(jobs) {
		if j == nil {
			continue
		}
		w, err := m.scheduledMessage(b.messages[i], j, now)
		if err != nil {
			return err
		}
		w.TransactionID = tx
		if err := m.to.Send(w, nil); err != nil {
			return err
		}
	}
	if err := m.to.Send(r.newAck(b.messages, tx), nil); err != nil {
		return err
	}
	return m.to.step(ctx, tx, wire.CommitOnePhase)
}

// scheduleEach does the same one by one. ActiveMQ schedules after a commit, and forgets that when it is
// killed in between, so it gets them without a transaction. What an interrupted command has scheduled is
// known by its id: up to 5.16 a job has that of its message.
func (m *mover) scheduleEach(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	scheduled := map[string]bool{}
	if err := m.to.eachJob(ctx, func(j *job) { scheduled[j.id] = true }); err != nil {
		return err
	}
	for i, j := range slices.Backward(jobs) {
		if j != nil {
			if err := m.scheduleOne(ctx, b.messages[i], j, scheduled); err != nil {
				return err
			}
		}
		if err := m.to.Ask(ctx, r.newAck(b.messages[i:i+1], nil)); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) scheduleOne(ctx context.Context, staged *wire.MessageDispatch, j *job, scheduled map[string]bool) error {
	now := time.Now()
	w, err := m.scheduledMessage(staged, j, now)
	if err == nil {
		restamp(w, now)
	}
	if err == nil && !scheduled[w.MessageID.String()] {
		err = m.to.Ask(ctx, w)
	}
	if err != nil {
		return err
	}
	return m.afterStep("scheduled")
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
func (m *mover) scheduledMessage(staged *wire.MessageDispatch, j *job, now time.Time) (*wire.Message, error) {
	w, err := j.message(now)
	if err != nil {
		return nil, err
	}
	w.ProducerID, w.MessageID = m.to.producer, scheduledID(j.id, staged.Message.MessageID)
	return w, nil
}
