package client

import (
	"context"
	"time"

	"github.com/quorate/quorate/stomp/frame"
)

// A Message is what is sent.
type Message struct {
	Destination string // "/queue/orders"
	Persistent  bool
	Headers     []frame.Header // anything else
	Body        []byte
	Text        bool // the body is UTF-8 text, else bytes
}

// A send is a message that is not confirmed yet.
type send struct {
	receipt    receipt
	packet     packet
	done       func(error)
	refused    error // by the protocol: the broker of the present connection cannot take it
	prev, next *send
}

// Send sends and waits for the confirmation, across any change of master. When
// ctx ends first the message may be sent all the same.
func (c *Client) Send(ctx context.Context, m *Message) error {
	result := make(chan error, 1)
	if err := c.SendAsync(ctx, m, func(err error) { result <- err }); err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// SendAsync sends without waiting but for room in the window. done is called
// once, by a goroutine of the client that must not be kept: nil when the
// broker confirmed, a *ServerError when it refused, ErrClosed when the client
// ended. Without an error a later call's message stands behind an earlier one's. With
// one the message was not sent, and done is not called.
func (c *Client) SendAsync(ctx context.Context, m *Message, done func(error)) error {
	select {
	case c.window <- struct{}{}:
	case <-c.ended:
		return c.closeError()
	case <-ctx.Done():
		return ctx.Err()
	}
	c.mu.Lock()
	if err := c.mu.err; err != nil || c.mu.timedOut {
		c.mu.Unlock()
		<-c.window
		if err == nil {
			err = ErrNoConnection
		}
		return err
	}
	defer c.mu.Unlock()
	s := &send{receipt: c.newReceipt(), done: done}
	var err error
	if s.packet, err = c.protocol.send(m, c.mu.sequence+1, nil, s.receipt); err == nil && c.mu.conn != nil && c.mu.probe.current == nil {
		err = c.mu.conn.write(s.packet)
	}
	if err != nil {
		<-c.window
		return err
	}
	c.mu.sequence++
	c.append(s)
	c.mu.stats.Sent++
	if c.mu.waitingSince.IsZero() {
		c.mu.waitingSince = time.Now()
	}
	return nil
}

// append adds to the unconfirmed ones. mu is held.
func (c *Client) append(s *send) {
	c.mu.sends[s.receipt] = s
	if s.prev = c.mu.last; s.prev == nil {
		c.mu.first = s
	} else {
		s.prev.next = s
	}
	c.mu.last = s
}

// remove takes from the unconfirmed ones. mu is held.
func (c *Client) remove(s *send) {
	delete(c.mu.sends, s.receipt)
	if s.prev == nil {
		c.mu.first = s.next
	} else {
		s.prev.next = s.next
	}
	if s.next == nil {
		c.mu.last = s.prev
	} else {
		s.next.prev = s.prev
	}
}

// settleSend gives a send its outcome, and reports whether there was one.
func (c *Client) settleSend(r receipt, err error) bool {
	c.mu.Lock()
	s := c.mu.sends[r]
	if s == nil {
		c.mu.Unlock()
		return false
	}
	c.remove(s)
	c.advanceProbe(s)
	if err == nil {
		c.recordConfirm()
	} else if len(c.mu.sends) == 0 {
		c.mu.waitingSince = time.Time{}
	}
	c.mu.Unlock()
	s.done(err)
	<-c.window
	return true
}

// reason is why the client ended.
func (c *Client) closeError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.err
}
