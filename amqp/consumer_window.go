package amqp

import "math"

// A consumer that waits for the window of its session must not stop the other sessions. It therefore asks
// the broker for no more messages than the window has frames. Deliveries that have to wait all the same
// are suspended, which takes them out of the budget of the connection.

// frames returns the size of the client's incoming window. mu is held.
func (s *session) frames() int { return int(min(s.window, math.MaxInt32)) }

// withinWindow limits the number of messages that the consumer asks for. If that leaves none, the consumer
// asks again when the window opens. mu is held.
func (k *consumer) withinWindow(n int) int {
	free := k.s.frames() - len(k.queue)
	switch {
	case n == 0 || free > 0:
		return min(n, max(free, 0))
	case k.draining && len(k.queue) == 0:
		return 1 // the answer to a drain of an empty queue needs no window
	case !k.stalled:
		k.stalled = true
		k.s.stalled = append(k.s.stalled, k)
	}
	return 0
}

// windowChanged returns the consumers that have to ask the broker again after a Flow. mu is held.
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
	if s.rest != nil {
		s.rest.delivery.Suspend()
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
