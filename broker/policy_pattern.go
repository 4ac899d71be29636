package broker

import "github.com/quorate/quorate/internal/wildcard"

// Match reports whether name matches an ActiveMQ wildcard pattern. Elements are
// separated by ".". "*" matches one element, and a final ">" matches the rest of the name.
func Match(pattern, name string) bool { return wildcard.Match(pattern, name) }
