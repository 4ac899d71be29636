package master

import (
	"math"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/storage/store"
)

// clockSetBack is the step back of the clock for which repeating jobs do not wait.
const clockSetBack = 30 * time.Second

// followClock restarts the repeating jobs after the clock was set back. Their next deliveries were computed from
// the earlier time, which may be years ahead.
func (s *scheduler) followClock() {
	now := s.master.cfg.Now()
	if s.latest-now.UnixMilli() > clockSetBack.Milliseconds() {
		err := s.eachJob(now.UnixMilli(), math.MaxInt64, func(page []store.Job) error { return s.restart(page, now) })
		if err != nil { // the next round tries again
			s.master.logFailure(err, "Cannot restart the repeating jobs after the clock was set back")
			return
		}
	}
	s.latest = now.UnixMilli()
}

// restart moves those jobs of a page to now that wait only because the clock was set back.
func (s *scheduler) restart(page []store.Job, now time.Time) error {
	ms := s.master
	var batch store.Batch
	var moved []func()
	for i := range page {
		j := &page[i]
		m, plan, err := readJob(j)
		if err != nil {
			continue // fire reports a damaged job
		}
		next, waits := plan.Restart(j.Due, s.latest, now.UnixMilli(), now.Location())
		if !waits {
			continue
		}
		if len(moved) == 0 {
			ms.note(&batch, s.c.label, store.Note{Reason: uint8(ledger.Moved)})
		}
		batch.Fire(store.Fire{Job: j.ID, Due: j.Due, Next: next, Spec: plan.Append(nil)})
		moved = append(moved, func() {
			s.index.add(s.index.key(m, j.ID))
			s.arrived(store.JobPos{Due: next, ID: j.ID})
		})
	}
	if len(moved) == 0 {
		return nil
	}
	ms.cfg.Logger.Warn("The clock was set back: restarting repeating jobs", "jobs", len(moved), "from", time.UnixMilli(s.latest))
	_, err := ms.proposeAndWait(ms.ctx, "restart repeating jobs", &batch, func(store.Outcome, error) {
		for _, report := range moved {
			report()
		}
	})
	return err
}
