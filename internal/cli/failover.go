package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
)

// This file lets a long command continue after a change of master.

const (
	failoverPatience = time.Minute
	failoverRetry    = 200 * time.Millisecond
)

// reachable returns an error if no selected node leads to the master. A command that waits through failovers calls it first.
func (s *sockets) reachable(ctx context.Context) error {
	return s.onMaster(ctx, func(*console.Client) error { return nil })
}

// isTransient reports whether a request that has failed with err may succeed at the next master.
func isTransient(err error) bool {
	refusal, answered := errors.AsType[*console.Refusal](err)
	return err != nil && (!answered || refusal.Status == http.StatusServiceUnavailable)
}

// throughFailover repeats a request until a master answers it, for about failoverPatience. The request must be safe to repeat.
func throughFailover(ctx context.Context, notes io.Writer, request func() error) error {
	err := request()
	if !isTransient(err) || ctx.Err() != nil {
		return err
	}
	fmt.Fprintln(notes, "quorate: the master is unavailable; waiting for the next one")
	for until := time.Now().Add(failoverPatience); isTransient(err) && time.Now().Before(until) && timing.Sleep(ctx, failoverRetry) == nil; {
		err = request()
	}
	return err
}
