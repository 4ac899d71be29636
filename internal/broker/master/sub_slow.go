package master

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
)

// minCheckPeriod is the shortest time between two checks for slow consumers.
const minCheckPeriod = 100 * time.Millisecond

// A slowState holds the results of earlier checks of one consumer. A consumer is slow if its
// prefetch is full while messages are pending. With Slow.MaxSinceAck, it is slow if it has not
// acknowledged for that long.
type slowState struct {
	next  time.Time // time of the next check
	acks  uint64    // acknowledgement count at the last check
	acked time.Time // last check at which the consumer had made progress or was idle
	since time.Time // when the consumer became slow; zero if it is not slow
	count int       // consecutive checks that found it slow
}

// A slowConsumer is a consumer that has been slow for too long.
type slowConsumer struct {
	sub    *subscription
	policy *policy.Policy
	state  *slowState
}

// A slowMonitor detects slow consumers. Only its goroutine uses it.
type slowMonitor struct {
	master *master
	seen   map[*subscription]*slowState
}

func newSlowMonitor(ms *master) *slowMonitor {
	return &slowMonitor{master: ms, seen: map[*subscription]*slowState{}}
}

// period returns the time between two checks, or 0 if no policy requires checks.
func (w *slowMonitor) period() (period time.Duration) {
	ps := &w.master.rules().Policies
	add := func(p *policy.Policy) {
		if p.Slow.Abort || p.Advise.SlowConsumers {
			if every := max(p.Slow.CheckPeriod, minCheckPeriod); period == 0 || every < period {
				period = every
			}
		}
	}
	if ps.Default != nil {
		add(&ps.Default.Policy)
	}
	for i := range ps.Entries {
		add(&ps.Entries[i].Policy)
	}
	return period
}

func (w *slowMonitor) run() {
	t := time.NewTicker(time.Hour)
	defer t.Stop()
	for period := time.Duration(-1); ; {
		if next := w.period(); next != period {
			period = next
			clear(w.seen) // the earlier checks had another period
			if t.Stop(); period > 0 {
				t.Reset(period)
			}
		}
		select {
		case <-w.master.ctx.Done():
			return
		case <-w.master.reloader.done:
		case <-t.C:
			w.check()
		}
	}
}

// check evaluates all consumers whose check is due.
func (w *slowMonitor) check() {
	now := w.master.cfg.Now()
	alive := map[*subscription]*slowState{}
	for _, c := range w.master.conns.list() {
		var slow []slowConsumer
		for _, s := range c.subscriptions() {
			p := s.slowPolicy()
			if p == nil {
				continue
			}
			k := w.seen[s]
			if k == nil {
				k = &slowState{acked: now}
			}
			alive[s] = k
			if now.Before(k.next) {
				continue
			}
			k.next = now.Add(max(p.Slow.CheckPeriod, minCheckPeriod))
			if w.evaluate(s, p, k, now) {
				slow = append(slow, slowConsumer{s, p, k})
				delete(alive, s)
			}
		}
		w.abort(c, slow, now)
	}
	w.seen = alive
}

// slowPolicy returns the first policy among the subscription's sources that requires checks, or
// nil.
func (s *subscription) slowPolicy() *policy.Policy {
	if s.browser != nil {
		return nil
	}
	for _, l := range s.currentSources() {
		if p := l.box.policy(); p.Slow.Abort || p.Advise.SlowConsumers {
			return p
		}
	}
	return nil
}

// evaluate updates the state of a consumer, and reports whether the consumer must be aborted.
func (w *slowMonitor) evaluate(s *subscription, p *policy.Policy, k *slowState, now time.Time) bool {
	s.Mu.Lock()
	n := s.Counts()
	outstanding, window, acks := n.Unsettled-n.Staged-n.Kept, s.currentPrefetch, n.Settled
	s.Mu.Unlock()
	mayIdle := p.Slow.IgnoreIdle || p.Slow.MaxSinceAck <= 0 || isPlaceholder(&s.spec)
	if acks != k.acks || outstanding == 0 && mayIdle {
		k.acks, k.acked = acks, now
	}
	slow := false
	if p.Slow.MaxSinceAck > 0 {
		slow = now.Sub(k.acked) > p.Slow.MaxSinceAck
	} else {
		slow = outstanding >= max(window, 1) && w.waiting(s)
	}
	if !slow {
		if k.count > 0 {
			w.master.cfg.Logger.Info(fmt.Sprintf("sub: %s is no longer slow", s.ID()))
		}
		k.count, k.since = 0, time.Time{}
		return false
	}
	if k.count == 0 {
		k.since = now
		if p.Advise.SlowConsumers {
			w.master.observe(Event{Kind: SlowConsumer, Destination: s.spec.Destination, Conn: s.conn, Consumer: s})
		}
	}
	k.count++
	if p.Slow.IgnoreNetworking && (s.spec.Via != "" || s.conn.Info().Via != "") {
		return false
	}
	tooLong := p.Slow.MaxDuration > 0 && now.Sub(k.since) >= p.Slow.MaxDuration
	tooOften := p.Slow.MaxCount > 0 && k.count >= p.Slow.MaxCount
	return p.Slow.Abort && (tooLong || tooOften)
}

