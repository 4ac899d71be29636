package master

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A storeWithGap has lost the body "lost", and reports one message without a header in each queue.
type storeWithGap struct{ Store }

func (s storeWithGap) Body(q store.QueueID, st *store.Stored) ([]byte, error) {
	body, err := s.Store.Body(q, st)
	if string(body) == "lost" {
		return nil, store.ErrLost
	}
	return body, err
}

func (storeWithGap) CountPlaceholders(store.QueueID) (int, error) { return 1, nil }

func TestRequestsReportDamagedMessages(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Store = storeWithGap{c.Store} })
	for _, body := range []string{"1", "lost", "2"} {
		m := persistent(queueNamed("q"), body)
		m.ID = "ID:" + body
		r.connect("").send(m, nil)
	}
	r.failover() // the bodies leave the memory
	const gap = "no node has a good copy: ID:lost, 1 whose ID is lost"

	page, err := r.b.Browse(t.Context(), "q", Question{})
	if err != nil || len(page.Messages) != 2 || !strings.HasSuffix(page.Gap.String(), gap) {
		t.Errorf("the page has %d messages and the gap %q, %v", len(page.Messages), page.Gap, err)
	}
	if n, err := r.b.Copy(t.Context(), "q", Selection{}, queueNamed("copies")); n != 2 || err == nil || !strings.HasSuffix(err.Error(), gap) {
		t.Errorf("copied %d, %v", n, err)
	}
	var review Review
	moved, err := r.b.Move(WithReview(t.Context(), &review), "q", Selection{}, queueNamed("moved"))
	if moved != (Change{Done: 2, Left: 2}) || err != nil || !strings.HasSuffix(review.Cause, gap) {
		t.Errorf("moved %+v, %v, because %q", moved, err, review.Cause)
	}
	if removed, err := r.b.Remove(t.Context(), "q", Selection{ID: "ID:lost"}); removed != (Change{Done: 1}) || err != nil {
		t.Errorf("removed %+v, %v", removed, err)
	}
}

func TestRetryReportsMessagesThatNeverFailed(t *testing.T) {
	r, dlq := newRig(t, nil), queueNamed("ActiveMQ.DLQ")
	letter := persistent(dlq, "failed").With(propCause, "rejected")
	letter.Original = queueNamed("q")
	for _, m := range []*message.Message{persistent(dlq, "parked"), letter, persistent(dlq, "parked")} {
		r.connect("").send(m, nil)
	}
	want, review := Change{Done: 1, Left: 2}, Review{DryRun: true}
	if _, err := r.b.SendBack(WithReview(t.Context(), &review), dlq.Name, Selection{}); !errors.Is(err, ErrDryRun) || review.Expected != want {
		t.Errorf("the dry run expects %+v, %v", review.Expected, err)
	}
	review = Review{}
	if got, err := r.b.SendBack(WithReview(t.Context(), &review), dlq.Name, Selection{}); got != want || err != nil || !strings.Contains(review.Cause, "not dead letters") {
		t.Errorf("retried %+v, %v, because %q", got, err, review.Cause)
	}
	r.wantBodies("q", "failed")
}
