package master

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// The time limits for the search of the history, and for that of the store.
const (
	historySearch = 20 * time.Second
	traceSearch   = 5 * time.Second
)

// Trace returns the events and the stored copies of the messages that q selects. It extends q by their ids.
func (b *Broker) Trace(ctx context.Context, q *trace.Query) (t trace.Trace, err error) {
	const op = "trace message"
	ms := b.current()
	if ms == nil {
		return t, &broker.Error{Kind: broker.KindNotMaster, Op: op, Detail: "this node is not the master"}
	}
	if ms.cfg.History != nil && ms.trace.enabled {
		ms.trace.searchHistory(ctx, q, &t)
	}
	ctx, cancel := context.WithTimeout(ctx, traceSearch)
	defer cancel()
	search := copySearch{master: ms, query: q}
	complete, err := search.run(ctx)
	if err != nil {
		return t, &broker.Error{Kind: broker.KindInternal, Op: op, Err: err}
	}
	t.AddCopies(q, search.found, complete)
	ms.trace.term.Query(q, &t)
	return t, nil
}

func (t *tracer) searchHistory(ctx context.Context, q *trace.Query, result *trace.Trace) {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(historySearch))
	defer cancel()
	ms := t.master
	found := ms.cfg.History.Search(ctx, q.Search)
	found.Steps = slices.DeleteFunc(found.Steps, func(s history.Step) bool {
		place := trace.DestinationOf(&s)
		return ms.policy(place).NoTrace || ms.hides(place, s.Addresses())
	})
	result.AddLogged(q, &found, ms.scheduler.ids.format)
	result.LoggedSince = ms.cfg.History.Status().Since
}

// A copySearch reads the headers of the stored messages to find the copies of one message.
type copySearch struct {
	master *master
	query  *trace.Query
	found  []trace.StoredCopy
}

// run searches the store, and reports whether it searched all of it. It begins with the smallest
// queues, so that one large backlog does not use up the time limit before the other queues are
// searched.
func (s *copySearch) run(ctx context.Context) (complete bool, err error) {
	queues := append(s.master.cfg.Store.Queues(), s.master.cfg.Store.InBin()...)
	slices.SortStableFunc(queues, func(a, b store.QueueInfo) int { return int(int64(a.Depth) - int64(b.Depth)) })
	for i := range queues {
		if q := &queues[i]; q.Depth > 0 && (q.Subscription == nil || *q.Subscription != retainedSubscription) {
			if complete, err := s.queue(ctx, q); !complete {
				return false, err
			}
		}
	}
	return s.jobs(ctx)
}

func (s *copySearch) more(ctx context.Context) bool {
	return ctx.Err() == nil && len(s.found) < trace.MaxCopies
}

func (s *copySearch) queue(ctx context.Context, q *store.QueueInfo) (complete bool, err error) {
	where := trace.StoredCopy{Destination: message.Destination{Kind: message.Queue, Name: q.Name}, Durable: q.Subscription}
	if q.Subscription != nil {
		where.Destination = message.Topics(q.Subscription.Topic)
	}
	if holdsJobs(q) {
		where.Destination = message.Destination{}
	} else if topic, ok := binnedTopic(q); ok {
		where.Destination = topic
	}
	if q.Binned != nil {
		where.Bin = s.master.queueNumber(q.ID)
	}
	for w := walkQueue(s.master.cfg.Store, q.ID); s.more(ctx); {
		page, err := w.page(scanBatch, scanBytes)
		if err != nil || len(page) == 0 {
			return err == nil, err
		}
		for i := range page {
			where.Failures, where.Locked = page[i].Count, page[i].Locked
			if err := s.consider(page[i].Header, where); err != nil {
				return false, err
			}
		}
	}
	return false, nil
}

func (s *copySearch) jobs(ctx context.Context) (complete bool, err error) {
	for after := (store.JobPos{}); s.more(ctx); {
		page, err := s.master.cfg.Store.Jobs(after, jobPage, jobBytes)
		if err != nil || len(page) == 0 {
			return err == nil, err
		}
		for i := range page {
			if err := s.consider(page[i].Header, trace.StoredCopy{Job: s.master.scheduler.ids.format(page[i].ID), Due: time.UnixMilli(page[i].Due)}); err != nil {
				return false, err
			}
		}
		after = page[len(page)-1].JobPos
	}
	return false, nil
}

// consider adds a stored message to the result if the query selects it.
func (s *copySearch) consider(header []byte, c trace.StoredCopy) error {
	m, err := s.query.Decode(header)
	if m == nil {
		return err
	}
	if c.Message = m; c.Destination.IsZero() { // a scheduled message
		c.Destination = m.Destination
	}
	if s.master.hides(c.Destination, m) {
		return nil
	}
	cause, _ := m.Property(propCause)
	c.DeadLetter, _ = cause.(string)
	s.found = append(s.found, c)
	return nil
}
