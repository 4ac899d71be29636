package broker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// A Spec describes a subscription.
type Spec struct {
	// Destination is a queue, a topic, a comma-separated list or a wildcard pattern. An element of
	// a list may have its own prefix, as in "A,topic://B". A pattern also matches destinations that
	// are created later.
	Destination message.Destination
	Prefetch    int    // limit on outstanding deliveries; 0 selects the destination's policy
	Pull        bool   // prefetch 0: deliver only on Pull or Flow, until SetPrefetch is called
	DurableName string // name of a durable topic subscription; requires a client id
	Durable     bool   // the subscription is durable even if DurableName is empty
	Group       string // with DurableName, makes a shared subscription that is stored under this client id; see SharedBy
	Selector    string // message selector [JMS 1.1 §3.8.1]
	Replay      string // queues: selector for another broker's consumer while the policy's Replay is in effect; empty: Selector
	Browser     bool   // browse a queue without consuming
	NoLocal     bool   // topics: exclude messages from this connection or, if durable, from this client id
	Redelivers  bool   // after a rollback the client keeps its deliveries and redelivers them itself; otherwise they are requeued
	Exclusive   bool   // queues: the first exclusive consumer receives all messages; with Group: fail if there are other consumers
	Priority    int    // queues: consumers with a higher priority are served first
	Retroactive bool   // topics: also receive the retained message, and the earlier messages that the topic's policy has kept
	Backfill    bool   // a new durable subscription starts with the backlogs of the other durable subscriptions of its topics
	Ordered     bool   // the connection's subscriptions with this flag together receive each publisher's messages in order; not for selectors or several mailboxes
	MaxWaiting  int    // topics: lowers the policy's pending message limit for this subscriber; 0: use the policy's
	ID          string // consumer id, unique in the cluster; generated if empty
	Via         string // the brokers between the consumer and this broker, such as "[east, west]"; included in advisories
	Remotes     string // the consumers on other brokers for which a bridge subscribes, in the protocol's own format; included in advisories
	Queues      string // restricts the queues that wildcards add, as in "+orders.>,-orders.secret"; empty: all. For topics, those that a bridge forwards
	Resumed     bool   // the subscription is part of a resumed persistent session, so the default, broker and user limits do not refuse it
	Value       any    // the caller's data; available through Delivery.Sub, even before Subscribe returns

	// Guest means that the durable subscription may belong to an application. The consumer accepts the stored selector
	// if that only lacks the conversion prefix, and never replaces the subscription.
	Guest bool `cbor:",omitempty"`

	// ValueBytes is the length of the client's texts that Value keeps. They count toward the memory for objects.
	ValueBytes int `cbor:",omitempty"`
}

func (s *Spec) durable() bool { return s.Durable || s.DurableName != "" }

// resumesTopic reports whether the subscription resumes a non-durable one to a single topic.
func (s *Spec) resumesTopic() bool {
	return s.Resumed && !s.durable() && s.Destination.Kind == message.Topic && !s.Destination.Composite()
}

// adjacentBroker returns the name of the network broker that created the subscription, or "" for a
// local consumer.
func (s *Spec) adjacentBroker() string { return message.LastBroker(s.Via) }

