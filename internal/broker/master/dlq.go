package master

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// ActiveMQ's names for the properties that are added to a dead letter.
const (
	propCause      = "dlqDeliveryFailureCause"
	propExpiration = "originalExpiration"
	propMode       = "originalDeliveryMode"
)

// propSubscription names the durable subscription from which a message was dead-lettered, so that a
// retry returns it only to that subscription. ActiveMQ has no such property.
const propSubscription = "originalSubscription"

// propUnrouted marks the dead letter of a scheduled message that could not be routed. No rule has
// copied that message, so a retry routes it. ActiveMQ has no such property.
const propUnrouted = "originalUnrouted"

// propUnverified marks a dead letter that a client has sent, and may have forged; see checkVerified.
const propUnverified = "quorate-unverified-origin"

// propFailedAt names the broker from which a bridge has brought a topic's dead letter; see withFailedAt.
const propFailedAt = "quorate-dead-lettered-at"

// propTopic names the topic of a dead letter from a consumer queue with wildcards, because the name of
// that queue does not identify the topic. A retry restores it. ActiveMQ has no such property. The prefix
// keeps the name apart from the properties of applications. Beside propSubscription, it names the topics of that
// subscription if the original destination is none of them.
const propTopic = "quorate-original-topic"

// rejectedCause is recorded in a dead letter whose consumer gave no cause.
const rejectedCause = "Rejected by the consumer"

// A deadLetterRouter is the part of a master that decides where a dead letter goes, and where a retry returns
// it. The pending moves belong to the shards; see dlqMoves.
type deadLetterRouter struct{ master *master }

// moveToDLQ moves an undeliverable message to its dead letter queue, or discards it. The machine
// holds the entry until the move completes.
func (s *shard) moveToDLQ(box *mailbox, e *queue.Entry, cause queue.Cause) {
	if e.Expires == rejectedExpiry && e.Note != "" {
		cause, e.Expires = queue.Rejected, 0
		if m, ok := e.Value.(*message.Message); ok {
			e.Expires = m.Expiration // the message may stay in its queue
		}
	}
	box.pendingMoves++
	put(&box.dying, e, nil)
	if e.Volatile {
		box.dyingBytes += e.Size
	}
	// A move to a queue reuses the stored body. A topic or a composite destination needs the body
	// in memory.
	needsBody := func(to message.Destination) bool { return to.Kind.IsTopic() || s.master.rules().routesDeadLetters(to) }
	if m, ok := e.Value.(*message.Message); ok && !(e.Bare && needsBody(box.fateOf(e, m, cause).to)) {
		s.moveMessageToDLQ(box, e, m, e.Bare, cause)
		return
	}
	s.loadForMove(box, e, func(m *message.Message) { s.moveMessageToDLQ(box, e, m, false, cause) })
}

// loadForMove reads the message of a pending move with its body, and passes it to fn. If the
// message no longer exists, it ends the move instead. The read may wait; see moveReads.
func (s *shard) loadForMove(box *mailbox, e *queue.Entry, fn func(*message.Message)) {
	box.reads.waiting = append(box.reads.waiting, request{box: box, query: &queue.Query{Entries: []*queue.Entry{e}}, key: box.offloaded, retry: true, then: func(p *page) {
		if len(p.entries) == 0 {
			// The message no longer exists. If it was persistent, it was counted when it left the
			// store. If it was non-persistent and offloaded to disk, it is lost.
			s.settleMoved(&exit{box: box, entry: e, reason: ledger.SpillLost})
			return
		}
		fn(p.entries[0].Value.(*message.Message))
	}})
	box.startReads()
}

// moveReads limits the bodies that a mailbox reads for its dead letters, because a whole prefetch can fail or expire at once.
type moveReads struct {
	waiting []request
	started map[*queue.Entry]int // the size of each message, until its move ends or its read fails
	bytes   int                  // the sum of started
}

// startReads starts the waiting reads up to maxDyingBytes, or all of them before an ended mailbox drops its offloaded messages.
func (b *mailbox) startReads() {
	r := &b.reads
	for len(r.waiting) > 0 && (r.bytes < maxDyingBytes || b.deleted.Load()) {
		e := r.waiting[0].query.Entries[0]
		put(&r.started, e, e.Size)
		r.bytes += e.Size
		b.shard.loader.inbox.post(r.waiting[0])
		r.waiting[0], r.waiting = request{}, r.waiting[1:]
	}
	if len(r.started) == 0 {
		*r = moveReads{}
	}
}

