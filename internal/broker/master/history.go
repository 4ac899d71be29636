package master

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// note tells the history of every node when and for whom the next operations of a batch happen. by may be nil.
// note reads the clock if n has no time, and returns the time.
func (ms *master) note(b *store.Batch, by *trace.Label, n store.Note) int64 {
	if n.At == 0 {
		n.At = ms.now()
	}
	n.At, n.Actor = ms.noted.advance(n.At), by.Actor()
	b.Note(n)
	return n.At
}

// maxStandstill is how long the time of the history may stand still for a clock that was set back. It covers a wrong time
// zone. After a longer step, the earlier time was more likely the wrong one.
const maxStandstill = 24 * time.Hour

// A historyTime keeps the times in the history from running backwards, also across a change of master. A replay
// from a given time would otherwise miss later messages.
type historyTime struct{ last atomic.Int64 }

// advance returns the time to record for an event at now.
func (t *historyTime) advance(now int64) int64 {
	for {
		last := t.last.Load()
		if now <= last && last-now <= maxStandstill.Milliseconds() {
			return last
		}
		if t.last.CompareAndSwap(last, now) {
			return now
		}
	}
}

// CompileSelector implements history.Options.Selector.
func CompileSelector(text string) (func(*message.Message) bool, error) {
	sel, err := selector.Parse(text)
	return func(m *message.Message) bool { return selects(sel, m) }, err
}

const historyOp = "read the history"

// History returns a page of the messages that were consumed from a queue or a durable subscription.
func (b *Broker) History(ctx context.Context, q history.Query) (history.Page, error) {
	return (&Scope{b: b}).History(ctx, q)
}

// History needs the permission to browse. For a subscription that no longer exists, that is the permission for all destinations.
func (s *Scope) History(ctx context.Context, q history.Query) (history.Page, error) {
	ms := s.b.current()
	if ms == nil {
		return history.Page{}, broker.NotServing()
	}
	if err := s.mayReadHistory(ms, &q); err != nil {
		return history.Page{}, err
	}
	page, err := ms.cfg.History.Read(ctx, q)
	switch {
	case errors.Is(err, history.ErrQuery):
		return page, &broker.Error{Kind: broker.KindInvalidArgument, Op: historyOp, Err: err}
	case err != nil:
		return page, &broker.Error{Kind: broker.KindInternal, Op: historyOp, Err: err}
	}
	checked := ""
	for i := range page.Messages { // an earlier subscription with the same name may have had another topic
		if sub := page.Messages[i].Place.Subscription; sub != nil && sub.Topic != checked {
			if err := s.mayReadPast(ms, message.Topics(sub.Topic)); err != nil {
				return history.Page{}, err
			}
			checked = sub.Topic
		}
	}
	return page, nil
}

func (s *Scope) mayReadHistory(ms *master, q *history.Query) error {
	sub := &store.Subscription{Client: q.Client, Name: q.Subscription}
	switch {
	case ms.cfg.History == nil:
		return broker.Errorf(broker.KindInvalidArgument, historyOp, "the master keeps no history, because usage.history is 0")
	case q.Queue != "":
		q.Queue = ms.dotted(asQueue(q.Queue)).Name
		return s.mayReadPast(ms, asQueue(q.Queue))
	case sub.IsInternal():
		return broker.Errorf(broker.KindInvalidArgument, historyOp, "name a queue, or a durable subscription and its client")
	}
	if _, box, err := s.b.lookupDurable(historyOp, q.Client, q.Subscription); err == nil {
		return s.mayReadPast(ms, box.dest)
	}
	return s.MayRead(everything)
}

// mayReadPast checks the user's permission for the history of a destination, and the destination's policy.
func (s *Scope) mayReadPast(ms *master, d message.Destination) error {
	if err := s.MayRead(d); err != nil || !ms.policy(d).NoHistory {
		return err
	}
	return broker.Errorf(broker.KindInvalidArgument, historyOp, "the policy disableMessageHistory excludes %s", d)
}
