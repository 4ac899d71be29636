package api

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// traceRoutes are the routes that show what happened to messages. They require the same role as
// browsing.
var traceRoutes = []route{
	{"GET", "/trace", "trace a message", model.Monitor, traceParameters, nil, Trace{}, traceMessage},
	{"POST", "/trace/history", "search the events in this node's memory, as the master does for a trace", model.Monitor, nil, HistoryQuery{}, []HistoryTerm{}, traceHistory},
	{"GET", "/reasons", "list the reasons that balances and traces use", model.Monitor, nil, nil, []ExitReason{}, exitReasons},
	{"GET", "/subscription", "show a durable subscription", model.Monitor, subscriptionParameters, nil, Subscription{}, showSubscription},
}

var traceParameters = []parameter{
	{"id", "string", "The JMSMessageID, the message-id of an AMQP message, or a W3C trace id or traceparent. If no message has that id, it is a correlation id."},
	{"correlationId", "string", "A correlation id, instead of id."},
}

// A Trace shows what happened to the messages with one message id, W3C trace id or correlation id. An empty trace
// does not prove that no such message existed: see Notes.
type Trace struct {
	ID             string         `json:"id"`
	Events         []TraceEvent   `json:"events"`          // oldest first
	Since          *time.Time     `json:"since,omitempty"` // the start of the history; nil if the history is disabled
	HistoryMissing bool           `json:"historyMissing"`  // a part of the history is missing; Notes says which
	HistoryLost    bool           `json:"historyLost"`     // a missing part is newer than all events that the limits have discarded
	Omitted        int            `json:"omitted"`         // events that were left out of the middle of Events
	Copies         []StoredCopy   `json:"copies"`          // the copies that are currently in the replicated store
	SearchComplete bool           `json:"searchComplete"`  // false: Copies may be incomplete
	Contexts       []TraceContext `json:"contexts"`        // the W3C trace contexts of the messages that have one
	Notes          []string       `json:"notes"`           // the limitations of this trace, as readable text
}

// A TraceContext is the W3C trace context of a message.
type TraceContext struct {
	MessageID   string `json:"messageId"`
	TraceID     string `json:"traceId"`
	Traceparent string `json:"traceparent"`
	Tracestate  string `json:"tracestate,omitempty"` // shortened to whole entries of at most 512 bytes in total
}

// A Location is a queue, a topic or a durable subscription.
type Location struct {
	Destination        string `json:"destination"` // for a durable subscription, its topic
	Subscription       string `json:"subscription,omitempty"`
	SubscriptionClient string `json:"subscriptionClient,omitempty"`
}

// A TraceEvent is one step in the life of a message.
type TraceEvent struct {
	At   time.Time `json:"at"`
	Kind string    `json:"kind"` // published, scheduled, enqueued, not_enqueued, delivered, redelivered or left
	Location
	Client      *TraceClient `json:"client,omitempty"`      // the producer, consumer or operator; nil if the broker acted itself
	Reason      string       `json:"reason,omitempty"`      // set if Kind is not_enqueued or left
	Arrival     string       `json:"arrival,omitempty"`     // replayed, restored or copied, if an operator did that; Client is then the operator
	Description string       `json:"description,omitempty"` // explains Reason or Arrival
	Cause       string       `json:"cause,omitempty"`       // why the message was dead-lettered or skipped, or the job id of a scheduled message
	MessageID   string       `json:"messageId,omitempty"`   // set if a W3C trace id or a correlation id has selected the message
}

// A TraceClient identifies the client connection that caused an event. If an operator caused the
// event, only User is set.
type TraceClient struct {
	Connection string `json:"connection,omitempty"`
	ClientID   string `json:"clientId,omitempty"`
	User       string `json:"user,omitempty"`
	Protocol   string `json:"protocol,omitempty"`
	Address    string `json:"address,omitempty"`
}

