package drill

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
)

// What became of a canary message.
const (
	fateConfirmed uint8 = 1 << iota
	fateRefused
	fateCame
	fateAcked // an acknowledgement of it was confirmed
)

// A tally judges canary messages, which have the numbers 1, 2, 3, …, by what a
// client may expect: what is confirmed comes, once and in order, or again with
// the redelivered mark if its acknowledgement was not confirmed.
type tally struct {
	changed chan struct{} // holds a token when something changed; one waits at a time

	mu struct {
		sync.Mutex
		fates     []uint8 // of message n at n-1
		confirmed int
		refused   int
		missing   int // confirmed, and not delivered yet
		marked    int // came again with the mark, as it may
		unmarked  int // came again without
		afterAck  int // came again though its acknowledgement was confirmed
		disorder  int // came behind one that was sent later
		strange   int // was never sent
		last      int // highest number that was confirmed
		top       int // highest number that came
		came      time.Time
		gap       time.Duration // longest time between two deliveries
		refusal   error
	}
}

func newTally() *tally { return &tally{changed: make(chan struct{}, 1)} }

// next numbers a message that is about to be sent.
func (t *tally) next() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.fates = append(t.mu.fates, 0)
	return len(t.mu.fates)
}

// withdraw takes the last number back: its message never left.
func (t *tally) withdraw() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.fates = t.mu.fates[:len(t.mu.fates)-1]
}

// settled notes the outcome of a send. One that is neither confirmed nor refused
// stays unknown.
func (t *tally) settled(n int, err error) {
	defer t.signal()
	t.mu.Lock()
	defer t.mu.Unlock()
	fate := &t.mu.fates[n-1]
	var refused *client.ServerError
	switch {
	case err == nil:
		*fate |= fateConfirmed
		t.mu.confirmed++
		t.mu.last = max(t.mu.last, n)
		if *fate&fateCame == 0 {
			t.mu.missing++
		}
	case errors.As(err, &refused):
		*fate |= fateRefused
		t.mu.refused++
		t.mu.refusal = err
	}
}

// delivered notes that a message came, at a time that never goes back.
func (t *tally) delivered(n int, marked bool, at time.Time) {
	defer t.signal()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.mu.came.IsZero() {
		t.mu.gap = max(t.mu.gap, at.Sub(t.mu.came))
	}
	t.mu.came = at
	if n < 1 || n > len(t.mu.fates) {
		t.mu.strange++
		return
	}
	fate := &t.mu.fates[n-1]
	switch {
	case *fate&fateCame == 0:
		if n < t.mu.top {
			t.mu.disorder++
		}
		t.mu.top = max(t.mu.top, n)
		if *fate&fateConfirmed != 0 {
			t.mu.missing--
		}
	case *fate&fateAcked != 0:
		t.mu.afterAck++
	case marked:
		t.mu.marked++
	default:
		t.mu.unmarked++
	}
	*fate |= fateCame
}

// acked notes that the acknowledgement of a message was confirmed.
func (t *tally) acked(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n >= 1 && n <= len(t.mu.fates) {
		t.mu.fates[n-1] |= fateAcked
	}
}

func (t *tally) signal() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// await waits until a condition of the tally holds. It is asked with mu held.
func (t *tally) await(ctx context.Context, holds func() bool) error {
	for {
		t.mu.Lock()
		ok := holds()
		t.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-t.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// served waits until a message is confirmed that was not sent yet when it was
// called.
func (t *tally) served(ctx context.Context) error {
	t.mu.Lock()
	sent := len(t.mu.fates)
	t.mu.Unlock()
	return t.await(ctx, func() bool { return t.mu.last > sent })
}

// drained waits until every message has its outcome and every confirmed one came.
func (t *tally) drained(ctx context.Context) error {
	return t.await(ctx, func() bool {
		return t.mu.missing == 0 && t.mu.confirmed+t.mu.refused == len(t.mu.fates)
	})
}

// score fills in what a drill keeps. While a confirmed message is missing, the
// time since the last delivery is a gap, too.
func (t *tally) score(s *Score, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	gap := t.mu.gap
	if t.mu.missing > 0 && !t.mu.came.IsZero() {
		gap = max(gap, now.Sub(t.mu.came))
	}
	s.DeliveryGap = gap.Seconds()
	s.Sent, s.Confirmed, s.Refused = len(t.mu.fates), t.mu.confirmed, t.mu.refused
	s.Unknown = s.Sent - s.Confirmed - s.Refused
	s.Lost, s.OutOfOrder, s.NeverSent = t.mu.missing, t.mu.disorder, t.mu.strange
	s.Redelivered, s.Doubled, s.DoubledAcked = t.mu.marked, t.mu.unmarked, t.mu.afterAck
	if t.mu.refusal != nil {
		s.Refusal = t.mu.refusal.Error()
	}
}
