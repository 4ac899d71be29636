package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// ErrUnsubscribed is returned by Receive, Ack and Nack after Unsubscribe.
var ErrUnsubscribed = errors.New("the subscription has ended")

// A Spec describes a subscription.
type Spec struct {
	Destination string // for example "queue://orders" or "/topic/prices.>"
	// Cumulative makes Ack also acknowledge all earlier deliveries of the subscription. A further Ack or
	// Nack of those deliveries has no effect, and may return a [*ServerError].
	//
	// If the deliveries of an aborted or lost transaction are still unsettled at the next Receive, they return
	// to their queue or durable subscription with all other unsettled deliveries, and are received again.
	Cumulative bool
	Prefetch   int      // maximum number of unacknowledged deliveries; 0 selects the default
	Selector   string   // JMS message selector; empty matches all messages
	Durable    string   // name of a durable subscription; requires Options.ClientID
	Browse     bool     // read a queue's messages without removing them
	Headers    []Header // other options, such as activemq.exclusive
}

// A Subscription receives messages from a destination. The client restores it after each reconnect.
// A browser that has returned a message would start again, so it ends with [ErrLost] instead.
type Subscription struct {
	c      *Client
	number int
	spec   Spec
	// packet starts the subscription on each connection. The broker confirms it with receipt.
	packet  packet
	receipt receipt

	unsettled unsettled // used if spec.Cumulative is set

	mu struct {
		sync.Mutex
		inbox []*Delivery // bounded by the prefetch
		last  any         // the handle of the message that Receive returned last
		err   error

		returning *connection // see isReturning
	}
	wake  chan struct{} // holds a token when something changed
	ended chan struct{} // closed when mu.err is set
	// direct, if not nil, gets the deliveries instead of the inbox. It runs on the reader and must not block.
	direct func(*Delivery)
}

// Subscribe creates a subscription and waits until the broker has confirmed it. If the connection
// is lost meanwhile, Subscribe retries on the next connection.
func (c *Client) Subscribe(ctx context.Context, spec Spec) (*Subscription, error) {
	return c.subscribe(ctx, spec, nil)
}

func (c *Client) subscribe(ctx context.Context, spec Spec, direct func(*Delivery)) (_ *Subscription, err error) {
	if spec.Destination, err = destinationPath(spec.Destination); err != nil {
		return nil, err
	}
	s := &Subscription{c: c, spec: spec, wake: make(chan struct{}, 1), ended: make(chan struct{}), direct: direct}
	c.mu.Lock()
	c.mu.subNo++
	s.number, s.receipt = c.mu.subNo, c.newReceipt()
	c.mu.Unlock()
	if s.packet, err = c.protocol.subscribe(s); err != nil {
		return nil, err
	}
	for {
		l, err := c.current(ctx)
		if err != nil {
			return nil, err
		}
		if err = c.firstSubscribe(ctx, s, l); err == nil {
			return s, nil
		} else if !errors.Is(err, ErrUnknown) {
			return nil, err
		}
		select {
		case <-l.lost:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// firstSubscribe starts a new subscription on l. It registers the subscription before it sends the
// request, because messages may arrive before the receipt.
func (c *Client) firstSubscribe(ctx context.Context, s *Subscription, l *connection) error {
	result := make(chan error, 1)
	c.mu.Lock()
	if c.mu.conn != l {
		c.mu.Unlock()
		return ErrUnknown
	}
	c.mu.subs = append(c.mu.subs, s)
	c.mu.Unlock()
	l.request(s.receipt, s.packet, func(err error) {
		if err != nil {
			c.dropSubscription(s) // so that the next connection does not restore it
		}
		result <- err
	})
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	if c.dropSubscription(s) == l { // unsubscribe, because no caller will receive the prefetched messages
		_ = l.callAsync(func(r receipt) packet { return c.protocol.unsubscribe(s, false, r) }, func(error) {})
	}
	return ctx.Err()
}

// handleResubscribe ends a subscription if the broker refused to restore it after a reconnect.
func (c *Client) handleResubscribe(s *Subscription, err error) {
	if _, ok := errors.AsType[*ServerError](err); ok {
		c.dropSubscription(s)
		s.end(fmt.Errorf("restore the subscription: %w", err))
	}
}

// endIfBrowsing ends a browser that has returned a message, and reports whether it did. Its connection is broken.
func (s *Subscription) endIfBrowsing() bool {
	s.mu.Lock()
	begun := s.spec.Browse && s.mu.last != nil
	s.mu.Unlock()
	if begun {
		s.end(fmt.Errorf("browse %s: %w", s.spec.Destination, ErrLost))
	}
	return begun
}

// dropSubscription unregisters a subscription. It returns the connection on which the subscription
// is active, or nil.
func (c *Client) dropSubscription(s *Subscription) *connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.mu.subs)
	c.mu.subs = slices.DeleteFunc(c.mu.subs, func(o *Subscription) bool { return o == s })
	if len(c.mu.subs) == before {
		return nil
	}
	return c.mu.conn
}

// deliver passes a message to its subscription.
func (c *Client) deliver(number int, d *Delivery) {
	c.mu.Lock()
	var to *Subscription
	for _, s := range c.mu.subs {
		if s.number == number {
			to = s
		}
	}
	if to != nil && !d.End {
		c.mu.stats.Received++
	}
	c.mu.Unlock()
	if to == nil {
		return // the subscription has just ended, so the broker redelivers the message elsewhere
	}
	if d.sub = to; to.direct != nil {
		to.direct(d)
		return
	}
	to.mu.Lock()
	if len(to.mu.inbox) > 0 && to.mu.inbox[0].conn != d.conn { // Receive would skip them
		to.mu.inbox = nil
	}
	if to.mu.returning != d.conn {
		to.mu.inbox = append(to.mu.inbox, d)
	}
	to.mu.Unlock()
	to.signal()
}

func (s *Subscription) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// endError returns the error with which the subscription has ended, or nil.
func (s *Subscription) endError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.err
}

