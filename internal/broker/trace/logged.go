package trace

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// AddLogged adds what the history of stored messages has found for q. It also extends q by the ids of those messages,
// under which the events in memory are recorded. jobID formats the id of a job.
func (t *Trace) AddLogged(q *Query, found *history.Found, jobID func(store.JobID) string) {
	t.Gaps, t.LoggedOmitted = found.Gaps, found.Omitted
	if slices.ContainsFunc(found.Steps, func(s history.Step) bool { return !s.Correlated }) {
		q.CorrelationIDs = nil // a reply often has the id of its request as its correlation id
	}
	for i := range found.Steps {
		s := &found.Steps[i]
		if s.Correlated && q.CorrelationIDs == nil {
			continue
		}
		e := loggedEvent(s, jobID)
		e.MessageID = q.include(s.MessageID, s.Correlated, s.Context)
		if t.Logged = append(t.Logged, e); s.Context.Parent != "" {
			t.addContext(Context{s.MessageID, s.Context.TraceID(), s.Context.Parent, s.Context.State})
		}
	}
	t.MoreContexts = t.MoreContexts || found.More
}

// DestinationOf returns the queue of a step, or the topic of its subscription, or the destination of its job.
func DestinationOf(s *history.Step) message.Destination {
	switch {
	case s.Job != 0:
		return s.Destination
	case s.Place.Subscription != nil:
		return message.Topics(s.Place.Subscription.Topic)
	}
	return message.Destination{Kind: message.Queue, Name: s.Place.Name}
}

func loggedEvent(s *history.Step, jobID func(store.JobID) string) Event {
	e := Event{At: s.At, Kind: Left, Destination: DestinationOf(s), Durable: s.Place.Subscription, Client: s.Client, Reason: ledger.Reason(s.Reason), Cause: s.Cause}
	switch s.Kind {
	case store.Enqueued:
		e.Kind, e.Arrival = Enqueued, arrivalOf(s.ArrivalReason)
	case store.Scheduled:
		e.Kind, e.Arrival, e.Cause = Scheduled, arrivalOf(s.ArrivalReason), jobID(s.Job)
	case store.Cancelled:
		e.Cause = "the job " + jobID(s.Job) + " was cancelled"
	}
	return e
}

// A Moment is what Merge must know about an event.
type Moment struct {
	At    time.Time
	Kind  Kind
	Place string // equal for the events of one destination
}

// Merge joins the events from memory with the logged ones, and keeps the order of each list. The times have only
// milliseconds, within which a delivery follows the arrival in its destination, and precedes the exit.
func Merge[E any](remembered, logged []E, momentOf func(*E) Moment) (all []E) {
	for i := range remembered {
		m, earlier := momentOf(&remembered[i]), 0
		for k := range logged {
			l := momentOf(&logged[k])
			if l.At.After(m.At) {
				break
			}
			isItsArrival := l.Kind == Enqueued && l.Place == m.Place && m.Kind != Published
			if l.At.Before(m.At) || isItsArrival {
				earlier = k + 1
			}
		}
		all, logged = append(append(all, logged[:earlier]...), remembered[i]), logged[earlier:]
	}
	return append(all, logged...)
}
