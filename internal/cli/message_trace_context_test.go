package cli

import (
	"testing"

	"github.com/quorate/quorate/internal/message"
)

func TestMessageTraceShowsTheTraceContext(t *testing.T) {
	st, run := startMaster(t)
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	const parent = "00-" + traceID + "-00f067aa0ba902b7-01"
	m := &message.Message{ID: "ID:1", Destination: message.Destination{Kind: message.Queue, Name: "a"}, Persistent: true}
	if _, err := st.Broker.Post(t.Context(), m.With("traceparent", parent).With("tracestate", "a=\x1b[2J")); err != nil {
		t.Fatal(err)
	}
	context := "ID:1 " + parent + ` a=\x1b[2J`
	wantLines(t, run("message", "trace", "ID:1"), "Trace context:\n", context)
	wantLines(t, run("message", "trace", traceID), context, "enqueued queue://a", "queue://a pending message ID:1")
}
