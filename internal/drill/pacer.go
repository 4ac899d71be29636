package drill

import (
	"context"
	"time"
)

// A pace holds back so that no more than a rate is done in a second.
type Pacer struct {
	interval time.Duration // 0: no limit
	next     time.Time
}

func NewPacer(perSecond float64) *Pacer {
	if perSecond <= 0 {
		return &Pacer{}
	}
	return &Pacer{interval: time.Duration(float64(time.Second) / perSecond), next: time.Now()}
}

// wait waits for the next turn. Turns that were missed are not made up for.
func (p *Pacer) Wait(ctx context.Context) error {
	if p.interval == 0 {
		return ctx.Err()
	}
	if d := time.Until(p.next); d > 0 {
		if err := sleep(ctx, d); err != nil {
			return err
		}
	}
	p.next = p.next.Add(p.interval)
	if earliest := time.Now().Add(-time.Second); p.next.Before(earliest) {
		p.next = earliest
	}
	return nil
}

// sleep waits for d, or returns the error of ctx if ctx ends first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
