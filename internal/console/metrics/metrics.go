// Package metrics exports the model in the Prometheus text format.
//
//	GET /metrics                     the broker, the cluster and the process
//	GET /metrics?per_object=true     also each queue, topic and durable subscription, up to a limit
//	GET /metrics?aliases=true        also the names that other exporters use
//
// The names follow the exporter proposed for ActiveMQ, except where they break Prometheus
// conventions, such as milliseconds instead of seconds. Those names, and the names from the JMX
// exporter's sample configuration, are available as aliases. docs/reference/metrics.md lists all metrics.
package metrics

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// defaultMaxObjects is the number of queues, of topics and of durable subscriptions that get their
// own series. More series would overload a Prometheus server. The parameter max_objects can raise
// the limit up to tenfold.
const defaultMaxObjects = 1000

// Handler returns the handler for /metrics. It must be called by model.Session.Serve.
func Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, q := model.From(r.Context()), r.URL.Query()
		err := s.May(model.Monitor, "read the metrics")
		if err == nil && q.Get("per_object") == "true" {
			err = w.(*budget.Exchange).ReserveList(budget.Browse)
		}
		if err != nil {
			http.Error(w, err.Error(), model.Status(err))
			return
		}
		maxObjects := defaultMaxObjects
		if n, err := strconv.Atoi(q.Get("max_objects")); err == nil && n >= 0 {
			maxObjects = min(n, 10*defaultMaxObjects)
		}
		p := page{ctx: r.Context(), label: labels("broker", s.Status().Broker)}
		p.node(s)
		p.counters(s.Figures())
		if b, err := s.Serving(); err == nil {
			t := model.Sum(b)
			p.broker(s, t)
			p.totals(b)
			p.protocols(b)
			if q.Get("aliases") == "true" {
				p.single("activemq_broker_uptime_milliseconds", "Time since this node became master.", float64(s.Uptime().Milliseconds()))
				p.aliases(t)
			}
			if q.Get("per_object") == "true" {
				p.objects(s, b.Destinations(), maxObjects, q.Get("aliases") == "true")
			}
		}
		if p.err != nil {
			http.Error(w, p.err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(p.Bytes())
	})
}

func (p *page) broker(s *model.Session, t model.Totals) {
	u := t.Usage
	for _, m := range []struct {
		name, help string
		value      float64
	}{
		{"connections", "Open client connections.", float64(t.Connections)},
		{"connections_total", "Client connections accepted since this node became master.", float64(t.Usage.Accepted)},
		{"messages_enqueued_total", "Messages enqueued since this node became master.", float64(t.Enqueued)},
		{"messages_dequeued_total", "Messages acknowledged since this node became master.", float64(t.Dequeued)},
		{"messages_redirected_to_dlq_total", "Messages moved to a dead letter queue since this node became master.", float64(t.Dead)},
		{"messages_redelivered_total", "Deliveries with the redelivered flag since this node became master.", float64(t.Redelivered)},
		{"messages_expired_total", "Messages expired since this node became master.", float64(t.Expired)},
		{"consumers", "Number of consumers.", float64(t.Consumers)},
		{"producers", "Number of producers.", float64(t.Producers)},
		{"messages", "Pending messages, including those in flight.", float64(t.Messages)},
		{"messages_inflight", "Messages delivered and not yet acknowledged.", float64(t.InFlight)},
		{"blocked_producers", "Producers blocked by flow control.", float64(u.Blocked)},
		{"memory_percent_usage", "Memory usage as a percentage of the memory limit.", float64(model.Percent(u.Memory, u.MemoryLimit))},
		{"memory_limit_bytes", "Memory limit for messages that await dispatch.", float64(u.MemoryLimit)},
		{"store_percent_usage", "Store usage as a percentage of the store limit.", float64(model.Percent(u.Store, u.StoreLimit))},
		{"store_limit_bytes", "Disk limit for persistent messages.", float64(u.StoreLimit)},
		{"temp_percent_usage", "Disk usage of non-persistent messages as a percentage of the temp limit.", float64(model.Percent(u.Temp, u.TempLimit))},
		{"temp_limit_bytes", "Disk limit for non-persistent messages.", float64(u.TempLimit)},
		{"job_scheduler_store_percent_usage", "Disk usage of scheduled messages as a percentage of the store limit.", float64(model.Percent(int64(t.Usage.JobBytes), u.StoreLimit))},
		{"job_scheduler_store_limit_bytes", "Disk limit for scheduled messages. They share the store limit with all persistent messages.", float64(u.StoreLimit)},
		{"uptime_seconds", "Time since this node became master.", s.Uptime().Seconds()},
		{"queues", "Number of queues.", float64(t.Queues)},
		{"topics", "Number of topics.", float64(t.Topics)},
	} {
		p.single("activemq_broker_"+m.name, m.help, m.value)
	}
}

