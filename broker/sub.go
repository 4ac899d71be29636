package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker/queue"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/selector"
)

// A Spec says what a subscription wants.
type Spec struct {
	// Destination is a queue or a topic, several with commas between
	// (an element may have a prefix of its own, "A,topic://B"), or all that match
	// a name with wildcards, those included that come later.
	Destination message.Destination
	Prefetch    int    // deliveries outstanding at most; 0 is the destination's policy
	Pull        bool   // a prefetch of 0: nothing comes unless Pull or Flow asks for it, or SetPrefetch changes that
	DurableName string // of a durable topic subscription; the connection has a client id then
	Durable     bool   // it is one, though DurableName may be empty
	Group       string // with DurableName: the subscription is that of this client id, and its consumers share the messages; see SharedBy
	Selector    string // only what it selects [JMS 1.1 §3.8.1]
	Replay      string // queues: the selector of a consumer at another broker while the policy's Replay holds; empty: Selector
	Browser     bool   // look at a queue without taking anything
	NoLocal     bool   // topics: not what this connection (durable: this client id) sends
	Redelivers  bool   // after a rollback the client has what it acknowledged, and handles or acknowledges that again; else it goes back to its queue
	Exclusive   bool   // queues: alone, as long as this is the first exclusive consumer; with Group: refused while it has others
	Priority    int    // queues: consumers of a higher one are served first
	Retroactive bool   // topics: what the topic's policy has kept, too
	Backfill    bool   // a new durable subscription starts with the backlogs of the other durable subscriptions of its topics
	MaxWaiting  int    // topics: messages that may wait for a slow subscriber, where the destination's policy has a higher limit; 0 is the policy's
	ID          string // of the consumer, unique in the cluster; empty: the broker makes one
	Via         string // the brokers of a network that stand between the consumer and this one, as "[east, west]"; advisories tell
	Resumed     bool   // part of a stored session: the default limits, and those of the broker and the user, do not refuse it
	Value       any    // the caller's: deliveries may come before Subscribe returns, and Delivery.Sub has it
}

func (s *Spec) durable() bool { return s.Durable || s.DurableName != "" }

// neighbour returns the broker of a network that a subscription of it is made by, or "".
func (s *Spec) adjacentBroker() string {
	path := strings.Trim(s.Via, "[]")
	if i := strings.LastIndex(path, ", "); i >= 0 {
		return path[i+2:]
	}
	return path
}

// A Subscription is one consumer. Ack, Nack, Reject and Close may be called by
// one goroutine at a time.
type Subscription struct {
	conn                 *Conn
	number               uint64 // within the connection
	spec                 Spec
	charge               charge
	selector             *selector.Selector
	replay               *selector.Selector // nil: selector holds in any case
	pool                 *queue.Pool        // the credit of all links, if there may be several
	room                 *queue.Room        // its part of the connection's room; nil if the connection has none
	browser              *browser
	dispatched, dequeued atomic.Uint64
	advised              subjects      // of the advisories that it may get
	replayDone           chan struct{} // closed when it was given what is there already; nil: nobody waits for that
	pulling              atomic.Bool   // a Pull waits for its message
	box                  *mailbox      // of a browser, or what a live subscription has not got yet

	// Guarded by the directory's lock.
	live    *source  // of a live subscription
	topics  []*topic // that it has joined
	pattern []message.Destination

	announceMu sync.Mutex // what is told of the consumer, in its order
	announced  bool       // it was told that it is there

	// handing keeps deliveries of several shards in the order of their numbers:
	// who acknowledges all up to one must have been given those before it.
	deliverMu sync.Mutex

	mu        sync.Mutex
	closed    bool
	window    int                   // the prefetch as it is now
	pullCount uint64                // counts Pull and Flow
	pullTimer *time.Timer           // of the last one that asked several mailboxes; nil: it does not run
	sources   []*source             // only appended to, or replaced
	boxes     map[*mailbox]struct{} // of links
	pending   []*Delivery           // pending[head:] in order of ID, some of them taken
	head      int
	taken     int
	staged    int // of pending, what open transactions have acknowledged
	kept      int // of pending, see Kept
	upTo      struct {
		tx *Tx
		id uint64
	} // the last transaction with all up to a delivery
	acks         uint64 // deliveries that were acknowledged or given back
	unackedBytes int64  // see countUnacked
}

