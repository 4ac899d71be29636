package master

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	jobPage         = 256              // jobs per page
	jobBytes        = 1 << 20          // header bytes per page
	maxJobsInFlight = 1024             // deliveries that are proposed and not yet applied
	jobWait         = 30 * time.Second // longest sleep before the scheduler checks the wall clock again
)

// The scheduler delivers scheduled messages (jobs) when they are due. One goroutine reads the jobs
// from the store in the order of their due times, and holds only one page in memory. The store
// fires a job only if the job still has the due time that the scheduler read. Each delivery
// therefore happens once, even if it is proposed twice.
type scheduler struct {
	master *master
	c      *localConn // the internal connection that sends the messages
	wake   chan struct{}

	ids     jobIDs
	index   jobIndex
	readers chan struct{} // holds a token for each call of readPage; see jobReaders

	sender  jobSender
	latest  int64                    // the time of the last round, or of the last note of an earlier master; see followClock
	cursor  store.JobPos             // position of the last job processed; only the scheduler's goroutine uses it
	bad     map[store.JobID]struct{} // unreadable jobs that were already logged; only the scheduler's goroutine uses it
	waiting map[waitKey]*waitingJobs // only the scheduler's goroutine uses it

	mu       sync.Mutex
	rewind   store.JobPos // the earliest job added since the last page was read; zero: none
	until    int64        // end of the current sleep; 0 while the scheduler is awake
	inFlight map[store.JobPos]struct{}
	held     []store.JobID // see hold
}

func (s *scheduler) init(ms *master) {
	s.master, s.wake = ms, make(chan struct{}, 1)
	s.inFlight, s.bad = map[store.JobPos]struct{}{}, map[store.JobID]struct{}{}
	s.waiting, s.readers = map[waitKey]*waitingJobs{}, make(chan struct{}, jobReaders)
	s.ids.master, s.ids.lastAtStart = ms, ms.cfg.Store.LastJob()
	s.index.init(ms)
	s.latest = ms.cfg.History.Noted()
	s.c = ms.newConn(broker.ConnInfo{ID: ms.name("ID:scheduler-"), Protocol: "scheduler"}, broker.DiscardOutlet{})
	s.c.Ctx, s.c.Cancel = ms.ctx, func() {}
}

func (s *scheduler) run() {
	if !s.master.edgeGate.await(s.master.ctx) {
		return
	}
	for s.master.ctx.Err() == nil && !s.c.Ended.Load() && !s.master.handover.begun.Load() {
		if wait := s.sleep(s.round()); wait > 0 {
			t := time.NewTimer(wait)
			select {
			case <-s.master.ctx.Done():
			case <-s.wake:
			case <-t.C:
			}
			t.Stop()
		}
		s.mu.Lock()
		s.until = 0
		s.mu.Unlock()
	}
}

// sleep returns how long the scheduler should sleep if its next round is due at until. It returns 0
// if a job that is due earlier was added in the meantime and fewer than maxJobsInFlight deliveries
// are in flight.
func (s *scheduler) sleep(until int64) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rewind.Due != 0 && s.rewind.Due < until && len(s.inFlight) < maxJobsInFlight {
		return 0
	}
	s.until = until
	wait := jobWait
	if left := until - s.master.now(); left < wait.Milliseconds() {
		wait = time.Duration(max(left, 1)) * time.Millisecond
	}
	return wait
}

// arrived reports a job that was added or rescheduled at p. It is called on the goroutine that
// applies the log.
func (s *scheduler) arrived(p store.JobPos) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rewind.Due == 0 || p.Less(s.rewind) {
		s.rewind = p
	}
	if p.Due < s.until {
		s.signal()
	}
}

func (s *scheduler) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// hold keeps a job from firing until release is called. A job whose period is shorter than a commit would otherwise
// overtake every change that depends on its due time.
func (s *scheduler) hold(id store.JobID) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held = append(s.held, id)
	return func() {
		s.mu.Lock()
		i := slices.Index(s.held, id)
		s.held = slices.Delete(s.held, i, i+1)
		s.mu.Unlock()
		if j, err := s.master.cfg.Store.Job(id); !errors.Is(err, store.ErrNoJob) { // the cursor may have passed the job
			s.arrived(store.JobPos{Due: max(j.Due, 1), ID: id})
		}
	}
}

