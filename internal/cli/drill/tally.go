package drill

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/client"
)

// Bits of the state of a canary message.
const (
	stateConfirmed uint8 = 1 << iota
	stateRefused
	stateDelivered
	stateAcked // the broker confirmed an acknowledgement of the message
)

// A tally checks the canary's messages, which are numbered from 1, against the delivery guarantees.
// Every confirmed message must be delivered, once and in order. A message may be delivered again
// only if it has the redelivered flag and its acknowledgement was not confirmed.
type tally struct {
	changed chan struct{} // signals a change to the single waiting goroutine

	mu struct {
		sync.Mutex
		states           []uint8 // the state of message n is at index n-1
		confirmed        int
		refused          int
		missing          int // confirmed but not yet delivered
		flagged          int // delivered again with the redelivered flag, which is allowed
		unflagged        int // delivered again without the flag
		afterAck         int // delivered again after a confirmed acknowledgement
		outOfOrder       int // delivered after a message with a higher number
		foreign          int // delivered but never sent
		lastConfirmed    int // highest confirmed number
		highestDelivered int // highest delivered number
		lastDelivery     time.Time
		gap              time.Duration // longest time between two deliveries
		refusal          error
	}
}

func newTally() *tally { return &tally{changed: make(chan struct{}, 1)} }

// next returns the number for a message that is about to be sent.
func (t *tally) next() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.states = append(t.mu.states, 0)
	return len(t.mu.states)
}

// withdraw cancels the last call of next, because the message was not sent.
func (t *tally) withdraw() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.states = t.mu.states[:len(t.mu.states)-1]
}

// settled records the outcome of sending message n. If the message was neither confirmed nor
// refused, its outcome stays unknown.
func (t *tally) settled(n int, err error) {
	defer t.signal()
	t.mu.Lock()
	defer t.mu.Unlock()
	state := &t.mu.states[n-1]
	switch _, refused := errors.AsType[*client.ServerError](err); {
	case err == nil:
		*state |= stateConfirmed
		t.mu.confirmed++
		t.mu.lastConfirmed = max(t.mu.lastConfirmed, n)
		if *state&stateDelivered == 0 {
			t.mu.missing++
		}
	case refused:
		*state |= stateRefused
		t.mu.refused++
		t.mu.refusal = err
	}
}

// delivered records a delivery of message n. The times of successive calls must not decrease.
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

// acked records that the broker confirmed the acknowledgement of message n.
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

// await waits until condition returns true. It calls condition with mu held.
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

// awaitNewConfirmation waits until the broker confirms a message that was sent after the call
// began.
func (t *tally) awaitNewConfirmation(ctx context.Context) error {
	t.mu.Lock()
	sent := len(t.mu.states)
	t.mu.Unlock()
	return t.await(ctx, func() bool { return t.mu.lastConfirmed > sent })
}

// awaitDrained waits until every message is confirmed or refused, and every confirmed message is
// delivered.
func (t *tally) awaitDrained(ctx context.Context) error {
	return t.await(ctx, func() bool {
		return t.mu.missing == 0 && t.mu.confirmed+t.mu.refused == len(t.mu.states)
	})
}

// score fills in the message counts and the delivery gap of s. While a confirmed message is
// undelivered, the time since the last delivery also counts as a gap.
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
