package master

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/handover"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// detachedCheck is the time between two checks of the limits of the detached clients.
const detachedCheck = 100 * time.Millisecond

// detached holds the temporary destinations and the non-durable topic subscriptions of clients that
// are expected to reconnect. These objects keep receiving messages. The registry's lock guards
// them.
//
// They come from a planned disconnect or from a handover. The client, or its edge, takes them over by creating them again.
type detached struct {
	master  *master
	clients map[string]*detachedClient       // by connection id; see also unknownOwner
	deleted map[message.Destination]struct{} // see noteDeletedLocked
	added   chan struct{}                    // holds a token after a client was added
}

// A detachedClient owns the objects of one connection while its client is away.
type detachedClient struct {
	conn  *localConn // an internal connection with the id and the user of the closed connection
	until time.Time
	temps map[message.Destination]struct{}
	subs  map[string]*subscription // by Subscription.ID; they have no credit

	parked map[message.Destination]*mailbox // not in the registry; see parkMirror
}

func (ds *detached) init(ms *master) {
	ds.master, ds.clients, ds.added = ms, map[string]*detachedClient{}, make(chan struct{}, 1)
}

// holder returns the detached client for which the connection c stands, or nil.
func (ds *detached) holder(c *localConn) *detachedClient {
	if d := ds.clients[c.Info().ID]; d != nil && d.conn == c {
		return d
	}
	return nil
}

// of returns the detached client whose objects c may take over, or nil.
func (ds *detached) of(c *localConn) *detachedClient {
	if d := ds.clients[c.Info().ID]; d != nil && d.conn.Info().User == c.Info().User && c.auth().mayReplace(d.conn.auth()) {
		return d
	}
	return nil
}

// clientLocked returns the detached client with a connection id, and restarts its grace
// period. It returns nil if another user has that id.
func (ds *detached) clientLocked(id, user string, p *broker.Principal) *detachedClient {
	c := ds.master.internalConn("")
	c.Info().ID, c.Info().User = id, user
	c.Principal.Store(p)
	d := ds.of(c)
	switch {
	case d != nil || ds.clients[id] != nil:
		c.Cancel()
	default:
		d = &detachedClient{conn: c, temps: map[message.Destination]struct{}{}, subs: map[string]*subscription{}, parked: map[message.Destination]*mailbox{}}
		ds.clients[id] = d
		select {
		case ds.added <- struct{}{}:
		default:
		}
	}
	if d != nil {
		d.until = time.Now().Add(ds.master.cfg.Limits.Reconnect)
	}
	return d
}

// successorLocked is clientLocked for a connection that is closing.
func (ds *detached) successorLocked(c *localConn) *detachedClient {
	return ds.clientLocked(c.Info().ID, c.Info().User, c.Principal.Load())
}

// newSubscription returns a subscription for the client, which has no topics yet. complete means that none of the
// messages that it continues was discarded.
func (d *detachedClient) newSubscription(spec broker.Spec, sel *selector.Selector, complete bool) *subscription {
	return &subscription{conn: d.conn, spec: spec, selector: sel, carriedOver: complete, serial: lastSubSerial.Add(1)}
}

// expectReconnect records that the connection is about to be closed for a planned reason; see Conn.PrepareDisconnect.
func (c *localConn) expectReconnect() {
	c.expected.Store(true)
}

// returns reports whether the client takes over its detached objects after its connection has closed.
func (c *localConn) returns() bool { return c.Info().Resumes && c.resumable() }

// resumable reports whether the objects of an open connection can be taken over at the next master,
// by its client or by its edge.
func (c *localConn) resumable() bool { return (c.Info().Resumes || c.relayed()) && c.Info().Via == "" }

// sameClient reports whether o, which may be nil, has the connection id of c. A client keeps that id
// when it reconnects, and so does the connection that holds its detached objects.
func (c *localConn) sameClient(o *localConn) bool { return o != nil && c.localID() == o.localID() }

// resumable reports whether a client can take over the subscription's pending topic messages.
// Advisory subscriptions start again, with the advisories of the existing objects.
func (s *subscription) resumable() bool {
	if s.spec.Via != "" || s.readsAdvisories() {
		return false
	}
	keepsID := s.spec.ID != "" || s.conn.relayed() // an edge repeats a generated id
	return keepsID && s.conn.resumable()
}

// detaches reports whether a planned disconnect keeps a non-durable topic subscription for its client.
func (s *subscription) detaches() bool { return s.conn.returns() && s.resumable() }

func (s *subscription) readsAdvisories() bool { return broker.IsAdvisory(s.spec.Destination) }

// topicMailbox returns the mailbox of a non-durable topic subscription, or nil.
func (s *subscription) topicMailbox() *mailbox {
	reg := &s.conn.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if s.live == nil {
		return nil
	}
	return s.box
}

