package broker

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/broker/queue"
)

// leastCheck bounds how often slow consumers are looked for.
const minCheckPeriod = 100 * time.Millisecond

// An Aborter is an Outlet that can end one subscription and leave the connection
// to its client. The subscription has ended already, and reason says why. With
// another Outlet the connection ends.
type Aborter interface {
	Abort(s *Subscription, reason error)
}

// slowness is what is known of one consumer from earlier looks. A consumer is
// slow if its prefetch is full and messages wait for it, or, where the policy
// says so, if it has not acknowledged anything for too long.
type slowState struct {
	next  time.Time // look
	acks  uint64    // that it had made at the last look
	acked time.Time // when they were fewer, or it had nothing to acknowledge
	since time.Time // it is slow since then; zero: it is not
	count int       // looks in a row
}

// A laggard is a consumer that was slow for too long.
type slowConsumer struct {
	sub    *Subscription
	policy *Policy
	state  *slowState
}

// slowWatch looks for slow consumers. Only its goroutine touches it.
type slowMonitor struct {
	r    *master
	seen map[*Subscription]*slowState
}

func newSlowMonitor(r *master) *slowMonitor {
	return &slowMonitor{r: r, seen: map[*Subscription]*slowState{}}
}

// period gives the time between two looks, 0 if no policy asks for them.
func (w *slowMonitor) period() (period time.Duration) {
	ps := &w.r.cfg.Policies
	add := func(p *Policy) {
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
	period := w.period()
	if period == 0 {
		return
	}
	t := time.NewTicker(period)
	defer t.Stop()
	for {
		select {
		case <-w.r.ctx.Done():
			return
		case <-t.C:
			w.check()
		}
	}
}

// look looks at all consumers whose policy says that it is time.
func (w *slowMonitor) check() {
	now := w.r.cfg.Now()
	alive := map[*Subscription]*slowState{}
	for _, c := range w.r.connections() {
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

// slowPolicy gives the policy of what a subscription takes from, nil if it does
// not ask for a look.
func (s *Subscription) slowPolicy() *Policy {
	if s.browser != nil {
		return nil
	}
	for _, l := range s.currentSources() {
		if p := l.box.policy; p.Slow.Abort || p.Advise.SlowConsumers {
			return p
		}
	}
	return nil
}

// judge notes whether a consumer is slow, and reports whether it has been for
// too long.
func (w *slowMonitor) evaluate(s *Subscription, p *Policy, k *slowState, now time.Time) bool {
	s.mu.Lock()
	outstanding, window, acks := len(s.pending)-s.head-s.taken-s.staged-s.kept, s.window, s.acks
	s.mu.Unlock()
	if idle := outstanding == 0; acks != k.acks || idle && (p.Slow.IgnoreIdle || p.Slow.MaxSinceAck <= 0) {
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
			w.r.cfg.Logger.Info(fmt.Sprintf("sub: %s is no longer slow", s.ID()))
		}
		k.count, k.since = 0, time.Time{}
		return false
	}
	if k.count == 0 {
		k.since = now
		if p.Advise.SlowConsumers {
			w.r.observe(Event{Kind: SlowConsumer, Destination: s.spec.Destination, Conn: s.conn, Consumer: s})
		}
	}
	k.count++
	if p.Slow.IgnoreNetworking && (s.spec.Via != "" || s.conn.info.Via != "") {
		return false
	}
	return p.Slow.Abort &&
		(p.Slow.MaxDuration > 0 && now.Sub(k.since) >= p.Slow.MaxDuration || p.Slow.MaxCount > 0 && k.count >= p.Slow.MaxCount)
}

// waiting reports whether a subscription has pending messages and no credit for them. AMQP
// consumers, and OpenWire consumers with a prefetch of 0, have credit instead of a prefetch.
func (w *slowMonitor) waiting(s *Subscription) bool {
	for _, l := range s.currentSources() {
		box, some := l.box, make(chan bool, 1)
		box.shard.inbox.post(event{kind: evFunc, call: func() {
			if box.machine == nil {
				some <- false
				return
			}
			st := box.machine.Status()
			some <- (st.Ready > 0 || !st.Complete) && box.machine.Flowing(l.consumer) == 0
		}})
		select {
		case yes := <-some:
			if yes {
				return true
			}
		case <-w.r.ctx.Done():
			return false
		}
	}
	return false
}

// abort ends slow subscriptions of one connection, or the connection.
func (w *slowMonitor) abort(c *Conn, slow []slowConsumer, now time.Time) {
	if len(slow) == 0 {
		return
	}
	log := w.r.cfg.Logger
	out, ok := c.out.(Aborter)
	if !ok || slices.ContainsFunc(slow, func(l slowConsumer) bool { return l.policy.Slow.AbortConnection }) {
		log.Info(fmt.Sprintf("aborting connection:%s with %d slow consumers", c.ID(), len(slow)), "client", c.info.ClientID, "remote", c.info.Remote)
		c.fail(slow[0].reason(now))
		return
	}
	for _, l := range slow {
		log.Info(fmt.Sprintf("aborting slow consumer: %s for destination:%s", l.sub.ID(), l.sub.spec.Destination))
		disown(c, &c.mu.subs, l.sub)
		l.sub.end(queue.Lost)
		out.Abort(l.sub, l.reason(now))
	}
}

// reason says why a consumer is aborted.
func (l *slowConsumer) reason(now time.Time) error {
	p := &l.policy.Slow
	detail := fmt.Sprintf("its prefetch of %d has been full while messages wait for %v", l.sub.spec.Prefetch, now.Sub(l.state.since))
	if l.sub.spec.Pull {
		detail = fmt.Sprintf("it has had unacknowledged messages and no credit while messages wait for %v", now.Sub(l.state.since))
	}
	if p.MaxSinceAck > 0 {
		detail = fmt.Sprintf("it has acknowledged nothing for %v (maxTimeSinceLastAck is %v)", now.Sub(l.state.acked), p.MaxSinceAck)
	}
	return errorf(KindResourceLimit, "consume", "the consumer of %s is slow: %s, seen %d times (maxSlowDuration is %v, maxSlowCount %d)",
		l.sub.spec.Destination, detail, l.state.count, p.MaxDuration, p.MaxCount)
}
