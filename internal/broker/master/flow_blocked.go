package master

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// awaitSpace blocks while a limit refuses s in a request of size bytes, until the send times out.
func (u *usage) awaitSpace(ctx context.Context, c *localConn, s *outgoing, size int64) error {
	l := u.fullFor(s, size)
	if l == nil {
		return nil
	}
	b := u.block(c, s.msg.Destination, l, s)
	defer b.end()
	for {
		changed := u.wait()
		if l = u.fullFor(s, size); l == nil {
			return nil
		}
		b.why = l
		if err := b.wait(ctx, changed, nil); err != nil {
			return err
		}
	}
}

// A blockReason is the limit that blocks a sender.
type blockReason interface {
	fmt.Stringer
	key() string                  // key for rate-limiting the log lines
	usage() (string, int64)       // name of the limit, and the amount in use
	describeUsage(*master) string // describes the usage and its largest holders; may be empty
}

func (l *limit) key() string            { return l.name }
func (l *limit) usage() (string, int64) { return l.name, l.used }

func (l *limit) describeUsage(ms *master) string {
	s := fmt.Sprintf("%d bytes are used", l.used)
	if h := ms.usage.heldBy(l); h != "" {
		s += ", most by " + h
	}
	if l.why != "" {
		s += "; " + l.why
	}
	return s
}

// A blockedSend is a send that is blocked by flow control.
type blockedSend struct {
	u       *usage
	c       *localConn
	dest    message.Destination
	why     blockReason
	first   string // the initial reason, for BlockedStats
	since   time.Time
	timer   *time.Timer   // runs for timeout if that is positive, or until the next check for a disconnect
	timeout time.Duration // 0: no limit; negative: the send fails without waiting
	used    volume        // of the full queue; see passesLimit
	changed time.Time     // when used was first seen
	logged  bool
	failed  bool // the send was refused, or its connection ended
}

// toolSendTimeout applies without a Limits.SendTimeout, to an operator's request or a bridge that learns of the failure.
// It also ends a send whose application has disconnected instead of waiting for the answer, because that application repeats the send.
const toolSendTimeout = 10 * time.Second

// sendTimeout returns how long a send may wait for space, or 0 if there is no limit. An application waits as with ActiveMQ,
// unless the configuration sets a timeout. It may not expect a refusal, and a listener would dead-letter its own input.
func (c *localConn) sendTimeout(kind sendKind) time.Duration {
	configured := c.master.cfg.Limits.SendTimeout
	application := !c.relaysMessages() && c.Info().Protocol != internalProtocol
	if configured != 0 || application || kind == unconfirmedSend {
		return configured
	}
	return toolSendTimeout
}

// block registers a blocked request whose first message is s, logs a warning and emits the events.
func (u *usage) block(c *localConn, dest message.Destination, why blockReason, s *outgoing) *blockedSend {
	b := &blockedSend{u: u, c: c, dest: dest, why: why, first: fmt.Sprintf("%v: %s", why, why.describeUsage(u.master)), since: time.Now(), timeout: c.sendTimeout(s.kind)}
	u.mu.Lock()
	u.blocked[b] = struct{}{}
	u.mu.Unlock()
	if b.timeout > 0 {
		b.timer = time.NewTimer(b.timeout)
	} else if b.timeout == 0 && s.kind != unconfirmedSend {
		b.timer = time.NewTimer(toolSendTimeout)
	}
	if u.blockedCount.Add(1) == 1 {
		select {
		case u.wake <- struct{}{}:
		default:
		}
	}
	b.logged = u.master.host.ShouldLog(why.key())
	if b.logged {
		u.master.cfg.Logger.Warn(b.stopMessage(why, dest.String()), "client", c.Info().ClientID, "remote", c.Info().Remote, "usage", why.describeUsage(u.master))
	}
	u.master.advisor.adviseBlocked(b)
	return b
}

// stopMessage returns ActiveMQ's text for a blocked producer, which is used in the log and in the
// error.
func (b *blockedSend) stopMessage(why blockReason, dest string) string {
	return fmt.Sprintf("%v. Stopping producer (%s) to prevent flooding %s", why, b.c.name(), dest)
}

// wait waits until one of two channels is ready. It returns an error if the send times out or ctx
// ends.
func (b *blockedSend) wait(ctx context.Context, one, other <-chan struct{}) error {
	if b.timeout < 0 {
		return b.refuse()
	}
	var expired <-chan time.Time
	if b.timer != nil {
		expired = b.timer.C
	}
	select {
	case <-one:
		return nil
	case <-other:
		return nil
	case <-expired:
		if b.timeout == 0 && !b.c.left.Load() {
			b.timer.Reset(toolSendTimeout)
			return nil
		}
		return b.refuse()
	case <-ctx.Done():
		b.failed = true
		return ctx.Err()
	}
}

func (b *blockedSend) refuse() error {
	b.failed = true
	why, dest := b.why, b.dest.String()
	if o, ok := why.(*queueFull); ok {
		dest = b.c.auth().nameOf(o.box)
		why = o.named(dest)
	}
	text := b.stopMessage(why, dest)
	if _, shared := b.why.(*limit); !shared || b.c.auth().mayReadEverything() { // the usage names other destinations and their clients
		text += ": " + b.why.describeUsage(b.u.master)
	}
	if b.timeout > 0 {
		text += fmt.Sprintf("; timed out after %v", b.timeout)
	}
	return &broker.Error{Kind: broker.KindResourceLimit, Op: "send", Detail: text, NoSpace: true}
}

// stop makes later calls of wait fail at once.
func (b *blockedSend) stop() {
	if b.timer != nil {
		b.timer.Stop()
	}
	b.timeout = -1
}

// end unregisters the blocked send.
func (b *blockedSend) end() {
	b.u.blockedCount.Add(-1)
	b.u.mu.Lock()
	delete(b.u.blocked, b)
	b.u.mu.Unlock()
	b.stop()
	if b.logged && !b.failed {
		b.u.master.cfg.Logger.Info(fmt.Sprintf("Producer (%s) to %v resumed after %v", b.c.name(), b.dest, time.Since(b.since).Round(time.Millisecond)))
	}
}
