package session

import (
	"regexp"
	"slices"
	"strings"
)

// IsQueue reports whether a queue has the name of a session's subscription to a virtual topic.
func IsQueue(name string) bool {
	return strings.HasPrefix(name, "Consumer.") && (strings.Contains(name, ":AT_LEAST_ONCE.VirtualTopic.") || strings.Contains(name, ":EXACTLY_ONCE.VirtualTopic."))
}

// TopicOf returns the topic, without the virtual topic's prefix, in the name of a session's queue.
func TopicOf(queue string) string {
	_, topic, _ := strings.Cut(queue, "_ONCE.VirtualTopic.")
	return topic
}

// QueuePrefix returns the beginning of the names of a session's queues.
func QueuePrefix(client string) string { return "Consumer." + escapeClient.Replace(client) + ":" }

// IsQueueOf reports whether a queue belongs to the session of a client. QueuePrefix("a") also begins the names of the client "a:b".
func IsQueueOf(queue, client string) bool { return IsQueue(queue) && ClientOf(queue) == client }

// ClientOf returns the client id in the name of a session's queue.
func ClientOf(queue string) string {
	element, _, _ := strings.Cut(strings.TrimPrefix(queue, "Consumer."), ".")
	return unescapeClient.Replace(element[:max(strings.LastIndex(element, ":"), 0)])
}

// A client id is converted like a topic name, but must remain one element of a queue's name.
var (
	escapeClient   = strings.NewReplacer("/", "\u2024", ".", "/", "+", "*", "*", "+", "#", ">", ">", "#", ",", "\uFE50", "\uFE50", "\uFDD0")
	unescapeClient = strings.NewReplacer("\u2024", "/", "/", ".", "+", "*", "*", "+", "#", ">", ">", "#", "\uFE50", ",", "\uFDD0", "\uFE50")
)

// OtherQoS returns the name that the durable subscription or queue of a session has with the other stored QoS.
// It returns "" for any other name.
func OtherQoS(name string) string {
	at := qosInName.FindStringSubmatchIndex(name)
	if at == nil {
		return ""
	}
	from, to, other := max(at[2], at[4]), max(at[3], at[5]), "AT_LEAST_ONCE"
	if name[from:to] == other {
		other = "EXACTLY_ONCE"
	}
	return name[:from] + other + name[to:]
}

var qosInName = regexp.MustCompile(`^(?:(AT_LEAST_ONCE|EXACTLY_ONCE):|Consumer\.[^.]*:(AT_LEAST_ONCE|EXACTLY_ONCE)\.VirtualTopic\.)`)

// SharedNamePrefix begins the name of the durable subscription of a shared subscription. The filter follows.
const SharedNamePrefix = "SHARED:"

// ExpiryOf is the property with the ID of the message for which the MQTT connector has set message.DiscardOnExpiry.
// An application that forwards both properties has not asked for its own message to be discarded.
const ExpiryOf = "ActiveMQ.MQTT.ExpiryOf"

// IsSubscription reports whether MQTT treats a durable subscription of this name as its own.
func IsSubscription(name string) bool {
	kind, _, _ := strings.Cut(name, ":")
	return slices.Contains([]string{"AT_MOST_ONCE", "AT_LEAST_ONCE", "EXACTLY_ONCE", "SHARED"}, kind)
}

var separatorSwapper = strings.NewReplacer("/", ".", ".", "/", "+", "*", "*", "+", "#", ">", ">", "#")

// SwapSeparators swaps the separators and wildcards of MQTT with those of ActiveMQ, for example "/" with ".". It is its own inverse.
func SwapSeparators(name string) string { return separatorSwapper.Replace(name) }

// A comma separates destinations in the broker, but is an ordinary character in MQTT. In broker
// names, a comma is therefore replaced by the small comma U+FE50. A small comma in the MQTT name is
// in turn replaced by U+FDD0, which no MQTT topic can contain.
const smallComma, escapedSmallComma = "\uFE50", "\uFDD0"

var (
	commaEscaper   = strings.NewReplacer(",", smallComma, smallComma, escapedSmallComma)
	commaUnescaper = strings.NewReplacer(smallComma, ",", escapedSmallComma, smallComma)
)

// EscapeCommas converts the commas of an MQTT name.
func EscapeCommas(name string) string {
	if !strings.Contains(name, ",") && !strings.Contains(name, smallComma) {
		return name
	}
	return commaEscaper.Replace(name)
}

// UnescapeCommas is the reverse of EscapeCommas.
func UnescapeCommas(name string) string {
	if !strings.Contains(name, smallComma) && !strings.Contains(name, escapedSmallComma) {
		return name
	}
	return commaUnescaper.Replace(name)
}