// A Subscription is one consumer. Ack, Nack, Reject and Close may be called by
// one goroutine at a time.
type Subscription struct {
	impl                 subImpl
	conn                 *localConn // nil on an edge, where the subscription also has no sources
	number               uint64     // unique within the connection
	serial               uint64     // orders the subscriptions of all connections by age
	spec                 Spec
	charge               charge
	selector             *selector.Selector
	replay               *selector.Selector // compiled Spec.Replay; if nil, selector always applies
	pool                 *queue.Pool        // shared credit, if the subscription may have several sources
	room                 *queue.ByteBudget  // its share of the connection's write budget; nil if the connection has none
	turns                *turnList          // set with Spec.Ordered
	browser              *browser
	dispatched, dequeued atomic.Uint64
	lastAck              atomic.Int64  // milliseconds since 1970; 0 before the first acknowledgement
	opened               atomic.Uint64 // a value of lastSubSerial, once it has joined its topics
	replaysLater         bool          // see advisor.replayAfterResume
	advised              subjects      // subjects of the advisories that it may receive
	replayDone           chan struct{} // closed after the advisories of existing objects are dispatched; nil if Subscribe does not wait
	pulling              atomic.Bool   // a Pull is pending
	box                  *mailbox      // the pending messages of a non-durable topic subscription, or the queue of a browseQuery

	borrowed []*mailbox // see wildcardQueues; constant once the subscription has a source

	// awaitsTopic means that the topic was removed while the client was away, and that the user may not create it. The
	// subscription watches the name like a pattern, because a client does not subscribe again in a resumed session.
	awaitsTopic bool

	pinned      bool        // see pinNames
	inherited   bool        // it continues a detached subscription; see ExpectReconnect
	carriedOver bool        // and that backlog is complete
	deniedQueue atomic.Bool // createWildcardQueue has lacked a permission
	replayed    atomic.Bool // a persistent message was replayed to it

	// Guarded by the registry's lock.
	live     *source  // the source of a non-durable topic subscription
	topics   []*topic // the topics that it has joined
	pattern  []message.Destination
	named    []string                    // the topics that it has joined by name; see recovers
	buffered map[string]*message.Message // by topic; see leaveToBuffer

	replayedBy map[[16]byte]string // the first topic of each contentDigest; see replayBuffered

	announceMu sync.Mutex // orders the ConsumerAdded and ConsumerRemoved events
	announced  bool       // ConsumerAdded was emitted

	// deliverMu makes deliveries from several shards reach the Outlet in the order of their IDs. A
	// cumulative acknowledgement must cover only deliveries that the client has received.
	deliverMu sync.Mutex

	mu        sync.Mutex
	closed    bool
	window    int                   // the current prefetch
	pullCount uint64                // number of calls of Pull and Flow
	pullTimer *time.Timer           // timeout of the last request to several mailboxes; nil if none is running
	sources   []*source             // only appended to, or replaced
	boxes     map[*mailbox]struct{} // the mailboxes of sources
	pending   []*Delivery           // pending[head:] is sorted by ID and may include taken deliveries
	head      int
	taken     int
	staged    int // deliveries in pending that open transactions have acknowledged
	kept      int // deliveries in pending with the result Kept
	upTo      struct {
		tx *Tx
		id uint64
	} // the last cumulative acknowledgement in a transaction
	acks         uint64 // deliveries that were acknowledged or returned
	unackedBytes int64  // see countUnacked
}

// Spec returns the subscription's Spec, with the initial effective prefetch.
func (s *Subscription) Spec() Spec { return s.spec }

// Value returns Spec.Value.
func (s *Subscription) Value() any { return s.spec.Value }