// Spec gives what was asked for, the prefetch filled in as it was at first.
func (s *Subscription) Spec() Spec { return s.spec }

// Value gives what the caller had in the Spec.
func (s *Subscription) Value() any { return s.spec.Value }

// Conn gives the connection of the subscription.
func (s *Subscription) Conn() *Conn { return s.conn }

// Subscribe begins a subscription; deliveries may come before it returns. It
// blocks while a new destination is being created in the log.
func (c *Conn) Subscribe(spec Spec) (*Subscription, error) {
	const op = "subscribe"
	if err := c.usable(op); err != nil {
		return nil, err
	}
	opened := c.opened.Load()
	spec.Destination = withSingleTail(c.r.dotted(spec.Destination))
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
	by := c.principal.Load()
	if err := c.maySubscribe(all, spec.durable()); err != nil {
		return nil, err
	}
	if err := c.mayConsume(all); err != nil {
		return nil, err
	}
	taken, err := c.chargeConsumer(&spec, all, sel.Size()+replay.Size())
	if err != nil {
		return nil, err
	}
	s := &Subscription{conn: c, number: c.lastSub.Add(1), spec: spec, charge: taken, selector: sel, replay: replay}
	if c.room != nil {
		s.room = c.room.Part(maxSuspended, s.reopened)
	}
	switch {
	case spec.Browser:
		if err = c.awaitAcks(); err == nil {
			err = s.openBrowser(all)
		}
	case spec.durable():
		if err = s.openDurable(all); err == nil {
			s.recoverDurable(all)
		}
	default:
		err = s.openRecorded(all)
	}
	if err != nil {
		s.end(queue.Seen)
		return nil, err
	}
	if !own(c, &c.mu.subs, s) {
		s.end(queue.Seen)
		return nil, c.usable(op)
	}
	if c.principal.Load() != by {
		if err := s.recheckAccess(); err != nil {
			s.Close(nil)
			return nil, err
		}
	}
	if c.opened.Load() != opened {
		s.reopened() // it was not known when the others were told
	}
	if !c.r.advisor.off {
		s.advised = s.matchingSubjects()
	}
	s.announce()
	if s.replayDone != nil {
		select {
		case <-s.replayDone:
		case <-c.ctx.Done():
		}
	}
	return s, nil
}

// announce tells that the consumer is there, unless its connection has ended meanwhile.
func (s *Subscription) announce() {
	r, count := s.conn.r, s.consumerCount()
	s.announceMu.Lock()
	defer s.announceMu.Unlock()
	s.mu.Lock()
	closed := s.closed
	s.mu.Unlock()
	if closed {
		return
	}
	s.announced = true
	r.advisor.countWatcher(s, 1)
	s.replayDone = r.advisor.newReplayDone(s)
	r.observe(Event{Kind: ConsumerAdded, Destination: s.spec.Destination, Conn: s.conn, Consumer: s, Count: count})
}