// endWithConn ends a subscription whose connection is closing.
func (s *subscription) endWithConn() {
	c := s.conn
	defer s.end(queue.Seen)
	if !c.expected.Load() {
		return
	}
	s.noteUnacknowledged()
	if box := s.topicMailbox(); box != nil {
		detached := s.detach()
		if !detached && c.master.handover.begun.Load() && !s.readsAdvisories() {
			box.shard.inbox.post(event{kind: evFunc, call: func() { box.shard.forget(box, ledger.NotHandedOver) }})
		}
	}
}

// detach moves the topics and the mailbox of a subscription to a detached subscription. It reports
// whether it did.
func (s *subscription) detach() bool {
	if !s.detaches() {
		return false
	}
	ms := s.conn.master
	ms.registry.mu.Lock()
	defer ms.registry.mu.Unlock()
	d := ms.detached.successorLocked(s.conn)
	if d == nil || d.subs[s.ID()] != nil {
		return false
	}
	standIn := d.newSubscription(handover.CarriedSpec(s.ID(), &s.spec), s.selector, true)
	if s.pool != nil {
		standIn.pool = queue.NewPool(0, nil, creditGranted)
	}
	if !standIn.inheritLocked(s, true) {
		return false
	}
	d.subs[s.ID()] = standIn
	return true
}

// takeOverDetached continues the detached subscription with the same id, if there is one with the
// same destination and selector, and if the user may still read all of its topics.
func (s *subscription) takeOverDetached() {
	c, ms := s.conn, s.conn.master
	if s.spec.ID == "" {
		return
	}
	ms.registry.mu.Lock()
	defer ms.registry.mu.Unlock()
	old := c.detachedLocked(&s.spec)
	if old == nil {
		return
	}
	delete(ms.detached.of(c).subs, s.spec.ID)
	s.inherited = s.inheritLocked(old, false)
	s.carriedOver = s.inherited && old.carriedOver
}

// detachedLocked returns the subscription that takeOverDetached would continue, or nil. The registry's lock is held.
func (c *localConn) detachedLocked(spec *broker.Spec) *subscription {
	d := c.master.detached.of(c)
	if d == nil {
		return nil
	}
	old := d.subs[spec.ID]
	if old == nil || !selectsAlike(&old.spec, spec) || !c.auth().mayReadTopicsOf(old) {
		return nil
	}
	return old
}

// selectsAlike reports whether two subscriptions of one client receive the same messages.
func selectsAlike(a, b *broker.Spec) bool {
	return a.Destination == b.Destination && a.Selector == b.Selector && a.NoLocal == b.NoLocal
}

// continuesDetached reports whether a new consumer replaces a detached one. No limit refuses it, because its backlog would be lost.
func (c *localConn) continuesDetached(spec *broker.Spec) bool {
	c.master.registry.mu.RLock()
	defer c.master.registry.mu.RUnlock()
	return !spec.IsDurable() && !spec.Browser && c.detachedLocked(spec) != nil
}

// inheritLocked moves the mailbox and the topics of a non-durable topic subscription to s. No
// published message is missed or duplicated. A paused mailbox does not apply its pending message
// limit. inheritLocked reports false if old has ended. The registry's lock is held.
func (s *subscription) inheritLocked(old *subscription, paused bool) bool {
	from, box := old.live, old.box
	old.Mu.Lock()
	i := slices.Index(old.sources, from)
	if i >= 0 {
		old.sources = slices.Delete(slices.Clone(old.sources), i, i+1)
	}
	old.Mu.Unlock()
	if i < 0 {
		return false
	}
	// The old source is not marked as closed, because a publisher may have read the old list of
	// subscribers. Its messages reach the same mailbox.
	box.sources.Store(new([]*source))
	box.stats.consumers.Add(-1)
	s.box, s.live = box, s.newSource(box)
	s.attach(s.live)
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		m := box.open()
		m.Leave(from.consumer, queue.Seen)
		m.Pause(paused)
		box.expectCredit()
		m.SetLimits(box.limits())
	}})
	for _, t := range old.topics {
		t.replaceSubscriber(from, s.live)
	}
	s.setTopics(old.topics)
	old.setTopics(nil)
	watchers := &s.conn.master.registry.watchers
	watchers.remove(old)
	watchers.remove(s)
	s.pattern = slices.DeleteFunc(slices.Clone(old.pattern), func(d message.Destination) bool { return !d.Kind.IsTopic() })
	watchers.add(s)
	old.live = nil
	return true
}

// replaceSubscriber replaces a source in one step. The registry's lock is held.
func (t *topic) replaceSubscriber(old, next *source) {
	set := t.subscribers.Load()
	if set == nil {
		return
	}
	changed := subscriberSet{n: set.n, closed: set.closed, unfiltered: set.unfiltered}
	changed.parts = slices.Clone(set.parts)
	for i := range changed.parts {
		p := &changed.parts[i]
		if at := slices.Index(p.sources, old); at >= 0 {
			p.sources = slices.Clone(p.sources)
			p.sources[at] = next
		}
	}
	t.subscribers.Store(&changed)
}

