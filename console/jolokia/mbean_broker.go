package jolokia

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

var brokerSources = []source{
	{keys: []property{{"type", "Broker"}, {"brokerName", ""}}, beans: func(v *view, yield func(bean) bool) {
		yield(bean{v.self, &brokerClass, v.totals()})
	}},
	destinationsOf(message.Queue), destinationsOf(message.TempQueue), destinationsOf(message.TempTopic), destinationsOf(message.Topic),
}

// destinationsOf is the source of all destinations of a kind. There may be 100,000, so they share one bean.
func destinationsOf(kind message.Kind) source {
	return source{keys: []property{{"type", "Broker"}, {"brokerName", ""}, {"destinationType", kinds[kind]}, {"destinationName", ""}}, beans: func(v *view, yield func(bean) bool) {
		if v.b == nil {
			return
		}
		own, of := v.self.with("destinationType", kinds[kind], "destinationName", ""), &lazyStats{}
		text := &own.keys[len(own.keys)-1].value
		v.b.Walk(func(f *broker.Found) bool {
			if f.Durable() || f.Destination().Kind != kind {
				return true
			}
			*text, of.found, of.looked = v.destinationKey(f.Destination()), *f, false
			return yield(bean{own, classOf(kind), of})
		})
	}}
}

// totals are the sums that the attributes of the broker show, made when the first of them is read.
func (v *view) totals() *lazyTotals { return &lazyTotals{v: v} }

type lazyTotals struct {
	v    *view
	sums *model.Totals
}

// errSlave is what ActiveMQ says of a broker that waits for the lock.
var errSlave = said("Broker is not yet started.")

// sum makes an attribute of the sums, which a slave does not have.
func sum(name, kind, about string, value func(*model.Totals) any) attribute {
	return attribute{name, kind, about, func(v *view, of any) (any, error) {
		t := of.(*lazyTotals)
		if v.b == nil {
			return nil, &problem{"java.lang.IllegalStateException", v.s.Elsewhere(fmt.Errorf("%w: %w", errSlave, console.ErrNotMaster)).Error(), 500}
		}
		if t.sums == nil {
			sums := model.Sum(v.b)
			t.sums = &sums
		}
		return value(t.sums), nil
	}}
}

// known makes an attribute that every node has.
func known(name, kind, about string, value func(*view) any) attribute {
	return attribute{name, kind, about, func(v *view, _ any) (any, error) { return value(v), nil }}
}

