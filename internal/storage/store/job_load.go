package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// Jobs returns, in order, up to n jobs that follow the given position. It stops with the job that
// brings the total size of headers and specs to maxBytes. A job that is fired or changed
// concurrently may be missing or appear in its old state.
func (s *Store) Jobs(after JobPos, n, maxBytes int) ([]Job, error) {
	if n <= 0 {
		return nil, nil
	}
	l := jobLoader{s: s, n: n, maxBytes: maxBytes}
	for {
		done, err := l.pass(after)
		if err != nil {
			return nil, fmt.Errorf("load jobs after %s: %w", after, err)
		}
		if done || l.full() {
			return l.out, nil
		}
		if k := len(l.out); k > 0 { // a generation was flushed; resume after the last job found
			after = l.out[k-1].JobPos
		}
	}
}

// A jobLoader collects jobs in one or more passes.
type jobLoader struct {
	s        *Store
	n        int
	maxBytes int

	out   []Job
	bytes int

	recent []*Job // jobs from the overlay that follow those in out
	epoch  uint64
}

func (l *jobLoader) full() bool {
	return len(l.out) >= l.n || l.bytes >= l.maxBytes && len(l.out) > 0
}

func (l *jobLoader) take(j *Job) bool {
	l.out = append(l.out, *j)
	l.bytes += len(j.Header) + len(j.Spec)
	return !l.full()
}

// pass reads the jobs that follow the given position. It returns false if a generation was flushed
// during the pass, because the jobs read from the overlay then no longer match the index.
func (l *jobLoader) pass(after JobPos) (done bool, err error) {
	ix, err := l.overlay(after)
	if err != nil {
		return false, err
	}
	defer ix.users.Done()
	if ok, err := l.indexed(ix, after); err != nil || !ok || l.full() {
		return ok, err
	}
	for _, j := range l.recent {
		if !l.take(j) {
			break
		}
	}
	return true, nil
}

// overlay collects the overlay's jobs that follow the given position. The caller must call
// users.Done on the returned index.
func (l *jobLoader) overlay(after JobPos) (*index, error) {
	s := l.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.mu.closed {
		return nil, ErrClosed
	}
	l.recent, l.epoch = l.recent[:0], s.mu.epoch
	want := l.n - len(l.out)
	collect := func(g *generation, visible func(*Job) bool) {
		n := 0
		for j := range g.jobs.live.From(&Job{JobPos: JobPos{after.Due, after.ID + 1}}) {
			if visible(j) {
				l.recent = append(l.recent, j)
				n++
			}
			if n >= want {
				break
			}
		}
	}
	collect(s.mu.active, func(*Job) bool { return true })
	if s.mu.closing != nil {
		collect(s.mu.closing, func(j *Job) bool { _, known := s.mu.active.jobs.find(j.ID); return !known })
	}
	slices.SortFunc(l.recent, (*Job).Compare)
	s.mu.ix.users.Add(1)
	return s.mu.ix, nil
}

// indexed reads the index's jobs that follow the given position and merges them with l.recent.
func (l *jobLoader) indexed(ix *index, after JobPos) (ok bool, err error) {
	after.ID++
	it, err := ix.db.NewIter(&pebble.IterOptions{LowerBound: appendJobPosKey(nil, after), UpperBound: []byte{keyJobPos + 1}})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var step []*Job
	for more := it.First(); more && !l.full(); {
		step = step[:0]
		for ; more && len(step) < loadStep; more = it.Next() {
			j, err := jobAtKey(it)
			if err != nil {
				return false, err
			}
			step = append(step, j)
		}
		if step, ok = l.visible(step); !ok {
			return false, nil
		}
		for _, j := range step {
			if !l.before(j.JobPos) || !l.take(j) {
				return true, nil
			}
		}
	}
	return true, it.Error()
}

// before moves the overlay's jobs that precede p to the result.
func (l *jobLoader) before(p JobPos) bool {
	for len(l.recent) > 0 && l.recent[0].JobPos.Less(p) {
		j := l.recent[0]
		l.recent = l.recent[1:]
		if !l.take(j) {
			return false
		}
	}
	return true
}

// visible filters out the jobs that the overlay has changed. It returns false if a generation was
// flushed since the call to overlay.
func (l *jobLoader) visible(step []*Job) ([]*Job, bool) {
	s := l.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.mu.epoch != l.epoch {
		return nil, false
	}
	return slices.DeleteFunc(step, func(j *Job) bool { _, known := s.overlayJob(j.ID); return known }), true
}

func jobAtKey(it iterator) (*Job, error) {
	p, ok := jobPosOfKey(it.Key())
	if !ok {
		return nil, fmt.Errorf("%w: job key %x", ErrCorrupt, it.Key())
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	j, err := decodeJob(p, slices.Clone(v))
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", p, err)
	}
	return &j, nil
}

// Job returns the job with the given ID, or ErrNoJob.
func (s *Store) Job(id JobID) (Job, error) {
	for {
		s.mu.RLock()
		j, known := s.overlayJob(id)
		ix, epoch, closed := s.mu.ix, s.mu.epoch, s.mu.closed
		if !closed {
			ix.users.Add(1)
		}
		s.mu.RUnlock()
		if closed {
			return Job{}, ErrClosed
		}
		var err error
		if !known {
			j, err = ix.job(id)
		}
		ix.users.Done()
		if err == nil && j != nil {
			return *j, nil
		}
		if err == nil || s.sameEpoch(epoch) {
			return Job{}, fmt.Errorf("job %d: %w", id, noJob(err))
		}
	}
}

func (s *Store) sameEpoch(epoch uint64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.epoch == epoch
}

// noJob converts nil and Pebble's not-found error to ErrNoJob. It returns other errors unchanged.
func noJob(err error) error {
	if err == nil || errors.Is(err, pebble.ErrNotFound) && !errors.Is(err, ErrCorrupt) {
		return ErrNoJob
	}
	return err
}

// JobBody returns the body of a job found by Jobs or Job. The caller must not modify the result. If
// the job has ended in the meantime, JobBody returns ErrNoJob.
func (s *Store) JobBody(j *Job) ([]byte, error) {
	if j.BodySize == 0 {
		return []byte{}, nil
	}
	for {
		s.mu.RLock()
		ix, epoch, closed := s.mu.ix, s.mu.epoch, s.mu.closed
		if !closed {
			ix.users.Add(1)
		}
		s.mu.RUnlock()
		if closed {
			return nil, ErrClosed
		}
		body, err := s.sharedBody(ix, j.body, uint32(j.BodySize))
		ix.users.Done()
		if err == nil {
			return body, nil
		}
		if s.sameEpoch(epoch) {
			return nil, fmt.Errorf("body of job %d: %w", j.ID, noJob(err))
		}
	}
}

// LastJob returns the highest ID that a job has had.
func (s *Store) LastJob() JobID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.lastJob
}
