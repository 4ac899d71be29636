package resident

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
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
	history   *checker.History
	violation error // the first one that the history has found
}

// An audit's history has one queue and one connection.
const ownQueue = "its queue"

var ownConn = checker.Conn{Name: "its producer", Addr: "the same node"}

func key(seq int) checker.Key { return checker.Key{Producer: "message", Seq: seq} }

func newAudit() *audit {
	a := &audit{pending: map[string]request{}}
	a.history = checker.Under(checker.Rules{Steady: true, Fail: func(text string) { a.violation = cmp.Or(a.violation, errors.New(text)) }})
	a.history.Subscribed(key(0).Producer, ownQueue, ownConn)
	return a
}

// send records the next message.
func (a *audit) send() {
	a.sent++
	a.history.Sent(key(a.sent))
}

// receipt records a receipt and returns its request.
func (a *audit) receipt(id string) (request, error) {
	q, ok := a.pending[id]
	if !ok {
		return q, fmt.Errorf("duplicate: receipt %q answers no open request", id)
	}
	delete(a.pending, id)
	if q.seq > 0 {
		a.history.Confirmed(key(q.seq))
	}
	return q, a.violation
}

// delivery records a message. It withholds the redelivered flag from the history.
func (a *audit) delivery(seq int) error {
	a.history.Taking(a.history.Received(checker.Delivery{Key: key(seq), Queue: ownQueue, Conn: ownConn}))
	a.delivered = max(a.delivered, seq)
	return a.violation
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
