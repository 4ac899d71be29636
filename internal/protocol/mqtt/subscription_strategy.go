package mqtt

import (
	"strings"

	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A strategy maps MQTT topics and persistent subscriptions to broker destinations. Both strategies
// use ActiveMQ's names, so a store that was migrated from ActiveMQ serves the same clients.
type strategy struct {
	virtual bool // mqtt-virtual-topic-subscriptions
}

const (
	virtualTopicPrefix = "VirtualTopic."
)

// qosNames are the QoS levels as they appear in the names of stored subscriptions.
var qosNames = [...]string{"AT_MOST_ONCE", "AT_LEAST_ONCE", "EXACTLY_ONCE"}

// topic returns the broker destination for an MQTT topic name.
func (s strategy) topic(name string) message.Destination {
	d := message.Destination{Kind: message.Topic, Name: brokerName(name)}
	if s.virtual && !strings.HasPrefix(d.Name, virtualTopicPrefix) {
		d.Name = virtualTopicPrefix + d.Name
	}
	return d
}

// name returns the MQTT topic name for a broker destination.
func (s strategy) name(d message.Destination) string {
	n := d.Name
	if s.virtual {
		if i := strings.Index(n, virtualTopicPrefix); i >= 0 && i+len(virtualTopicPrefix) < len(n) {
			n = n[i+len(virtualTopicPrefix):]
		}
	}
	return topicName(n)
}

// A target is the source of a subscription's messages: a topic, a durable subscription to a topic,
// or a queue.
type target struct {
	from    message.Destination
	durable string
	group   string // client ID that owns a shared durable subscription; empty if the client owns it
}

// target returns the source of a client's subscription to filter. Only a persistent session with
// QoS 1 or 2 gets a durable subscription or a queue.
func (s strategy) target(client, filter string, qos byte, persistent bool) target {
	persistent = persistent && qos > 0
	own := qosNames[qos] + ":" + session.EscapeCommas(filter)
	converted := brokerName(filter)
	switch {
	case !s.virtual:
		p := target{from: message.Destination{Kind: message.Topic, Name: converted}}
		if persistent {
			p.durable = own
		}
		return p
	case !persistent:
		return target{from: s.topic(filter)}
	case strings.HasPrefix(converted, virtualTopicPrefix):
		return target{from: message.Destination{Kind: message.Topic, Name: converted}, durable: own}
	}
	return target{from: message.Destination{Kind: message.Queue, Name: session.QueuePrefix(client) + qosNames[qos] + "." + virtualTopicPrefix + converted}}
}

// bypasses reports whether sub is a durable subscription of the default strategy that misses the messages of
// this strategy. The session then needs a queue too.
func (s strategy) bypasses(sub *subscription) bool {
	if !s.virtual || sub.durable == "" || strings.HasSuffix(sub.filter, splitSuffix) {
		return false
	}
	name := brokerName(sub.filter)
	return !strings.HasPrefix(name, virtualTopicPrefix) && !wildcard.Covers(sub.from.Name, virtualTopicPrefix+name)
}

// dotLeader replaces a dot of a client identifier; see session.QueuePrefix.
const dotLeader = "\u2024"

// splitSuffix is appended to the filter of a stored or imported durable subscription
// whose filter was split at a comma, as ActiveMQ does. Such a subscription reads two different
// topics. It keeps running alongside the correct subscription for
// the whole filter, and both end together. The suffix keeps the two apart, because a client's
// filter cannot contain this character.
const splitSuffix = "\x00"

// maxSuffixes is how often splitSuffix can follow a filter. QoS 1 and 2 can each have a durable subscription, a split
// one and a queue.
const maxSuffixes = 6

// parseDurableName returns the filter and QoS in the name of a durable subscription. ok is false if
// no MQTT client created the subscription.
func parseDurableName(name string) (filter string, qos byte, ok bool) {
	qosName, filter, _ := strings.Cut(name, ":")
	qos, ok = parseQoSName(qosName)
	ok = ok && checkFilter(filter) == nil
	if strings.Contains(filter, ",") {
		return filter + splitSuffix, qos, ok
	}
	return session.UnescapeCommas(filter), qos, ok
}

// parseQueueName is like parseDurableName for a virtual topic queue of a client.
func parseQueueName(client, queue string) (filter string, qos byte, ok bool) {
	rest, ok := strings.CutPrefix(queue, session.QueuePrefix(client))
	if !ok {
		return "", 0, false
	}
	qosName, converted, _ := strings.Cut(rest, ".")
	converted, ok = strings.CutPrefix(converted, virtualTopicPrefix)
	qos, known := parseQoSName(qosName)
	filter = filterOf(converted)
	return filter, qos, ok && known && checkFilter(filter) == nil
}

func parseQoSName(name string) (byte, bool) {
	for i := 1; i < len(qosNames); i++ {
		if name == qosNames[i] {
			return byte(i), true
		}
	}
	return 0, false
}