// endRead lets the next reads use the memory of e.
func (b *mailbox) endRead(e *queue.Entry) {
	b.reads.bytes -= b.reads.started[e]
	delete(b.reads.started, e)
	b.startReads()
}

// moveMessageToDLQ continues moveToDLQ. bare means that m lacks its body.
func (s *shard) moveMessageToDLQ(box *mailbox, e *queue.Entry, m *message.Message, bare bool, cause queue.Cause) {
	if cause == queue.AfterPurge {
		s.moves.add(s, dlqMove{box: box, entry: e, msg: m, reason: ledger.Purged, bin: box.purgeBin})
		return
	}
	fate := box.fateOf(e, m, cause)
	to := fate.to
	failed := cause == queue.Rejected || cause == queue.Exhausted
	if failed && to.IsZero() && !fate.discarded {
		s.hold(box, e, "A consumer rejected a message that has no further dead letter queue: the message stays in its queue")
		return
	}
	b := dlqMove{box: box, entry: e, msg: m, bare: bare, reason: deadLetterReasons[cause].moved, cause: causeText(m, e, box, cause), fate: fate, unreported: &cause}
	if to.IsZero() {
		b.reason = deadLetterReasons[cause].discarded
		duplicate := cause == queue.Rejected && !e.Volatile && strings.HasPrefix(e.Note, broker.CauseDuplicate)
		if duplicate || cause == queue.Overflow && box.binsOverflow(e, m) {
			s.moveToBin(b)
		} else {
			s.moves.add(s, b)
		}
		return
	}
	if start := &box.startExcess; cause == queue.Overflow && (start.messages > 0 || start.bytes > 0) {
		*start, b.startExcess = start.minus(pendingVolume(e, m)), true
	}
	s.addDeadLetter(b)
}

// passOnStartExcess adds a dead letter to the start excess of its targets, so that the bin keeps the
// message that the letter displaces there; see binsOverflow.
func (b *dlqMove) passOnStartExcess() {
	if !b.startExcess {
		return
	}
	b.startExcess = false // the move may be retried
	v := storedVolume(b.entry, b.letter)
	for _, box := range b.to.boxes {
		if box.policy().Overflow == policy.OverflowDropOldest {
			box.shard.inbox.post(event{kind: evFunc, box: box, call: func() { box.startExcess = box.startExcess.plus(v) }})
		}
	}
}

// addDeadLetter resolves the destination of a dead letter, and queues its move.
func (s *shard) addDeadLetter(b dlqMove) {
	letter := deadLetter(s.master.identities.asCopy(b.msg), b.box, b.fate, b.cause, s.master.now())
	if retryable(b.msg) && s.master.deadLetters.keepsOriginIn(b.box.dest, b.box.dest, b.msg) {
		keepOrigin(letter, b.msg)
	} else if b.box.durable != nil && !b.box.isOriginOf(letter) { // the rule that led to the subscription is gone
		letter.Properties = append(letter.Properties, message.Property{Name: propTopic, Value: b.box.dest.Name})
	} else if b.box.dest.Kind == message.Queue && hasWildcard(b.box.dest.Name) {
		seen := s.master.router.asDelivered(b.box.dest, b.msg)
		from := seen.Original
		if seen.Destination.Kind == message.Topic && session.IsQueue(b.box.dest.Name) { // see VirtualTopic.Original
			from = seen.Destination
		}
		if from.Kind == message.Topic {
			letter.Properties = append(letter.Properties, message.Property{Name: propTopic, Value: from.Name})
		}
	}
	b.letter = b.box.withDelay(letter, b.entry)
	s.resolveDLQ(b)
}

// keepsOriginIn reports whether a dead letter keeps its first origin when it fails in d, or is moved there from the
// queue from. Of several copies, only the one at the letter's destination does, or a retry would duplicate the message.
func (dl *deadLetterRouter) keepsOriginIn(d, from message.Destination, m *message.Message) bool {
	ms := dl.master
	if !hasFailed(m) || m.Original.IsZero() || ms.rules().isDLQ(m.Original) {
		return false // no origin is worth keeping
	}
	if from != m.Destination && !dl.onlyCopy(from, m) {
		return false
	}
	if ms.rules().isDLQ(d) || d == sharedQueueOf(&ms.policy(d).DeadLetter) {
		return true
	}
	return ms.rules().isDLQ(m.Destination) && dl.onlyCopy(d, m)
}

