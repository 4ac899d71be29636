package load

import (
	"sync"
	"time"
)

// A pace keeps producers to a rate. What could not be sent in time is not made
// up for, so that no burst follows an outage.
type pacer struct {
	mu       sync.Mutex
	interval time.Duration // between two messages; 0: at once
	next     time.Time
}

func newPacer(rate float64) *pacer {
	if rate <= 0 {
		return &pacer{}
	}
	return &pacer{interval: time.Duration(float64(time.Second) / rate)}
}

// wait gives how long to wait before n messages are sent.
func (p *pacer) wait(n int) time.Duration {
	if p.interval == 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if late := now.Add(-100 * time.Millisecond); p.next.Before(late) {
		p.next = late
	}
	at := p.next
	p.next = p.next.Add(time.Duration(n) * p.interval)
	return at.Sub(now)
}
