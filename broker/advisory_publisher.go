package broker

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
)

// maxAdvisories bounds the events that wait to become advisories. More of them
// are lost, and the log says how many. What others cannot work without is not lost:
// Java clients send to no temporary destination that they have not heard of, and bridges
// forward nothing to consumers that they have not heard of.
const maxAdvisories = 10000

// An advisor publishes what happens as ActiveMQ's advisory messages. Events are
// told on any goroutine, with any lock held; its own one publishes them. While
// nobody subscribes to advisories of its subject an event costs it a look at a number.
type advisor struct {
	r        *master
	off      bool
	watchers [len(advisorySubjects)]atomic.Int64 // live subscriptions that may take advisories of each subject
	waiting  atomic.Int64
	lost     atomic.Int64
	inbox    inbox[Event]
	id       string // of its messages, without their number
	sequence uint64
}

func (a *advisor) init(r *master) {
	a.r, a.off = r, r.cfg.NoAdvisories
	a.id = r.name("ID:") + ":-1:1:"
	a.inbox.init()
}

// tell takes an event. It does not block.
func (a *advisor) enqueue(e Event) {
	comes := e.Kind == ConsumerAdded && e.Consumer.advised != 0
	if !comes && (a.watchers[subject(&e)].Load() == 0 || isAdvisory(e.Destination)) || a.off {
		return
	}
	if a.waiting.Add(1) > maxAdvisories && !essential(&e) {
		a.waiting.Add(-1)
		a.lost.Add(1)
		return
	}
	a.inbox.post(e)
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
	var events []Event
	for {
		select {
		case <-a.r.ctx.Done():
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
			a.r.cfg.Logger.Warn("advisories were lost: more happened than could be published", "messages", n, "limit", maxAdvisories)
		}
	}
}

func (a *advisor) handle(e *Event) {
	if e.virtual != nil && a.r.recreated(e) {
		return
	}
	if e.Kind == ConsumerAdded && e.virtual == nil && e.Consumer.advised != 0 {
		a.replay(e.Consumer)
		if e.Consumer.replayDone != nil {
			a.signalReplayDone(e.Consumer)
		}
	}
	if isAdvisory(e.Destination) || e.Kind.ofProducer() && e.Destination.IsZero() {
		return // ActiveMQ tells nothing of producers without a destination either
	}
	to := advisoryTopic(e)
	t, watchers := a.subscribers(to)
	if e.Message != nil && a.r.cfg.Access != nil {
		a.publishRestricted(e, to, append(t.listeners(), watchers...))
		return
	}
	switch {
	case t != nil && t.subscribers.Load() != nil:
		t.publish(a.message(e, to), nil, 0, true)
	case len(watchers) > 0:
		publishTo(a.message(e, to), watchers)
	}
}

// confide tells of an event with a message. Those who may not read from its destination are
// told which one it is, and not what it says.
func (a *advisor) publishRestricted(e *Event, to message.Destination, all []*source) {
	var trusted, others []*source
	for _, l := range all {
		if l.sub.conn.mayAll(access.Read, e.Destination) == nil { // the name of a subscription may have wildcards or commas
			trusted = append(trusted, l)
		} else {
			others = append(others, l)
		}
	}
	if len(trusted) > 0 {
		publishTo(a.message(e, to), trusted)
	}
	if len(others) > 0 {
		bare := *e
		bare.Message = &message.Message{ID: e.Message.ID, Destination: e.Message.Destination, Timestamp: e.Message.Timestamp}
		publishTo(a.message(&bare, to), others)
	}
}

// give has live subscriptions get a message.
func publishTo(m *message.Message, to []*source) {
	for _, l := range to {
		l.box.shard.inbox.post(event{kind: evPublish, sources: []*source{l}, msg: m})
	}
}

// audience gives an advisory topic, which is there if somebody has named it, or
// else the subscriptions with wildcards that match it: the topic is not made for
// them, there would be one more for each destination that ever was.
func (a *advisor) subscribers(to message.Destination) (*topic, []*source) {
	reg := &a.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if t := reg.topics[to.Name]; t != nil {
		return t, nil
	}
	var watchers []*source
	for s := range reg.watchers.candidates(to.Name) {
		if s.watching(to) {
			watchers = append(watchers, s.live)
		}
	}
	return nil, watchers
}

// replay tells a new subscriber to advisories what is there already, as
// ActiveMQ does: its clients learn so which temporary destinations there are.
func (a *advisor) replay(s *Subscription) {
	reg := &a.r.registry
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
			if Match(p.Name, to.Name) && s.conn.may(access.Read, to) == nil {
				box.shard.inbox.post(event{kind: evPublish, sources: s.currentSources(), msg: a.message(&e, to)})
				return
			}
		}
	}
	a.emitExisting(s.advised, emit)
}

