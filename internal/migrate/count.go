package migrate

import (
	"context"
	"errors"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// maxCounted is the number of messages at which counting stops.
const maxCounted = 10_000

// countQueue counts the messages of a queue by browsing it. At ActiveMQ the count may be only a
// lower bound, because a browser receives at most maxBrowsePageSize messages, which is 400 unless
// the queue's policy sets it.
func (conn *connection) countQueue(ctx context.Context, q *Queue) error {
	const page = 400
	q.Messages = 0
	browsed, err := conn.browse(ctx, &wire.Destination{Kind: wire.TypeQueue, Name: q.Name}, "", func(d *wire.MessageDispatch) {
		if !isList(q.Name) || d.Destination == nil || d.Destination.Name == q.Name { // a browser of a list also sees its members
			q.Messages++
		}
	})
	q.More = browsed == maxCounted || !conn.isQuorate() && q.Messages >= page
	return err
}

// checkMemory returns a refusal if ActiveMQ's memory is full. It then reads nothing from its store, so its queues look
// empty to consumers and browsers. Flow control shows that state: it refuses a send, or answers a later command first.
func (o *Options) checkMemory(ctx context.Context, conn *connection) error {
	if conn.isQuorate() {
		return nil
	}
	temp, err := conn.createTemp(ctx, wire.TypeTempQueue)
	if err != nil {
		return err
	}
	answer := make(chan error, 1)
	if err := conn.Send(conn.assignID(&wire.Message{Kind: wire.TypeMessage, Destination: temp}), func(err error) { answer <- err }); err != nil {
		return err
	}
	if err := conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: temp, OperationType: wire.RemoveDestination}); err != nil {
		return err
	}
	if len(answer) > 0 {
		if refused, ok := errors.AsType[*peer.Refused](<-answer); !ok {
			return conn.Err()
		} else if strings.Contains(refused.Class, "SecurityException") {
			o.warn("ActiveMQ hides stored messages while its memory is full, and this user cannot check that without permission to write to temporary queues")
			return nil
		}
	}
	return &peer.Refused{Message: "ActiveMQ accepts no message, can discard due scheduled messages, and hides stored messages while its memory is full: raise its memoryUsage or empty the destinations that fill it, and run this again"}
}

// countSelected counts the messages of a queue that match a selector, up to maxCounted.
func (conn *connection) countSelected(ctx context.Context, queue *wire.Destination, selector string) (int, error) {
	return conn.browse(ctx, queue, selector, func(*wire.MessageDispatch) {})
}

// browse is countSelected with a call of f for each message.
func (conn *connection) browse(ctx context.Context, queue *wire.Destination, selector string, f func(*wire.MessageDispatch)) (n int, err error) {
	const window = 200
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: queue, Selector: selector, PrefetchSize: window, Browser: true})
	if err != nil {
		return 0, err
	}
	var seen []*wire.MessageDispatch
	for {
		d, err := r.next(ctx)
		if err != nil {
			return 0, err
		}
		if d.Message == nil || n == maxCounted {
			return n, r.close(ctx)
		}
		n++
		f(d)
		if seen = append(seen, d); len(seen) == window/2 {
			if err := conn.Ask(ctx, r.newAck(seen, nil)); err != nil {
				return 0, err
			}
			seen = nil
		}
	}
}

// countSubscription counts the pending messages of a durable subscription that is not in use. A
// subscription cannot be browsed, so countSubscription receives the messages without acknowledging
// them. If the broker refuses the connection or the consumer, s.Counted stays false and no error is
// returned.
func (o *Options) countSubscription(ctx context.Context, s *Subscription) (err error) {
	defer func() {
		if _, refused := errors.AsType[*peer.Refused](err); refused || errors.Is(err, errInUse) {
			err = nil
		}
	}()
	conn, err := o.From.connect(ctx, peer.Options{Login: wire.ConnectionInfo{ClientID: s.Client}})
	if err != nil {
		return err
	}
	defer conn.disconnect()
	if err := o.checkUnchanged(ctx, s); err != nil {
		return err
	}
	r, err := s.open(ctx, conn)
	if err != nil {
		return err
	}
	const timeLimit = 3 * time.Second // the subscription's application cannot connect during the count
	for bytes, began := 0, time.Now(); !s.More; {
		d, err := r.pullOne(ctx)
		if err != nil {
			return err
		}
		if d == nil {
			break
		}
		s.Messages++
		bytes += approxSize(d.Message)
		s.More = s.Messages == maxCounted || bytes > prefetchBytes || time.Since(began) > timeLimit
	}
	s.Counted = true
	return r.close(ctx)
}
