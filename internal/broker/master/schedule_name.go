package master

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// jobPrefix followed by the job number is the scheduledJobId. After a restore or a migration, a cluster assigns numbers
// that applications may know from other jobs. The ids of its new jobs therefore have an ending.
const jobPrefix = "ID:job-"

// jobName returns a job's id without that ending, for errors and the log.
func jobName(id store.JobID) string { return jobPrefix + strconv.FormatUint(uint64(id), 10) }

// jobIDs converts between the numbers of jobs and their scheduledJobIds.
type jobIDs struct {
	master      *master
	lastAtStart store.JobID // the highest number when this term began
	endings     atomic.Pointer[[]jobEnding]
	ending      sync.Mutex // held while prepareForMigratedJobs logs its record
}

// A jobEnding applies to the job numbers above after, until the next one does.
type jobEnding struct {
	after store.JobID
	text  string
	since int64 // time of the restore in Unix milliseconds; 0 for a migration
}

func (e jobEnding) isMigration() bool { return e.since == 0 }

func (ids *jobIDs) hasEnding(match func(jobEnding) bool) bool {
	all := ids.endings.Load()
	return all != nil && slices.ContainsFunc(*all, match)
}

// prepareForMigratedJobs logs an ending before the first job of a migration or an import, which gets a new number.
func (ids *jobIDs) prepareForMigratedJobs() error {
	ms := ids.master
	if err := ms.retained.awaitReadable(); err != nil {
		return storeError("send", err)
	}
	ids.ending.Lock()
	defer ids.ending.Unlock()
	if ids.hasEnding(jobEnding.isMigration) {
		return nil
	}
	state := &ms.retained.state
	state.set(brokerRecords, fmt.Sprintf("%s%x", recoveryPrefix, ms.began.UnixMicro()), fmt.Sprintf("%d,0", ms.cfg.Store.LastJob()))
	if err := state.sync("send"); err != nil {
		return err
	}
	ids.loadEndings()
	return nil
}

// loadEndings reads the records of the cluster's restores and of its first migrated job; see reviseSessions.
func (ids *jobIDs) loadEndings() {
	records := ids.master.retained.state.list(recoveryPrefix)
	slices.SortFunc(records, func(a, b stateRecord) int { return cmp.Compare(a.pos.Seq, b.pos.Seq) })
	var all []jobEnding
	for _, rec := range records {
		id := strings.TrimPrefix(rec.key, recoveryPrefix)
		e := jobEnding{text: "-r" + id[max(len(id)-8, 0):]}
		if n, _ := fmt.Sscanf(rec.value, "%d,%d", &e.after, &e.since); n > 0 {
			all = append(all, e)
		}
	}
	ids.endings.Store(&all)
}

// format returns the scheduledJobId of a job. It waits for the records. Only a restored cluster waits for damaged ones.
func (ids *jobIDs) format(n store.JobID) string {
	if ids.master.retained.awaitReadable() != nil && ids.master.cfg.RecoveryID != "" {
		<-ids.master.retained.loaded // also closed when the broker stops
	}
	if all := ids.endings.Load(); all != nil {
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

// parse is the inverse of format and withJobOwner. It reports false if name is not a job id. The number is 0 if the id
// belongs to a job that a restore has lost. The id of another broker's job, or of a migrated one, is an error.
func (ids *jobIDs) parse(op, name string) (store.JobID, bool, error) {
	name, owner, foreign := strings.Cut(name, "@")
	text, ok := strings.CutPrefix(name, jobPrefix)
	number, _, _ := strings.Cut(text, "-r")
	n, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil {
		return 0, false, nil
	}
	switch outdated := ids.format(store.JobID(n)) != name; {
	case owner != "" && owner != ids.master.cfg.Name:
		return 0, true, broker.Errorf(broker.KindInvalidArgument, op, "the job %s belongs to the broker %q: send the request there", broker.Clip(name), broker.Clip(owner))
	case foreign && owner == "", outdated && ids.hasEnding(jobEnding.isMigration):
		return 0, true, broker.Errorf(broker.KindInvalidArgument, op, "the job %s belongs to an earlier cluster: browse the jobs for the current ids", broker.Clip(name))
	case outdated:
		return 0, true, nil
	}
	return store.JobID(n), true, nil
}

// isRestored reports whether a job is older than the cluster's last restore.
func (ids *jobIDs) isRestored(n store.JobID) bool {
	return ids.hasEnding(func(e jobEnding) bool { return !e.isMigration() && n <= e.after })
}
