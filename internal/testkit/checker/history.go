// Package checker records the sends and deliveries of test clients and checks them against the
// broker's guarantees. The checker uses no internal state of the broker: it compares confirmed
// messages with delivered messages.
//
// Most clients expect one copy of each message, and record its events by its [Key]. Clients that send
// to several queues or subscriptions at once, or that acknowledge and send in one transaction, use a
// [Request] and name each [Target]. The same rules judge both.
//
// Checks run as events are recorded. A message has a full record only while further events are
// expected. One minute after a message is finished, its record is compacted into a range of
// sequence numbers. Hours of traffic therefore fit into memory, and a message that reappears hours
// later is still recognized.
package checker

import (
	"fmt"
	"sync"
	"time"
)

// A Key identifies a message. Each producer numbers its messages from 1.
type Key struct {
	Producer string
	Seq      int
}

func (k Key) String() string { return fmt.Sprintf("%s:%d", k.Producer, k.Seq) }

// Rules specify the guarantees that apply to the messages of a history.
type Rules struct {
	Kind    string // name of the traffic kind; the prefix of every violation
	Lossy   bool   // confirmed messages may be lost, as non-persistent messages may
	Steady  bool   // even if Lossy, no message is missing between two deliveries on one connection
	Delayed bool   // the due time is the earliest delivery time; otherwise it is the earliest expiry time
	Pulse   *Pulse // receives every confirmation; if nil, the history creates its own

	LateAcks bool // an unanswered acknowledgement may still take effect after a redelivery
	Discards bool // the broker drops a rejected message instead of dead-lettering it
	Attempts int  // number of deliveries that must precede the dead letter of a rejected message

	// Simulated means that the clients share the broker's clock, and that their goroutines yield only when
	// they block. The history then takes no lock, because a lock could let another goroutine run.
	Simulated bool
	// Fail is called for each violation as soon as it is evident. It may be nil, and must not use the history.
	Fail func(violation string)

	// Jumped returns the sum of all clock adjustments so far. It is nil if clocks are never
	// adjusted.
	Jumped func() time.Duration
}

// A History records and checks the messages of one kind of traffic. It is safe for concurrent use.
type History struct {
	rules Rules

	mu              sync.Locker
	target          Target // of the messages that were recorded with Sent
	producers       map[string]*producer
	sent            int
	confirmed       int
	received        int
	dead            int
	outstanding     int           // messages that must still be delivered and acknowledged
	uncertain       int           // messages since the last Verdict that may or may not be in the broker
	events          int           // events since the last compaction
	uncompacted     int           // producers and messages that kept their records in the last compaction
	violations      violationList // violations that apply with any number of consumers
	orderViolations violationList // violations that apply only with a single consumer
	changed         chan struct{}
}

// Under returns an empty history that is checked with the given rules.
func Under(r Rules) *History {
	if r.Pulse == nil {
		r.Pulse = new(Pulse)
	}
	h := &History{rules: r, mu: new(sync.Mutex), target: Target{Ordered: true}, producers: map[string]*producer{}, changed: make(chan struct{})}
	if r.Simulated {
		h.mu = noLock{}
	}
	return h
}

type noLock struct{}

func (noLock) Lock()   {}
func (noLock) Unlock() {}

// signal wakes the waiters after an event and periodically compacts the records. The caller must
// hold h.mu.
func (h *History) signal() {
	close(h.changed)
	h.changed = make(chan struct{})
	// A compaction visits every record, so the next one waits for as many events.
	if h.events++; h.events > max(1000, h.uncompacted) {
		h.compact(time.Now().Add(-retention))
		h.events, h.uncompacted = 0, len(h.producers)
		for _, p := range h.producers {
			h.uncompacted += len(p.open)
		}
	}
}

// Changed returns a channel that is closed at the next event.
func (h *History) Changed() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.changed
}

// Counts returns the numbers of sent messages, confirmed messages and deliveries so far.
func (h *History) Counts() (sent, confirmed, received int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sent, h.confirmed, h.received
}

// Dead returns the number of deliveries from the dead letter queue.
func (h *History) Dead() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.dead
}

// Drained reports whether every required message was received and an acknowledgement was sent for
// it. The acknowledgement need not be confirmed.
func (h *History) Drained() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.outstanding == 0
}

// Depth returns the lower and upper bounds of the number of pending messages. The bounds hold only
// while no consumer is active.
func (h *History) Depth() (least, most int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.outstanding, h.outstanding + h.uncertain
}

// Missing returns the messages that must still be delivered and acknowledged.
func (h *History) Missing() []Key {
	h.mu.Lock()
	defer h.mu.Unlock()
	var missing []Key
	h.each(func(a *attempt) {
		if h.isOutstanding(a) {
			missing = append(missing, a.key)
		}
	})
	return missing
}

// Timeline describes the events of a message.
func (h *History) Timeline(k Key) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return fmt.Sprintf("%v (%v)", k, h.find(k))
}

// Gap returns the longest interval without a confirmation within [from, to].
func (h *History) Gap(from, to time.Time) time.Duration { return h.rules.Pulse.Gap(from, to) }