// introduces returns what the beginning of a subscription waits for: a client that asks for
// destinations must know those that are there when it is told that it listens. It sends to no
// temporary one before it has heard of it, and programs ask its list of queues right away.
func (a *advisor) newReplayDone(s *Subscription) chan struct{} {
	if !slices.ContainsFunc(advisorySubjects[:4], s.advised.has) {
		return nil
	}
	return make(chan struct{})
}

// introduced lets a subscription go on when its shard has handed out what it was given.
func (a *advisor) signalReplayDone(s *Subscription) {
	a.r.registry.mu.RLock()
	box := s.box
	a.r.registry.mu.RUnlock()
	if box == nil {
		close(s.replayDone)
		return
	}
	inbox := &box.shard.inbox
	inbox.post(event{kind: evFunc, box: box, call: func() {
		// Between two rounds everything is handed out.
		inbox.post(event{kind: evFunc, box: box, call: func() { close(s.replayDone) }})
	}})
}

// present tells what is there of some subjects, and looks at nothing else: all clients
// subscribe at about the same time after a change of master.
func (a *advisor) emitExisting(of subjects, emit func(Event)) {
	reg := &a.r.registry
	if of.has("TempQueue") || of.has("TempTopic") {
		for d, x := range reg.allTemps() {
			emit(Event{Kind: DestinationAdded, Destination: d, Conn: tempOwner(x)})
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
			if !isAdvisory(t.dest) && t.owner == nil {
				emit(Event{Kind: DestinationAdded, Destination: t.dest})
			}
		}
	}
	if of.has(virtualSubject) {
		for _, e := range a.r.virtualConsumers() {
			emit(e)
		}
	}
	if !of.has("Connection") && !of.has("Consumer") && !of.has("Producer") {
		return
	}
	for _, c := range a.r.connections() {
		if of.has("Connection") {
			emit(Event{Kind: ConnectionStarted, Conn: c})
		}
		if of.has("Consumer") {
			for _, o := range c.subscriptions() {
				if !isAdvisory(o.spec.Destination) {
					emit(Event{Kind: ConsumerAdded, Destination: o.spec.Destination, Conn: c, Consumer: o, Count: o.consumerCount()})
				}
			}
		}
		if of.has("Producer") {
			for id, p := range c.producers() {
				if !p.to.IsZero() {
					emit(Event{Kind: ProducerAdded, Destination: p.to, Conn: c, Producer: id, Count: p.add(0)})
				}
			}
		}
	}
}

// watches notes a live subscription that may take advisories, or its end.
func (a *advisor) countWatcher(s *Subscription, n int64) {
	for i := range a.watchers {
		if s.advised&(1<<i) != 0 {
			a.watchers[i].Add(n)
		}
	}
}

// adviseAbout gives the subjects of the advisories that a subscription may get.
func (s *Subscription) matchingSubjects() (of subjects) {
	if s.browser != nil || s.spec.durable() {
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

const advisoryPrefix = "ActiveMQ.Advisory."

// isAdvisory reports whether d is an advisory topic, or all of several.
func isAdvisory(d message.Destination) bool {
	return d.Kind == message.Topic && strings.HasPrefix(d.Name, advisoryPrefix)
}

// advisorySubjects are what stands behind the prefix in the names of advisory topics.
var advisorySubjects = [...]string{
	"Queue", "Topic", "TempQueue", "TempTopic", "Connection", "Consumer", "Producer", "Expired", "NoConsumer", "MessageDLQd",
	"MessageDiscarded", "MessageDelivered", "MessageDispatched", "MessageConsumed", "SlowConsumer", "FastProducer", "FULL", virtualSubject,
}

// subjects are a set of advisorySubjects.
type subjects uint32

func (of subjects) has(subject string) bool {
	return of&(1<<slices.Index(advisorySubjects[:], subject)) != 0
}

// subjectsOf says for each kind of event which subject it has; destinations have their own.
var subjectsOf = func() (list [len(advisoryTopics)]int) {
	for kind, t := range advisoryTopics {
		list[kind] = slices.Index(advisorySubjects[:], strings.TrimSuffix(t.prefix, "."))
	}
	return list
}()

// subject gives the index of an event's subject.
func subject(e *Event) int {
	if e.Kind == DestinationAdded || e.Kind == DestinationRemoved {
		return slices.Index(advisorySubjects[:4], advisoryKinds[e.Destination.Kind])
	}
	return subjectsOf[e.Kind]
}

// adviseAbout gives the subjects of the advisory topics that a name may match.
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
