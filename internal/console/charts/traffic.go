package charts

import (
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
)

// exitKeys holds the key of each exit reason, indexed by ledger.Reason.
var exitKeys = func() []string {
	keys := []string{""}
	for r := range ledger.Reasons() {
		keys = append(keys, exitRate+":"+r.String())
	}
	return keys
}()

// A traffic converts the activity of a queue, or of the broker, to values.
type traffic struct {
	exits []uint64 // Activity.Exits of the previous sample
}

// appendValues appends the values of a sample that covers the time elapsed. It returns false if it
// missed the previous sample, because the exits by reason are then unknown.
func (t *traffic) appendValues(values []value, a *master.Activity, elapsed time.Duration) ([]value, bool) {
	if t.exits == nil || sum(a.Exits) == a.Left { // the counters restart with each master and each new queue
		t.exits = append(t.exits[:0], make([]uint64, len(a.Exits))...)
	}
	defer copy(t.exits, a.Exits)
	if sum(t.exits)+a.Left != sum(a.Exits) {
		return values, false
	}
	rate := func(n uint64) float32 { return float32(float64(n) / elapsed.Seconds()) }
	values = append(values, value{pending, float32(a.Pending)}, value{consumers, float32(a.Consumers)},
		value{enqueueRate, rate(a.Enqueued)}, value{dequeueRate, rate(a.Left)})
	for reason, n := range a.Exits {
		if n > t.exits[reason] {
			values = append(values, value{exitKeys[reason], rate(n - t.exits[reason])})
		}
	}
	return values, true
}

func sum(counts []uint64) (total uint64) {
	for _, n := range counts {
		total += n
	}
	return total
}
