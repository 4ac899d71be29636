package kahadb

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// schedulerToken is the magic number at the start of page 0 of a scheduler index, in ActiveMQ 5.11
// and later.
const schedulerToken = "\x57\xed\x64\x2b\x1e\xe3\x47\xb3\xbe\x6d\xb7\x29\x7d\x50\x04\x09"

var errOldScheduler = errors.New("the scheduler store has the format of ActiveMQ 5.10 or earlier: to convert it, start and stop a later ActiveMQ version on a copy of the store")

// A schedule is the scheduler's index with its journal applied.
type schedule struct {
	checkpoint location
	// jobs holds the jobs by id. Several jobs can share an id: up to ActiveMQ 5.16 the job id is
	// the message id, which is the same for the redeliveries of all copies of a virtual topic's
	// message.
	jobs map[string][]content.Job
}

// OpenScheduler reads the store of scheduled messages.
func OpenScheduler(ctx context.Context, dir string) (*content.Store, error) {
	return open("scheduler", dir, func(o *opener) error {
		j, err := openJournal(ctx, dir, &o.reader.files)
		if err != nil {
			return err
		}
		s := &schedule{jobs: map[string][]content.Job{}}
		loaded, clean, err := o.loadIndex(j, SchedulerIndexFile, s.load)
		if err != nil {
			return err
		}
		if !loaded {
			s = &schedule{jobs: map[string][]content.Job{}}
		}
		malformed, err := j.replay(ctx, s.checkpoint, s.apply)
		o.Damage = append(o.Damage, malformed...)
		j.report(o.Store, s.checkpoint, s.checkpoint, clean)
		for _, same := range s.jobs {
			o.Jobs = append(o.Jobs, same...)
		}
		slices.SortFunc(o.Jobs, func(a, b content.Job) int {
			return cmp.Or(cmp.Compare(a.Next, b.Next), cmp.Compare(a.Message.Position, b.Message.Position))
		})
		if err != nil {
			return err
		}
		return o.addJournal(j)
	})
}

func (s *schedule) load(p *pages) error {
	c, err := p.read(0)
	if err != nil {
		return err
	}
	if string(c.Take(16)) != schedulerToken {
		return errOldScheduler
	}
	c.Int(4) // skip the version
	s.checkpoint = readOptionalLocation(c)
	return walkTree(p, c.Int(8), readText, func(_ string, c *content.Cursor) error {
		readText(c) // skip the scheduler's name, which repeats the key
		return walkTree(p, c.Int(8), readLong, s.loadJobs)
	})
}

// loadJobs reads the jobs that are due at one time.
func (s *schedule) loadJobs(due int64, c *content.Cursor) error {
	const sizeAndType = 5 // bytes of the size and type fields that follow a location
	for n := c.Int(4); n > 0 && !c.Short; n-- {
		j := content.Job{ID: readText(c), Repeat: int32(c.Int(4)), Next: due}
		c.Take(8) // skip the start time
		j.Delay = c.Int(8)
		c.Take(8) // skip the time of the next delivery
		j.Period, j.Cron, j.Message = c.Int(8), readText(c), ref(readLocation(c), 0)
		if c.Take(sizeAndType); readOptionalLocation(c) != 0 {
			c.Take(sizeAndType)
			j.OnTime = true // that is the location of the last reschedule record
		}
		s.add(j)
	}
	return nil
}

// add adds a job, unless the job's journal record was already applied. The jobs of a message to
// several destinations can have the same id and due time.
func (s *schedule) add(j content.Job) {
	if !slices.ContainsFunc(s.jobs[j.ID], func(other content.Job) bool { return other.Message == j.Message }) {
		s.jobs[j.ID] = append(s.jobs[j.ID], j)
	}
}

// anyTime is the due time in a journal record that removes a job by its id alone.
const anyTime = -1

// find returns the index in s.jobs[id] of the job that the journal record at location at refers to,
// or -1. due is the due time in that record. The job may have an earlier due time, because ActiveMQ
// deletes old reschedule records. If due is anyTime, find selects the job that is due first.
func (s *schedule) find(id string, due int64, at location) int {
	same := s.jobs[id]
	slices.SortStableFunc(same, func(a, b content.Job) int { return cmp.Compare(a.Next, b.Next) })
	found := -1
	for i, j := range same {
		if found >= 0 && j.Next == same[found].Next {
			continue // ActiveMQ takes the first of the jobs that are due together
		}
		if j.Message.Position < int64(at) && (j.Next <= due || due == anyTime && found < 0) {
			found = i
		}
	}
	return found
}

func (s *schedule) apply(r record) error {
	if r.command < cmdAddJob || r.command > cmdDestroyScheduler || r.at <= s.checkpoint {
		return nil
	}
	var f content.Fields
	if err := f.Parse(r.data); err != nil {
		return err
	}
	id := f[2].Text()
	switch r.command {
	case cmdAddJob:
		s.add(content.Job{ID: id, Cron: f[4].Text(), Delay: f[5].Int, Period: f[6].Int, Repeat: int32(f[7].Int), Next: f[9].Int, Message: ref(r.at, 0)})
	case cmdRescheduleJob:
		if i := s.find(id, f[3].Int, r.at); i >= 0 {
			j := &s.jobs[id][i]
			if j.Next, j.OnTime = f[4].Int, true; j.Cron == "" && j.Repeat > 0 {
				j.Repeat--
			}
		}
	case cmdRemoveJob:
		if i := s.find(id, cmp.Or(f[3].Int, anyTime), r.at); i >= 0 {
			s.setJobs(id, slices.Delete(s.jobs[id], i, i+1))
		}
	case cmdRemoveJobs:
		for id, same := range s.jobs {
			s.setJobs(id, slices.DeleteFunc(same, func(j content.Job) bool {
				return f[2].Int <= j.Next && j.Next <= f[3].Int && j.Message.Position < int64(r.at)
			}))
		}
	case cmdDestroyScheduler:
		clear(s.jobs)
	}
	return nil
}

func (s *schedule) setJobs(id string, jobs []content.Job) {
	if s.jobs[id] = jobs; len(jobs) == 0 {
		delete(s.jobs, id)
	}
}
