package jolokia

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

var anyBroker = []property{{"type", "Broker"}, {"brokerName", ""}}

func keys(more ...property) []property { return slices.Concat(anyBroker, more) }

var clientSources = []source{
	{keys: keys(property{"destinationType", ""}, property{"destinationName", ""}, property{"endpoint", "Consumer"}, property{"clientId", ""}, property{"consumerId", ""}),
		beans: func(v *view, yield func(bean) bool) {
			for _, s := range v.subscriptions() {
				if !yield(bean{v.subscriptionName(s), &subscriptionClass, s}) {
					return
				}
			}
		}},
	{keys: keys(property{"destinationType", ""}, property{"destinationName", ""}, property{"endpoint", "Producer"}, property{"clientId", ""}, property{"producerId", ""}),
		beans: func(v *view, yield func(bean) bool) { v.eachProducer(false, yield) }},
	{keys: keys(property{"endpoint", "dynamicProducer"}, property{"clientId", ""}, property{"producerId", ""}),
		beans: func(v *view, yield func(bean) bool) { v.eachProducer(true, yield) }},
	{keys: keys(property{"connector", "clientConnectors"}, property{"connectorName", ""}), beans: func(v *view, yield func(bean) bool) {
		for i := range v.st.Connectors {
			c := &v.st.Connectors[i]
			if !yield(bean{v.connectorName(c.Name), &connectorClass, c}) {
				return
			}
		}
	}},
	{keys: keys(property{"connector", "clientConnectors"}, property{"connectorName", ""}, property{"connectionViewType", ""}, property{"connectionName", ""}),
		beans: func(v *view, yield func(bean) bool) {
			all := v.connections()
			for i := range all {
				c := &all[i]
				own := v.connectorName(v.connectorOf(c))
				if !yield(bean{own.with("connectionViewType", "clientId", "connectionName", clientID(c)), &connectionClass, c}) ||
					!yield(bean{own.with("connectionViewType", "remoteAddress", "connectionName", remote(c)), &connectionClass, c}) {
					return
				}
			}
		}},
}

func (v *view) connectorName(n string) name {
	return v.self.with("connector", "clientConnectors", "connectorName", n)
}

// connectorOf guesses the connector of a connection: the first connector that supports the
// connection's protocol.
func (v *view) connectorOf(c *master.ConnStats) string {
	protocol, _, _ := strings.Cut(c.Protocol, "+")
	if protocol == "openwire" {
		protocol = "tcp"
	}
	all := v.s.Facts().Connectors
	for _, o := range all {
		if slices.Contains(o.Protocols, protocol) {
			return o.Name
		}
	}
	return protocol
}

// clientID returns a connection's client id, or the connection id if the client has set none.
func clientID(c *master.ConnStats) string { return cmp.Or(c.ClientID, c.ID) }

func remote(c *master.ConnStats) string { return "tcp://" + c.Remote }

// A subscriber is a connected consumer or an inactive durable subscription.
type subscriber struct {
	*master.ConsumerStats                          // nil if inactive
	conn                  *master.ConnStats        // nil if inactive
	durable               *master.DestinationStats // nil if not durable
}

func (s *subscriber) to() message.Destination {
	if s.durable != nil {
		return s.durable.Destination
	}
	return s.Spec.Destination
}

func (s *subscriber) memory() int64 {
	if s.durable == nil {
		return 0
	}
	return s.durable.Memory
}

// subscriptions returns all subscribers. The result is cached in the view.
func (v *view) subscriptions() []*subscriber {
	if v.lists.subscribers == nil {
		v.lists.subscribers = v.joinSubscribers(v.destinations(), v.consumers())
	}
	return v.lists.subscribers
}

// subscribersOf returns the subscribers of one destination, including wildcard subscribers.
func (v *view) subscribersOf(d message.Destination) []*subscriber {
	return v.joinSubscribers(v.b.SubscribersOf(d))
}

