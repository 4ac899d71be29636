package api

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// Each node remembers the events that the log lacks, from its own terms as master. A term names its predecessor, so the master
// can join the terms of all nodes and tell where one is missing.

const maxTraceEvents = 1000

// A HistoryQuery selects events in the memory of one node.
type HistoryQuery struct {
	IDs     []string `json:"ids"`               // one or two names of a message, as for a trace
	Related []string `json:"related,omitempty"` // the JMSMessageIDs of further messages, which the events then name
}

// A HistoryTerm holds the selected events of one term as master. See trace.TermEvents.
type HistoryTerm struct {
	ID           uint64         `json:"id"`
	Previous     uint64         `json:"previous"`
	Since        time.Time      `json:"since"`
	Until        time.Time      `json:"until"`
	Truncated    bool           `json:"truncated"`
	Events       []TraceEvent   `json:"events"`
	Omitted      int            `json:"omitted"`
	Contexts     []TraceContext `json:"contexts"`
	MoreContexts bool           `json:"moreContexts"`
	Node         string         `json:"node"`
}

func traceHistory(c *call) (any, error) {
	if err := c.s.MayEverywhere("search the history of a node", access.Read); err != nil {
		return nil, err
	}
	var q HistoryQuery
	if err := c.read(&q); err != nil {
		return nil, err
	}
	if len(q.IDs) < 1 || len(q.IDs) > 2 || len(q.Related) > maxTraceEvents {
		return nil, fmt.Errorf("%w: \"ids\" must have one or two items, and \"related\" at most %d", model.ErrBad, maxTraceEvents)
	}
	return c.ownHistory(q), nil
}

func (c *call) ownHistory(q HistoryQuery) []HistoryTerm {
	query := &trace.Query{Related: q.Related}
	for _, name := range q.IDs {
		named := trace.NewQuery(name)
		query.IDs, query.TraceID = append(query.IDs, named.IDs...), cmp.Or(query.TraceID, named.TraceID)
	}
	terms, node := []HistoryTerm{}, c.s.Status().Node
	for _, t := range c.s.Traces.Search(query) {
		shown := traceOf("", &t.Trace)
		terms = append(terms, HistoryTerm{t.ID, t.Previous, t.Since, t.Until, t.Truncated, shown.Events, t.Omitted, shown.Contexts, t.MoreContexts, node})
	}
	return terms
}

// gatherHistory returns the terms of all members in order, and a note for each member that did not answer.
func (c *call) gatherHistory(q HistoryQuery) (terms []HistoryTerm, silent []string) {
	// The master has admitted the trace, so it asks as a node: the restrictions of a console port could forbid the caller this POST.
	asNode := forward.WithCaller(c.Request, forward.Caller{Name: c.s.User.Name, Source: c.s.User.Source, Port: forward.Socket})
	question := func(string) model.Question { return model.Question{Path: prefix + "/trace/history", Body: q} }
	own := func(string) ([]HistoryTerm, error) { return c.ownHistory(q), nil }
	members := c.s.Status().Members
	names := make([]string, len(members))
	for i, m := range members {
		names[i] = m.MemberName
	}
	for i, a := range model.AskEach(asNode.Context(), c.s.Model, names, question, own) {
		switch {
		case a.Err == nil:
			terms = append(terms, a.Value...)
		case members[i].Vacant:
		case !members[i].Up:
			silent = append(silent, a.Member+" is down or unreachable.")
		default:
			silent = append(silent, fmt.Sprintf("%s did not provide its history: %v.", a.Member, a.Err))
		}
	}
	slices.Sort(silent)
	slices.SortFunc(terms, func(a, b HistoryTerm) int { return cmp.Compare(a.ID, b.ID) })
	return terms, silent
}

// joinMemories replaces the events of out with those in the memory of all nodes, and returns the notes about missing
// parts. found is the query for id, as the master has extended it.
func (c *call) joinMemories(b *master.Scope, out *Trace, id string, found *trace.Query) (notes []string) {
	q := HistoryQuery{IDs: []string{""}, Related: found.Related}
	if n := len(found.IDs); n > 0 {
		q.IDs = []string{id, found.IDs[n-1]} // the last one is the JMSMessageID, if the broker has assigned id
	}
	terms, silent := c.gatherHistory(q)
	if len(terms) == 0 { // the history is disabled, or belongs to the broker
		return nil
	}
	moment := func(t time.Time) string { return t.UTC().Format(time.DateTime + " MST") }
	var before HistoryTerm
	disabled := out.Since == nil
	out.Since, out.Events, out.Omitted = &terms[0].Since, []TraceEvent{}, 0
	for _, t := range terms {
		if t.Truncated || t.Previous != before.ID {
			span, cause := "before", "the master of that time has restarted, keeps no history, or does not answer"
			if before.ID != 0 {
				span = "between " + moment(before.Until) + " and"
			}
			if t.Truncated {
				cause = t.Node + " has reached usage.traceLimit"
			}
			notes = append(notes, fmt.Sprintf("The deliveries and non-persistent messages %s %s are missing: %s.", span, moment(t.Since), cause))
			out.HistoryLost = !t.Truncated // the limit would have discarded all earlier events too
		}
		if t.MoreContexts {
			notes = append(notes, fmt.Sprintf("The history after %s has more messages with this trace id than are shown.", moment(t.Since)))
		}
		if t.ID < b.FirstTracedTerm() {
			t.Events, t.Contexts, t.Omitted = nil, nil, 0
			notes = append(notes, fmt.Sprintf("The deliveries and non-persistent messages between %s and %s are missing: an erasure has followed a change of master.", moment(t.Since), moment(t.Until)))
		}
		t.keepReadable(b)
		out.add(&t)
		before = t
	}
	if disabled {
		out.HistoryLost = true
		notes = append(notes, fmt.Sprintf("The history after %s is missing: usage.traceLimit is 0 on the master.", moment(before.Until)))
	}
	if out.HistoryMissing = len(notes) > 0; out.HistoryMissing {
		notes = append(notes, silent...)
	}
	return notes
}

// keepReadable removes the events in destinations that the user may not read, and the contexts of their messages.
func (t *HistoryTerm) keepReadable(b *master.Scope) {
	all := len(t.Events)
	t.Events = slices.DeleteFunc(t.Events, func(e TraceEvent) bool {
		d, _ := message.ParseDestination(e.Destination) // no permission covers the zero destination
		return b.MayRead(d) != nil
	})
	if len(t.Events) < all {
		t.Contexts = slices.DeleteFunc(t.Contexts, func(c TraceContext) bool {
			return !slices.ContainsFunc(t.Events, func(e TraceEvent) bool { return e.MessageID == "" || e.MessageID == c.MessageID })
		})
	}
}

func (t *Trace) add(term *HistoryTerm) {
	t.Events, t.Omitted = append(t.Events, term.Events...), t.Omitted+term.Omitted
	if over := len(t.Events) - maxTraceEvents; over > 0 {
		t.Events, t.Omitted = slices.Delete(t.Events, maxTraceEvents/2, maxTraceEvents/2+over), t.Omitted+over
	}
	for _, c := range term.Contexts {
		if !slices.Contains(t.Contexts, c) {
			t.Contexts = append(t.Contexts, c)
		}
	}
}
