package message

import (
	"slices"
	"strings"
)

// This file names the parts of a message header that record which topics the message has reached.

// ReachedKnown is the bit of message.Blank that marks a header with a record. No protocol sets it.
// Without the bit, a property with the name ReachedProperty comes from a sender, and is no record.
const ReachedKnown = 1 << 7

// ReachedProperty has the comma-separated topics. It is omitted if they are those of the message's destination.
const ReachedProperty = "quorate-reached-topics"

// ReachedUnknown is the value of Property in an imported message that has its sender's destination, because it had no record.
const ReachedUnknown = "?"

// ReachedTopics returns the topics in a value of Property, which may be empty.
func ReachedTopics(value string) []string {
	return strings.FieldsFunc(value, func(c rune) bool { return c == ',' })
}

// DeliveredTopics returns the topics that a delivery reports, out of those that match a durable subscription. A bridge
// forwards a single message for all of them. Other subscribers get one, preferably the topic that the sender has named.
// A Reserved name comes last.
func DeliveredTopics(names []string, sent string, bridge bool) []string {
	if bridge || len(names) < 2 {
		return names
	}
	ordinary := func(name string) bool { return !IsReservedTopic(name) }
	if !slices.ContainsFunc(names, ordinary) { // only a subscriber of virtual topics removes their prefix
		ordinary = func(name string) bool { return !strings.HasPrefix(name, "$") }
	}
	i := slices.IndexFunc(names, ordinary)
	if k := slices.Index(names, sent); k >= 0 && (i < 0 || ordinary(sent)) {
		i = k
	}
	return names[max(i, 0):][:1]
}

// IsReservedTopic reports whether wildcards may hide a topic, because a subscriber sees $ at its start [MQTT-4.7.2-1].
func IsReservedTopic(name string) bool {
	return strings.HasPrefix(strings.TrimPrefix(name, "VirtualTopic."), "$")
}

// FedProperty records the ids of the consumer queues that a virtual topic's message has fed, as in "3-7,9". Each copy
// stores the record, so names would be too long. The ids have no meaning in another store.
const FedProperty = "quorate-fed-queue-ids"
