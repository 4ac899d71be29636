package broker

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// errJobWaits means that a target of a due job is full or is being deleted.
var errJobWaits = errors.New("the job must wait for its queue")

// waitingJobs are the due jobs of one destination that the scheduler's cursor has passed. They stay
// in the store and fire in their order, while the jobs of other destinations continue.
type waitingJobs struct {
	first store.JobPos
	retry atomic.Bool
}

// wait holds back the jobs of a destination, until retry is closed or loadRetry has passed.
func (s *scheduler) wait(to message.Destination, first store.JobPos, retry <-chan struct{}) {
	w := &waitingJobs{first: first}
	s.waiting[to] = w
	s.r.wg.Go(func() {
		select {
		case <-retry:
		case <-time.After(loadRetry):
		case <-s.r.ctx.Done():
		}
		w.retry.Store(true)
		s.signal()
	})
}

// waitsBehind reports whether the job at p joins the waiting jobs of its destination.
func (s *scheduler) waitsBehind(to message.Destination, p store.JobPos) bool {
	w := s.waiting[to]
	if w != nil && p.Less(w.first) {
		w.first = p
	}
	return w != nil
}

func (s *scheduler) resumeWaiting() {
	for to, w := range s.waiting {
		if w.retry.Load() {
			delete(s.waiting, to)
			s.resume(to, w.first)
		}
	}
}

// resume fires the jobs of a destination from next up to the cursor, or until they must wait again.
func (s *scheduler) resume(to message.Destination, next store.JobPos) {
	for n := 2; s.r.ctx.Err() == nil && !s.r.handover.begun.Load(); n = min(2*n, jobPage) { // often only one job fits
		page, err := s.r.cfg.Store.Jobs(store.JobPos{Due: next.Due, ID: next.ID - 1}, n, jobBytes)
		if err != nil {
			s.r.logFailure(err, "Cannot read scheduled messages")
			s.wait(to, next, nil)
		}
		if err != nil || len(page) == 0 {
			return
		}
		for i := range page {
			j := &page[i]
			if s.cursor.Less(j.JobPos) {
				return
			}
			if m, err := message.DecodeHeader(j.Header); err == nil && m.Destination == to && !s.fire(j) {
				s.wait(to, j.JobPos, nil)
			}
			if s.waiting[to] != nil {
				return
			}
			next = store.JobPos{Due: j.Due, ID: j.ID + 1}
		}
	}
}
