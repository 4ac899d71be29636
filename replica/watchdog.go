package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/replica/link"
)

// ErrStalled is why a node fails whose disk stands still. It may go on later; the
// node does not.
var ErrStalled = errors.New("the disk stands still")

// watch is the goroutine that looks at how long the writer has been at it. It
// takes no lock that is held over a disk operation: heartbeats do not wait for
// the disk either, so without it a leader whose disk hangs would stay in office
// and confirm nothing [M13].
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
			n.fail(fmt.Errorf("%w: an append to the log is not durable after %v", ErrStalled, age.Round(tickInterval)))
			return
		case age >= lim.AppendSlow && warned != since:
			warned = since
			reason := fmt.Sprintf("disk: an append to the log is not durable after %v", age.Round(tickInterval))
			n.log.Warn("Disk is slow", "reason", reason)
			n.SetUnfit(reason, lim.Unfit)
			n.inbox.call(func(l *loop) { l.resignNow() })
		}
	}
}

// waiting tells how long the writer has been at one append while this process ran.
// A process that stood still, or a machine that was suspended, learns nothing
// about its disk: it is not to blame for that time.
type appendTimer struct {
	every     time.Duration // between two looks
	lastCheck time.Duration // when it looked last
	since     int64         // of the append
	age       time.Duration
}

// look gives the time for an append that began at since, 0 for none.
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
