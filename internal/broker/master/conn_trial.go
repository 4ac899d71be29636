package master

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
)

// A trial delivers one suspect (see queue.Loss) to a process that has no other message. The broker knows only connections
// and their addresses, so it pauses the connection, and runs one trial at a time for each client address:
//
//  1. The connection's consumers of stored queues get no more messages, and the trial waits until they have settled theirs.
//  2. The consumer that has asked gets its next message.
//  3. The trial ends when that message is settled or returned.
//
// Steps 1 and 3 each end after the suspect's TrialTime. A consumer that outlasts step 3 gets no further trial.

const (
	// trialsPerSearch is the length of a connection's search in units of TrialTime. Later suspects get no trial, because
	// concurrent listeners would otherwise work through thousands of prefetched messages one by one.
	trialsPerSearch = 8

	// lossSpread is the time within which the broker expects to lose all connections of a process.
	lossSpread = time.Second

	// A suspect that gives way (see queue.Entry.GivesWay) waits for startSpread, in which the process starts its other
	// listeners. While those are busy, it waits up to longestCourtesy.
	startSpread     = time.Second
	longestCourtesy = time.Minute
)

// trials holds the client addresses that take part in a search.
type trials struct {
	mu    sync.Mutex // also guards trialHost, trial and connSearch.began
	hosts map[netip.Addr]*trialHost
}

// A trialHost has the trials of one client address. A goroutine conducts them while any are pending.
type trialHost struct {
	master  *master
	address netip.Addr
	wake    chan struct{}
	running bool
	pending []*trial
	last    *trial
	busy    map[*connection]bool // connections with a consumer that receives suspects without a trial

	lostAt  time.Time // of the last loss, by the clock of connection.since
	calmAt  time.Time // the connections that are older than that loss get no trial until then
	process lostProcess
}

type trial struct {
	source    *source
	length    time.Duration
	notBefore time.Time
	patience  time.Time // until then, it lets the other consumers of the address go first

	entry      *queue.Entry // the delivered suspect, or nil
	contested  bool         // another connection of the address was busy at the delivery
	superseded bool         // the address has received another suspect since
}

// A connSearch is the state of one connection in the search for a poison message.
type connSearch struct {
	onTrial  atomic.Bool   // see queue.Consumer.OnTrial
	hadTrial atomic.Bool   // onTrial has been set
	settled  chan struct{} // constant once onTrial has been set
	began    time.Time     // of its first request for a trial
	achievement
}

// noteSettled makes a running trial examine the unsettled deliveries again.
func (s *connSearch) noteSettled() {
	if s.onTrial.Load() {
		nudge(s.settled)
	}
}

func nudge(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// clientAddress returns the IP address of the client. It is zero for all clients that have none.
func (c *connection) clientAddress() netip.Addr {
	remote, err := netip.ParseAddrPort(c.Info().Remote)
	if err != nil {
		return netip.Addr{}
	}
	return remote.Addr().Unmap()
}

// ask performs the effect AskTrial. A consumer that has already asked keeps its place.
func (ts *trials) ask(f *queue.Effect) {
	l, now := f.Consumer.Value.(*source), time.Now()
	c, address := l.sub.conn, l.sub.conn.clientAddress()
	ts.mu.Lock()
	defer ts.mu.Unlock()
	h := ts.hosts[address]
	if h == nil {
		h = &trialHost{master: c.master, address: address, wake: make(chan struct{}, 1)}
		put(&ts.hosts, address, h)
	}
	if c.search.began.IsZero() {
		c.search.began, c.search.settled = now, make(chan struct{}, 1)
	}
	if l.asked == nil {
		l.asked = &trial{source: l}
		h.pending = append(h.pending, l.asked)
	}
	l.asked.length = time.Duration(f.Entry.TrialTime()) * time.Millisecond
	l.asked.notBefore = now.Add(time.Duration(f.N) * time.Millisecond)
	if f.Entry.GivesWay() && l.asked.patience.IsZero() {
		l.asked.patience = now.Add(longestCourtesy)
	}
	h.start()
}

// begin performs the effect BeginTrial.
func (ts *trials) begin(f *queue.Effect) {
	l := f.Consumer.Value.(*source)
	ts.mu.Lock()
	defer ts.mu.Unlock()
	h, t := ts.hosts[l.sub.conn.clientAddress()], l.admitted
	h.supersede()
	t.entry, t.contested = f.Entry, h.contests(l.sub.conn)
	h.last, l.trial = t, t
}

// judge returns the losses for the oldest deliveries of a lost connection. alone reports that the connection has only one
// unsettled delivery.
func (ts *trials) judge(c *localConn, oldest map[*source]*delivery, alone bool) map[*source]queue.Loss {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	losses, address := map[*source]queue.Loss{}, c.clientAddress()
	h := ts.hosts[address]
	process := new(lostProcess)
	if h != nil {
		process = &h.process
	}
	process.add(c, oldest)
	for l, d := range oldest {
		loss := queue.Loss{Oldest: d.entry, Address: address, At: c.master.now()}
		if t := l.trial; t != nil {
			undisturbed := !t.contested && !t.superseded
			loss.Proven, loss.Yields = alone && undisturbed && t.delivered(d), t.superseded
		}
		losses[l] = loss
	}
	if h != nil && !c.search.began.IsZero() {
		clear(h.busy) // each of them ends too, or belongs to another process
		h.lostAt, h.calmAt = c.master.cfg.Now(), time.Now().Add(lossSpread)
		h.start()
	}
	return losses
}

// delivered reports whether d, which may be nil, has the suspect of the trial.
func (t *trial) delivered(d *delivery) bool { return d != nil && d.entry == t.entry }

// forget removes a closed connection.
func (ts *trials) forget(c *connection) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if c.search.began.IsZero() {
		return
	}
	if h := ts.hosts[c.clientAddress()]; h != nil {
		delete(h.busy, c)
		h.start()
	}
}

