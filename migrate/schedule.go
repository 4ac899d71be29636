package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/sleep"
	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A scheduled message cannot be removed from a scheduler in a transaction. Scheduled messages
// therefore pass through a staging queue at the new broker, where they keep their old job ids:
//
//  1. The messages are copied into the queue [Waiting]. The same transaction adds a record for each
//     job, which states that the old broker is still responsible for the job.
//  2. For one job at a time, the record is deleted, and the job is removed from the old scheduler.
//  3. One transaction removes the messages from the queue and schedules them at the new broker.
//
// After an interruption, the next run continues with the messages in the staging queue. A message
// that is about to be delivered is left to the old broker, and then moves with its destination.
// A job that may have become due before its removal is delivered with the redelivered flag.
//
// The record of an earlier run proves nothing, because a recovery, restore or salvage of the new broker can bring a
// deleted record back. A staged job of such a run is discarded only if the old broker or its files show the job.
// Otherwise it is scheduled, and a record only adds the redelivered flag.
//
// Quorate after 0.3 confirms before step 2 that it still has the job, and removes it only if its due time, and
// thus its state, is the staged one. The removal itself cannot report a cancellation: a job that is gone counts as
// removed, because an earlier attempt may have succeeded.
//
// The new broker routes a job only when it is due, so no check can prove that the job will reach the
// same recipients. In step 2, Quorate therefore keeps the job in its bin. Only an operator restores it.

// stagedPlace is the record.place of the records of step 1. Their name is the job id.
const stagedPlace = "staged"

// Waiting is the name of the staging queue at the new broker, which holds scheduled messages while
// they are moved.
const Waiting = Records + ".Scheduled"

// dueMargin is the minimum time until delivery for a scheduled message to be moved. A message that
// is due sooner is left to the old broker.
var dueMargin = 5 * time.Second

var (
	stagingQueue   = &wire.Destination{Kind: wire.TypeQueue, Name: Waiting}
	schedulerTopic = &wire.Destination{Kind: wire.TypeTopic, Name: "ActiveMQ.Scheduler.Management"}
)

// moveSchedule moves the scheduled messages.
func (m *mover) moveSchedule(ctx context.Context) error {
	if _, err := m.nextJobs(ctx); err != nil { // moveStagedJobs needs listedJobs
		return err
	}
	r, err := m.to.subscribe(ctx, &wire.ConsumerInfo{Destination: stagingQueue, DispatchAsync: true, BrokerPath: m.to.distantPath()})
	if err != nil {
		return err
	}
	r.batchLimit = m.batchLimit
	for resumed := true; err == nil; resumed = false {
		// The first iteration handles the messages that an interrupted run has left in the staging
		// queue.
		if err = m.moveStagedJobs(ctx, r, resumed); err != nil {
			break
		}
		var jobs []*job
		if jobs, err = m.nextJobs(ctx); err != nil || len(jobs) == 0 {
			break
		}
		err = m.stageJobs(ctx, jobs)
	}
	return errors.Join(err, r.close(ctx))
}

// nextJobs returns the next batch of scheduled messages that are not due soon. The jobs that are
// due last move first, to avoid a fault in ActiveMQ: if a job is removed while later jobs exist,
// ActiveMQ may throw a NullPointerException, lose the jobs that are due at the same time, and fail
// to start afterwards.
func (m *mover) nextJobs(ctx context.Context) (jobs []*job, err error) {
	jobs, err = m.chooseJobs(ctx, func(f func(*job)) error { return m.from.eachJob(ctx, f) })
	return jobs, errors.Join(err, m.prober.pause(ctx))
}

var overdueJobs = Left{"scheduled messages", "some repeating messages are overdue at the old broker, for example because their queue is full: let that broker deliver them, and run this again"}

var cronRepetitions = Left{"scheduled messages", "the old broker may still be delaying or repeating the last run of a cron schedule: let it finish, or delete that job there, and run this again"}

var unknownRepetitions = Left{"scheduled messages", "ActiveMQ does not report how many repetitions of some messages remain: let it finish them and run this again, or stop it and run quorate import"}

var rapidRepetitions = Left{"scheduled messages", "some repeat too often to move with their exact count: let the old broker finish them, or postpone them there with quorate job move, and run this again"}

var wildcardJobs = Left{"scheduled messages", "some are for a topic with a wildcard, and would miss their subscribers at ActiveMQ: let the old broker deliver them, or delete them there, and run this again"}

