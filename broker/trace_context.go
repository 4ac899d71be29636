package broker

import (
	"slices"
	"strings"
	"unsafe"

	"github.com/quorate/quorate/internal/tracecontext"
	"github.com/quorate/quorate/message"
)

// maxTraceContexts is the maximum number of contexts in one Trace, and so the maximum number of
// messages that a trace id selects.
const maxTraceContexts = 100

// A TraceContext is the W3C trace context of a message.
type TraceContext struct {
	MessageID string // the JMSMessageID
	TraceID   string // part of Parent
	Parent    string // the traceparent
	State     string // the tracestate, shortened to 512 bytes; may be empty
}

// contextOf returns the trace context of a message, and false if the message has no valid context.
func contextOf(m *message.Message) (TraceContext, bool) {
	c, ok := tracecontext.Of(m)
	if !ok {
		return TraceContext{}, false
	}
	return TraceContext{m.JMSMessageID(), c.TraceID(), c.Parent, c.State}, true
}

// recordsContext reports whether an event can be the first one of a message in the history. A
// message that a previous master received begins with a redelivery.
func (k traceKind) recordsContext() bool { return k != traceDelivered && k != traceLeft }

// remember adds a context to the last chunk, whose size limit it counts against. The copies of one
// message usually follow each other, and then share one entry. mu is held.
func (t *traceLog) remember(c *traceChunk, tc TraceContext) {
	if n := len(c.contexts); n > 0 && *c.contexts[n-1] == tc {
		return
	}
	// The strings may share memory with a whole frame, which the history must not keep alive.
	own := tracecontext.Context{Parent: strings.Clone(tc.Parent), State: strings.Clone(tc.State)}
	kept := &TraceContext{strings.Clone(tc.MessageID), own.TraceID(), own.Parent, own.State}
	c.contexts = append(c.contexts, kept)
	size := int(unsafe.Sizeof(kept)+unsafe.Sizeof(tc)) + len(tc.MessageID) + len(tc.Parent) + len(tc.State)
	c.bytes += size
	t.bytes += size
}

// A traceQuery selects messages by their message id or their trace id.
type traceQuery struct {
	ids     []string // the spellings of one JMSMessageID
	traceID string   // may be empty
}

func (q *traceQuery) selects(c *TraceContext) bool {
	return c.TraceID == q.traceID || slices.Contains(q.ids, c.MessageID)
}

// findContexts sets the contexts of a trace from the history and from the stored copies.
func (t *Trace) findContexts(q *traceQuery, chunks []traceChunk) {
	for i := range chunks {
		for _, c := range chunks[i].contexts {
			if q.selects(c) {
				t.addContext(*c)
			}
		}
	}
	for i := range t.Copies {
		if c, ok := contextOf(t.Copies[i].Message); ok {
			t.addContext(c)
		}
	}
}

func (t *Trace) addContext(c TraceContext) {
	switch {
	case t.MoreContexts, slices.Contains(t.Contexts, c):
	case len(t.Contexts) == maxTraceContexts:
		t.MoreContexts = true
	default:
		t.Contexts = append(t.Contexts, c)
	}
}
