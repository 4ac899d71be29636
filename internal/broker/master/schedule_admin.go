package master

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Job is a scheduled message.
type Job struct {
	At       store.JobPos // position in the schedule: due time and job number
	ID       string       // the scheduledJobId
	Message  *message.Message
	BodySize int              // size of the body; Message.Body is not loaded
	Asked    schedule.Request // the schedule that the message's properties requested
	Left     int              // number of deliveries after the next one; -1: unlimited
}

// Jobs returns up to n jobs that follow after, in the order of their due times. Pass the zero
// position to start, and the At of the last job to continue.
func (b *Broker) Jobs(after store.JobPos, n int) ([]Job, error) {
	ms := b.current()
	if ms == nil {
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "list jobs", Detail: "this node is not the master"}
	}
	page, err := ms.cfg.Store.Jobs(after, n, jobBytes)
	if err != nil {
		return nil, &broker.Error{Kind: broker.KindInternal, Op: "list jobs", Err: err}
	}
	all := make([]Job, len(page))
	for i := range page {
		if all[i], err = ms.scheduler.describeJob(&page[i]); err != nil {
			return nil, &broker.Error{Kind: broker.KindInternal, Op: "list jobs", Detail: jobName(page[i].ID), Err: err}
		}
	}
	return all, nil
}

func (s *scheduler) describeJob(j *store.Job) (Job, error) {
	m, plan, err := readJob(j)
	if err != nil {
		return Job{}, err
	}
	return Job{At: j.JobPos, ID: s.ids.format(j.ID), Message: withoutRecord(m), BodySize: j.BodySize, Asked: plan.Request, Left: plan.Left()}, nil
}

// RemoveJob removes a job by its scheduledJobId, or by the JMSMessageID of its message.
// RestoreFromBin can restore it; see Review.
func (b *Broker) RemoveJob(ctx context.Context, id string) error {
	ms, n, err := b.job("remove job", id)
	if err != nil {
		return err
	}
	return ms.scheduler.discardJob(ctx, id, n, 0)
}

// discardJob moves the job n to the bin. id names the job in errors. See checkDue for due.
func (s *scheduler) discardJob(ctx context.Context, id string, n store.JobID, due int64) error {
	const op = "remove job"
	j, err := s.master.cfg.Store.Job(n)
	if err != nil {
		return jobError(op, id, err)
	}
	if err := scopeOf(ctx).mayRemove(&j); err != nil {
		return err
	}
	v := binnedVolume(&j)
	return s.master.bin.discardVia(ctx, op, v, v.bytes, func(toBin bool) error { return s.removeJob(ctx, op, id, n, due, toBin) })
}

// removeJob removes the job n after discardVia has checked the request. id names the job in errors.
func (s *scheduler) removeJob(ctx context.Context, op, id string, n store.JobID, due int64, toBin bool) (err error) {
	ms := s.master
	defer s.hold(n)()
	var bin store.QueueID
	if toBin {
		if bin, err = ms.bin.findForJobs(ctx); err != nil {
			return err
		}
		defer ms.bin.removals.release(bin)
	}
	for { // retry if a delivery was already in flight
		j, err := ms.cfg.Store.Job(n)
		if err != nil {
			return jobError(op, id, err)
		}
		if err := checkDue(op, &j, due); err != nil {
			return err
		}
		var batch store.Batch
		ms.note(&batch, operatorLabel(userOf(ctx)), store.Note{Reason: uint8(ledger.Removed), Erases: ReviewOf(ctx).erases})
		if !toBin {
			batch.Fire(store.Fire{Job: n, Due: j.Due})
		} else if err := binJob(ctx, op, &batch, &j, bin); err != nil {
			return err
		}
		err = s.jobChange(ctx, op, id, &batch, func() { s.index.removeStored(&j) })
		if err == nil {
			ReviewOf(ctx).took(ms, 1, bin)
		}
		if broker.KindOf(err) != broker.KindNotFound {
			return err
		}
	}
}

// discardJobs executes an operator's REMOVE or REMOVEALL request, which uses the bin like RemoveJob.
func (b *Broker) discardJobs(ctx context.Context, request *message.Message) error {
	ctx = WithReview(ctx, &Review{client: true}) // a message cannot force its request
	if action, _ := request.Property(propAction); action == actionRemove {
		id, _ := request.Property(propJob)
		name, _ := id.(string)
		return unlessGone(b.RemoveJob(ctx, name))
	}
	from, to, err := dueRange(request)
	if err != nil {
		return err
	}
	return b.RemoveJobs(ctx, from, to)
}

func unlessGone(err error) error {
	if broker.KindOf(err) == broker.KindNotFound {
		return nil
	}
	return err
}

// RemoveJobs is RemoveJob for the jobs that are due in an inclusive range of milliseconds since 1970.
// It removes none unless the bin has space for all.
func (b *Broker) RemoveJobs(ctx context.Context, from, to int64) error {
	ms := b.current()
	if ms == nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: "remove jobs", Detail: "this node is not the master"}
	}
	return ms.scheduler.discardJobs(ctx, from, to, func(*store.Job) bool { return true })
}