// begin marks an occurrence as in flight. It reports false if the occurrence is already in flight, or its job is held.
func (s *scheduler) begin(p store.JobPos) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, exists := s.inFlight[p]; exists || slices.Contains(s.held, p.ID) {
		return false
	}
	s.inFlight[p] = struct{}{}
	return true
}

func (s *scheduler) complete(p store.JobPos) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.inFlight) >= maxJobsInFlight {
		s.signal()
	}
	delete(s.inFlight, p)
}

// from returns the position after which the next page of jobs starts. It reports false if
// maxJobsInFlight deliveries are in flight, so that no more may start.
func (s *scheduler) from() (store.JobPos, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.inFlight) >= maxJobsInFlight {
		return s.cursor, false
	}
	if p := s.rewind; p.Due != 0 && !s.cursor.Less(p) {
		p.ID--
		s.cursor = p
	}
	s.rewind = store.JobPos{}
	return s.cursor, true
}

// round fires the jobs that are due, and returns the time of the next round.
func (s *scheduler) round() (until int64) {
	s.followClock()
	s.resumeWaiting()
	for s.master.ctx.Err() == nil && !s.master.handover.begun.Load() {
		after, ok := s.from()
		if !ok {
			return math.MaxInt64
		}
		page, err := s.master.cfg.Store.Jobs(after, jobPage, jobBytes)
		if err != nil {
			s.master.cfg.Logger.Error("Cannot read scheduled messages", "err", err)
			return s.master.now() + loadRetry.Milliseconds()
		}
		if len(page) == 0 {
			return math.MaxInt64
		}
		for i := range page {
			j := &page[i]
			if j.Due > s.master.now() {
				return j.Due
			}
			if s.latest = max(s.latest, j.Due); !s.fire(j) {
				return s.master.now() + loadRetry.Milliseconds()
			}
			s.cursor = j.JobPos
		}
	}
	return math.MaxInt64
}

// fire delivers a job that is due. It reports false if the job must be retried.
func (s *scheduler) fire(j *store.Job) bool {
	if s.master.handover.begun.Load() {
		return false
	}
	m, plan, err := readJob(j)
	if err != nil {
		if _, logged := s.bad[j.ID]; !logged {
			s.bad[j.ID] = struct{}{}
			s.master.cfg.Logger.Error("Cannot decode a scheduled message; it stays in the store", "job", jobName(j.ID), "err", err)
		}
		return true
	}
	if s.waitsBehind(waitKey{m.Destination, forDestination}, j.JobPos) || !s.begin(j.JobPos) {
		return true
	}
	o := occurrence{s: s, job: j.JobPos, key: s.index.key(m, j.ID), dest: m.Destination}
	err = o.prepare(j, m, plan)
	switch {
	case isJobGone(err):
		s.complete(j.JobPos)
		return true
	case errors.Is(err, store.ErrCorrupt): // another node may supply the body
		if s.master.host.ShouldLog("damaged job") {
			s.master.cfg.Logger.Error("Scheduled messages wait for a damaged one", "job", jobName(j.ID), "destination", m.Destination.String(), "err", err)
		}
		fallthrough
	case errors.Is(err, errJobWaits):
		s.complete(j.JobPos)
		if key := (waitKey{m.Destination, o.waits}); !s.waitsBehind(key, j.JobPos) {
			s.wait(key, j.JobPos, o.retry)
		}
		return true
	case err != nil && broker.EndsConnection(err) || s.master.ctx.Err() != nil:
	case errors.Is(err, errPermissionsPending): // the LDAP failure is logged elsewhere
	case err != nil:
		s.master.cfg.Logger.Error("Cannot deliver a scheduled message; retrying", "job", jobName(j.ID), "destination", m.Destination.String(), "err", err)
	default:
		o.propose()
		return true
	}
	s.complete(j.JobPos)
	return false
}

func readJob(j *store.Job) (*message.Message, *schedule.Plan, error) {
	m, err := message.DecodeHeader(j.Header)
	if err != nil {
		return nil, nil, err
	}
	plan, err := schedule.Decode(j.Spec)
	return m, plan, err
}

