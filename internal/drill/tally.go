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
	stateConfirmed uint8 = 1 << iota
	stateRefused
	stateDelivered
	stateAcked // an acknowledgement of it was confirmed
)

// A tally judges canary messages, which have the numbers 1, 2, 3, …, by what a
// client may expect: what is confirmed comes, once and in order, or again with
// the redelivered mark if its acknowledgement was not confirmed.
type tally struct {
	changed chan struct{} // holds a token when something changed; one waits at a time

	mu struct {
		sync.Mutex
		states           []uint8 // of message n at n-1
		confirmed        int
		refused          int
		missing          int // confirmed, and not delivered yet
		flagged          int // came again with the mark, as it may
		unflagged        int // came again without
		afterAck         int // came again though its acknowledgement was confirmed
		outOfOrder       int // came behind one that was sent later
		foreign          int // was never sent
		lastConfirmed    int // highest number that was confirmed
		highestDelivered int // highest number that came
		lastDelivery     time.Time
		gap              time.Duration // longest time between two deliveries
		refusal          error
	}
}

func newTally() *tally { return &tally{changed: make(chan struct{}, 1)} }

// next numbers a message that is about to be sent.
func (t *tally) next() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.states = append(t.mu.states, 0)
	return len(t.mu.states)
}

// withdraw takes the last number back: its message never left.
func (t *tally) withdraw() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.states = t.mu.states[:len(t.mu.states)-1]
}

// settled notes the outcome of a send. One that is neither confirmed nor refused
// stays unknown.
func (t *tally) settled(n int, err error) {
	defer t.signal()
	t.mu.Lock()
	defer t.mu.Unlock()
	state := &t.mu.states[n-1]
	var refused *client.ServerError
	switch {
	case err == nil:
		*state |= stateConfirmed
		t.mu.confirmed++
		t.mu.lastConfirmed = max(t.mu.lastConfirmed, n)
		if *state&stateDelivered == 0 {
			t.mu.missing++
		}
	case errors.As(err, &refused):
		*state |= stateRefused
		t.mu.refused++
		t.mu.refusal = err
	}
}

// delivered notes that a message came, at a time that never goes back.
func (t *tally) delivered(n int, redelivered bool, at time.Time) {
	defer t.signal()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.mu.lastDelivery.IsZero() {
		t.mu.gap = max(t.mu.gap, at.Sub(t.mu.lastDelivery))
	}
	t.mu.lastDelivery = at
	if n < 1 || n > len(t.mu.states) {
		t.mu.foreign++
		return
	}
	state := &t.mu.states[n-1]
	switch {
	case *state&stateDelivered == 0:
		if n < t.mu.highestDelivered {
			t.mu.outOfOrder++
		}
		t.mu.highestDelivered = max(t.mu.highestDelivered, n)
		if *state&stateConfirmed != 0 {
			t.mu.missing--
		}
	case *state&stateAcked != 0:
		t.mu.afterAck++
	case redelivered:
		t.mu.flagged++
	default:
		t.mu.unflagged++
	}
	*state |= stateDelivered
}

// acked notes that the acknowledgement of a message was confirmed.
func (t *tally) acked(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n >= 1 && n <= len(t.mu.states) {
		t.mu.states[n-1] |= stateAcked
	}
}

func (t *tally) signal() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// await waits until a condition of the tally holds. It is asked with mu held.
func (t *tally) await(ctx context.Context, condition func() bool) error {
	for {
		t.mu.Lock()
		ok := condition()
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
func (t *tally) awaitNewConfirmation(ctx context.Context) error {
	t.mu.Lock()
	sent := len(t.mu.states)
	t.mu.Unlock()
	return t.await(ctx, func() bool { return t.mu.lastConfirmed > sent })
}

// drained waits until every message has its outcome and every confirmed one came.
func (t *tally) awaitDrained(ctx context.Context) error {
	return t.await(ctx, func() bool {
		return t.mu.missing == 0 && t.mu.confirmed+t.mu.refused == len(t.mu.states)
	})
}

// score fills in what a drill keeps. While a confirmed message is missing, the
// time since the last delivery is a gap, too.
func (t *tally) score(s *Score, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	gap := t.mu.gap
	if t.mu.missing > 0 && !t.mu.lastDelivery.IsZero() {
		gap = max(gap, now.Sub(t.mu.lastDelivery))
	}
	s.DeliveryGap = gap.Seconds()
	s.Sent, s.Confirmed, s.Refused = len(t.mu.states), t.mu.confirmed, t.mu.refused
	s.Unknown = s.Sent - s.Confirmed - s.Refused
	s.Lost, s.OutOfOrder, s.NeverSent = t.mu.missing, t.mu.outOfOrder, t.mu.foreign
	s.Redelivered, s.Doubled, s.DoubledAcked = t.mu.flagged, t.mu.unflagged, t.mu.afterAck
	if t.mu.refusal != nil {
		s.Refusal = t.mu.refusal.Error()
	}
}
