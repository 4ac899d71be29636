package model

import (
	"context"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
)

// Everything lists all destinations and durable subscriptions with their statistics.
func (m *Model) Everything() ([]console.Destination, error) {
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	stats := b.Destinations()
	out := make([]console.Destination, len(stats))
	for i, s := range stats {
		out[i] = console.Destination{
			Name: s.Destination.String(), Pending: s.Pending, Bytes: s.Bytes, Paused: s.Paused,
			Consumers: s.Consumers, Producers: s.Producers,
			Enqueued: s.Enqueued, Dispatched: s.Dispatched, Dequeued: s.Dequeued, Expired: s.Expired, Dead: s.Dead,
			Balance: BalanceOf(s.Balance),
		}
		if d := s.Durable; d != nil {
			out[i].Subscription, out[i].Client = d.Name, d.Client
		}
	}
	return out, nil
}

// Groups lists the message groups of a queue.
func (m *Model) Groups(ctx context.Context, queue string) ([]console.Group, error) {
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	groups, err := b.Groups(ctx, queue)
	if err != nil {
		return nil, err
	}
	out := make([]console.Group, len(groups))
	for i, g := range groups {
		out[i] = console.Group{Name: g.Name, Outstanding: g.Outstanding, Waiting: g.Waiting}
		if g.Owner != nil {
			out[i].Consumer = g.Owner.Conn().Info().Remote
		}
	}
	return out, nil
}

// Jobs lists up to limit scheduled messages after the cursor.
func (m *Model) Jobs(after console.JobPlace, limit int) ([]console.Job, error) {
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	jobs, err := b.Jobs(store.JobPos{Due: after.Due, ID: store.JobID(after.ID)}, limit)
	if err != nil {
		return nil, err
	}
	out := make([]console.Job, len(jobs))
	for i := range jobs {
		out[i] = JobOf(&jobs[i])
	}
	return out, nil
}

// JobOf describes the schedule of a message.
func JobOf(j *master.Job) console.Job {
	out := console.Job{
		Due: j.At.Due, ID: uint64(j.At.ID), Name: j.ID, At: time.UnixMilli(j.At.Due),
		Destination: j.Message.Destination.String(), Bytes: j.BodySize, Cron: j.Asked.Cron, Left: j.Left,
	}
	if j.Asked.Period > 0 {
		out.Period = (time.Duration(j.Asked.Period) * time.Millisecond).String()
	}
	return out
}

// Transactions lists the XA transaction branches that are prepared, or that an operator has
// completed heuristically.
func (m *Model) Transactions() ([]console.Transaction, error) {
	b, err := m.Serving()
	if err != nil {
		return nil, m.Elsewhere(err)
	}
	all, err := b.Branches()
	if err != nil {
		return nil, err
	}
	out := make([]console.Transaction, len(all))
	for i, t := range all {
		out[i] = console.Transaction{Name: t.String(), State: t.State.String(), Since: time.UnixMilli(t.Wall), Sends: t.Sends, Removes: t.Removes}
		if t.State == store.BranchPrepared {
			out[i].State = ""
		}
	}
	return out, nil
}
