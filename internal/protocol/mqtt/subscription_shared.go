package mqtt

import "strings"

// A shared subscription, "$share/GROUP/FILTER", is a durable subscription with the client
// ID "$share/GROUP". Its members are its consumers, so each message goes to one member. The
// membership of a persistent session is stored in two notes. The note of the client lets it rejoin
// when it reconnects. The note of the subscription keeps the subscription until its last member
// leaves.

const (
	sharePrefix  = "$share/"
	maxSharedQoS = 1 // an unacknowledged message may go to another member
)

// parseShared splits the filter of a shared subscription [MQTT-4.8.2]. ok is false for any other
// filter.
func parseShared(filter string) (group, topics string, ok bool) {
	rest, ok := strings.CutPrefix(filter, sharePrefix)
	group, topics, _ = strings.Cut(rest, "/")
	return group, topics, ok
}

// checkShared returns an error if the filter of a shared subscription is invalid.
func checkShared(filter string) error {
	group, topics, shared := parseShared(filter)
	if shared && (group == "" || topics == "" || strings.ContainsAny(group, "+#")) {
		return protocolErrorf(badFilter, "invalid shared subscription %.100q: the format is $share/GROUP/FILTER, with no wildcard in GROUP", filter)
	}
	return nil
}

// topics returns the topic filter without the "$share/GROUP/" prefix.
func (s *subscription) topics() string {
	if s.group == "" {
		return s.filter
	}
	_, topics, _ := parseShared(s.filter)
	return topics
}
