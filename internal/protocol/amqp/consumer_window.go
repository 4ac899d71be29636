package amqp

import "math"

// A consumer that waits for its session window must not block other sessions. It therefore requests
// no more messages from the broker than the window has frames. Deliveries that still have to wait
// are suspended (broker.Delivery.Suspend), so that they count against their own subscription
// instead of the limit that all consumers of the connection share.

// windowSize returns the size of the client's incoming window, in frames. mu is held.
func (s *session) windowSize() int { return int(min(s.window, math.MaxInt32)) }

// withinWindow limits a request for n messages to the free part of the session window. If the
// window is full, the consumer repeats the request when the window opens. mu is held.
func (k *consumer) withinWindow(n int) int {
	free := k.s.windowSize() - len(k.queue)
	switch {
	case n == 0 || free > 0:
		return min(n, max(free, 0))
	case k.draining && len(k.queue) == 0:
		return 1 // a drain of an empty queue must be answered even with a closed window
	case !k.stalled:
		k.stalled = true
		k.s.stalled = append(k.s.stalled, k)
	}
	return 0
}

// windowChanged returns the stalled consumers that must request messages again after a Flow. mu is
// held.
func (s *session) windowChanged() (resumed []*consumer) {
	if s.suspendIfClosed(); s.window == 0 {
		return nil
	}
	resumed, s.stalled = s.stalled, nil
	for _, k := range resumed {
		k.stalled = false
	}
	return resumed
}

// suspendIfClosed suspends the waiting deliveries of a session whose window is closed. mu is held.
func (s *session) suspendIfClosed() {
	if s.window > 0 {
		return
	}
	if s.partial != nil {
		s.partial.delivery.Suspend()
	}
	for _, k := range s.ready {
		k.suspendFrom(0)
	}
}

// suspendFrom suspends the queued deliveries from the given index on. mu is held.
func (k *consumer) suspendFrom(first int) {
	for _, d := range k.queue[min(first, len(k.queue)):] {
		d.Suspend()
	}
}
