package store

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Limits of the read-ahead for callers that read a queue's bodies sequentially.
const (
	runEntries = 64
	runBytes   = 256 << 10
	maxRuns    = 8
)

// bodyRuns caches bodies that were read ahead from the index, because a seek costs more than
// stepping to the next key. Each cached body is returned once. The cache is never stale: bodies are
// immutable, and an index never reuses a position.
type bodyRuns struct {
	mu   sync.Mutex
	runs []bodyRun // least recently used first
}

// A bodyRun holds consecutive bodies of one lane, starting at sequence number from. A run without
// bodies only records the position of a single read, so that the cache can detect whether the next
// read is sequential.
type bodyRun struct {
	ix     *index
	queue  QueueID
	lane   Lane
	from   Seq
	bodies [][]byte // nil if there is no body or it was already returned
}

// take returns the body at p if it is cached. If it is not, the result named follows reports
// whether p comes shortly after a recent read, which indicates sequential access.
func (r *bodyRuns) take(ix *index, q QueueID, p Pos) (body []byte, follows bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.runs {
		run := &r.runs[i]
		if run.ix != ix || run.queue != q || run.lane != p.Lane || p.Seq < run.from || p.Seq >= run.from+Seq(len(run.bodies))+runEntries {
			continue
		}
		if n := p.Seq - run.from; n < Seq(len(run.bodies)) && run.bodies[n] != nil {
			body, run.bodies[n] = run.bodies[n], nil
			return body, true
		}
		return nil, true
	}
	return nil, false
}

// put adds a run to the cache. If the new run continues a cached run, it replaces that run.
// Otherwise, if the cache is full, it replaces the oldest run.
func (r *bodyRuns) put(run bodyRun) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.runs {
		old := &r.runs[i]
		if old.ix == run.ix && old.queue == run.queue && old.lane == run.lane && old.from <= run.from && run.from < old.from+Seq(len(old.bodies))+runEntries {
			r.runs = slices.Delete(r.runs, i, i+1)
			break
		}
	}
	if len(r.runs) == maxRuns {
		r.runs = slices.Delete(r.runs, 0, 1)
	}
	r.runs = append(r.runs, run)
}

// clear empties the cache.
func (r *bodyRuns) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs = nil
}

// ownBody reads an unshared body from the index, and reads ahead if recent reads were sequential.
// It returns pebble.ErrNotFound if there is no body.
func (s *Store) ownBody(ix *index, q QueueID, p Pos) ([]byte, error) {
	var k [posKeyLen]byte
	if body, err := ix.retainedBody(appendPosKey(k[:0], q, inBodies, p)); body != nil || err != nil {
		return body, err
	}
	body, follows := s.runs.take(ix, q, p)
	if body != nil {
		return body, nil
	}
	run := bodyRun{ix: ix, queue: q, lane: p.Lane, from: p.Seq}
	var err error
	if follows {
		if run.bodies, err = ix.ownBodies(q, p); isDamage(err) {
			err = nil // the damage may lie ahead
		}
	}
	if err == nil && len(run.bodies) > 0 && run.bodies[0] != nil {
		body, run.bodies[0] = run.bodies[0], nil
	} else if err == nil {
		body, err = ix.ownBody(q, p)
	}
	if err == nil {
		s.runs.put(run)
	}
	return body, err
}

// ownBodies reads one run of bodies, starting at p. Like get, it does not block forever if the
// index has failed.
func (ix *index) ownBodies(q QueueID, p Pos) ([][]byte, error) {
	return await(ix, func() ([][]byte, error) { return ix.scanBodies(q, p) })
}

func (ix *index) scanBodies(q QueueID, p Pos) ([][]byte, error) {
	bodies := make([][]byte, runEntries)
	bytes := 0
	lo, hi := appendPosKey(nil, q, inBodies, p), appendPosKey(nil, q, inBodies, Pos{p.Lane, p.Seq + runEntries})
	err := scan(ix.db, lo, hi, func(key, v []byte) error {
		_, at, ok := posOfKey(key)
		if !ok {
			return fmt.Errorf("%w: body key %x", ErrCorrupt, key)
		}
		if bytes += len(v); bytes > runBytes && at != p {
			return errStopScan
		}
		if len(v) > 0 { // a hole may be filled
			bodies[at.Seq-p.Seq] = slices.Clone(v)
		}
		return nil
	})
	if errors.Is(err, errStopScan) {
		err = nil
	}
	return bodies, err
}