// onlyCopy reports whether the rules store m nowhere but in the queue d.
func (dl *deadLetterRouter) onlyCopy(d message.Destination, m *message.Message) bool {
	rt, err := dl.master.router.plannedRoute(m.Destination)
	if err != nil || d.Kind != message.Queue {
		return false
	}
	stores := func(to message.Destination) bool {
		return to.Kind == message.Queue || len(dl.master.registry.durablesOf(to.Name)) > 0
	}
	return !slices.ContainsFunc(rt.legs, func(l leg) bool { return l.to != d && l.takes(m) && stores(l.to) })
}

// keepOrigin gives letter the origin of the earlier dead letter that has failed in its dead letter queue.
// A retry to that queue would remove the dead letter fields, and no further retry would find the origin.
func keepOrigin(letter, earlier *message.Message) {
	letter.Original = earlier.Original
	for _, p := range earlier.Properties {
		if describesOrigin(p) {
			letter.Properties = append(letter.Properties, p)
		}
	}
}

// describesOrigin reports whether p complements the original destination of a dead letter.
func describesOrigin(p message.Property) bool {
	switch p.Name {
	case propSubscription, propUnrouted, propUnverified, propTopic, propFailedAt:
		return true
	}
	return false
}

// describesFailure reports whether p is one of ActiveMQ's properties of a dead letter.
func describesFailure(p message.Property) bool {
	return p.Name == propCause || p.Name == propExpiration || p.Name == propMode
}

// addResolved queues the move of a dead letter to g. It reads a missing body if g needs it.
func (s *shard) addResolved(b dlqMove, g dlqTarget) {
	if b.bare && (g.topic != nil || g.route != nil) { // a reload has changed the destination since moveToDLQ
		s.loadForMove(b.box, b.entry, func(m *message.Message) {
			b.msg, b.bare = m, false
			s.addDeadLetter(b)
		})
		return
	}
	b.to = g
	s.moves.add(s, b)
}

// deadLetterReasons maps each cause to two exit reasons: one if the message is dead-lettered, and
// one if it is discarded.
var deadLetterReasons = [...]struct{ moved, discarded ledger.Reason }{
	queue.Expired:   {ledger.Expired, ledger.ExpiredDiscarded},
	queue.Exhausted: {ledger.RedeliveryLimit, ledger.FailedDiscarded},
	queue.Rejected:  {ledger.Rejected, ledger.FailedDiscarded},
	queue.Overflow:  {ledger.QueueFull, ledger.QueueFullDiscarded},
}

// nonPersistent reports whether the dead letter policy treats a message as non-persistent. In a
// temporary queue, where all messages are only in memory, the delivery mode that the sender chose
// decides.
func (b *mailbox) nonPersistent(e *queue.Entry, m *message.Message) bool {
	return e.Volatile && (b.dest.Kind != message.TempQueue || !m.Persistent)
}

// A letterFate holds the origin, destination and time to live of a dead letter, or records that the message is discarded.
type letterFate struct {
	from, to  message.Destination // see deadLettersTo
	life      time.Duration
	discarded bool
}

// fateOf decides the fate of an undeliverable message. In a durable subscription to several topics, the policy of
// the message's own topic decides, as in ActiveMQ. Only a message that the subscription's policy also discards is destroyed.
func (b *mailbox) fateOf(e *queue.Entry, m *message.Message, cause queue.Cause) letterFate {
	if b.isTopicSubscriber() {
		return letterFate{discarded: true}
	}
	volatile, p, from := b.nonPersistent(e, m), b.policy().DeadLetter, b.destination(m)
	if b.durable != nil && b.wildcard && !b.shard.master.rules().Policies.Drop.All {
		names, found := b.topicsOf(m), false
		if len(names) == 0 && p.Discards(volatile, cause) { // the rules have changed, so the topic is unknown
			p = policy.Default().DeadLetter
		}
		ordinary := slices.DeleteFunc(slices.Clone(names), message.IsReservedTopic) // first, because the subscriber may skip a retry under another name
		for _, name := range append(ordinary, names...) {
			if own := b.topicDeadLetter(name, cause); !own.Discards(volatile, cause) && (!found || own.KeepsLonger(&p)) {
				if p, found = own, true; !from.Composite() { // the list of a bridge's subscription stays whole
					from = message.Destination{Kind: message.Topic, Name: name}
				}
			}
		}
	}
	if p.Discards(volatile, cause) {
		return letterFate{discarded: true}
	}
	return letterFate{from: from, to: b.deadLettersTo(&p, e, m, from, cause), life: p.Expiration}
}