// A StoredCopy is a copy of a message in the replicated store.
type StoredCopy struct {
	Location
	State    string     `json:"state"`              // pending, dead_letter, prepared (acknowledged in a prepared XA transaction), bin or scheduled
	Original string     `json:"original,omitempty"` // the destination that the message was first sent to
	Sent     *time.Time `json:"sent,omitempty"`
	Cause    string     `json:"cause,omitempty"` // why the message was dead-lettered
	Failures uint32     `json:"failures"`        // failed deliveries
	Bin      string     `json:"bin,omitempty"`   // the id of the bin entry
	Job      string     `json:"job,omitempty"`   // the job id of a scheduled message
	Due      *time.Time `json:"due,omitempty"`

	MessageID string `json:"messageId,omitempty"` // set if a W3C trace id or a correlation id has selected the message
}

// An ExitReason names and describes a reason why a message left a destination or was not enqueued.
type ExitReason struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Exit        bool   `json:"exit"` // false: the reason counts messages that were not enqueued
}

func exitReasons(*call) (any, error) {
	var all []ExitReason
	for r := range ledger.Reasons() {
		all = append(all, ExitReason{r.String(), r.Description(), r.IsExit()})
	}
	return all, nil
}

func showSubscription(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	s, err := c.subscription(b)
	if err != nil {
		return nil, err
	}
	out := subscriptionOf(s)
	out.Oldest = c.oldest(s)
	return out, nil
}

// subscription finds the durable subscription that the request's parameters name.
func (c *call) subscription(b *master.Scope) (*master.DestinationStats, error) {
	client, name := c.FormValue("client"), c.FormValue("name")
	if stats, exists := b.Durable(client, name); exists {
		return &stats, nil
	}
	var candidates []master.Found
	if strings.Contains(client+name, "\uFFFD") {
		candidates = b.Find((*master.Found).Durable)
	}
	for _, f := range candidates {
		// JSON output shows each invalid UTF-8 byte as U+FFFD, and users request the name as
		// displayed, so compare that form.
		if d := f.Counted().Durable; string([]rune(d.Client)) == client && string([]rune(d.Name)) == name {
			stats := f.Stats()
			return &stats, nil
		}
	}
	return nil, fmt.Errorf("%w: client %q has no durable subscription %q", model.ErrMissing, client, name)
}

func traceMessage(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	id, query := c.FormValue("id"), trace.NewQuery
	if id == "" {
		id, query = c.FormValue("correlationId"), trace.NewCorrelationQuery
	}
	if id == "" {
		return nil, fmt.Errorf("%w: the message id is empty", model.ErrBad)
	}
	if err := c.reserveScan(); err != nil {
		return nil, err
	}
	t, err := b.Trace(c.Context(), query(id))
	if err != nil {
		return nil, err
	}
	out := traceOf(id, &t)
	missing := c.joinMemories(b, &out, id, &t.Query)
	out.Notes = append(out.addLogged(&t), missing...)
	out.Notes = append(out.Notes, traceNotes(&out, t.MoreContexts)...)
	return out, nil
}

func traceOf(id string, t *trace.Trace) Trace {
	out := Trace{ID: id, Events: []TraceEvent{}, Omitted: t.Omitted, Copies: []StoredCopy{}, Contexts: []TraceContext{},
		SearchComplete: t.SearchComplete}
	if !t.Since.IsZero() {
		out.Since = &t.Since
	}
	for i := range t.Events {
		out.Events = append(out.Events, traceEventOf(&t.Events[i]))
	}
	for i := range t.Copies {
		out.Copies = append(out.Copies, storedCopyOf(&t.Copies[i]))
	}
	for _, c := range t.Contexts {
		out.Contexts = append(out.Contexts, TraceContext{c.MessageID, c.TraceID, c.Parent, c.State})
	}
	return out
}

