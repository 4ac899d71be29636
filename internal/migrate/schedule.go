package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// A job cannot leave a scheduler in a transaction, so it passes through the queue [Waiting] at the new broker.
//
// The invariant: every delivery that a job owes is in the old scheduler, in a staged copy, or in the new scheduler.
//
//  1. stageJobs copies the job, and adds a record which states that its removal has not been requested.
//  2. takeJob reads the copy back, deletes the record, and removes the job. A removal names only an id, so the old
//     broker must list exactly one job with that id, and that job must have the content of the copy. At ActiveMQ,
//     the id must also be unique by its origin; see hasUniqueID. The job must be the last one there; see lastJobs.
//  3. scheduleBatch schedules the job, then any run that became due meanwhile, and only then deletes the copy.
//
// A copy is discarded instead only if the old broker has listed that same job, and this run has not removed it. The
// record alone proves nothing, because a restore can bring it back. Any doubt results in the redelivered flag.
// Only a due time from the old broker shows that it has delivered a run. The clock does not.
//
// Quorate confirms before step 2 that it still has the job, and removes it only if its due time, and
// thus its state, is the staged one. A job that is gone counts as removed, because an earlier attempt may have succeeded.
//
// The new broker routes a job only when it is due, so no check can prove that the job will reach the
// same recipients. In step 2, Quorate therefore keeps the job in its bin. Only an operator restores it.

// The values of record.place for staged jobs.
const (
	stagedPlace    = "staged"    // see step 1; the name is the job id
	scheduledPlace = "scheduled" // the new broker has the endless job, but maybe not its missed run; the name is the stagedName
)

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
	if err := m.findDueTimes(ctx); err != nil {
		return err
	}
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
		if err = m.moveStagedJobs(ctx, r, resumed); err != nil || m.removalFault != nil {
			break
		}
		var jobs []*job
		if jobs, err = m.nextJobs(ctx); err != nil || len(jobs) == 0 {
			break
		}
		err = m.stageJobs(ctx, jobs)
	}
	if m.removalFault != nil && err != nil {
		m.opt.warn("some scheduled messages may remain in the queue %s of the new broker: %v", Waiting, err)
	}
	return cmp.Or(m.removalFault, errors.Join(err, r.close(ctx), m.prober.pause(ctx)))
}

// nextJobs returns the next batch of scheduled messages that are not due soon. The jobs that are
// due last move first.
func (m *mover) nextJobs(ctx context.Context) (jobs []*job, err error) {
	jobs, err = m.chooseJobs(ctx, func(f func(*job)) error {
		return m.from.eachJob(ctx, func(j *job) {
			if j.due == 0 && !m.from.isQuorate() {
				m.dueTimes.complete(j, m.from.Offered().ProviderVersion)
			}
			f(j)
		})
	})
	if err == nil && len(jobs) > 0 && !m.from.isQuorate() {
		listTwice := func(f func(*job)) error { return cmp.Or(m.from.eachJob(ctx, f), m.from.eachJob(ctx, f)) }
		var hides bool
		if hides, err = hidesJobs(listTwice); hides {
			m.leave(hiddenJobs)
			jobs, m.dueSoon = nil, 0
			m.lastPosition++ // a hidden job may be the last one
		}
	}
	return jobs, errors.Join(err, m.prober.pause(ctx))
}

var overdueJobs = Left{"scheduled messages", "some repeating messages are overdue at the old broker, for example because their queue is full: let that broker deliver them, and run this again"}

var cronRepetitions = Left{"scheduled messages", "the old broker may still be repeating the last run of a cron schedule: let it finish, or delete that job there, and run this again"}

var unknownRepetitions = Left{"scheduled messages", "ActiveMQ does not report how many repetitions of some messages remain: let it finish them and run this again, or stop it and run quorate import"}

var rapidRepetitions = Left{"scheduled messages", "some repeat too often to move with their exact count: let the old broker finish them, or postpone them there with quorate job move, and run this again"}

var wildcardJobs = Left{"scheduled messages", "some are for a topic with a wildcard, and would miss their subscribers at ActiveMQ: let the old broker deliver them, or delete them there, and run this again"}

// The new broker checks only the permissions of the command's user, so a move would undo a revocation.
var refusedJobs = Left{"scheduled messages", "the senders of some may no longer send them, but the new broker would deliver them: restore those permissions, or delete the messages with quorate job remove, and run this again"}

var sharedJobIDs = Left{"scheduled messages", "some may share a job id, such as redeliveries and AMQP messages, so ActiveMQ could remove the wrong one: let it deliver them and run this again, or stop it and run quorate import"}

