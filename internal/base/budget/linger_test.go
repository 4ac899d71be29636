package budget

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
)

func TestOnlyExcessClientsStopLingering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limits.BaseMemory)
		for range 2 { // end returns the places
			var givenUp atomic.Int64
			var ends []func()
			for range maxLingering + 3 {
				ends = append(ends, b.Linger(func() { givenUp.Add(1) }))
			}
			ends[0]() // one of the last three clients takes this place
			time.Sleep(24 * time.Hour)
			if n := givenUp.Load(); n != 2 {
				t.Errorf("%d clients were given up, want 2", n)
			}
			for _, end := range ends[1:] {
				end()
			}
		}
	})
}
