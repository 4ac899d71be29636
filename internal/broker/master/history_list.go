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
	if ms := s.b.current(); ms != nil && ms.sourceOf(&q) == nil {
		source := ReplayRequest{Queue: q.Queue, Client: q.Client, Subscription: q.Subscription}
		return page, unknownSource(historyOp, source.Source())
	}
	return page, err
}

// sourceOf returns the queue or durable subscription of a query, or nil if it does not exist.
func (ms *master) sourceOf(q *history.Query) *mailbox {
	if q.Queue != "" {
		return ms.registry.recipient("", ms.dotted(asQueue(q.Queue)).Name)
	}
	_, box, _ := ms.broker.lookupDurable(historyOp, q.Client, q.Subscription) // nil after an error
	return box
}

func unknownSource(op, source string) error {
	return broker.Errorf(broker.KindNotFound, op, "%s does not exist, and the history has no matching message of it", source)
}
