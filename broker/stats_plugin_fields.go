package broker

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/message"
)

// This file has the fields of the statistics plugin's replies, with ActiveMQ's names and Java types.

func counterFields(s *DestinationStats) []message.Property {
	return []message.Property{
		{Name: "size", Value: int64(s.Pending)},
		{Name: "enqueueCount", Value: int64(s.Enqueued)},
		{Name: "dequeueCount", Value: int64(s.DequeueCount())},
		{Name: "dispatchCount", Value: int64(s.Dispatched)},
		{Name: "expiredCount", Value: int64(s.Expired)},
		{Name: "inflightCount", Value: int64(s.InFlight)},
		{Name: "messagesCached", Value: int64(0)}, // ActiveMQ never changes this counter
		{Name: "averageMessageSize", Value: int64(s.Sizes.Mean())},
		{Name: "averageEnqueueTime", Value: s.Waits.Mean()},
		{Name: "maxEnqueueTime", Value: float64(s.Waits.Most)},
		{Name: "minEnqueueTime", Value: float64(s.Waits.Least)},
		{Name: "consumerCount", Value: int64(s.Consumers + s.Durables)},
		{Name: "producerCount", Value: int64(s.Producers)},
	}
}

func appendUsageFields(fields []message.Property, resource string, used, limit int64) []message.Property {
	var percent int32
	if limit > 0 {
		percent = int32(used * 100 / limit)
	}
	return append(fields, message.Property{Name: resource + "PercentUsage", Value: percent},
		message.Property{Name: resource + "Usage", Value: used}, message.Property{Name: resource + "Limit", Value: limit})
}

func destinationFields(s *DestinationStats) []message.Property {
	fields := append(counterFields(s), message.Property{Name: "destinationName", Value: s.Destination.String()})
	return appendUsageFields(fields, "memory", s.Memory, int64(s.Policy.PendingBytes))
}

func (r *master) brokerFields() []message.Property {
	usage := r.broker.Usage()
	total := DestinationStats{Pending: usage.Stored}
	r.broker.Walk(func(f *Found) bool {
		s := f.Counted()
		total.Pending += s.Pending
		total.InFlight += s.InFlight
		total.Left += s.DequeueCount()
		total.Dispatched += s.Dispatched
		total.Expired += s.Expired
		total.Consumers += s.Consumers
		total.Producers += s.Producers
		total.Waits = total.Waits.With(s.Waits)
		if s.Durable == nil { // the topic has counted the messages of its durable subscriptions
			total.Enqueued += s.Enqueued
			total.Sizes = total.Sizes.With(s.Sizes)
		}
		return true
	})
	fields := appendUsageFields(counterFields(&total), "memory", usage.Memory, usage.MemoryLimit)
	fields = appendUsageFields(fields, "store", usage.Store, usage.StoreLimit)
	fields = appendUsageFields(fields, "temp", usage.Temp, usage.TempLimit)
	plugin := &r.cfg.Statistics
	return append(fields, []message.Property{
		{Name: "openwire", Value: r.cfg.URL},
		{Name: "stomp", Value: plugin.STOMP},
		{Name: "ssl", Value: plugin.SSL},
		{Name: "stomp+ssl", Value: plugin.STOMPSSL},
		{Name: "vm", Value: "vm://" + r.cfg.Name},
		{Name: "dataDirectory", Value: plugin.DataDirectory},
	}...)
}

func subscriptionFields(s *ConsumerStats, client string) []message.Property {
	var selector any
	if s.Spec.Selector != "" {
		selector = s.Spec.Selector
	}
	var session int64
	if parts := strings.Split(s.ID, ":"); len(parts) > 1 {
		session, _ = strconv.ParseInt(parts[len(parts)-2], 10, 64) // an id of another form has no session
	}
	return []message.Property{
		{Name: "destinationName", Value: s.Spec.Destination.Name},
		{Name: "clientId", Value: client},
		{Name: "connectionId", Value: s.Conn},
		{Name: "sessionId", Value: session},
		{Name: "selector", Value: selector},
		{Name: "enqueueCounter", Value: int64(s.Dispatched + s.Waiting)},
		{Name: "dequeueCounter", Value: int64(s.Dequeued)},
		{Name: "dispatchedCounter", Value: int64(s.Dispatched)},
		{Name: "dispatchedQueueSize", Value: int64(s.Outstanding)},
		{Name: "prefetchSize", Value: int32(s.Prefetch)},
		{Name: "maximumPendingMessageLimit", Value: int32(s.Spec.MaxWaiting)},
		{Name: "exclusive", Value: s.Spec.Exclusive},
		{Name: "retroactive", Value: s.Spec.Retroactive},
		{Name: "slowConsumer", Value: s.Prefetch > 0 && s.Outstanding >= s.Prefetch},
	}
}
