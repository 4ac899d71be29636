package timing

import "time"

// A Backoff describes a delay between attempts that doubles from Min up to Max.
type Backoff struct{ Min, Max time.Duration }

// Next returns the delay that follows last. The first delay follows 0.
func (b Backoff) Next(last time.Duration) time.Duration { return min(max(2*last, b.Min), b.Max) }
