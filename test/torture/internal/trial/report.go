package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// report sends the state every second, and a final state when stop is called.
func (r *trial) report(send func(State)) (stop func()) {
	end, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				send(r.current())
			case <-end:
				send(r.current())
				return
			}
		}
	}()
	return func() { close(end); <-done }
}

func (r *trial) current() State {
	master, term, changes := r.witness.Master(), r.witness.Term(), r.witness.masterChanges() // the witness takes r.mu to report
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.state
	elapsed := time.Since(r.begun)
	if r.traffic != nil {
		_, confirmed, _ := r.traffic.Counts()
		if d := (elapsed - s.Elapsed).Seconds(); d > 0 {
			s.Rate = float64(confirmed-s.Confirmed) / d
		}
		s.Confirmed = confirmed
	}
	s.Elapsed, s.Left = elapsed, r.For
	if !r.faultsBegan.IsZero() {
		s.Left = r.left(time.Since(r.faultsBegan))
	}
	s.Master, s.Term = "", term
	if master != nil {
		s.Master = master.Name
	}
	if s.Changes = changes; r.residents != nil {
		s.Residents = r.residents.Stats()
	}
	now := *s
	now.Violations = slices.Clone(s.Violations)
	return now
}

// left returns the remaining time of fault injection. For a survey it is an estimate.
func (r *trial) left(elapsed time.Duration) time.Duration {
	if r.Survey == 0 {
		return max(r.For-elapsed, 0)
	}
	done := 0
	for _, n := range r.state.Faults {
		done += n
	}
	return elapsed / time.Duration(max(done, 1)) * time.Duration(r.Survey*len(r.nemesis.Faults)-done)
}

// violation records a violated guarantee. The run ends after the current round.
func (r *trial) violation(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.mu.Lock()
	r.state.Violations = append(r.state.Violations, text)
	r.mu.Unlock()
	r.Errorf("%s VIOLATION %s", r.stamp(), text)
}

// logEvent writes a line to the event log.
func (r *trial) logEvent(format string, args ...any) {
	r.Logf("%s %s", r.stamp(), fmt.Sprintf(format, args...))
}

// stamp returns the time in the format of the nodes' logs, and the time since the start.
func (r *trial) stamp() string {
	return fmt.Sprintf("%s %6.1f s |", time.Now().Format("15:04:05,000"), time.Since(r.begun).Seconds())
}

// phase sets the phase that the status line shows.
func (r *trial) phase(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Phase = name
}

// recordRound adds a round to the statistics.
func (r *trial) recordRound(names []string, gap time.Duration) {
	r.logEvent("%s: longest gap %v", strings.Join(names, ", "), gap.Round(time.Millisecond))
	r.mu.Lock()
	defer r.mu.Unlock()
	faults := maps.Clone(r.state.Faults)
	for _, n := range names {
		faults[n]++
	}
	r.state.Faults = faults
	if gap > r.state.Gap {
		r.state.Gap, r.state.GapBy = gap, strings.Join(names, ", ")
	}
}
