package master

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file has the searches of an erasure in the history, and the end of the history by a forced request.

// eraseHistory searches the history of the destinations, and that of the dead letter queues for their letters.
func (e *eraser) eraseHistory(ctx context.Context) error {
	for _, p := range e.patterns {
		if err := e.erasePages(ctx, history.Query{Pattern: p}, e.permitted.cover(p)); err != nil {
			return err
		}
	}
	allQueues := asQueue(">")
	if e.patterns.cover(allQueues) {
		return nil
	}
	return e.erasePages(ctx, history.Query{Pattern: allQueues, Origins: e.patterns}, len(e.permitted) == len(e.patterns))
}

// erasePages adds the filter to q, and erases its answer. reports says that the user may learn of the matches in the
// places for which the permission is missing.
func (e *eraser) erasePages(ctx context.Context, q history.Query, reports bool) error {
	ms := e.master
	if ms.cfg.History == nil {
		return nil
	}
	placeOf := func(p *store.Holder) message.Destination {
		if p.Subscription != nil && p.Subscription.IsInternal() { // the retained messages of all topics
			return q.Pattern
		}
		return placeOfQueue(&store.QueueInfo{Name: p.Name, Subscription: p.Subscription})
	}
	q.ID, q.CorrelationID, q.Selector, q.Text, q.Remains = e.ID, e.CorrelationID, e.Selector, e.Text, true
	q.Admits = func(p *store.Holder) bool {
		place := placeOf(p)
		if q.Origins != nil && (!e.takesDeadLetters(place) || e.patterns.coverAll(place)) {
			return false
		}
		return !policy.IsMigrationQueue(place) && (reports || e.mayErase(place) == nil)
	}
	for done := false; !done; {
		page, err := ms.cfg.History.Read(ctx, q)
		if errors.Is(err, history.ErrBehind) {
			return &broker.Error{Kind: broker.KindInUse, Op: eraseOp, Err: err}
		} else if err != nil {
			return &broker.Error{Kind: broker.KindInternal, Op: eraseOp, Err: err}
		}
		permitted := page.Messages[:0]
		for _, m := range page.Messages {
			if e.mayErase(placeOf(&m.Place)) == nil {
				permitted = append(permitted, m)
			} else {
				e.leave(notPermitted)
			}
		}
		if g := page.Gap; g != nil && (!reports || q.Origins != nil) { // erasePage would end the period for places that are not meant
			if page.Gap = nil; len(g.Silent) > 0 && !g.From.IsZero() {
				e.leave(fmt.Sprintf(notAnswered, strings.Join(g.Silent, ", ")))
			}
		}
		if page.Messages = permitted; !e.dryRun {
			if err := ms.erasePage(ctx, eraseOp, &q, &page); err != nil {
				return err
			}
		}
		for _, m := range permitted {
			sub := m.Place.Subscription
			if sub != nil && sub.IsInternal() {
				sub = nil
			}
			e.count(locationOf(placeOf(&m.Place), sub, StateHistory), m.ID)
		}
		q.After, done = page.Next, page.Done
	}
	return nil
}

// endingHistory runs a purge, removal or deletion, and then ends the history of the messages that it selects, if the request
// asks for that. q names their places and has no filter. sel is nil if the request selects all of them.
func (s *Scope) endingHistory(ctx context.Context, op string, q history.Query, sel *Selection, request func(context.Context) error) error {
	ms, review := s.b.current(), ReviewOf(ctx)
	if ms == nil || !review.EndsHistory {
		return request(ctx)
	}
	if refusal, refused := errors.AsType[*broker.Error](ms.checkErasable(op)); refused {
		review.HistoryStays = refusal.Detail
		return request(ctx)
	}
	review.erases = true
	err := request(ctx)
	if broker.KindOf(err) == broker.KindInvalidDestination {
		return fmt.Errorf("%w; to erase its history, use quorate message remove --erase", err)
	}
	if err != nil && !errors.Is(err, ErrDryRun) {
		return err
	}
	if failed := s.endHistory(ctx, ms, op, q, sel); failed != nil {
		return fmt.Errorf("%w; the history may remain: use quorate message remove --erase", failed)
	}
	review.HistoryEnded = review.HistoryStays == ""
	return err
}

func (s *Scope) endHistory(ctx context.Context, ms *master, op string, q history.Query, sel *Selection) error {
	review := ReviewOf(ctx)
	if sel != nil && sel.onlyPending() { // the exits have ended the history of these messages
		review.HistoryStays = "a count, a position or a group selects only pending messages"
		return nil
	}
	e := &eraser{dryRun: review.DryRun, master: ms, scope: s}
	if sel != nil {
		e.Filter = sel.Filter
	}
	var b store.Batch
	if q.Pattern.IsZero() && e.Filter == (Filter{}) { // it needs no search
		ms.erasePast(&b, &q)
	} else {
		listed := s.countListed(ctx, q, e.Filter)
		err := e.erasePages(ctx, q, !hasWildcard(q.Pattern.Name) || e.mayErase(q.Pattern) == nil)
		if err != nil {
			return err
		}
		done := e.result()
		if review.Consumed = listed; len(done.Remaining) > 0 {
			review.HistoryStays = "a part of it needs further permissions, or nodes that did not answer"
		}
		b.Erase(store.Erasure{}) // see eraser.run
	}
	if review.DryRun {
		return nil
	}
	wholePattern := !q.Pattern.IsZero() && e.mayErase(q.Pattern) == nil
	e.forgetTraces(func(d message.Destination, sub *store.Subscription) bool {
		switch {
		case wholePattern:
			return patterns{q.Pattern}.coverAll(d)
		case sub != nil:
			return sub.Client == q.Client && sub.Name == q.Subscription
		}
		return d == asQueue(q.Queue)
	})
	_, err := ms.proposeAndWait(ctx, op, &b, nil)
	return err
}

// countListed counts the matches that the user could list. The number of erased messages would reveal the contents of
// hidden and expired ones.
func (s *Scope) countListed(ctx context.Context, q history.Query, f Filter) (n int) {
	q.ID, q.CorrelationID, q.Selector, q.Text = f.ID, f.CorrelationID, f.Selector, f.Text
	for {
		page, err := s.History(ctx, q)
		if n += len(page.Messages); err != nil || page.Done { // a policy may refuse it, and the erasure reports any other failure
			return n
		}
		q.After = page.Next
	}
}
