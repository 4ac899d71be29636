package mqtt

import (
	"strings"
)

// names swaps the characters that mean the same in names of MQTT and of ActiveMQ, so a
// dot of one is a slash of the other. It is its own opposite.
var separatorSwapper = strings.NewReplacer("/", ".", ".", "/", "+", "*", "*", "+", "#", ">", ">", "#")

// A comma separates destinations in the broker, and is an ordinary character in MQTT. So the broker
// has the small comma U+FE50 in its place, and U+FDD0, which no MQTT topic has, for a real small comma.
const smallComma, escapedSmallComma = "\uFE50", "\uFDD0"

var (
	commaEscaper   = strings.NewReplacer(",", smallComma, smallComma, escapedSmallComma)
	commaUnescaper = strings.NewReplacer(smallComma, ",", escapedSmallComma, smallComma)
)

func escapeCommas(name string) string {
	if !strings.Contains(name, ",") && !strings.Contains(name, smallComma) {
		return name
	}
	return commaEscaper.Replace(name)
}

// brokerName converts a topic name or a filter to a name of the broker.
func brokerName(name string) string { return escapeCommas(separatorSwapper.Replace(name)) }

// filterOf is the reverse of brokerName.
func filterOf(name string) string { return unescapeCommas(separatorSwapper.Replace(name)) }

func unescapeCommas(name string) string {
	if !strings.Contains(name, smallComma) && !strings.Contains(name, escapedSmallComma) {
		return name
	}
	return commaUnescaper.Replace(name)
}

// wildcardsAsInBroker keeps the wildcards of MQTT out of a topic name [MQTT-3.3.2-2]. The name of an
// advisory topic has them, and other protocols allow * and > within a name.
var wildcardReplacer = strings.NewReplacer("+", "*", "#", ">")

// topicName converts a name of the broker to a topic name that every client accepts.
func topicName(name string) string {
	text, _ := toText(wildcardReplacer.Replace(filterOf(name))) // the name of a destination is never too long
	return text
}

// dollar begins the names of topics that wildcards at the beginning of a filter do not match [MQTT-4.7.2-1].
const dollar = "$"

// hidden reports whether a filter that begins with a wildcard would match a topic that begins with $.
func hidden(filter, topic string) bool {
	return strings.HasPrefix(topic, dollar) && !strings.HasPrefix(filter, dollar)
}

// checkTopic tells what keeps a name from being that of a topic to publish to [MQTT-4.7].
func checkTopic(name string) error {
	switch {
	case name == "":
		return protocolErrorf(badTopic, "a PUBLISH without a topic name")
	case strings.ContainsAny(name, "+#"):
		return protocolErrorf(badTopic, "topic %.100q: a message goes to one topic, wildcards are for subscriptions", name)
	case !acceptable(name):
		return protocolErrorf(badTopicText, "topic %.100q %s", name, hasControl)
	}
	return nil
}

// checkFilter tells what is wrong with a topic filter [MQTT-4.7.1].
func checkFilter(filter string) error {
	if filter == "" {
		return protocolErrorf(badFilter, "an empty topic filter")
	}
	levels := strings.Split(filter, "/")
	for i, l := range levels {
		switch {
		case l == "#" && i == len(levels)-1, l == "+":
		case strings.Contains(l, "#"):
			return protocolErrorf(badFilter, "topic filter %.100q: # stands alone, at the end", filter)
		case strings.Contains(l, "+"):
			return protocolErrorf(badFilter, "topic filter %.100q: + stands alone between slashes", filter)
		}
	}
	return nil
}