// discardJobs moves the selected jobs in a range of due times to the bin.
func (s *scheduler) discardJobs(ctx context.Context, from, to int64, selected func(*store.Job) bool) error {
	const op = "remove jobs"
	ms := s.master
	var v volume
	var ids []store.JobID
	if err := ms.scheduler.eachJob(max(from, 1), to, func(page []store.Job) error {
		for i := range page {
			if scopeOf(ctx).mayRemove(&page[i]) == nil {
				if j := &page[i]; selected(j) {
					v, ids = v.plus(binnedVolume(j)), append(ids, j.ID)
				}
			}
		}
		return nil
	}); err != nil || len(ids) == 0 {
		return err
	}
	return ms.bin.discardVia(ctx, op, v, v.bytes, func(toBin bool) error { return s.removeJobs(ctx, op, ids, toBin) })
}

// removeJobs is removeJob for several jobs, which need not exist any more.
func (s *scheduler) removeJobs(ctx context.Context, op string, ids []store.JobID, toBin bool) error {
	for some := range slices.Chunk(ids, concurrentJobRemovals) {
		var wg sync.WaitGroup
		errs := make([]error, len(some))
		for i, id := range some {
			wg.Go(func() { errs[i] = unlessGone(s.removeJob(ctx, op, jobName(id), id, 0, toBin)) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// concurrentJobRemovals is how many removals of RemoveJobs share a flush of the log.
const concurrentJobRemovals = 64

// Reschedule moves the next delivery of a job to due. If the job's cron entry starts a series of
// deliveries before that one, the series starts at due instead. Later deliveries follow the job's schedule.
func (b *Broker) Reschedule(ctx context.Context, id string, due time.Time) error {
	const op = "reschedule job"
	at := due.UnixMilli()
	if at <= 0 {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s is before 1970", due)
	}
	for { // retry if the job fires between the read and the change
		ms, n, err := b.job(op, id)
		if err != nil {
			return err
		}
		j, err := ms.cfg.Store.Job(n)
		if err != nil {
			return jobError(op, id, err)
		}
		if err := scopeOf(ctx).mayRemove(&j); err != nil {
			return err
		}
		_, plan, err := readJob(&j)
		if err != nil {
			return &broker.Error{Kind: broker.KindInternal, Op: op, Detail: id, Err: err}
		}
		plan.MoveFrom(j.Due, at)
		ReviewOf(ctx).PreviousDue = time.UnixMilli(j.Due)
		var batch store.Batch
		ms.note(&batch, operatorLabel(userOf(ctx)), store.Note{Reason: uint8(ledger.Moved)})
		batch.Fire(store.Fire{Job: n, Due: j.Due, Next: at, Spec: plan.Append(nil)})
		err = ms.scheduler.jobChange(ctx, op, id, &batch, func() {
			ms.scheduler.index.addStored(n, j.Header)
			ms.scheduler.arrived(store.JobPos{Due: at, ID: n})
		})
		if err == nil || broker.KindOf(err) != broker.KindNotFound {
			return err
		}
	}
}

// jobChange logs a change of one job, and calls then if the change succeeds.
func (s *scheduler) jobChange(ctx context.Context, op, id string, b *store.Batch, then func()) error {
	out, err := s.master.proposeAndWait(ctx, op, b, func(out store.Outcome, err error) {
		if err == nil && out.Code == store.Done {
			then()
		}
	})
	if err == nil && out.Code != store.Done {
		err = jobError(op, id, store.ErrNoJob)
	}
	return err
}

func (b *Broker) job(op, id string) (*master, store.JobID, error) {
	ms := b.current()
	if ms == nil {
		return nil, 0, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if n, ok, err := ms.scheduler.ids.parse(op, id); ok {
		return ms, n, err
	}
	n, err := ms.scheduler.jobOfMessage(op, id, func(*message.Message) error { return nil })
	if err == nil && n == 0 {
		err = jobError(op, id, store.ErrNoJob)
	}
	return ms, n, err
}

func jobError(op, id string, err error) error {
	if errors.Is(err, store.ErrNoJob) {
		return broker.Errorf(broker.KindNotFound, op, "scheduled job %q does not exist", id)
	}
	return &broker.Error{Kind: broker.KindInternal, Op: op, Detail: id, Err: err}
}

// jobReaders limits the connections that read a page of jobs concurrently. Each reader holds a page
// in memory, and occupies a thread while it waits for the disk.
const jobReaders = 4

// eachJob calls f for each page of the jobs that are due in a time range.
func (s *scheduler) eachJob(from, to int64, f func(page []store.Job) error) error {
	after := store.JobPos{Due: from - 1, ID: math.MaxUint64 - 1}
	for {
		last, err := s.readPage(after, to, f)
		if err != nil || last == after {
			return err
		}
		after = last
	}
}

// readPage calls f for the page of jobs that follows after, and returns the position of the last
// job.
func (s *scheduler) readPage(after store.JobPos, to int64, f func(page []store.Job) error) (last store.JobPos, err error) {
	select {
	case s.readers <- struct{}{}:
		defer func() { <-s.readers }()
	case <-s.master.ctx.Done():
		return after, &broker.Error{Kind: broker.KindNotMaster, Op: "manage scheduled messages", Err: s.master.ctx.Err()}
	}
	page, err := s.master.cfg.Store.Jobs(after, jobsPerPage, jobBytes)
	if err != nil {
		return after, &broker.Error{Kind: broker.KindInternal, Op: "manage scheduled messages", Err: err}
	}
	n := 0
	for n < len(page) && page[n].Due <= to {
		n++
	}
	if n == 0 {
		return after, nil
	}
	return page[n-1].JobPos, f(page[:n])
}