// topicDeadLetter returns the dead letter policy of one topic of a subscription. If the limits of that topic might not
// have removed the message, the result keeps it.
func (b *mailbox) topicDeadLetter(name string, cause queue.Cause) policy.DeadLetter {
	topic := b.shard.master.policy(message.Destination{Kind: message.Topic, Name: name})
	p := topic.DeadLetter
	if wouldAlsoRemove(topic, b.policy(), cause) {
		return p
	}
	if p.Kind == policy.DeadLetterDiscard {
		p = policy.Default().DeadLetter
	}
	p.ProcessFailed, p.ProcessNonPersistent, p.TopicForTopics, p.Expiration = true, true, false, 0
	return p
}

// wouldAlsoRemove reports whether the policy of a topic would have removed a message that the policy
// of its subscription has removed.
func wouldAlsoRemove(topic, sub *policy.Policy, cause queue.Cause) bool {
	asStrict := func(limit, other int64) bool { return other <= 0 || limit > 0 && limit <= other }
	givesUpAsSoon := asStrict(int64(topic.MaxRedeliveries)+1, int64(sub.MaxRedeliveries)+1)
	switch cause {
	case queue.Expired:
		return true
	case queue.Exhausted:
		return givesUpAsSoon
	case queue.Rejected: // with a redelivery delay, only the last rejection removes a message
		return topic.RedeliveryDelay <= 0 || sub.RedeliveryDelay > 0 && givesUpAsSoon
	case queue.Overflow:
		return topic.Overflow == policy.OverflowDropOldest && asStrict(topic.QueueMessages, sub.QueueMessages) && asStrict(topic.QueueBytes, sub.QueueBytes)
	}
	return false
}

// deadLettersTo returns the dead letter destination for a message of the mailbox, or the zero
// Destination if there is none. A dead letter that fails again can go only to the shared dead
// letter queue, because each individual dead letter queue would otherwise create the next, without
// end. A dead letter that is already in the shared queue, or that expires in a dead letter queue,
// has no destination.
func (b *mailbox) deadLettersTo(p *policy.DeadLetter, e *queue.Entry, m *message.Message, from message.Destination, cause queue.Cause) message.Destination {
	if discard, _ := m.Property(message.DiscardOnExpiry); discard == true && cause == queue.Expired {
		if id, limited := m.Property(session.ExpiryOf); !limited || id == m.ID {
			return message.Destination{}
		}
	}
	failsAgain := b.isDLQ() && isDeadLetter(m)
	if failsAgain && (p.Kind == policy.DeadLetterIndividual || cause == queue.Expired) {
		return message.Destination{}
	}
	to := b.shard.master.deadLetters.destination(p, b, from)
	if to.Kind.IsTopic() && isDeadLetter(m) && b.mayLoop(e, m, letterFate{from: from, to: to, life: p.Expiration}, cause) {
		to = sharedQueueOf(p) // with wildcard subscribers, each round through a topic would multiply the copies
	}
	if to == b.dest && b.durable == nil {
		return message.Destination{}
	}
	return to
}

// mayLoop reports whether a dead letter that has failed again could keep passing through the topic fate.to.
func (b *mailbox) mayLoop(e *queue.Entry, m *message.Message, fate letterFate, cause queue.Cause) bool {
	if cause == queue.Expired || cause == queue.Overflow {
		return true // such a cycle needs no consumer
	}
	return b.mayReceiveFrom(fate.to) || mayCirculate(m, b.recipientsOf(e, m, fate, cause))
}

