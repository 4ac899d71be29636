package bridge

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/client"
	frame "github.com/quorate/quorate/internal/codec/stomp"

	"github.com/quorate/quorate/internal/broker/trace"
)

func TestTraceContextCrossesABridge(t *testing.T) {
	t.Parallel()
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	headers := []frame.Header{{Name: "traceparent", Value: "00-" + traceID + "-00f067aa0ba902b7-01"}, {Name: "tracestate", Value: "a=1,b=2"}}
	east, west := start(t, "east"), start(t, "west")
	east.connect(west)
	sub := west.consume(west.client(), client.Spec{Destination: "/queue/orders"})
	if err := east.client().Send(east.ctx(), &client.Message{Destination: "/queue/orders", Persistent: true, Text: true, Body: []byte("1"), Headers: headers}); err != nil {
		t.Fatal(err)
	}
	got := west.receive(sub, "1")
	for _, h := range headers {
		if !slices.Contains(got.Headers, h) {
			t.Errorf("%v is missing from %v", h, got.Headers)
		}
	}
	for _, b := range []*testBroker{east, west} {
		b.await("the trace at "+b.name, func() bool {
			found, err := b.Broker.Trace(t.Context(), trace.NewQuery(traceID))
			return err == nil && len(found.Contexts) == 1 && len(found.Events)+len(found.Logged) > 0
		})
	}
}