// isJobGone reports whether err means that a job was removed since its page was read, or that the store has reported its loss.
func isJobGone(err error) bool {
	return errors.Is(err, store.ErrNoJob) || errors.Is(err, store.ErrLost)
}

// An occurrence is one firing of a job.
type occurrence struct {
	s    *scheduler
	job  store.JobPos
	key  jobKey
	dest message.Destination // as stored, for a waitKey
	fire store.Fire
	send outgoing // msg is nil if nothing is delivered

	admitted
	retry <-chan struct{} // after errJobWaits, closed when a full queue may have space; may be nil
	waits waitReason

	unroutable *message.Message // the message, if it cannot reach its destination; send then has its dead letter, if any
}

// prepare builds the operation that fires the job. After an error, the job is unchanged and is
// retried.
func (o *occurrence) prepare(j *store.Job, m *message.Message, plan *schedule.Plan) (err error) {
	ms := o.s.master
	now := ms.cfg.Now()
	deliver, next := plan.Step(j.Due, now.UnixMilli(), now.Location())
	o.fire = store.Fire{Job: j.ID, Due: j.Due, Next: next}
	if next != 0 {
		o.fire.Spec = plan.Append(nil)
	}
	if !deliver {
		return nil
	}
	job := m
	if c := ms.dottedMessage(m); c != m && checkNames("send", c.Destination) == nil { // the job is older than the path separator
		job = c
	}
	m = ms.scheduler.occurrenceOf(job, j, plan, now.UnixMilli())
	retain := ms.retained.retains(m)
	if retain {
		m = m.Without(broker.PropRetain)
	}
	refused := o.s.sender.maySend(ms, job, m)
	if errors.Is(refused, errPermissionsPending) || errors.Is(refused, errJobWaits) {
		o.retry = o.s.sender.awaited
		return refused
	}
	if m.Body, err = ms.cfg.Store.JobBody(j); err != nil {
		return err
	}
	send := outgoing{msg: m, size: int64(m.Size()), retain: retain}
	if err = refused; err == nil {
		err = o.admit("deliver a scheduled message", &send)
	}
	if err != nil && !o.mayRetry(err) {
		if ms.host.ShouldLog("unroutable " + m.Destination.Name) {
			ms.cfg.Logger.Warn("Cannot send a scheduled message to its destination", "job", jobName(j.ID), "destination", m.Destination.String(), "err", err)
		}
		if o.unroutable, o.waits = m, forDLQ; retain {
			m = m.With(broker.PropRetain, true) // for a retry
		}
		if send.msg = ms.deadLetters.unroutableLetter(m, err); send.msg == nil {
			return nil
		}
		send = outgoing{msg: send.msg, size: int64(m.Size())}
		if send.only, err = ms.registry.queue(ms.ctx, createDLQOp, send.msg.Destination); err == nil {
			if o.routesLetter(send.msg) {
				send.only = nil
			}
			err = o.admit(createDLQOp, &send)
		}
	}
	if err != nil {
		return err
	}
	o.send = send
	o.fire.Header, o.fire.Targets = send.msg.AppendHeader(nil), send.targets(nil)
	return nil
}

// mayRetry reports whether this master or the next one may yet deliver the message that err has refused.
func (o *occurrence) mayRetry(err error) bool {
	return errors.Is(err, errJobWaits) || broker.EndsConnection(err) || o.s.master.ctx.Err() != nil
}

// routesLetter reports whether the rules apply to the job's dead letter. They must lead to a stored copy. No rule
// may also cover the job's own destination, which its user may have been refused.
func (o *occurrence) routesLetter(letter *message.Message) bool {
	ms, trial := o.s.master, outgoing{msg: letter, kind: retriedSend}
	parts, _ := o.unroutable.Destination.Split() // the send has checked the list
	if ms.rules().hasComposite(letter.Destination, func(c *composite) bool { return slices.ContainsFunc(parts, c.Covers) }) {
		return false
	}
	return ms.router.findTargets(ms.ctx, createDLQOp, &trial, o.s.c) == nil && trial.stored > 0 && !noneKeeps(trial.boxes[:trial.stored], trial.msg)
}

