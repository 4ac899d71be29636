package logging

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A transcript records the lines that a Limiter lets through, as "time kind events".
type transcript struct {
	Limiter[string]
	start time.Time

	linesMu sync.Mutex
	lines   []string
}

func newTranscript(maxKinds int) *transcript {
	return &transcript{Limiter: Limiter[string]{Burst: 1, Every: time.Minute, MaxKinds: maxKinds, Other: func(string) string { return "others" }}, start: time.Now()}
}

func (s *transcript) write(kind string, events uint64) {
	s.linesMu.Lock()
	defer s.linesMu.Unlock()
	s.lines = append(s.lines, fmt.Sprint(time.Since(s.start), " ", kind, " ", events))
}

func (s *transcript) note(kind string, events uint64) {
	if s.Allow(kind, events, s.write) {
		s.write(kind, events)
	}
}

func (s *transcript) expect(t *testing.T, want ...string) {
	t.Helper()
	s.linesMu.Lock()
	defer s.linesMu.Unlock()
	if !slices.Equal(s.lines, want) {
		t.Errorf("got %q, want %q", s.lines, want)
	}
}

func TestLimiterReportsEveryEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTranscript(0)
		for range 20 {
			s.note("a", 2)
			<-time.After(7 * time.Second)
		}
		s.Close()
		s.note("b", 1)
		<-time.After(time.Hour)
		s.expect(t, "0s a 2", "1m0s a 16", "2m0s a 18", "2m20s a 4")
	})
}

func TestLimiterBoundsItsKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTranscript(2)
		for _, kind := range []string{"a", "b", "c", "d", "e"} {
			s.note(kind, 1)
		}
		<-time.After(time.Hour)
		s.note("d", 1) // the idle buckets make room
		s.note("e", 1)
		s.expect(t, "0s a 1", "0s b 1", "0s c 1", "1m0s others 2", "1h0m0s d 1", "1h0m0s e 1")
	})
}
