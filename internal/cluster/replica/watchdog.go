package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// ErrStalled is the failure of a node whose disk hangs. The Node stays failed even if the disk
// recovers: the caller has to open a new one.
var ErrStalled = errors.New("the disk is not responding")

// watch is the watchdog goroutine, which times the writer's current append. It takes no lock that
// is held during disk I/O. Heartbeats do not wait for the disk, so without the watchdog a leader
// with a hanging disk would remain leader and confirm nothing [M13].
func (n *Node) watch(ctx context.Context) {
	lim := n.cfg.Limits
	every := max(lim.AppendSlow/8, time.Millisecond)
	tick := time.NewTicker(every)
	defer tick.Stop()
	var warned int64
	w := appendTimer{every: every, lastCheck: link.Now()}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		since := n.writer.since.Load()
		age := w.update(link.Now(), since)
		switch {
		case since == 0:
		case age >= lim.AppendDead:
			n.fail(fmt.Errorf("%w: a log write has not completed after %v", ErrStalled, age.Round(tickInterval)))
			return
		case age >= lim.AppendSlow && warned != since:
			warned = since
			reason := fmt.Sprintf(wording.SlowDisk+": a log write has not completed after %v", age.Round(tickInterval))
			n.log.Warn("Disk is slow", "reason", reason)
			n.SetUnfit(reason, lim.Unfit)
			n.inbox.call(func(l *loop) { l.resignNow() })
		}
	}
}

// appendTimer measures the duration of one append, counting only time in which the process was
// running. A paused process or a suspended machine says nothing about the disk.
type appendTimer struct {
	every     time.Duration // interval between checks
	lastCheck time.Duration // time of the last check
	since     int64         // start time of the append
	age       time.Duration
}

// update returns the age of the append that started at since. since is 0 if the writer is idle.
func (w *appendTimer) update(now time.Duration, since int64) time.Duration {
	passed := min(now-w.lastCheck, 2*w.every)
	w.lastCheck = now
	switch {
	case since == 0:
		w.age = 0
	case since != w.since:
		w.age = min(now-time.Duration(since), passed)
	default:
		w.age += passed
	}
	w.since = since
	return w.age
}
