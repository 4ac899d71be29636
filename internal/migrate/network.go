package migrate

import (
	"errors"
	"maps"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// errForwarded is returned for a queue whose messages would not stay at the new broker.
var errForwarded = errors.New("a network connector forwards this queue from the new broker to the old one, so moved messages would return: " +
	"move the queue's consumers to the new broker, remove the queue from staticallyIncludedDestinations, or remove the connector, and run this again")

// sourceConsumer returns the definition of the consumer that takes the messages of a queue from the
// old broker. The consumer poses as a network subscription of the new broker, for two reasons.
// First, a bridge from the new broker does not count such a consumer as demand, and so does not
// forward the moved messages back. Second, ActiveMQ removes the messages of such a consumer from
// its duplicate detection, so they can be moved back later.
func (m *mover) sourceConsumer(queue *wire.Destination) *wire.ConsumerInfo {
	return &wire.ConsumerInfo{Destination: queue, DispatchAsync: true, NetworkSubscription: true, BrokerPath: m.to.distantPath()}
}

// distantPath is brokerPath for a queue's consumer. Its length exceeds the consumerTTL of bridges, which would otherwise
// forward the messages of third brokers to that consumer.
func (conn *connection) distantPath() []*wire.BrokerID { return slices.Repeat(conn.brokerPath(), 64) }

// brokerPath returns a broker path that contains only the broker of the connection.
func (conn *connection) brokerPath() []*wire.BrokerID {
	if id := conn.Broker().BrokerID; id != nil {
		return []*wire.BrokerID{id}
	}
	return nil
}

// forwardedBack reports whether a bridge forwards the messages of a queue from the new broker to
// the old one.
func (m *mover) forwardedBack(state *brokerState, queue string) bool {
	return slices.ContainsFunc(state.bridges, func(c *wire.ConsumerInfo) bool {
		path := c.BrokerPath
		if f, ok := c.AdditionalPredicate.(*wire.NetworkBridgeFilter); ok { // a static bridge subscription of ActiveMQ has no broker path, so use the broker id in its filter
			path = append(slices.Clone(path), f.NetworkBrokerID)
		}
		return pathContains(path, m.from) && slices.ContainsFunc(members(message.Queue, c.Destination.Name), func(pattern string) bool {
			return matches(strings.Split(pattern, "."), strings.Split(queue, "."))
		})
	})
}

// hasBridge reports whether a bridge is connected to the broker.
func (s *brokerState) hasBridge() bool { return len(s.bridgeClients) > 0 }

// announcesBridge reports whether a connection advisory is that of a bridge. Only Quorate's advisories have an event,
// and name the remote broker. At ActiveMQ, the client id must decide.
func announcesBridge(m *wire.Message, client string) bool {
	return (strings.Contains(client, "_inbound") || strings.HasSuffix(client, "_outbound")) &&
		(propertyOf(m, "event") == nil || propertyOf(m, "brokerPath") != nil)
}

// incomingBridges returns the sorted client ids with which connected bridges send messages to the broker.
func (s *brokerState) incomingBridges() []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(s.bridgeClients)), func(id string) bool {
		return !strings.HasSuffix(id, "_outbound") && !strings.Contains(id, "_inbound_duplex_")
	})
}

// reportIncoming reports the bridges that can add messages to Quorate after the last run, even if its applications have
// stopped. An import collects such messages from ActiveMQ. A partial move need not be the last, so it only warns.
func (m *mover) reportIncoming() {
	if !m.from.isQuorate() {
		return
	}
	for _, id := range m.plan.incoming {
		why := "the bridge " + id + " can still forward messages to the old broker: remove its network connector or stop the other broker"
		if m.opt.Takes == nil {
			m.leave(Left{"later traffic", why + ", and run this again"})
		} else {
			m.warnOnce("%s before the last run", why)
		}
		if strings.Contains(id, "_inbound_duplex_") && !m.to.isQuorate() {
			m.warnOnce("ActiveMQ does not take over the subscriptions that a duplex connector has at the other broker: " +
				"stop the topic producers there first, until your durable subscribers have connected to ActiveMQ")
		}
	}
}

// detectBridge sets m.bridged if a network may connect the brokers, directly or through others. A subscription that exists
// at both brokers then receives each new message at both. target is the state of the new broker.
func (m *mover) detectBridge(target *brokerState) {
	found := m.plan.bridged || target.hasBridge() || slices.ContainsFunc(slices.Collect(maps.Values(m.defined)), (*Subscription).isBridge)
	if found && !m.bridged {
		m.bridged = true
		m.opt.warn("a bridge may deliver the messages of durable subscriptions too, so they can arrive twice, and only the moved copy has the redelivered flag: exclude their topics from the bridges of the new broker")
	}
}

var errUnforwarded = &peer.Refused{Message: "a bridge has not forwarded these messages to this broker's subscribers: " +
	"run the old broker with a bridge for only this topic until they are committed and have arrived, and import again. " +
	"Alternatively, pass --merge, consume this subscription yourself, and delete it"}

var errMaybeUnforwarded = &peer.Refused{Message: "the client id does not show whether this bridge leads to this broker. If it leads to another broker, pass --merge. Otherwise " +
	errUnforwarded.Message}

