package bridge

import (
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

var kinds = map[wire.Type]message.Kind{wire.TypeQueue: message.Queue, wire.TypeTopic: message.Topic, wire.TypeTempQueue: message.TempQueue, wire.TypeTempTopic: message.TempTopic}

// destination converts an OpenWire destination to a message.Destination.
func destination(d *wire.Destination) message.Destination {
	return message.Destination{Kind: kinds[d.Kind], Name: d.Name}
}

// protocolDestination converts a message.Destination to an OpenWire destination.
func protocolDestination(d message.Destination) wire.Destination {
	for t, kind := range kinds {
		if kind == d.Kind {
			return wire.Destination{Kind: t, Name: d.Name}
		}
	}
	return wire.Destination{Name: d.Name}
}

func isTopic(d wire.Destination) bool {
	return d.Kind == wire.TypeTopic || d.Kind == wire.TypeTempTopic
}

// hasWildcardChar reports whether name contains "*" or ">". Unlike wildcard.IsPattern, it also
// returns true if the character is only part of a name element, as in "a.b*".
func hasWildcardChar(name string) bool { return strings.ContainsAny(name, "*>") }

// firstMatch returns the index of the first pattern that matches a destination, or -1.
func firstMatch(patterns []message.Destination, d message.Destination) int {
	return slices.IndexFunc(patterns, func(p message.Destination) bool { return p.Kind == d.Kind && wildcard.Match(p.Name, d.Name) })
}
