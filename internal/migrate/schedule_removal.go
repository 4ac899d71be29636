package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// ActiveMQ's JobSchedulerImpl (5.15 to 6.1) continues to iterate over its index after it has removed a job by id. If the
// removal empties the first of two leaves, the iterator reads a freed page. ActiveMQ then throws a NullPointerException,
// loses the other jobs of that due time, and may fail to start again. The fault needs a job with the earliest due time
// and a later job, so only the last job of the list is ever removed.
//
// The removal of an interval does not have the fault, but would also delete jobs that are new or not listed.

var earlierJobs = Left{"scheduled messages", "ActiveMQ can damage its scheduler if they move while a later one stays: run this again when the later ones can move too, or stop it and run quorate import"}

var hiddenJobs = Left{"scheduled messages", "ActiveMQ's list seems to omit some, such as those older than their time to live, so moving the others could damage its scheduler: let it deliver them and run this again, or stop it and run quorate import"}

// passSchedule moves the scheduled messages of one pass, unless two passes in a row have found them blocked. A blocked
// job that repeats could otherwise deliver a message during each search for due times, and the run would never end.
func (m *mover) passSchedule(ctx context.Context) error {
	if m.blockedPasses == 2 {
		m.plan.Left = append(m.plan.Left, m.jobsLeft...)
		return nil
	}
	before := len(m.plan.Left)
	err := m.recordRefusal("scheduled messages", m.retrySmaller(func() error { return m.moveSchedule(ctx) }))
	m.jobsLeft = slices.Clone(m.plan.Left[before:])
	if m.dueSoon == 0 && (slices.Contains(m.jobsLeft, earlierJobs) || slices.Contains(m.jobsLeft, hiddenJobs)) {
		m.blockedPasses++
	} else {
		m.blockedPasses = 0
	}
	return err
}

// lastJobs returns the jobs of a batch that no other job follows in ActiveMQ's list. Applications can add a later job
// during a batch. A batch therefore has at most half of the list, so that the earliest jobs move after a recent list.
// The command waits for jobs that are due soon only if the last job is one of them, which awaited reports.
func (m *mover) lastJobs(jobs []*job, awaited bool) []*job {
	n := 0
	for n < min(len(jobs), (m.lastPosition+1)/2) && m.listedJobs[jobs[len(jobs)-1-n].id].position == m.lastPosition-n {
		n++
	}
	if n == 0 && !awaited && len(jobs)+m.dueSoon > 0 {
		m.dueSoon = 0
		m.leave(earlierJobs)
	}
	return jobs[len(jobs)-n:]
}

// hidesJobs reports whether ActiveMQ omits jobs from its list. It numbers those jobs too, so they cause a gap in two
// consecutive lists. The delivery of a repeating job also takes a number, but not always at the same position.
func hidesJobs(listTwice func(func(*job)) error) (bool, error) {
	const attempts = 5
	var gaps map[string]bool // by the id of the preceding job
	for range attempts {
		found := map[string]bool{}
		var last *job
		err := listTwice(func(j *job) {
			if last != nil && j.listed.MessageID.ProducerSequenceID != last.listed.MessageID.ProducerSequenceID+1 {
				found[last.id] = true
			}
			last = j
		})
		maps.DeleteFunc(found, func(id string, _ bool) bool { return gaps != nil && !gaps[id] })
		if gaps = found; err != nil || len(gaps) == 0 {
			return false, err
		}
	}
	return true, nil
}

// isRemovalFault reports whether ActiveMQ's scheduler may have executed only a part of a removal.
func (m *mover) isRemovalFault(err error) bool {
	refused, ok := errors.AsType[*peer.Refused](err)
	return ok && !m.from.isQuorate() && !strings.Contains(refused.Class, "Security")
}

// stopRemoving ends the run after the staged jobs, which may be the only copies. It reads the list again, so that
// takeJob schedules the staged jobs that ActiveMQ has lost.
func (m *mover) stopRemoving(ctx context.Context, j *job, cause error) error {
	j.inDoubt = true
	// The cause is not wrapped, because the run would continue after a refusal.
	m.removalFault = fmt.Errorf("ActiveMQ may have damaged its scheduler while removing scheduled message %s (%s): "+
		"stop it now, do not restart it, run quorate import, and check the new broker for duplicate jobs", j.id, cause.Error())
	_, err := m.nextJobs(ctx)
	return err
}
