package migrate

import (
	"cmp"
	"context"
	"slices"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// scheduleBatch schedules the jobs at the new broker, the earliest first, and removes them from the
// staging queue. The copy of a nil job is discarded.
func (m *mover) scheduleBatch(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	ctx, done := withBatchGrace(ctx)
	defer done()
	if !m.to.isQuorate() || m.opt.asActiveMQ {
		return m.scheduleEach(ctx, r, b, jobs)
	}
	if err := m.commitJobs(ctx, r, b, jobs); err != nil {
		return err
	}
	arrived := time.Now()
	for i, j := range slices.Backward(jobs) {
		if j == nil || !j.isEndless() {
			continue
		}
		err := m.scheduleMissedRun(ctx, j, arrived)
		if err == nil {
			err = m.to.Ask(ctx, r.newSingleAck(b.messages[i], nil))
		}
		if err == nil {
			err = m.records.deleteNew(ctx, j.stagedName())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// commitJobs schedules the jobs and deletes their copies in one transaction. The copy of an endless job gets a record
// instead, because the time of the commit decides whether it has missed a run.
func (m *mover) commitJobs(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	now := time.Now() // the same time for all jobs preserves their order
	for i, j := range slices.Backward(jobs) {
		var err error
		switch {
		case j == nil || !j.isEndless():
			err = m.to.Send(r.newSingleAck(b.messages[i], tx), nil)
		case m.records.byName[j.stagedName()] != nil:
			continue
		default:
			err = m.recordJob(ctx, tx, &record{name: j.stagedName(), from: j.from, place: scheduledPlace})
		}
		if err == nil && j != nil && !j.present {
			var w *wire.Message
			if w, err = m.scheduledMessage(j, now); err == nil {
				err = m.to.sendIn(ctx, tx, w)
			}
		}
		if err != nil {
			return err
		}
	}
	if err := m.to.step(ctx, tx, wire.CommitOnePhase); err != nil {
		return err
	}
	return m.afterStep("scheduled")
}

// scheduleEach replaces scheduleBatch if the new broker is ActiveMQ. It sends each job without a
// transaction, because ActiveMQ schedules a transacted message only after the commit, and loses the
// message if the broker is killed in between. A job that an interrupted run has already scheduled
// is recognized by its body and job id, if that is the message id.
func (m *mover) scheduleEach(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	scheduled := map[content.Key]bool{}
	if err := m.to.eachJob(ctx, func(j *job) { scheduled[content.NewKey(j.id, string(j.listed.Content))] = true }); err != nil {
		return err
	}
	for i, j := range slices.Backward(jobs) {
		if j != nil {
			if err := m.scheduleOne(ctx, j, scheduled); err != nil {
				return err
			}
		}
		if err := m.to.Ask(ctx, r.newSingleAck(b.messages[i], nil)); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) scheduleOne(ctx context.Context, j *job, scheduled map[content.Key]bool) error {
	// An interrupted run may have scheduled any job that it has removed, and ActiveMQ may list it under another id.
	now, resumed := time.Now(), j.removed.IsZero()
	j.inDoubt, j.toActiveMQ = j.inDoubt || resumed, !m.to.isQuorate()
	w, err := m.scheduledMessage(j, now)
	if err == nil && !(resumed && m.to.jobIDIsMessageID() && scheduled[content.NewKey(w.MessageID.String(), string(w.Content))]) {
		restamp(w, now)
		err = m.to.Ask(ctx, w)
	}
	if err == nil {
		err = m.afterStep("scheduled")
	}
	if err != nil || !j.isEndless() {
		return err
	}
	return m.scheduleMissedRun(ctx, j, time.Now())
}

// cronSkew is how far the new broker's clock may be ahead of the command's.
const cronSkew = 2 * time.Second

// missedRun returns the run that an endless job owed before its arrival, or nil. Several missed runs count as one, as
// after the downtime of a broker. A staged copy can lack the due time, and such a job may always owe one.
func (j *job) missedRun(arrived time.Time) *job {
	if j.cron != "" {
		arrived = arrived.Add(cronSkew)
	}
	if j.due > arrived.UnixMilli() {
		return nil
	}
	run := *j
	if j.cron != "" && j.repeat != 0 {
		run.due += cmp.Or(max(j.delay, 0), j.period)
	} else {
		run.period, run.repeat = 0, 0
	}
	// The run must not be overdue, because an endless series would then skip its first delivery.
	run.cron, run.due, run.remaining, run.inDoubt = "", max(run.due, arrived.UnixMilli()+1), run.repeat, true
	return &run
}

// scheduleMissedRun schedules the result of missedRun as a job of its own.
func (m *mover) scheduleMissedRun(ctx context.Context, j *job, arrived time.Time) error {
	run := j.missedRun(arrived)
	if run == nil {
		return nil
	}
	w, err := run.message(arrived)
	if err != nil {
		return err
	}
	restamp(w, time.Now())
	m.warnOnce("some cron or endless schedules became due during their move: each delivers one late run with the redelivered flag")
	return m.to.Ask(ctx, m.to.assignID(w))
}

// restamp sets the timestamp of a scheduled message to now, because ActiveMQ has no other record of
// when the delay began. The time to live, which begins at the delivery, stays the same.
func restamp(m *wire.Message, now time.Time) {
	at := now.UnixMilli()
	if m.Expiration > 0 {
		m.Expiration += at - m.Timestamp
	}
	m.Timestamp = at
}

// scheduledMessage returns the message that schedules a staged job at the new broker.
func (m *mover) scheduledMessage(j *job, now time.Time) (*wire.Message, error) {
	w, err := j.message(now)
	if err != nil {
		return nil, err
	}
	original := ""
	if m.from != nil && m.from.jobIDIsMessageID() { // an import has no connection to the old broker
		original = j.id
	}
	w.ProducerID, w.MessageID = m.to.producer, scheduledID(original, j.listed.MessageID)
	return w, nil
}
