// Package rig runs code that needs a testing.TB outside of go test. Interactive commands use it to
// start the same clusters as the tests.
package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
)

// ErrSkipped means that the run was skipped because the machine lacks a prerequisite.
var ErrSkipped = errors.New("skipped")

// Run calls f like a test function. Fatal ends f, and the functions registered with Cleanup then
// run in reverse order. TempDir creates its directories in dir and keeps them for later inspection.
// Log output goes to out, one line per call.
//
// The returned error contains the messages that f passed to Error and Fatal, and is nil if there
// were none. If f skipped, the error wraps ErrSkipped and includes the reason.
func Run(ctx context.Context, dir string, out io.Writer, f func(testing.TB)) error {
	t := &tb{ctx: ctx, dir: dir, out: out}
	t.guard(func() { f(t) })
	for {
		c := t.next()
		if c == nil {
			return t.result()
		}
		t.guard(c)
	}
}

// tb implements testing.TB. The embedded interface is nil. It only supplies the unexported method
// that no other package can implement.
type tb struct {
	testing.TB
	ctx context.Context
	dir string

	mu       sync.Mutex
	out      io.Writer
	errs     []error
	skipped  bool
	cleanups []func()
	dirs     int
}

// guard runs part in a new goroutine and waits for it, so that Fatal or a panic ends only part.
func (t *tb) guard(part func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if r := recover(); r != nil {
				t.Errorf("panic: %v\n%s", r, debug.Stack())
			}
		}()
		part()
	}()
	<-done
}

func (t *tb) next() func() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.cleanups) == 0 {
		return nil
	}
	last := len(t.cleanups) - 1
	c := t.cleanups[last]
	t.cleanups = t.cleanups[:last]
	return c
}

func (t *tb) result() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.skipped && len(t.errs) > 0 {
		return fmt.Errorf("%w: %w", ErrSkipped, errors.Join(t.errs...))
	}
	return errors.Join(slices.Clone(t.errs)...)
}

func (t *tb) fail(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errs = append(t.errs, errors.New(text))
	fmt.Fprintln(t.out, text)
}

// The following methods are documented in testing.TB.

func (t *tb) Context() context.Context  { return t.ctx }
func (t *tb) Name() string              { return filepath.Base(t.dir) }
func (t *tb) Helper()                   {}
func (t *tb) Error(args ...any)         { t.fail(fmt.Sprint(args...)) }
func (t *tb) Errorf(f string, v ...any) { t.fail(fmt.Sprintf(f, v...)) }
func (t *tb) Fail()                     { t.fail("failed") }
func (t *tb) FailNow()                  { t.Fail(); runtime.Goexit() }
func (t *tb) Fatal(args ...any)         { t.fail(fmt.Sprint(args...)); runtime.Goexit() }
func (t *tb) Fatalf(f string, v ...any) { t.fail(fmt.Sprintf(f, v...)); runtime.Goexit() }
func (t *tb) Skip(args ...any)          { t.skip(fmt.Sprint(args...)) }
func (t *tb) Skipf(f string, v ...any)  { t.skip(fmt.Sprintf(f, v...)) }
func (t *tb) SkipNow()                  { t.skip("no reason given") }
func (t *tb) Log(args ...any)           { t.log(fmt.Sprint(args...)) }
func (t *tb) Logf(f string, v ...any)   { t.log(fmt.Sprintf(f, v...)) }

func (t *tb) log(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintln(t.out, text)
}

func (t *tb) skip(why string) {
	t.fail(why)
	t.mu.Lock()
	t.skipped = true
	t.mu.Unlock()
	runtime.Goexit()
}

func (t *tb) Skipped() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.skipped
}

func (t *tb) Failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.errs) > 0 && !t.skipped
}

func (t *tb) Cleanup(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cleanups = append(t.cleanups, f)
}

func (t *tb) TempDir() string {
	t.mu.Lock()
	t.dirs++
	dir := filepath.Join(t.dir, fmt.Sprintf("%03d", t.dirs))
	t.mu.Unlock()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func (t *tb) Setenv(key, value string) {
	before, was := os.LookupEnv(key)
	if err := os.Setenv(key, value); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if was {
			_ = os.Setenv(key, before)
		} else {
			_ = os.Unsetenv(key)
		}
	})
}
