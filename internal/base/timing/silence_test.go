package timing

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestUnlessSilent(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct{ pauseFrom, pauseTo, interrupt, want time.Duration }{
		"silence":                              {want: 4 * s},
		"a long pause":                         {pauseFrom: s, pauseTo: 20 * s, want: 24 * s},
		"a pause that ends before a deadline":  {pauseTo: 3 * s, want: 4 * s},
		"a pause that ends at the limit":       {pauseTo: 4 * s, want: 8 * s},
		"a pause near the end of the silence":  {pauseFrom: 3500 * time.Millisecond, pauseTo: 9 * s, want: 13 * s},
		"a deadline that another has advanced": {interrupt: s, want: s},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := UnlessSilent(4*s, func(deadline time.Time) (int, error) {
				end := deadline.Sub(began)
				if c.interrupt > 0 {
					end = c.interrupt
				} else if c.pauseFrom < end && end < c.pauseTo {
					end = c.pauseTo
				}
				<-time.After(end - time.Since(began))
				return 0, os.ErrDeadlineExceeded
			})
			if got := time.Since(began); got != c.want || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: %v after %v, want a timeout after %v", name, err, got, c.want)
			}
		})
	}
}
