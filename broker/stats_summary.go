package broker

import "sync/atomic"

// A spread knows how numbers from 0 are spread: how many there were, their sum, the least and
// the greatest. Any goroutine may add to it.
type summary struct {
	n, sum, max atomic.Int64
	min         atomic.Int64 // plus 1; 0: there was none
}

func (s *summary) add(v int64) {
	v = max(v, 0)
	s.n.Add(1)
	s.sum.Add(v)
	for old := s.max.Load(); v > old && !s.max.CompareAndSwap(old, v); {
		old = s.max.Load()
	}
	for old := s.min.Load(); (old == 0 || v+1 < old) && !s.min.CompareAndSwap(old, v+1); {
		old = s.min.Load()
	}
}

func (s *summary) reset() {
	for _, v := range []*atomic.Int64{&s.n, &s.sum, &s.max, &s.min} {
		v.Store(0)
	}
}

// A Spread is a look at how numbers are spread. The zero value is that of none.
type Spread struct{ N, Sum, Least, Most int64 }

func (s *summary) snapshot() Spread {
	return Spread{N: s.n.Load(), Sum: s.sum.Load(), Least: max(s.min.Load()-1, 0), Most: s.max.Load()}
}

// Mean returns the average, 0 of none.
func (s Spread) Mean() float64 {
	if s.N == 0 {
		return 0
	}
	return float64(s.Sum) / float64(s.N)
}

// With returns the spread of the numbers of both.
func (s Spread) With(o Spread) Spread {
	switch {
	case s.N == 0:
		return o
	case o.N == 0:
		return s
	}
	return Spread{N: s.N + o.N, Sum: s.Sum + o.Sum, Least: min(s.Least, o.Least), Most: max(s.Most, o.Most)}
}
