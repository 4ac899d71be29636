package jolokia

import (
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

var brokerSources = []source{
	{keys: []property{{"type", "Broker"}, {"brokerName", ""}}, beans: func(v *view, yield func(bean) bool) {
		yield(bean{v.self, &brokerClass, v.totals()})
	}},
	destinationsOf(message.Queue), destinationsOf(message.TempQueue), destinationsOf(message.TempTopic), destinationsOf(message.Topic),
}

// destinationsOf returns the source for all destinations of a kind. There may be 100,000
// destinations, so the source reuses one bean for all of them.
func destinationsOf(kind message.Kind) source {
	return source{keys: []property{{"type", "Broker"}, {"brokerName", ""}, {"destinationType", kinds[kind]}, {"destinationName", ""}}, beans: func(v *view, yield func(bean) bool) {
		if v.b == nil {
			return
		}
		own, of := v.self.with("destinationType", kinds[kind], "destinationName", ""), &lazyStats{}
		text := &own.keys[len(own.keys)-1].value
		v.b.Walk(func(f *master.Found) bool {
			if f.Durable() || f.Destination().Kind != kind {
				return true
			}
			*text, of.found, of.loaded = v.destinationKey(f.Destination()), *f, false
			return yield(bean{own, classOf(kind), of})
		})
	}}
}

// totals returns the sums behind the broker's attributes. They are computed when the first such
// attribute is read.
func (v *view) totals() *lazyTotals { return &lazyTotals{v: v} }

type lazyTotals struct {
	v    *view
	sums *model.Totals
}

// errSlave is ActiveMQ's error for a broker that is waiting for the store lock.
var errSlave = verbatimError("Broker is not yet started.")

// totalAttr returns an attribute that is computed from the broker's totals. Reading it fails on a
// slave.
func totalAttr(name, kind, description string, value func(*model.Totals) any) attribute {
	return attribute{name, kind, description, func(v *view, of any) (any, error) {
		t := of.(*lazyTotals)
		if v.b == nil {
			return nil, &javaError{"java.lang.IllegalStateException", v.s.Elsewhere(fmt.Errorf("%w: %w", errSlave, console.ErrNotMaster)).Error(), 500}
		}
		if t.sums == nil {
			sums := model.Sum(v.b)
			t.sums = &sums
		}
		return value(t.sums), nil
	}}
}

// nodeAttr returns an attribute that is available on every node.
func nodeAttr(name, kind, description string, value func(*view) any) attribute {
	return attribute{name, kind, description, func(v *view, _ any) (any, error) { return value(v), nil }}
}

// namesAttr returns an attribute that lists the names of the MBeans that match keys.
func namesAttr(name, description string, keys ...string) attribute {
	return attribute{name, kindNames, description, func(v *view, _ any) (any, error) {
		p := v.self
		for i := 0; i < len(keys); i += 2 {
			p.keys = append(p.keys[:len(p.keys):len(p.keys)], property{keys[i], keys[i+1]})
		}
		return names(v.matching(&p)), nil
	}}
}

func consumersOf(kind string) []string {
	return []string{"destinationType", kind, "destinationName", "*", "endpoint", "Consumer", "clientId", "*", "consumerId", "*"}
}

func producersOf(kind string) []string {
	return []string{"destinationType", kind, "destinationName", "*", "endpoint", "Producer", "clientId", "*", "producerId", "*"}
}

var brokerClass = class{java: "org.apache.activemq.broker.jmx.BrokerView", attributes: []attribute{
	nodeAttr("BrokerId", kindText, "The unique id of the broker.", func(v *view) any { return v.s.Facts().BrokerID }),
	nodeAttr("BrokerName", kindText, "The name of the broker.", func(v *view) any { return v.st.Broker }),
	nodeAttr("BrokerVersion", kindText, "The version of the broker.", func(v *view) any { return v.st.Version }),
	nodeAttr("Uptime", kindText, "Uptime of the broker.", func(v *view) any { return duration(v.s.Uptime()) }),
	nodeAttr("UptimeMillis", kindLong, "Uptime of the broker in milliseconds.", func(v *view) any { return v.s.Uptime().Milliseconds() }),
	nodeAttr("Slave", kindBool, "Slave broker.", func(v *view) any { return v.b == nil }),
	nodeAttr("Persistent", kindBool, "Messages are synchronized to disk.", func(*view) any { return true }),
	nodeAttr("StatisticsEnabled", kindBool, "Broker statistics enabled.", func(*view) any { return true }),
	nodeAttr("DataDirectory", kindText, "The location of the data directory.", func(v *view) any { return v.s.Facts().DataDir }),
	nodeAttr("VMURL", kindText, "The URL of the VM connector.", func(v *view) any { return "vm://" + v.st.Broker }),
	nodeAttr("TransportConnectors", kindMap, "The transport connectors, by name.", func(v *view) any {
		o := object{}
		for _, c := range v.s.Facts().Connectors {
			o = append(o, field{c.Name, c.URL})
		}
		return o
	}),
	nodeAttr("OpenWireURL", kindText, "The URL for OpenWire.", func(v *view) any { return v.connector("tcp") }),
	nodeAttr("StompURL", kindText, "The URL for STOMP.", func(v *view) any { return v.connector("stomp") }),
	nodeAttr("SslURL", kindText, "The URL for OpenWire with TLS.", func(v *view) any { return v.connector("ssl") }),
	nodeAttr("StompSslURL", kindText, "The URL for STOMP with TLS.", func(v *view) any { return v.connector("stomp+ssl") }),
	nodeAttr("JMSJobScheduler", kindName, "The scheduler.", func(v *view) any { return v.self.with("service", "JobScheduler", "name", "JMS") }),

	totalAttr("CurrentConnectionsCount", kindInt, "Number of open connections.", func(t *model.Totals) any { return t.Connections }),
	totalAttr("TotalConnectionsCount", kindLong, "Connections accepted since this node became master.", func(t *model.Totals) any { return t.Usage.Accepted }),
	totalAttr("TotalEnqueueCount", kindLong, "Messages that have been sent to the broker.", func(t *model.Totals) any { return t.Enqueued }),
	totalAttr("TotalDequeueCount", kindLong, "Messages that were acknowledged or otherwise left a queue.", func(t *model.Totals) any { return t.DequeueCount }),
	totalAttr("TotalConsumerCount", kindLong, "Number of consumers, including inactive durable subscribers.", func(t *model.Totals) any { return t.Consumers + t.Away }),
	totalAttr("TotalProducerCount", kindLong, "Number of producers.", func(t *model.Totals) any { return t.Producers }),
	totalAttr("TotalMessageCount", kindLong, "Pending messages, including those in flight.", func(t *model.Totals) any { return t.Messages }),
	totalAttr("TotalQueuesCount", kindInt, "Number of queues.", func(t *model.Totals) any { return t.Queues }),
	totalAttr("TotalTopicsCount", kindInt, "Number of topics.", func(t *model.Totals) any { return t.Topics }),
	totalAttr("TotalManagedQueuesCount", kindInt, "Number of queues with an MBean, which all queues have.", func(t *model.Totals) any { return t.Queues }),
	totalAttr("TotalManagedTopicsCount", kindInt, "Number of topics with an MBean, which all topics have.", func(t *model.Totals) any { return t.Topics }),
	totalAttr("TotalTemporaryQueuesCount", kindInt, "Number of temporary queues.", func(t *model.Totals) any { return t.TempQueues }),
	totalAttr("TotalTemporaryTopicsCount", kindInt, "Number of temporary topics.", func(t *model.Totals) any { return t.TempTopics }),
	totalAttr("AverageMessageSize", kindLong, "Average size of a message.", func(t *model.Totals) any { return int64(t.Sizes.Mean()) }),
	totalAttr("MaxMessageSize", kindLong, "Maximum message size.", func(t *model.Totals) any { return t.Sizes.Most }),
	totalAttr("MinMessageSize", kindLong, "Minimum message size.", func(t *model.Totals) any { return t.Sizes.Least }),
	totalAttr("MemoryPercentUsage", kindInt, "Percentage of the memory limit in use.", func(t *model.Totals) any { return model.Percent(t.Usage.Memory, t.Usage.MemoryLimit) }),
	totalAttr("MemoryLimit", kindLong, "Memory limit, in bytes.", func(t *model.Totals) any { return t.Usage.MemoryLimit }),
	totalAttr("StorePercentUsage", kindInt, "Percentage of the store limit in use.", func(t *model.Totals) any { return model.Percent(t.Usage.Store, t.Usage.StoreLimit) }),
	totalAttr("StoreLimit", kindLong, "Disk limit for persistent messages, in bytes.", func(t *model.Totals) any { return t.Usage.StoreLimit }),
	totalAttr("TempPercentUsage", kindInt, "Percentage of the temp limit in use.", func(t *model.Totals) any { return model.Percent(t.Usage.Temp, t.Usage.TempLimit) }),
	totalAttr("TempLimit", kindLong, "Disk limit for non-persistent messages, in bytes.", func(t *model.Totals) any { return t.Usage.TempLimit }),
	totalAttr("JobSchedulerStorePercentUsage", kindInt, "Percentage of the store limit used by scheduled messages.", func(t *model.Totals) any { return model.Percent(int64(t.Usage.JobBytes), t.Usage.StoreLimit) }),
	totalAttr("JobSchedulerStoreLimit", kindLong, "Disk limit for scheduled messages, in bytes. Equal to StoreLimit.", func(t *model.Totals) any { return t.Usage.StoreLimit }),

	namesAttr("Queues", "Queues.", "destinationType", "Queue", "destinationName", "*"),
	namesAttr("Topics", "Topics.", "destinationType", "Topic", "destinationName", "*"),
	namesAttr("TemporaryQueues", "Temporary queues.", "destinationType", "TempQueue", "destinationName", "*"),
	namesAttr("TemporaryTopics", "Temporary topics.", "destinationType", "TempTopic", "destinationName", "*"),
	{"TopicSubscribers", kindNames, "Non-durable topic subscribers.", func(v *view, _ any) (any, error) { return v.subscribers(live), nil }},
	{"DurableTopicSubscribers", kindNames, "Active durable subscribers.", func(v *view, _ any) (any, error) { return v.subscribers(active), nil }},
	{"InactiveDurableTopicSubscribers", kindNames, "Inactive durable subscribers.", func(v *view, _ any) (any, error) { return v.subscribers(inactive), nil }},
	namesAttr("QueueSubscribers", "Consumers of queues.", consumersOf("Queue")...),
	namesAttr("TemporaryQueueSubscribers", "Consumers of temporary queues.", consumersOf("TempQueue")...),
	namesAttr("TemporaryTopicSubscribers", "Consumers of temporary topics.", consumersOf("TempTopic")...),
	namesAttr("QueueProducers", "Producers of queues.", producersOf("Queue")...),
	namesAttr("TopicProducers", "Producers of topics.", producersOf("Topic")...),
	namesAttr("TemporaryQueueProducers", "Producers of temporary queues.", producersOf("TempQueue")...),
	namesAttr("TemporaryTopicProducers", "Producers of temporary topics.", producersOf("TempTopic")...),
	namesAttr("DynamicDestinationProducers", "Anonymous producers, which name a destination in each message.", "endpoint", "dynamicProducer", "clientId", "*", "producerId", "*"),
}, operations: []operation{
	{"gc", nil, kindVoid, "Runs the garbage collector.", func(v *view, _ any, _ []any) (any, error) {
		err := v.s.May(model.Operator, "run the garbage collector")
		if err == nil {
			debug.FreeOSMemory()
		}
		return nil, err
	}},
	{"resetStatistics", nil, kindVoid, "Resets all statistics.", func(v *view, _ any, _ []any) (any, error) {
		return nil, v.s.ResetStatistics(message.Destination{})
	}},
	{"addQueue", []argument{{"name", kindText}}, kindVoid, "Creates a queue.", createOp(message.Queue)},
	{"addTopic", []argument{{"name", kindText}}, kindVoid, "Creates a topic.", createOp(message.Topic)},
	{"removeQueue", []argument{{"name", kindText}}, kindVoid, "Deletes a queue.", deleteOp(message.Queue)},
	{"removeTopic", []argument{{"name", kindText}}, kindVoid, "Deletes a topic.", deleteOp(message.Topic)},
	{"createDurableSubscriber", []argument{{"clientId", kindText}, {"subscriberName", kindText}, {"topicName", kindText}, {"selector", kindText}}, kindName, "Creates a durable subscription.",
		func(v *view, _ any, args []any) (any, error) {
			topic := v.s.Typed(message.Destination{Kind: message.Topic, Name: stringArg(args[2])})
			sub := store.Subscription{Client: stringArg(args[0]), Name: stringArg(args[1]), Topic: topic.Name, Selector: stringArg(args[3])}
			err := v.s.Subscribe(v.ctx, sub)
			if broker.KindOf(err) == broker.KindInUse && v.hasInactiveDurable(&sub) {
				err = nil
			}
			return v.durableName(&sub), err
		}},
	{"destroyDurableSubscriber", []argument{{"clientId", kindText}, {"subscriberName", kindText}}, kindVoid, "Deletes a durable subscription.",
		func(v *view, _ any, args []any) (any, error) {
			return nil, v.s.Unsubscribe(v.ctx, stringArg(args[0]), stringArg(args[1]))
		}},
	{"queryQueues", []argument{{"filter", kindText}, {"page", kindInt}, {"pageSize", kindInt}}, kindText, "Queries queues.", queryOp(message.Queue)},
	{"queryTopics", []argument{{"filter", kindText}, {"page", kindInt}, {"pageSize", kindInt}}, kindText, "Queries topics.", queryOp(message.Topic)},
	{"browseQueue", []argument{{"queueName", kindText}}, kindRows, "Browses a queue.", func(v *view, _ any, args []any) (any, error) {
		return v.browse(message.Destination{Kind: message.Queue, Name: stringArg(args[0])}, "", row)
	}},
	{"getTransportConnectorByType", []argument{{"type", kindText}}, kindText, "Returns the URL of the connector of a type.", func(v *view, _ any, args []any) (any, error) {
		return v.connector(stringArg(args[0])), nil
	}},
}}

// stringArg returns a string argument. Null becomes the empty string.
func stringArg(v any) string {
	s, _ := v.(string)
	return s
}

func createOp(kind message.Kind) func(*view, any, []any) (any, error) {
	return func(v *view, _ any, args []any) (any, error) {
		d, err := v.typed(message.Destination{Kind: kind, Name: stringArg(args[0])})
		if err != nil {
			return nil, err
		}
		return nil, v.s.Create(v.ctx, d)
	}
}

// typed is model.Session.Typed without a change of kind, because the policy has allowed the operation for one kind.
func (v *view) typed(d message.Destination) (message.Destination, error) {
	named := v.s.Typed(d)
	if named.Kind != d.Kind {
		return d, illegalName("%q is not a %s: use the operation for a %s", d.Name, d.Kind, named.Kind)
	}
	return named, nil
}

func illegalName(format string, args ...any) error {
	return &javaError{"java.lang.IllegalArgumentException", fmt.Sprintf(format, args...), http.StatusBadRequest}
}

// deleteOp returns the operation that deletes a destination. Deleting a missing destination
// succeeds, because cleanup scripts for ActiveMQ rely on that. A pattern or list is refused,
// because success would hide that its destinations remain.
func deleteOp(kind message.Kind) func(*view, any, []any) (any, error) {
	return func(v *view, _ any, args []any) (_ any, err error) {
		d, separators := message.Destination{Kind: kind, Name: stringArg(args[0])}, ""
		if v.b != nil {
			if _, exists := v.b.Destination(d); !exists {
				if d, err = v.typed(d); err != nil {
					return nil, err
				}
			}
			separators = strings.ReplaceAll(v.b.PathSeparators(), ".", "")
		}
		err = v.s.Delete(v.ctx, d)
		switch missing := broker.KindOf(err) == broker.KindInvalidDestination; {
		case missing && (wildcard.IsPattern(d.Name) || d.Composite()):
			err = illegalName("%q is a pattern or a list: remove each destination by its name", d.Name)
		case missing && strings.ContainsAny(d.Name, separators):
			err = illegalName("%q has a path separator: write the name with dots, as the broker lists it", d.Name)
		case missing && d.Name != "":
			err = nil
		case broker.KindOf(err) == broker.KindInUse:
			err = v.resetInUse(d, err)
		}
		return nil, err
	}
}

// resetInUse emulates the deletion of a destination that has consumers. ActiveMQ deletes such a
// destination and recreates it with the next message. For the same effect, resetInUse purges the
// destination if it is a queue, and resets its statistics. It refuses a topic with durable
// subscriptions, because they would lose their pending messages.
func (v *view) resetInUse(d message.Destination, inUse error) error {
	if d.Kind == message.Queue {
		if v.b == nil || len(v.b.ConsumersOf(d)) == 0 { // a prepared transaction uses the queue
			return inUse
		}
		if err := v.s.Purge(v.ctx, d.Name); err != nil {
			return err
		}
	}
	for _, o := range v.destinations() {
		if o.Durable != nil && d.Kind == message.Topic && slices.Contains(strings.Split(o.Durable.Topic, ","), d.Name) {
			return fmt.Errorf("%w: first destroy the durable subscription %q of client %q", inUse, o.Durable.Name, o.Durable.Client)
		}
	}
	return v.s.ResetStatistics(d)
}

// hasInactiveDurable reports whether an identical durable subscription exists and is inactive.
// ActiveMQ returns no error when such a subscription is created again.
func (v *view) hasInactiveDurable(sub *store.Subscription) bool {
	return slices.ContainsFunc(v.destinations(), func(d master.DestinationStats) bool {
		return d.Durable != nil && !d.Active && d.Durable.Client == sub.Client && d.Durable.Name == sub.Name && d.Durable.Topic == sub.Topic && d.Durable.Selector == sub.Selector
	})
}

// connector returns the URL of the first connector of a scheme, nil if there is none.
func (v *view) connector(scheme string) any {
	for _, c := range v.s.Facts().Connectors {
		if own, _, _ := strings.Cut(c.URL, "://"); own == scheme {
			return c.URL
		}
	}
	return nil
}

// duration formats a duration as ActiveMQ does.
func duration(d time.Duration) string {
	days, hours, minutes := int(d.Hours())/24, int(d.Hours())%24, int(d.Minutes())%60
	count := func(n int, unit string) string {
		if n == 1 {
			return "1 " + unit
		}
		return fmt.Sprintf("%d %ss", n, unit)
	}
	switch {
	case days > 0:
		return count(days, "day") + " " + count(hours, "hour")
	case hours > 0:
		return count(hours, "hour") + " " + count(minutes, "minute")
	case minutes > 0:
		return count(minutes, "minute")
	}
	return fmt.Sprintf("%.3f seconds", d.Seconds())
}
