package message

import "strings"

// This file writes the brokers that a message or a subscription has passed as text, in the form that
// ActiveMQ presents to selectors: "[east, hub]". Selectors count the hops by the commas, so a comma in an id is escaped.

const (
	separator    = ", "
	escapedComma = "&sbquo;" // as in ActiveMQ's advisory topics
)

// EscapeBrokerID returns an id as it appears in a path.
func EscapeBrokerID(id string) string { return strings.ReplaceAll(id, ",", escapedComma) }

// FormatBrokerPath returns the path of the given brokers, or "" if there are none.
func FormatBrokerPath(ids ...string) string {
	if len(ids) == 0 {
		return ""
	}
	escaped := make([]string, len(ids))
	for i, id := range ids {
		escaped[i] = EscapeBrokerID(id)
	}
	return "[" + strings.Join(escaped, separator) + "]"
}

// ParseBrokerPath is the inverse of Format.
func ParseBrokerPath(path string) []string {
	if len(path) < 2 {
		return nil
	}
	ids := strings.Split(path[1:len(path)-1], separator)
	for i, id := range ids {
		ids[i] = strings.ReplaceAll(id, escapedComma, ",")
	}
	return ids
}

// LastBroker returns the last broker of a path, or "" if it has none.
func LastBroker(path string) string {
	if ids := ParseBrokerPath(path); len(ids) > 0 {
		return ids[len(ids)-1]
	}
	return ""
}
