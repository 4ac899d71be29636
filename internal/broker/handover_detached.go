package broker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// detachedCheck is the time between two checks of the limits of the detached clients.
const detachedCheck = 100 * time.Millisecond

// detached holds the temporary destinations and the non-durable topic subscriptions of clients that
// are expected to reconnect. These objects keep receiving messages. The registry's lock guards
// them.
type detached struct {
	clients map[string]*detachedClient       // by connection id; see also unknownOwner
	deleted map[message.Destination]struct{} // see noteDeletedLocked
	added   chan struct{}                    // holds a token after a client was added
}

// A detachedClient owns the objects of one connection while its client is away.
type detachedClient struct {
	conn  *localConn // an internal connection with the id and the user of the closed connection
	until time.Time
	temps map[message.Destination]struct{}
	subs  map[string]*Subscription // by Subscription.ID; they have no credit

	parked map[message.Destination]*mailbox // not in the registry; see parkMirror
}

func (ds *detached) init() {
	ds.clients, ds.added = map[string]*detachedClient{}, make(chan struct{}, 1)
}

// holder returns the detached client for which the connection c stands, or nil.
func (ds *detached) holder(c *localConn) *detachedClient {
	if d := ds.clients[c.info.ID]; d != nil && d.conn == c {
		return d
	}
	return nil
}

// of returns the detached client whose objects c may take over, or nil.
func (ds *detached) of(c *localConn) *detachedClient {
	if d := ds.clients[c.info.ID]; d != nil && d.conn.info.User == c.info.User && c.mayReplace(d.conn) {
		return d
	}
	return nil
}

// detachedClientLocked returns the detached client with a connection id, and restarts its grace
// period. It returns nil if another user has that id.
func (r *master) detachedClientLocked(id, user string, p *principal) *detachedClient {
	c := r.internalConn("")
	c.info.ID, c.info.User = id, user
	c.principal.Store(p)
	d := r.detached.of(c)
	switch {
	case d != nil || r.detached.clients[id] != nil:
		c.cancel()
	default:
		d = &detachedClient{conn: c, temps: map[message.Destination]struct{}{}, subs: map[string]*Subscription{}, parked: map[message.Destination]*mailbox{}}
		r.detached.clients[id] = d
		select {
		case r.detached.added <- struct{}{}:
		default:
		}
	}
	if d != nil {
		d.until = time.Now().Add(r.cfg.Limits.Reconnect)
	}
	return d
}

func (c *localConn) ExpectReconnect() {
	c.expected.Store(true)
}

// returns reports whether the client takes over its detached objects after its connection has closed.
func (c *localConn) returns() bool { return c.info.Resumes && c.resumable() }

// resumable reports whether the objects of an open connection can be taken over at the next master,
// by its client or by its edge.
func (c *localConn) resumable() bool { return (c.info.Resumes || c.relayed()) && c.info.Via == "" }

// sameClient reports whether o, which may be nil, has the connection id of c. A client keeps that id
// when it reconnects, and so does the connection that holds its detached objects.
func (c *localConn) sameClient(o *localConn) bool { return o != nil && c.localID() == o.localID() }

// resumable reports whether a client can take over the subscription's pending topic messages.
// Advisory subscriptions start again, with the advisories of the existing objects.
func (s *Subscription) resumable() bool {
	return s.conn.resumable() && (s.spec.ID != "" || s.conn.relayed()) && s.spec.Via == "" && !s.readsAdvisories()
}

func (s *Subscription) readsAdvisories() bool { return isAdvisory(s.spec.Destination) }

// topicMailbox returns the mailbox of a non-durable topic subscription, or nil.
func (s *Subscription) topicMailbox() *mailbox {
	reg := &s.conn.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if s.live == nil {
		return nil
	}
	return s.box
}

// detachedSpec returns the part of the Spec that applies while the subscription is detached.
func (s *Subscription) detachedSpec() Spec {
	return Spec{ID: s.ID(), Destination: s.spec.Destination, Selector: s.spec.Selector, NoLocal: s.spec.NoLocal, MaxWaiting: s.spec.MaxWaiting}
}

// endWithConn ends a subscription whose connection is closing.
func (s *Subscription) endWithConn() {
	c := s.conn
	if !c.expected.Load() {
		s.end(queue.Lost)
		return
	}
	s.noteUnacknowledged()
	if box := s.topicMailbox(); box != nil && !s.detach() && c.r.handover.begun.Load() && !s.readsAdvisories() {
		box.shard.inbox.post(event{kind: evFunc, call: func() { box.shard.forget(box, ReasonNotHandedOver) }})
	}
	s.end(queue.Seen)
}