// start makes the host's goroutine examine the pending trials. trials.mu is held.
func (h *trialHost) start() {
	if nudge(h.wake); !h.running && h.master.ctx.Err() == nil {
		h.running = true
		h.master.wg.Go(h.run)
	}
}

// supersede records that the host receives a further suspect. trials.mu is held.
func (h *trialHost) supersede() {
	if h.last != nil {
		h.last.superseded = true
	}
}

// contests reports whether a connection other than c may hold suspects. trials.mu is held.
func (h *trialHost) contests(c *localConn) bool {
	return len(h.busy) > 1 || len(h.busy) == 1 && !h.busy[c.connection]
}

func (h *trialHost) run() {
	for h.master.ctx.Err() == nil {
		switch t, later := h.next(); {
		case t != nil:
			h.conduct(t)
		case later.IsZero():
			return
		default:
			select {
			case <-h.wake:
			case <-time.After(time.Until(later)):
			case <-h.master.ctx.Done():
			}
		}
	}
}

// next removes and returns the first trial that is due. Otherwise it returns the time for the next call,
// which is zero if the goroutine must end.
func (h *trialHost) next() (due *trial, later time.Time) {
	ts, now := &h.master.trials, time.Now()
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if h.calmAt.After(now) {
		later = h.calmAt
	}
	h.pending = slices.DeleteFunc(h.pending, func(t *trial) bool { return t.source.closed.Load() })
	for i, t := range h.pending {
		start := h.startOf(t)
		switch mayBeDead := h.calmAt.After(now) && !t.source.sub.conn.since.After(h.lostAt); {
		case mayBeDead:
		case !start.After(now):
			h.pending, t.source.asked = slices.Delete(h.pending, i, i+1), nil
			return t, time.Time{}
		case later.IsZero() || start.Before(later):
			later = start
		}
	}
	if h.running = !later.IsZero(); !h.running && len(h.busy) == 0 {
		delete(ts.hosts, h.address)
	}
	return nil, later
}

// startOf returns the earliest time for a pending trial. trials.mu is held.
func (h *trialHost) startOf(t *trial) time.Time {
	if t.patience.IsZero() {
		return t.notBefore
	}
	goesFirst := func(other *trial) bool { return other.patience.IsZero() }
	if len(h.busy) > 0 || slices.ContainsFunc(h.pending, goesFirst) {
		return t.patience
	}
	return t.patience.Add(startSpread - longestCourtesy)
}

// conduct runs one trial.
func (h *trialHost) conduct(t *trial) {
	l, c, ts := t.source, t.source.sub.conn, &h.master.trials
	l.sub.opening.Wait() // until then, the connection does not know the deliveries of the subscription
	if !l.consumer.AwaitsTrial() {
		return
	}
	ts.mu.Lock()
	over, contested := time.Since(c.search.began) >= trialsPerSearch*t.length, h.contests(c)
	if over {
		h.supersede()
	}
	ts.mu.Unlock()
	if over {
		h.exempt(l)
		return
	}
	c.search.hadTrial.Store(true)
	c.search.onTrial.Store(true)
	defer c.resumeAfterTrial()
	if !contested {
		c.awaitSettled(t.length, func(*delivery) bool { return true }) // after a timeout, the suspect is not alone
	}
	if t.deliver() && !c.awaitSettled(t.length, t.delivered) {
		h.exempt(l)
	}
}

// deliver offers the consumer its next message, and reports whether that was a suspect.
func (t *trial) deliver() bool {
	l, shard, done := t.source, t.source.box.shard, make(chan struct{})
	shard.inbox.post(event{kind: evFunc, call: func() {
		defer close(done)
		if m := l.box.machine; m != nil {
			l.admitted = t
			m.Admit(l.consumer, true)
			shard.mark(l.box)
			shard.dispatch()
			m.Admit(l.consumer, false)
		}
	}})
	select {
	case <-done:
		return t.entry != nil
	case <-shard.master.ctx.Done():
		return false
	}
}

// exempt ends the trials of a consumer.
func (h *trialHost) exempt(l *source) {
	h.master.trials.mu.Lock()
	if c := l.sub.conn; !c.Ended.Load() {
		put(&h.busy, c.connection, true)
	}
	h.master.trials.mu.Unlock()
	l.box.shard.inbox.post(event{kind: evFunc, box: l.box, call: func() {
		if l.box.machine != nil {
			l.box.machine.Exempt(l.consumer)
		}
	}})
}

// awaitSettled reports whether the connection settles all deliveries that match within the limit.
func (c *localConn) awaitSettled(limit time.Duration, matches func(*delivery) bool) bool {
	timeout := time.After(limit)
	for c.holds(matches) {
		select {
		case <-c.search.settled:
		case <-timeout:
			return false
		case <-c.master.ctx.Done():
			return false
		}
	}
	return true
}

func (c *localConn) holds(matches func(*delivery) bool) bool {
	for d := range c.inProcess {
		if matches(d) {
			return true
		}
	}
	return false
}

func (c *localConn) resumeAfterTrial() {
	c.search.onTrial.Store(false)
	for _, s := range c.subscriptions() {
		for _, l := range s.currentSources() {
			l.wake()
		}
	}
}
