package master

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/access"
)

// maxAdvisories limits the events that are queued for publication as advisories. Further events are
// dropped, and their number is logged. Events for temporary destinations and consumers are never
// dropped, because Java clients send only to temporary destinations that an advisory has announced,
// and bridges forward only to announced consumers.
const maxAdvisories = 10000

// An advisor publishes events as ActiveMQ's advisory messages, on its own goroutine. Any goroutine
// may enqueue an event, with any lock held. If no subscription matches the event's subject (see
// advisorySubjects), enqueuing costs two atomic loads.
type advisor struct {
	master   *master
	off      bool
	watchers [len(advisorySubjects)]atomic.Int64 // for each subject, the number of non-durable subscriptions that may receive its advisories
	waiting  atomic.Int64
	lost     atomic.Int64
	inbox    inbox[Event]
	outbox   inbox[forwardedAdvisory]
	unsent   *sharedAccount // the messages in outbox
	id       string         // prefix of the advisories' message ids
	sequence uint64
	bridges  sync.Map // the keys are the *bridgePeer of the running bridges

	forwarder atomic.Pointer[localConn] // the current connection of sendForwarded
}

func (a *advisor) init(ms *master) {
	a.master, a.off = ms, ms.cfg.NoAdvisories
	a.id = ms.name("ID:") + ":-1:1:"
	a.unsent = ms.memory.open(budget.Requests, optionalPart)
	a.inbox.init()
	a.outbox.init()
}

// enqueue queues an event for publication. It does not block.
func (a *advisor) enqueue(e Event) {
	needed := e.addsWatcher() || a.wants(&e) && !broker.IsAdvisory(e.Destination)
	if !needed || a.off {
		return
	}
	if m := e.Message; m != nil && (m.Type == advisoryType || broker.IsAdvisory(m.Original)) {
		return // an advisory about a forwarded advisory could cause the next one, without end
	}
	if e.Kind == ConnectionStopped && e.Conn.Info().Protocol == internalProtocol {
		return // it had no ConnectionStarted, and may itself have forwarded an advisory
	}
	if e.Conn != nil && e.Conn == a.forwarder.Load() {
		return // a full target would be reported to itself, without end
	}
	if a.waiting.Add(1) > maxAdvisories && !essential(&e) {
		a.waiting.Add(-1)
		a.lost.Add(1)
		return
	}
	a.inbox.post(e)
}

// addsWatcher reports whether the event announces a new consumer of advisories.
func (e *Event) addsWatcher() bool {
	return e.Kind == ConsumerAdded && e.Consumer.advised != 0 && !e.update
}

// startsReplay reports whether the event's consumer now receives the advisories about the current state.
func (e *Event) startsReplay() bool {
	if e.replays {
		return true
	}
	return e.virtual == nil && e.addsWatcher() && !e.Consumer.replaysLater
}

// wants reports whether a subscription or a composite topic may match the subject of an event.
func (a *advisor) wants(e *Event) bool {
	i := subject(e)
	return a.watchers[i].Load() > 0 || a.master.rules().forwarded&(1<<i) != 0
}

func essential(e *Event) bool {
	switch e.Kind {
	case DestinationAdded, DestinationRemoved:
		return e.Destination.Kind.IsTemp()
	case ConsumerAdded, ConsumerRemoved, SubscriptionRemoved:
		return true
	}
	return false
}

func (a *advisor) run() {
	a.master.wg.Go(a.sendForwarded)
	var events []Event
	for {
		select {
		case <-a.master.ctx.Done():
			return
		case <-a.inbox.wake:
		}
		events = a.inbox.take(events)
		for i := range events {
			a.handle(&events[i])
			a.waiting.Add(-1)
		}
		clear(events)
		if n := a.lost.Swap(0); n > 0 {
			a.master.cfg.Logger.Warn("Advisories were dropped: events occurred faster than they could be published", "messages", n, "limit", maxAdvisories)
		}
	}
}

func (a *advisor) handle(e *Event) {
	if e.dispatched != nil {
		a.passBarrier(e)
		return
	}
	if e.virtual != nil && a.master.advisor.recreated(e) {
		return
	}
	if e.startsReplay() {
		a.replay(e.Consumer)
		if e.Consumer.replayDone != nil {
			a.signalReplayDone(e.Consumer)
		}
	}
	if e.replays || broker.IsAdvisory(e.Destination) {
		return
	}
	if anonymous := e.Kind.ofProducer() && e.Destination.IsZero(); anonymous && !a.master.cfg.AdviseAnonymous {
		return
	}
	to := advisoryTopic(e)
	if e.Message != nil {
		e.Message = a.master.router.asDelivered(e.Destination, e.Message)
	}
	if !a.forward(e, to) && !essential(e) {
		return
	}
	t, watchers := a.subscribers(to)
	if e.Message != nil && a.master.cfg.Access != nil {
		a.publishRestricted(e, to, append(t.listeners(), watchers...))
		return
	}
	switch {
	case t != nil && t.subscribers.Load() != nil:
		t.publish(a.message(e, to), nil, 0, true, nil)
	case len(watchers) > 0:
		publishTo(a.message(e, to), watchers)
	}
}

