package master

import (
	"context"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/history"
)

// Consumed is History for an operator's list. It hides the broker's own properties, as Browse does, and refuses a
// name that is unknown to the broker and its history.
func (s *Scope) Consumed(ctx context.Context, q history.Query) (history.Page, error) {
	page, err := s.History(ctx, q)
	for i := range page.Messages {
		page.Messages[i].Message = withoutRecordedTopics(page.Messages[i].Message)
	}
	whole, empty := q.After == (history.Cursor{}) && page.Done, len(page.Messages) == 0 && page.Gap == nil
	if !whole || !empty {
		return page, err
	}
	if ms := s.b.current(); ms != nil {
		return page, s.checkSourceExists(ms, historyOp, &q)
	}
	return page, err
}

// checkSourceExists explains the empty result of a query whose source is unknown, and so probably misspelled.
func (s *Scope) checkSourceExists(ms *master, op string, q *history.Query) error {
	if q.Pattern.IsZero() {
		if ms.sourceOf(q) != nil {
			return nil
		}
		source := ReplayRequest{Queue: q.Queue, Client: q.Client, Subscription: q.Subscription}
		return broker.Errorf(broker.KindNotFound, op, "%s does not exist, and the history has no matching message of it", source.Source())
	}
	pattern, exists := ms.dotted(q.Pattern), false
	s.Walk(func(f *Found) bool {
		d := f.Destination()
		exists = d.Kind == pattern.Kind && reaches(pattern.Name, d.Name)
		return !exists
	})
	if exists {
		return nil
	}
	return broker.Errorf(broker.KindNotFound, op, "no destination matches %s, and the history has no matching message of one", pattern)
}

// sourceOf returns the queue or durable subscription of a query, or nil if it does not exist.
func (ms *master) sourceOf(q *history.Query) *mailbox {
	if q.Queue != "" {
		return ms.registry.recipient("", ms.dotted(asQueue(q.Queue)).Name)
	}
	_, box, _ := ms.broker.lookupDurable(historyOp, q.Client, q.Subscription) // nil after an error
	return box
}
