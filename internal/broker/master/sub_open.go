package master

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/security/access"
)

func (c *localConn) Subscribe(spec broker.Spec) (broker.Subscription, error) {
	s, err := c.subscribe(spec)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// subscribe checks a request, opens its subscription, and makes the subscription known.
func (c *localConn) subscribe(spec broker.Spec) (*subscription, error) {
	if err := c.usable("subscribe"); err != nil {
		return nil, err
	}
	rules, opened := c.master.rules(), c.opened.Load()
	r := subscribeRequest{conn: c, spec: spec}
	r.normalize()
	if err := r.parse(); err != nil {
		return nil, err
	}
	if err := r.authorize(); err != nil {
		return nil, err
	}
	if err := r.checkBroker(); err != nil {
		return nil, err
	}
	s, err := r.newSubscription(len(spec.Destination.Name))
	if err != nil {
		return nil, err
	}
	if !s.pinNames(r.names, rules) { // the checks have used outdated rules
		c.master.registry.resources.release(&s.charge)
		return c.subscribe(spec)
	}
	defer func() { // after the announcement of s, so that bridges see no gap
		s.replaces.adviseBridges(ConsumerRemoved)
		s.replaces = nil
	}()
	if err := s.establish(&r, opened); err != nil {
		return nil, err
	}
	s.announce()
	s.awaitAdvisories()
	return s, nil
}

// A subscribeRequest holds the results of the steps that precede a new subscription.
type subscribeRequest struct {
	conn *localConn
	spec broker.Spec

	// Set by parse.
	selector, replay *selector.Selector
	names            []message.Destination // the parts of spec.Destination

	// Set by authorize.
	principal   *broker.Principal
	virtual     virtualTopics
	awaitsTopic bool
}

// normalize gives the destination and the selector the form in which the broker stores them.
func (r *subscribeRequest) normalize() {
	c, spec := r.conn, &r.spec
	spec.Destination = withOwnKind(spec.Destination)
	spec.Destination = withSingleTail(c.master.dotted(c.withStoredPrefixes(spec)))
	spec.Selector = c.storedSelector(spec)
	spec.Destination = c.storedSpelling(spec)
}

// parse compiles the selectors, and splits the destination.
func (r *subscribeRequest) parse() (err error) {
	const op = "subscribe"
	if r.selector, err = parseSelector(op, r.spec.Selector); err != nil {
		return err
	}
	if r.replay, err = parseSelector(op, r.spec.Replay); err != nil {
		return err
	}
	if r.names, err = r.spec.Destination.Split(); err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: op, Err: err}
	}
	return nil
}

// authorize checks the user's permissions.
func (r *subscribeRequest) authorize() (err error) {
	c, spec := r.conn, &r.spec
	r.principal, r.virtual = c.Principal.Load(), c.virtualTopics()
	if c.reopensList(spec, r.names) {
		err = c.auth().mayAll(access.Read, spec.Destination)
	} else {
		err = c.auth().maySubscribe(r.names, spec.IsDurable(), r.virtual)
	}
	r.awaitsTopic = err != nil && resumesTopic(spec) && c.auth().mayReadUnder(r.virtual, spec.Destination, false) == nil
	if err != nil && !r.awaitsTopic {
		return err
	}
	if spec.Remotes != "" && !c.auth().mayDiscardAt(spec.Destination) { // the claim keeps other bridges from serving those consumers
		spec.Remotes = ""
	}
	return nil
}

// resumesTopic reports whether the subscription resumes a non-durable one to a single topic.
func resumesTopic(s *broker.Spec) bool {
	oneTopic := s.Destination.Kind == message.Topic && !s.Destination.Composite()
	return s.Resumed && !s.IsDurable() && oneTopic
}

// checkBroker checks that the state of the broker allows the consumer, and waits for the sends that precede it.
func (r *subscribeRequest) checkBroker() error {
	c, spec := r.conn, &r.spec
	if err := c.checkInternalConsumer(spec, r.names); err != nil {
		return err
	}
	if err := c.mayConsume(r.names, 0); err != nil && !c.continuesDetached(spec) {
		return err
	}
	if c.Migrates() {
		if err := c.master.sessions.checkClientFinds("subscribe", spec.Destination); err != nil {
			return err
		}
	}
	return cmp.Or(c.master.admin.checkIntact(spec), c.awaitEarlierSends())
}

// newSubscription charges the subscription to the user's limits, and creates it. nameBytes is the length of the
// destination as the client has sent it.
func (r *subscribeRequest) newSubscription(nameBytes int) (*subscription, error) {
	c := r.conn
	texts := r.spec.ValueBytes + nameBytes + len(r.spec.Selector)
	taken, err := c.chargeConsumer(&r.spec, r.names, r.virtual, r.selector.Size()+r.replay.Size(), texts)
	if err != nil {
		return nil, err
	}
	return &subscription{
		conn: c, number: c.lastSub.Add(1), serial: lastSubSerial.Add(1),
		spec: r.spec, charge: taken, selector: r.selector, replay: r.replay, awaitsTopic: r.awaitsTopic,
	}, nil
}

