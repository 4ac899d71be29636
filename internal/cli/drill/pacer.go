package drill

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// A Pacer limits the rate of test traffic. It is not safe for concurrent use.
type Pacer struct {
	interval time.Duration // 0 means no limit
	next     time.Time
}

// NewPacer returns a Pacer for perSecond messages per second. A rate of 0 or less means no limit.
func NewPacer(perSecond float64) *Pacer {
	if perSecond <= 0 {
		return &Pacer{}
	}
	return &Pacer{interval: time.Duration(float64(time.Second) / perSecond), next: time.Now()}
}

// Wait blocks until the next message is due or ctx ends. After a delay, the Pacer catches up on at
// most one second of missed messages.
func (p *Pacer) Wait(ctx context.Context) error {
	if p.interval == 0 {
		return ctx.Err()
	}
	if d := time.Until(p.next); d > 0 {
		if err := timing.Sleep(ctx, d); err != nil {
			return err
		}
	}
	p.next = p.next.Add(p.interval)
	if earliest := time.Now().Add(-time.Second); p.next.Before(earliest) {
		p.next = earliest
	}
	return nil
}