// end makes Receive return err. It must precede the request that returns the prefetched messages to the broker.
func (s *Subscription) end(err error) {
	s.mu.Lock()
	if s.mu.err == nil {
		s.mu.err = err
		close(s.ended)
	}
	s.mu.Unlock()
}

// Receive waits for the next message. It skips prefetched messages from a lost connection, because
// the broker redelivers them. Only one goroutine may call Receive at a time.
func (s *Subscription) Receive(ctx context.Context) (*Delivery, error) {
	for {
		if s.spec.Cumulative {
			s.returnFailedBatch()
		}
		s.mu.Lock()
		for s.mu.err == nil && len(s.mu.inbox) > 0 {
			d := s.mu.inbox[0]
			s.mu.inbox[0] = nil
			s.mu.inbox = s.mu.inbox[1:]
			if d.conn.isBroken() {
				continue
			}
			if !d.End {
				s.mu.last = d.handle
			}
			s.mu.Unlock()
			if s.spec.Cumulative && !d.End {
				s.unsettled.add(d)
			}
			if s.spec.Browse && !d.End {
				d.ackAtOnce()
			}
			return d, nil
		}
		err := s.mu.err
		s.mu.Unlock()
		if err != nil {
			return nil, err
		}
		select {
		case <-s.wake:
		case <-s.ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// ackAtOnce acknowledges a reply or a browsed message for the application. A browsed message stays in
// its queue, but the browser can then read more messages than its prefetch.
func (d *Delivery) ackAtOnce() {
	_ = d.AckAsync(nil) // if the connection is lost, a browser has ended too, and a second reply is discarded
	d.acked = true
}

func (l *connection) isBroken() bool {
	select {
	case <-l.broken:
		return true
	default:
		return false
	}
}

// Unsubscribe ends the subscription. The broker redelivers its unacknowledged messages to other
// consumers.
func (s *Subscription) Unsubscribe(ctx context.Context) error {
	if deletes, _ := lookUp(s.spec.Headers, frame.HeaderDelete); deletes == "true" {
		return s.deleteDrillQueue(ctx)
	}
	if err := s.unsubscribe(ctx, false); !isReconnect(err) { // otherwise the subscription ended with the connection
		return err
	}
	return nil
}

// deleteDrillQueue ends the subscription and deletes its queue; see frame.HeaderDelete. After [ErrUnknown] the queue may
// or may not exist, and after any other error it still does. The subscription ends in every case.
func (s *Subscription) deleteDrillQueue(ctx context.Context) error {
	name, _, _ := strings.Cut(strings.TrimPrefix(s.spec.Destination, "/queue/"), "?")
	allowed := strings.HasPrefix(name, frame.DrillQueues) && !strings.ContainsAny(name, ",*>") // OpenWire's request deletes any destination
	if err := s.unsubscribe(ctx, allowed); allowed || err != nil {
		return err
	}
	return &ServerError{Message: fmt.Sprintf("cannot delete %s: it is not a single queue whose name begins with %s", s.spec.Destination, frame.DrillQueues)}
}

func (s *Subscription) unsubscribe(ctx context.Context, deletes bool) error {
	l := s.c.dropSubscription(s)
	s.end(ErrUnsubscribed)
	if l == nil || s.isReturning(l) {
		return ErrLost
	}
	return l.call(ctx, func(r receipt) packet { return s.c.protocol.unsubscribe(s, deletes, r) })
}

// call sends a packet and waits for its receipt.
func (l *connection) call(ctx context.Context, p func(receipt) packet) error {
	result := make(chan error, 1)
	if err := l.callAsync(p, func(err error) { result <- err }); err != nil {
		return err
	}
	return await(ctx, result)
}

func await(ctx context.Context, result <-chan error) error {
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// callAsync is like call but does not wait. If done is nil, it requests no receipt.
func (l *connection) callAsync(p func(receipt) packet, done func(error)) error {
	if l.isBroken() {
		return ErrLost
	}
	if done == nil {
		return l.write(p(0))
	}
	r := l.c.nextReceipt()
	l.request(r, p(r), done)
	return nil
}

// Ack acknowledges the message and waits for the broker's confirmation. After [ErrLost] or
// [ErrUnknown] the message may be redelivered, with the redelivered flag set.
func (d *Delivery) Ack(ctx context.Context) error { return d.settle(ctx, false) }

// Nack rejects the message and waits for the broker's confirmation. The broker redelivers the
// message or moves it to the dead letter queue.
func (d *Delivery) Nack(ctx context.Context) error { return d.settle(ctx, true) }

func (d *Delivery) settle(ctx context.Context, refused bool) error {
	if d.acked || d.End {
		return nil
	}
	return d.conn.call(ctx, d.settlePacket(refused))
}

// AckAsync acknowledges the message without waiting. If done is not nil, it is called with the
// outcome.
func (d *Delivery) AckAsync(done func(error)) error {
	if d.acked || d.End {
		if done != nil {
			done(nil)
		}
		return nil
	}
	return d.conn.callAsync(d.settlePacket(false), done)
}

// A settlement is a packet that must precede the end of its subscription. An OpenWire broker would confirm a later
// one, although the message is back in its queue.
type settlement struct {
	sub    *Subscription
	number uint64 // of the delivery
	packet packet
}

func (d *Delivery) settlePacket(refused bool) func(receipt) packet {
	return func(r receipt) packet {
		p, _ := d.settlement(refused, nil, r)
		return p
	}
}