// listed makes an attribute with the names of other MBeans.
func listed(name, about string, keys ...string) attribute {
	return attribute{name, kindNames, about, func(v *view, _ any) (any, error) {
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
	known("BrokerId", kindText, "The unique id of the broker.", func(v *view) any { return v.s.Facts().BrokerID }),
	known("BrokerName", kindText, "The name of the broker.", func(v *view) any { return v.st.Broker }),
	known("BrokerVersion", kindText, "The version of the broker.", func(v *view) any { return v.st.Version }),
	known("Uptime", kindText, "Uptime of the broker.", func(v *view) any { return duration(v.s.Uptime()) }),
	known("UptimeMillis", kindLong, "Uptime of the broker in milliseconds.", func(v *view) any { return v.s.Uptime().Milliseconds() }),
	known("Slave", kindBool, "Slave broker.", func(v *view) any { return v.b == nil }),
	known("Persistent", kindBool, "Messages are synchronized to disk.", func(*view) any { return true }),
	known("StatisticsEnabled", kindBool, "Broker statistics enabled.", func(*view) any { return true }),
	known("DataDirectory", kindText, "The location of the data directory.", func(v *view) any { return v.s.Facts().DataDir }),
	known("VMURL", kindText, "The URL of the VM connector.", func(v *view) any { return "vm://" + v.st.Broker }),
	known("TransportConnectors", kindMap, "The transport connectors, by name.", func(v *view) any {
		o := object{}
		for _, c := range v.s.Facts().Connectors {
			o = append(o, field{c.Name, c.URL})
		}
		return o
	}),
	known("OpenWireURL", kindText, "The URL for OpenWire.", func(v *view) any { return v.connector("tcp") }),
	known("StompURL", kindText, "The URL for STOMP.", func(v *view) any { return v.connector("stomp") }),
	known("SslURL", kindText, "The URL for OpenWire with TLS.", func(v *view) any { return v.connector("ssl") }),
	known("StompSslURL", kindText, "The URL for STOMP with TLS.", func(v *view) any { return v.connector("stomp+ssl") }),
	known("JMSJobScheduler", kindName, "The scheduler.", func(v *view) any { return v.self.with("service", "JobScheduler", "name", "JMS") }),

	sum("CurrentConnectionsCount", kindInt, "Connections.", func(t *model.Totals) any { return t.Connections }),
	sum("TotalConnectionsCount", kindLong, "Connections since the broker began.", func(t *model.Totals) any { return t.Usage.Accepted }),
	sum("TotalEnqueueCount", kindLong, "Messages that have been sent to the broker.", func(t *model.Totals) any { return t.Enqueued }),
	sum("TotalDequeueCount", kindLong, "Messages that have been acknowledged, or have left a queue in another way.", func(t *model.Totals) any { return t.DequeueCount }),
	sum("TotalConsumerCount", kindLong, "Consumers, durable subscribers that are away among them.", func(t *model.Totals) any { return t.Consumers + t.Away }),
	sum("TotalProducerCount", kindLong, "Producers.", func(t *model.Totals) any { return t.Producers }),
	sum("TotalMessageCount", kindLong, "Messages that are not acknowledged.", func(t *model.Totals) any { return t.Messages }),
	sum("TotalQueuesCount", kindInt, "Queues.", func(t *model.Totals) any { return t.Queues }),
	sum("TotalTopicsCount", kindInt, "Topics.", func(t *model.Totals) any { return t.Topics }),
	sum("AverageMessageSize", kindLong, "Average size of a message.", func(t *model.Totals) any { return int64(t.Sizes.Mean()) }),
	sum("MaxMessageSize", kindLong, "Greatest size of a message.", func(t *model.Totals) any { return t.Sizes.Most }),
	sum("MinMessageSize", kindLong, "Least size of a message.", func(t *model.Totals) any { return t.Sizes.Least }),
	sum("MemoryPercentUsage", kindInt, "Percent of the memory limit that are used.", func(t *model.Totals) any { return model.Percent(t.Usage.Memory, t.Usage.MemoryLimit) }),
	sum("MemoryLimit", kindLong, "Memory limit, in bytes.", func(t *model.Totals) any { return t.Usage.MemoryLimit }),
	sum("StorePercentUsage", kindInt, "Percent of the store limit that are used.", func(t *model.Totals) any { return model.Percent(t.Usage.Store, t.Usage.StoreLimit) }),
	sum("StoreLimit", kindLong, "Disk limit for persistent messages, in bytes.", func(t *model.Totals) any { return t.Usage.StoreLimit }),
	sum("TempPercentUsage", kindInt, "Percent of the temp limit that are used.", func(t *model.Totals) any { return model.Percent(t.Usage.Temp, t.Usage.TempLimit) }),
	sum("TempLimit", kindLong, "Disk limit for non-persistent messages, in bytes.", func(t *model.Totals) any { return t.Usage.TempLimit }),
	sum("JobSchedulerStorePercentUsage", kindInt, "Percent of the store limit that scheduled messages use.", func(t *model.Totals) any { return model.Percent(int64(t.Usage.JobBytes), t.Usage.StoreLimit) }),
	sum("JobSchedulerStoreLimit", kindLong, "Disk limit for scheduled messages, in bytes: that of all persistent ones.", func(t *model.Totals) any { return t.Usage.StoreLimit }),

	listed("Queues", "Queues.", "destinationType", "Queue", "destinationName", "*"),
	listed("Topics", "Topics.", "destinationType", "Topic", "destinationName", "*"),
	listed("TemporaryQueues", "Temporary queues.", "destinationType", "TempQueue", "destinationName", "*"),
	listed("TemporaryTopics", "Temporary topics.", "destinationType", "TempTopic", "destinationName", "*"),
	{"TopicSubscribers", kindNames, "Subscribers of topics that are not durable.", func(v *view, _ any) (any, error) { return v.subscribers(live), nil }},
	{"DurableTopicSubscribers", kindNames, "Durable subscribers that are there.", func(v *view, _ any) (any, error) { return v.subscribers(active), nil }},
	{"InactiveDurableTopicSubscribers", kindNames, "Durable subscribers that are away.", func(v *view, _ any) (any, error) { return v.subscribers(inactive), nil }},
	listed("QueueSubscribers", "Consumers of queues.", consumersOf("Queue")...),
	listed("TemporaryQueueSubscribers", "Consumers of temporary queues.", consumersOf("TempQueue")...),
	listed("TemporaryTopicSubscribers", "Consumers of temporary topics.", consumersOf("TempTopic")...),
	listed("QueueProducers", "Producers of queues.", producersOf("Queue")...),
	listed("TopicProducers", "Producers of topics.", producersOf("Topic")...),
	listed("TemporaryQueueProducers", "Producers of temporary queues.", producersOf("TempQueue")...),
	listed("TemporaryTopicProducers", "Producers of temporary topics.", producersOf("TempTopic")...),
	listed("DynamicDestinationProducers", "Producers whose messages say where they go.", "endpoint", "dynamicProducer", "clientId", "*", "producerId", "*"),
}, operations: []operation{
	{"gc", nil, kindNothing, "Runs the garbage collector.", func(v *view, _ any, _ []any) (any, error) {
		err := v.s.May(model.Operator, "run the garbage collector")
		if err == nil {
			debug.FreeOSMemory()
		}
		return nil, err
	}},
	{"resetStatistics", nil, kindNothing, "Resets all statistics.", func(v *view, _ any, _ []any) (any, error) {
		return nil, v.s.ResetStatistics(message.Destination{})
	}},
	{"addQueue", []argument{{"name", kindText}}, kindNothing, "Creates a queue.", created(message.Queue)},
	{"addTopic", []argument{{"name", kindText}}, kindNothing, "Creates a topic.", created(message.Topic)},
	{"removeQueue", []argument{{"name", kindText}}, kindNothing, "Deletes a queue.", deleted(message.Queue)},
	{"removeTopic", []argument{{"name", kindText}}, kindNothing, "Deletes a topic.", deleted(message.Topic)},
	{"createDurableSubscriber", []argument{{"clientId", kindText}, {"subscriberName", kindText}, {"topicName", kindText}, {"selector", kindText}}, kindName, "Creates a durable subscription.",
		func(v *view, _ any, args []any) (any, error) {
			topic := v.s.Typed(message.Destination{Kind: message.Topic, Name: words(args[2])})
			sub := store.Subscription{Client: words(args[0]), Name: words(args[1]), Topic: topic.Name, Selector: words(args[3])}
			err := v.s.Subscribe(v.ctx, sub)
			if broker.KindOf(err) == broker.KindInUse && v.waits(&sub) {
				err = nil
			}
			return v.durableName(&sub), err
		}},
	{"destroyDurableSubscriber", []argument{{"clientId", kindText}, {"subscriberName", kindText}}, kindNothing, "Deletes a durable subscription.",
		func(v *view, _ any, args []any) (any, error) {
			return nil, v.s.Unsubscribe(v.ctx, words(args[0]), words(args[1]))
		}},
	{"queryQueues", []argument{{"filter", kindText}, {"page", kindInt}, {"pageSize", kindInt}}, kindText, "Queries queues.", queried(message.Queue)},
	{"queryTopics", []argument{{"filter", kindText}, {"page", kindInt}, {"pageSize", kindInt}}, kindText, "Queries topics.", queried(message.Topic)},
	{"browseQueue", []argument{{"queueName", kindText}}, kindRows, "Browses a queue.", func(v *view, _ any, args []any) (any, error) {
		return v.browse(message.Destination{Kind: message.Queue, Name: words(args[0])}, "")
	}},
	{"getTransportConnectorByType", []argument{{"type", kindText}}, kindText, "The URL of a connector by its type.", func(v *view, _ any, args []any) (any, error) {
		return v.connector(words(args[0])), nil
	}},
}}

// words gives an argument that is text; null is the empty one.
func words(v any) string {
	s, _ := v.(string)
	return s
}

func created(kind message.Kind) func(*view, any, []any) (any, error) {
	return func(v *view, _ any, args []any) (any, error) {
		return nil, v.s.Create(v.ctx, message.Destination{Kind: kind, Name: words(args[0])})
	}
}

// deleted deletes a destination. One that is not there is no error: scripts for ActiveMQ clean up like that.
func deleted(kind message.Kind) func(*view, any, []any) (any, error) {
	return func(v *view, _ any, args []any) (any, error) {
		d := message.Destination{Kind: kind, Name: words(args[0])}
		if v.b != nil {
			if _, there := v.b.Destination(d); !there { // ActiveMQ has no names with blanks around them
				d.Name = strings.TrimSpace(d.Name)
			}
		}
		err := v.s.Delete(v.ctx, d)
		switch {
		case broker.KindOf(err) == broker.KindInvalidDestination && d.Name != "":
			err = nil
		case broker.KindOf(err) == broker.KindInUse:
			err = v.emptied(d, err)
		}
		return nil, err
	}
}

// emptied has a destination that is in use as its consumers find it in ActiveMQ after it was deleted there: they have it made anew by
// the next message. A durable subscription to a topic would lose what waits for it, so that such a topic stays as it is.
func (v *view) emptied(d message.Destination, inUse error) error {
	if d.Kind == message.Queue {
		if err := v.s.Purge(v.ctx, d.Name); err != nil {
			return err
		}
	}
	for _, o := range v.destinations() {
		if o.Durable != nil && d.Kind == message.Topic && slices.Contains(strings.Split(o.Durable.Topic, ","), d.Name) {
			return fmt.Errorf("%w: destroy %q of client %q first", inUse, o.Durable.Name, o.Durable.Client)
		}
	}
	return v.s.ResetStatistics(d)
}

// waits reports whether the same durable subscription is there, and waits for its client: ActiveMQ creates it again without an error.
func (v *view) waits(sub *store.Subscription) bool {
	return slices.ContainsFunc(v.destinations(), func(d broker.DestinationStats) bool {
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

// duration writes a time as ActiveMQ does.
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
