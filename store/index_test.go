package store

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
)

// What ends Pebble is told with its cause, though Pebble writes it by %v: a full
// disk is mended in another way than a broken one.
func TestFatalKeepsItsCause(t *testing.T) {
	reported := make(chan error, 1)
	l := &pebbleLogger{fail: func(err error) { reported <- err }, aborted: make(chan struct{})}
	go l.Fatalf("MANIFEST write failed: %v", fmt.Errorf("write: %w", syscall.ENOSPC)) // stands still, as it must
	err := <-reported
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%v is no ENOSPC", err)
	}
	if want := "index: MANIFEST write failed: write: no space left on device"; err.Error() != want {
		t.Errorf("%q, want %q", err, want)
	}
}
