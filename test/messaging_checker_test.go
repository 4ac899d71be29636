package test

import (
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/testkit/checker"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A deliveryChecker passes the deliveries of one messaging test (a rule) to a history. Each copy that
// the broker makes of a sent body is a message of its own. The rule itself checks that no message is
// missing.
type deliveryChecker struct {
	history *checker.History

	mu     sync.Mutex
	bodies map[string]bool              // bodies that were, or may have been, sent
	latest map[string]*checker.Delivery // by place and message id
	copies int
}

func newDeliveryChecker() *deliveryChecker {
	return &deliveryChecker{history: checker.Under(checker.Rules{Lossy: true}), bodies: map[string]bool{}, latest: map[string]*checker.Delivery{}}
}

// sent records bodies that may be delivered from now on.
func (l *deliveryChecker) sent(bodies ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range bodies {
		l.bodies[b] = true
	}
}

// received records a delivery. A place is a queue, or a topic and its subscriber.
func (l *deliveryChecker) received(place string, f *wire.Frame) {
	if strings.HasPrefix(place, "/topic/ActiveMQ.Advisory.") {
		return
	}
	id := place + " " + f.Headers["message-id"]
	l.mu.Lock()
	defer l.mu.Unlock()
	key := checker.Key{Producer: fmt.Sprintf("%.60q", f.Body)}
	switch earlier := l.latest[id]; {
	case !l.bodies[string(f.Body)]:
	case earlier != nil:
		key = earlier.Key
	default:
		l.copies++
		key.Seq = l.copies
		l.history.Sent(key)
	}
	l.latest[id] = l.history.Received(checker.Delivery{Key: key, Queue: place, Redelivered: f.Headers["redelivered"] == "true"})
}

// acked records a confirmed acknowledgement.
func (l *deliveryChecker) acked(place string, f *wire.Frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := l.latest[place+" "+f.Headers["message-id"]]; d != nil {
		l.history.Acked(d)
	}
}

// forget discards the deliveries recorded for a place, because an operator sends those messages
// there again.
func (l *deliveryChecker) forget(place string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.latest, func(id string, _ *checker.Delivery) bool { return strings.HasPrefix(id, place+" ") })
}

// result returns the violations found so far.
func (l *deliveryChecker) result() []string { return l.history.Check(false) }