// settled waits until what the connection has acknowledged so far is gone from the store, where
// a browser would still see it.
func (c *Conn) awaitAcks() error {
	lines := map[*Conn]bool{c: true}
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

// openBrowser begins to look through queues: those with commas between, and those that are there
// and match wildcards.
func (s *Subscription) openBrowser(all []message.Destination) error {
	const op = "subscribe"
	var boxes []*mailbox
	for _, d := range all {
		if d.Kind.IsTopic() {
			return errorf(KindInvalidDestination, op, "%s: only a queue can be browsed", d)
		}
		if s.conn.r.watches(d) {
			found := s.matching(d)
			slices.SortFunc(found, func(a, b *mailbox) int { return strings.Compare(a.name, b.name) })
			boxes = append(boxes, found...)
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
	s.browser = newBrowser(s, boxes)
	s.browser.post(s.browser.start)
	return nil
}

// queue gives a queue that this connection may consume from.
func (s *Subscription) queue(d message.Destination) (*mailbox, error) {
	const op = "subscribe"
	if err := checkName(op, d); err != nil {
		return nil, err
	}
	box, err := s.conn.r.queueFor(s.conn.ctx, op, d, s.creator())
	if err != nil {
		return nil, err
	}
	if box.owner != nil && !s.conn.is(box.owner) {
		return nil, errorf(KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	return box, nil
}

// open begins a subscription to queues and topics, by name or with wildcards.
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
		several = several || r.watches(d)
	}
	if several {
		s.pool = queue.NewPool(s.spec.Prefetch, s.room, creditGranted)
	}
	for _, d := range all {
		if err := checkName("subscribe", d); err != nil {
			return err
		}
		if err := s.takeFrom(d); err != nil {
			return err
		}
	}
	return nil
}

// watches reports whether a subscription to d takes from all that match its
// wildcards. A consumer of a virtual topic with wildcards has a queue of its own.
func (r *master) watches(d message.Destination) bool {
	if !wildcard.IsPattern(d.Name) {
		return false
	}
	if d.Kind == message.Queue {
		for i := range r.cfg.Virtual.Topics {
			if r.cfg.Virtual.Topics[i].consumes(d.Name) {
				return false
			}
		}
	}
	return true
}

// takeFrom takes from one of the destinations of the subscription.
func (s *Subscription) takeFrom(d message.Destination) error {
	switch {
	case s.conn.r.watches(d):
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
		s.removeSource(l) // the queue was deleted meanwhile: it is made anew
	}
}

// join takes what is published on one topic.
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
		return errorf(KindInvalidDestination, op, "%s does not exist (any more)", d)
	case !s.conn.is(t.owner):
		return errorf(KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	s.joinLocked(t)
	return nil
}

// watch takes from all that match a name with wildcards, now and later.
func (s *Subscription) watch(d message.Destination) {
	reg := &s.conn.r.registry
	reg.mu.Lock()
	reg.watchers.remove(s) // its key may change
	s.pattern = append(s.pattern, d)
	reg.watchers.add(s)
	if d.Kind.IsTopic() {
		s.listenLocked(d, nil)
	}
	reg.mu.Unlock()
	s.find(d) // what comes from here on is met
}

// find takes from all that is there, matches a name with wildcards and may be read, unless the
// subscription does so already.
func (s *Subscription) find(d message.Destination) {
	reg := &s.conn.r.registry
	reg.mu.Lock()
	if d.Kind.IsTopic() {
		defer reg.mu.Unlock()
		for name := range reg.topicNames.matching(d.Name) {
			if t := reg.topics[name]; s.conn.may(access.Read, t.dest) == nil {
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

// matching returns the queues that match a name with wildcards and may be read.
func (s *Subscription) matching(d message.Destination) (all []*mailbox) {
	reg := &s.conn.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	for name := range reg.queueNames.matching(d.Name) {
		if box := reg.queues[name]; !IsMigrationQueue(box.dest) && s.conn.may(access.Read, box.dest) == nil {
			all = append(all, box)
		}
	}
	return all
}

// meetQueue and meetTopic tell of a new destination. The directory's lock is
// held.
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

// watching reports whether a subscription with wildcards takes from a destination: what its
// user may not read is left out, as in ActiveMQ.
func (s *Subscription) watching(d message.Destination) bool {
	for _, p := range s.pattern {
		if p.Kind == d.Kind && Match(p.Name, d.Name) {
			return !IsMigrationQueue(d) && s.conn.may(access.Read, d) == nil
		}
	}
	return false
}

// listenLocked makes the mailbox of what a live subscription to topics has not
// got yet. t is nil for a name with wildcards. The directory's lock is held.
func (s *Subscription) listenLocked(d message.Destination, t *topic) {
	if s.live != nil {
		return
	}
	r := s.conn.r
	name := fmt.Sprintf("%s#%d", d.Name, r.ids.Add(1))
	s.box = &mailbox{name: name, dest: d, policy: r.policy(d), shard: r.shardOf(name)}
	s.box.label = r.trace.place(d, nil, s.box.policy)
	if s.pool == nil { // the subscription takes from this topic alone
		s.box.topicLedger = &t.ledger
	}
	s.live = s.newSource(s.box)
	s.attach(s.live)
}

// joinLocked takes what is published on a topic. The directory's lock is held.
func (s *Subscription) joinLocked(t *topic) {
	s.listenLocked(t.dest, t)
	if s.live.closed.Load() || s.hasJoined(t) {
		return
	}
	s.setTopics(append(s.topics, t))
	t.join(s.live)
}

// hasJoined reports whether the subscription receives from a topic. It searches the shorter list.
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

// setTopics replaces the list of joined topics. The directory's lock is held.
func (s *Subscription) setTopics(topics []*topic) {
	if s.pool != nil {
		s.conn.r.registry.resources.matches.Add(int64(len(topics) - len(s.topics)))
	}
	if s.topics = topics; len(topics) == 1 {
		s.live.topic.Store(topics[0])
	} else if s.live != nil {
		s.live.topic.Store(nil) // what is delivered counts for none
	}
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

// Close ends the subscription. What was delivered and not acknowledged goes
// back to its place, marked as redelivered, its count unchanged. done, which
// may be nil, is called in the order of the connection's requests.
func (s *Subscription) Close(done func(error)) {
	disown(s.conn, &s.conn.mu.subs, s)
	s.end(queue.Seen)
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

// What CloseAfter is told by clients that report no delivery.
const (
	NothingDelivered  = -1 // the client has looked at none
	DeliveriesUnknown = -2 // nobody knows
)

// CloseAfter is Close for a client that reports how far it got: deliveries with an ID up to
// last go back marked as redelivered, the others as if they had never been delivered. If last
// is among them they count as failed once more. It may be NothingDelivered or DeliveriesUnknown.
func (s *Subscription) CloseAfter(last int64, done func(error)) {
	disown(s.conn, &s.conn.mu.subs, s)
	if last == DeliveriesUnknown {
		s.end(queue.Lost)
	} else {
		s.endAfter(uint64(max(last, 0)), queue.Unread)
	}
	s.conn.submit(&op{name: "unsubscribe", done: done})
}

// end takes the consumer away; why says how what it holds goes back.
func (s *Subscription) end(why queue.Reason) { s.endAfter(0, why) }

// endAfter is end, but deliveries with an ID up to seen go back as Seen, or as Tried if the
// client had that one last and did not settle it.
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
	defer s.announceRemoval(counts)
	if s.browser != nil {
		s.browser.post(s.browser.stop)
		return
	}
	s.leave()
	for _, l := range sources {
		l.detach(why)
	}
}

// giveBack returns the deliveries up to seen. They have failed once more if the client had that
// one last and did not settle it; else its last one was another consumer's. mu is held.
func (s *Subscription) giveBack(seen uint64) {
	var marked, failed ackSet
	list := s.between(0, seen)
	lastUnsettled := len(list) > 0 && list[len(list)-1].ID == seen && !list[len(list)-1].taken
	for _, d := range list {
		switch {
		case d.taken || d.tx != nil:
		case lastUnsettled && !d.counted && !d.kept:
			failed.add(d.source, d.entry)
		default:
			marked.add(d.source, d.entry)
		}
	}
	marked.post(evReturn, queue.Seen)
	failed.post(evReturn, queue.Tried)
}

// parted tells that the consumer has gone, from destinations with these counters.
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
		r.observe(Event{Kind: ConsumerRemoved, Destination: s.spec.Destination, Conn: s.conn, Consumer: s, Count: consumers(from)})
	}
}

// leave ends what is known of the subscription in the directory.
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

// push notes a delivery as outstanding and hands it to the Outlet. It reports
// false if the subscription has ended. Called by the shard.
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
