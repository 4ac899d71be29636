package main

import (
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/quorate/quorate/test/torture/internal/trial"
)

// A screen shows one status line for each cluster. A terminal is redrawn every second. Other
// outputs get new lines every ten seconds.
type screen struct {
	trials   []trial.Options
	terminal bool
	end      chan struct{}
	drawn    sync.WaitGroup

	mu     sync.Mutex
	states []trial.State
	lines  int // number of lines last drawn
}

func newScreen(trials []trial.Options) *screen {
	s := &screen{trials: trials, end: make(chan struct{}), states: make([]trial.State, len(trials))}
	info, err := os.Stdout.Stat()
	s.terminal = err == nil && info.Mode()&os.ModeCharDevice != 0
	every := 10 * time.Second
	if s.terminal {
		every = time.Second
	}
	for _, o := range trials {
		fmt.Printf("%s, %d nodes, seed %d, for %v; events are written to %s/events.log\n", o.Mode(), o.Nodes, o.Seed, o.For, o.Dir)
	}
	s.drawn.Go(func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				s.draw()
			case <-s.end:
				return
			}
		}
	})
	return s
}

func (s *screen) close() { close(s.end); s.drawn.Wait(); s.draw() }

func (s *screen) update(i int, st trial.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.states[i] = st
}

func (s *screen) fail(i int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.states[i].Violations = append(s.states[i].Violations, err.Error())
}

func (s *screen) draw() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.terminal && s.lines > 0 {
		fmt.Printf("\x1b[%dA", s.lines)
	}
	s.lines = len(s.states)
	for i, st := range s.states {
		if s.terminal {
			fmt.Print("\x1b[K")
		}
		fmt.Println(line(s.trials[i], st))
	}
}

func line(o trial.Options, s trial.State) string {
	master := s.Master
	if master == "" {
		master = "no master"
	}
	l := fmt.Sprintf("%-9s %v left %v | %-10s | %s, term %d | %d confirmed, %.0f/s | %d faults | longest gap %.1f s | %d MB",
		o.Driver, s.Elapsed.Round(time.Second), s.Left.Round(time.Second), s.Phase, master, s.Term,
		s.Confirmed, s.Rate, count(s.Faults), s.Gap.Seconds(), s.Memory>>20)
	if o.AllClients {
		l += fmt.Sprintf(" | %d of %d changes survived", s.Residents.Changes, s.Changes)
	}
	if len(s.Violations) > 0 {
		l += fmt.Sprintf(" | %d VIOLATIONS", len(s.Violations))
	}
	return l
}