// recipientsOf returns the mailboxes of a dead letter topic that would select the dead letter of m.
func (b *mailbox) recipientsOf(e *queue.Entry, m *message.Message, fate letterFate, cause queue.Cause) []*mailbox {
	ms := b.shard.master
	letter := b.withDelay(deadLetter(m, b, fate, causeText(m, e, b, cause), ms.now()), e)
	return slices.DeleteFunc(slices.Clone(ms.rules().deadLetterTargets(fate.to.Name)), func(box *mailbox) bool { return !box.accepts(letter, nil) })
}

// unroutableLetter returns the dead letter of a scheduled message that cannot reach its
// destination. It returns nil if the policies of all its parts discard such a message.
func (dl *deadLetterRouter) unroutableLetter(m *message.Message, cause error) *message.Message {
	ms := dl.master
	rt, err := ms.router.plannedRoute(m.Destination)
	persistent := m.Persistent || err == nil && rt.persistent
	var p *policy.DeadLetter
	parts, _ := m.Destination.Split() // the send has checked the list
	for _, one := range parts {
		own := ms.policy(one).DeadLetter
		own.TopicForQueues, own.TopicForTopics = false, false // a topic without a subscriber would drop the message
		volatile := !persistent && !ms.rules().forcesPersistent(one) || one.Kind.IsTemp()
		if !own.Discards(volatile, queue.Rejected) && (p == nil || own.KeepsLonger(p)) {
			p = &own
		}
	}
	if p == nil {
		return nil
	}
	from := &mailbox{dest: m.Destination}
	fate := letterFate{from: m.Destination, to: dl.destination(p, from, m.Destination), life: p.Expiration}
	letter := deadLetter(m, from, fate, cause.Error(), ms.now()).With(propUnrouted, true)
	if len(letter.AppendHeader(nil)) > store.MaxHeader {
		return minimalDeadLetter(letter)
	}
	return letter
}

// isTopicSubscriber reports whether the mailbox belongs to a non-durable topic subscription. Its
// messages are never dead-lettered.
func (b *mailbox) isTopicSubscriber() bool { return b.dest.Kind.IsTopic() && b.durable == nil }

// maxDLQName limits the name of an individual dead letter queue, in bytes. The shared queue is used
// instead of a longer name.
const maxDLQName = 1024

// sharedQueueOf returns the shared dead letter queue.
func sharedQueueOf(p *policy.DeadLetter) message.Destination {
	if p.Queue == "" || len(p.Queue) > store.MaxName { // a queue with that name cannot be created
		return message.Destination{Kind: message.Queue, Name: policy.Default().DeadLetter.Queue}
	}
	return message.Destination{Kind: message.Queue, Name: p.Queue}
}

// destination applies p to a message of b whose origin is from. No limit refuses a dead letter queue. Once half of
// the destinations exist, a new one therefore needs a source that bounds their number; see deadLetterCreator. Other letters
// share one queue. It has the strategy's affixes, because the shared dead letter queue can have other readers and limits.
func (dl *deadLetterRouter) destination(p *policy.DeadLetter, b *mailbox, from message.Destination) message.Destination {
	ms := dl.master
	to, reg := ms.rules().confined(b.deadLetterDestination(p, from.Name)), &ms.registry
	individual := to.Kind == message.Queue && to != sharedQueueOf(p)
	if !individual || !reg.resources.halfOfDestinations() || reg.has(to) {
		return to
	}
	perDurable := p.PerDurable && b.durable != nil
	limitsUsers := reg.resources.limit[resDestination].user != nil
	uncharged := func() bool { return ms.rules().Policies.DeadLetterTo(from) || !reg.has(from) }
	if perDurable || limitsUsers && uncharged() {
		common := *p
		common.PerDurable = false
		return b.deadLetterDestination(&common, "Quorate.Overflow")
	}
	return to
}