// establish starts the subscription, and then registers it.
func (s *subscription) establish(r *subscribeRequest, opened uint64) error {
	s.opening.Add(1)
	defer s.opening.Done()
	if err := s.start(r.names); err != nil {
		s.end(queue.Seen)
		return err
	}
	return s.register(r.principal, opened)
}

// start attaches the subscription to its destinations. Deliveries may begin before it returns.
func (s *subscription) start(all []message.Destination) error {
	c := s.conn
	if c.room != nil {
		s.room = c.room.Part(maxSuspended, s.reopened)
		s.stopIfDeparting()
	}
	if s.spec.Ordered {
		s.beginTurns()
	}
	switch {
	case s.spec.Browser:
		if err := c.awaitAcks(); err != nil {
			return err
		}
		return s.openBrowser(all)
	case s.spec.IsDurable():
		return s.openDurable(all)
	}
	c.master.advisor.awaitQueued(c.Ctx, s)
	return s.openRecorded(all)
}

// register adds the subscription to its connection, and applies the changes that it has missed until then.
// authorized and opened are the earlier values of the connection's principal and of localConn.opened. If register
// fails, the subscription has ended.
func (s *subscription) register(authorized *broker.Principal, opened uint64) error {
	c := s.conn
	if !c.master.advisor.off {
		s.advised = s.matchingSubjects()
	}
	if !c.addSubscription(s) {
		s.endWithConn() // it may have taken over a backlog
		return broker.ClosedError("subscribe")
	}
	if c.left.Load() { // the request was queued behind a blocked send, and a later one may block too
		c.endSubscriptions()
		return nil
	}
	if c.Principal.Load() != authorized {
		if err := s.recheckAccess(); err != nil {
			s.Close(nil)
			return err
		}
	}
	if c.opened.Load() != opened || c.search.hadTrial.Load() {
		s.reopened() // localConn.reopened or the end of a trial may have missed the new subscription
	}
	return nil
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

// awaitAdvisories waits until the advisories of existing objects are dispatched to the subscription.
func (s *subscription) awaitAdvisories() {
	if s.replayDone != nil && !s.replaysLater {
		select {
		case <-s.replayDone:
		case <-s.conn.Ctx.Done():
		}
	}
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

// open starts a non-durable subscription to queues and topics, by name or with wildcards.
func (s *subscription) open(all []message.Destination) error {
	s.initCredit(all)
	retained := false
	if slices.ContainsFunc(all, func(d message.Destination) bool { return d.Kind.IsTopic() }) {
		s.takeOverDetached()
		defer s.forgetReplays()
		retained = len(s.currentSources()) == 0 && s.wantsRetained() // a continued subscription has had them
	}
	if err := s.takeFromAll(all, retained); err != nil {
		return err
	}
	if len(s.borrowed) > 0 {
		s.conn.master.registry.attach(s, s.borrowed)
	}
	s.opened.Store(lastSubSerial.Add(1))
	return nil
}

// initCredit sets the prefetch and finds the borrowed queues. A subscription that may have several sources gets a pool.
func (s *subscription) initCredit(all []message.Destination) {
	if p := s.conn.master.policy(all[0]); all[0].Kind.IsTopic() {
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

// takeFromAll attaches the subscription to each of its names. If retained is true, it first gets their retained messages.
func (s *subscription) takeFromAll(all []message.Destination, retained bool) error {
	audit := new(topicAudit)
	for i, d := range all {
		err := broker.CheckName("subscribe", d)
		if err != nil {
			return err
		}
		s.warnOfMisuse(d)
		if retained && d.Kind == message.Topic && !broker.IsAdvisory(d) {
			err = s.joinWithRetained(d, all[:i], audit)
		} else {
			err = s.takeFrom(d)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// warnOfMisuse logs a warning if a subscription to d may not get the messages that its user expects.
func (s *subscription) warnOfMisuse(d message.Destination) {
	ms := s.conn.master
	if s.spec.Via != "" && ms.sessions.ownsQueue(d.Name) && ms.host.ShouldLog("roaming session") {
		ms.cfg.Logger.Warn("An MQTT client has sessions at two bridged brokers: the end of this broker's session deletes the queue that collects for both", "queue", broker.Clip(d.Name))
	}
	replaysVirtualTopic := s.spec.Retroactive && !session.IsQueue(d.Name) && ms.rules().virtualTopics().feed(d)
	if replaysVirtualTopic && ms.host.ShouldLog("retroactive queue") {
		ms.cfg.Logger.Warn("The queue of a virtual topic gets no earlier messages: subscribe to the topic for a retroactive replay", "queue", broker.Clip(d.Name))
	}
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

// queue returns the mailbox of a queue, unless it is a temporary queue of another connection.
func (s *subscription) queue(d message.Destination) (*mailbox, error) {
	const op = "subscribe"
	if err := broker.CheckName(op, d); err != nil {
		return nil, err
	}
	if err := s.conn.auth().mayCreate(d); err != nil { // the queue may have been deleted since Subscribe checked it
		return nil, err
	}
	box, err := s.conn.master.registry.queueFor(s.conn.Ctx, op, d, s.creator())
	if err != nil {
		return nil, err
	}
	if box.owner != nil && !box.owner.is(s.conn) {
		return nil, broker.Errorf(broker.KindInvalidDestination, op, "%s belongs to another connection", d)
	}
	return box, nil
}
