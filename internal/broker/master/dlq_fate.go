package master

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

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

// nonPersistent reports whether the dead letter policy treats a message as non-persistent. In a
// temporary queue, where all messages are only in memory, the delivery mode that the sender chose
// decides.
func (b *mailbox) nonPersistent(e *queue.Entry, m *message.Message) bool {
	return e.Volatile && (b.dest.Kind != message.TempQueue || !m.Persistent)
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
	p.ProcessFailed, p.ProcessNonPersistent, p.TopicForTopics, p.Expiration = true, policy.KeepAll, false, 0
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

// mayReceiveFrom reports whether a dead letter topic may lead back to the mailbox.
func (b *mailbox) mayReceiveFrom(topic message.Destination) bool {
	rules := b.shard.master.rules()
	return rules.routesDeadLetters(topic) || slices.Contains(rules.deadLetterTargets(topic.Name), b)
}

// recipientsOf returns the mailboxes of a dead letter topic that would select the dead letter of m.
func (b *mailbox) recipientsOf(e *queue.Entry, m *message.Message, fate letterFate, cause queue.Cause) []*mailbox {
	ms := b.shard.master
	letter := b.withDelay(deadLetter(m, b, fate, causeText(m, e, b, cause), ms.now()), e)
	return slices.DeleteFunc(slices.Clone(ms.rules().deadLetterTargets(fate.to.Name)), func(box *mailbox) bool { return !box.accepts(letter, nil) })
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
	if individual && dl.opensTopic(from, to) {
		return b.overflowDestination(p)
	}
	if !individual || !reg.resources.halfOfDestinations() || reg.has(to) {
		return to
	}
	perDurable := p.PerDurable && b.durable != nil
	limitsUsers := reg.resources.limit[resDestination].user != nil
	uncharged := func() bool { return ms.rules().Policies.DeadLetterTo(from) || !reg.has(from) }
	if perDurable || limitsUsers && uncharged() {
		return b.overflowDestination(p)
	}
	return to
}

// overflowDestination returns the queue for the dead letters that cannot get their individual queue.
func (b *mailbox) overflowDestination(p *policy.DeadLetter) message.Destination {
	common := *p
	common.PerDurable = false
	return b.deadLetterDestination(&common, "Quorate.Overflow")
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
