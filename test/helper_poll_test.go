package test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// pollUntil reports whether a condition became true before the patience timeout.
func pollUntil(ctx context.Context, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !condition() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// eventually polls until check returns nil. After the patience timeout, it fails the test with the
// last error. Use it for every state that a node reaches asynchronously.
func eventually(ctx context.Context, t *testing.T, what string, check func() error) {
	t.Helper()
	var err error
	if !pollUntil(ctx, func() bool { err = check(); return err == nil }) {
		t.Fatalf("timed out waiting until %s: %v", what, err)
	}
}

// awaitStatus waits until the status of a node satisfies ok.
func awaitStatus(ctx context.Context, t *testing.T, n *proc.Node, what string, ok func(console.Status) bool) {
	t.Helper()
	eventually(ctx, t, what, func() error {
		st, err := n.Status(ctx)
		if err == nil && !ok(st) {
			err = fmt.Errorf("the status of %s is %+v", n.Name, st)
		}
		return err
	})
}

// awaitConsole waits until the console port of a node is open. A node can be ready before that.
func awaitConsole(ctx context.Context, t *testing.T, n *proc.Node) {
	t.Helper()
	awaitStatus(ctx, t, n, "the console port is open", func(st console.Status) bool { return st.Console != "" })
}
