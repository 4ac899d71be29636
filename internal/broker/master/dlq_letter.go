package master

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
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

func causeText(m *message.Message, e *queue.Entry, box *mailbox, cause queue.Cause) string {
	switch cause {
	case queue.Expired:
		return fmt.Sprintf("java.lang.Throwable: Message Expired. Expiration:%d", m.Expiration)
	case queue.Exhausted:
		text := fmt.Sprintf("Delivery[%d] exceeds redelivery policy limit: %d", e.Count, box.policy().MaxRedeliveries)
		if e.Losses() > 1 {
			text += "; its consumers lost their connections while they held the message"
		}
		return text
	case queue.Overflow:
		return "The queue was full"
	}
	if e.Note != "" {
		return e.Note
	}
	return rejectedCause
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

// describesFailure reports whether p is one of ActiveMQ's properties of a dead letter.
func describesFailure(p message.Property) bool {
	return p.Name == propCause || p.Name == propExpiration || p.Name == propMode
}

// describesOrigin reports whether p complements the original destination of a dead letter.
func describesOrigin(p message.Property) bool {
	switch p.Name {
	case propSubscription, propUnrouted, propUnverified, propTopic, propFailedAt:
		return true
	}
	return false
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
		own.TopicForQueues, own.TopicForTopics = false, false                // a topic without a subscriber would drop the message
		if one.Kind.IsTemp() && own.ProcessNonPersistent != policy.KeepAll { // its owner has left
			continue
		}
		volatile := !persistent && !ms.rules().forcesPersistent(one)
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
