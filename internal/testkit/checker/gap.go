package checker

import (
	"context"
	"sync"
	"time"
)

// minGap is the shortest interval without a confirmation that is recorded.
const minGap = 20 * time.Millisecond

// A Pulse records the times of confirmations and the gaps between them. Several histories may share
// a Pulse. It is safe for concurrent use.
type Pulse struct {
	mu       sync.Mutex
	first    time.Time
	last     time.Time
	silences []silence
	beats    int
	waiting  int           // lowest value of beats that a call of Wait is waiting for
	reached  chan struct{} // closed when beats reaches waiting
}

type silence struct{ from, to time.Time }

// Beat records a confirmation.
func (p *Pulse) Beat(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.beats++; p.reached != nil && p.beats >= p.waiting {
		close(p.reached)
		p.reached = nil
	}
	if p.first.IsZero() {
		p.first, p.last = now, now
	}
	if now.Sub(p.last) >= minGap {
		p.silences = append(p.silences, silence{p.last, now})
	}
	if now.After(p.last) {
		p.last = now
	}
}

// Wait waits for n more confirmations.
func (p *Pulse) Wait(ctx context.Context, n int) error {
	p.mu.Lock()
	end := p.beats + n
	p.mu.Unlock()
	for {
		p.mu.Lock()
		if p.beats >= end {
			p.mu.Unlock()
			return nil
		}
		if p.reached == nil {
			p.reached, p.waiting = make(chan struct{}), end
		}
		p.waiting = min(p.waiting, end)
		reached := p.reached
		p.mu.Unlock()
		select {
		case <-reached:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Gap returns the longest interval without a confirmation within [from, to]. It returns 0 if that
// interval is shorter than 20 ms.
func (p *Pulse) Gap(from, to time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.first.IsZero() {
		return to.Sub(from)
	}
	gap := overlap(silence{from, p.first}, from, to)
	for i := len(p.silences) - 1; i >= 0 && p.silences[i].to.After(from); i-- {
		gap = max(gap, overlap(p.silences[i], from, to))
	}
	gap = max(gap, overlap(silence{p.last, to}, from, to))
	if gap < minGap {
		return 0
	}
	return gap
}

// overlap returns the length of the part of s that lies within [from, to].
func overlap(s silence, from, to time.Time) time.Duration {
	if s.from.Before(from) {
		s.from = from
	}
	if s.to.After(to) {
		s.to = to
	}
	return max(s.to.Sub(s.from), 0)
}
