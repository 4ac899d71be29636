// Package brokerpath writes the brokers that a message or a subscription has passed as text, in the form that
// ActiveMQ presents to selectors: "[east, hub]". Selectors count the hops by the commas, so a comma in an id is escaped.
package brokerpath

import "strings"

const (
	separator = ", "
	comma     = "&sbquo;" // as in ActiveMQ's advisory topics
)

// Escape returns an id as it appears in a path.
func Escape(id string) string { return strings.ReplaceAll(id, ",", comma) }

// Format returns the path of the given brokers, or "" if there are none.
func Format(ids ...string) string {
	if len(ids) == 0 {
		return ""
	}
	escaped := make([]string, len(ids))
	for i, id := range ids {
		escaped[i] = Escape(id)
	}
	return "[" + strings.Join(escaped, separator) + "]"
}

// Parse is the inverse of Format.
func Parse(path string) []string {
	if len(path) < 2 {
		return nil
	}
	ids := strings.Split(path[1:len(path)-1], separator)
	for i, id := range ids {
		ids[i] = strings.ReplaceAll(id, comma, ",")
	}
	return ids
}

// Last returns the last broker of a path, or "" if it has none.
func Last(path string) string {
	if ids := Parse(path); len(ids) > 0 {
		return ids[len(ids)-1]
	}
	return ""
}