// detach moves the topics and the mailbox of a subscription to a detached subscription. It reports
// whether it did.
func (s *Subscription) detach() bool {
	if !s.conn.returns() || !s.resumable() {
		return false
	}
	c, r := s.conn, s.conn.r
	r.registry.mu.Lock()
	defer r.registry.mu.Unlock()
	d := r.detachedClientLocked(c.info.ID, c.info.User, c.principal.Load())
	if d == nil || d.subs[s.ID()] != nil {
		return false
	}
	standIn := newLocalSub(&Subscription{conn: d.conn, spec: s.detachedSpec(), selector: s.selector, carriedOver: true})
	if s.pool != nil {
		standIn.pool = queue.NewPool(0, nil, creditGranted)
	}
	if !standIn.inheritLocked(s, true) {
		return false
	}
	d.subs[s.ID()] = standIn
	return true
}

// restoreSubscription creates a detached subscription for one that the previous master had, and
// returns its mailbox. complete means that none of its messages was discarded.
func (d *detachedClient) restoreSubscription(spec Spec, complete bool) (*mailbox, error) {
	const op = "subscribe"
	sel, err := parseSelector(op, spec.Selector)
	if err != nil {
		return nil, err
	}
	all, err := spec.Destination.Split()
	if all = slices.DeleteFunc(all, func(d message.Destination) bool { return !d.Kind.IsTopic() }); err != nil || len(all) == 0 {
		return nil, errorf(KindInvalidDestination, op, "%s names no topic", spec.Destination)
	}
	if err := d.conn.maySubscribe(all, false, nil); err != nil { // virtual topics affect only the names of queues
		return nil, err
	}
	reg := &d.conn.r.registry
	reg.mu.RLock()
	taken := d.subs[spec.ID] != nil
	reg.mu.RUnlock()
	if taken { // the client has reused the id, and a handover lists its open subscription first
		return nil, errorf(KindInUse, op, "another subscription has the id %s", clip(spec.ID))
	}
	spec.Pull, spec.Resumed = true, true
	s := newLocalSub(&Subscription{conn: d.conn, spec: spec, selector: sel, carriedOver: complete})
	if err := s.open(all); err != nil {
		s.end(queue.Seen)
		return nil, err
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	box := s.box
	box.shard.inbox.post(event{kind: evFunc, call: func() { box.open().Pause(true) }})
	d.subs[spec.ID] = s
	return box, nil
}

// takeOverDetached continues the detached subscription with the same id, if there is one with the
// same destination and selector, and if the user may still read all of its topics.
func (s *Subscription) takeOverDetached() {
	c, r := s.conn, s.conn.r
	if s.spec.ID == "" {
		return
	}
	r.registry.mu.Lock()
	defer r.registry.mu.Unlock()
	old := c.detachedLocked(&s.spec)
	if old == nil {
		return
	}
	delete(r.detached.of(c).subs, s.spec.ID)
	s.inherited = s.inheritLocked(old, false)
	s.carriedOver = s.inherited && old.carriedOver
}

// detachedLocked returns the subscription that takeOverDetached would continue, or nil. The registry's lock is held.
func (c *localConn) detachedLocked(spec *Spec) *Subscription {
	d := c.r.detached.of(c)
	if d == nil {
		return nil
	}
	old := d.subs[spec.ID]
	if old == nil || old.spec.Destination != spec.Destination || old.spec.Selector != spec.Selector || old.spec.NoLocal != spec.NoLocal || !c.mayReadTopicsOf(old) {
		return nil
	}
	return old
}

// continuesDetached reports whether a new consumer replaces a detached one. No limit refuses it, because its backlog would be lost.
func (c *localConn) continuesDetached(spec *Spec) bool {
	c.r.registry.mu.RLock()
	defer c.r.registry.mu.RUnlock()
	return !spec.durable() && !spec.Browser && c.detachedLocked(spec) != nil
}

// inheritLocked moves the mailbox and the topics of a non-durable topic subscription to s. No
// published message is missed or duplicated. A paused mailbox does not apply its pending message
// limit. inheritLocked reports false if old has ended. The registry's lock is held.
func (s *Subscription) inheritLocked(old *Subscription, paused bool) bool {
	from, box := old.live, old.box
	old.mu.Lock()
	i := slices.Index(old.sources, from)
	if i >= 0 {
		old.sources = slices.Delete(slices.Clone(old.sources), i, i+1)
	}
	old.mu.Unlock()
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
	watchers := s.conn.r.registry.watchers
	watchers.remove(old)
	s.pattern = slices.DeleteFunc(slices.Clone(old.pattern), func(d message.Destination) bool { return !d.Kind.IsTopic() })
	if len(s.pattern) > 0 {
		watchers.add(s)
	}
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

// detachedMailboxes returns the mailboxes of the detached subscriptions, and the parked queues.
func (r *master) detachedMailboxes() (all []*mailbox) {
	r.registry.mu.RLock()
	defer r.registry.mu.RUnlock()
	for _, d := range r.detached.clients {
		for _, s := range d.subs {
			all = append(all, s.box)
		}
		all = slices.AppendSeq(all, maps.Values(d.parked))
	}
	return all
}

// refreshDetached applies a change of the access configuration to the detached clients. Like a connection, a client
// loses its objects if it may no longer read a topic that it receives.
func (r *master) refreshDetached() {
	r.registry.mu.Lock()
	for _, d := range r.detached.clients {
		d.conn.principal.Store(r.principalFor(d.conn.userRecord()))
		for _, s := range d.subs {
			if !d.conn.mayReadTopicsOf(s) {
				d.until = time.Time{}
			}
		}
	}
	r.registry.mu.Unlock()
	r.expireDetached(time.Now())
}

// mayReadTopicsOf reports whether the user may read all topics that s has joined. The registry's lock is held.
func (c *localConn) mayReadTopicsOf(s *Subscription) bool {
	return !slices.ContainsFunc(s.topics, func(t *topic) bool { return c.mayRead(t.dest, false) != nil })
}

// detachedLoop deletes the detached objects that exceed their limits. It is idle while there are
// none.
func (r *master) detachedLoop() {
	for {
		select {
		case <-r.detached.added:
		case <-r.ctx.Done():
			return
		}
		for r.expireDetached(time.Now()) {
			if timing.Sleep(r.ctx, detachedCheck) != nil {
				return
			}
		}
	}
}

// expireDetached deletes the objects of the clients whose grace period has ended, and reports whether detached clients
// remain. Until then, flow control bounds their backlog. If the spill overruns nevertheless (see abortAtOverrun), it also
// deletes the largest backlogs down to twice Limits.Handover, unless a handover has begun.
func (r *master) expireDetached(now time.Time) (more bool) {
	reg, overrun := &r.registry, r.usage.spillOverrun() != nil
	reg.mu.Lock()
	var ended []*detachedClient
	var total int64
	sizes := map[*detachedClient]int64{}
	for _, d := range r.detached.clients {
		if r.handover.sealed.Load() {
			break // the objects are being exported
		}
		period := r.cfg.Limits.Reconnect
		if d.conn.info.ID == unknownOwner {
			period = r.cfg.TempGrace
		}
		if (now.Before(d.until) || !d.until.IsZero() && r.edgeGate.openFor(now) < period) && len(d.temps)+len(d.subs)+len(d.parked) > 0 {
			sizes[d] = d.bytesLocked()
			total += sizes[d]
		} else {
			ended = append(ended, d)
		}
	}
	if limit := 2*max(r.cfg.Limits.Handover, r.share(limits.HandoverMemory)) + r.handover.imported.Load(); overrun && total > limit && !r.handover.begun.Load() {
		for _, d := range slices.SortedFunc(maps.Keys(sizes), func(a, b *detachedClient) int { return cmp.Compare(sizes[b], sizes[a]) }) {
			if total > limit {
				ended, total = append(ended, d), total-sizes[d]
			}
		}
	}
	temps := map[message.Destination]any{}
	for _, d := range ended {
		delete(r.detached.clients, d.conn.info.ID)
		for dest := range d.temps {
			temps[dest] = reg.temps[dest]
			delete(reg.temps, dest)
		}
	}
	more = len(r.detached.clients) > 0
	reg.mu.Unlock()
	for _, d := range ended {
		for _, s := range d.subs {
			s.box.shard.inbox.post(event{kind: evFunc, call: func() { s.box.shard.forget(s.box, ReasonNotResumed) }})
			s.end(queue.Seen)
		}
		for _, box := range d.parked {
			reg.resources.release(&box.charge)
			box.end(ReasonNotResumed)
		}
		d.conn.cancel()
	}
	for dest, temp := range temps {
		r.releaseTemp(dest, temp, ReasonNotResumed)
	}
	return more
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
		if box, ok := d.conn.r.registry.temps[dest].(*mailbox); ok {
			add(box)
		}
	}
	return n
}
