package broker

import "sync/atomic"

// A summary tracks the count, sum, minimum and maximum of non-negative values. It is safe for
// concurrent use.
type summary struct {
	n, sum, max atomic.Int64
	min         atomic.Int64 // the minimum plus 1; 0 if there are no values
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

// A Spread summarizes a series of values by count, sum, minimum and maximum. The zero value is the
// summary of an empty series.
type Spread struct{ N, Sum, Least, Most int64 }

func (s *summary) snapshot() Spread {
	return Spread{N: s.n.Load(), Sum: s.sum.Load(), Least: max(s.min.Load()-1, 0), Most: s.max.Load()}
}

// Mean returns the average, or 0 for an empty series.
func (s Spread) Mean() float64 {
	if s.N == 0 {
		return 0
	}
	return float64(s.Sum) / float64(s.N)
}

// With returns the combined summary of s and o.
func (s Spread) With(o Spread) Spread {
	switch {
	case s.N == 0:
		return o
	case o.N == 0:
		return s
	}
	return Spread{N: s.N + o.N, Sum: s.Sum + o.Sum, Least: min(s.Least, o.Least), Most: max(s.Most, o.Most)}
}