// A listing describes the jobs with one id in the old broker's latest list.
type listing struct {
	contents []content.Key // the contentKey of each job that no staged copy has matched yet
	movable  bool          // there is one job, and nothing keeps it at the old broker
	position int           // in the list, from 1
}

// leave adds an entry to Plan.Left once.
func (m *mover) leave(why Left) {
	if !slices.Contains(m.plan.Left, why) {
		m.plan.Left = append(m.plan.Left, why)
	}
}

// chooseJobs selects the next batch from the jobs that list yields, and sets listedJobs.
func (m *mover) chooseJobs(ctx context.Context, list func(func(*job)) error) (jobs []*job, err error) {
	m.dueSoon, m.lastPosition, m.listedJobs = 0, 0, map[string]*listing{}
	if m.sharedIDs == nil {
		m.sharedIDs, m.removedIDs, m.deniedIDs = map[string]bool{}, map[string]bool{}, map[string]string{}
	}
	knownShared := len(m.sharedIDs)
	bytes := 0
	moves := func(j *job) bool { // a temporary destination stays with its connection
		to := j.listed.OriginalDestination
		return m.opt.includes(to) && (to == nil || to.Kind == wire.TypeQueue || to.Kind == wire.TypeTopic || strings.Contains(to.Name, ","))
	}
	choose := func(j *job) {
		m.listedJobs[j.id].movable = true
		jobs, bytes = append(jobs, j), bytes+approxSize(j.listed)
		for len(jobs) > maxPrefetch/2 || len(jobs) > 1 && bytes > cmp.Or(m.batchLimit, batchBytes) {
			jobs, bytes = jobs[1:], bytes-approxSize(jobs[0].listed)
		}
	}
	var probeErr error
	lastAwaited := 0
	err = list(func(j *job) {
		l := cmp.Or(m.listedJobs[j.id], new(listing))
		m.lastPosition++
		l.position = m.lastPosition
		if m.listedJobs[j.id], l.contents = l, append(l.contents, j.contentKey()); len(l.contents) > 1 {
			m.sharedIDs[j.id] = true
		}
		switch {
		case !moves(j):
		case m.removedIDs[j.id]:
			m.leave(Left{"scheduled message " + j.id, "ActiveMQ still lists this id after the move, so it may have removed another message with that id: compare the jobs of both brokers, and delete a duplicate"})
		case j.unreadable != nil:
			m.leave(Left{"scheduled message " + j.id, fmt.Sprintf("it is unreadable: let the old broker deliver it, or delete it there, and run this again (%v)", j.unreadable)})
		case m.deniedIDs[j.id] != "":
			m.leave(Left{"scheduled messages", "the old broker refuses to remove some: grant this permission, and run this again (" + m.deniedIDs[j.id] + ")"})
		case j.refused:
			m.leave(refusedJobs)
		case m.binRefusal != "":
			m.leave(Left{"scheduled messages", "the old broker cannot keep copies in its bin: fix the cause, or set binTime to 0 there to move them without copies, and run this again (" + m.binRefusal + ")"})
		case hasWildcardTopic(j.listed.OriginalDestination) && !m.to.isQuorate():
			m.leave(wildcardJobs)
		case m.whyHeld(ctx, j) != "":
			m.leave(Left{"scheduled messages", m.whyHeld(ctx, j)})
		case j.cron != "" && j.due != 0 && !j.searched && !portableCron.MatchString(j.cron) && !m.to.isQuorate():
			m.leave(unportableCron(j))
		case j.repeatsCronRun():
			m.leave(cronRepetitions)
		case j.hasUnknownCount(time.Now()):
			m.leave(unknownRepetitions)
		case j.behind(time.Now()) > maxOverdue:
			m.leave(overdueJobs)
		case j.repeatsRapidly(time.Now()):
			m.leave(rapidRepetitions)
		case m.dueTimes != nil && j.lacksDueTime() || j.isDue(time.Now()): // the next pass finds the time of a new job
			m.dueSoon++
			lastAwaited = l.position
		case j.ambiguous || m.sharedIDs[j.id]:
			m.leave(sharedJobIDs)
		case probeErr == nil:
			var changes bool
			if changes, probeErr = m.changesNextRun(ctx, j, time.Now()); probeErr == nil && changes {
				m.leave(changedCronRun(j))
			} else if probeErr == nil {
				choose(j)
			}
		}
	})
	if err = cmp.Or(err, probeErr); err == nil && len(m.sharedIDs) > knownShared { // the first job with such an id may have been chosen
		return m.chooseJobs(ctx, list)
	}
	if m.dueTimes != nil {
		jobs = m.lastJobs(jobs, lastAwaited == m.lastPosition)
	}
	return jobs, err
}

