package master

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/handover"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// detached holds the temporary destinations and the non-durable topic subscriptions of clients and
// bridges that may reconnect. These objects keep receiving messages. The registry's lock guards
// them.
//
// They come from a connection that has ended without a sign-off, or from a handover. The client, or its edge, takes them
// over by creating them again.
type detached struct {
	lostMemory *sharedAccount // the objects of the lost clients at the last check
	lostBytes  int64          // its bytes; only expire uses it

	master  *master
	clients map[detachedKey]*detachedClient
	deleted map[message.Destination]struct{} // see noteDeletedLocked
	added   chan struct{}                    // holds a token after a client was added
}

// A detachedKey is what the next connection of a client has in common with the closed one. That is the connection id,
// except for a bridge, which has a new one each time.
type detachedKey struct {
	id     string // see also unknownOwner
	bridge clientKey
}

func (c *localConn) detachedKey() detachedKey {
	if c.Info().Via != "" && c.Info().ClientID != "" {
		return detachedKey{bridge: c.clientKey()}
	}
	return detachedKey{id: c.Info().ID}
}

// detachedID is what a subscription has in common with the one that continues it. A bridge numbers its subscriptions
// from the start on each connection. id is the ID of the subscription.
func (c *localConn) detachedID(id string, spec *broker.Spec) string {
	if c.Info().Via != "" {
		return spec.Destination.String() + "\x00" + spec.Selector + "\x00" + spec.Queues
	}
	return id
}

// A detachedClient owns the objects of one connection while its client is away.
type detachedClient struct {
	key   detachedKey
	conn  *localConn // an internal connection with the id and the user of the closed connection
	since time.Time  // when the client has left
	until time.Time
	temps map[message.Destination]struct{}
	subs  map[string]*subscription // the stand-ins, by detachedID; they have no credit

	parked map[message.Destination]*mailbox // not in the registry; see parkMirror

	// lost means that the client may have crashed, so nothing else may wait for its objects or be refused because of them.
	// Only the broker's own, planned disconnect promises a client its backlog.
	lost      bool
	leftBytes int64 // size of the messages that the client has left behind
}

func (ds *detached) init(ms *master) {
	ds.master, ds.clients, ds.added = ms, map[detachedKey]*detachedClient{}, make(chan struct{}, 1)
	ds.lostMemory = ms.memory.open(budget.Objects, optionalPart)
}

// of returns the detached client whose objects c may take over, or nil.
func (ds *detached) of(c *localConn) *detachedClient {
	if d := ds.clients[c.detachedKey()]; d != nil && d.belongsTo(c) {
		return d
	}
	return nil
}

func (d *detachedClient) belongsTo(c *localConn) bool {
	return d.conn.Info().User == c.Info().User && c.auth().mayReplace(d.conn.auth())
}

// clientLocked returns the detached client with a key, and restarts its grace period. It returns nil if another user has
// that key. Only the ID, the User and the Via of info count.
func (ds *detached) clientLocked(key detachedKey, info *broker.ConnInfo, p *broker.Principal) *detachedClient {
	c := ds.master.internalConn("")
	c.Info().ID, c.Info().User, c.Info().Via = info.ID, info.User, info.Via
	c.Principal.Store(p)
	d := ds.clients[key]
	if d != nil {
		if c.Cancel(); !d.belongsTo(c) {
			return nil
		}
	} else {
		d = &detachedClient{key: key, conn: c, temps: map[message.Destination]struct{}{}, subs: map[string]*subscription{}, parked: map[message.Destination]*mailbox{}}
		c.standsFor, ds.clients[key] = d, d
		select {
		case ds.added <- struct{}{}:
		default:
		}
	}
	d.since = time.Now()
	d.until = d.since.Add(ds.master.cfg.Limits.Reconnect)
	return d
}

// successorLocked is clientLocked for a connection that is closing. A bridge gets no promise, because no handover has its objects.
func (ds *detached) successorLocked(c *localConn) *detachedClient {
	d := ds.clientLocked(c.detachedKey(), c.Info(), c.Principal.Load())
	switch {
	case d == nil:
	case c.expected.Load() && c.Info().Via == "":
		d.lost = false
	case d.isEmpty(): // otherwise an earlier promise stands
		d.lost, d.leftBytes = true, 0
	}
	return d
}

func (d *detachedClient) isEmpty() bool { return len(d.temps)+len(d.subs)+len(d.parked) == 0 }

// signOff ends the grace period of the objects that a client has not taken over before its sign-off.
func (ds *detached) signOff(c *localConn) {
	ds.master.registry.mu.Lock()
	defer ds.master.registry.mu.Unlock()
	if d := ds.of(c); d != nil {
		d.until = time.Time{}
	}
}

// standsIn reports whether the connection holds the objects of a detached client.
func (c *localConn) standsIn() bool { return c.standsFor != nil }

// ofLostClientLocked reports whether the connection holds the objects of a client that may have crashed.
func (c *localConn) ofLostClientLocked() bool { return c.standsIn() && c.standsFor.lost }

// newSubscription returns a subscription for the client, which has no topics yet. complete means that none of the
// messages that it continues was discarded.
func (d *detachedClient) newSubscription(spec broker.Spec, sel *selector.Selector, complete bool) *subscription {
	return &subscription{conn: d.conn, spec: spec, selector: sel, carriedOver: complete, serial: lastSubSerial.Add(1)}
}

