package lab

import (
	"testing"
	"time"
)

func TestShiftWallKeepsMonotonicClock(t *testing.T) {
	for _, by := range []time.Duration{0, time.Hour, -time.Hour, 999_999_999, -999_999_999, 1500 * time.Millisecond, -1, 24 * 365 * time.Hour} {
		for range 100 {
			now := time.Now()
			then := shiftWall(now, by)
			if moved := then.UnixNano() - now.UnixNano(); moved != int64(by) {
				t.Fatalf("shiftWall by %v moved the wall clock by %v", by, time.Duration(moved))
			}
			if d := then.Sub(now); d != 0 {
				t.Fatalf("shiftWall by %v moved the monotonic clock by %v", by, d)
			}
		}
	}
}
