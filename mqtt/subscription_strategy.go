package mqtt

import (
	"strings"

	"github.com/quorate/quorate/message"
)

// A strategy is how topics and lasting subscriptions of MQTT stand in the broker. ActiveMQ has two, and the names of
// both are its own, so that a store which was moved from there serves the same clients.
type strategy struct {
	virtual bool // mqtt-virtual-topic-subscriptions
}

const (
	virtualTopicPrefix = "VirtualTopic."
	consumerPrefix     = "Consumer."
)

// qualities are the names of the QoS in those of lasting subscriptions.
var qosNames = [...]string{"AT_MOST_ONCE", "AT_LEAST_ONCE", "EXACTLY_ONCE"}

// topic returns where a message for a topic is sent.
func (s strategy) topic(name string) message.Destination {
	d := message.Destination{Kind: message.Topic, Name: brokerName(name)}
	if s.virtual && !strings.HasPrefix(d.Name, virtualTopicPrefix) {
		d.Name = virtualTopicPrefix + d.Name
	}
	return d
}

// name returns what a client of MQTT calls a destination.
func (s strategy) name(d message.Destination) string {
	n := d.Name
	if s.virtual {
		if i := strings.Index(n, virtualTopicPrefix); i >= 0 && i+len(virtualTopicPrefix) < len(n) {
			n = n[i+len(virtualTopicPrefix):]
		}
	}
	return topicName(n)
}

// A place is what a subscription reads from: a topic, with a name of its own if it is a durable subscription, or a queue.
type target struct {
	from    message.Destination
	durable string
	group   string // whose durable subscription it is, if that is shared; else the client's
}

// place returns where the subscription of a client to a filter reads. One that is to last has QoS 1 or 2.
func (s strategy) target(client, filter string, qos byte, persistent bool) target {
	persistent = persistent && qos > 0
	own := qosNames[qos] + ":" + escapeCommas(filter)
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
	return target{from: message.Destination{Kind: message.Queue, Name: queuePrefix(client) + qosNames[qos] + "." + virtualTopicPrefix + converted}}
}

// queuesOf returns how the queues begin that a client's subscriptions to virtual topics read from.
// The client identifier must stay one element of the name, so the one dot leader U+2024 replaces a dot.
func queuePrefix(client string) string {
	return consumerPrefix + strings.ReplaceAll(brokerName(client), ".", "\u2024") + ":"
}

// splitSuffix ends the filter of a durable subscription that an earlier version or ActiveMQ created for
// a filter with a comma. Such a subscription reads the topics on both sides of the comma. It continues
// beside the correct subscription, and ends with it. No filter of a client has this character.
const splitSuffix = "\x00"

// ofDurable returns what a durable subscription stands for; ok is false if it is no client's of MQTT.
func parseDurableName(name string) (filter string, qos byte, ok bool) {
	qosName, filter, _ := strings.Cut(name, ":")
	qos, ok = parseQoSName(qosName)
	ok = ok && checkFilter(filter) == nil
	if strings.Contains(filter, ",") {
		return filter + splitSuffix, qos, ok
	}
	return unescapeCommas(filter), qos, ok
}

// ofQueue is ofDurable for a queue of a client.
func parseQueueName(client, queue string) (filter string, qos byte, ok bool) {
	rest, ok := strings.CutPrefix(queue, queuePrefix(client))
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