// addLogged adds the events of stored messages, and returns the notes about their missing parts.
func (t *Trace) addLogged(from *trace.Trace) []string {
	notes := []string{} // never null
	if from.LoggedSince.IsZero() && t.Since != nil {
		t.HistoryMissing, t.HistoryLost = true, true
		return append(notes, "The arrivals and exits of persistent messages are missing: usage.history is 0 on the master.")
	}
	var logged []TraceEvent
	t.Omitted += from.LoggedOmitted
	for i := range from.Logged {
		logged = append(logged, traceEventOf(&from.Logged[i]))
	}
	t.Events = append([]TraceEvent{}, trace.Merge(t.Events, logged, func(e *TraceEvent) trace.Moment {
		return trace.Moment{At: e.At, Kind: trace.Kind(e.Kind), Place: fmt.Sprint(e.Location)}
	})...)
	if len(from.Gaps) == 0 && !from.LoggedSince.IsZero() {
		t.Since = &from.LoggedSince
	}
	for i := range from.Gaps {
		g := &from.Gaps[i]
		if g.From.IsZero() && len(g.Silent) == 0 { // the history begins here
			t.Since = &g.Until
			continue
		}
		notes, t.HistoryMissing, t.HistoryLost = append(notes, g.String()), true, true
	}
	return notes
}

// traceNotes describes the limitations of a trace. The server generates the notes, so that the
// command line and the console show the same text.
func traceNotes(t *Trace, moreContexts bool) []string {
	var notes []string
	if len(t.Events) == 0 && len(t.Copies) == 0 {
		notes = append(notes, "Nothing is known about this id. This does not prove that the message never arrived.",
			"A correlation id finds only persistent messages.")
	}
	if t.Since == nil {
		notes = append(notes, "The history is disabled (usage.traceLimit is 0). Only stored copies are shown.")
	} else if len(t.Events) == 0 {
		notes = append(notes, "The history has no events from before its start, and none of destinations with disableMessageTrace or disableMessageHistory.")
	}
	if t.Omitted > 0 {
		notes = append(notes, fmt.Sprintf("%d events in the middle of the history are not shown.", t.Omitted))
	}
	if moreContexts {
		notes = append(notes, fmt.Sprintf("Only the first %d messages are shown.", trace.MaxContexts))
	}
	if !t.SearchComplete {
		notes = append(notes, "The search of the store is incomplete: it reached its time or size limit. More copies may exist.")
	}
	if len(t.Copies) == 0 {
		notes = append(notes, "Pending non-persistent messages are not in the store, so only the history shows them.")
	}
	return notes
}

func locationOf(d message.Destination, durable *store.Subscription) Location {
	l := Location{Destination: d.String()}
	if durable != nil {
		l.Subscription, l.SubscriptionClient = durable.Name, durable.Client
	}
	return l
}

func traceEventOf(e *trace.Event) TraceEvent {
	out := TraceEvent{At: e.At, Kind: string(e.Kind), Location: locationOf(e.Destination, e.Durable),
		Reason: e.Reason.String(), Arrival: e.Arrival.String(), Description: cmp.Or(e.Reason.Description(), e.Arrival.Description()),
		Cause: e.Cause, MessageID: e.MessageID}
	if c := e.Client; c != (trace.Client{}) {
		out.Client = &TraceClient{Connection: c.Connection, ClientID: c.ClientID, User: c.User, Protocol: c.Protocol, Address: c.Remote}
	}
	return out
}

func storedCopyOf(c *trace.StoredCopy) StoredCopy {
	out := StoredCopy{Location: locationOf(c.Destination, c.Durable), State: "pending", Original: c.Message.Original.String(),
		Sent: messagejson.Time(c.Message.Timestamp), Cause: c.DeadLetter, Failures: c.Failures, MessageID: c.MessageID}
	switch {
	case c.Job != "":
		out.State, out.Job, out.Due = "scheduled", c.Job, messagejson.Time(c.Due.UnixMilli())
	case c.Bin != 0:
		out.State, out.Bin = "bin", strconv.FormatUint(c.Bin, 10)
	case c.Locked:
		out.State = "prepared"
	case c.DeadLetter != "":
		out.State = "dead_letter"
	}
	return out
}
