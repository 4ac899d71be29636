package master

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/codec/payload"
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
	n.Reason = cmp.Or(uint8(by.Arrival()), n.Reason)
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

// HistoryFilter implements history.Options.Filter. It selects as a Filter does among pending messages.
func HistoryFilter(q *history.Query) (f history.Filter, err error) {
	var sel *selector.Selector
	if strings.TrimSpace(q.Selector) != "" {
		if sel, err = selector.Parse(q.Selector); err != nil {
			return f, err
		}
	}
	if q.Text != "" {
		f.Body = func(m *message.Message) bool { return payload.Contains(m, q.Text) }
	}
	byTopic, readdresses := q.Pattern.Kind == message.Topic, readsDestination(sel)
	if byName := q.ID != "" || q.CorrelationID != "" || q.Origins != nil; sel == nil && !byName && !byTopic {
		return f, nil
	}
	f.Header = func(p *store.Holder, m *message.Message) bool {
		switch {
		case q.ID != "" && !trace.HasID(m, q.ID), q.CorrelationID != "" && m.CorrelationID != q.CorrelationID:
			return false
		case q.Origins != nil && !patterns(q.Origins).coverOriginOf(m):
			return false
		case byTopic && !slices.ContainsFunc(pastTopics(p.Subscription, m), func(name string) bool { return reaches(q.Pattern.Name, name) }):
			return false
		case readdresses && p.Subscription == nil:
			delivered := *m
			delivered.Destination = asQueue(p.Name)
			return selects(sel, &delivered)
		}
		return selects(sel, m)
	}
	return f, nil
}

// pastTopics returns the topics through which a message has reached a subscription, which may no longer exist.
func pastTopics(sub *store.Subscription, m *message.Message) []string {
	if !sub.IsInternal() && !hasWildcard(sub.Topic) && !strings.Contains(sub.Topic, ",") {
		return []string{sub.Topic}
	}
	names := namedTopics(m)
	switch {
	case sub.IsInternal():
		return retainingTopics(m)
	case m.Blank&message.ReachedKnown != 0 && !reachedOnlyNamed(m):
		names = message.ReachedTopics(textProperty(m, message.ReachedProperty))
	}
	if own := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !reaches(sub.Topic, name) }); len(own) > 0 {
		return own
	}
	return names // the subscription has matched another spelling
}

const historyOp = "read the history"

// History returns a page of the messages that were consumed from queues or durable subscriptions.
func (b *Broker) History(ctx context.Context, q history.Query) (history.Page, error) {
	return (&Scope{b: b}).History(ctx, q)
}

// History needs the permission to browse. For a subscription that no longer exists, that is the permission for all destinations.
// A pattern leaves out the places that the user may not read, and those without a history.
func (s *Scope) History(ctx context.Context, q history.Query) (history.Page, error) {
	ms := s.b.current()
	if ms == nil {
		return history.Page{}, broker.NotServing()
	}
	if err := s.mayReadHistory(ms, &q); err != nil {
		return history.Page{}, err
	}
	if ms.rules().hidesSome && !q.Remains {
		q.Hides = ms.hidesPast
	}
	page, err := ms.cfg.History.Read(ctx, q)
	switch {
	case errors.Is(err, history.ErrQuery):
		return page, &broker.Error{Kind: broker.KindInvalidArgument, Op: historyOp, Err: err}
	case err != nil:
		return page, &broker.Error{Kind: broker.KindInternal, Op: historyOp, Err: err}
	}
	if !q.Pattern.IsZero() {
		return page, nil
	}
	checked := ""
	for i := range page.Messages { // an earlier subscription with the same name may have had another topic
		if sub := page.Messages[i].Place.Subscription; sub != nil && sub.Topic != checked {
			if err := s.mayReadPast(ms, &q, message.Topics(sub.Topic)); err != nil {
				return history.Page{}, err
			}
			checked = sub.Topic
		}
	}
	return page, nil
}

// mayReadHistory checks the permission for the source of a query, and converts the path separators in its name.
func (s *Scope) mayReadHistory(ms *master, q *history.Query) error {
	sub := &store.Subscription{Client: q.Client, Name: q.Subscription}
	switch {
	case ms.cfg.History == nil:
		return broker.Errorf(broker.KindInvalidArgument, historyOp, "the master keeps no history, because usage.history is 0")
	case q.Pattern.Kind.IsTemp():
		return broker.Errorf(broker.KindInvalidArgument, historyOp, "temporary destinations have no history")
	case !q.Pattern.IsZero():
		q.Pattern = ms.dotted(q.Pattern)
		q.Admits = func(p *store.Holder) bool { return s.admitsPast(ms, q, p) }
		return nil
	case q.Queue != "":
		q.Queue = ms.dotted(asQueue(q.Queue)).Name
		return s.mayReadPast(ms, q, asQueue(q.Queue))
	case sub.IsInternal():
		return broker.Errorf(broker.KindInvalidArgument, historyOp, "name a queue, or a durable subscription and its client")
	}
	if _, box, err := s.b.lookupDurable(historyOp, q.Client, q.Subscription); err == nil {
		return s.mayReadPast(ms, q, box.dest)
	}
	return s.MayRead(everything)
}

// admitsPast reports whether the pattern of a query may include a place that it matches.
func (s *Scope) admitsPast(ms *master, q *history.Query, p *store.Holder) bool {
	switch sub := p.Subscription; {
	case sub.IsInternal():
		return s.MayRead(q.Pattern) == nil
	case sub != nil:
		return s.mayReadPast(ms, q, message.Topics(sub.Topic)) == nil
	}
	return (q.Remains || !policy.IsMigrationQueue(asQueue(p.Name))) && s.mayReadPast(ms, q, asQueue(p.Name)) == nil
}

// mayReadPast checks the user's permission for the history of a destination, and the destination's policy.
func (s *Scope) mayReadPast(ms *master, q *history.Query, d message.Destination) error {
	if err := s.MayRead(d); err != nil || q.Remains || !ms.policy(d).NoHistory {
		return err
	}
	return broker.Errorf(broker.KindInvalidArgument, historyOp, "the policy disableMessageHistory excludes %s", d)
}
