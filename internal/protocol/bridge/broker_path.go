package bridge

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// The broker path of a consumer lists the brokers through which its demand has reached the target. It is empty for a
// consumer of the target itself. A flow subscribes with the path of its demand and the target's ID.

// maxHops limits the length of a broker path. It breaks subscription loops in a network without a
// consumerTTL. The check for the source broker in the path can miss such a loop, because a merged
// path does not name every broker (see mergePaths).
const maxHops = 64

// unknownBroker is an element of a broker path whose identifier is unknown or differs between consumers.
var unknownBroker = &wire.BrokerID{Value: "?"}

// vanished is in the broker path of a subscription that its bridge is about to delete without having seen an unsubscribe.
// The brokers upstream would take the deletion alone for an unsubscribe, and drop their backlog.
var vanished = &wire.BrokerID{Value: "?vanished"}

// reachable reports whether a consumer with the given broker path may create demand at the source.
func (t *table) reachable(path []*wire.BrokerID) bool {
	nearEnough := within(path, t.terms.ConsumerTTL) && len(path) < maxHops
	loops := contains(path, t.from)
	leadsToConsumer := !contains(path, vanished.Value)
	return nearEnough && !loops && leadsToConsumer
}

// propagates reports whether the source may announce the demand of a consumer to further brokers.
func (t *table) propagates(info *wire.ConsumerInfo) bool {
	return t.terms.ConsumerTTL < 0 || len(info.BrokerPath)+1 < t.terms.ConsumerTTL
}

// hides reports whether a broker upstream might accept the path of a consumer, but not that of a demand.
func (t *table) hides(d *demand, info *wire.ConsumerInfo) bool {
	switch {
	case d.durable(): // a durable subscription can change its path without a gap
		return false
	case !t.propagates(info): // no broker upstream sees either path
		return false
	case len(d.info.BrokerPath) > len(info.BrokerPath): // the demand exceeds a consumerTTL sooner
		return true
	}
	// A broker ignores a subscription whose path contains it.
	return slices.ContainsFunc(d.info.BrokerPath, func(id *wire.BrokerID) bool {
		return id != nil && id.Value != unknownBroker.Value && !contains(info.BrokerPath, id.Value)
	})
}

// within reports whether a TTL allows one more hop after a path. A negative TTL is unlimited.
func within(path []*wire.BrokerID, ttl int) bool { return ttl < 0 || len(path) < ttl }

// contains reports whether a path may have passed the broker with an ID.
func contains(path []*wire.BrokerID, id string) bool {
	return slices.ContainsFunc(path, func(b *wire.BrokerID) bool { return b != nil && broker.MayBeSame(b.Value, id) })
}

// mergePaths returns one broker path for several consumers. It has the length of the shortest path, and names only the brokers
// that are on every path. A broker further upstream therefore ignores the subscription only if it would ignore each consumer.
func mergePaths(paths [][]*wire.BrokerID) []*wire.BrokerID {
	merged := slices.Clone(slices.MinFunc(paths, comparePaths))
	for i, id := range merged {
		if id == nil || slices.ContainsFunc(paths, func(p []*wire.BrokerID) bool { return !contains(p, id.Value) }) {
			merged[i] = unknownBroker
		}
	}
	return merged
}

// comparePaths orders broker paths by length, and then by their identifiers.
func comparePaths(a, b []*wire.BrokerID) int {
	if len(a) != len(b) {
		return len(a) - len(b)
	}
	return slices.CompareFunc(a, b, func(x, y *wire.BrokerID) int {
		if x == nil || y == nil {
			return 0
		}
		return strings.Compare(x.Value, y.Value)
	})
}
