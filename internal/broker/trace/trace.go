package trace

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	maxEvents = 1000 // maximum events in one Trace, because a topic may have many subscribers

	// MaxCopies is the maximum number of stored copies in one Trace.
	MaxCopies = 1000
)

// A Trace is the history of a message and the list of its stored copies. Messages with the same id
// share one trace.
type Trace struct {
	// Events come from the memory of the master's current term, the oldest first. A History has the earlier ones.
	Events []Event
	// Since is the start of Events. It is zero if tracing is off.
	Since time.Time
	// Logged are the arrivals and exits of stored messages, the oldest first. See Merge.
	Logged []Event
	// Gaps are the periods that Logged lacks.
	Gaps []history.Gap
	// LoggedSince is the start of the period that the master's own history covers. It is zero if there is no history.
	LoggedSince time.Time
	// Omitted and LoggedOmitted are the numbers of events that were left out, between the first and the last 500.
	Omitted, LoggedOmitted int

	// Copies are the copies that the store has now. They survive a failover.
	Copies []StoredCopy
	// SearchComplete is false if the search for Copies reached its time or size limit.
	SearchComplete bool
	// Query selects the same messages in the memory of another node.
	Query Query

	// Contexts are the distinct W3C trace contexts of the messages, from the history and the copies.
	Contexts []Context
	// MoreContexts is true if more than MaxContexts messages match. Events then lacks the remaining messages.
	MoreContexts bool
}

// A Kind says what an Event records.
type Kind string

// The kinds of an Event.
const (
	Published   Kind = "published"    // Client sent the message to a topic
	Scheduled   Kind = "scheduled"    // Client sent the message for later delivery; Cause is the job id
	Enqueued    Kind = "enqueued"     // a copy entered a queue or durable subscription; Client is its producer, if any
	NotEnqueued Kind = "not_enqueued" // the message was confirmed and not enqueued, for Reason
	Delivered   Kind = "delivered"    // the message was delivered to Client
	Redelivered Kind = "redelivered"  // the message was delivered to Client with the redelivered flag
	Left        Kind = "left"         // a copy left for Reason; Client is the consumer or operator, if known
)

var kinds = [...]Kind{
	StepPublished: Published, StepEnqueued: Enqueued, StepNotEnqueued: NotEnqueued,
	StepDelivered: Delivered, StepRedelivered: Redelivered,
	StepLeft: Left, StepAllLeft: Left,
}

// An Event is one step in the life of a message.
type Event struct {
	At          time.Time
	Kind        Kind
	Destination message.Destination
	Durable     *store.Subscription // nil unless the event is in a durable subscription; read-only
	Client      Client
	Reason      ledger.Reason
	Arrival     Arrival
	Cause       string // further detail, such as the cause of a dead letter
	MessageID   string // the JMSMessageID, if the message was selected by its trace id or correlation id
}

// A Client identifies a connection. An operator has only User. The zero value is the broker itself.
type Client = store.Client

// A StoredCopy is a copy of a message in the replicated store.
type StoredCopy struct {
	Destination message.Destination
	Durable     *store.Subscription // nil unless the copy is in a durable subscription; read-only
	Message     *message.Message    // without its body
	DeadLetter  string              // the cause, if the copy is a dead letter
	Failures    uint32              // failed deliveries
	Locked      bool                // a prepared XA transaction has acknowledged the copy
	Bin         uint64              // the Discard.ID, if the copy is in the bin
	Job         string              // the job id, if the copy is a scheduled message
	Due         time.Time           // due time of a scheduled message
	MessageID   string              // as in Event
}

// MaxContexts is the maximum number of contexts in one Trace, and so the maximum number of
// messages that a trace id selects.
const MaxContexts = history.MaxFound

// A Context is the W3C trace context of a message.
type Context struct {
	MessageID string // the JMSMessageID
	TraceID   string // part of Parent
	Parent    string // the traceparent
	State     string // the tracestate, shortened to 512 bytes; may be empty
}

// contextOf returns the trace context of a message, and false if the message has no valid context.
func contextOf(m *message.Message) (Context, bool) {
	c, ok := message.TraceContextOf(m)
	if !ok {
		return Context{}, false
	}
	return Context{m.JMSMessageID(), c.TraceID(), c.Parent, c.State}, true
}

// findContexts sets the contexts of a trace from the history and from the stored copies.
func (t *Trace) findContexts(q *Query, chunks []chunk) {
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

func (t *Trace) addContext(c Context) {
	switch {
	case t.MoreContexts, slices.Contains(t.Contexts, c):
	case len(t.Contexts) == MaxContexts:
		t.MoreContexts = true
	default:
		t.Contexts = append(t.Contexts, c)
	}
}
