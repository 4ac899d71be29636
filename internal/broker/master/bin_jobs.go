package master

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// removedJobs is the queue name of the bin entries for scheduled messages. The comma keeps clients from
// creating such a queue. The last two properties of each message are the job's due time and its spec.
const removedJobs = "scheduled,removed"

// holdsJobs reports whether a queue of the bin has scheduled messages.
func holdsJobs(q *store.QueueInfo) bool { return q.Name == removedJobs && q.Subscription == nil }

// takeSchedule removes and returns the properties that binJob has added.
func takeSchedule(m *message.Message) (due int64, spec []byte) {
	if n := len(m.Properties) - 2; n >= 0 {
		due, _ = m.Properties[n].Value.(int64) // the store refuses a job without a due time
		spec, _ = m.Properties[n+1].Value.([]byte)
		m.Properties = m.Properties[:n]
	}
	return due, spec
}

// binnedVolume returns an upper bound for the size of a job in the bin.
func binnedVolume(j *store.Job) volume {
	const added = 64 // the two properties of binJob, without the spec
	return volume{1, int64(len(j.Header) + j.BodySize + len(j.Spec) + added)}
}

// binJob adds the move of a job into a bin entry to a batch.
func binJob(ctx context.Context, op string, b *store.Batch, j *store.Job, bin store.QueueID) error {
	var header []byte
	if m, err := message.DecodeHeader(j.Header); err == nil {
		m.Properties = append(m.Properties, message.Property{Name: propDue, Value: j.Due}, message.Property{Name: "QuorateSpec", Value: j.Spec})
		header = m.AppendHeader(nil)
	}
	if header == nil || len(header) > store.MaxHeader {
		if review := ReviewOf(ctx); !review.mayDestroy() {
			return broker.Errorf(broker.KindResourceLimit, op, "the header of %s is damaged or "+wording.TooLongForBin+"%s", jobName(j.ID), review.forceHint("destroys the job"))
		}
		b.Unschedule(j.ID)
		return nil
	}
	b.Fire(store.Fire{Job: j.ID, Due: j.Due, Header: header, Targets: []store.Target{{Queue: bin}}})
	return nil
}

// restoreJobs schedules the messages of a bin entry again, with their due times and new job ids. A message
// that is overdue would be delivered at once, so it stays unless the request is forced.
func (rb *recycleBin) restoreJobs(ctx context.Context, op string, from *store.QueueInfo) (c Change, err error) {
	ms, review := rb.master, ReviewOf(ctx)
	jobs := walkQueue(ms.cfg.Store, from.ID)
	space, added := storeClaim{keepsBin: true}, 1
	if from.Binned == nil {
		added = 0 // the messages of a queue already count against the store limit
	}
	ctx, turn := ms.admin.takeTurns(ctx, op)
	defer turn.end(&err)
	for range from.Depth {
		if err := turn.next(true); err != nil {
			return c, err
		}
		st, err := jobs.next()
		if err != nil {
			return c, err
		} else if st == nil {
			break
		}
		turn.keep(st.BodySize)
		job, err := rb.binnedJob(from.ID, st)
		switch {
		case errors.Is(err, store.ErrLost):
			c.Left++
			review.Cause = "they are damaged, and no node has a good copy"
			continue
		case errors.Is(err, store.ErrNotFound): // another restore has taken it
			continue
		case err != nil:
			return c, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
		case from.Binned != nil && job.Due < ms.now() && !review.Force:
			c.Left++
			review.Cause = "their time has passed, so they would be delivered at once" + review.forceHint("restores them all the same")
			continue
		case review.DryRun:
			c.Done++
			continue
		}
		if err := space.take(ctx, ms, len(job.Header)+len(job.Body), added); err != nil {
			return c, err
		}
		var b store.Batch
		ms.note(&b, trace.Restored.By(userOf(ctx)), store.Note{})
		b.Schedule(job)
		b.Remove(from.ID, st.Pos)
		out, err := ms.proposeAndWait(ctx, op, &b, func(out store.Outcome, err error) {
			if err == nil && out.Code == store.Done {
				ms.scheduler.index.addStored(out.Job, job.Header)
				ms.scheduler.arrived(store.JobPos{Due: job.Due, ID: out.Job})
			}
		})
		if err != nil {
			return c, err
		}
		if out.Code == store.Done {
			c.Done++
		}
	}
	if review.Expected = c; review.DryRun {
		return Change{}, review.proceed(int64(c.Done), false)
	}
	return c, nil
}

// binnedJob is the inverse of binJob. The duplicate id keeps concurrent restores from doubling the job.
func (rb *recycleBin) binnedJob(bin store.QueueID, st *store.Stored) (job store.Schedule, err error) {
	m, err := message.DecodeHeader(st.Header)
	if err != nil {
		return job, err
	}
	job.Due, job.Spec = takeSchedule(m)
	job.Header, job.ID = m.AppendHeader(nil), fmt.Sprint("bin ", bin, " ", st.Seq)
	job.Body, err = rb.master.cfg.Store.Body(bin, st)
	return job, err
}