// publishRestricted publishes an event that contains a message. Subscribers who may not read the
// message's destination receive only the id, destination and timestamp of the message. So do
// bridges, because the readers at the other broker are unknown.
func (a *advisor) publishRestricted(e *Event, to message.Destination, all []*source) {
	var trusted, others []*source
	for _, l := range all {
		if !l.sub.ofBridge() && l.sub.conn.auth().mayInspect(access.Read, e.Destination) == nil { // the name of a subscription may have wildcards or commas
			trusted = append(trusted, l)
		} else {
			others = append(others, l)
		}
	}
	if len(trusted) > 0 {
		publishTo(a.message(e, to), trusted)
	}
	if len(others) > 0 {
		publishTo(a.message(e.withoutContent(), to), others)
	}
}

func (e Event) withoutContent() *Event {
	e.Message = &message.Message{ID: e.Message.ID, Destination: e.Message.Destination, Timestamp: e.Message.Timestamp}
	return &e
}

// publishTo posts a message to non-durable topic subscriptions.
func publishTo(m *message.Message, to []*source) {
	for _, l := range to {
		l.box.shard.inbox.post(event{kind: evPublish, sources: []*source{l}, msg: m})
	}
}

// subscribers returns an advisory topic if it exists, or else the wildcard subscriptions that match
// its name. The topic is not created for wildcard subscriptions, because that would leave advisory
// topics for every destination that ever existed.
func (a *advisor) subscribers(to message.Destination) (*topic, []*source) {
	reg := &a.master.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if t := reg.topics[to.Name]; t != nil {
		return t, nil
	}
	var watchers []*source
	for _, s := range reg.watchers.Overlapping(to.Name) {
		if s.watching(to) {
			watchers = append(watchers, s.live)
		}
	}
	return nil, watchers
}

// replay sends a new advisory subscriber the advisories of the existing objects, as ActiveMQ does.
// Java clients learn about temporary destinations in this way.
func (a *advisor) replay(s *subscription) {
	reg := &a.master.registry
	reg.mu.RLock()
	box, patterns := s.box, append([]message.Destination(nil), s.pattern...)
	for _, t := range s.topics {
		patterns = append(patterns, t.dest)
	}
	reg.mu.RUnlock()
	if box == nil || !box.isTopicSubscriber() {
		return
	}
	emit := func(e Event) {
		to := advisoryTopic(&e)
		for _, p := range patterns {
			if wildcard.Match(p.Name, to.Name) && s.conn.auth().may(access.Read, to) == nil {
				m := a.message(&e, to)
				if e.Kind == DestinationAdded && e.Destination.Kind == message.Queue && s.conn.Migrates() {
					(*properties)(&m.Properties).text("cachedSelectors", a.master.retained.selectors.describe(e.Destination, s.conn))
				}
				box.shard.inbox.post(event{kind: evPublish, sources: s.currentSources(), msg: m})
				return
			}
		}
	}
	a.emitExisting(s.advised, emit)
}

// replayAfterResume replays the temporary destinations to the resumed subscribers, one at a time, when the gate has opened. Their
// clients know nearly all of them already. Each Java client has such a subscriber, so the work can be quadratic, and must not delay the resume.
// Connections that can receive requests come first, because a request may name a reply queue whose advisory a crash has lost.
func (a *advisor) replayAfterResume(all []*subscription) {
	if !a.master.edgeGate.await(a.master.ctx) {
		return
	}
	responds := map[*connection]bool{}
	for _, s := range all {
		responds[s.conn.connection] = responds[s.conn.connection] || s.advised == 0 && !s.spec.Destination.Kind.IsTemp()
	}
	slices.SortStableFunc(all, func(a, b *subscription) int {
		return compareBools(responds[b.conn.connection], responds[a.conn.connection])
	})
	for _, s := range all {
		if !s.replaysLater || s.replayDone == nil || s.isClosed() {
			continue
		}
		a.waiting.Add(1)
		a.inbox.post(Event{Consumer: s, replays: true})
		select {
		case <-s.replayDone:
		case <-a.master.ctx.Done():
			return
		}
	}
}

