package openwire

import (
	"cmp"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
)

// An ActiveMQ broker with a networkConnector connects as a client and identifies itself with a
// BrokerInfo. It subscribes to this broker's consumer advisories, and forwards the messages of a
// queue while that queue has a consumer here. It always forwards the messages of
// staticallyIncludedDestinations. It keeps a message until the response arrives, and resends the
// message after a lost connection.
//
// This package does not accept the commands that normally only a broker sends to a client. A duplex
// bridge from ActiveMQ therefore forwards messages to this broker but receives none. The bridges of
// package bridge connect in the same way as ActiveMQ's, but they both send and receive messages.

// handleBrokerInfo records the identity of a remote broker. A BrokerInfo from an ordinary client
// has no effect. After the login, a BrokerInfo only requests the list of durable subscriptions
// again, or the readable parts of a topic pattern.
func (c *connection) handleBrokerInfo(info *wire.BrokerInfo) {
	if !info.NetworkConnection {
		return
	}
	if c.bc != nil {
		if pattern, ok := strings.CutPrefix(info.NetworkProperties, "quorateReadable="); ok {
			c.sendReadable(pattern)
		} else {
			c.sendDurables(maxRefreshes)
		}
		return
	}
	c.bridge, c.duplex = cmp.Or(info.BrokerName, "?"), info.DuplexConnection
	c.networkProperties = info.NetworkProperties
	duplex, remote := c.duplex, broker.Neighbour{Name: info.BrokerName}
	for line := range strings.Lines(info.NetworkProperties) { // package bridge sets these properties
		switch name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "="); {
		case name == "quorateDuplex":
			duplex = true
		case name == "quorateCluster":
			c.remoteCluster = value
		case name == "quorateLineage":
			remote.Lineage = value
		case name == "quorateRecovery":
			remote.Recovery = value
		case name == "quorateIgnoresSelectors":
			c.ignoresSelectors = true
		case name == "quorateRelays":
			c.remoteRelays = true
		case name == "quorateMessageTTL":
			c.remoteTTL, _ = strconv.Atoi(value) // 0 means unknown
		case name == "quorateQueues":
			c.queueFilter, _ = url.QueryUnescape(value) // without a filter, the bridge returns the messages
		}
	}
	if duplex {
		c.duplexName, c.duplexURL = c.bridge, info.BrokerURL
	}
	c.agreeOnIDs(info.BrokerID, remote)
}

// agreeOnIDs sets the IDs of the two brokers. The bridge derives the same ones.
func (c *connection) agreeOnIDs(stated *wire.BrokerID, remote broker.Neighbour) {
	own := broker.Neighbour{Name: c.opt.BrokerName, Lineage: c.opt.Lineage, Recovery: c.opt.Recovery}
	c.out.outgoing.negotiated = own.Lineage != "" && remote.Lineage != ""
	switch {
	case c.out.outgoing.negotiated:
		c.pathID, c.remoteBrokerPath = own.IDFor(remote), message.FormatBrokerPath(remote.IDFor(own))
	case stated != nil && stated.Value != broker.MigrationClient: // a migration needs neither the powers nor the grant of a bridge
		c.remoteBrokerPath = message.FormatBrokerPath(broker.NameOf(stated.Value))
	}
}

// ownID returns the ID of this broker in the paths of the connection.
func (c *connection) ownID() string { return cmp.Or(c.pathID, c.opt.BrokerID) }

// hideLineages removes the lineages from the paths in a message or an advisory, unless the client has negotiated them.
// Such a client does not expect an owner key either.
func (o *outgoing) hideLineages(d wire.Data) {
	if o.negotiated {
		return
	}
	var path []*wire.BrokerID
	switch d := d.(type) {
	case *wire.Message:
		path = d.BrokerPath
		o.hideLineages(d.DataStructure)
	case *wire.ConsumerInfo:
		path = d.BrokerPath
	case *wire.DestinationInfo:
		path = d.BrokerPath
		d.SetOwnerKey(0)
	}
	for _, id := range path {
		id.Value = broker.NameOf(id.Value)
	}
}

// logBridgeConnected logs that a remote broker has logged in.
func (c *connection) logBridgeConnected() {
	if c.bridge == "" || c.opt.Inner {
		return
	}
	c.opt.Logger.Info("A remote broker has connected through a network bridge", "broker", c.bridge, "client", c.clientID, "remote", c.remote)
	if c.duplex {
		c.opt.Logger.Warn("A remote broker requested a duplex bridge, but will receive no messages over it: add a <networkConnector duplex=\"true\"> to this broker, or connect the consumers to this broker", "broker", c.bridge, "remote", c.remote)
	}
}