// joinSubscribers pairs consumers with their durable subscriptions, which are among the destinations.
func (v *view) joinSubscribers(destinations []master.DestinationStats, consumers []master.ConsumerStats) []*subscriber {
	durables := map[store.Subscription]*master.DestinationStats{}
	all := []*subscriber{}
	for i := range destinations {
		switch d := &destinations[i]; {
		case d.Durable == nil:
		case d.Active:
			durables[store.Subscription{Client: d.Durable.Client, Name: d.Durable.Name}] = d
		default:
			all = append(all, &subscriber{durable: d})
		}
	}
	for i := range consumers {
		c := &consumers[i]
		s := &subscriber{ConsumerStats: c, conn: v.connection(c.Conn)}
		if s.conn == nil {
			continue // the connection closed between the two listings
		}
		if c.Spec.DurableName != "" {
			s.durable = durables[store.Subscription{Client: cmp.Or(c.Spec.Group, s.conn.ClientID), Name: c.Spec.DurableName}]
		}
		all = append(all, s)
	}
	return all
}

func (v *view) durableName(sub *store.Subscription) name {
	return v.self.with("destinationType", "Topic", "destinationName", sub.Topic, "endpoint", "Consumer", "clientId", sub.Client, "consumerId", "Durable("+sub.Client+":"+sub.Name+")")
}

// sharesName reports whether the MBean name of a durable subscription could also mean another one.
func (v *view) sharesName(sub *store.Subscription) bool {
	own := v.durableName(sub)
	return slices.ContainsFunc(v.destinations(), func(d master.DestinationStats) bool {
		return d.Durable != nil && *d.Durable != *sub && slices.Equal(v.durableName(d.Durable).keys, own.keys)
	})
}

func (v *view) subscriptionName(s *subscriber) name {
	if s.durable != nil && (s.ConsumerStats == nil || s.Spec.Group == "") { // each consumer of a shared subscription has its own name
		return v.durableName(s.durable.Durable)
	}
	d := v.destinationName(s.Spec.Destination)
	return d.with("endpoint", "Consumer", "clientId", clientID(s.conn), "consumerId", s.ID)
}

// live, active and inactive select non-durable, active durable and inactive durable topic
// subscribers.
func live(s *subscriber) bool     { return s.durable == nil && s.Spec.Destination.Kind == message.Topic }
func active(s *subscriber) bool   { return s.durable != nil && s.ConsumerStats != nil }
func inactive(s *subscriber) bool { return s.ConsumerStats == nil }

func (v *view) subscribers(which func(*subscriber) bool) []name {
	out := []name{}
	for _, s := range v.subscriptions() {
		if which(s) {
			out = append(out, v.subscriptionName(s))
		}
	}
	return out
}

// subscriptionsOf returns the MBean names of a destination's subscribers.
func (v *view) subscriptionsOf(d *master.DestinationStats) []name {
	out := []name{}
	for _, s := range v.subscribersOf(d.Destination) {
		out = append(out, v.subscriptionName(s))
	}
	return out
}

// activeAttr returns an attribute of a subscription that has the value inactiveValue while the
// subscription is inactive.
func activeAttr(name, kind, description string, inactiveValue any, value func(*subscriber) any) attribute {
	return attrOf(name, kind, description, func(s *subscriber) any {
		if s.ConsumerStats == nil {
			return inactiveValue
		}
		return value(s)
	})
}

// ordinals parses the session and consumer numbers at the end of an ActiveMQ consumer id.
func ordinals(id string) (session, consumer int64) {
	parts := strings.Split(id, ":")
	if len(parts) < 2 {
		return 0, 0
	}
	session, _ = strconv.ParseInt(parts[len(parts)-2], 10, 64) // 0 for ids of another form
	consumer, _ = strconv.ParseInt(parts[len(parts)-1], 10, 64)
	return session, consumer
}

