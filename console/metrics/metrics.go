// Package metrics shows the model to Prometheus, in its text format.
//
//	GET /metrics                     the broker, the cluster and the process
//	GET /metrics?per_object=true     each queue and topic, too, up to a bound
//	GET /metrics?aliases=true        under the names that other exporters have, too
//
// The names are those that ActiveMQ is about to have, where Prometheus approves of them: it wants
// seconds for milliseconds. The others are aliases, beside those of the JMX exporter's sample.
package metrics

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/message"
)

// mostObjects is how many queues, and how many topics, have series of their own: a server of Prometheus
// suffers from more. max_objects asks for another number, and at most for ten times as many.
const defaultMaxObjects = 1000

// Handler answers a scrape.
func Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := model.From(r.Context())
		if err := s.May(model.Monitor, "read the metrics"); err != nil {
			http.Error(w, err.Error(), model.Status(err))
			return
		}
		q := r.URL.Query()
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
				p.single("activemq_broker_uptime_milliseconds", "Time since this node became the master.", float64(s.Uptime().Milliseconds()))
				p.aliases(t)
			}
			if q.Get("per_object") == "true" {
				p.objects(s, b.Destinations(), maxObjects, q.Get("aliases") == "true")
			}
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(p.Bytes())
	})
}

// A page is what a scrape gets.
type page struct {
	bytes.Buffer
	ctx   context.Context
	label string // that all have
}

// labels writes labels, by name and value.
func labels(pairs ...string) string {
	escape := strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
	var b strings.Builder
	for i := 0; i < len(pairs); i += 2 {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(pairs[i] + `="` + escape.Replace(validUTF8(pairs[i+1])) + `"`)
	}
	return b.String()
}

// validUTF8 writes each invalid byte as U+FFFD and two hexadecimal digits, so that different names
// have different series. A U+FFFD in the name is doubled for the same reason.
func validUTF8(s string) string {
	if !strings.ContainsRune(s, utf8.RuneError) {
		return s
	}
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch b.WriteRune(r); {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, "%02X", s[0])
		case r == utf8.RuneError:
			b.WriteRune(r)
		}
		s = s[size:]
	}
	return b.String()
}

// begin writes what a metric is. The type follows from the name: what ends in _total only rises.
func (p *page) begin(name, help string) {
	kind := "gauge"
	switch {
	case strings.HasSuffix(name, "_total"):
		kind = "counter"
	case strings.HasSuffix(name, "_count"): // which Prometheus keeps for histograms
		kind = "untyped"
	}
	p.head(name, help, kind)
}

func (p *page) head(name, help, kind string) {
	p.WriteString("# HELP " + name + " " + help + "\n# TYPE " + name + " " + kind + "\n")
}

func (p *page) sample(name, label string, v float64) {
	p.WriteString(name + "{" + label + "} ")
	p.Write(strconv.AppendFloat(p.AvailableBuffer(), v, 'g', -1, 64))
	p.WriteByte('\n')
}

// one writes a metric with a single sample.
func (p *page) single(name, help string, v float64) {
	p.begin(name, help)
	p.sample(name, p.label, v)
}