// admit routes a message and reserves its in-flight bytes and its space, which may block.
func (o *occurrence) admit(op string, send *outgoing) error {
	ms := o.s.master
	if err := ms.router.findTargets(ms.ctx, op, send, o.s.c); err != nil {
		return err
	}
	if err := o.checkDisks(send); err != nil {
		return err
	}
	room, full, err := o.s.c.admitNow(op, send)
	switch {
	case err != nil:
		return err
	case full != nil && full.tooLarge() && o.unroutable == nil:
		if ms.cfg.Access == nil || full.box.dest == send.msg.Destination {
			return full.refuse(op)
		}
		if ms.host.ShouldLog("large job " + full.key()) {
			ms.cfg.Logger.Warn("A scheduled message is too large: " + full.explain())
		}
		return full.named(hiddenRecipient).refuse(op) // any reader of the dead letter sees this error
	case full != nil:
		if ms.host.ShouldLog("jobs " + full.key()) {
			ms.cfg.Logger.Warn("Scheduled messages wait: " + full.String())
		}
		if o.retry = full.changed(); full.tooLarge() {
			o.waits = forLargerDLQ
		} else if full.policy.Overflow == policy.OverflowDropOldest {
			o.retry = ms.usage.wait() // the end of a stall need not open the gate
		}
		return errJobWaits
	}
	if o.room = room; !o.enter(op, send) {
		o.leave()
		o.room.release()
		o.admitted = admitted{}
		ms.admission.release(send.size)
		return errJobWaits
	}
	return nil
}

// enter waits while a backfill holds the sends to the job's topics, and routes the message again if the subscriptions have
// changed. It reports false if the job must try again, for example because a target is full or is being deleted.
func (o *occurrence) enter(op string, send *outgoing) bool {
	if o.epoch = o.s.master.registry.enterEpoch([]outgoing{*send}); o.epoch != nil && send.epoch.ended() {
		o.room.release() // the routes may have changed
		o.room = nil
		var needed reservation
		if o.s.c.confirmTargets(op, send, &needed) != nil || needed.take() != nil {
			return false
		}
		o.room = needed
	}
	return !slices.ContainsFunc(send.boxes[:send.stored], func(box *mailbox) bool { return !o.entered.enter(box) })
}

// checkDisks returns errJobWaits while a limit of the store or the spill refuses the message.
func (o *occurrence) checkDisks(send *outgoing) error {
	u := &o.s.master.usage
	var l *limit
	reason := forDestination
	switch {
	case !send.logged() && o.s.waitsBehind(waitKey{o.dest, forSpill}, o.job):
		o.waits = forSpill
		return errJobWaits
	case !send.logged():
		l, reason = u.fullFor(send, send.size), forSpill
	case o.fire.Next != 0:
		l, reason = u.fullFor(send, send.size), forStore
	default: // the message replaces its job in the store
		if l = u.volatileCopyLimit(send); l == nil && send.stored > 1 && !u.mayCopy(send) {
			l = u.storeLimit()
		}
	}
	if l == nil {
		return nil
	}
	if u.master.host.ShouldLog("jobs " + l.key()) {
		o.s.master.cfg.Logger.Warn("Scheduled messages wait: " + l.String())
	}
	o.retry, o.waits = u.wait(), reason
	return errJobWaits
}

// propose logs the firing. Its effects are applied in log order.
func (o *occurrence) propose() {
	var b store.Batch
	o.send.loggedAt = o.s.master.note(&b, o.s.c.label, store.Note{})
	b.Fire(o.fire)
	defer o.leave()
	growth := o.send.copyBytes()
	if o.fire.Next != 0 && o.send.stored > 0 { // otherwise the first copy replaces the job
		growth += int64(o.send.msg.Size())
	}
	o.s.master.usage.claimed.Add(growth)
	o.s.c.propose(&op{name: "deliver a scheduled message", bytes: o.send.size, claimed: growth, room: o.room, applied: o.applied, done: o.done}, &b)
}