var subscriptionClass = class{java: "org.apache.activemq.broker.jmx.SubscriptionView", attributes: []attribute{
	attrOf("ClientId", kindText, "Client id of the connection.", func(s *subscriber) any {
		if s.conn == nil {
			return s.durable.Durable.Client
		}
		return clientID(s.conn)
	}),
	activeAttr("ConnectionId", kindText, "ID of the connection.", "OFFLINE", func(s *subscriber) any { return s.Conn }),
	activeAttr("SessionId", kindLong, "ID of the session.", 0, func(s *subscriber) any { n, _ := ordinals(s.ID); return n }),
	activeAttr("SubscriptionId", kindLong, "ID of the subscription.", 0, func(s *subscriber) any { _, n := ordinals(s.ID); return n }),
	attrOf("SubscriptionName", kindText, "Name of a durable subscription.", func(s *subscriber) any {
		if s.durable == nil {
			return nil
		}
		return s.durable.Durable.Name
	}),
	attrOf("DestinationName", kindText, "Name of the destination.", func(s *subscriber) any { return s.to().Name }),
	attrOf("DestinationQueue", kindBool, "Whether the destination is a queue.", func(s *subscriber) any { return !s.to().Kind.IsTopic() }),
	attrOf("DestinationTopic", kindBool, "Whether the destination is a topic.", func(s *subscriber) any { return s.to().Kind.IsTopic() }),
	attrOf("DestinationTemporary", kindBool, "Whether the destination is temporary.", func(s *subscriber) any { return s.to().Kind.IsTemp() }),
	attrOf("Selector", kindText, "Message selector.", func(s *subscriber) any {
		if s.durable != nil {
			return orNull(s.durable.Durable.Selector)
		}
		return orNull(s.Spec.Selector)
	}),
	attrOf("Active", kindBool, "Whether a consumer is connected.", func(s *subscriber) any { return s.ConsumerStats != nil }),
	activeAttr("Network", kindBool, "Whether the subscription belongs to a network bridge.", false, func(s *subscriber) any { return s.Spec.Via != "" }),
	attrOf("Durable", kindBool, "Whether the subscription is durable.", func(s *subscriber) any { return s.durable != nil }),
	attrOf("PendingQueueSize", kindInt, "Messages pending delivery.", func(s *subscriber) any {
		if s.durable != nil {
			return s.durable.Pending - min(uint64(s.durable.InFlight), s.durable.Pending)
		}
		return s.Waiting
	}),
	activeAttr("DispatchedQueueSize", kindInt, "Messages delivered and not yet acknowledged.", 0, func(s *subscriber) any { return s.Outstanding }),
	activeAttr("MessageCountAwaitingAcknowledge", kindInt, "Messages delivered and not yet acknowledged.", 0, func(s *subscriber) any { return s.Outstanding }),
	attrOf("DispatchedCounter", kindLong, "Messages delivered.", func(s *subscriber) any {
		if s.durable != nil {
			return s.durable.Dispatched
		}
		return s.Dispatched
	}),
	attrOf("EnqueueCounter", kindLong, "Messages that matched the subscription.", func(s *subscriber) any {
		if s.durable != nil {
			return s.durable.Enqueued
		}
		return s.Dispatched + s.Waiting
	}),
	attrOf("DequeueCounter", kindLong, "Messages acknowledged.", func(s *subscriber) any {
		if s.durable != nil {
			return s.durable.DequeueCount()
		}
		return s.Dequeued
	}),
	activeAttr("ConsumedCount", kindLong, "Messages acknowledged by the connected consumer.", 0, func(s *subscriber) any { return s.Dequeued }),
	attrOf("CursorMemoryUsage", kindLong, "Memory used by a durable subscription's messages, in bytes.", func(s *subscriber) any { return s.memory() }),
	attrOf("CursorPercentUsage", kindInt, "Always 0.", func(s *subscriber) any { return 0 }),
	attrOf("CursorFull", kindBool, "Always false.", func(s *subscriber) any { return false }),
	activeAttr("PrefetchSize", kindInt, "Maximum number of unacknowledged messages.", 0, func(s *subscriber) any { return s.Prefetch }),
	activeAttr("Retroactive", kindBool, "Whether the subscriber receives topic messages from before it subscribed.", false, func(s *subscriber) any { return s.Spec.Retroactive }),
	activeAttr("Exclusive", kindBool, "Whether the consumer is exclusive.", false, func(s *subscriber) any { return s.Spec.Exclusive }),
	attrOf("NoLocal", kindBool, "Whether messages from the subscriber's own connection are excluded.", func(s *subscriber) any {
		if s.durable != nil {
			return s.durable.Durable.NoLocal
		}
		return s.Spec.NoLocal
	}),
	activeAttr("DispatchAsync", kindBool, "Whether dispatch is asynchronous. Always true.", true, func(*subscriber) any { return true }),
	activeAttr("MaximumPendingMessageLimit", kindInt, "Maximum number of pending messages.", 0, func(s *subscriber) any { return s.Spec.MaxWaiting }),
	activeAttr("DiscardedCount", kindInt, "Topic messages discarded because the subscriber was too slow.", 0, func(s *subscriber) any { return s.Discarded }),
	activeAttr("Priority", "byte", "Priority of the consumer.", 0, func(s *subscriber) any { return s.Spec.Priority }),
	activeAttr("SlowConsumer", kindBool, "Whether the consumer has reached its prefetch limit.", false, func(s *subscriber) any {
		return s.Prefetch > 0 && s.Outstanding >= s.Prefetch
	}),
	attrOf("UserName", kindText, "User name of the connection.", func(s *subscriber) any {
		if s.conn == nil {
			return nil
		}
		return orNull(s.conn.User)
	}),
	{"Connection", kindName, "The MBean of the connection.", func(v *view, of any) (any, error) {
		s := of.(*subscriber)
		if s.conn == nil {
			return nil, nil
		}
		own := v.connectorName(v.connectorOf(s.conn))
		return own.with("connectionViewType", "clientId", "connectionName", clientID(s.conn)), nil
	}},
}, operations: []operation{
	durableOp("destroy", kindVoid, "Deletes the durable subscription.", func(v *view, d stats) (any, error) {
		if v.sharesName(d.Durable) {
			return nil, fmt.Errorf("another subscription has the same MBean name as %q of client %q: use destroyDurableSubscriber", d.Durable.Name, d.Durable.Client)
		}
		return nil, v.s.Unsubscribe(v.ctx, d.Durable.Client, d.Durable.Name)
	}),
	durableOp("browse", kindRows, "Returns the pending messages.", func(v *view, d stats) (any, error) {
		rows, err := v.browseDurable(d)
		return rows, err
	}),
	durableOp("browseAsTable", kindTable, "Returns the pending messages, by id.", func(v *view, d stats) (any, error) { return byID(v.browseDurable(d)) }),
	durableOp("cursorSize", kindInt, "Returns the number of pending messages, including those in flight.", func(_ *view, d stats) (any, error) { return d.Pending, nil }),
	{"isMatchingQueue", []argument{{"queueName", kindText}}, kindBool, "Reports whether the subscription matches a queue.", func(_ *view, of any, args []any) (any, error) {
		to := of.(*subscriber).to()
		return to.Kind == message.Queue && wildcard.Match(to.Name, stringArg(args[0])), nil
	}},
	{"isMatchingTopic", []argument{{"topicName", kindText}}, kindBool, "Reports whether the subscription matches a topic.", func(_ *view, of any, args []any) (any, error) {
		to := of.(*subscriber).to()
		return to.Kind == message.Topic && wildcard.Match(to.Name, stringArg(args[0])), nil
	}},
}}