// protocols writes the traffic of each protocol that a client has used on this master.
func (p *page) protocols(b *master.Scope) {
	all := b.Protocols()
	for _, c := range []struct {
		name, help string
		value      func(*master.ProtocolStats) float64
	}{
		{"connections", "Open client connections, by protocol.", func(s *master.ProtocolStats) float64 { return float64(s.Connections) }},
		{"messages_received_total", "Messages received from clients.", func(s *master.ProtocolStats) float64 { return float64(s.Sent) }},
		{"messages_delivered_total", "Messages delivered to clients.", func(s *master.ProtocolStats) float64 { return float64(s.Delivered) }},
		{"messages_acknowledged_total", "Messages acknowledged by clients.", func(s *master.ProtocolStats) float64 { return float64(s.Dequeued) }},
	} {
		each(p, "quorate_protocol_"+c.name, c.help, all, func(s *master.ProtocolStats) (labelSet, float64) { return labels("protocol", s.Protocol), c.value(s) })
	}
}

// aliases writes the broker's totals under the names from the JMX exporter's sample configuration
// for ActiveMQ.
func (p *page) aliases(t model.Totals) {
	u := t.Usage
	p.single("activemq_connections", "Open client connections.", float64(t.Connections))
	p.single("activemq_message_total", "Pending messages, including those in flight.", float64(t.Messages))
	p.single("activemq_enqueue_total", "Messages enqueued.", float64(t.Enqueued))
	p.single("activemq_dequeue_total", "Messages that were acknowledged or otherwise left a queue.", float64(t.DequeueCount))
	p.single("activemq_consumer_total", "Number of consumers.", float64(t.Consumers))
	p.single("activemq_producer_total", "Number of producers.", float64(t.Producers))
	p.single("activemq_memory_usage_ratio", "Memory usage as a fraction of the memory limit.", ratio(u.Memory, u.MemoryLimit))
	p.single("activemq_store_usage_ratio", "Store usage as a fraction of the store limit.", ratio(u.Store, u.StoreLimit))
	p.single("activemq_temp_usage_ratio", "Disk usage of non-persistent messages as a fraction of the temp limit.", ratio(u.Temp, u.TempLimit))
}

func ratio(used, limit int64) float64 {
	if limit <= 0 {
		return 0
	}
	return float64(used) / float64(limit)
}