// deadLetterDestination returns the destination that p gives a dead letter of the mailbox. As in ActiveMQ, an
// individual name consists of the prefix, the source name, ".client:name" for a durable
// subscription if PerDurable is set, and the suffix.
func (b *mailbox) deadLetterDestination(p *policy.DeadLetter, source string) message.Destination {
	shared := sharedQueueOf(p)
	if p.Kind != policy.DeadLetterIndividual || b.dest.Kind.IsTemp() { // any client can choose any temporary name
		return shared
	}
	prefix, suffix, topic := p.QueuePrefix, p.QueueSuffix, p.TopicForQueues
	if b.dest.Kind.IsTopic() {
		prefix, suffix, topic = p.TopicPrefix, p.TopicSuffix, p.TopicForTopics
	}
	name := prefix + source
	if p.PerDurable && b.durable != nil {
		name += "." + b.durable.Client + ":" + b.durable.Name
	}
	name += suffix
	switch {
	case len(name) > maxDLQName || (message.Destination{Kind: message.Queue, Name: name}).Composite():
		return shared
	case topic:
		return message.Destination{Kind: message.Topic, Name: name}
	case session.IsQueue(name): // the MQTT session would consume or delete its own dead letters
		return shared
	}
	return message.Destination{Kind: message.Queue, Name: name}
}

// isDLQ reports whether the mailbox is the dead letter queue of any policy.
func (b *mailbox) isDLQ() bool {
	if b.dest.Kind != message.Queue {
		return false
	}
	rules := b.shard.master.rules()
	known := b.dlqCache.Load()
	if known>>1 != rules.serial {
		if known = rules.serial << 1; rules.Policies.IsDLQ(b.dest.Name) {
			known |= 1
		}
		b.dlqCache.Store(known)
	}
	return known&1 == 1
}

func (rs *ruleSet) isDLQ(d message.Destination) bool {
	return d.Kind == message.Queue && rs.Policies.IsDLQ(d.Name)
}

// minimalDeadLetter shortens a dead letter whose header is too long. It removes the properties that
// the broker added, except for propCause, which stays with an empty value to mark the message as a
// dead letter. The origin stays whole or not at all, because a retry must reach only that origin.
func minimalDeadLetter(letter *message.Message) *message.Message {
	c := *letter
	if c.Identity = ""; !isDeadLetter(letter) {
		return &c
	}
	c.Properties = slices.DeleteFunc(slices.Clone(letter.Properties), describesFailure)
	c.Properties = append(c.Properties, message.Property{Name: propCause, Value: ""})
	if slices.ContainsFunc(c.Properties, describesOrigin) && len(c.AppendHeader(nil)) > store.MaxHeader {
		c.Properties, c.Original = slices.DeleteFunc(c.Properties, describesOrigin), message.Destination{}
	}
	return &c
}

func isDeadLetter(m *message.Message) bool {
	_, ok := m.Property(propCause)
	return ok
}

func causeText(m *message.Message, e *queue.Entry, box *mailbox, cause queue.Cause) string {
	switch cause {
	case queue.Expired:
		return fmt.Sprintf("java.lang.Throwable: Message Expired. Expiration:%d", m.Expiration)
	case queue.Exhausted:
		return fmt.Sprintf("Delivery[%d] exceeds redelivery policy limit: %d", e.Count, box.policy().MaxRedeliveries)
	case queue.Overflow:
		return "The queue was full"
	}
	if e.Note != "" {
		return e.Note
	}
	return rejectedCause
}

// deadLetter returns the copy of m for the dead letter queue. As in ActiveMQ, the copy is always
// persistent, and properties record the original delivery mode and expiration.
func deadLetter(m *message.Message, box *mailbox, fate letterFate, cause string, now int64) *message.Message {
	m = withoutReached(m)
	c := *m
	c.Properties = make([]message.Property, 0, len(m.Properties)+4)
	for _, p := range m.Properties {
		replaced := p.Name == propCause || p.Name == propExpiration && m.Expiration != 0
		if !replaced && !describesOrigin(p) {
			c.Properties = append(c.Properties, p)
		}
	}
	c.Properties = append(c.Properties, message.Property{Name: propCause, Value: cause})
	if _, noted := c.Property(propExpiration); !noted {
		c.Properties = append(c.Properties, message.Property{Name: propExpiration, Value: m.Expiration})
	}
	if !m.Persistent {
		c.Properties = append(c.Properties, message.Property{Name: propMode, Value: "NON_PERSISTENT"})
	}
	if c.Original = fate.from; box.durable != nil {
		c.Properties = append(c.Properties, message.Property{Name: propSubscription, Value: box.name})
	}
	c.Destination, c.Persistent, c.Expiration = fate.to, true, 0
	if fate.life > 0 {
		c.Expiration = now + fate.life.Milliseconds()
	}
	return &c
}

