package load

import (
	"sync"
	"time"
)

// A pacer limits the rate of a group of producers. It catches up by at most maxCatchUp, so that no
// burst follows an outage.
type pacer struct {
	mu       sync.Mutex
	interval time.Duration // time between two messages; 0 means no limit
	next     time.Time
}

const maxCatchUp = 100 * time.Millisecond

func newPacer(rate float64) *pacer {
	if rate <= 0 {
		return &pacer{}
	}
	return &pacer{interval: time.Duration(float64(time.Second) / rate)}
}

// wait reserves n messages and returns how long the caller must wait before sending them.
func (p *pacer) wait(n int) time.Duration {
	if p.interval == 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if late := now.Add(-maxCatchUp); p.next.Before(late) {
		p.next = late
	}
	at := p.next
	p.next = p.next.Add(time.Duration(n) * p.interval)
	return at.Sub(now)
}