// columns lists the metrics of a destination. An entry without a name is exported only under its
// alias.
var columns = []struct {
	name, alias, help string
	value             func(*master.DestinationStats) float64
}{
	{"messages", "queue_size", "Pending messages, including those in flight.", func(d *master.DestinationStats) float64 { return float64(d.Pending) }},
	{"enqueued_total", "enqueue_count", "Messages enqueued.", func(d *master.DestinationStats) float64 { return float64(d.Enqueued) }},
	{"dequeued_total", "", "Messages acknowledged.", func(d *master.DestinationStats) float64 { return float64(d.Dequeued) }},
	{"", "dequeue_count", "Messages that were acknowledged or otherwise left a queue.", func(d *master.DestinationStats) float64 { return float64(d.DequeueCount()) }},
	{"dispatched_total", "dispatch_count", "Deliveries to consumers.", func(d *master.DestinationStats) float64 { return float64(d.Dispatched) }},
	{"message_inflight_count", "", "Messages delivered and not yet acknowledged.", func(d *master.DestinationStats) float64 { return float64(d.InFlight) }},
	{"expired_total", "expired_count", "Messages expired.", func(d *master.DestinationStats) float64 { return float64(d.Expired) }},
	{"dead_total", "", "Messages moved to a dead letter queue.", func(d *master.DestinationStats) float64 { return float64(d.Dead) }},
	{"consumers", "consumer_count", "Number of consumers.", func(d *master.DestinationStats) float64 { return float64(d.Consumers) }},
	{"producers", "producer_count", "Number of producers.", func(d *master.DestinationStats) float64 { return float64(d.Producers) }},
	{"memory_percent_usage", "", "Memory usage as a percentage of the destination's memory limit.", func(d *master.DestinationStats) float64 {
		return float64(model.Percent(d.Memory, int64(d.Policy.PendingBytes)))
	}},
	{"memory_limit_bytes", "", "Memory limit for the destination's non-persistent messages.", func(d *master.DestinationStats) float64 { return float64(d.Policy.PendingBytes) }},
	{"memory_usage_bytes", "", "Memory used by messages.", func(d *master.DestinationStats) float64 { return float64(d.Memory) }},
	{"store_message_size_bytes", "", "Size of the persistent messages in the store.", func(d *master.DestinationStats) float64 { return float64(d.Bytes) }},
	{"average_enqueue_time_seconds", "", "Average time from sending a message to delivering it.", func(d *master.DestinationStats) float64 { return d.Waits.Mean() / 1000 }},
	{"", "average_enqueue_time_milliseconds", "Average time from sending a message to delivering it, in milliseconds.", func(d *master.DestinationStats) float64 { return d.Waits.Mean() }},
	{"", "average_enqueue_time", "Average time from sending a message to delivering it, in milliseconds.", func(d *master.DestinationStats) float64 { return d.Waits.Mean() }},
	{"", "min_enqueue_time", "Shortest time from sending a message to delivering it, in milliseconds.", func(d *master.DestinationStats) float64 { return float64(d.Waits.Least) }},
	{"", "max_enqueue_time", "Longest time from sending a message to delivering it, in milliseconds.", func(d *master.DestinationStats) float64 { return float64(d.Waits.Most) }},
}

// objects writes the series of each queue, topic and durable subscription. If there are more than
// maxObjects of a kind, it writes those with the most pending messages.
func (p *page) objects(s *model.Session, all []master.DestinationStats, maxObjects int, aliases bool) {
	for _, kind := range []message.Kind{message.Queue, message.Topic} {
		list := make([]*master.DestinationStats, 0, len(all))
		for i := range all {
			if d := &all[i]; d.Durable == nil && d.Destination.Kind == kind && !strings.HasPrefix(d.Destination.Name, "ActiveMQ.Advisory.") {
				list = append(list, d)
			}
		}
		prefix := "activemq_" + kind.String() + "_"
		list = p.limit(prefix, list, maxObjects)
		p.table(prefix, list, aliases)
		p.balances(prefix, list)
		if kind == message.Queue {
			p.ages(s, list)
		}
	}
	p.subscriptions(all, maxObjects)
}

// ages writes the age of the first message of each non-empty queue.
func (p *page) ages(s *model.Session, queues []*master.DestinationStats) {
	type age struct {
		queue string
		age   time.Duration
	}
	var ages []age
	for _, d := range queues {
		if d.Pending == 0 {
			continue
		}
		if sent := s.Oldest(p.ctx, d.Destination); !sent.IsZero() {
			ages = append(ages, age{d.Destination.Name, max(s.Now().Sub(sent), 0)})
		}
	}
	each(p, "activemq_queue_oldest_message_seconds", "Time since the first message of the queue was sent.", ages, func(a *age) (labelSet, float64) {
		return labels("destination", a.queue), a.age.Seconds()
	})
}

func busiest(a, b *master.DestinationStats) int {
	if a.Pending != b.Pending {
		if a.Pending > b.Pending {
			return -1
		}
		return 1
	}
	if a.Enqueued > b.Enqueued {
		return -1
	} else if a.Enqueued < b.Enqueued {
		return 1
	}
	return 0
}

func (p *page) table(prefix string, list []*master.DestinationStats, aliases bool) {
	names := make([]labelSet, len(list))
	for i, d := range list {
		names[i] = labelsOf(d)
	}
	for _, c := range columns {
		for i, name := range []string{c.name, c.alias} {
			if name == "" || i > 0 && !aliases {
				continue
			}
			samples := make([]sample, len(list))
			for i, d := range list {
				samples[i] = sample{names[i], c.value(d)}
			}
			p.metric(prefix+name, c.help, samples)
		}
	}
}