// expectReconnect records that the connection is about to be closed for a planned reason; see Conn.PrepareDisconnect.
func (c *localConn) expectReconnect() {
	c.expected.Store(true)
}

// returns reports whether the end of the connection detaches its objects, because its client or bridge may take them over.
func (c *localConn) returns() bool {
	switch {
	case c.SignedOff.Load(), c.aborted.Load():
		return false
	case c.Info().Via != "":
		return !c.master.handover.begun.Load()
	}
	return c.Info().Resumes
}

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

// detaches reports whether the end of its connection keeps a non-durable topic subscription.
func (s *subscription) detaches() bool {
	if s.conn.Info().Via == "" {
		return s.conn.returns() && s.resumable()
	}
	forwards := s.spec.Via != "" && !s.readsAdvisories() && !isPlaceholder(&s.spec)
	return s.conn.returns() && forwards
}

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
	s.noteUnacknowledged()
	box := s.topicMailbox()
	if box == nil || s.detach() {
		return
	}
	if c.endsForTransfer() && !s.readsAdvisories() {
		box.endAtTransfer()
	}
}

// endsForTransfer reports whether a handover is disconnecting the client.
func (c *localConn) endsForTransfer() bool {
	return c.expected.Load() && c.master.handover.begun.Load()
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
	if s.ofBridge() && slices.ContainsFunc(s.topics, func(t *topic) bool { return len(t.standby) > 0 }) {
		return false // a second connection to the same broker continues to forward
	}
	d, id := ms.detached.successorLocked(s.conn), s.conn.detachedID(s.ID(), &s.spec)
	if d == nil || d.subs[id] != nil {
		return false
	}
	spec := handover.CarriedSpec(s.ID(), &s.spec)
	spec.Via, spec.Queues = s.spec.Via, s.spec.Queues
	standIn := d.newSubscription(spec, s.selector, true)
	if s.pool != nil {
		standIn.pool = queue.NewPool(0, nil, creditGranted)
	}
	if !standIn.inheritLocked(s, true) {
		return false
	}
	d.subs[id], d.leftBytes = standIn, d.leftBytes+standIn.box.stats.volatileBytes.Load()
	standIn.adviseBridges(ConsumerAdded)
	return true
}

// adviseBridges announces the start or the end of a stand-in to bridges, so that they keep forwarding its topics. For
// applications, the consumer is gone. s may be nil.
func (s *subscription) adviseBridges(kind EventKind) {
	if s != nil {
		s.conn.master.advisor.enqueue(s.standInEvent(kind))
	}
}

func (s *subscription) standInEvent(kind EventKind) Event {
	return Event{Kind: kind, Destination: s.spec.Destination, Conn: s.conn, Consumer: s}
}

// standInSession is the session in the advertised ID of a stand-in. No client uses it.
const standInSession = ":-3:"

// advertisedID returns the ID of the subscription in advisories. A stand-in overlaps with its client's consumers, so it has its own.
func (s *subscription) advertisedID() string {
	if s.conn.standsIn() {
		return s.conn.ID() + standInSession + strconv.FormatUint(s.serial, 10)
	}
	return s.ID()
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
	if old == nil || slices.ContainsFunc(old.topics, func(t *topic) bool { return t.alreadyForwarded(s) }) {
		return
	}
	delete(ms.detached.of(c).subs, c.detachedID(s.spec.ID, &s.spec))
	s.replaces = old
	s.inherited = s.inheritLocked(old, false)
	s.carriedOver = s.inherited && old.carriedOver
}

// detachedLocked returns the subscription that takeOverDetached would continue, or nil. The registry's lock is held.
func (c *localConn) detachedLocked(spec *broker.Spec) *subscription {
	d := c.master.detached.of(c)
	if d == nil {
		return nil
	}
	old := d.subs[c.detachedID(spec.ID, spec)]
	if old == nil || !selectsAlike(&old.spec, spec) || !c.auth().mayReadTopicsOf(old) {
		return nil
	}
	return old
}

// selectsAlike reports whether two subscriptions of one client receive the same messages.
func selectsAlike(a, b *broker.Spec) bool {
	return a.Destination == b.Destination && a.Selector == b.Selector && a.NoLocal == b.NoLocal
}

// continuesDetached reports whether a new consumer replaces one that a planned disconnect has detached. No limit refuses
// it, because its backlog would be lost. A client cannot gain that exemption by dropping its connection.
func (c *localConn) continuesDetached(spec *broker.Spec) bool {
	c.master.registry.mu.RLock()
	defer c.master.registry.mu.RUnlock()
	old := c.detachedLocked(spec)
	fromPlannedDisconnect := old != nil && !old.conn.ofLostClientLocked()
	return fromPlannedDisconnect && !spec.IsDurable() && !spec.Browser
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
	t.standIns += next.standIn() - old.standIn()
	t.setSubscribers(&changed)
}

// standIns returns the detached subscriptions.
func (ds *detached) standIns() (all []*subscription) {
	ds.master.registry.mu.RLock()
	defer ds.master.registry.mu.RUnlock()
	for _, d := range ds.clients {
		all = slices.AppendSeq(all, maps.Values(d.subs))
	}
	return all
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