// routesDeadLetters reports whether the dead letters for d need its route: a composite destination
// or a mirror covers d, or one of its consumer queues.
func (rs *ruleSet) routesDeadLetters(d message.Destination) bool {
	if d.Kind != message.Topic {
		return rs.applyTo(d)
	}
	return rs.isComposite(d) || slices.ContainsFunc(rs.deadLetterTargets(d.Name), func(b *mailbox) bool { return b.durable == nil && rs.applyTo(b.dest) })
}

// mayReceiveFrom reports whether a dead letter topic may lead back to the mailbox.
func (b *mailbox) mayReceiveFrom(topic message.Destination) bool {
	rules := b.shard.master.rules()
	return rules.routesDeadLetters(topic) || slices.Contains(rules.deadLetterTargets(topic.Name), b)
}

// createTarget creates the destination of a dead letter, and those that it is forwarded to. It blocks.
func (dl *deadLetterRouter) createTarget(letter *message.Message) (g dlqTarget, err error) {
	ms := dl.master
	d := letter.Destination
	g.epoch = ms.registry.epoch.Load()
	if d.Kind.IsTopic() {
		g.topic, err = ms.registry.topic(createDLQOp, d)
	} else {
		g.boxes = make([]*mailbox, 1)
		g.boxes[0], err = ms.queueFor(ms.ctx, createDLQOp, d, ms.deadLetterCreator(letter))
	}
	if err != nil {
		return g, err
	}
	rules := ms.rules()
	if d.Kind.IsTopic() {
		rules.awaitDeclared() // a missing consumer queue of a virtual topic would receive no copy
		if !rules.isComposite(d) {
			g.boxes = rules.deadLetterTargets(d.Name)
		}
	}
	if !rules.routesDeadLetters(d) {
		return g, nil
	}
	if g.route, err = ms.router.routeFor(ms.ctx, createDLQOp, d, letter, nil); err != nil && ms.host.ShouldLog("forward "+d.Name) {
		ms.logFailure(err, "Cannot forward dead letters; they go to the composite destination itself", "destination", d.String())
	}
	return g, nil
}

// forward applies the route of a composite dead letter destination to one dead letter. If no other
// queue or durable subscription takes the dead letter, it goes to the composite destination itself.
func (b *dlqMove) forward() {
	g := &b.to
	rt := g.route
	if g.route = nil; rt == nil {
		return
	}
	if isDeadLetter(b.msg) && (b.reason == ledger.Expired || b.reason == ledger.QueueFull) {
		return // a dead letter that expired or overflowed again is not forwarded: such a cycle needs no consumer, and each round would multiply the copies
	}
	if isDeadLetter(b.msg) && slices.ContainsFunc(rt.targets, func(l target) bool { return l.box == b.box }) {
		return // the route leads back to the source mailbox, so the other targets already received their copies
	}
	passes := func(c condition) bool { return c == nil || c(b.letter, nil) }
	var boxes, mirrors []*mailbox
	for _, l := range rt.targets {
		if l.box.id != 0 && l.box != b.box && passes(l.condition) {
			if boxes = append(boxes, l.box); !passes(l.own) {
				mirrors = append(mirrors, l.box)
			}
		}
	}
	if onlyMirrors := len(mirrors) == len(boxes); onlyMirrors && (g.topic != nil || slices.Contains(g.boxes, b.box)) {
		boxes = nil
	} else if onlyMirrors {
		boxes = append(boxes, g.boxes...)
	}
	if len(boxes) > 0 && !mayCirculate(b.msg, boxes) {
		g.boxes, g.mirrors, g.topic = boxes, mirrors, nil
	}
	for _, s := range rt.topics {
		if s.topic != g.topic && passes(s.condition) {
			if g.forwarded = append(g.forwarded, s.topic); s.mirrored {
				g.mirrorTopics = append(g.mirrorTopics, s.topic)
			}
		}
	}
}

// recipients returns the mailboxes without the mirrors; see route.recipients.
func (g *dlqTarget) recipients() []*mailbox {
	if len(g.mirrors) == 0 {
		return g.boxes
	}
	return slices.DeleteFunc(slices.Clone(g.boxes), func(b *mailbox) bool { return slices.Contains(g.mirrors, b) })
}

