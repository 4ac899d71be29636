package broker

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// jobPrefix followed by the job number is the scheduledJobId. A restored cluster assigns numbers again that applications
// may know from other jobs, so the ids of its new jobs end with a part of Config.RecoveryID.
const jobPrefix = "ID:job-"

// jobName returns a job's id without that ending, for errors and the log.
func jobName(id store.JobID) string { return jobPrefix + strconv.FormatUint(uint64(id), 10) }

// A jobEnding applies to the job numbers above after, until the next one does.
type jobEnding struct {
	after store.JobID
	text  string
	since int64 // time of the restore in Unix milliseconds
}

// loadJobEndings reads the records of the cluster's restores; see reviseSessions.
func (r *master) loadJobEndings() {
	records := r.retained.state.list(recoveryPrefix)
	slices.SortFunc(records, func(a, b stateRecord) int { return cmp.Compare(a.pos.Seq, b.pos.Seq) })
	var all []jobEnding
	for _, rec := range records {
		id := strings.TrimPrefix(rec.key, recoveryPrefix)
		e := jobEnding{text: "-r" + id[max(len(id)-8, 0):]}
		if n, _ := fmt.Sscanf(rec.value, "%d,%d", &e.after, &e.since); n > 0 {
			all = append(all, e)
		}
	}
	r.jobEndings.Store(&all)
}

// jobID returns the scheduledJobId of a job. In a restored cluster, it waits for the records.
func (r *master) jobID(n store.JobID) string {
	if r.cfg.RecoveryID != "" {
		<-r.retained.loaded // also closed when the broker stops
	}
	return r.knownJobID(n)
}

// knownJobID is jobID for a caller that must not wait.
func (r *master) knownJobID(n store.JobID) string {
	if all := r.jobEndings.Load(); all != nil {
		for _, e := range slices.Backward(*all) {
			if n > e.after {
				return jobName(n) + e.text
			}
		}
	}
	return jobName(n)
}

// withJobOwner appends "@" and owner, which may be empty, to the job id of a message from another cluster. Every cluster
// numbers its jobs from 1, so a cancellation at this broker would otherwise remove an unrelated job.
func withJobOwner(m *message.Message, owner string) *message.Message {
	if id := textProperty(m, propJob); strings.HasPrefix(id, jobPrefix) && !strings.Contains(id, "@") {
		return m.With(propJob, id+"@"+owner)
	}
	return m
}

// parseJobID is the inverse of jobID and withJobOwner. It reports false if name is not a job id. The number is 0 if the id
// belongs to another history of the cluster. The id of another broker's job is an error.
func (r *master) parseJobID(op, name string) (store.JobID, bool, error) {
	name, owner, foreign := strings.Cut(name, "@")
	text, ok := strings.CutPrefix(name, jobPrefix)
	number, _, _ := strings.Cut(text, "-r")
	n, err := strconv.ParseUint(number, 10, 64)
	switch {
	case !ok || err != nil:
		return 0, false, nil
	case foreign && owner == "":
		return 0, true, errorf(KindInvalidArgument, op, "the job %s belongs to an earlier cluster: browse the jobs for the current ids", clip(name))
	case foreign && owner != r.cfg.Name:
		return 0, true, errorf(KindInvalidArgument, op, "the job %s belongs to the broker %q: send the request there", clip(name), clip(owner))
	case r.jobID(store.JobID(n)) != name:
		return 0, true, nil
	}
	return store.JobID(n), true, nil
}

// isRestoredJob reports whether a job is older than the cluster's last restore.
func (r *master) isRestoredJob(n store.JobID) bool {
	all := r.jobEndings.Load()
	return all != nil && slices.ContainsFunc(*all, func(e jobEnding) bool { return n <= e.after })
}
