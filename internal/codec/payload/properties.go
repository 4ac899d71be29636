package payload

import (
	"slices"

	"github.com/quorate/quorate/internal/message"
)

// Properties returns the properties of m for a reader that keeps one value for each name. An MQTT sender may repeat a
// name. The reader gets the first value, because selectors and routing rules have read that one.
func Properties(m *message.Message) []message.Property {
	return FirstOfEach(m.Properties, func(p message.Property) string { return p.Name })
}

// FirstOfEach returns the first element with each key. It does not modify all, and copies it only if a key repeats.
func FirstOfEach[S ~[]E, E any, K comparable](all S, key func(E) K) S {
	const few = 16 // up to this size, a linear search is cheaper than a set
	var seen map[K]bool
	if len(all) > few {
		seen = make(map[K]bool, len(all))
	}
	var out S // nil until a key repeats
	for i, e := range all {
		k := key(e)
		repeated := seen[k] || seen == nil && slices.ContainsFunc(all[:i], func(earlier E) bool { return key(earlier) == k })
		switch {
		case repeated && out == nil:
			out = slices.Clone(all[:i])
		case !repeated && out != nil:
			out = append(out, e)
		}
		if seen != nil {
			seen[k] = true
		}
	}
	if out == nil {
		return all
	}
	return out
}
