package store

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
)

// A fatal Pebble error wraps its cause even though Pebble formats it with %v. The node needs the
// cause, because it handles a full disk differently from a broken one.
func TestFatalKeepsItsCause(t *testing.T) {
	reported := make(chan error, 1)
	l := &pebbleLogger{fail: func(err error) { reported <- err }, aborted: make(chan struct{})}
	go l.Fatalf("MANIFEST write failed: %v", fmt.Errorf("write: %w", syscall.ENOSPC)) // blocks forever, as Pebble requires
	err := <-reported
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%v does not wrap ENOSPC", err)
	}
	if want := "index: MANIFEST write failed: write: no space left on device"; err.Error() != want {
		t.Errorf("%q, want %q", err, want)
	}
}