// topics returns the topics whose non-durable subscribers receive the dead letter.
func (g *dlqTarget) topics() []*topic {
	if g.topic == nil {
		return g.forwarded
	}
	return append(slices.Clip(g.forwarded), g.topic)
}

// hasSubscriber reports whether a connected subscriber selects the dead letter. A bridge does not count, because it may skip the letter.
func (b *dlqMove) hasSubscriber() bool {
	connected := func(box *mailbox) bool {
		ofClient := box.durable != nil && !box.ofBridge()
		return ofClient && box.stats.consumers.Load() > 0 && !box.hides(b.letter)
	}
	listens := func(l *source) bool { return l.sub.spec.Via == "" && selects(l.sub.selector, b.letter) }
	hasListener := func(t *topic) bool {
		return !slices.Contains(b.to.mirrorTopics, t) && slices.ContainsFunc(t.listeners(), listens)
	}
	return slices.ContainsFunc(b.to.recipients(), connected) || slices.ContainsFunc(b.to.topics(), hasListener)
}

const (
	// holdTime is how long a rejected dead letter is withheld from consumers. Without the pause, a
	// consumer that always rejects the message would receive it again in a tight loop.
	holdTime = 30 * time.Second
	// maxHeld is the number of held messages above which a queue reads no further pages.
	maxHeld = 20_000
)

// heldMessages are dead letters whose dead letter queue is full, or that have no further queue
// to go to. They stay pending. They are delivered again after holdTime,
// or as soon as a consumer of the queue closes. Only the shard uses them.
type heldMessages struct {
	entries []*queue.Entry
	until   int64 // milliseconds since 1970; 0: no message is held

	rejecter *queue.Consumer // the consumer that last rejected a message of the mailbox
	resume   *time.Timer     // see pauseOverflow
}

// hold keeps a message in its queue although the machine has marked it for dead-lettering.
func (s *shard) hold(box *mailbox, e *queue.Entry, warning string) {
	if !e.Volatile {
		e.Value = nil // the message can be read again from the store
	} else if m, ok := e.Value.(*message.Message); ok && s.canOffloadHeld(box, e) {
		s.offload(box, e, m) // no limit counts a message that has come from the spill
	}
	e.Redelivered, e.Inherited = true, false
	box.moveEnded(e)
	h := &box.held
	if h.entries = append(h.entries, e); len(h.entries) <= maxHeld {
		s.releaseMove(box)
	}
	switch {
	case h.rejecter != nil && h.rejecter.Gone(): // the consumer closed while the message was read from the store
		h.until = s.now()
	case h.until == 0:
		h.until = s.now() + holdTime.Milliseconds()
	}
	s.inbox.post(event{kind: evFunc, box: box, call: func() {}}) // the next dispatch sets the alarm
	if s.master.host.ShouldLog("held " + box.name) {
		s.master.cfg.Logger.Warn(warning, "destination", box.dest.String())
	}
}

// canOffloadHeld reports whether the body of a held non-persistent message can move to the spill.
func (s *shard) canOffloadHeld(box *mailbox, e *queue.Entry) bool {
	if s.master.cfg.Spill == nil || box.machine == nil {
		return false
	}
	return e.State() == queue.Held && !e.Bare
}

// pauseOverflow stops OverflowDropOldest for holdTime, because the dead letter queue has refused a message. The held
// messages return at the next dispatch. If one never fits there, only a consumer or an operator can unblock the queue.
func (b *mailbox) pauseOverflow() {
	h := &b.held
	if h.until = b.shard.now(); b.intake.overflowPaused.Swap(true) {
		return
	}
	if h.resume != nil {
		h.resume.Stop()
	}
	h.resume = time.AfterFunc(holdTime, func() {
		b.shard.inbox.post(event{kind: evFunc, box: b, call: func() {
			if b.intake.overflowPaused.Load() && !b.deleted.Load() {
				b.intake.stalled.Store(true)
				b.intake.overflowPaused.Store(false)
				b.open()
			}
		}})
	})
}

// releaseHeld makes the held messages of a mailbox deliverable again.
func (s *shard) releaseHeld(box *mailbox) {
	entries := box.held.entries
	box.held.entries, box.held.until = nil, 0
	for i, e := range entries {
		if i >= maxHeld {
			s.releaseMove(box)
		}
		if box.machine != nil {
			box.machine.Release(e)
		}
	}
}
