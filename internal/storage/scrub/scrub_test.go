package scrub

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPassYieldsToBusyLog(t *testing.T) {
	for entriesPerSecond, want := range map[float64]time.Duration{0: time.Second, 20: time.Second, 1000: 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began, p := time.Now(), NewPass(t.Context(), 16*chunkSize, nil)
			p.YieldTo(func() uint64 { return uint64(entriesPerSecond * time.Since(began).Seconds()) })
			for range 16 {
				if err := p.Pace(chunkSize); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); took != want {
				t.Errorf("with %v entries per second, the pass took %v, want %v", entriesPerSecond, took, want)
			}
		})
	}
}
