package model

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
)

// BeginReplay begins or resumes a replay of consumed messages. The audit log has this request and EndReplay, but not each step.
func (s *Session) BeginReplay(ctx context.Context, q master.ReplayRequest, unfinished master.IfUnfinished) (r master.Replay, err error) {
	if !q.To.IsZero() {
		q.To = s.Typed(q.To)
	}
	b, err := s.servingAs(Operator, "replay")
	if err == nil {
		r, err = b.BeginReplay(s.withUser(ctx), q, unfinished)
	}
	on := describeReplay(&q)
	if r.ID != "" {
		from, until := r.Period()
		on += fmt.Sprintf(", consumed from %s to %s", from.Format(time.RFC3339), until.Format(time.RFC3339)) + describeProgress(&r)
	}
	s.audit("replay", on, err)
	return r, err
}

// ContinueReplay sends the next messages of a replay.
func (s *Session) ContinueReplay(ctx context.Context, id string) (master.Replay, error) {
	b, err := s.servingAs(Operator, "replay")
	if err != nil {
		return master.Replay{}, err
	}
	return b.ContinueReplay(s.asSender(ctx), id)
}

// EndReplay forgets a finished replay, or abandons an unfinished one.
func (s *Session) EndReplay(ctx context.Context, id string) error {
	var r master.Replay
	b, err := s.servingAs(Operator, "replay")
	if err == nil {
		r, err = b.EndReplay(ctx, id)
	}
	if r.ID != "" {
		id = describeReplay(&r.ReplayRequest) + describeProgress(&r)
	}
	s.audit("end replay", id, err)
	return err
}

func describeReplay(q *master.ReplayRequest) string {
	text := q.Source() + describeSelection(&master.Selection{Filter: q.Filter()}) + " to " + q.Target()
	if q.NewIDs {
		text += " with new ids"
	}
	return text
}

func describeProgress(r *master.Replay) string {
	return fmt.Sprintf(": replay %s has sent %d of %d messages", r.ID, r.Sent, r.Total)
}
