package transport

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
)

// A limitedLog counts and logs an event that may occur thousands of times. It logs the first
// occurrences immediately, and then one line per minute with the number since the previous line.
type limitedLog struct {
	log     *slog.Logger
	limiter logging.Limiter[struct{}]
	total   atomic.Uint64
}

// newLimitedLog returns a log that writes up to burst occurrences individually.
func newLimitedLog(log *slog.Logger, burst int) *limitedLog {
	return &limitedLog{log: log, limiter: logging.Limiter[struct{}]{Burst: burst, Every: time.Minute}}
}

// add counts one occurrence. A summary has the text and attributes of its first occurrence.
func (l *limitedLog) add(text string, attrs ...any) {
	l.total.Add(1)
	write := func(_ struct{}, times uint64) { l.log.Warn(text, append([]any{"times", times}, attrs...)...) }
	if l.limiter.Allow(struct{}{}, 1, write) {
		write(struct{}{}, 1)
	}
}

// close logs the occurrences that have not been logged yet.
func (l *limitedLog) close() { l.limiter.Close() }
