package master

import (
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

// A destination can be a list that mixes kinds. Its Kind is then only the default for the names without a prefix, so
// a decision about a client's destination must use hasKind.

// withOwnKind rewrites a list in which no name has the list's kind, because advisories show that kind to bridges.
func withOwnKind(d message.Destination) message.Destination {
	if d.HasKind(d.Kind) {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	return broker.Rejoin(all)
}
