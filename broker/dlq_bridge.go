package broker

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/brokerpath"
	"github.com/quorate/quorate/internal/orphan"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
)

// bridgeMark matches the name of a bridge's subscription that has a mark; see bridge/durable_mark.go. The groups are the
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
		case was != nil && was[1] != "" && was[1] != is[1] && (was[2] == "" || was[2] != is[2]): // another cluster with the same name
		case slices.ContainsFunc(topics, func(t string) bool { return !wildcard.Includes(b.durable.Topic, t) }):
		case found != nil && bridgeMark.FindStringSubmatch(found.durable.Name)[1] != is[1]:
			return nil // the cluster is ambiguous
		case found == nil || b.id > found.id: // the bridge may be about to delete the older one
			found = b
		}
	}
	return found
}

// isOrphan reports whether a bridge has forwarded a message and also dead-lettered it.
func isOrphan(letter *message.Message) bool {
	return strings.Contains(textProperty(letter, propCause), orphan.Cause)
}

// ofBridge reports whether b is the durable subscription of a bridge.
func (b *mailbox) ofBridge() bool {
	return b.durable != nil && strings.HasPrefix(b.durable.Name, bridgePrefix)
}

// namedTTL returns the messageTTL in the name of a bridge's subscription. It is negative if the name sets no limit.
func (b *mailbox) namedTTL() int {
	mark := bridgeMark.FindStringSubmatch(b.durable.Name)
	if mark == nil {
		return -1
	}
	if ttl, err := strconv.Atoi(mark[3] + mark[4]); err == nil {
		return ttl
	}
	return 1
}

// exceedsTTL reports whether a bridge with a messageTTL skips a message that has passed the brokers in path.
func exceedsTTL(path []string, ttl int) bool { return len(path) > 0 && 0 <= ttl && ttl <= len(path) }

func pathOf(m *message.Message) []string {
	return brokerpath.Parse(textProperty(m, message.BrokerPath))
}

// marks reports whether the name of a bridge's subscription has the mark of the cluster behind the connection.
func (c *localConn) marks(b *mailbox) bool {
	return c.clusterMark != "" && strings.Contains(strings.TrimSuffix(b.durable.Name, b.durable.Topic), c.clusterMark)
}

// A bridgeReach says which forwarded messages the bridge of a durable subscription passes on.
type bridgeReach struct {
	target string // the brokerName
	ttl    int    // negative: no limit
}

// noteBridge records the reach of a new consumer. The name alone is not enough, because a subscription with a backlog
// keeps it when the TTL is raised. The consumer alone is not enough, because any client can claim to be a bridge.
func (b *mailbox) noteBridge(c *localConn) {
	if !b.ofBridge() || !c.marks(b) {
		b.bridgeReach.Store(nil)
		return
	}
	reach := &bridgeReach{target: brokerpath.Last(c.info.Via), ttl: -1}
	if named := b.namedTTL(); named > 0 && c.info.MessageTTL > 0 {
		reach.ttl = max(named, c.info.MessageTTL)
	}
	b.bridgeReach.Store(reach)
	b.gate.open()
}

// skips reports whether a limited subscription removes a forwarded message on arrival, because its bridge would skip
// the message. Brokers with full subscriptions for each other would otherwise wait forever. The message is still
// logged, because the store records duplicate keys only with a message. from may be nil.
func (b *mailbox) skips(m *message.Message, from *localConn) bool {
	if from == nil || from.info.Via == "" || !b.ofBridge() || !b.bounded(true) {
		return false
	}
	path := pathOf(m)
	if reach := b.bridgeReach.Load(); reach != nil {
		return slices.Contains(path, reach.target) || exceedsTTL(path, reach.ttl)
	}
	return from.marks(b) && slices.Contains(path, brokerpath.Last(from.info.Via))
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