// newReplayDone returns the channel on which Subscribe waits until the advisories of existing
// objects are replayed, or nil if Subscribe need not wait. There are three reasons for the wait. A
// Java client sends only to temporary destinations that an advisory has announced. Applications
// query the client's list of queues right after connecting. Without the wait, an object that is
// created right after Subscribe could be announced twice.
func (a *advisor) newReplayDone(s *subscription) chan struct{} {
	if !s.advised.replayed() {
		return nil
	}
	return make(chan struct{})
}

// signalReplayDone lets Subscribe return after the subscription's shard has dispatched the replayed
// advisories.
func (a *advisor) signalReplayDone(s *subscription) {
	a.master.registry.mu.RLock()
	box := s.box
	a.master.registry.mu.RUnlock()
	if box == nil {
		close(s.replayDone)
		return
	}
	afterDispatch(box, func() { close(s.replayDone) })
}

// replayed reports whether emitExisting emits events for one of the subjects.
func (of subjects) replayed() bool {
	return of.has("TempQueue") || of.has("TempTopic") || of.replayedBesidesTemps()
}

func (of subjects) replayedBesidesTemps() bool {
	return slices.ContainsFunc([]string{"Queue", "Topic", "Connection", "Consumer", "Producer", "NetworkBridge", virtualSubject}, of.has)
}

// emitExisting emits an event for each existing object of the given advisory subjects. Objects of
// other subjects are not visited. This keeps the cost low after a failover, when all clients
// subscribe at about the same time.
func (a *advisor) emitExisting(of subjects, emit func(Event)) {
	reg := &a.master.registry
	if of.has("TempQueue") || of.has("TempTopic") {
		for d, x := range reg.allTemps() {
			if tempOwner(x).Info().ID != unknownOwner {
				emit(ownershipOf(x).added(d))
			}
		}
	}
	if of.has("Queue") {
		for _, b := range reg.boxes() {
			if b.durable == nil && b.owner == nil {
				emit(Event{Kind: DestinationAdded, Destination: b.dest})
			}
		}
	}
	if of.has("Topic") {
		for _, t := range reg.allTopics() {
			if !broker.IsAdvisory(t.dest) && t.owner == nil {
				emit(Event{Kind: DestinationAdded, Destination: t.dest})
			}
		}
	}
	if of.has("NetworkBridge") {
		for peer := range a.bridges.Range {
			emit(Event{Kind: bridgeStarted, bridge: peer.(*bridgePeer)})
		}
		for _, c := range a.master.conns.list() {
			if peer := c.duplexPeer(); peer != nil {
				emit(Event{Kind: bridgeStarted, bridge: peer})
			}
		}
	}
	if of.has(virtualSubject) {
		for _, e := range a.master.advisor.virtualConsumers() {
			emit(e)
		}
	}
	if !of.has("Connection") && !of.has("Consumer") && !of.has("Producer") {
		return
	}
	if of.has("Consumer") {
		for _, s := range a.master.detached.standIns() {
			emit(s.standInEvent(ConsumerAdded))
		}
	}
	for _, c := range a.master.conns.list() {
		if of.has("Connection") {
			emit(Event{Kind: ConnectionStarted, Conn: c})
		}
		if of.has("Consumer") {
			for _, o := range c.subscriptions() {
				if !broker.IsAdvisory(o.spec.Destination) {
					emit(Event{Kind: ConsumerAdded, Destination: o.spec.Destination, Conn: c, Consumer: o, Count: o.consumerCount()})
				}
			}
		}
		if of.has("Producer") {
			for id, p := range c.producers() {
				if !p.to.IsZero() || a.master.cfg.AdviseAnonymous {
					emit(Event{Kind: ProducerAdded, Destination: p.to, Conn: c, Producer: id, Count: p.add(0)})
				}
			}
		}
	}
}

// countWatcher counts a subscription that may receive advisories. n is 1 when it starts and -1 when
// it ends.
func (a *advisor) countWatcher(s *subscription, n int64) {
	for i := range a.watchers {
		if s.advised&(1<<i) != 0 {
			a.watchers[i].Add(n)
		}
	}
}

// matchingSubjects returns the subjects of the advisories that a subscription may receive.
func (s *subscription) matchingSubjects() (of subjects) {
	if s.browser != nil || s.spec.IsDurable() {
		return 0
	}
	all, err := s.spec.Destination.Split()
	if err != nil {
		return 0
	}
	for _, d := range all {
		if d.Kind == message.Topic {
			of |= subjectsMatching(d.Name)
		}
	}
	return of
}

