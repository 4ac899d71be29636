package master

import (
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// bridgeMark matches the name of a bridge's subscription that has a mark; see internal/protocol/bridge/durable_mark.go. The groups are the
// target's cluster, its addresses and messageTTL.
var bridgeMark = regexp.MustCompile(`^` + bridgePrefix + `.*?(?:_@([0-9a-f]{8})([0-9a-f]{8})?(?:_@h(-?[0-9]+))?|_@h(-?[0-9]+))`)

// bridgeSuccessor returns the subscription that forwards a dead letter of a bridge's deleted subscription, or nil. Only
// a bridge that marks its names dead-letters an excluded message again. mu is held.
func (d *registry) bridgeSuccessor(old subscriber, letter *message.Message) *mailbox {
	if !strings.HasPrefix(old.name, bridgePrefix) || !onlyTopics(letter.Original) {
		return nil
	}
	was, topics := bridgeMark.FindStringSubmatch(old.name), strings.Split(letter.Original.TopicNames(), ",")
	var found *mailbox
	for _, b := range d.clients[old.client] {
		is := bridgeMark.FindStringSubmatch(b.durable.Name)
		switch {
		case is == nil, b.removed.Load(), b.durable.Selector != "":
		case namesOtherCluster(was, is):
		case slices.ContainsFunc(topics, func(t string) bool { return !wildcard.Includes(b.durable.Topic, t) }):
		case found != nil && bridgeMark.FindStringSubmatch(found.durable.Name)[1] != is[1]:
			return nil // the cluster is ambiguous
		case found == nil || b.id > found.id: // the bridge may be about to delete the older one
			found = b
		}
	}
	return found
}

// namesOtherCluster reports whether two matches of bridgeMark belong to different clusters with the same
// broker name. was is nil for a name without a mark.
func namesOtherCluster(was, is []string) bool {
	const cluster, addresses = 1, 2
	if was == nil || was[cluster] == "" {
		return false
	}
	sameAddresses := was[addresses] != "" && was[addresses] == is[addresses]
	return was[cluster] != is[cluster] && !sameAddresses
}

// isOrphan reports whether a bridge has forwarded a message and also dead-lettered it.
func isOrphan(letter *message.Message) bool {
	return strings.Contains(textProperty(letter, propCause), message.OrphanCause)
}

// ofBridge reports whether b is the durable subscription of a bridge.
func (b *mailbox) ofBridge() bool {
	return b.durable != nil && strings.HasPrefix(b.durable.Name, bridgePrefix)
}

// onlyBridges reports whether all targets are subscriptions of bridges. A message might then reach no subscriber, because
// its route, a hop limit, a connector's lists or a selector can exclude it at any later broker.
func onlyBridges(targets []*mailbox) bool {
	return len(targets) > 0 && !slices.ContainsFunc(targets, func(b *mailbox) bool { return !b.ofBridge() })
}

// mayCirculate reports whether the failed message is another broker's dead letter that would start again without hops.
// Two brokers whose consumers reject it could exchange it forever.
func mayCirculate(failed *message.Message, targets []*mailbox) bool {
	return isDeadLetter(failed) && !local(failed, nil) && onlyBridges(targets)
}

// A retryGate keeps a bridge from deleting a subscription with a retried message. Unlike a new message, that one is in no
// other subscription.
type retryGate struct{ state atomic.Int32 }

const retriesNone, retriesAdmitted, retriesRefused = 0, 1, 2

// admitRetry reports whether a dead letter may return to the durable subscription now.
func (b *mailbox) admitRetry() bool {
	state := &b.retryGate.state
	return !b.ofBridge() || state.CompareAndSwap(retriesNone, retriesAdmitted) || state.Load() == retriesAdmitted
}

// close refuses further retries. It fails if one was admitted since the last call, so that the bridge probes again.
func (g *retryGate) close() bool {
	if g.state.CompareAndSwap(retriesNone, retriesRefused) {
		return true
	}
	g.state.CompareAndSwap(retriesAdmitted, retriesNone)
	return false
}

func (g *retryGate) reopen() { g.state.CompareAndSwap(retriesRefused, retriesNone) }
