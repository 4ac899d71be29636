package backup

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestRateLimiter checks that reads keep to the rate, without a burst after an idle period.
func TestRateLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rateLimiter{rate: 1000}
		read := func() time.Duration {
			began := time.Now()
			if _, err := io.CopyBuffer(io.Discard, struct{ io.Reader }{p.reader(t.Context(), strings.NewReader(strings.Repeat("x", 10_000)))}, make([]byte, 100)); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		for range 2 {
			if took := read(); took < 9900*time.Millisecond || took > 10*time.Second {
				t.Errorf("10,000 bytes at 1000 a second took %v", took)
			}
			time.Sleep(time.Minute)
		}
	})
}
