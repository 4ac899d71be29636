package mapping

import (
	"slices"

	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// annotationTracing is the message annotation in which the tracers of Qpid's clients send a map
// with the trace context. Its keys are strings in Qpid JMS, and symbols in Proton C++. Each of the
// two clients fails on the other's keys, so the broker never adds this annotation to a message.
const annotationTracing = "x-opt-qpid-tracestate"

// traceContext copies a W3C trace context from the message annotations to the properties, where
// the clients of other protocols expect it. An application property traceparent takes precedence.
func (i incoming) traceContext() {
	annotations := i.w.MessageAnnotations
	if len(annotations) == 0 {
		return
	}
	if _, sent := i.m.Property(message.TraceParent); sent {
		return
	}
	nested, _ := lookUp(annotations, annotationTracing).(wire.Map)
	for _, carrier := range []wire.Map{nested, annotations} {
		parent := jms.Text(lookUp(carrier, message.TraceParent))
		if !message.ValidTraceParent(parent) {
			continue
		}
		i.add(message.TraceParent, parent)
		_, sent := i.m.Property(message.TraceState)
		if state := jms.Text(lookUp(carrier, message.TraceState)); state != "" && !sent {
			i.add(message.TraceState, state)
		}
		return
	}
}

// lookUp returns the value of a string or symbol key, or nil.
func lookUp(m wire.Map, key string) any {
	if at := slices.IndexFunc(m, func(p wire.Pair) bool { return jms.Text(p.Key) == key }); at >= 0 {
		return m[at].Value
	}
	return nil
}
