package broker

import (
	"slices"

	"github.com/quorate/quorate/internal/message"
)

// A destination can be a list that mixes kinds. Its Kind is then only the default for the names without a prefix, so
// a decision about a client's destination must use hasKind.

// hasKind reports whether d, or a name in its list, has one of the kinds.
func hasKind(d message.Destination, kinds ...message.Kind) bool {
	if !d.Composite() {
		return slices.Contains(kinds, d.Kind)
	}
	all, _ := d.Split() // a malformed list has no parts
	return slices.ContainsFunc(all, func(one message.Destination) bool { return slices.Contains(kinds, one.Kind) })
}

// onlyTemporary reports whether d is a temporary destination, or a list of them.
func onlyTemporary(d message.Destination) bool {
	return hasKind(d, message.TempQueue, message.TempTopic) && !hasKind(d, message.Queue, message.Topic)
}

// withOwnKind rewrites a list in which no name has the list's kind, because advisories show that kind to bridges.
func withOwnKind(d message.Destination) message.Destination {
	if hasKind(d, d.Kind) {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	return rejoin(all)
}

// rejoin is message.Join for the result of Split, whose names are literal even if they begin like "topic://". It modifies all.
func rejoin(all []message.Destination) message.Destination {
	for i, d := range all {
		if len(all) > 1 && d.Kind == all[0].Kind {
			all[i].Name = d.InList()
		}
	}
	return message.Join(all)
}
