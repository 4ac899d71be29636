package master

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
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
		if !toBin {
			batch.Fire(store.Fire{Job: n, Due: j.Due})
		} else if err := binJob(ctx, op, &batch, &j, bin); err != nil {
			return err
		}
		if err := s.jobChange(ctx, op, id, &batch, func() {}); broker.KindOf(err) != broker.KindNotFound {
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
	const op = "remove jobs"
	ms := b.current()
	if ms == nil {
		return &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	var v volume
	var ids []store.JobID
	if err := ms.scheduler.eachJob(max(from, 1), to, func(page []store.Job) error {
		for i := range page {
			v, ids = v.plus(binnedVolume(&page[i])), append(ids, page[i].ID)
		}
		return nil
	}); err != nil || len(ids) == 0 {
		return err
	}
	return ms.bin.discardVia(ctx, op, v, v.bytes, func(toBin bool) error {
		for some := range slices.Chunk(ids, concurrentJobRemovals) {
			var wg sync.WaitGroup
			errs := make([]error, len(some))
			for i, id := range some {
				wg.Go(func() { errs[i] = unlessGone(ms.scheduler.removeJob(ctx, op, jobName(id), id, 0, toBin)) })
			}
			wg.Wait()
			if err := cmp.Or(errs...); err != nil {
				return err
			}
		}
		return nil
	})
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
		_, plan, err := readJob(&j)
		if err != nil {
			return &broker.Error{Kind: broker.KindInternal, Op: op, Detail: id, Err: err}
		}
		plan.MoveFrom(j.Due, at)
		var batch store.Batch
		batch.Fire(store.Fire{Job: n, Due: j.Due, Next: at, Spec: plan.Append(nil)})
		err = ms.scheduler.jobChange(ctx, op, id, &batch, func() { ms.scheduler.arrived(store.JobPos{Due: at, ID: n}) })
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

// jobToRemove returns the job that a REMOVE request names, or 0 if there is none. The name is a job
// id or the JMSMessageID of the scheduled message, because ActiveMQ 5.15 uses the JMSMessageID as
// the job id.
func (c *localConn) jobToRemove(name string) (store.JobID, error) {
	const op = "remove job"
	n, isJobID, err := c.master.scheduler.ids.parse(op, name)
	if err != nil || isJobID && !c.authEnabled() {
		return n, err
	}
	if err := c.awaitRequests(); err != nil {
		return 0, err
	}
	if !isJobID {
		return c.master.scheduler.jobOfMessage(op, name, func(m *message.Message) error { return c.mayManage(access.Delete, m) })
	}
	j, err := c.master.cfg.Store.Job(n)
	if errors.Is(err, store.ErrNoJob) {
		return 0, nil // another user's job could get this id before a removal is applied
	} else if err != nil {
		return 0, jobError(op, name, err)
	}
	return n, c.mayRemove(&j)
}

// jobOfMessage returns the job whose message has the JMSMessageID id, or 0 if there is none. It
// reads the headers of all jobs, because an index would cost memory for each job.
//
// Jobs for which permitted returns an error are skipped; that error is returned if no other job
// matches. An application can give several messages the same id. If several permitted jobs match,
// jobOfMessage returns an error.
func (s *scheduler) jobOfMessage(op, id string, permitted func(*message.Message) error) (store.JobID, error) {
	if id == "" {
		return 0, nil
	}
	var found store.JobID
	var denied error
	spellings, _ := trace.Spellings(id)
	err := s.eachJob(1, math.MaxInt64, func(page []store.Job) error {
		for i := range page {
			j := &page[i]
			m, err := message.DecodeHeader(j.Header)
			if err != nil || !slices.Contains(spellings, m.JMSMessageID()) || j.ID == found { // a repeating job may be read twice
				continue
			}
			if err := permitted(m); err != nil {
				denied = err
				continue
			}
			if found != 0 {
				return broker.Errorf(broker.KindInvalidArgument, op, "the jobs %s and %s both have the message id %q; use a job id", jobName(found), jobName(j.ID), id)
			}
			found = j.ID
		}
		return nil
	})
	switch {
	case err != nil:
		return 0, err
	case found == 0:
		return 0, denied
	}
	return found, nil
}

// A message to the management destination is a request to browse or remove scheduled messages
// [ActiveMQ ScheduledMessage].
const (
	propAction = "AMQ_SCHEDULER_ACTION"
	propStart  = "ACTION_START_TIME" // with propEnd, the range of due times, in milliseconds since 1970
	propEnd    = "ACTION_END_TIME"

	actionBrowse    = "BROWSE"    // send one message for each job to JMSReplyTo
	actionRemove    = "REMOVE"    // remove the job that scheduledJobId names, by its job id or its JMSMessageID
	actionRemoveAll = "REMOVEALL" // remove all jobs
)

// jobRemovals is how many jobs one batch removes.
const jobRemovals = 500

// ChangesSchedules reports whether a message asks the broker to remove scheduled messages.
func (b *Broker) ChangesSchedules(m *message.Message) bool {
	ms := b.current()
	action, asks := m.Property(propAction)
	return asks && action != actionBrowse && (ms == nil || ms.host.ManagesJobs(ms.dotted(m.Destination)))
}

// manageJobs executes a request to the management destination, outside any transaction. As in
// ActiveMQ, a message without a known action is ignored. done is called when the request is
// complete.
func (c *localConn) manageJobs(m *message.Message, done func(error)) error {
	if c.ignoresRequest(m, done) {
		return nil
	}
	action, _ := m.Property(propAction)
	from, to, err := dueRange(m)
	if err != nil {
		return err
	}
	_, moves := m.Property(propJobMove)
	id, named := m.Property(propJob)
	name, _ := id.(string)
	switch action {
	case actionBrowse:
		if moves && named {
			err = c.checkListedJob(name, listedDue(m))
			break
		}
		if m.ReplyTo.IsZero() {
			break
		}
		ask := *m
		ask.ReplyTo = c.master.dotted(m.ReplyTo)
		if err = c.maySendAll(ask.ReplyTo); err == nil {
			err = c.awaitRequests()
		}
		if err == nil {
			err = c.browseJobs(from, to, &ask)
		}
	case actionRemove:
		var n store.JobID
		if n, err = c.jobToRemove(name); err != nil || n == 0 {
			break
		}
		if !moves {
			var b store.Batch
			b.Unschedule(n)
			c.propose(&op{name: "remove job", done: done, applied: ignoreOutcome}, &b)
			return nil
		}
		err = c.removeMovedJob(name, n, listedDue(m))
	case actionRemoveAll:
		if err = c.awaitRequests(); err == nil {
			return c.removeJobs(from, to, done)
		}
	}
	if err == nil {
		c.submit(&op{name: "send", done: done})
	}
	return err
}

// awaitRequests waits until the earlier requests of the connection have taken effect. For example,
// a message that the connection has just scheduled then exists as a job.
func (c *localConn) awaitRequests() error {
	done := make(chan error, 1)
	c.submit(&op{name: "wait for earlier requests", done: func(err error) { done <- err }})
	select {
	case err := <-done:
		return err
	case <-c.Ctx.Done():
		return c.closedError(c.Ctx.Err())
	}
}

// ignoreOutcome is the applied callback of a removal whose job may no longer exist.
func ignoreOutcome(*op, store.Result) error { return nil }

// dueRange returns the range of due times that a management message selects. The range is unlimited
// unless the message has both bounds.
func dueRange(m *message.Message) (from, to int64, err error) {
	start, ok := m.Property(propStart)
	end, both := m.Property(propEnd)
	if action, _ := m.Property(propAction); ok != both && action == actionRemoveAll { // ActiveMQ removes every job
		return 0, 0, broker.Errorf(broker.KindInvalidArgument, "manage scheduled messages", "%s needs both %s and %s, or neither", actionRemoveAll, propStart, propEnd)
	}
	if !ok || !both {
		return 1, math.MaxInt64, nil
	}
	if from, err = toInt64(start); err == nil {
		to, err = toInt64(end)
	}
	if err != nil {
		return 0, 0, broker.Errorf(broker.KindInvalidArgument, "manage scheduled messages", "properties %s and %s: %v", propStart, propEnd, err)
	}
	return max(from, 1), to, nil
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
	page, err := s.master.cfg.Store.Jobs(after, jobRemovals, jobBytes)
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

// removeJobs removes jobs in batches; done is called after the last.
func (c *localConn) removeJobs(from, to int64, done func(error)) error {
	err := c.master.scheduler.eachJob(from, to, func(page []store.Job) error {
		var b store.Batch
		for i := range page {
			if c.mayRemove(&page[i]) == nil {
				b.Unschedule(page[i].ID)
			}
		}
		c.propose(&op{name: "remove jobs", applied: ignoreOutcome}, &b)
		return c.usable("remove jobs")
	})
	if err == nil {
		c.submit(&op{name: "remove jobs", done: done})
	}
	return err
}

// browseJobs sends a non-persistent copy of each scheduled message, with its scheduling properties
// and its job id.
func (c *localConn) browseJobs(from, to int64, ask *message.Message) error {
	memory := c.Budget().Hold(budget.Browse, c.Ctx.Done())
	defer memory.Release()
	sender := jobSender{conn: c.master.internalConn("")}
	defer sender.conn.Cancel()
	return c.master.scheduler.eachJob(from, to, func(page []store.Job) error {
		for i := range page {
			if err := memory.Resize(0); err != nil { // lets other browsers take a turn
				return err
			}
			m, err := c.jobMessage(&page[i], ask, memory, &sender)
			if errors.Is(err, store.ErrNoJob) || errors.Is(err, store.ErrLost) || broker.KindOf(err) == broker.KindSecurity && err != nil {
				continue
			}
			if err == nil {
				err = c.sendReply(m)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// missesJob reports whether a BROWSE request would omit one of the first jobs. One page is enough
// for quorate migrate, which asks again after it has removed the jobs that it can see.
func (c *localConn) missesJob() (missed bool) {
	if !c.authEnabled() && !c.master.cfg.NoScheduler {
		return false
	}
	_, err := c.master.scheduler.readPage(store.JobPos{}, math.MaxInt64, func(page []store.Job) error {
		missed = c.master.cfg.NoScheduler || slices.ContainsFunc(page, func(j store.Job) bool {
			m, err := message.DecodeHeader(j.Header)
			return err != nil || c.mayManage(access.Read, m) != nil
		})
		return nil
	})
	return missed || err != nil
}

// Additional properties of a BROWSE reply, which are set if the request has propDue. They are
// needed because ActiveMQ's properties give only the time of the send and the requested schedule,
// not the time of the next delivery.
const (
	propDue  = "QuorateDue"  // the next delivery, in milliseconds since 1970
	propLeft = "QuorateLeft" // number of deliveries after the next one

	propJobExpiration = "QuorateExpiration" // the reply must not expire, because the job's time to live restarts at its delivery
)

// propJobMove marks the requests of a migration. The new broker routes a job only when it is due, and may then miss a
// recipient, so REMOVE keeps the job in the bin. BROWSE adds the other properties to its replies.
const (
	propJobMove = "QuorateMove"
	propJobType = "QuorateJMSType" // the job's own type, because that of a reply is advisoryType
	propBinTime = "QuorateBinTime" // Bin.Keep in milliseconds
	propSeries  = "QuorateSeries"  // the number of running series of a cron job

	propJobImported = "QuorateAnySelector" // see isImported
	propJobRefused  = "QuorateRefused"     // see jobSender.refuses
)

// propCronAfter asks for the first time of the message's cron entry after a time, in this broker's time zone. A
// migration adds an invalid delay, so that every release refuses the message.
const propCronAfter = "QuorateCronAfter"

// cronAnswer returns the end of that refusal, or "" if m does not ask.
func (s *scheduler) cronAnswer(m *message.Message) string {
	v, _ := m.Property(propCronAfter)
	after, asks := v.(int64)
	if !asks || after < 0 {
		return ""
	}
	entry, _ := m.Property(propCron)
	plan, err := schedule.New(schedule.Request{Cron: fmt.Sprint(entry)})
	if err != nil {
		return ""
	}
	return fmt.Sprintf("; the next cron time is %d", plan.First(after, s.master.cfg.Now().Location()))
}

// propReachOf asks, like propCronAfter, for the reach of a destination such as queue://a. OpenWire shortens a long
// refusal, so each answer has only reachPage bytes of the JSON text, from propReachOffset.
const (
	propReachOf     = "QuorateReachOf"
	propReachOffset = "QuorateReachOffset"
	reachPage       = 1800
)

// reachAnswer returns the end of that refusal, or "" if m does not ask.
func (c *localConn) reachAnswer(m *message.Message) string {
	scheme, name, asks := strings.Cut(textProperty(m, propReachOf), "://")
	if !asks {
		return ""
	}
	d := message.Destination{Kind: message.Queue, Name: name}
	if scheme == "topic" {
		d.Kind = message.Topic
	}
	var all reach
	err := c.mayMigrate()
	if err == nil {
		all, err = c.master.rules().reachOf(d)
	}
	if err != nil {
		return "; the reach is unknown: " + err.Error()
	}
	text, _ := json.Marshal(all) // strings cannot fail
	v, _ := m.Property(propReachOffset)
	offset, _ := v.(int64)
	rest := text[min(max(offset, 0), int64(len(text))):]
	return fmt.Sprintf("; the reach continues with %x", rest[:min(len(rest), reachPage)])
}

// jobChanged is the error text by which a migration recognizes that its copy of a job is outdated.
const jobChanged = "has changed since it was listed"

// listedDue returns the due time that the request of a migration expects, or 0.
func listedDue(request *message.Message) int64 {
	v, _ := request.Property(propDue)
	due, _ := v.(int64)
	return due
}

// checkDue returns an error unless due is 0 or the job's due time, which every delivery changes.
func checkDue(op string, j *store.Job, due int64) error {
	if due != 0 && due != j.Due {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s %s", jobName(j.ID), jobChanged)
	}
	return nil
}

// checkListedJob answers a migration's BROWSE request for one job. It returns an error if the job is gone or has changed.
func (c *localConn) checkListedJob(name string, due int64) error {
	const op = "check job"
	n, err := c.jobToRemove(name)
	if err != nil {
		return err
	}
	j, err := c.master.cfg.Store.Job(n)
	if errors.Is(err, store.ErrNoJob) {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s %s", broker.Clip(name), jobChanged)
	} else if err != nil {
		return jobError(op, name, err)
	}
	return checkDue(op, &j, due)
}

// removeMovedJob executes a migration's REMOVE request. It succeeds if the job is gone, because the request may be a
// repetition. An ordinary user must not be able to fill the bin.
func (c *localConn) removeMovedJob(name string, n store.JobID, due int64) error {
	if c.master.cfg.Bin.Keep > 0 {
		if err := c.mayMigrate(); err != nil {
			return broker.Errorf(broker.KindSecurity, "remove job", "nothing was changed, because the bin cannot keep the job: %v", err)
		}
	}
	if err := c.master.scheduler.discardJob(c.reviewed(false), name, n, due); broker.KindOf(err) != broker.KindNotFound {
		return err
	}
	return nil
}

// jobMessage returns the BROWSE reply for a job, or an error if the user may not see the job.
func (c *localConn) jobMessage(j *store.Job, ask *message.Message, memory *budget.Hold, sender *jobSender) (*message.Message, error) {
	ms := c.master
	m, plan, err := readJob(j)
	if err != nil {
		return nil, &broker.Error{Kind: broker.KindInternal, Op: "browse jobs", Detail: jobName(j.ID), Err: err}
	}
	if err := c.mayManage(access.Read, m); err != nil {
		return nil, err
	}
	if j.BodySize > budget.Free {
		if err := memory.Resize(int(j.BodySize)); err != nil {
			return nil, c.closedError(err)
		}
	}
	if m.Body, err = ms.cfg.Store.JobBody(j); err != nil {
		return nil, err
	}
	m.Body = c.Budget().Intern(m.Body)
	if _, moves := ask.Property(propJobMove); moves {
		m = m.With(propJobRefused, sender.refuses(c.Ctx, ms, m))
		m = m.With(propJobType, m.Type).With(propBinTime, ms.cfg.Bin.Keep.Milliseconds()).With(propJobImported, isImported(m, j.Due))
		if plan.Cron != "" {
			var series int32
			plan.EachSeries(func(int64, int, int64) { series++ })
			m = m.With(propSeries, series)
		}
	}
	m.Original, m.Destination = m.Destination, ask.ReplyTo
	m.ID, m.Type, m.Persistent = ms.name("ID:"), advisoryType, false
	m = m.Without(propOwner).With(propJob, ms.scheduler.ids.format(j.ID))
	if _, asked := ask.Property(propDue); asked {
		m = m.With(propDue, j.Due).With(propLeft, int32(plan.Left())).With(propJobExpiration, m.Expiration)
		m.Expiration = 0
	}
	return m, nil
}

// sendReply sends the broker's reply to a request of the connection.
func (c *localConn) sendReply(m *message.Message) error {
	m = c.stripForgedAdvisory(m)                       // the client chooses the destination, and the properties of its own jobs
	if c.authEnabled() && !c.ownsTemp(m.Destination) { // others may take the reply for a message of the job's sender
		if hasFailed(m) {
			m = c.stripForgedOrigin(m)
		}
		if c.master.cfg.UserIDs {
			own := *m
			own.UserID = c.UserID() // withUserID keeps it for a will
			m = c.withUserID(&own)
		}
	}
	// The client's connection creates the reply destination, so that its permissions and limits apply.
	if err := c.mayRoute(m.Destination, m); err != nil {
		return err
	}
	if _, err := c.master.router.routeFor(c.Ctx, "browse jobs", m.Destination, m, c); err != nil {
		return err
	}
	s := outgoing{msg: m, size: int64(m.Size())}
	if err := c.master.router.findTargets(c.Ctx, "browse jobs", &s, c.master.scheduler.c); err != nil {
		return err
	}
	// A reply fails instead of waiting for space, because waiting would occupy one of the few
	// jobReaders slots.
	if l := c.master.usage.full(s.logged(), s.size); l != nil {
		return broker.Errorf(broker.KindResourceLimit, "browse jobs", "%v", l)
	}
	room, full, err := c.admitNow("browse jobs", &s)
	if full != nil {
		return broker.Errorf(broker.KindResourceLimit, "browse jobs", "%v", full)
	} else if err != nil {
		return c.closedError(err)
	}
	o := newSendOp("browse jobs", &s, nil)
	o.room = room
	c.log(o, c.master.scheduler.c)
	return nil
}