// disableSchedulerRequest keeps the new broker from executing a message that a broker without a scheduler has stored.
// A wildcard subscription there collects the requests of eachJob, so those only lose their ReplyTo. Others are refused.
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
func (conn *connection) sendSchedulerRequest(ctx context.Context, request ...wire.Property) error {
	m, err := conn.newSchedulerRequest(nil, request)
	if err != nil {
		return err
	}
	return conn.Ask(ctx, m)
}

func (conn *connection) newSchedulerRequest(reply *wire.Destination, request []wire.Property) (*wire.Message, error) {
	properties, err := wire.AppendMap(nil, append(request, wire.Property{Name: propMove, Value: true}))
	return conn.assignID(&wire.Message{Kind: wire.TypeMessage, Destination: schedulerTopic, ReplyTo: reply, Priority: 4, Timestamp: time.Now().UnixMilli(), Properties: properties}), err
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
	if err := m.checkStaging(ctx, jobs[0]); err != nil {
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
	m.warnOfMovedJobs(m.from != nil && m.from.isQuorate())
	if len(m.stagedHolds()) > 0 && !m.to.isQuorate() && !jobs[0].typeKnown { // the old broker reports no reach either
		m.warnOnce("scheduled messages move before some durable subscriptions or queues: if a routing rule that ActiveMQ still lacks leads to one of those, move it before they are due")
	}
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	for _, j := range slices.Backward(jobs) {
		if err := m.recordJob(ctx, tx, &record{name: j.id, from: m.from.String(), place: stagedPlace}); err != nil {
			return err
		}
		c := *j.listed
		properties, verbatim, err := wire.DecodeProperties(c.Properties)
		if err == nil {
			properties = append(properties, j.searchResult()...)
			c.Properties, err = wire.AppendProperties(nil, append(properties, wire.Property{Name: propExpiration, Value: j.expiration}, wire.Property{Name: propSent, Value: c.Timestamp},
				wire.Property{Name: propStaged, Value: time.Now().UnixMilli()}, wire.Property{Name: propFrom, Value: m.from.String()}), verbatim)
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

// checkStaging refuses a staging queue whose messages ActiveMQ copies, because other users could read the jobs there.
// Quorate routes nothing from that queue, and its wildcard consumers skip it.
func (m *mover) checkStaging(ctx context.Context, sample *job) error {
	if m.to.isQuorate() {
		return nil
	}
	m.warnOnce("until this command has succeeded, run no wildcard consumer at ActiveMQ that matches the queue %s, or it can take scheduled messages", Waiting)
	reached, err := m.prober.send(ctx, &writer{conn: m.to}, newProbe(*stagingQueue, sample.listed, nil))
	if err != nil {
		return err
	}
	for _, d := range reached[0] {
		if d != *stagingQueue && !m.opt.AllowCopies {
			return &peer.Refused{Message: fmt.Sprintf("they pass through the queue %s, which ActiveMQ copies to %s: remove that rule temporarily, or pass --allow-copies", Waiting, destinationURI(&d))}
		}
	}
	return nil
}

// recordJob adds a record to a transaction.
func (m *mover) recordJob(ctx context.Context, tx *wire.LocalTransactionID, r *record) error {
	w, err := r.message()
	if err != nil {
		return err
	}
	return m.to.sendIn(ctx, tx, m.to.assignID(w))
}

// nextStaged returns the next batch of the staging queue, and reads its records. If the queue is
// empty, it deletes the remaining records of jobs.
func (m *mover) nextStaged(ctx context.Context, r *consumer) (b *batch, jobs []*job, err error) {
	if b, err = r.nextBatch(ctx); err != nil {
		return nil, nil, err
	}
	if len(b.messages) == 0 {
		return b, nil, m.records.delete(ctx, m.records.filter(func(place string) bool { return place == stagedPlace || place == scheduledPlace })...)
	}
	m.lastBatch, jobs = len(b.messages), make([]*job, len(b.messages))
	for i, d := range b.messages {
		if jobs[i], err = readJob(d.Message); err != nil {
			return nil, nil, fmt.Errorf("scheduled message %s in %s: %w", jobs[i].id, Waiting, err)
		}
		if jobs[i].from == "" { // with a selector, a page of such messages would make ActiveMQ report an empty queue
			return nil, nil, &peer.Refused{Message: fmt.Sprintf("an application has sent message %s to the queue %s of the new broker: remove only that message, and run this again", d.Message.MessageID, Waiting)}
		}
		if staged := d.Message.BrokerInTime; staged > 0 && jobs[i].held.IsZero() { // a staged copy need not have propStaged
			jobs[i].held = time.UnixMilli(staged)
		}
	}
	return b, jobs, m.records.refresh(ctx)
}

// claim reports whether the listing has the job of a staged copy. Each listed job accounts for only one copy.
func (l *listing) claim(j *job) bool {
	i := l.index(j)
	if i >= 0 {
		l.contents = slices.Delete(l.contents, i, i+1)
	}
	return i >= 0
}

// index returns the position of j in l.contents, or -1. l may be nil.
func (l *listing) index(j *job) int {
	if l == nil {
		return -1
	}
	return slices.Index(l.contents, j.contentKey())
}

// takeJob reports whether a staged copy must be scheduled, and then removes its job from the old scheduler. resumed
// means that the copy is older than the latest list.
func (m *mover) takeJob(ctx context.Context, j *job, resumed bool) (taken bool, err error) {
	if j.from != m.from.String() {
		return false, fmt.Errorf("a migration of scheduled messages from %s was interrupted: finish that migration first", j.from)
	}
	l, untouched := m.listedJobs[j.id], m.records.byName[j.id]
	if l == nil || resumed && !l.claim(j) { // a newer copy was made from the listing
		salvaged := m.imported != nil && m.imported.hadJobs // a newer store may have had the job in its schedule
		hidden := !m.from.isQuorate() && j.expiration > 0   // ActiveMQ does not list a job that is older than its time to live
		if l != nil || untouched != nil || salvaged || hidden || m.plan.hidden {
			m.flagUnproven(j)
		}
		return true, nil
	}
	stays := func() bool {
		now := time.Now()
		unsafe := m.removalFault != nil || m.dueTimes != nil && l.position != m.lastPosition
		return unsafe || !l.movable || m.binRefusal != "" || j.isDue(now) || j.hasUnknownCount(now) || j.repeatsCronRun()
	}
	if untouched != nil { // otherwise the removal is repeated, because the request of an interrupted run may take effect late
		if resumed || stays() { // the job is staged again, in its current state
			return false, nil
		}
		if outdated, err := m.isOutdated(ctx, j); outdated || err != nil {
			return false, err
		}
		if err := m.records.delete(ctx, untouched); err != nil {
			return false, err
		}
	}
	if stays() { // the deletion of the record takes time
		return false, nil
	}
	j.held = time.Now()
	err = m.from.sendJobRequest(ctx, "REMOVE", j)
	j.removed = time.Now()
	if isBinRefusal(err) { // an error would strand the jobs of this batch that have left the old broker
		m.binRefusal = err.Error()
		return false, nil
	}
	if isChangeRefusal(err) {
		return false, nil
	}
	if m.isRemovalFault(err) {
		return true, m.stopRemoving(ctx, j, err)
	}
	if r, refused := errors.AsType[*peer.Refused](err); refused && strings.Contains(r.Class, "Security") { // as for the bin
		m.deniedIDs[j.id] = r.Message
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("remove scheduled message %s from the old broker: %w", j.id, err)
	}
	if !m.from.isQuorate() {
		m.removedIDs[j.id] = true
	}
	m.lastPosition--
	return true, nil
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
		key := j.stagedName()
		if seen[key] {
			jobs[i] = nil
		}
		seen[key] = true
	}
}

// checkResumed returns a refusal if the jobs that an earlier run has staged must stay in the staging queue.
func (m *mover) checkResumed(ctx context.Context, jobs []*job) error {
	holds := m.stagedHolds()
	for _, j := range jobs {
		if m.listedJobs[j.id].index(j) >= 0 { // takeJob leaves a listed job to the old broker
			continue
		}
		r, err := m.reachOf(ctx, j.listed.OriginalDestination)
		if err != nil {
			return err
		}
		if why := r.heldBy(holds, j, m.guessReach(ctx, j)); why != "" {
			return &peer.Refused{Message: "they wait in the queue " + Waiting + ", because " + why}
		}
	}
	if err := m.checkImportedJobs(jobs); err != nil {
		return err
	}
	return m.to.checkScheduler(ctx, nil)
}

// isOutdated reports whether Quorate has delivered, rescheduled or cancelled a staged job.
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
	return conn.sendSchedulerRequest(ctx, request...)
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

// warnOfMovedJobs warns of the new ids and the new owner of the jobs.
func (m *mover) warnOfMovedJobs(fromQuorate bool) {
	if fromQuorate && m.to.isQuorate() {
		m.warnOnce("the scheduled messages get new job ids, and a former id can name another job: applications must browse again, or cancel by JMSMessageID")
	}
	if user := m.opt.To.User; user != "" && m.to.isQuorate() {
		m.warnOnce("the scheduled messages now belong to the user %s: keep that user and its write permission until they are delivered, or they become dead letters", user)
	}
}