// chooseJobs selects the next batch from the jobs that list yields. At ActiveMQ, several
// jobs can have the same id, for example the redeliveries of a virtual topic's message. A removal
// by that id removes an arbitrary one of those jobs, so they move together or not at all.
func (m *mover) chooseJobs(ctx context.Context, list func(func(*job)) error) (jobs []*job, err error) {
	m.dueSoon, m.listedJobs, m.takenJobs = 0, map[string][]uint32{}, map[string]bool{}
	shared, excluded, stays := false, map[string]bool{}, map[string]bool{}
	bytes := 0
	moves := func(j *job) bool { // a temporary destination stays with its connection
		to := j.listed.OriginalDestination
		return m.opt.includes(to) && (to == nil || to.Kind == wire.TypeQueue || to.Kind == wire.TypeTopic || strings.Contains(to.Name, ","))
	}
	leave := func(j *job, why Left) {
		if j.due != 0 {
			m.takenJobs[j.id] = false // an interrupted run may have staged an earlier state
		}
		if stays[j.id] = true; !slices.Contains(m.plan.Left, why) {
			m.plan.Left = append(m.plan.Left, why)
		}
	}
	choose := func(j *job) {
		jobs, bytes = append(jobs, j), bytes+approxSize(j.listed)
		for len(jobs) > maxPrefetch/2 || len(jobs) > 1 && bytes > cmp.Or(m.batchLimit, batchBytes) {
			jobs, bytes = jobs[1:], bytes-approxSize(jobs[0].listed)
		}
	}
	var cronErr error
	err = list(func(j *job) {
		shared, m.listedJobs[j.id] = shared || m.listedJobs[j.id] != nil, append(m.listedJobs[j.id], j.checksum())
		switch {
		case !moves(j):
			excluded[j.id] = true
		case j.unreadable != nil:
			leave(j, Left{"scheduled message " + j.id, fmt.Sprintf("it is unreadable: let the old broker deliver it, or delete it there, and run this again (%v)", j.unreadable)})
		case m.binRefusal != "":
			leave(j, Left{"scheduled messages", "the old broker cannot keep copies in its bin: fix the cause, or set binTime to 0 there to move them without copies, and run this again (" + m.binRefusal + ")"})
		case m.needsType(j):
			leave(j, m.untypedJobs())
		case m.missing.mayReceive(j.listed.OriginalDestination) || m.missing.unplanned && m.feedsMissing(ctx, j):
			leave(j, m.missing.left())
		case hasWildcardTopic(j.listed.OriginalDestination) && !m.to.isQuorate():
			leave(j, wildcardJobs)
		case j.cron != "" && j.due != 0 && !portableCron.MatchString(j.cron) && !m.to.isQuorate():
			leave(j, unportableCron(j))
		case j.repeatsCronRun(time.Now()):
			leave(j, cronRepetitions)
		case j.hasUnknownCount(time.Now()):
			leave(j, unknownRepetitions)
		case j.behind(time.Now()) > maxOverdue:
			leave(j, overdueJobs)
		case j.repeatsRapidly(time.Now()):
			leave(j, rapidRepetitions)
		case j.isDue(time.Now()):
			stays[j.id] = true
			m.dueSoon++
		case cronErr == nil:
			var changes bool
			if changes, cronErr = m.changesNextRun(ctx, j, time.Now()); !changes {
				choose(j)
			} else if cronErr == nil {
				leave(j, changedCronRun)
			}
		}
	})
	if err = cmp.Or(err, cronErr); err != nil || !shared {
		return jobs, err
	}
	m.warnOnce("some scheduled messages share a job id at ActiveMQ: if one of them becomes due during the move, they can be lost or duplicated")
	jobs, bytes = nil, 0
	held := Left{"scheduled messages", "some have the same job id as a message for a destination that is not part of the move: include all consumer queues of their virtual topic"}
	err = list(func(j *job) {
		switch {
		case !moves(j) || stays[j.id]:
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

// eachJob calls f for each message that a broker has scheduled. Quorate lists a repeating job again if it fires
// during the listing. Its job ids are unique, unlike those of ActiveMQ, so only the first listing counts.
func (conn *connection) eachJob(ctx context.Context, f func(*job)) error {
	seen := map[string]bool{}
	reply, err := conn.createTemp(ctx, wire.TypeTempQueue)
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
			j.unreadable = err
			if !seen[j.id] || !conn.isQuorate() {
				f(j)
			}
			seen[j.id] = true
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

// disableSchedulerRequest keeps the new broker from executing a message that a broker without a scheduler has stored.
// A wildcard subscription there collects the requests of eachJob, so those only lose their reply queue. Others are refused.
func disableSchedulerRequest(m *wire.Message) error {
	if name := m.Destination.Name; !strings.EqualFold(name[:min(len(name), len(schedulerTopic.Name))], schedulerTopic.Name) {
		return nil
	}
	if m.Destination.Kind == wire.TypeQueue || m.Persistent || strings.Contains(string(m.Properties), "REMOVE") {
		return fmt.Errorf("the new broker would take message %s to %s for a request to its scheduler: consume it at the old broker, and run this again", m.MessageID, destinationURI(m.Destination))
	}
	m.ReplyTo = nil
	return nil
}

// preventScheduling gives a job id to a pending message whose scheduling properties a broker without a scheduler has
// ignored. ActiveMQ would otherwise postpone or repeat it. Quorate never schedules a message that has a target.
func (w *writer) preventScheduling(m *wire.Message) error {
	if w.conn.isQuorate() || !strings.Contains(string(m.Properties), propScheduled) {
		return nil
	}
	all, verbatim, err := wire.DecodeProperties(m.Properties)
	has := func(names ...string) bool {
		return slices.ContainsFunc(all, func(p wire.Property) bool { return p.Value != nil && slices.Contains(names, p.Name) })
	}
	if err != nil || !has(propDelay, propPeriod, propCron) || has(propJob) {
		return nil // a scheduler cannot read damaged properties either
	}
	m.Properties, err = wire.AppendProperties(nil, append(all, wire.Property{Name: propJob, Value: m.MessageID.String()}), verbatim)
	return err
}

// sendSchedulerRequest sends a management request to the broker's scheduler.
func (conn *connection) sendSchedulerRequest(ctx context.Context, reply *wire.Destination, request ...wire.Property) error {
	properties, err := wire.AppendMap(nil, append(request, wire.Property{Name: propMove, Value: true}))
	if err != nil {
		return err
	}
	return conn.Ask(ctx, conn.assignID(&wire.Message{Kind: wire.TypeMessage, Destination: schedulerTopic, ReplyTo: reply, Priority: 4, Timestamp: time.Now().UnixMilli(), Properties: properties}))
}

// stageJobs copies scheduled messages into the staging queue, starting with the message that is due
// last. The copies stay in that queue, because a broker does not schedule a message that already
// has a job id. The copies have no expiration and no timestamp, so they do not expire; see
// record.message.
func (m *mover) stageJobs(ctx context.Context, jobs []*job) error {
	m.lastBatch = len(jobs)
	if err := m.checkImportedJobs(jobs); err != nil {
		return err
	}
	if err := m.to.checkScheduler(ctx, jobs); err != nil {
		return err
	}
	if err := m.tryJobs(ctx, jobs); err != nil {
		return err
	}
	if err := m.checkJobSelectors(ctx, jobs); err != nil {
		return err
	}
	if err := m.attachJobs(ctx, jobs); err != nil {
		return err
	}
	m.warnOfJobOwner()
	if m.missing.unplanned {
		m.warnOnce("scheduled messages move before some durable subscriptions or consumer queues: if a composite queue or a mirror leads to one of those, move it before they are due")
	}
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	if err := m.recordStaged(ctx, tx, jobs); err != nil {
		return err
	}
	for _, j := range slices.Backward(jobs) {
		c := *j.listed
		properties, verbatim, err := wire.DecodeProperties(c.Properties)
		if err == nil {
			c.Properties, err = wire.AppendProperties(nil, append(properties, wire.Property{Name: propExpiration, Value: j.expiration}, wire.Property{Name: propSent, Value: c.Timestamp}, wire.Property{Name: propFrom, Value: m.from.String()}), verbatim)
		}
		if err != nil {
			return err
		}
		c.Destination, c.Expiration, c.Timestamp, c.Persistent, c.TransactionID = stagingQueue, 0, 0, true, tx
		c.TargetConsumerID, c.BrokerPath, c.Cluster = nil, nil, nil
		if err := m.to.WaitWritable(); err != nil {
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

// recordStaged adds one record for each job id to a transaction.
func (m *mover) recordStaged(ctx context.Context, tx *wire.LocalTransactionID, jobs []*job) error {
	seen := map[string]bool{}
	for _, j := range jobs {
		if seen[j.id] {
			continue
		}
		seen[j.id] = true
		w, err := (&record{name: j.id, from: m.from.String(), place: stagedPlace}).message()
		if err == nil {
			err = m.to.sendIn(ctx, tx, m.to.assignID(w))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextStaged returns the next batch of the staging queue, and reads its records. If the queue is
// empty, it deletes the records of the jobs that were left to the old broker.
func (m *mover) nextStaged(ctx context.Context, r *consumer) (b *batch, jobs []*job, err error) {
	if b, err = r.nextBatch(ctx); err != nil {
		return nil, nil, err
	}
	if len(b.messages) == 0 {
		return b, nil, m.records.delete(ctx, m.records.filter(func(place string) bool { return place == stagedPlace })...)
	}
	m.lastBatch, jobs = len(b.messages), make([]*job, len(b.messages))
	for i, d := range b.messages {
		if jobs[i], err = readJob(d.Message); err != nil {
			return nil, nil, fmt.Errorf("scheduled message %s in %s: %w", jobs[i].id, Waiting, err)
		}
		if jobs[i].from == "" { // with a selector, a page of such messages would make ActiveMQ report an empty queue
			return nil, nil, &peer.Refused{Message: fmt.Sprintf("an application has sent message %s to the queue %s of the new broker: remove only that message, and run this again", d.Message.MessageID, Waiting)}
		}
		if staged := d.Message.BrokerInTime; staged > 0 {
			jobs[i].held = time.UnixMilli(staged)
		}
	}
	return b, jobs, m.records.refresh(ctx)
}

// takeJob removes a staged job from the old scheduler. It returns false for a job that the old
// broker keeps, or has delivered or cancelled since its latest list. resumed means that
// the job was staged before the latest list was read.
func (m *mover) takeJob(ctx context.Context, j *job, resumed bool) (taken bool, err error) {
	if j.from != m.from.String() {
		return false, fmt.Errorf("a migration of scheduled messages from %s was interrupted: finish that migration first", j.from)
	}
	sums, own := m.listedJobs[j.id], j.checksum()
	salvaged := m.imported != nil && m.imported.hadJobs // a newer store may have had the job in its schedule
	if resumed && !slices.Contains(sums, own) && (salvaged || len(sums) > 0 || m.records.byName[j.id] != nil) {
		m.flagUnproven(j)
	}
	if resumed && slices.ContainsFunc(sums, func(sum uint32) bool { return sum != own }) {
		// A restarted ActiveMQ reuses job ids, so a removal could hit a job that is not staged. The listed jobs
		// are staged again, together.
		return !slices.Contains(sums, own), nil
	}
	listed := len(sums) > 0
	defer func() { m.takenJobs[j.id] = taken }()
	stays := func() bool {
		if taken, decided := m.takenJobs[j.id]; decided { // a removal hits any job with this id
			return !taken
		}
		return j.isDue(time.Now()) || j.hasUnknownCount(time.Now()) || j.repeatsCronRun(time.Now()) ||
			m.missing.mayReceive(j.listed.OriginalDestination) || m.needsType(j) || m.binRefusal != ""
	}
	if untouched := m.records.byName[j.id]; untouched != nil && listed {
		if stays() || resumed && j.due != 0 { // Quorate's job is staged again, in its current state
			return false, nil
		}
		if outdated, err := m.isOutdated(ctx, j); outdated || err != nil {
			return false, err
		}
		if err := m.records.delete(ctx, untouched); err != nil {
			return false, err
		}
	}
	if listed && stays() { // the deletion of the record takes time
		return false, nil
	}
	began := time.Now()
	if err = m.removeJob(ctx, j); listed {
		j.held, j.removed = began, time.Now()
	}
	if isBinRefusal(err) { // an error would strand the jobs of this batch that have left the old broker
		m.binRefusal = err.Error()
		return false, nil
	}
	if isChangeRefusal(err) {
		return false, nil
	}
	return true, err
}

// flagUnproven flags a staged job that may be either the only copy or a duplicate.
func (m *mover) flagUnproven(j *job) {
	j.inDoubt = true
	m.warnOnce("some scheduled messages of an interrupted migration get the redelivered flag, because they may have been delivered, cancelled or scheduled since: check the list of jobs for repeating ones")
}

// stagedCopies holds the identities of the staged messages that one consumer has received.
type stagedCopies map[string]bool

// dropRepeated sets each further copy of a staged message to nil. A salvage adds such copies to a restored broker.
func (seen stagedCopies) dropRepeated(jobs []*job) {
	for i, j := range jobs {
		key := fmt.Sprintf("%v %s %d", j.listed.MessageID.Untagged(), j.id, j.checksum())
		if seen[key] {
			jobs[i] = nil
		}
		seen[key] = true
	}
}

// checkResumed returns a refusal if the jobs that an earlier run has staged must stay in the staging queue.
func (m *mover) checkResumed(ctx context.Context, jobs []*job) error {
	waits := func(j *job) bool { return !slices.Contains(m.listedJobs[j.id], j.checksum()) && m.missing.awaitedBy(j) }
	if slices.ContainsFunc(jobs, waits) { // takeJob leaves a listed job to the old broker
		return &peer.Refused{Message: "they wait in the queue " + Waiting + ", because " + m.missing.left().Why}
	}
	if err := m.checkImportedJobs(jobs); err != nil {
		return err
	}
	return m.to.checkScheduler(ctx, nil)
}

// isOutdated reports whether Quorate has delivered, rescheduled or cancelled a staged job. Release 0.3 ignores the request.
func (m *mover) isOutdated(ctx context.Context, j *job) (bool, error) {
	if !m.from.isQuorate() {
		return false, nil
	}
	err := m.from.sendJobRequest(ctx, "BROWSE", j)
	if _, refused := errors.AsType[*peer.Refused](err); refused { // the removal reports other refusals
		return isChangeRefusal(err), nil
	}
	return false, err
}

// sendJobRequest sends a request for one job. It is conditional on the listed due time, unless the job is endless
// and so rapid that it would always have changed.
func (conn *connection) sendJobRequest(ctx context.Context, action string, j *job) error {
	request := []wire.Property{{Name: propAction, Value: action}, {Name: propJob, Value: j.id}}
	rapid := j.remaining < 0 && j.cron == "" && j.period < maxOverdue.Milliseconds()
	if !rapid && j.due < maxMillis { // parseNumber has changed a later time
		request = append(request, wire.Property{Name: propDue, Value: j.due})
	}
	return conn.sendSchedulerRequest(ctx, nil, request...)
}

// isChangeRefusal reports whether Quorate has refused sendJobRequest because the staged job is outdated.
func isChangeRefusal(err error) bool {
	refused, ok := errors.AsType[*peer.Refused](err)
	return ok && strings.Contains(refused.Message, "has changed since it was listed")
}

// isBinRefusal reports whether Quorate has left a job unchanged because its bin cannot keep the job.
func isBinRefusal(err error) bool {
	refused, ok := errors.AsType[*peer.Refused](err)
	return ok && (strings.Contains(refused.Message, "the bin cannot keep") || strings.Contains(refused.Message, "too long for the bin"))
}

// warnOfTaken warns that a job may behave differently, and reports whether the old broker has a copy.
func (m *mover) warnOfTaken(j *job) {
	if j.cron != "" && !m.to.isQuorate() {
		m.warnOnce("ActiveMQ can shift or skip a cron run when daylight saving time begins or ends")
	}
	switch {
	case !j.typeKnown:
		m.warnOnce("scheduled messages lose their JMSType, which the old broker does not report: a selector or filteredDestination that needs it will miss them")
	case j.binTime > 0:
		m.warnOnce("the old broker keeps copies of the moved scheduled messages in its bin for up to %v (quorate bin list): restore them only if the new broker misses a recipient, because both brokers then deliver them", time.Duration(j.binTime)*time.Millisecond)
	default:
		m.warnOnce("the old broker keeps no copies of the moved scheduled messages, because its bin is disabled: the new broker needs the same routing rules when they are due")
	}
}

// markInDoubt marks the jobs that may have become due before their removal from the old broker.
// It warns of them.
func (m *mover) markInDoubt(taken []*job) {
	now, n := time.Now(), 0
	for _, j := range taken {
		if j == nil || j.cron != "" {
			continue
		}
		unknown := j.due == 0 && j.listed.Timestamp == 0 // see estimateDue
		if at, _ := j.resume(now); unknown || at <= cmp.Or(j.removed, now).UnixMilli() {
			j.inDoubt = true
			n++
		}
	}
	if n > 0 {
		m.opt.warn("%d scheduled messages became due during their move or have no timestamp, and get the redelivered flag because the old broker may have delivered them too", n)
	}
}

// moveStagedJobs removes the jobs in the staging queue from the old scheduler, and schedules them
// at the new broker.
func (m *mover) moveStagedJobs(ctx context.Context, r *consumer, resumed bool) error {
	for seen := (stagedCopies{}); ; {
		b, jobs, err := m.nextStaged(ctx, r)
		if err != nil || len(jobs) == 0 {
			return err
		}
		if resumed { // stageJobs has checked the other batches
			if err := m.checkResumed(ctx, jobs); err != nil {
				return err
			}
			seen.dropRepeated(jobs)
		}
		moved := 0
		for i, j := range jobs {
			if j == nil {
				continue
			}
			switch taken, err := m.takeJob(ctx, j, resumed); {
			case err != nil:
				return err
			case taken:
				m.warnOfTaken(j)
				moved++
			default:
				jobs[i] = nil
			}
		}
		m.markInDoubt(jobs)
		if err := m.afterStep("removed"); err != nil {
			return err
		}
		if err := m.scheduleBatch(ctx, r, b, jobs); err != nil {
			return err
		}
		m.confirmed += moved
		m.count("schedule", moved, b.bytes)
		m.moved++ // forces another pass, which finds the messages that were left to the old broker
	}
}

// removeAttempts is the number of attempts to remove a scheduled message. ActiveMQ 5.15 sometimes
// fails with a NullPointerException and succeeds at the next attempt.
const removeAttempts = 20

func (m *mover) removeJob(ctx context.Context, j *job) (err error) {
	for range removeAttempts {
		err = m.from.sendJobRequest(ctx, "REMOVE", j)
		if _, refused := errors.AsType[*peer.Refused](err); !refused || isBinRefusal(err) || isChangeRefusal(err) {
			return err
		}
		if stopped := sleep.For(ctx, 50*time.Millisecond); stopped != nil {
			return stopped
		}
	}
	return fmt.Errorf("remove scheduled message %s from the old broker: %w", j.id, err)
}

// scheduleBatch schedules the jobs at the new broker, the earliest first, and removes them from the
// staging queue.
func (m *mover) scheduleBatch(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	ctx, done := withBatchGrace(ctx)
	defer done()
	defer func() { // no broker has a job until it is scheduled, which can take long
		for _, j := range jobs {
			if j != nil && j.skips(time.Now()) {
				m.opt.warn("the endless schedule %s skips any delivery that became due during its move", j.id)
			}
		}
	}()
	if !m.to.isQuorate() || m.opt.asActiveMQ {
		return m.scheduleEach(ctx, r, b, jobs)
	}
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	now := time.Now() // the same time for all jobs preserves their order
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

// scheduleEach replaces scheduleBatch if the new broker is ActiveMQ. It sends each job without a
// transaction, because ActiveMQ schedules a transacted message only after the commit, and loses the
// message if the broker is killed in between. A job that an interrupted run has already scheduled
// is recognized by its job id, if that is the message id.
func (m *mover) scheduleEach(ctx context.Context, r *consumer, b *batch, jobs []*job) error {
	scheduled := map[string]bool{}
	if err := m.to.eachJob(ctx, func(j *job) { scheduled[j.id] = true }); err != nil {
		return err
	}
	for i, j := range slices.Backward(jobs) {
		if j != nil {
			// An interrupted run may have scheduled any job that it has removed, and ActiveMQ may list it under another id.
			j.inDoubt = j.inDoubt || j.removed.IsZero()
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
	j.toActiveMQ = !m.to.isQuorate()
	w, err := m.scheduledMessage(staged, j, now)
	if err == nil {
		restamp(w, now)
	}
	if err == nil && (!m.to.jobIDIsMessageID() || !scheduled[w.MessageID.String()]) {
		err = m.to.Ask(ctx, w)
	}
	if err != nil {
		return err
	}
	return m.afterStep("scheduled")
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
func (m *mover) scheduledMessage(staged *wire.MessageDispatch, j *job, now time.Time) (*wire.Message, error) {
	w, err := j.message(now)
	if err != nil {
		return nil, err
	}
	original := ""
	if m.from != nil && m.from.jobIDIsMessageID() { // an import has no connection to the old broker
		original = j.id
	}
	w.ProducerID, w.MessageID = m.to.producer, scheduledID(original, staged.Message.MessageID)
	return w, nil
}

// warnOfJobOwner warns that the command's user will own the jobs at the new broker.
func (m *mover) warnOfJobOwner() {
	if user := m.opt.To.User; user != "" && m.to.isQuorate() {
		m.warnOnce("the scheduled messages now belong to the user %s: keep that user and its write permission until they are delivered, or they become dead letters", user)
	}
}
