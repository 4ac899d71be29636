package checker

import (
	"context"
	"testing"
	"time"
)

func TestGap(t *testing.T) {
	p := new(Pulse)
	start := time.Now()
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	if g := p.Gap(at(0), at(100)); g != 100*time.Millisecond {
		t.Errorf("without a confirmation: %v", g)
	}
	for _, ms := range []int{100, 105, 400, 410, 1410, 1415} {
		p.Beat(at(ms))
	}
	for _, c := range []struct{ from, to, want int }{
		{100, 410, 295}, {0, 400, 295}, {0, 105, 100}, {100, 105, 0}, {200, 300, 100},
		{300, 500, 100}, {0, 2000, 1000}, {1400, 3000, 1585}, {5000, 5100, 100},
	} {
		if g := p.Gap(at(c.from), at(c.to)); g != time.Duration(c.want)*time.Millisecond {
			t.Errorf("from %d to %d: %v, want %d ms", c.from, c.to, g, c.want)
		}
	}
}

func TestWait(t *testing.T) {
	p := new(Pulse)
	done := make(chan error, 2)
	for _, n := range []int{2, 3} {
		go func() { done <- p.Wait(context.Background(), n) }()
	}
	for range 2 {
		for len(done) == 0 {
			p.Beat(time.Now())
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