// A bridgeID is the parsed client id of a bridge's subscription: CONNECTOR_TO_inbound_FROM, or CONNECTOR_TO_inbound for
// a duplex connector of the Quorate broker TO. Each name can contain underscores, and brokers can share a name.
type bridgeID struct {
	route     string // CONNECTOR_TO
	from      string
	connector string // valid if possibly is set

	possibly, certainly bool // TO is the new broker
}

// parseBridge parses the client id of a bridge's subscription.
func (m *mover) parseBridge(s *Subscription) bridgeID {
	const inbound = "_inbound"
	name := m.to.Broker().BrokerName
	connector, from, found := strings.Cut(s.Client, "_"+name+inbound)
	route := connector + "_" + name
	if !found {
		route, from, _ = strings.Cut(s.Client, inbound)
	}
	id := bridgeID{route: route, from: strings.TrimPrefix(from, "_"), connector: connector}
	if from == "" { // the subscription is named after TO
		id.certainly = found && m.to.isQuorate() && strings.HasPrefix(s.Name, bridgePrefix+name+"_")
		id.possibly = id.certainly
	} else { // NC_eu_prod may serve prod or eu_prod, and a broker with the name FROM may take over the bridge
		id.possibly, id.certainly = found, found && id.from != name && !strings.Contains(connector, "_")
	}
	return id
}

// leadsHere reports whether t belongs to a bridge from the old broker to the new one, where no bridge would consume it.
func (im *importer) leadsHere(t content.Target) (possibly, certainly bool) {
	s := &Subscription{Client: t.Client, Name: t.Name}
	if !s.isBridge() {
		return false, false
	}
	id := im.parseBridge(s)
	if im.store.Format == "Quorate" { // a salvage usually returns to the bridge's own broker
		return id.certainly, id.certainly
	}
	return id.possibly, id.certainly
}

// hasSuccessor reports whether the new broker has subscriptions that replace that of a bridge.
func (m *mover) hasSuccessor(s *Subscription) bool {
	route := m.parseBridge(s).route
	var covered []string
	for _, o := range m.defined {
		if o.isBridge() && m.parseBridge(o).route == route {
			covered = append(covered, members(message.Topic, o.Topic)...)
		}
	}
	topics := members(message.Topic, s.Topic)
	for _, topic := range topics {
		if !slices.ContainsFunc(covered, func(pattern string) bool { return wildcard.Covers(pattern, topic) }) {
			return false
		}
	}
	return len(topics) > 0
}

// isRedirected reports whether the subscribers behind a bridge's subscription receive the messages of the new broker.
func (m *mover) isRedirected(s *Subscription, target *brokerState) bool {
	id := m.parseBridge(s)
	ofConnector := func(client string) bool {
		return strings.HasPrefix(client, id.connector+"_"+m.from.Broker().BrokerName+"_")
	}
	return id.certainly || m.hasSuccessor(s) || id.possibly && slices.ContainsFunc(slices.Collect(maps.Values(target.clients)), ofConnector)
}

func ofBridge(b *content.Backlog) bool { return (&Subscription{Name: b.Name}).isBridge() }

// mayHaveBridgedCopies reports whether s exists at both brokers, and a network may have delivered its messages at both.
func (im *importer) mayHaveBridgedCopies(s *Subscription) bool {
	if im.store.Format == "Quorate" || im.counterpart(s) == nil {
		return false
	}
	return slices.ContainsFunc(im.store.Backlogs, ofBridge) || im.state != nil && im.state.hasBridge() ||
		slices.ContainsFunc(slices.Collect(maps.Values(im.defined)), (*Subscription).isBridge)
}

// matches reports whether the elements of a name match those of a wildcard pattern.
func matches(pattern, name []string) bool {
	for i, p := range pattern {
		if p == ">" {
			return true
		}
		if i == len(name) || p != "*" && p != name[i] {
			return false
		}
	}
	return len(pattern) == len(name)
}

// returned reports whether a batch contains a message that this run has already moved. This happens
// if a bridge started after the advisories were last read.
func (m *mover) returned(queue *wire.Destination, b *batch) bool {
	return slices.ContainsFunc(b.messages, func(d *wire.MessageDispatch) bool {
		return pathContains(d.Message.BrokerPath, m.to) && m.history.moved(queue, d.Message)
	})
}

// reportBridges reports the subscriptions of bridges that have no successor. Only a bridge can create one, because its
// name and its topics depend on the connector and on the remote demand. The import also brings them to Quorate.
func (m *mover) reportBridges(target *brokerState) {
	const remedy = "connect that bridge to the new broker instead, and let its remote durable subscribers connect once"
	for _, s := range m.plan.bridges {
		switch {
		case m.isRedirected(&s, target):
		case m.to.isQuorate():
			m.warnOnce("the subscriptions of the bridge %s are not moved: before producers use their topics at the new broker, %s", s.Client, remedy)
		default:
			m.leave(Left{s.place(), "ActiveMQ would keep no messages for this bridge: " + remedy + ". A temporary ActiveMQ needs the network connector too. " +
				"If the subscription is obsolete or serves useVirtualDestSubs, let the old broker forward its scheduled messages, remove the connector, " +
				"use 'quorate subscription delete', and start producers only after ActiveMQ's bridge. Then run this again"})
		}
	}
}
