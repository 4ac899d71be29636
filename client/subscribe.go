package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/quorate/quorate/stomp/frame"
)

// ErrUnsubscribed ends Receive after Unsubscribe.
var ErrUnsubscribed = errors.New("the subscription has ended")

// A Spec says what to subscribe to.
type Spec struct {
	Destination string
	// Cumulative makes Ack confirm everything before, too.
	Cumulative bool
	Prefetch   int            // 0 is the broker's default
	Selector   string         //
	Durable    string         // name of a durable subscription; needs Options.ClientID
	Browse     bool           // look without taking
	Headers    []frame.Header // anything else
}

// A Subscription receives messages, on each new connection again.
type Subscription struct {
	c      *Client
	number int
	spec   Spec
	// packet begins it on each connection, and asks for the receipt.
	packet  packet
	receipt receipt

	mu struct {
		sync.Mutex
		inbox []*Delivery // bounded by the prefetch
		last  any         // the handle of the delivery that Receive returned last
		err   error
	}
	wake chan struct{} // holds a token when something changed
}

// A Delivery is a message received. Its strings and body belong to the caller.
type Delivery struct {
	Headers []frame.Header
	Body    []byte
	// End marks the end of what a browser sees; nothing is to be acknowledged.
	End     bool
	conn    *connection
	sub     *Subscription
	handle  any  // by which the protocol acknowledges it
	browsed bool // by a browser: there is nothing to acknowledge
}

// Header returns the value of a header, "" if it is not there.
func (d *Delivery) Header(name string) string {
	for _, h := range d.Headers {
		if h.Name == name {
			return h.Value
		}
	}
	return ""
}

// Redelivered reports whether the message may have been delivered before.
func (d *Delivery) Redelivered() bool { return d.Header("redelivered") == "true" }

// Subscribe subscribes and returns once the broker has said so.
func (c *Client) Subscribe(ctx context.Context, spec Spec) (*Subscription, error) {
	s := &Subscription{c: c, spec: spec, wake: make(chan struct{}, 1)}
	c.mu.Lock()
	c.mu.subNo++
	s.number, s.receipt = c.mu.subNo, c.newReceipt()
	c.mu.Unlock()
	var err error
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

// firstSubscribe subscribes on one link. The subscription is known before the
// frame leaves, because messages may come before the receipt.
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
			c.dropSubscription(s) // before the next connection would subscribe as well
		}
		result <- err
	})
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	if c.dropSubscription(s) == l { // its messages would wait here for nobody
		_ = l.callAsync(func(r receipt) packet { return c.protocol.unsubscribe(s, false, r) }, func(error) {})
	}
	return ctx.Err()
}

// subscribedAgain ends a subscription that a later connection refused.
func (c *Client) handleResubscribe(s *Subscription, err error) {
	var refused *ServerError
	if errors.As(err, &refused) {
		c.dropSubscription(s)
		s.end(fmt.Errorf("subscribe again: %w", err))
	}
}

// dropSubscription forgets a subscription and returns the link that has it, nil if there
// is none.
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
		return // it has just ended; the broker gives the message to others
	}
	d.sub = to
	to.mu.Lock()
	to.mu.inbox = append(to.mu.inbox, d)
	to.mu.Unlock()
	to.signal()
}

func (s *Subscription) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// end makes Receive return err once the inbox is empty.
func (s *Subscription) end(err error) {
	s.mu.Lock()
	if s.mu.err == nil {
		s.mu.err = err
	}
	s.mu.Unlock()
	s.signal()
}

// Receive waits for the next message. Those of a connection that is gone are
// skipped, because they come again. For one goroutine at a time.
func (s *Subscription) Receive(ctx context.Context) (*Delivery, error) {
	for {
		s.mu.Lock()
		for len(s.mu.inbox) > 0 {
			d := s.mu.inbox[0]
			s.mu.inbox[0] = nil
			s.mu.inbox = s.mu.inbox[1:]
			if d.conn.isBroken() {
				continue
			}
			s.mu.last = d.handle
			s.mu.Unlock()
			if s.spec.Browse && !d.End {
				d.ackBrowsed()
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
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// see acknowledges what a browser has seen: without that it gets no more than its
// prefetch. Nothing is taken from the queue.
func (d *Delivery) ackBrowsed() {
	_ = d.AckAsync(nil) // a connection that is gone takes the browser along
	d.browsed = true
}

func (l *connection) isBroken() bool {
	select {
	case <-l.broken:
		return true
	default:
		return false
	}
}

// Unsubscribe ends the subscription; what was not acknowledged goes to others.
func (s *Subscription) Unsubscribe(ctx context.Context) error {
	err := s.unsubscribe(ctx, false)
	if errors.Is(err, ErrUnknown) || errors.Is(err, ErrLost) {
		return nil // it went with the connection
	}
	return err
}

// Delete ends the subscription and deletes its queue, whose name has to begin with
// frame.DrillQueues. One that is not empty, or has other consumers, is refused with
// a *ServerError, which costs the connection. After ErrUnknown the queue may be there or not.
func (s *Subscription) Delete(ctx context.Context) error { return s.unsubscribe(ctx, true) }

func (s *Subscription) unsubscribe(ctx context.Context, deletes bool) error {
	l := s.c.dropSubscription(s)
	s.end(ErrUnsubscribed)
	if l == nil {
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
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// callAsync is call without the waiting. Without done no receipt is asked for.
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

// Ack acknowledges and waits until the broker has confirmed. ErrLost and
// ErrUnknown mean that the message may come again, marked as redelivered.
func (d *Delivery) Ack(ctx context.Context) error { return d.settle(ctx, false) }

// Nack refuses the message: the broker tries it again or buries it.
func (d *Delivery) Nack(ctx context.Context) error { return d.settle(ctx, true) }

func (d *Delivery) settle(ctx context.Context, refused bool) error {
	if d.browsed || d.End {
		return nil
	}
	return d.conn.call(ctx, d.settlePacket(refused))
}

// AckAsync acknowledges without waiting. done may be nil.
func (d *Delivery) AckAsync(done func(error)) error {
	if d.browsed || d.End {
		if done != nil {
			done(nil)
		}
		return nil
	}
	return d.conn.callAsync(d.settlePacket(false), done)
}

func (d *Delivery) settlePacket(refused bool) func(receipt) packet {
	return func(r receipt) packet { return d.conn.c.protocol.settle(d, refused, nil, r) }
}

// String names the message, for logs.
func (d *Delivery) String() string {
	return fmt.Sprintf("%s from %s", d.Header("message-id"), d.Header("destination"))
}
