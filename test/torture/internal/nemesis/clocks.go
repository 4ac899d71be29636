package nemesis

import (
	"errors"
	"time"
)

var clocks = []Fault{
	{Name: "clock", Doc: "the clock of a node jumps by seconds to days, and back", Do: clock},
}

// clock sets a node's clock forward or back for a while.
func clock(a *Act) {
	n := a.one()
	if n == nil {
		return
	}
	by := a.between(time.Second, 48*time.Hour)
	if a.IntN(2) == 0 {
		by = -by
	}
	a.Say("the clock of %s jumps by %v", n.Name, by)
	a.recordJump(by)
	a.check(n.Clock(by))
	a.waitFaultDuration()
	a.Say("the clock of %s is restored", n.Name)
	a.recordJump(by)
	a.check(n.Clock(0))
}

func (w *World) recordJump(by time.Duration) {
	w.Jumped(by)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ahead = max(w.ahead, by)
}

// Hurry advances all clocks beyond the largest offset that any of them has had. Messages that were
// scheduled on a master with a fast clock then become due. undo restores the clocks.
func (w *World) Hurry() (undo func() error, err error) {
	w.mu.Lock()
	by := w.ahead
	if by > 0 {
		by += time.Minute
		w.ahead = by // clients resume sending before undo is called, so new messages may be scheduled with this offset
	}
	w.mu.Unlock()
	if by == 0 {
		return func() error { return nil }, nil
	}
	set := func(by time.Duration) error {
		w.Jumped(by)
		var errs []error
		for _, n := range w.Members() {
			errs = append(errs, n.Clock(by))
		}
		return errors.Join(errs...)
	}
	return func() error { return set(0) }, set(by)
}
