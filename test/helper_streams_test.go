package test

import (
	"context"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// A streamSet checks the output of Streams.java and clients/streams. Each stream must deliver the numbers
// from 1 to the last confirmed one, each once and in order.
type streamSet struct {
	t          *testing.T
	programs   []*program
	reconnects bool // streams may lose their connections and repeat messages

	mu     sync.Mutex
	byName map[string]*stream
	broken bool
	lost   int // connections that the programs have lost since the last call of takeReconnects
}

type stream struct {
	got, served int // the last number that the consumer, and the service of a request, have seen
	repeated    int // messages that arrived again
	unanswered  int // requests without a reply
	sent        int // number of confirmed messages; 0 until the producer has ended
	gotAt       time.Time
	gap         time.Duration // the longest time without a message since the last call of takeGaps
}

func newStreamSet(t *testing.T) *streamSet { return &streamSet{t: t, byName: map[string]*stream{}} }

func (ss *streamSet) add(names ...string) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, name := range names {
		ss.byName[name] = new(stream)
	}
}

// start runs a program that reports the named streams.
func (ss *streamSet) start(cmd *exec.Cmd, names ...string) {
	ss.add(names...)
	ss.programs = append(ss.programs, startProgram(ss.t, cmd, func(line string) {
		name, rest, _ := strings.Cut(line, " ")
		event, value, _ := strings.Cut(rest, " ")
		ss.record(name, event, value)
	}))
}

func (ss *streamSet) startJMS(ctx context.Context, producerURL, consumerURL string, names ...string) {
	ss.start(jmsProgram(ctx, activemq(ss.t), append([]string{"Streams", producerURL, consumerURL}, names...)...), names...)
}

func (ss *streamSet) record(name, event, value string) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.byName[name]
	n, err := strconv.Atoi(value)
	if ss.reconnects && event == "lost" {
		ss.lost++
		return
	}
	if s == nil || err != nil || event == "failed" || event == "lost" {
		ss.broken = true
		ss.t.Errorf("%s: %s %s", name, event, value)
		return
	}
	follow := func(last *int) {
		if n != *last+1 {
			ss.t.Errorf("%s: %s %d after %d", name, event, n, *last)
		}
		*last = max(*last, n)
	}
	switch now := time.Now(); event {
	case "got":
		if ss.reconnects && n <= s.got {
			s.repeated++
			return
		}
		if follow(&s.got); !s.gotAt.IsZero() {
			s.gap = max(s.gap, now.Sub(s.gotAt))
		}
		s.gotAt = now
	case "served":
		follow(&s.served)
	case "unanswered":
		follow(&s.got)
		s.unanswered, s.gotAt = s.unanswered+1, now
	case "ended":
		s.sent = n
	}
}

// await waits until cond is true for all streams.
func (ss *streamSet) await(ctx context.Context, what string, cond func(name string, s *stream) bool) {
	ss.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		ss.mu.Lock()
		late, broken := map[string]stream{}, ss.broken
		for name, s := range ss.byName {
			if !cond(name, s) {
				late[name] = *s
			}
		}
		ss.mu.Unlock()
		switch {
		case broken:
			ss.t.FailNow()
		case len(late) == 0:
			return
		case ctx.Err() != nil:
			ss.t.Fatalf("timed out waiting for %s: %+v", what, late)
		}
	}
}

// advance waits until each stream has delivered n more messages, and returns how long each took.
func (ss *streamSet) advance(ctx context.Context, n int) map[string]time.Duration {
	ss.t.Helper()
	before, took, start := map[string]int{}, map[string]time.Duration{}, time.Now()
	ss.await(ctx, "further messages", func(name string, s *stream) bool {
		if _, known := before[name]; !known {
			before[name] = s.got
		}
		done := s.got >= before[name]+n
		if !done {
			took[name] = time.Since(start)
		}
		return done
	})
	return took
}

// takeGaps returns the longest time without a message of each stream since the last call.
func (ss *streamSet) takeGaps() map[string]time.Duration {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	gaps := map[string]time.Duration{}
	for name, s := range ss.byName {
		gaps[name], s.gap = s.gap, 0
	}
	return gaps
}

// takeReconnects returns the number of lost connections since the last call.
func (ss *streamSet) takeReconnects() int {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	n := ss.lost
	ss.lost = 0
	return n
}

// finish stops the producers and waits for the remaining messages. It returns the number of
// requests without a reply. The consumers stay connected.
func (ss *streamSet) finish(ctx context.Context) (unanswered int) {
	ss.t.Helper()
	for _, p := range ss.programs {
		p.next()
	}
	ss.await(ctx, "the last confirmed message", func(_ string, s *stream) bool { return s.sent > 0 && s.got == s.sent })
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(ss.byName)) {
		s := ss.byName[name]
		ss.t.Logf("%s: %d sent, %d received, %d repeated", name, s.sent, s.got-s.unanswered, s.repeated)
		unanswered += s.unanswered
	}
	return unanswered
}
