package store

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/storage/wal"
)

// job returns the job that o names, from the overlay or from the prefetched jobs. Store.mu must be
// held.
func (s *Store) job(o *op) *Job {
	if j, known := s.overlayJob(o.job); known {
		return j
	}
	return s.scratch.jobs[JobPos{o.due, o.job}]
}

// overlayJob looks up a job in the overlay. If the job has ended there, j is nil and known is true.
func (s *Store) overlayJob(id JobID) (j *Job, known bool) {
	if j, known = s.mu.active.jobs.find(id); !known && s.mu.closing != nil {
		j, known = s.mu.closing.jobs.find(id)
	}
	return j, known
}

// putJob replaces the old version of a job (before) with its new version (next) and updates the
// totals. Either version may be nil. Store.mu must be held.
func (s *Store) putJob(id JobID, before, next *Job) {
	g := s.mu.active
	g.memory += g.jobs.put(id, before, next)
	g.entries++
	if before != nil {
		s.mu.jobs--
		s.mu.jobBytes -= before.bytes()
	}
	if next != nil {
		s.mu.jobs++
		s.mu.jobBytes += next.bytes()
	}
}

func (s *Store) applySchedule(at wal.Index, offset int, o *op) Outcome {
	src := bodySource{id: bodyID{at, uint32(offset + o.at)}, data: o.body}
	if o.upload {
		id, ok := s.upload(o)
		if !ok {
			return Outcome{Code: NoUpload, Index: at}
		}
		src = bodySource{id: id, shared: true}
	}
	out := s.schedule(at, o, src)
	if o.upload {
		s.endUpload(o.id)
	}
	return out
}

// schedule creates a job for a scheduled message.
func (s *Store) schedule(at wal.Index, o *op, src bodySource) Outcome {
	if !s.admit(o) {
		s.recording.wasted(src.id)
		return Outcome{Code: Duplicate, Index: at}
	}
	s.mu.lastJob++
	j := &Job{JobPos: JobPos{o.due, s.mu.lastJob}, Index: at, Spec: bytes.Clone(o.spec), Header: bytes.Clone(o.header), BodySize: int(o.size)}
	if o.size > 0 {
		j.body = src.id
		if !src.shared {
			s.mu.active.addChunk(src.id, 0, src.id, src.data, s.o.GenerationBodies)
		}
		s.mu.active.refer(j.body, jobRef(j.ID), uint32(j.BodySize))
	}
	s.putJob(j.ID, nil, j)
	s.recording.scheduled(o, j.ID)
	return Outcome{Job: j.ID, Index: at}
}

// applyFire enqueues a job's message in the targets that exist, and reschedules or ends the job.
// The targets share the body with the job.
func (s *Store) applyFire(at wal.Index, o *op) Outcome {
	j := s.job(o)
	if j == nil || j.Due != o.due {
		return Outcome{Code: NoJob, Job: o.job, Index: at}
	}
	s.recording.changed(j, o.next == 0)
	out := Outcome{Index: at}
	if o.ntargets > 0 {
		m := *o
		m.size = uint64(j.BodySize)
		if out = s.enqueue(at, &m, bodySource{id: j.body, shared: true}); out.Code == NoQueue {
			out.Code = Done
		}
	}
	out.Job = o.job
	if o.next == 0 {
		s.endJob(j)
		return out
	}
	next := *j
	next.Due, next.Spec = o.next, bytes.Clone(o.spec)
	s.putJob(j.ID, j, &next)
	return out
}

func (s *Store) applyUnschedule(at wal.Index, o *op) Outcome {
	j := s.job(o)
	if j == nil {
		return Outcome{Code: NoJob, Job: o.job, Index: at}
	}
	s.recording.changed(j, true)
	s.endJob(j)
	return Outcome{Job: o.job, Index: at}
}

func (s *Store) endJob(j *Job) {
	s.mu.active.freed += int64(j.bytes())
	s.putJob(j.ID, j, nil)
	if j.BodySize > 0 {
		s.mu.active.release(j.body, jobRef(j.ID), uint32(j.BodySize))
	}
}

// prefetchJob reads the job that o names from the index, unless the overlay has the job. If o has a
// due time, the lookup is by position, because jobs that are due together are adjacent in that key
// range. Otherwise the lookup is by ID.
func (s *Store) prefetchJob(o *op) error {
	s.mu.RLock()
	_, known := s.overlayJob(o.job)
	ix, epoch := s.mu.ix, s.mu.epoch
	none := o.job > s.mu.lastJob
	s.mu.RUnlock()
	p := JobPos{o.due, o.job}
	if known || none || s.scratch.jobs[p] != nil {
		return nil
	}
	var j *Job
	var err error
	if o.due != 0 {
		j, err = s.scratch.entryCache.jobAt(ix, epoch, p)
	} else {
		j, err = ix.job(o.job)
	}
	if errors.Is(err, pebble.ErrNotFound) && !errors.Is(err, ErrCorrupt) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read job %d: %w", o.job, err)
	}
	if s.scratch.jobs == nil {
		s.scratch.jobs = make(map[JobPos]*Job)
	}
	s.scratch.jobs[p] = j
	return nil
}

// job reads a job by ID. It returns pebble.ErrNotFound if there is none.
func (ix *index) job(id JobID) (*Job, error) {
	v, err := ix.get(appendJobKey(nil, id))
	if err != nil {
		return nil, err
	}
	due, err := decodeJobDue(v)
	if err != nil {
		return nil, err
	}
	p := JobPos{due, id}
	if v, err = ix.get(appendJobPosKey(nil, p)); errors.Is(err, pebble.ErrNotFound) {
		return nil, fmt.Errorf("%w: job %s: %w", ErrCorrupt, p, err)
	} else if err != nil {
		return nil, err
	}
	j, err := decodeJob(p, v)
	return &j, err
}
