package stomp

import (
	"maps"
	"slices"
	"strings"

	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
)

// unsubscribe ends a subscription, identified by its ID or, in STOMP 1.0, by its destination. With
// activemq.subscriptionName it deletes a durable subscription. With quorate-delete it also deletes
// the queue of a failover drill.
func (s *session) unsubscribe(f *frame.Frame) error {
	if name := s.durableToDelete(f); name != "" {
		return s.removeDurable(f, name)
	}
	subs, err := s.findSubscriptions(f)
	if err != nil {
		return err
	}
	last := len(subs) - 1
	deletes := f.Value(frame.HeaderDelete) == "true"
	if d := subs[last].destination; deletes && (d.Kind != message.Queue || !strings.HasPrefix(d.Name, frame.DrillQueues)) {
		return protocolErrorf(badHeader, "Only a queue whose name begins with %s can be deleted with %s, and %v is not such a queue.", frame.DrillQueues, frame.HeaderDelete, d)
	}
	r := s.receiptFor(f, false)
	for _, sub := range subs[:last] {
		s.endSubscription(sub, nil)
	}
	if !deletes {
		s.endSubscription(subs[last], s.doneFunc(r))
	} else if s.endSubscriptionAndWait(subs[last], r) {
		s.bc.DeleteUnused(subs[last].destination.Name, s.doneFunc(r))
	}
	return nil
}

// durableToDelete returns the durable subscription that an UNSUBSCRIBE frame deletes, or "". durableAlias counts only
// if that subscription exists, because SUBSCRIBE may have ignored the header.
func (s *session) durableToDelete(f *frame.Frame) string {
	if s.clientID == "" {
		return ""
	}
	name, alias := f.Value("activemq.subscriptionName"), f.Value(durableAlias)
	if name == "" && alias != "" {
		for _, own := range s.bc.OwnDurables() {
			if own.Name == alias {
				return alias
			}
		}
	}
	return name
}

// findSubscriptions returns the subscriptions that an UNSUBSCRIBE frame names by ID or, in STOMP
// 1.0, by destination. It returns an error if there are none.
func (s *session) findSubscriptions(f *frame.Frame) (subs []*subscription, err error) {
	id, ok := f.Get("id")
	if ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		if subs = slices.Clone(s.mu.subs[strings.TrimSpace(id)]); subs == nil {
			return nil, protocolErrorf(unknownSubscription, "There is no subscription %.200q.", id)
		}
		return subs, nil
	}
	if s.version >= frame.V11 {
		return nil, protocolErrorf(missingHeader, "An UNSUBSCRIBE frame of STOMP %v needs the header \"id\".", s.version)
	}
	name, err := requiredHeader(f, "destination")
	if err != nil {
		return nil, err
	}
	d, _, err := s.destination(name)
	if err != nil {
		return nil, err
	}
	subs = slices.DeleteFunc(s.subscriptions(), func(sub *subscription) bool { return sub.destination != d })
	if len(subs) == 0 {
		return nil, protocolErrorf(unknownSubscription, "There is no subscription to %.200q.", name)
	}
	return subs, nil
}

// endSubscriptionAndWait ends a subscription and waits for the broker. It reports false if the
// connection ended first or the broker returned an error. The error is sent as reply r.
func (s *session) endSubscriptionAndWait(sub *subscription, r *reply) bool {
	closed := make(chan error, 1)
	s.endSubscription(sub, func(err error) { closed <- err })
	select {
	case err := <-closed:
		if err != nil {
			s.refuse(r, err)
		}
		return err == nil
	case <-s.Over:
		return false
	}
}

// endSubscription ends a subscription. Its queued messages are not written, and its unacknowledged
// messages go to other consumers. In auto mode the client may have read messages that the writer
// has not acknowledged yet, so the writer acknowledges them first.
func (s *session) endSubscription(sub *subscription, done func(error)) {
	s.unregister(sub)
	if sub.mode == ackAuto && s.closeAfterWrites(sub, done) {
		return
	}
	sub.close(done)
}

// closeAfterWrites makes the writer close a subscription after the current write. It reports false
// if the writer is idle.
func (s *session) closeAfterWrites(sub *subscription, done func(error)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	writes := s.Writes()
	if writes {
		s.mu.closing++
		s.Add(item{closes: sub, closed: done})
	}
	return writes
}

// awaitCloses waits until the writer has closed the ended subscriptions. Until then they hold their unwritten messages
// and their durable names.
func (s *session) awaitCloses() {
	s.Turns.Blocking(&s.requests, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for s.mu.closing > 0 && s.Writes() && !s.Broken {
			s.Room.Wait()
		}
	})
}

func (sub *subscription) close(done func(error)) {
	sub.calls.Lock()
	defer sub.calls.Unlock()
	sub.source.Close(done)
}

// removeDurable deletes a durable subscription. If this connection is consuming from it, the
// consumer is ended first.
func (s *session) removeDurable(f *frame.Frame, name string) error {
	r := s.receiptFor(f, false)
	for _, sub := range s.subscriptions() {
		if sub.durable == name && !s.endSubscriptionAndWait(sub, r) {
			return nil
		}
	}
	s.awaitCloses()
	s.bc.RemoveDurable(s.clientID, name, s.doneFunc(r))
	return nil
}

func (s *session) subscriptions() []*subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.allSubscriptions()
}

// allSubscriptions returns the subscriptions in no particular order. mu is held.
func (s *session) allSubscriptions() []*subscription {
	return slices.Collect(maps.Values(s.mu.numbers))
}