// durableOp returns an operation that works only on a durable subscription.
func durableOp(name, result, description string, do func(*view, stats) (any, error)) operation {
	return operation{name, nil, result, description, func(v *view, of any, _ []any) (any, error) {
		d := of.(*subscriber).durable
		if d == nil {
			return nil, &javaError{"java.lang.UnsupportedOperationException", "the subscription is not durable", 400}
		}
		return do(v, d)
	}}
}

// browseDurable returns the first pending messages of a durable subscription.
func (v *view) browseDurable(d stats) ([]any, error) {
	return v.pages(master.Question{Most: maxBrowseRows}, row, func(q master.Question) (master.Page, error) {
		return v.b.BrowseDurable(v.ctx, d.Durable.Client, d.Durable.Name, q)
	})
}

// A producer combines a producer's statistics with those of its connection.
type producer struct {
	*master.ProducerStats
	conn *master.ConnStats
}

// eachProducer yields the anonymous producers if dynamic is set, and otherwise the producers with a
// fixed destination.
func (v *view) eachProducer(dynamic bool, yield func(bean) bool) {
	for i := range v.producers() {
		p := &v.producers()[i]
		s := &producer{p, v.connection(p.Conn)}
		if s.conn == nil || p.Destination.IsZero() != dynamic {
			continue
		}
		n := v.self.with("endpoint", "dynamicProducer")
		if !dynamic {
			n = v.destinationName(p.Destination)
			n = n.with("endpoint", "Producer")
		}
		if !yield(bean{n.with("clientId", clientID(s.conn), "producerId", p.ID), &producerClass, s}) {
			return
		}
	}
}

