package resident

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A request is a frame that awaits its receipt.
type request struct {
	seq  int // number of the message that the receipt confirms; 0 for other requests
	sent time.Time
	term uint64 // term of the latest master when the request was sent
}

// An audit checks the traffic of one connection, which consumes its own persistent messages. While
// the connection is open, each request is answered once, and each confirmed message is delivered
// once and in order. The redelivered flag is no excuse for a second delivery.
type audit struct {
	pending   map[string]request // by receipt id
	sent      int                // number of the last message
	delivered int                // highest number that was delivered
	skipped   map[int]bool       // unconfirmed messages that a later one has overtaken
	confirmed map[int]bool       // confirmed messages that are not delivered yet
}

func newAudit() *audit {
	return &audit{pending: map[string]request{}, skipped: map[int]bool{}, confirmed: map[int]bool{}}
}

// receipt records a receipt and returns its request.
func (a *audit) receipt(id string) (request, error) {
	q, ok := a.pending[id]
	delete(a.pending, id)
	switch {
	case !ok:
		return q, fmt.Errorf("duplicate: receipt %q answers no open request", id)
	case a.skipped[q.seq]:
		return q, fmt.Errorf("gap: message %d is confirmed, but %d was delivered without it", q.seq, a.delivered)
	case q.seq > a.delivered:
		a.confirmed[q.seq] = true
	}
	return q, nil
}

// delivery records a message. A gap is reported only once the missing message is confirmed, because
// the broker may still refuse that message.
func (a *audit) delivery(seq int) error {
	switch {
	case seq < 1 || seq > a.sent:
		return fmt.Errorf("invented: message %d was never sent", seq)
	case a.skipped[seq]:
		return fmt.Errorf("order: message %d was delivered after %d", seq, a.delivered)
	case seq <= a.delivered:
		return fmt.Errorf("duplicate: message %d was delivered again after %d", seq, a.delivered)
	}
	for n := a.delivered + 1; n < seq; n++ {
		if a.confirmed[n] {
			return fmt.Errorf("gap: message %d was delivered before the confirmed message %d", seq, n)
		}
		a.skipped[n] = true
	}
	delete(a.confirmed, seq)
	a.delivered = seq
	return nil
}

// waitingFor describes what the connection has awaited since the given time, when message seq was
// its last one. It returns "" if the connection has made progress beyond that point.
func (a *audit) waitingFor(since time.Time, seq int) string {
	for _, id := range slices.Sorted(maps.Keys(a.pending)) {
		if q := a.pending[id]; q.sent.Before(since) {
			return fmt.Sprintf("the receipt %q for a request of %s", id, q.sent.Format(timeFormat))
		}
	}
	if a.delivered < seq {
		return fmt.Sprintf("the delivery of message %d", a.delivered+1)
	}
	return ""
}