// mailboxes returns the mailboxes of the detached subscriptions, and the parked queues.
func (ds *detached) mailboxes() (all []*mailbox) {
	ds.master.registry.mu.RLock()
	defer ds.master.registry.mu.RUnlock()
	for _, d := range ds.clients {
		for _, s := range d.subs {
			all = append(all, s.box)
		}
		all = slices.AppendSeq(all, maps.Values(d.parked))
	}
	return all
}

// refresh applies a change of the access configuration to the detached clients. Like a connection, a client
// loses its objects if it may no longer read a topic that it receives.
func (ds *detached) refresh() {
	ds.master.registry.mu.Lock()
	for _, d := range ds.clients {
		d.conn.Principal.Store(ds.master.deferred.principalFor(d.conn.UserRecord()))
		for _, s := range d.subs {
			if !d.conn.auth().mayReadTopicsOf(s) {
				d.until = time.Time{}
			}
		}
	}
	ds.master.registry.mu.Unlock()
	ds.expire(time.Now())
}

// run deletes the detached objects that exceed their limits. It is idle while there are
// none.
func (ds *detached) run() {
	for {
		select {
		case <-ds.added:
		case <-ds.master.ctx.Done():
			return
		}
		for ds.expire(time.Now()) {
			if timing.Sleep(ds.master.ctx, detachedCheck) != nil {
				return
			}
		}
	}
}

// expire deletes the objects of the clients that endedLocked returns, and reports whether detached clients remain.
func (ds *detached) expire(now time.Time) (more bool) {
	reg, overrun := &ds.master.registry, ds.master.usage.spillOverrun() != nil
	reg.mu.Lock()
	ended := ds.endedLocked(now, overrun)
	temps := map[message.Destination]any{}
	for _, d := range ended {
		delete(ds.clients, d.conn.Info().ID)
		for dest := range d.temps {
			if box, ok := reg.temps[dest].(*mailbox); ok && d.conn.Info().ID == unknownOwner { // it may have been a mirror
				d.parked[dest] = box
				ds.master.observe(Event{Kind: DestinationRemoved, Destination: dest})
			} else {
				temps[dest] = reg.temps[dest]
			}
			delete(reg.temps, dest)
		}
	}
	more = len(ds.clients) > 0
	reg.mu.Unlock()
	for _, d := range ended {
		for _, s := range d.subs {
			s.box.shard.inbox.post(event{kind: evFunc, call: func() { s.box.shard.forget(s.box, ledger.NotResumed) }})
			s.end(queue.Seen)
		}
		for _, box := range d.parked {
			ds.master.temps.endUnclaimed(box)
		}
		d.conn.Cancel()
	}
	for dest, temp := range temps {
		ds.master.temps.release(dest, temp, ledger.NotResumed)
	}
	return more
}

// endedLocked returns the clients whose grace period has ended, or that have no objects left. Until then, flow control
// bounds their backlog. If the spill overruns nevertheless (see abortAtOverrun), the result also has the clients with the
// largest backlogs, down to twice Limits.Handover, unless a handover has begun.
func (ds *detached) endedLocked(now time.Time, overrun bool) (ended []*detachedClient) {
	ms := ds.master
	if ms.handover.sealed.Load() {
		return nil // the objects are being exported
	}
	var total int64
	sizes := map[*detachedClient]int64{}
	for _, d := range ds.clients {
		if d.inGrace(now) && len(d.temps)+len(d.subs)+len(d.parked) > 0 {
			sizes[d] = d.bytesLocked()
			total += sizes[d]
		} else {
			ended = append(ended, d)
		}
	}
	if !overrun || ms.handover.begun.Load() {
		return ended
	}
	limit := 2*max(ms.cfg.Limits.Handover, ms.share(limits.HandoverMemory)) + ms.handover.imported.Load()
	for _, d := range slices.SortedFunc(maps.Keys(sizes), func(a, b *detachedClient) int { return cmp.Compare(sizes[b], sizes[a]) }) {
		if total > limit {
			ended, total = append(ended, d), total-sizes[d]
		}
	}
	return ended
}

// inGrace reports whether the client may still return. The period does not begin before the gate has opened.
func (d *detachedClient) inGrace(now time.Time) bool {
	ms := d.conn.master
	period := ms.cfg.Limits.Reconnect
	if d.conn.Info().ID == unknownOwner {
		period = ms.cfg.TempGrace
	}
	return now.Before(d.until) || !d.until.IsZero() && ms.edgeGate.openFor(now) < period
}

// bytesLocked returns the size of the client's pending messages, in memory and in the spill.
func (d *detachedClient) bytesLocked() (n int64) {
	add := func(box *mailbox) { n += box.stats.memory.Load() + box.stats.spilled.Load() }
	for _, s := range d.subs {
		add(s.box)
	}
	for _, box := range d.parked {
		add(box)
	}
	for dest := range d.temps {
		if box, ok := d.conn.master.registry.temps[dest].(*mailbox); ok {
			add(box)
		}
	}
	return n
}
