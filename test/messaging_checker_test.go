package test

import (
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// A deliveryChecker checks the deliveries of one messaging test (a rule). Every delivered message
// must have been sent. A message that is delivered again must have the redelivered flag and must
// not have been acknowledged. The rule itself checks that no message is missing.
type deliveryChecker struct {
	mu         sync.Mutex
	bodies     map[string]bool // bodies that were, or may have been, sent
	seen       map[string]bool // whether a message was acknowledged, by place and message id
	violations []string
}

func newDeliveryChecker() *deliveryChecker {
	return &deliveryChecker{bodies: map[string]bool{}, seen: map[string]bool{}}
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
	key := place + " " + f.Headers["message-id"]
	l.mu.Lock()
	defer l.mu.Unlock()
	acked, again := l.seen[key]
	switch {
	case !l.bodies[string(f.Body)]:
		l.addViolation("invented: %.60q in %s was never sent", f.Body, place)
	case acked:
		l.addViolation("resurrected: %.60q in %s was redelivered after its acknowledgement was confirmed", f.Body, place)
	case again && f.Headers["redelivered"] != "true":
		l.addViolation("duplicated: %.60q in %s was redelivered without the redelivered flag", f.Body, place)
	}
	l.seen[key] = acked
}

// acked records a confirmed acknowledgement.
func (l *deliveryChecker) acked(place string, f *wire.Frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[place+" "+f.Headers["message-id"]] = true
}

// forget discards the deliveries recorded for a place, because an operator sends those messages
// there again.
func (l *deliveryChecker) forget(place string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.seen, func(key string, _ bool) bool { return strings.HasPrefix(key, place+" ") })
}

func (l *deliveryChecker) addViolation(format string, args ...any) {
	if len(l.violations) < 20 {
		l.violations = append(l.violations, fmt.Sprintf(format, args...))
	}
}

// result returns the violations found so far.
func (l *deliveryChecker) result() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.violations
}
