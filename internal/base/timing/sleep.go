package timing

import (
	"context"
	"errors"
	"time"
)

// Sleep waits for d. It returns the error of ctx if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// AfterGrace is like context.AfterFunc, but calls f only after grace, unless ctx has ended with a cause of its own.
func AfterGrace(ctx context.Context, grace time.Duration, f func()) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		if !errors.Is(context.Cause(ctx), ctx.Err()) {
			grace = 0
		}
		time.AfterFunc(grace, f)
	})
}