func (o *occurrence) done(err error) {
	if err == nil {
		return
	}
	o.s.complete(o.job)
	if !broker.EndsConnection(err) {
		if m := o.send.msg; m != nil {
			o.s.master.accounts.notEnqueued(ledger.DestinationDeleted, m.Destination, nil, m, o.s.c)
		}
		o.s.master.cfg.Logger.Warn("A scheduled message was not delivered", "job", jobName(o.job.ID), "err", err)
	}
}

func (o *occurrence) applied(_ *op, res store.Result) error {
	out := &res.Ops[0]
	o.s.complete(o.job)
	if out.Code != store.Done { // the job was removed or rescheduled in the meantime
		return nil
	}
	if o.fire.Next == 0 {
		o.s.index.remove(o.key)
	} else {
		o.s.index.add(o.key)
		o.s.arrived(store.JobPos{Due: o.fire.Next, ID: o.job.ID})
	}
	if m := o.unroutable; m != nil {
		o.s.master.accounts.notEnqueued(ledger.Unroutable, m.Destination, nil, m, o.s.c)
		if o.send.msg != nil {
			o.s.master.observe(Event{Kind: MessageDead, Destination: m.Destination, Message: m})
		}
	}
	if o.send.msg == nil {
		return nil
	}
	o.send.size = 0 // the op releases the in-flight bytes
	o.s.c.stats.enqueued.Add(1)
	if o.send.stored == 0 {
		out = nil
	}
	return o.s.c.publish(&o.send, out)
}

// errJobWaits means that a target of a due job is full or is being deleted.
var errJobWaits = errors.New("the job must wait for its queue")

// waitingJobs are the due jobs of one destination that the scheduler's cursor has passed. They stay
// in the store and fire in their order, while the jobs of other destinations continue.
type waitingJobs struct {
	first store.JobPos
	retry atomic.Bool
}

// wait holds back the jobs of a destination, until retry is closed or loadRetry has passed.
func (s *scheduler) wait(to waitKey, first store.JobPos, retry <-chan struct{}) {
	w := &waitingJobs{first: first}
	s.waiting[to] = w
	s.master.wg.Go(func() {
		select {
		case <-retry:
		case <-time.After(loadRetry):
		case <-s.master.ctx.Done():
		}
		w.retry.Store(true)
		s.signal()
	})
}

// A waitKey identifies the jobs that wait in order.
type waitKey struct {
	dest   message.Destination
	reason waitReason
}

// A waitReason keeps refused and repeating jobs from holding up the other jobs of their destination.
type waitReason uint8

const (
	forDestination waitReason = iota
	forDLQ
	forLargerDLQ // the dead letter would not even fit into the empty queue
	forStore
	forSpill
)

// waitsBehind reports whether the job at p joins the waiting jobs of its destination.
func (s *scheduler) waitsBehind(to waitKey, p store.JobPos) bool {
	w := s.waiting[to]
	if w != nil && p.Less(w.first) {
		w.first = p
	}
	return w != nil
}

func (s *scheduler) resumeWaiting() {
	for to, w := range s.waiting {
		if w.retry.Load() {
			delete(s.waiting, to)
			s.resume(to, w.first)
		}
	}
}

// resume fires the jobs of a destination from next up to the cursor, or until they must wait again.
func (s *scheduler) resume(to waitKey, next store.JobPos) {
	for n := 2; s.master.ctx.Err() == nil && !s.master.handover.begun.Load(); n = min(2*n, jobPage) { // often only one job fits
		page, err := s.master.cfg.Store.Jobs(store.JobPos{Due: next.Due, ID: next.ID - 1}, n, jobBytes)
		if err != nil {
			s.master.logFailure(err, "Cannot read scheduled messages")
			s.wait(to, next, nil)
		}
		if err != nil || len(page) == 0 {
			return
		}
		for i := range page {
			j := &page[i]
			if s.cursor.Less(j.JobPos) {
				return
			}
			if m, err := message.DecodeHeader(j.Header); err == nil && m.Destination == to.dest && !s.fire(j) {
				s.wait(to, j.JobPos, nil)
			}
			if s.waiting[to] != nil {
				return
			}
			next = store.JobPos{Due: j.Due, ID: j.ID + 1}
		}
	}
}