// formatPath formats a list of brokers as ActiveMQ presents it to selectors.
func formatPath(path []*wire.BrokerID) string {
	var ids []string
	for _, id := range path {
		if id != nil {
			ids = append(ids, id.Value)
		}
	}
	return message.FormatBrokerPath(ids...)
}

// parsePath is the inverse of formatPath.
func parsePath(path string) (all []*wire.BrokerID) {
	for _, id := range message.ParseBrokerPath(path) {
		all = append(all, &wire.BrokerID{Value: id})
	}
	return all
}

// brokerPath is the selector identifier for the list of brokers that a message has passed through.
const brokerPath = "JMSActiveMQBrokerPath"

// bridgeSelector returns the selector for the messages that a bridge may forward. It excludes
// messages that have reached the hop limit, and messages that have already visited the broker at
// the other end of the bridge. broker.WithoutHopFilters must recognize each form.
func bridgeSelector(f *wire.NetworkBridgeFilter) string {
	switch {
	case f.MessageTTL == 0:
		return "FALSE"
	case f.MessageTTL == 1:
		return brokerPath + " IS NULL"
	}
	var limits []string
	if f.NetworkBrokerID != nil {
		limits = append(limits, "NOT ("+visitedSelector(f.NetworkBrokerID.Value)+")")
	}
	if f.MessageTTL > 0 && f.MessageTTL <= maxHops {
		limits = append(limits, brokerPath+" NOT LIKE '"+strings.Repeat("%,", int(f.MessageTTL)-1)+"%'")
	}
	if limits == nil {
		return "TRUE"
	}
	return brokerPath + " IS NULL OR " + strings.Join(limits, " AND ")
}

// visitedSelector returns a selector that matches messages which may have passed through the given
// broker; see broker.MayBeSame.
func visitedSelector(id string) string {
	escape := strings.NewReplacer(`'`, `''`, `\`, `\\`, `%`, `\%`, `_`, `\_`).Replace
	name := escape(message.EscapeBrokerID(broker.NameOf(id)))
	elements := []string{name + "]", name + ",%", name + "@________%"}
	if broker.HasLineage(id) {
		whole := escape(message.EscapeBrokerID(id))
		elements = append(elements[:2], whole+"]", whole+",%")
	}
	var conditions []string
	for _, element := range elements {
		for _, start := range []string{"[", "%, "} {
			conditions = append(conditions, brokerPath+" LIKE '"+start+element+`' ESCAPE '\'`)
		}
	}
	return strings.Join(conditions, " OR ")
}

// maxHops is the highest hop limit that is enforced. No real network has that many brokers.
const maxHops = 100

var conversionPrefixes = regexp.MustCompile(`^(\s*(no_)?convert_string_expressions:)*`)

// andSelectors returns the conjunction of two selectors. a may be blank. If a is invalid, so is the result.
func andSelectors(a, b string) string {
	if own, err := selector.Parse(a); err != nil {
		return a
	} else if own == nil {
		return b
	}
	if _, err := selector.Parse(a + ")"); err == nil { // a ends with a comment, which would hide b
		a += "\n"
	}
	// The prefixes that control string conversion are valid only at the start of a selector.
	prefixes := conversionPrefixes.FindString(a)
	return prefixes + "(" + a[len(prefixes):] + ") AND (" + b + ")"
}

// consumerSelector returns the selector of the consumer behind a bridge's subscription. Without conduitSubscriptions, each
// broker on the route has added its bridgeSelector, which would reject a returning message.
func consumerSelector(info *wire.ConsumerInfo) string {
	const local = brokerPath + " IS NULL"
	text := info.Selector
	for range min(len(info.BrokerPath), maxHops) - 1 {
		prefixes := conversionPrefixes.FindString(text)
		if i := strings.LastIndex(text, ") AND ("+local); i > len(prefixes) {
			text = prefixes + text[len(prefixes)+1:i]
		} else if strings.HasPrefix(text, local) {
			return ""
		}
	}
	if _, err := selector.Parse(text); err != nil { // the removed part was not a bridgeSelector
		return info.Selector
	}
	return text
}
