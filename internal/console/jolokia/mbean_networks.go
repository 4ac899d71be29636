package jolokia

import (
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// networkSources provides the MBeans of network connectors and of their connected bridges. Only the
// master has them.
var networkSources = []source{
	{keys: keys(property{"connector", "networkConnectors"}, property{"networkConnectorName", ""}), beans: func(v *view, yield func(bean) bool) {
		if v.b == nil {
			return
		}
		all := v.s.Facts().Networks
		for i := range all {
			if !yield(bean{v.networkName(all[i].Name), &networkClass, &all[i]}) {
				return
			}
		}
	}},
	{keys: keys(property{"connector", "networkConnectors"}, property{"networkConnectorName", ""}, property{"networkBridge", ""}), beans: func(v *view, yield func(bean) bool) {
		for i := range v.st.Bridges {
			b := &v.st.Bridges[i]
			n := v.networkName(b.Connector)
			if b.Connected && !yield(bean{n.with("networkBridge", b.URL), &bridgeClass, b}) {
				return
			}
		}
	}},
}

func (v *view) networkName(n string) name {
	return v.self.with("connector", "networkConnectors", "networkConnectorName", n)
}

var networkClass = class{java: "org.apache.activemq.broker.jmx.NetworkConnectorView", attributes: []attribute{
	attrOf("Name", kindText, "Name of the connector.", func(n *config.Network) any { return n.Name }),
	attrOf("Duplex", kindBool, "Whether messages flow in both directions.", func(n *config.Network) any { return n.Duplex }),
	attrOf("MessageTTL", kindInt, "Maximum number of brokers that a message may pass through.", func(n *config.Network) any { return n.MessageTTL }),
	attrOf("ConsumerTTL", kindInt, "Maximum number of brokers that a subscription may pass through.", func(n *config.Network) any { return n.ConsumerTTL }),
	attrOf("PrefetchSize", kindInt, "Maximum number of unconfirmed messages per destination.", func(n *config.Network) any { return n.Prefetch }),
	attrOf("AdvisoryPrefetchSize", kindInt, "Always 0, which means that PrefetchSize applies.", func(*config.Network) any { return 0 }),
	attrOf("UserName", kindText, "User name for both brokers.", func(n *config.Network) any { return orNull(n.User) }),
	attrOf("Password", kindText, "Asterisks if a password is set.", func(n *config.Network) any {
		if n.Password == "" {
			return nil
		}
		return "*****"
	}),
	attrOf("BridgeTempDestinations", kindBool, "Whether temporary destinations are bridged.", func(n *config.Network) any { return n.Temporary }),
	attrOf("ConduitSubscriptions", kindBool, "Whether all remote consumers of a destination count as one consumer.", func(n *config.Network) any { return n.Conduit != config.ConduitNone }),
	attrOf("DecreaseNetworkConsumerPriority", kindBool, "Whether local consumers have priority over remote consumers.", func(n *config.Network) any { return n.LowPriority }),
	attrOf("DispatchAsync", kindBool, "Always true.", func(*config.Network) any { return true }),
	attrOf("DynamicOnly", kindBool, "Whether a durable subscription is bridged only after its consumer connects.", func(n *config.Network) any { return n.DynamicOnly }),
	attrOf("SuppressDuplicateQueueSubscriptions", kindBool, "Whether only one bridge serves a queue consumer that several bridges can reach.", func(n *config.Network) any { return n.OnceQueues }),
	attrOf("SuppressDuplicateTopicSubscriptions", kindBool, "Whether only one bridge serves a topic subscriber that several bridges can reach.", func(n *config.Network) any { return n.OnceTopics }),
}}

var bridgeClass = class{java: "org.apache.activemq.broker.jmx.NetworkBridgeView", attributes: []attribute{
	nodeAttr("LocalAddress", kindText, "Address of the local broker.", func(v *view) any { return "vm://" + v.st.Broker }),
	attrOf("RemoteAddress", kindText, "Address of the remote broker.", func(b *console.Bridge) any { return b.URL }),
	nodeAttr("LocalBrokerName", kindText, "Name of the local broker.", func(v *view) any { return v.st.Broker }),
	attrOf("RemoteBrokerName", kindText, "Name of the remote broker.", func(b *console.Bridge) any { return b.Broker }),
	attrOf("RemoteBrokerId", kindText, "Always null.", func(*console.Bridge) any { return nil }),
	attrOf("EnqueueCounter", kindLong, "Messages that were forwarded.", func(b *console.Bridge) any { return b.Forwarded }),
	attrOf("DequeueCounter", kindLong, "Messages confirmed by the remote broker.", func(b *console.Bridge) any { return b.Forwarded }),
	attrOf("ReceivedCounter", kindLong, "Messages received from the remote broker.", func(b *console.Bridge) any { return b.Fetched }),
	attrOf("CreatedByDuplex", kindBool, "Always false: the local broker opened the bridge.", func(*console.Bridge) any { return false }),
}}
