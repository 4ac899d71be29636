package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A queueChange is a removal, move, copy or retry of the selected messages of one queue.
type queueChange func(ctx context.Context, name string, sel Selection) (Change, error)

// IsQueuePattern reports whether the name in a request stands for several queues. The consumer queue of
// a virtual topic can have a wildcard in its own name, and then only that queue is meant.
func (s *Scope) IsQueuePattern(name string) bool {
	ms := s.b.current()
	return ms != nil && wildcard.IsPattern(name) && !ms.registry.has(asQueue(name))
}

// inQueues applies a change to the named queue, which the user must be permitted to read. If name is a pattern, it applies
// the change to each matching queue that the user may read, except for the target and the migration queues.
func (s *Scope) inQueues(ctx context.Context, op, name string, sel Selection, target message.Destination, change queueChange) (Change, error) {
	ms := s.b.current()
	if ms == nil || !s.IsQueuePattern(name) {
		if err := s.MayRead(asQueue(name)); err != nil {
			return Change{}, err
		}
		return change(ctx, name, sel)
	}
	if sel.Places != nil || sel.UpTo != "" {
		return Change{}, broker.Errorf(broker.KindInvalidArgument, op, "a position belongs to one queue, but %s has a wildcard", asQueue(name))
	}
	pattern, target := ms.dotted(asQueue(name)), ms.dotted(target)
	queues := s.b.Find(func(f *Found) bool {
		d := f.Destination()
		return d.Kind == message.Queue && d != target && wildcard.Match(pattern.Name, d.Name)
	})
	queues = slices.DeleteFunc(queues, func(f Found) bool { return policy.IsMigrationQueue(f.q.dest) || s.MayRead(f.q.dest) != nil })
	if len(queues) == 0 {
		return Change{}, broker.Errorf(broker.KindInvalidDestination, op, "no queue matches %s", pattern)
	}
	if err := sel.Check(op); err != nil { // also if all queues are empty
		return Change{}, err
	}
	w := wildcardChange{change: change, selection: sel, review: ReviewOf(ctx)}
	for _, f := range queues {
		defer f.q.keepPlaces()()
		if err := w.add(f.q); err != nil {
			return Change{}, err
		}
	}
	ctx = WithReview(ctx, w.review)
	if err := w.preview(ctx); err != nil {
		return Change{}, err
	}
	return w.run(ctx)
}

// A wildcardChange applies a queueChange to several queues.
type wildcardChange struct {
	change    queueChange
	selection Selection
	review    *Review
	parts     []wildcardPart
}

type wildcardPart struct {
	box  *mailbox
	upTo Place // the end of the queue before the first change, because a routing rule can lead the moved messages into it
}

// add adds a queue, unless it is empty.
func (w *wildcardChange) add(box *mailbox) error {
	var upTo Place
	if box.shard.runAndWait(box.shard.master.ctx, func() {
		if !box.deleted.Load() && box.pending() > 0 {
			upTo = box.place(box.mark())
		}
	}) != nil {
		return broker.NotServing()
	}
	if upTo != "" {
		w.parts = append(w.parts, wildcardPart{box, upTo})
	}
	return nil
}

// preview runs the checks for all queues before the first change, and drops the queues without a selected message.
// It ends a dry run.
func (w *wildcardChange) preview(ctx context.Context) error {
	review, dryRun := w.review, w.review.DryRun
	var selected []wildcardPart
	review.DryRun = true
	expected, err := w.each(func(p wildcardPart, sel Selection) (Change, error) {
		review.Expected = Change{}
		if _, err := w.change(ctx, p.box.name, sel); !errors.Is(err, ErrDryRun) {
			return Change{}, err
		}
		if review.Expected != (Change{}) {
			selected = append(selected, p)
		}
		return review.Expected, nil
	})
	if review.DryRun, review.Expected, w.parts = dryRun, expected, selected; err != nil {
		return err
	}
	if !dryRun {
		review.Cause, review.Permanent = "", false
	}
	return review.proceed(int64(expected.Done), review.Permanent)
}

func (w *wildcardChange) run(ctx context.Context) (Change, error) {
	return w.each(func(p wildcardPart, sel Selection) (Change, error) { return w.change(ctx, p.box.name, sel) })
}

// each calls fn for the queues until Selection.Most is reached. It adds up the results, also those in the review.
func (w *wildcardChange) each(fn func(wildcardPart, Selection) (Change, error)) (sum Change, err error) {
	for _, p := range w.parts {
		sel, cause, permanent := w.selection, w.review.Cause, w.review.Permanent
		if sel.UpTo = p.upTo; sel.Most > 0 {
			if sel.Most -= sum.Done; sel.Most <= 0 {
				break
			}
		}
		c, err := fn(p, sel)
		sum = Change{sum.Done + c.Done, sum.Busy + c.Busy, sum.Left + c.Left}
		w.review.Cause, w.review.Permanent = cmp.Or(cause, w.review.Cause), permanent || w.review.Permanent
		if err != nil && !p.box.removed.Load() {
			return sum, fmt.Errorf("%s: %w", p.box.dest, err)
		}
	}
	return sum, nil
}