func (p *page) broker(s *model.Session, t model.Totals) {
	u := t.Usage
	for _, m := range []struct {
		name, help string
		value      float64
	}{
		{"connections", "Connections of clients.", float64(t.Connections)},
		{"connections_total", "Connections of clients since this node became the master.", float64(t.Usage.Accepted)},
		{"messages_enqueued_total", "Messages that came to destinations since this node became the master.", float64(t.Enqueued)},
		{"messages_dequeued_total", "Messages that were acknowledged since this node became the master.", float64(t.Dequeued)},
		{"messages_redirected_to_dlq_total", "Messages that went to dead letter queues since this node became the master.", float64(t.Dead)},
		{"messages_redelivered_total", "Deliveries, since this node became the master, of messages that may have been delivered before.", float64(t.Redelivered)},
		{"messages_expired_total", "Messages that expired since this node became the master.", float64(t.Expired)},
		{"consumers", "Consumers.", float64(t.Consumers)},
		{"producers", "Producers.", float64(t.Producers)},
		{"messages", "Messages that are not acknowledged.", float64(t.Messages)},
		{"messages_inflight", "Messages that consumers have and have not acknowledged.", float64(t.InFlight)},
		{"blocked_producers", "Senders that wait for room.", float64(u.Blocked)},
		{"memory_percent_usage", "Percent of the memory limit that are used.", float64(model.Percent(u.Memory, u.MemoryLimit))},
		{"memory_limit_bytes", "Memory for messages that wait for dispatch.", float64(u.MemoryLimit)},
		{"store_percent_usage", "Percent of the store limit that are used.", float64(model.Percent(u.Store, u.StoreLimit))},
		{"store_limit_bytes", "Disk for persistent messages.", float64(u.StoreLimit)},
		{"temp_percent_usage", "Percent of the limit for non-persistent messages on disk that are used.", float64(model.Percent(u.Temp, u.TempLimit))},
		{"temp_limit_bytes", "Disk for non-persistent messages.", float64(u.TempLimit)},
		{"job_scheduler_store_percent_usage", "Percent of the store limit that messages for later use.", float64(model.Percent(int64(t.Usage.JobBytes), u.StoreLimit))},
		{"job_scheduler_store_limit_bytes", "Disk for messages for later, which is that of all persistent messages.", float64(u.StoreLimit)},
		{"uptime_seconds", "Time since this node became the master.", s.Uptime().Seconds()},
		{"queues", "Queues.", float64(t.Queues)},
		{"topics", "Topics.", float64(t.Topics)},
	} {
		p.single("activemq_broker_"+m.name, m.help, m.value)
	}
}

// protocols writes what goes over each protocol that a client has spoken to this master.
func (p *page) protocols(b *broker.Broker) {
	all := b.Protocols()
	for _, c := range []struct {
		name, help string
		value      func(*broker.ProtocolStats) float64
	}{
		{"connections", "Connections by protocol.", func(s *broker.ProtocolStats) float64 { return float64(s.Connections) }},
		{"messages_received_total", "Messages that came from clients.", func(s *broker.ProtocolStats) float64 { return float64(s.Sent) }},
		{"messages_delivered_total", "Messages that went to clients.", func(s *broker.ProtocolStats) float64 { return float64(s.Delivered) }},
		{"messages_acknowledged_total", "Messages that clients acknowledged.", func(s *broker.ProtocolStats) float64 { return float64(s.Dequeued) }},
	} {
		each(p, "quorate_protocol_"+c.name, c.help, all, func(s *broker.ProtocolStats) (string, float64) { return labels("protocol", s.Protocol), c.value(s) })
	}
}

// aliases are the names of the JMX exporter's sample configuration for ActiveMQ.
func (p *page) aliases(t model.Totals) {
	u := t.Usage
	p.single("activemq_connections", "Connections of clients.", float64(t.Connections))
	p.single("activemq_message_total", "Messages that are not acknowledged.", float64(t.Messages))
	p.single("activemq_enqueue_total", "Messages that came to destinations.", float64(t.Enqueued))
	p.single("activemq_dequeue_total", "Messages that were acknowledged, or left a queue in another way.", float64(t.DequeueCount))
	p.single("activemq_consumer_total", "Consumers.", float64(t.Consumers))
	p.single("activemq_producer_total", "Producers.", float64(t.Producers))
	p.single("activemq_memory_usage_ratio", "Part of the memory limit that is used.", ratio(u.Memory, u.MemoryLimit))
	p.single("activemq_store_usage_ratio", "Part of the store limit that is used.", ratio(u.Store, u.StoreLimit))
	p.single("activemq_temp_usage_ratio", "Part of the limit for non-persistent messages on disk that is used.", ratio(u.Temp, u.TempLimit))
}

func ratio(used, limit int64) float64 {
	if limit <= 0 {
		return 0
	}
	return float64(used) / float64(limit)
}

