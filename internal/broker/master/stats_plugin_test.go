package master

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

func withStatistics(c *Config) { c.Statistics = StatisticsPlugin{Enabled: true, BrokerID: "id"} }

// askStatistics sends a request with the named properties, and returns the fields of n replies.
func (o *client) askStatistics(t *testing.T, to message.Destination, n int, properties ...string) (replies []map[string]any) {
	t.Helper()
	request := volatileMessage(to, "")
	request.ReplyTo, request.CorrelationID = queueNamed("replies"), "c"
	for _, name := range properties {
		request = request.With(name, true)
	}
	o.send(request, nil)
	for range n {
		d := await(t, o.got)
		entries, err := wire.DecodeMap(d.Message.Body)
		if err != nil || d.Message.CorrelationID != "c" || d.Message.Persistent {
			t.Fatalf("reply %+v: %v", d.Message, err)
		}
		fields := map[string]any{}
		for _, e := range entries {
			fields[e.Name] = e.Value
		}
		replies = append(replies, fields)
		ack(t, d, false)
	}
	return replies
}

func wantFields(t *testing.T, got map[string]any, count int, want map[string]any) {
	t.Helper()
	if len(got) != count {
		t.Errorf("%d fields, want %d: %v", len(got), count, got)
	}
	for name, value := range want {
		if got[name] != value {
			t.Errorf("%s is %T %[2]v, want %T %[3]v", name, got[name], value)
		}
	}
}

// The names, types and numbers of the fields are those of ActiveMQ 5.15.16.
func TestStatisticsPlugin(t *testing.T) {
	r := newRig(t, withStatistics)
	o := r.connect("monitor")
	o.subscribe(broker.Spec{Destination: queueNamed("replies"), Prefetch: 10})
	o.sends(queueNamed("q.a"), 1, 3)
	o.sends(queueNamed("q.b"), 1, 1)
	o.send(persistent(topicNamed("q.c"), "x"), nil)

	a := o.askStatistics(t, queueNamed(broker.DestinationStatistics+".q.a"), 1)[0]
	wantFields(t, a, 19, map[string]any{"destinationName": "queue://q.a", "size": int64(3), "enqueueCount": int64(3),
		"memoryPercentUsage": int32(0), "maxEnqueueTime": 0.0, "brokerId": "id"})
	if _, ok := o.askStatistics(t, queueNamed(broker.DestinationStatistics+"q.a"), 1, propFirstTimestamp)[0]["firstMessageTimestamp"].(int64); !ok {
		t.Error("the reply has no firstMessageTimestamp")
	}
	list := o.askStatistics(t, queueNamed(broker.DestinationStatistics+".q.>"), 3, propEndOfList)
	wantFields(t, list[1], 19, map[string]any{"destinationName": "queue://q.b", "size": int64(1)})
	wantFields(t, list[2], 0, nil)
	wantFields(t, o.askStatistics(t, queueNamed(broker.DestinationStatistics+".missing."+propEndOfList), 1)[0], 0, nil)
	wantFields(t, o.askStatistics(t, topicNamed(broker.DestinationStatistics+".q.*"), 1)[0], 19, map[string]any{"destinationName": "topic://q.c"})
	wantFields(t, o.askStatistics(t, queueNamed(broker.SubscriptionStatistics), 1)[0], 16,
		map[string]any{"destinationName": "replies", "clientId": "monitor", "prefetchSize": int32(10), "selector": nil})

	r.failover()
	o = r.connect("monitor")
	o.subscribe(broker.Spec{Destination: queueNamed("replies"), Prefetch: 10})
	o.sends(queueNamed("q.b"), 2, 2)
	wantFields(t, o.askStatistics(t, queueNamed(broker.BrokerStatistics), 1)[0], 30, map[string]any{"size": int64(5), "enqueueCount": int64(1)})
	wantFields(t, o.askStatistics(t, queueNamed(broker.BrokerStatistics), 1, propResetStatistics)[0], 30, map[string]any{"enqueueCount": int64(0)})
	if _, exists := r.b.Destination(queueNamed(broker.BrokerStatistics)); exists {
		t.Error("a request created a queue")
	}
}

func TestStatisticsRequestWithoutReplyDestinationIsStored(t *testing.T) {
	r := newRig(t, withStatistics)
	r.connect("monitor").send(persistent(queueNamed(broker.BrokerStatistics), "x"), nil)
	if n := r.depth(queueNamed(broker.BrokerStatistics)); n != 1 {
		t.Errorf("the queue has %d messages, want 1", n)
	}
}
