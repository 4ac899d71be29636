package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/message"
)

// tellAgain is how long a limit is not logged again, as ActiveMQ's
// blockedProducerWarningInterval.
const logInterval = 30 * time.Second

// A reason says why a sender has to wait.
type blockReason interface {
	fmt.Stringer
	key() string                  // what of the log is to be limited in its rate
	usage() (string, int64)       // name and usage of the limit
	describeUsage(*master) string // who holds what is used, may be empty
}

func (l *limit) key() string            { return l.name }
func (l *limit) usage() (string, int64) { return l.name, l.used }

func (l *limit) describeUsage(r *master) string {
	s := fmt.Sprintf("%d bytes are used", l.used)
	if h := r.usage.heldBy(l); h != "" {
		s += ", most by " + h
	}
	if l.why != "" {
		s += "; " + l.why
	}
	return s
}

// A blocked sender waits for room.
type blockedSend struct {
	u      *usage
	c      *Conn
	dest   message.Destination
	why    blockReason
	first  string // the reason at first, for those who look
	since  time.Time
	timer  *time.Timer // of SendTimeout; nil: it does not wait at all
	logged bool
	failed bool // it got an error, or its connection ended
}

// block begins to wait, and tells so in the log and as events.
func (u *usage) block(c *Conn, dest message.Destination, why blockReason) *blockedSend {
	b := &blockedSend{u: u, c: c, dest: dest, why: why, first: fmt.Sprintf("%v: %s", why, why.describeUsage(u.r)), since: time.Now()}
	u.mu.Lock()
	u.blocked[b] = struct{}{}
	u.mu.Unlock()
	if d := u.r.cfg.Limits.SendTimeout; d > 0 {
		b.timer = time.NewTimer(d)
	}
	if u.blockedCount.Add(1) == 1 {
		select {
		case u.wake <- struct{}{}:
		default:
		}
	}
	b.logged = u.shouldLog(why.key())
	if b.logged {
		u.r.cfg.Logger.Warn(b.stopMessage(), "client", c.info.ClientID, "remote", c.info.Remote)
	}
	u.r.adviseBlocked(b)
	return b
}

// stopping is what ActiveMQ logs and answers.
func (b *blockedSend) stopMessage() string {
	return fmt.Sprintf("%v. Stopping producer (%s) to prevent flooding %v", b.why, b.c.name(), b.dest)
}

// tell reports whether it is time to log something about a limit again.
func (u *usage) shouldLog(key string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	if last, ok := u.lastLogged[key]; ok && now.Sub(last) < logInterval {
		return false
	}
	if len(u.lastLogged) > 1000 {
		clear(u.lastLogged)
	}
	u.lastLogged[key] = now
	return true
}

// wait waits for one of two channels, and gives the error of a sender that has
// waited for long enough.
func (b *blockedSend) wait(ctx context.Context, one, other <-chan struct{}) error {
	if b.timer == nil {
		return b.refuse()
	}
	select {
	case <-one:
		return nil
	case <-other:
		return nil
	case <-b.timer.C:
		return b.refuse()
	case <-ctx.Done():
		b.failed = true
		return ctx.Err()
	}
}

func (b *blockedSend) refuse() error {
	b.failed = true
	text := b.stopMessage() + ": " + b.why.describeUsage(b.u.r)
	if b.timer != nil {
		text += fmt.Sprintf("; no room came within %v", b.u.r.cfg.Limits.SendTimeout)
	}
	return &Error{Kind: KindResourceLimit, Op: "send", Detail: text}
}

// stop makes it not wait at all.
func (b *blockedSend) stop() {
	if b.timer != nil {
		b.timer.Stop()
		b.timer = nil
	}
}

// end is the end of waiting.
func (b *blockedSend) end() {
	b.u.blockedCount.Add(-1)
	b.u.mu.Lock()
	delete(b.u.blocked, b)
	b.u.mu.Unlock()
	b.stop()
	if b.logged && !b.failed {
		b.u.r.cfg.Logger.Info(fmt.Sprintf("Producer (%s) to %v goes on after %v", b.c.name(), b.dest, time.Since(b.since).Round(time.Millisecond)))
	}
}