// columns are the metrics of a destination. One without a name has an alias only.
var columns = []struct {
	name, alias, help string
	value             func(*broker.DestinationStats) float64
}{
	{"messages", "queue_size", "Messages that are not acknowledged.", func(d *broker.DestinationStats) float64 { return float64(d.Pending) }},
	{"enqueued_total", "enqueue_count", "Messages that came.", func(d *broker.DestinationStats) float64 { return float64(d.Enqueued) }},
	{"dequeued_total", "", "Messages that were acknowledged.", func(d *broker.DestinationStats) float64 { return float64(d.Dequeued) }},
	{"", "dequeue_count", "Messages that were acknowledged, or left a queue in another way.", func(d *broker.DestinationStats) float64 { return float64(d.DequeueCount()) }},
	{"dispatched_total", "dispatch_count", "Deliveries to consumers.", func(d *broker.DestinationStats) float64 { return float64(d.Dispatched) }},
	{"message_inflight_count", "", "Messages that consumers have and have not acknowledged.", func(d *broker.DestinationStats) float64 { return float64(d.InFlight) }},
	{"expired_total", "expired_count", "Messages that expired.", func(d *broker.DestinationStats) float64 { return float64(d.Expired) }},
	{"dead_total", "", "Messages that went to a dead letter queue.", func(d *broker.DestinationStats) float64 { return float64(d.Dead) }},
	{"consumers", "consumer_count", "Consumers.", func(d *broker.DestinationStats) float64 { return float64(d.Consumers) }},
	{"producers", "producer_count", "Producers.", func(d *broker.DestinationStats) float64 { return float64(d.Producers) }},
	{"memory_percent_usage", "", "Percent of the memory limit that are used.", func(d *broker.DestinationStats) float64 {
		return float64(model.Percent(d.Memory, int64(d.Policy.PendingBytes)))
	}},
	{"memory_limit_bytes", "", "Memory for non-persistent messages.", func(d *broker.DestinationStats) float64 { return float64(d.Policy.PendingBytes) }},
	{"memory_usage_bytes", "", "Memory that messages take.", func(d *broker.DestinationStats) float64 { return float64(d.Memory) }},
	{"store_message_size_bytes", "", "Bytes of the persistent messages.", func(d *broker.DestinationStats) float64 { return float64(d.Bytes) }},
	{"average_enqueue_time_seconds", "", "Average time from the sending of a message to its delivery.", func(d *broker.DestinationStats) float64 { return d.Waits.Mean() / 1000 }},
	{"", "average_enqueue_time_milliseconds", "The same in milliseconds.", func(d *broker.DestinationStats) float64 { return d.Waits.Mean() }},
	{"", "average_enqueue_time", "The same in milliseconds.", func(d *broker.DestinationStats) float64 { return d.Waits.Mean() }},
}

// objects writes the series of each queue and topic: of too many, those with the most messages.
func (p *page) objects(s *model.Session, all []broker.DestinationStats, maxObjects int, aliases bool) {
	for _, kind := range []message.Kind{message.Queue, message.Topic} {
		list := make([]*broker.DestinationStats, 0, len(all))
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

// ages writes how old the first message of each queue is that has any.
func (p *page) ages(s *model.Session, queues []*broker.DestinationStats) {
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
	each(p, "activemq_queue_oldest_message_seconds", "Time since the first message of the queue was sent.", ages, func(a *age) (string, float64) {
		return labels("destination", a.queue), a.age.Seconds()
	})
}

func busiest(a, b *broker.DestinationStats) int {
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

func (p *page) table(prefix string, list []*broker.DestinationStats, aliases bool) {
	if len(list) == 0 {
		return
	}
	names := make([]string, len(list))
	for i, d := range list {
		names[i] = p.label + "," + labels("destination", d.Destination.Name)
	}
	for _, c := range columns {
		for i, name := range []string{c.name, c.alias} {
			if name == "" || i > 0 && !aliases {
				continue
			}
			p.begin(prefix+name, c.help)
			for i, d := range list {
				p.sample(prefix+name, names[i], c.value(d))
			}
		}
	}
}
