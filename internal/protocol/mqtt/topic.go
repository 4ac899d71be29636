package mqtt

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/session"
)

// brokerName converts a topic name or a filter to a name of the broker.
func brokerName(name string) string { return session.EscapeCommas(session.SwapSeparators(name)) }

// filterOf is the reverse of brokerName.
func filterOf(name string) string { return session.UnescapeCommas(session.SwapSeparators(name)) }

// wildcardReplacer keeps MQTT wildcards out of a topic name [MQTT-3.3.2-2]. Names of advisory
// topics contain wildcards, and other protocols allow * and > within a name.
var wildcardReplacer = strings.NewReplacer("+", "*", "#", ">")

// topicName converts a name of the broker to a topic name that every client accepts.
func topicName(name string) string {
	text, _ := toText(wildcardReplacer.Replace(filterOf(name))) // the name of a destination is never too long
	return text
}

// dollar is the prefix of topic names that a leading wildcard does not match [MQTT-4.7.2-1].
const dollar = "$"

// hidden reports whether a topic must be withheld from a filter because the topic begins with $ and
// the filter does not. A filter can have the prefix that strategy.name removes from the topic.
func hidden(filter, topic string) bool {
	return strings.HasPrefix(topic, dollar) && !strings.HasPrefix(strings.TrimPrefix(filter, filterOf(virtualTopicPrefix)), dollar)
}

// reserved reports whether only the server may publish to a topic [MQTT-4.7.2]. The strategy or the path separator
// can remove the characters before the $.
func (c *connection) reserved(topic string) bool {
	if c.opt.DollarTopics || !strings.Contains(topic, dollar) {
		return false
	}
	d := c.strategy.topic(topic)
	d.Name = c.dotted(d.Name)
	return strings.HasPrefix(topic, dollar) || strings.HasPrefix(c.strategy.name(d), dollar)
}

// dotted returns a name of the broker as the broker's path separator converts it.
func (c *connection) dotted(name string) string {
	separators := c.broker.PathSeparators()
	if !strings.ContainsAny(name, separators) {
		return name
	}
	parts := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(separators, r) })
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ".")
}

// checkTopic returns an error if name is not a valid topic name for a PUBLISH [MQTT-4.7].
func checkTopic(name string) error {
	switch {
	case name == "":
		return protocolErrorf(badTopic, "PUBLISH has no topic name")
	case strings.ContainsAny(name, "+#"):
		return protocolErrorf(badTopic, "invalid topic %.100q: wildcards are allowed only in subscriptions", name)
	case !acceptable(name):
		return protocolErrorf(badTopicText, "topic %.100q %s", name, hasControl)
	}
	return nil
}

// checkFilter returns an error if a topic filter is invalid [MQTT-4.7.1].
func checkFilter(filter string) error {
	if filter == "" {
		return protocolErrorf(badFilter, "the topic filter is empty")
	}
	levels := strings.Split(filter, "/")
	for i, l := range levels {
		switch {
		case l == "#" && i == len(levels)-1, l == "+":
		case strings.Contains(l, "#"):
			return protocolErrorf(badFilter, "invalid topic filter %.100q: # must be a whole level, and the last level", filter)
		case strings.Contains(l, "+"):
			return protocolErrorf(badFilter, "invalid topic filter %.100q: + must be a whole level", filter)
		}
	}
	return nil
}
