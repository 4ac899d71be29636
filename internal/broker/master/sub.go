package master

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// resumesTopic reports whether the subscription resumes a non-durable one to a single topic.
func resumesTopic(s *broker.Spec) bool {
	return s.Resumed && !s.IsDurable() && s.Destination.Kind == message.Topic && !s.Destination.Composite()
}

// adjacentBroker returns the name of the network broker that created the subscription, or "" for a
// local consumer.
func adjacentBroker(s *broker.Spec) string { return message.LastBroker(s.Via) }

// A subscription is a Subscription at the master.
type subscription struct {
	broker.Window
	conn                 *localConn
	number               uint64 // unique within the connection
	serial               uint64 // orders the subscriptions of all connections by age
	spec                 broker.Spec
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

	// Guarded by Window.Mu.
	currentPrefetch int                   // the current prefetch
	pullCount       uint64                // number of calls of Pull and Flow
	pullTimer       *time.Timer           // timeout of the last request to several mailboxes; nil if none is running
	sources         []*source             // only appended to, or replaced
	boxes           map[*mailbox]struct{} // the mailboxes of sources
	unackedBytes    int64                 // see countUnacked
}

var lastSubSerial atomic.Uint64

func (s *subscription) Conn() broker.Conn { return s.conn }
func (s *subscription) Spec() broker.Spec { return s.spec }
func (s *subscription) Value() any        { return s.spec.Value }

func (c *localConn) Subscribe(spec broker.Spec) (broker.Subscription, error) {
	s, err := c.subscribe(spec)
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (c *localConn) subscribe(spec broker.Spec) (*subscription, error) {
	const op = "subscribe"
	if err := c.usable(op); err != nil {
		return nil, err
	}
	requested, rules, opened := spec, c.master.rules(), c.opened.Load()
	spec.Destination = withOwnKind(spec.Destination)
	spec.Destination = withSingleTail(c.master.dotted(c.withStoredPrefixes(&spec)))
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
		return nil, &broker.Error{Kind: broker.KindInvalidDestination, Op: op, Err: err}
	}
	by, virtual := c.Principal.Load(), c.virtualTopics()
	if c.reopensList(&spec, all) {
		err = c.mayAll(access.Read, spec.Destination)
	} else {
		err = c.maySubscribe(all, spec.IsDurable(), virtual)
	}
	awaitsTopic := err != nil && resumesTopic(&spec) && c.mayReadUnder(virtual, spec.Destination, false) == nil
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
		if err := c.master.checkClientFinds("subscribe", spec.Destination); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(c.master.checkIntact(&spec), c.awaitEarlierSends()); err != nil {
		return nil, err
	}
	texts := spec.ValueBytes + len(requested.Destination.Name) + len(spec.Selector)
	taken, err := c.chargeConsumer(&spec, all, virtual, sel.Size()+replay.Size(), texts)
	if err != nil {
		return nil, err
	}
	s := &subscription{conn: c, number: c.lastSub.Add(1), spec: spec, charge: taken, selector: sel, replay: replay, awaitsTopic: awaitsTopic, serial: lastSubSerial.Add(1)}
	if !s.pinNames(all, rules) { // the checks have used outdated rules
		c.master.registry.resources.release(&s.charge)
		return c.subscribe(requested)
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
	case spec.IsDurable():
		err = s.openDurable(all)
	default:
		c.master.advisor.awaitQueued(c.Ctx, s)
		err = s.openRecorded(all)
	}
	if err != nil {
		s.end(queue.Seen)
		return nil, err
	}
	if !c.master.advisor.off {
		s.advised = s.matchingSubjects()
	}
	if !own(c, &c.mu.subs, s) {
		s.end(queue.Seen)
		return nil, broker.ClosedError(op)
	}
	if c.Principal.Load() != by {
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
		case <-c.Ctx.Done():
		}
	}
	return s, nil
}

// announce emits ConsumerAdded, unless the subscription has been closed in the meantime.
func (s *subscription) announce() {
	ms, count := s.conn.master, s.consumerCount()
	s.announceMu.Lock()
	defer s.announceMu.Unlock()
	if s.isClosed() {
		return
	}
	s.announced = true
	ms.advisor.countWatcher(s, 1)
	s.replayDone, s.replaysLater = ms.advisor.newReplayDone(s), !ms.edgeGate.open.Load() && !s.advised.replayedBesidesTemps()
	ms.observe(Event{Kind: ConsumerAdded, Destination: s.spec.Destination, Conn: s.conn, Consumer: s, Count: count})
}

