package broker

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/store"
)

// A damagedSpill returns one message, and then loses the whole list.
type damagedSpill struct {
	Spill
	loads int
}

func (s *damagedSpill) Load(key uint64, after store.SpillPlace, n, bytes int) ([]store.Spilled, error) {
	if s.loads++; s.loads != 2 {
		return s.Spill.Load(key, after, 1, bytes)
	}
	all, err := s.Spill.Load(key, store.SpillPlace{}, 1000, 1<<30)
	return nil, errors.Join(err, s.Drop(key), &store.SpillLostError{Messages: uint64(len(all)), Cause: store.ErrCorrupt})
}

// A message that was read before the spill failed is delivered, and must not also count as lost.
func TestSpillFailsWithinPage(t *testing.T) {
	const sent = 40
	r, _ := spillRig(t, 8000, func(c *Config) { c.Spill = &damagedSpill{Spill: c.Spill} })
	a, q := r.connect("a"), queueNamed("q")
	for i := range sent {
		a.send(numbered(q, i), nil)
	}
	r.quiet()
	a.subscribe(Spec{Destination: q, Prefetch: 1})
	if got := len(a.drain(r)); got == 0 || got == sent {
		t.Errorf("%d of %d messages were delivered", got, sent)
	}
	r.checkBalances()
}
