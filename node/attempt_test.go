package node

import (
	"context"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// maxAttempts limits how often repeatIfStalled runs a scenario.
const maxAttempts = 3

// stallLine matches the log lines about a time limit of the cluster that was exceeded.
var stallLine = regexp.MustCompile(`Stepping down as master|Disk is slow|did not resume them in time|is no longer reachable|` +
	`the master was interrupted|Cannot transfer leadership|The transfer of leadership has failed`)

// repeatIfStalled runs a scenario that calls startEdges. A stalled machine causes elections and makes
// edges miss their time limits, and the cluster may then close clients or discard non-persistent
// messages. A failed scenario is repeated with a new cluster, but only if the logs show such an event.
func repeatIfStalled(t *testing.T, scenario func(testing.TB)) {
	t.Helper()
	for n := 1; ; n++ {
		ctx, cancel := context.WithCancel(t.Context())
		a := &attempt{TB: t, ctx: ctx, last: n == maxAttempts}
		runUntilExit(func() { scenario(a) })
		stall := ""
		if a.Failed() {
			stall = a.stall() // before the cleanups, which end the quorum
		}
		cancel()
		for _, cleanup := range slices.Backward(a.cleanups) {
			runUntilExit(cleanup)
		}
		if !a.Failed() {
			return
		}
		if stall == "" || n == maxAttempts {
			t.Fatalf("attempt %d has failed", n)
		}
		t.Logf("attempt %d is repeated, because the logs have %q", n, stall)
	}
}

// runUntilExit waits until f has returned or has called runtime.Goexit.
func runUntilExit(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}

// An attempt is one run of a scenario. It logs its failures without failing the test.
type attempt struct {
	testing.TB
	ctx      context.Context
	last     bool
	failed   atomic.Bool
	cleanups []func()
	members  []*edgeMember
}

// stalledWait limits a wait in an attempt that can be repeated, if the logs show a stall.
const stalledWait = 15 * time.Second

// shouldRepeat reports whether t is an attempt that should give up a wait, because a stall may have
// closed the clients that the wait depends on.
func shouldRepeat(t testing.TB, waitingSince time.Time) bool {
	a, ok := t.(*attempt)
	return ok && !a.last && time.Since(waitingSince) > stalledWait && a.stall() != ""
}

// stall returns the text in the members' logs that shows a stall, or "".
func (a *attempt) stall() string {
	const elected, transferred = "Became raft leader", "Planned transfer:"
	var logs strings.Builder
	for _, m := range a.members {
		logs.WriteString(m.logged())
	}
	all := logs.String()
	if strings.Count(all, elected) > 1+strings.Count(all, transferred) {
		return elected
	}
	return stallLine.FindString(all)
}

func (a *attempt) Context() context.Context { return a.ctx }
func (a *attempt) Cleanup(f func())         { a.cleanups = append(a.cleanups, f) }
func (a *attempt) Failed() bool             { return a.failed.Load() }
func (a *attempt) Fail()                    { a.failed.Store(true) }

func (a *attempt) FailNow() {
	a.Fail()
	runtime.Goexit()
}

func (a *attempt) Error(args ...any) {
	a.Helper()
	a.Log(args...)
	a.Fail()
}

func (a *attempt) Errorf(format string, args ...any) {
	a.Helper()
	a.Logf(format, args...)
	a.Fail()
}

func (a *attempt) Fatal(args ...any) {
	a.Helper()
	a.Log(args...)
	a.FailNow()
}

func (a *attempt) Fatalf(format string, args ...any) {
	a.Helper()
	a.Logf(format, args...)
	a.FailNow()
}
