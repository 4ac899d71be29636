package master

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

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

// jobsPerPage is how many jobs a request reads at once.
const jobsPerPage = 500

// ChangesSchedules reports whether a message asks the broker to remove scheduled messages.
func (b *Broker) ChangesSchedules(m *message.Message) bool {
	ms := b.current()
	if action, asks := m.Property(propAction); !asks || action == actionBrowse {
		return false
	}
	return ms == nil || ms.host.ManagesJobs(ms.dotted(m.Destination))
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
		if err = c.auth().maySendAll(ask.ReplyTo); err == nil {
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
		if moves {
			err = c.removeMovedJob(name, n, listedDue(m))
		} else {
			err = unlessGone(c.master.scheduler.discardJob(c.canceling(), name, n, 0))
		}
	case actionRemoveAll:
		if err = c.awaitRequests(); err == nil {
			err = c.master.scheduler.discardJobs(c.canceling(), from, to, func(j *store.Job) bool { return c.auth().mayRemove(j) == nil })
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

// ignoreOutcome is the applied callback of an operation whose outcome does not matter.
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

// browseJobs sends a non-persistent copy of each scheduled message, with its scheduling properties
// and its job id.
func (c *localConn) browseJobs(from, to int64, ask *message.Message) error {
	memory := c.Budget().Hold(budget.Browse, c.Ctx.Done())
	defer memory.Release()
	var sender jobSender
	return c.master.scheduler.eachJob(from, to, func(page []store.Job) error {
		for i := range page {
			if err := memory.Resize(0); err != nil { // lets other browsers take a turn
				return err
			}
			m, err := c.jobMessage(&page[i], ask, memory, &sender)
			if denied := err != nil && broker.KindOf(err) == broker.KindSecurity; denied || isJobGone(err) {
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
	if !c.auth().enabled() && !c.master.cfg.NoScheduler {
		return false
	}
	_, err := c.master.scheduler.readPage(store.JobPos{}, math.MaxInt64, func(page []store.Job) error {
		missed = c.master.cfg.NoScheduler || slices.ContainsFunc(page, func(j store.Job) bool {
			m, err := message.DecodeHeader(j.Header)
			return err != nil || c.auth().mayManage(access.Read, m) != nil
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
	return fmt.Sprintf("; "+wording.NextCronTime+"%d", plan.First(after, s.master.cfg.Now().Location()))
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
	err := c.auth().mayMigrate()
	if err == nil {
		all, err = c.master.rules().reachOf(d)
	}
	if err != nil {
		return "; " + wording.ReachUnknown + err.Error()
	}
	text, _ := json.Marshal(all) // strings cannot fail
	v, _ := m.Property(propReachOffset)
	offset, _ := v.(int64)
	rest := text[min(max(offset, 0), int64(len(text))):]
	return fmt.Sprintf("; "+wording.ReachPage+"%x", rest[:min(len(rest), reachPage)])
}

// listedDue returns the due time that the request of a migration expects, or 0.
func listedDue(request *message.Message) int64 {
	v, _ := request.Property(propDue)
	due, _ := v.(int64)
	return due
}

// checkDue returns an error unless due is 0 or the job's due time, which every delivery changes.
func checkDue(op string, j *store.Job, due int64) error {
	if due != 0 && due != j.Due {
		return broker.Errorf(broker.KindInvalidArgument, op, "%s %s", jobName(j.ID), wording.JobChanged)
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
		return broker.Errorf(broker.KindInvalidArgument, op, "%s %s", broker.Clip(name), wording.JobChanged)
	} else if err != nil {
		return jobError(op, name, err)
	}
	return checkDue(op, &j, due)
}

// removeMovedJob executes a migration's REMOVE request. It succeeds if the job is gone, because the request may be a
// repetition. Unlike an application's request, it is refused if the bin cannot keep the job.
func (c *localConn) removeMovedJob(name string, n store.JobID, due int64) error {
	if c.master.cfg.Bin.Keep > 0 {
		if err := c.auth().mayMigrate(); err != nil {
			return broker.Errorf(broker.KindSecurity, "remove job", "nothing was changed, because "+wording.BinRefuses+" the job: %v", err)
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
	if err := c.auth().mayManage(access.Read, m); err != nil {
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
	m = c.auth().stripForgedAdvisory(m)                          // the client chooses the destination, and the properties of its own jobs
	if c.auth().enabled() && !c.auth().ownsTemp(m.Destination) { // others may take the reply for a message of the job's sender
		if hasFailed(m) {
			m = c.auth().stripForgedOrigin(m, c)
		}
		m = broker.WithUserID(m, c.assignedUserID())
	}
	// The client's connection creates the reply destination, so that its permissions and limits apply.
	if err := c.auth().mayRoute(m.Destination, m, c); err != nil {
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

// jobToRemove returns the job that a REMOVE request names, or 0 if there is none. The name is a job
// id or the JMSMessageID of the scheduled message, because ActiveMQ 5.15 uses the JMSMessageID as
// the job id.
func (c *localConn) jobToRemove(name string) (store.JobID, error) {
	const op = "remove job"
	n, isJobID, err := c.master.scheduler.ids.parse(op, name)
	if err != nil {
		return 0, err
	}
	if err := c.awaitRequests(); err != nil {
		return 0, err
	}
	if !isJobID {
		return c.master.scheduler.jobOfMessage(op, name, func(m *message.Message) error { return c.auth().mayManage(access.Delete, m) })
	}
	j, err := c.master.cfg.Store.Job(n)
	if errors.Is(err, store.ErrNoJob) {
		return 0, nil // another user's job could get this id before a removal is applied
	} else if err != nil {
		return 0, jobError(op, name, err)
	}
	return n, c.auth().mayRemove(&j)
}

// ignoresRequest confirms a scheduler or statistics request without executing it, if another broker has
// forwarded it. Its sender is unknown, and must not get the permissions of the bridge's user. An error
// would stop the bridge, and with it the messages of other senders.
func (c *localConn) ignoresRequest(m *message.Message, done func(error)) bool {
	if !c.auth().enabled() || local(m, c) {
		return false
	}
	if c.master.host.ShouldLog("forwarded request") {
		c.master.cfg.Logger.Warn("Ignoring a request that another broker has forwarded: send it directly to this broker", "destination", broker.Clip(m.Destination.String()), "remote", c.Info().Remote)
	}
	c.submit(&op{name: "send", done: done})
	return true
}