var producerClass = class{java: "org.apache.activemq.broker.jmx.ProducerView", attributes: []attribute{
	attrOf("ClientId", kindText, "Client id of the connection.", func(s *producer) any { return clientID(s.conn) }),
	attrOf("ConnectionId", kindText, "ID of the connection.", func(s *producer) any { return s.Conn }),
	attrOf("SessionId", kindLong, "ID of the session.", func(s *producer) any { n, _ := ordinals(s.ID); return n }),
	attrOf("ProducerId", kindText, "ID of the producer.", func(s *producer) any { return s.ID }),
	attrOf("DestinationName", kindText, "Name of the destination.", func(s *producer) any { return orNull(s.Destination.Name) }),
	attrOf("DestinationQueue", kindBool, "Whether the destination is a queue.", func(s *producer) any { return !s.Destination.IsZero() && !s.Destination.Kind.IsTopic() }),
	attrOf("DestinationTopic", kindBool, "Whether the destination is a topic.", func(s *producer) any { return s.Destination.Kind.IsTopic() }),
	attrOf("DestinationTemporary", kindBool, "Whether the destination is temporary.", func(s *producer) any { return s.Destination.Kind.IsTemp() }),
	attrOf("ProducerWindowSize", kindInt, "Always 0 (unlimited).", func(*producer) any { return 0 }),
	attrOf("DispatchAsync", kindBool, "Always true.", func(*producer) any { return true }),
	{"ProducerBlocked", kindBool, "Whether the producer is blocked by flow control.", func(v *view, of any) (any, error) {
		s := of.(*producer)
		return slices.ContainsFunc(v.b.Blocked(), func(b master.BlockedStats) bool {
			return b.Conn == s.Conn && (s.Destination.IsZero() || b.Destination == s.Destination)
		}), nil
	}},
	attrOf("TotalTimeBlocked", kindLong, "Not measured.", func(*producer) any { return 0 }),
	attrOf("PercentageBlocked", kindInt, "Not measured.", func(*producer) any { return 0 }),
	attrOf("SentCount", boxedLong, "Messages sent; null if other producers on the connection also send.", func(s *producer) any {
		if !s.Counted {
			return nil
		}
		return s.Sent
	}),
	attrOf("UserName", kindText, "User name of the connection.", func(s *producer) any { return orNull(s.conn.User) }),
}}

var connectionClass = class{java: "org.apache.activemq.broker.jmx.ConnectionView", attributes: []attribute{
	attrOf("ClientId", kindText, "Client id.", func(c *master.ConnStats) any { return clientID(c) }),
	attrOf("RemoteAddress", kindText, "Address of the client.", func(c *master.ConnStats) any { return remote(c) }),
	attrOf("UserName", kindText, "User name of the connection.", func(c *master.ConnStats) any { return orNull(c.User) }),
	attrOf("Connected", kindBool, "Whether the connection is open. Always true.", func(*master.ConnStats) any { return true }),
	attrOf("Active", kindBool, "Whether the connection is active. Always true.", func(*master.ConnStats) any { return true }),
	attrOf("Slow", kindBool, "Whether the client has stopped reading from the connection.", func(c *master.ConnStats) any { return c.Unread }),
	attrOf("Blocked", kindBool, "Whether the client has stopped reading from the connection.", func(c *master.ConnStats) any { return c.Unread }),
	attrOf("DispatchQueueSize", kindInt, "Always 0.", func(*master.ConnStats) any { return 0 }),
	attrOf("ActiveTransactionCount", kindInt, "Open transactions.", func(c *master.ConnStats) any { return c.Transactions }),
	attrOf("OldestActiveTransactionDuration", "java.lang.Long", "Not measured.", func(*master.ConnStats) any { return nil }),
	attrOf("ConnectedTimestamp", kindLong, "Time of connection, in milliseconds since 1970.", func(c *master.ConnStats) any { return c.Since.UnixMilli() }),
	attrOf("WireFormatInfo", kindText, "Protocol of the connection.", func(c *master.ConnStats) any { return c.Protocol }),
	{"Consumers", kindNames, "MBeans of the connection's consumers.", func(v *view, of any) (any, error) {
		return v.subscribers(func(s *subscriber) bool { return s.conn != nil && s.conn.ID == of.(*master.ConnStats).ID }), nil
	}},
	{"Producers", kindNames, "MBeans of the connection's producers.", func(v *view, of any) (any, error) {
		out := []name{}
		for _, dynamic := range []bool{false, true} {
			v.eachProducer(dynamic, func(b bean) bool {
				if b.subject.(*producer).Conn == of.(*master.ConnStats).ID {
					out = append(out, b.name)
				}
				return true
			})
		}
		return out, nil
	}},
}, operations: []operation{
	{"stop", nil, kindVoid, "Closes the connection.", func(v *view, of any, _ []any) (any, error) {
		return nil, v.s.Disconnect(of.(*master.ConnStats).ID)
	}},
}}