func (c *localConn) Subscribe(spec Spec) (*Subscription, error) {
	const op = "subscribe"
	if err := c.usable(op); err != nil {
		return nil, err
	}
	requested, rules, opened := spec, c.r.rules(), c.opened.Load()
	spec.Destination = withOwnKind(spec.Destination)
	spec.Destination = withSingleTail(c.r.dotted(c.withStoredPrefixes(&spec)))
	spec.Selector = c.storedSelector(&spec)
	spec.Destination = c.storedSpelling(&spec)
	sel, err := parseSelector(op, spec.Selector)
	if err != nil {
		return nil, err
	}
	replay, err := parseSelector(op, spec.Replay)
	if err != nil {
		return nil, err
	}
	all, err := spec.Destination.Split()
	if err != nil {
		return nil, &Error{Kind: KindInvalidDestination, Op: op, Err: err}
	}
	by, virtual := c.principal.Load(), c.virtualTopics()
	if c.reopensList(&spec, all) {
		err = c.mayAll(access.Read, spec.Destination)
	} else {
		err = c.maySubscribe(all, spec.durable(), virtual)
	}
	awaitsTopic := err != nil && spec.resumesTopic() && c.mayReadUnder(virtual, spec.Destination, false) == nil
	if err != nil && !awaitsTopic {
		return nil, err
	}
	if spec.Remotes != "" && !c.mayDiscardAt(spec.Destination) { // the claim keeps other bridges from serving those consumers
		spec.Remotes = ""
	}
	if err := c.checkInternalConsumer(&spec, all); err != nil {
		return nil, err
	}
	if err := c.mayConsume(all, 0); err != nil && !c.continuesDetached(&spec) {
		return nil, err
	}
	if c.migrates() {
		if err := c.r.checkClientFinds("subscribe", spec.Destination); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(c.r.checkIntact(&spec), c.awaitEarlierSends()); err != nil {
		return nil, err
	}
	texts := spec.ValueBytes + len(requested.Destination.Name) + len(spec.Selector)
	taken, err := c.chargeConsumer(&spec, all, virtual, sel.Size()+replay.Size(), texts)
	if err != nil {
		return nil, err
	}
	s := newLocalSub(&Subscription{conn: c, number: c.lastSub.Add(1), spec: spec, charge: taken, selector: sel, replay: replay, awaitsTopic: awaitsTopic})
	if !s.pinNames(all, rules) { // the checks have used outdated rules
		c.r.registry.resources.release(&s.charge)
		return c.Subscribe(requested)
	}
	if c.room != nil {
		s.room = c.room.Part(maxSuspended, s.reopened)
		s.stopIfDeparting()
	}
	if spec.Ordered {
		s.beginTurns()
	}
	switch {
	case spec.Browser:
		if err = c.awaitAcks(); err == nil {
			err = s.openBrowser(all)
		}
	case spec.durable():
		err = s.openDurable(all)
	default:
		c.r.advisor.awaitQueued(c.ctx, s)
		err = s.openRecorded(all)
	}
	if err != nil {
		s.end(queue.Seen)
		return nil, err
	}
	if !c.r.advisor.off {
		s.advised = s.matchingSubjects()
	}
	if !own(c, &c.mu.subs, s) {
		s.end(queue.Seen)
		return nil, closedError(op)
	}
	if c.principal.Load() != by {
		if err := s.recheckAccess(); err != nil {
			s.Close(nil)
			return nil, err
		}
	}
	if c.opened.Load() != opened {
		s.reopened() // localConn.reopened may have missed the new subscription
	}
	s.announce()
	if s.replayDone != nil && !s.replaysLater {
		select {
		case <-s.replayDone:
		case <-c.ctx.Done():
		}
	}
	return s, nil
}

// announce emits ConsumerAdded, unless the subscription has been closed in the meantime.
func (s *Subscription) announce() {
	r, count := s.conn.r, s.consumerCount()
	s.announceMu.Lock()
	defer s.announceMu.Unlock()
	if s.isClosed() {
		return
	}
	s.announced = true
	r.advisor.countWatcher(s, 1)
	s.replayDone, s.replaysLater = r.advisor.newReplayDone(s), !r.edgeGate.open.Load() && !s.advised.replayedBesidesTemps()
	r.observe(Event{Kind: ConsumerAdded, Destination: s.spec.Destination, Conn: s.conn.public(), Consumer: s, Count: count})
}

func (s *Subscription) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// awaitAcks waits until the messages that the connection has acknowledged are removed from the
// store, so that a browser does not see them.
func (c *localConn) awaitAcks() error {
	lines := map[*localConn]bool{c: true}
	c.mu.Lock()
	for s := range c.mu.subs {
		lines[s.conn] = true
	}
	c.mu.Unlock()
	for line := range lines {
		if err := line.awaitRequests(); err != nil {
			return err
		}
	}
	return nil
}

// openBrowser starts a browser over the named queues and the existing queues that match a wildcard.
func (s *Subscription) openBrowser(all []message.Destination) error {
	const op = "subscribe"
	var boxes []*mailbox
	var matches []message.Destination
	for _, d := range all {
		if d.Kind.IsTopic() {
			return errorf(KindInvalidDestination, op, "%s: only a queue can be browsed", d)
		}
		if s.conn.virtualTopics().watches(d) {
			found := s.matching(d)
			slices.SortFunc(found, func(a, b *mailbox) int { return strings.Compare(a.name, b.name) })
			for _, box := range found {
				boxes, matches = append(boxes, box), append(matches, box.dest)
			}
			continue
		}
		box, err := s.queue(d)
		if err != nil {
			return err
		}
		boxes = append(boxes, box)
	}
	s.prefetch(s.conn.r.policy(all[0]).QueueBrowserPrefetch)
	if len(boxes) == 0 {
		s.push(&Delivery{Sub: s, End: true})
		return nil
	}
	s.browser = newBrowser(s, boxes, matches...)
	s.browser.post(s.browser.start)
	return nil
}

// queue returns the mailbox of a queue, unless it is a temporary queue of another connection.
func (s *Subscription) queue(d message.Destination) (*mailbox, error) {
	const op = "subscribe"
	if err := checkName(op, d); err != nil {
		return nil, err
	}
	if err := s.conn.mayCreate(d); err != nil { // the queue may have been deleted since Subscribe checked it
		return nil, err
	}
	box, err := s.conn.r.queueFor(s.conn.ctx, op, d, s.creator())
	if err != nil {
		return nil, err
	}
	if box.owner != nil && !box.owner.is(s.conn) {
		return nil, errorf(KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	return box, nil
}

// open starts a non-durable subscription to queues and topics, by name or with wildcards.
func (s *Subscription) open(all []message.Destination) error {
	r := s.conn.r
	p := r.policy(all[0])
	if all[0].Kind.IsTopic() {
		s.prefetch(p.TopicPrefetch)
	} else {
		s.prefetch(p.QueuePrefetch)
	}
	several := len(all) > 1
	for _, d := range all {
		s.borrowed = append(s.borrowed, s.wildcardQueues(d)...)
		several = several || s.conn.virtualTopics().watches(d) || len(s.borrowed) > 0
	}
	if several {
		s.pool = queue.NewPool(s.spec.Prefetch, s.room, creditGranted)
	}
	retained, audit := false, new(topicAudit)
	if slices.ContainsFunc(all, func(d message.Destination) bool { return d.Kind.IsTopic() }) {
		s.takeOverDetached()
		defer s.forgetReplays()
		retained = len(s.currentSources()) == 0 && s.wantsRetained() // a continued subscription has had them
	}
	for i, d := range all {
		err := checkName("subscribe", d)
		if err != nil {
			return err
		}
		if s.spec.Via != "" && r.hasSession(d.Name) && r.usage.shouldLog("roaming session") {
			r.cfg.Logger.Warn("An MQTT client has sessions at two bridged brokers: the end of this broker's session deletes the queue that collects for both", "queue", clip(d.Name))
		}
		if s.spec.Retroactive && !session.IsQueue(d.Name) && r.rules().virtualTopics().feed(d) && r.usage.shouldLog("retroactive queue") {
			r.cfg.Logger.Warn("The queue of a virtual topic gets no earlier messages: subscribe to the topic for a retroactive replay", "queue", clip(d.Name))
		}
		if retained && d.Kind == message.Topic && !isAdvisory(d) {
			err = s.takeWithRetained(d, all[:i], audit)
		} else {
			err = s.takeFrom(d)
		}
		if err != nil {
			return err
		}
	}
	if len(s.borrowed) > 0 {
		r.registry.attach(s, s.borrowed)
	}
	s.opened.Store(lastSubSerial.Add(1))
	return nil
}

// virtualTopics are the virtual topics of one ruleSet.
type virtualTopics []VirtualTopic

func (rs *ruleSet) virtualTopics() virtualTopics { return rs.Virtual.Topics }

// watches reports whether d is a pattern that subscribes to all matching destinations. The consumer
// queue of a virtual topic is an ordinary queue even if its name has wildcards.
func (all virtualTopics) watches(d message.Destination) bool {
	if !wildcard.IsPattern(d.Name) {
		return false
	}
	if d.Kind == message.Queue {
		for _, v := range all {
			if v.consumes(d.Name) {
				return false
			}
		}
	}
	return true
}

// takeFrom attaches the subscription to one of its destinations.
func (s *Subscription) takeFrom(d message.Destination) error {
	switch {
	case s.conn.virtualTopics().watches(d):
		s.watch(d)
		return s.createWildcardQueue(d)
	case s.awaitsTopic:
		s.watch(d)
		return nil
	case d.Kind.IsTopic():
		return s.join(d)
	}
	for {
		box, err := s.queue(d)
		if err != nil {
			return err
		}
		l := s.newSource(box)
		if !s.attach(l) || !box.lastUse.ended() && !box.removed.Load() {
			return nil
		}
		s.removeSource(l) // the queue was deleted in the meantime; create it again
	}
}

// join subscribes to one topic.
func (s *Subscription) join(d message.Destination) error {
	const op = "subscribe"
	r := s.conn.r
	r.countCreators()
	reg := &r.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	t, _ := reg.temps[d].(*topic)
	switch {
	case d.Kind == message.Topic:
		var err error
		if t, err = r.topicLocked(op, d, s.creator()); err != nil {
			return err
		}
	case t == nil:
		return errorf(KindInvalidDestination, op, "%s does not exist", d)
	case !t.owner.is(s.conn):
		return errorf(KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	s.recoverWildcards(t)
	s.joinLocked(t)
	return nil
}

// watch subscribes to all existing and future destinations that match a pattern.
func (s *Subscription) watch(d message.Destination) {
	reg := &s.conn.r.registry
	reg.mu.Lock()
	reg.watchers.remove(s)              // the key of s in the index may change with the new pattern
	if !slices.Contains(s.pattern, d) { // a subscription that continues a detached one has its patterns
		s.pattern = append(s.pattern, d)
	}
	reg.watchers.add(s)
	if d.Kind.IsTopic() {
		s.listenLocked(d, nil)
	}
	reg.mu.Unlock()
	s.find(d) // destinations created from here on are attached through reg.watchers
}

// find attaches the subscription to the existing destinations that match a pattern and that the
// user may read. It skips destinations that are already attached.
func (s *Subscription) find(d message.Destination) {
	reg := &s.conn.r.registry
	reg.mu.Lock()
	if d.Kind.IsTopic() {
		defer reg.mu.Unlock()
		for name := range reg.topicNames.overlapping(d.Name) {
			if t := reg.topics[name]; s.sees(d, t.dest) {
				s.joinLocked(t)
			}
		}
		return
	}
	reg.mu.Unlock()
	for some := range slices.Chunk(s.matching(d), attachedAtOnce) {
		reg.attach(s, some)
	}
}

// matching returns the queues that match a pattern and that the user may read.
func (s *Subscription) matching(d message.Destination) (all []*mailbox) {
	reg := &s.conn.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for name := range reg.queueNames.overlapping(d.Name) {
		if box := reg.queues[name]; s.sees(d, box.dest) {
			all = append(all, box)
		}
	}
	return all
}

// queueCreated and topicCreated attach a wildcard subscription to a new destination that it
// matches. The registry's lock is held.
func (s *Subscription) queueCreated(box *mailbox) {
	if s.watching(box.dest) {
		s.attach(s.newSource(box))
	}
}

func (s *Subscription) topicCreated(t *topic) {
	if s.watching(t.dest) {
		s.joinLocked(t)
	}
}

// watching reports whether a wildcard subscription matches a destination. As in ActiveMQ,
// destinations that the user may not read are excluded.
func (s *Subscription) watching(d message.Destination) bool {
	return slices.ContainsFunc(s.pattern, func(p message.Destination) bool { return s.sees(p, d) })
}

// listenLocked creates the mailbox for the pending messages of a non-durable topic subscription. t
// is nil for a pattern. The registry's lock is held.
func (s *Subscription) listenLocked(d message.Destination, t *topic) {
	if s.live != nil {
		return
	}
	r := s.conn.r
	name := fmt.Sprintf("%s#%d", d.Name, r.ids.Add(1))
	s.box = &mailbox{name: name, dest: d, shard: r.shardOf(name)}
	s.box.withPolicy(r, d).label = r.trace.place(d, nil)
	if s.pool == nil && t != nil { // the subscription has only this topic
		s.box.topicLedger = &t.ledger
	}
	s.live = s.newSource(s.box)
	s.attach(s.live)
}

// joinLocked adds the subscription to the subscribers of a topic. The registry's lock is held.
func (s *Subscription) joinLocked(t *topic) {
	s.listenLocked(t.dest, t)
	if s.live.closed.Load() || s.hasJoined(t) {
		return
	}
	s.setTopics(append(s.topics, t))
	t.join(s.live)
}

// hasJoined reports whether the subscription receives from a topic. It searches the subscription's
// topics or the topic's subscribers, whichever list is shorter.
func (s *Subscription) hasJoined(t *topic) bool {
	a := t.subscribers.Load()
	switch {
	case len(t.standby) > 0 || a != nil && a.n >= len(s.topics):
		return slices.Contains(s.topics, t)
	case a == nil:
		return false
	}
	return slices.ContainsFunc(a.parts, func(p shardSources) bool { return p.shard == s.live.box.shard && slices.Contains(p.sources, s.live) })
}

// setTopics replaces the list of joined topics. The registry's lock is held.
func (s *Subscription) setTopics(topics []*topic) {
	if s.pool != nil {
		s.conn.r.registry.resources.matches.Add(int64(len(topics) - len(s.topics)))
	}
	s.topics = topics
}

func (s *Subscription) prefetch(fallback int) {
	switch {
	case s.spec.Pull:
		s.spec.Prefetch = 0
	case s.spec.Prefetch <= 0:
		s.spec.Prefetch = max(fallback, 1)
	}
	s.window = s.spec.Prefetch
}

func (s localSub) close(done func(error)) {
	disown(s.conn, &s.conn.mu.subs, s.Subscription)
	s.end(queue.Seen)
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

// Special values for the argument last of CloseAfter.
const (
	NothingDelivered  = -1 // the application has seen no delivery
	DeliveriesUnknown = -2 // the client has not reported its progress
)

func (s localSub) closeAfter(last int64, done func(error)) {
	disown(s.conn, &s.conn.mu.subs, s.Subscription)
	if last == DeliveriesUnknown {
		s.end(queue.Lost)
	} else {
		s.endAfter(uint64(max(last, 0)), queue.Unread)
	}
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

// end removes the consumer. why determines how its outstanding messages are requeued.
func (s *Subscription) end(why queue.Reason) { s.endAfter(0, why) }

// endAfter is like end, but requeues the deliveries with IDs up to seen as queue.Seen. If the
// delivery whose ID is seen is still unsettled, they are requeued as queue.Tried instead.
func (s *Subscription) endAfter(seen uint64, why queue.Reason) {
	counts := s.destinationCounters()
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return
	}
	s.closed = true
	s.stopPullTimer()
	if s.browser == nil && seen > 0 {
		s.giveBack(seen)
	}
	if s.staged > 0 {
		s.conn.r.orphanAcks.add(s.pending[s.head:])
	}
	s.countUnacked(-s.unackedBytes)
	sources := s.sources
	s.sources, s.boxes, s.pending, s.head, s.taken, s.staged = nil, nil, nil, 0, 0, 0
	s.mu.Unlock()
	s.conn.r.registry.resources.release(&s.charge)
	s.turns.end()
	defer s.announceRemoval(counts)
	defer s.unpinNames()
	if s.browser != nil {
		s.browser.post(s.browser.stop)
		return
	}
	s.leave()
	for _, l := range sources {
		l.detach(why)
	}
}

// giveBack requeues the deliveries with IDs up to seen. They count as failed if seen is the ID of
// an unsettled delivery of this subscription. They do not count as failed if that delivery was
// settled or belonged to another consumer. mu is held.
func (s *Subscription) giveBack(seen uint64) {
	var marked, failed ackSet
	list := s.between(0, seen)
	lastUnsettled := len(list) > 0 && list[len(list)-1].ID == seen && !list[len(list)-1].taken
	for _, d := range list {
		switch {
		case d.taken || d.tx != nil:
		case lastUnsettled && !d.counted && !d.kept:
			failed.add(d)
		default:
			marked.add(d)
		}
	}
	marked.post(evReturn, queue.Seen)
	failed.post(evReturn, queue.Tried)
}

// announceRemoval emits ConsumerRemoved. from holds the counters of the consumer's destinations.
func (s *Subscription) announceRemoval(from []*counters) {
	r := s.conn.r
	s.announceMu.Lock()
	known := s.announced
	s.announceMu.Unlock()
	if !known {
		return
	}
	r.advisor.countWatcher(s, -1)
	if r.ctx.Err() == nil {
		r.observe(Event{Kind: ConsumerRemoved, Destination: s.spec.Destination, Conn: s.conn.public(), Consumer: s, Count: s.consumersIn(from)})
	}
}

// leave removes the subscription from the registry and from its topics.
func (s *Subscription) leave() {
	reg := &s.conn.r.registry
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.watchers.remove(s)
	for _, t := range s.topics {
		t.leave(s.live)
	}
	if s.pool != nil {
		reg.resources.matches.Add(-int64(len(s.topics)))
	}
	s.topics = nil
}

// push records a delivery as outstanding and passes it to the Outlet. It reports false if the
// subscription has ended. The shard calls it.
func (s *Subscription) push(d *Delivery) bool {
	if s.pool != nil {
		s.deliverMu.Lock()
		defer s.deliverMu.Unlock()
	}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return false
	}
	d.ID = s.conn.lastID.Add(1)
	s.pulling.Store(false)
	if !d.End {
		d.priority = d.Message.Priority
		s.pending = append(s.pending, d)
		s.countUnacked(d.cost())
	}
	s.mu.Unlock()
	s.warnIfPaused()
	s.conn.out.Deliver(d)
	return true
}