// advisorySubjects are the name elements that follow broker.AdvisoryPrefix in advisory topics.
var advisorySubjects = [...]string{
	"Queue", "Topic", "TempQueue", "TempTopic", "Connection", "Consumer", "Producer", "Expired", "NoConsumer", "MessageDLQd",
	"MessageDiscarded", "MessageDelivered", "MessageDispatched", "MessageConsumed", "SlowConsumer", "FastProducer", "FULL", virtualSubject,
	"MasterBroker", "NetworkBridge",
}

// subjects is a bit set of advisorySubjects.
type subjects uint32

func (of subjects) has(subject string) bool {
	return of&(1<<slices.Index(advisorySubjects[:], subject)) != 0
}

// subjectsOf maps an event kind to the index of its subject. The subject of a destination event
// depends on the kind of destination; see subject.
var subjectsOf = func() (list [len(advisoryTopics)]int) {
	for kind, t := range advisoryTopics {
		list[kind] = slices.Index(advisorySubjects[:], strings.TrimSuffix(t.prefix, "."))
	}
	return list
}()

// subject returns the index of an event's subject.
func subject(e *Event) int {
	if e.Kind == DestinationAdded || e.Kind == DestinationRemoved {
		return slices.Index(advisorySubjects[:4], advisoryKinds[e.Destination.Kind])
	}
	return subjectsOf[e.Kind]
}

// subjectsMatching returns the subjects of the advisory topics that a name or pattern may match.
func subjectsMatching(name string) subjects {
	for _, e := range []string{"ActiveMQ", "Advisory"} {
		first, rest, more := strings.Cut(name, ".")
		if first == ">" {
			return 1<<len(advisorySubjects) - 1
		}
		if first != "*" && first != e || !more {
			return 0
		}
		name = rest
	}
	first, _, _ := strings.Cut(name, ".")
	if first == ">" || first == "*" {
		return 1<<len(advisorySubjects) - 1
	}
	if i := slices.Index(advisorySubjects[:], first); i >= 0 {
		return 1 << i
	}
	return 0
}

// awaitDispatch waits until the advisories that are already queued for the advisory topic of e have
// been dispatched. It does not wait for a full prefetch window or for the renewal of a lapsed lease.
// The caller must hold no lock.
func (a *advisor) awaitDispatch(ctx context.Context, e Event) {
	if a.off || a.watchers[subject(&e)].Load() == 0 {
		return
	}
	a.awaitBarrier(ctx, e)
}

// awaitQueued waits until the queued events are published, if s will receive a replay of existing
// objects. Otherwise s would receive an advisory from such an event and another from the replay. The
// caller must hold no lock.
func (a *advisor) awaitQueued(ctx context.Context, s *subscription) {
	if a.waiting.Load() > 0 && s.matchingSubjects().replayed() {
		a.awaitBarrier(ctx, Event{})
	}
}

// awaitBarrier queues e as a barrier and waits for passBarrier.
func (a *advisor) awaitBarrier(ctx context.Context, e Event) {
	e.dispatched = make(chan struct{})
	a.waiting.Add(1)
	a.inbox.post(e)
	select {
	case <-e.dispatched:
	case <-ctx.Done():
	case <-a.master.ctx.Done():
	}
}

// passBarrier closes e.dispatched after each shard with a subscriber has dispatched the earlier
// advisories. A barrier without an event kind waits for no shard.
func (a *advisor) passBarrier(e *Event) {
	if e.Kind == 0 {
		close(e.dispatched)
		return
	}
	t, watchers := a.subscribers(advisoryTopic(e))
	boxes := map[*shard]*mailbox{}
	for _, l := range append(t.listeners(), watchers...) {
		boxes[l.box.shard] = l.box
	}
	dispatched := e.dispatched // the advisor reuses e
	if len(boxes) == 0 {
		close(dispatched)
		return
	}
	var remaining atomic.Int64
	remaining.Store(int64(len(boxes)))
	for _, box := range boxes {
		afterDispatch(box, func() {
			if remaining.Add(-1) == 0 {
				close(dispatched)
			}
		})
	}
}

// afterDispatch calls f on the shard of box, after the shard has dispatched the messages that were
// posted to it earlier. A shard dispatches between two rounds of events, so f runs in the second.
func afterDispatch(box *mailbox, f func()) {
	inbox := &box.shard.inbox
	inbox.post(event{kind: evFunc, box: box, call: func() {
		inbox.post(event{kind: evFunc, box: box, call: f})
	}})
}
