package master

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// maxNamedQueues is the number of queues that Replay.Creates names.
const maxNamedQueues = 10

// A replayPlan counts the messages of a new replay.
type replayPlan struct {
	*Replay
	pages   int   // that have messages
	bytes   int64 // of the copies
	created []string
}

// planReplay checks the target, counts the messages, and sets the cursor to the range that has them.
func (s *Scope) planReplay(ctx context.Context, ms *master, r *Replay) (err error) {
	if err := ms.proposeThen(ctx, replayOp, new(store.Batch), func(store.Result, error) {}); err != nil { // logs the delayed acknowledgements
		return err
	}
	plan, q := replayPlan{Replay: r}, r.query()
	ctx, turn := ms.admin.takeTurns(ctx, replayOp)
	defer turn.end(&err)
	for done := false; !done; {
		if err := turn.next(true); err != nil {
			return err
		}
		page, err := s.History(ctx, q)
		if err != nil {
			return err
		}
		if page.Gap != nil {
			r.noteGap(page.Gap)
		}
		if len(page.Messages) > 0 {
			if err := s.planPage(ms, &plan, page.Messages); err != nil {
				return err
			}
		}
		q.After, done = page.Next, page.Done
	}
	if plan.pages == 0 && len(r.Gaps) == 0 {
		if err := s.checkSourceExists(ms, replayOp, &q); err != nil {
			return err
		}
	}
	r.Done, r.Creates, r.Volatile = r.Total == 0, strings.Join(plan.created, ", "), s.volatileSource(ms, r)
	if takesSteps := plan.pages > 1 || plan.bytes > history.MaxPageBytes; takesSteps && plan.bytes > ms.cfg.History.Spare(r.input()) {
		return broker.Errorf(broker.KindResourceLimit, replayOp, "the disk is so full that %d bytes of copies would displace their own originals from the history: "+
			"choose a shorter period, or free some space", plan.bytes)
	}
	return ms.checkReplayTarget(r)
}

func (s *Scope) planPage(ms *master, p *replayPlan, page []history.Consumed) error {
	copies, err := ms.replayCopies(p.Replay, page)
	if err != nil {
		return err
	}
	if p.pages++; p.pages == 1 {
		p.After, p.Oldest = page[0].Cursor, page[0].Oldest
		p.After.N--
	}
	p.After.Through = page[len(page)-1].Cursor.Entry
	for i := range copies {
		p.Oldest = min(p.Oldest, page[i].Oldest)
		switch c := &copies[i]; {
		case c.repeat:
			p.Repeats++
		case c.msg == nil:
			p.Expected.add(c.refusal)
		default:
			p.Total, p.bytes = p.Total+1, p.bytes+int64(c.msg.Size()+page[i].BodySize)
			if c.recreates(p.Replay) {
				if err := s.mayRecreate(ms, c.msg.Destination); err != nil {
					return err
				}
				p.noteCreated(c.msg.Destination)
			}
		}
	}
	return nil
}

func (p *replayPlan) noteCreated(queue message.Destination) {
	if name := queue.String(); len(p.created) < maxNamedQueues && !slices.Contains(p.created, name) {
		p.created = append(p.created, name)
	}
}

// A timeSpan has the times of the first and the last of some events, in milliseconds since 1970. It has one writer.
type timeSpan struct{ first, last atomic.Int64 }

func (t *timeSpan) include(now int64) {
	if t.last.Load() != now {
		t.first.CompareAndSwap(0, now)
		t.last.Store(now)
	}
}

// volatileSource names a source from which this master has seen non-persistent messages consumed around the period,
// or returns "". It cannot tell whether they match a filter, so it ignores a replay that has one.
func (s *Scope) volatileSource(ms *master, r *Replay) (name string) {
	from, until := r.Period()
	passed := func(box *mailbox) bool {
		first := box.volatileConsumed.first.Load()
		return first != 0 && first < until.UnixMilli() && box.volatileConsumed.last.Load() >= from.UnixMilli()
	}
	switch box := ms.sourceOf(new(r.query())); {
	case r.Filter() != Filter{}:
	case r.Wildcard:
		s.Walk(func(f *Found) bool {
			if d := f.Destination(); d.Kind == message.Queue && reaches(r.Queue, d.Name) && passed(f.q) {
				name = d.String()
			}
			return name == ""
		})
	case box != nil && passed(box):
		name = r.Source()
	}
	return name
}
