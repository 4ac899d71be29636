package openwire

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/quorate/quorate/openwire/wire"
)

// A broker of ActiveMQ with a networkConnector is a client that introduces itself by a
// BrokerInfo. It listens to the advisories of consumers, takes for each of them the
// messages of its own queue, and sends them here; those of staticallyIncludedDestinations
// in any case. It keeps a message until its response has come, and sends it again after a
// lost connection. What only goes from broker to client is not served: a bridge in both
// directions (duplex) brings messages and takes none. The bridges of package bridge are such
// clients, too, and take messages as well as bring them.

// meet takes the introduction of another broker. A client's has no effect. After the login, an
// introduction only requests the list of durable subscriptions again.
func (c *connection) handleBrokerInfo(info *wire.BrokerInfo) {
	if !info.NetworkConnection {
		return
	}
	if c.bc != nil {
		c.sendDurables()
		return
	}
	c.bridge, c.duplex = cmp.Or(info.BrokerName, "?"), info.DuplexConnection
	if info.BrokerID != nil {
		c.remoteBrokerPath = formatPath([]*wire.BrokerID{info.BrokerID})
	}
	c.networkProperties = info.NetworkProperties
}

// welcome tells the operator of another broker, once it is let in.
func (c *connection) logBridgeConnected() {
	if c.bridge == "" || c.opt.Inner {
		return
	}
	c.opt.Logger.Info("A broker of a network has connected", "broker", c.bridge, "client", c.clientID, "remote", c.remote)
	if c.duplex {
		c.opt.Logger.Warn("A broker wants messages forwarded to it, too (duplex), which only this one's own <networkConnector duplex=\"true\"> does: it needs that, or clients there", "broker", c.bridge, "remote", c.remote)
	}
}

// pathText writes a list of brokers as ActiveMQ does where selectors see it.
func formatPath(path []*wire.BrokerID) string {
	if len(path) == 0 {
		return ""
	}
	names := make([]string, 0, len(path))
	for _, id := range path {
		if id != nil {
			names = append(names, id.Value)
		}
	}
	return "[" + strings.Join(names, pathSeparator) + "]"
}

const pathSeparator = ", "

// brokers is the opposite of pathText.
func parsePath(path string) []*wire.BrokerID {
	if len(path) < 2 {
		return nil
	}
	var all []*wire.BrokerID
	for name := range strings.SplitSeq(path[1:len(path)-1], pathSeparator) {
		all = append(all, &wire.BrokerID{Value: name})
	}
	return all
}

// brokerPath is what selectors call the brokers that a message has come through.
const brokerPath = "JMSActiveMQBrokerPath"

// forwards returns the selector of what a bridge may take: no message that has come through as
// many brokers as it may, nor one that was at the bridge's other end.
func bridgeSelector(f *wire.NetworkBridgeFilter) string {
	switch {
	case f.MessageTTL == 0:
		return "FALSE"
	case f.MessageTTL == 1:
		return brokerPath + " IS NULL"
	}
	var limits []string
	if f.NetworkBrokerID != nil {
		limits = append(limits, "NOT ("+visitedSelector(f.NetworkBrokerID)+")")
	}
	if f.MessageTTL > 0 && f.MessageTTL <= maxHops {
		limits = append(limits, brokerPath+" NOT LIKE '"+strings.Repeat("%,", int(f.MessageTTL)-1)+"%'")
	}
	if limits == nil {
		return "TRUE"
	}
	return brokerPath + " IS NULL OR " + strings.Join(limits, " AND ")
}

// visited returns the selector of messages that were at a broker.
func visitedSelector(id *wire.BrokerID) string {
	name := strings.NewReplacer(`'`, `''`, `\`, `\\`, `%`, `\%`, `_`, `\_`).Replace(id.Value)
	var conditions []string
	for _, pattern := range []string{"%[#]%", "%[#,%", "% #,%", "% #]%"} {
		conditions = append(conditions, brokerPath+" LIKE '"+strings.Replace(pattern, "#", name, 1)+`' ESCAPE '\'`)
	}
	return strings.Join(conditions, " OR ")
}

// mostHops is the highest limit of brokers that is looked at. No network has so many.
const maxHops = 100

var conversionPrefixes = regexp.MustCompile(`^(\s*(no_)?convert_string_expressions:)*`)

// both returns a selector that selects what two of them do; the first one may be "".
func andSelectors(a, b string) string {
	if a == "" {
		return b
	}
	// The prefixes that control string conversion are valid only at the start of a selector.
	prefixes := conversionPrefixes.FindString(a)
	return prefixes + "(" + a[len(prefixes):] + ") AND (" + b + ")"
}