func (s *subscription) isClosed() bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Closed()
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
func (s *subscription) openBrowser(all []message.Destination) error {
	const op = "subscribe"
	var boxes []*mailbox
	var matches []message.Destination
	for _, d := range all {
		if d.Kind.IsTopic() {
			return broker.Errorf(broker.KindInvalidDestination, op, "%s: only a queue can be browsed", d)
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
	s.prefetch(s.conn.master.policy(all[0]).QueueBrowserPrefetch)
	if len(boxes) == 0 {
		s.push(s.newDelivery(broker.Delivery{End: true}))
		return nil
	}
	s.browser = newBrowser(s, boxes, matches...)
	s.browser.post(s.browser.start)
	return nil
}

// queue returns the mailbox of a queue, unless it is a temporary queue of another connection.
func (s *subscription) queue(d message.Destination) (*mailbox, error) {
	const op = "subscribe"
	if err := broker.CheckName(op, d); err != nil {
		return nil, err
	}
	if err := s.conn.mayCreate(d); err != nil { // the queue may have been deleted since Subscribe checked it
		return nil, err
	}
	box, err := s.conn.master.queueFor(s.conn.Ctx, op, d, s.creator())
	if err != nil {
		return nil, err
	}
	if box.owner != nil && !box.owner.is(s.conn) {
		return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	return box, nil
}

// open starts a non-durable subscription to queues and topics, by name or with wildcards.
func (s *subscription) open(all []message.Destination) error {
	ms := s.conn.master
	p := ms.policy(all[0])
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
		err := broker.CheckName("subscribe", d)
		if err != nil {
			return err
		}
		if s.spec.Via != "" && ms.hasSession(d.Name) && ms.host.ShouldLog("roaming session") {
			ms.cfg.Logger.Warn("An MQTT client has sessions at two bridged brokers: the end of this broker's session deletes the queue that collects for both", "queue", broker.Clip(d.Name))
		}
		if s.spec.Retroactive && !session.IsQueue(d.Name) && ms.rules().virtualTopics().feed(d) && ms.host.ShouldLog("retroactive queue") {
			ms.cfg.Logger.Warn("The queue of a virtual topic gets no earlier messages: subscribe to the topic for a retroactive replay", "queue", broker.Clip(d.Name))
		}
		if retained && d.Kind == message.Topic && !broker.IsAdvisory(d) {
			err = s.joinWithRetained(d, all[:i], audit)
		} else {
			err = s.takeFrom(d)
		}
		if err != nil {
			return err
		}
	}
	if len(s.borrowed) > 0 {
		ms.registry.attach(s, s.borrowed)
	}
	s.opened.Store(lastSubSerial.Add(1))
	return nil
}

// virtualTopics are the virtual topics of one ruleSet.
type virtualTopics []policy.VirtualTopic

func (rs *ruleSet) virtualTopics() virtualTopics { return rs.Virtual.Topics }

// watches reports whether d is a pattern that subscribes to all matching destinations. The consumer
// queue of a virtual topic is an ordinary queue even if its name has wildcards.
func (all virtualTopics) watches(d message.Destination) bool {
	if !wildcard.IsPattern(d.Name) {
		return false
	}
	if d.Kind == message.Queue {
		for _, v := range all {
			if v.Consumes(d.Name) {
				return false
			}
		}
	}
	return true
}

// takeFrom attaches the subscription to one of its destinations.
func (s *subscription) takeFrom(d message.Destination) error {
	switch {
	case s.conn.virtualTopics().watches(d):
		s.watch(d)
		return s.createWildcardQueue(d)
	case s.awaitsTopic:
		s.watch(d)
		return nil
	case d.Kind.IsTopic():
		return s.joinTopic(d)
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

// watch subscribes to all existing and future destinations that match a pattern.
func (s *subscription) watch(d message.Destination) {
	reg := &s.conn.master.registry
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
func (s *subscription) find(d message.Destination) {
	reg := &s.conn.master.registry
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
func (s *subscription) matching(d message.Destination) (all []*mailbox) {
	reg := &s.conn.master.registry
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
func (s *subscription) queueCreated(box *mailbox) {
	if s.watching(box.dest) {
		s.attach(s.newSource(box))
	}
}

func (s *subscription) topicCreated(t *topic) {
	if s.watching(t.dest) {
		s.joinLocked(t)
	}
}

// watching reports whether a wildcard subscription matches a destination. As in ActiveMQ,
// destinations that the user may not read are excluded.
func (s *subscription) watching(d message.Destination) bool {
	return slices.ContainsFunc(s.pattern, func(p message.Destination) bool { return s.sees(p, d) })
}

func (s *subscription) prefetch(fallback int) {
	switch {
	case s.spec.Pull:
		s.spec.Prefetch = 0
	case s.spec.Prefetch <= 0:
		s.spec.Prefetch = max(fallback, 1)
	}
	s.currentPrefetch = s.spec.Prefetch
}

func (s *subscription) Close(done func(error)) {
	disown(s.conn, &s.conn.mu.subs, s)
	s.end(queue.Seen)
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

func (s *subscription) CloseAfter(last int64, done func(error)) {
	disown(s.conn, &s.conn.mu.subs, s)
	if last == broker.DeliveriesUnknown {
		s.end(queue.Lost)
	} else {
		s.endAfter(uint64(max(last, 0)), queue.Unread)
	}
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

// end removes the consumer. why determines how its outstanding messages are requeued.
func (s *subscription) end(why queue.Reason) { s.endAfter(0, why) }

// endAfter is like end, but requeues the deliveries with IDs up to seen as queue.Seen. If the
// delivery whose ID is seen is still unsettled, they are requeued as queue.Tried instead.
func (s *subscription) endAfter(seen uint64, why queue.Reason) {
	counts := s.destinationCounters()
	s.Mu.Lock()
	if s.Closed() {
		s.Mu.Unlock()
		return
	}
	s.stopPullTimer()
	if s.browser == nil && seen > 0 {
		s.giveBack(seen)
	}
	if s.Counts().Staged > 0 {
		s.conn.master.orphanAcks.add(s.outstanding())
	}
	s.countUnacked(-s.unackedBytes)
	sources := s.sources
	s.sources, s.boxes = nil, nil
	s.Window.Close()
	s.Mu.Unlock()
	s.conn.master.registry.resources.release(&s.charge)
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
func (s *subscription) giveBack(seen uint64) {
	var marked, failed ackSet
	lastUnsettled := s.Find(seen) != nil
	for _, d := range s.Between(0, seen) {
		switch {
		case !d.FreeFor(nil):
		case lastUnsettled && !d.Retrying() && !d.Kept():
			failed.add(deliveryOf(d))
		default:
			marked.add(deliveryOf(d))
		}
	}
	marked.post(evReturn, queue.Seen)
	failed.post(evReturn, queue.Tried)
}

// announceRemoval emits ConsumerRemoved. from holds the counters of the consumer's destinations.
func (s *subscription) announceRemoval(from []*counters) {
	ms := s.conn.master
	s.announceMu.Lock()
	known := s.announced
	s.announceMu.Unlock()
	if !known {
		return
	}
	ms.advisor.countWatcher(s, -1)
	if ms.ctx.Err() == nil {
		ms.observe(Event{Kind: ConsumerRemoved, Destination: s.spec.Destination, Conn: s.conn, Consumer: s, Count: s.consumersIn(from)})
	}
}

// leave removes the subscription from the registry and from its topics.
func (s *subscription) leave() {
	reg := &s.conn.master.registry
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
func (s *subscription) push(d *delivery) bool {
	if s.pool != nil {
		s.deliverMu.Lock()
		defer s.deliverMu.Unlock()
	}
	s.Mu.Lock()
	if s.Closed() {
		s.Mu.Unlock()
		return false
	}
	d.ID = s.conn.lastID.Add(1)
	s.pulling.Store(false)
	if !d.End {
		s.Add(&d.Delivery, d.Message.Priority)
		s.countUnacked(d.cost())
	}
	s.Mu.Unlock()
	s.warnIfPaused()
	s.conn.Outlet.Deliver(&d.Delivery)
	return true
}