// waiting reports whether a subscription has pending messages and no credit for them. AMQP
// consumers, and OpenWire consumers with a prefetch of 0, have credit instead of a prefetch.
func (w *slowMonitor) waiting(s *subscription) bool {
	for _, l := range s.currentSources() {
		box, some := l.box, make(chan bool, 1)
		box.shard.inbox.post(event{kind: evFunc, call: func() {
			if box.machine == nil {
				some <- false
				return
			}
			st := box.machine.Status()
			hasReady := st.Ready > 0 || !st.Complete
			some <- hasReady && box.machine.Flowing(l.consumer) == 0 && box.pending() >= uint64(min(box.polled(), box.maxSpared()))
		}})
		select {
		case yes := <-some:
			if yes {
				return true
			}
		case <-w.master.ctx.Done():
			return false
		}
	}
	return false
}

// abort closes the slow subscriptions of one connection, or the whole connection.
func (w *slowMonitor) abort(c *localConn, slow []slowConsumer, now time.Time) {
	if len(slow) == 0 {
		return
	}
	log := w.master.cfg.Logger
	out, ok := c.Outlet.(broker.Aborter)
	if !ok || slices.ContainsFunc(slow, func(l slowConsumer) bool { return l.policy.Slow.AbortConnection }) {
		log.Info(fmt.Sprintf("aborting connection:%s with %d slow consumers", c.ID(), len(slow)), "client", c.Info().ClientID, "remote", c.Info().Remote)
		c.abort(slow[0].reason(now))
		return
	}
	for _, l := range slow {
		log.Info(fmt.Sprintf("aborting slow consumer: %s for destination:%s", l.sub.ID(), l.sub.spec.Destination))
		c.removeSubscription(l.sub)
		l.sub.end(queue.Seen)
		out.Abort(l.sub, l.reason(now))
	}
}

// reason returns the error with which the consumer is aborted.
func (l *slowConsumer) reason(now time.Time) error {
	p := &l.policy.Slow
	detail := fmt.Sprintf("its prefetch of %d has been full for %v with messages pending", l.sub.spec.Prefetch, now.Sub(l.state.since))
	if l.sub.spec.Pull {
		detail = fmt.Sprintf("it has had unacknowledged messages and no credit for %v with messages pending", now.Sub(l.state.since))
	}
	if p.MaxSinceAck > 0 {
		detail = fmt.Sprintf("it has acknowledged nothing for %v (maxTimeSinceLastAck is %v)", now.Sub(l.state.acked), p.MaxSinceAck)
	}
	return broker.Errorf(broker.KindResourceLimit, "consume", "the consumer of %s is slow: %s, in %d consecutive checks (maxSlowDuration is %v, maxSlowCount is %d)",
		l.sub.spec.Destination, detail, l.state.count, p.MaxDuration, p.MaxCount)
}

// abortAtOverrun disconnects a non-durable subscriber whose backlog overruns the spill. It is the only bound for the broker's
// own messages, such as advisories and dead letters, which have no producer to block. The shard calls it.
func (l *source) abortAtOverrun() {
	c, m := l.sub.conn, l.box.machine
	if m == nil || l.aborted || c.Info().Protocol == internalProtocol {
		return
	}
	limit := c.master.usage.spillOverrun()
	if limit == nil || m.Status().Complete {
		return
	}
	// A subscriber with at most a quarter of the limit stays connected, unless the usage is twice the limit or the spill cannot be written.
	if l.box.stats.volatileBytes.Load() > limit.max/4 || limit.used > 2*limit.max || c.master.admission.unspilled.Load() > 0 {
		l.aborted = true
		c.master.cfg.Logger.Warn("Disconnecting a subscriber with a backlog: "+limit.String(), "client", broker.Clip(c.name()), "remote", c.Info().Remote, "destination", broker.Clip(l.sub.spec.Destination.String()))
		c.master.wg.Go(func() {
			c.abort(broker.Errorf(broker.KindResourceLimit, "consume", "the consumer of %s is slow: %s", l.sub.spec.Destination, limit))
		})
	}
}
