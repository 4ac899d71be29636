package jolokia

import (
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
)

// networkSources are the connectors to other brokers, and their bridges while these are connected. Only the master has them.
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
	attrOf("Duplex", kindBool, "Messages come from there, too.", func(n *config.Network) any { return n.Duplex }),
	attrOf("MessageTTL", kindInt, "Brokers that a message may pass.", func(n *config.Network) any { return n.MessageTTL }),
	attrOf("ConsumerTTL", kindInt, "Brokers that the wishes of a consumer may pass.", func(n *config.Network) any { return n.ConsumerTTL }),
	attrOf("PrefetchSize", kindInt, "Messages under way for a destination.", func(n *config.Network) any { return n.Prefetch }),
	attrOf("AdvisoryPrefetchSize", kindInt, "Always 0: that of the connector.", func(*config.Network) any { return 0 }),
	attrOf("UserName", kindText, "The user at both brokers.", func(n *config.Network) any { return orNull(n.User) }),
	attrOf("Password", kindText, "Stars, if there is one.", func(n *config.Network) any {
		if n.Password == "" {
			return nil
		}
		return "*****"
	}),
	attrOf("BridgeTempDestinations", kindBool, "Temporary destinations are known on both sides.", func(n *config.Network) any { return n.Temporary }),
	attrOf("ConduitSubscriptions", kindBool, "Consumers of a destination over there count as one.", func(n *config.Network) any { return n.Conduit }),
	attrOf("DecreaseNetworkConsumerPriority", kindBool, "Consumers here come first.", func(n *config.Network) any { return n.LowPriority }),
	attrOf("DispatchAsync", kindBool, "Always true.", func(*config.Network) any { return true }),
	attrOf("DynamicOnly", kindBool, "Durable subscriptions wait for their consumer.", func(n *config.Network) any { return n.DynamicOnly }),
	attrOf("SuppressDuplicateQueueSubscriptions", kindBool, "A consumer that several bridges know of is served by one.", func(n *config.Network) any { return n.OnceQueues }),
	attrOf("SuppressDuplicateTopicSubscriptions", kindBool, "The same for topics.", func(n *config.Network) any { return n.OnceTopics }),
}}

var bridgeClass = class{java: "org.apache.activemq.broker.jmx.NetworkBridgeView", attributes: []attribute{
	nodeAttr("LocalAddress", kindText, "This broker.", func(v *view) any { return "vm://" + v.st.Broker }),
	attrOf("RemoteAddress", kindText, "The other broker.", func(b *console.Bridge) any { return b.URL }),
	nodeAttr("LocalBrokerName", kindText, "Name of this broker.", func(v *view) any { return v.st.Broker }),
	attrOf("RemoteBrokerName", kindText, "Name of the other broker.", func(b *console.Bridge) any { return b.Broker }),
	attrOf("RemoteBrokerId", kindText, "Not known.", func(*console.Bridge) any { return nil }),
	attrOf("EnqueueCounter", kindLong, "Messages that were forwarded.", func(b *console.Bridge) any { return b.Forwarded }),
	attrOf("DequeueCounter", kindLong, "Messages that the other broker has confirmed.", func(b *console.Bridge) any { return b.Forwarded }),
	attrOf("ReceivedCounter", kindLong, "Messages that came from there.", func(b *console.Bridge) any { return b.Fetched }),
	attrOf("CreatedByDuplex", kindBool, "Always false: this side has opened it.", func(*console.Bridge) any { return false }),
}}
