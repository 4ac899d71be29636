package client

import (
	"context"
	"time"
)

// A send is an unconfirmed message.
type send struct {
	receipt    receipt
	packet     packet
	done       func(error)
	refused    error // set if the message cannot be encoded for the current broker, or a probe has identified it
	prev, next *send
}

// Send sends a message and waits until the broker confirms it, across failovers if necessary. If
// ctx is done first, the message may still be sent.
func (c *Client) Send(ctx context.Context, m *Message) error {
	result := make(chan error, 1)
	if err := c.SendAsync(ctx, m, func(err error) { result <- err }); err != nil {
		return err
	}
	return await(ctx, result)
}

// SendAsync sends a message without waiting for the confirmation. It blocks only while
// Options.Window sends are unconfirmed. Messages are sent in the order of the calls.
//
// If SendAsync returns an error, the message was not sent and done is not called. Otherwise done is
// called exactly once: with nil if the broker confirmed the message, a [*ServerError] if the broker
// refused it, [ErrNoConnection] if the URL's timeout expired, or [ErrClosed] if the client shut
// down. With STOMP, the error is [ErrUnknown] if the broker repeatedly reports an error that may
// have another cause. done runs on one of the client's goroutines and must not block.
func (c *Client) SendAsync(ctx context.Context, m *Message, done func(error)) error {
	return c.sendAsync(ctx, m, nil, done)
}

// sendAsync implements SendAsync. If noteID is not nil and the client chooses the message ID, sendAsync passes it
// to noteID before any consumer can know it.
func (c *Client) sendAsync(ctx context.Context, m *Message, noteID func(string), done func(error)) error {
	out, err := m.outgoing()
	if err != nil {
		return err
	}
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
	if s.packet, err = c.protocol.send(out, c.mu.sequence+1, nil, s.receipt); err == nil && noteID != nil {
		if id := c.protocol.messageID(s.packet); id != "" {
			noteID(id)
		}
	}
	if err == nil && c.mu.conn != nil && c.mu.probe.current == nil {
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

// append adds s to the unconfirmed sends. mu is held.
func (c *Client) append(s *send) {
	c.mu.sends[s.receipt] = s
	if s.prev = c.mu.last; s.prev == nil {
		c.mu.first = s
	} else {
		s.prev.next = s
	}
	c.mu.last = s
}

// remove removes s from the unconfirmed sends. mu is held.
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

// settleSend completes the send with receipt r. It reports whether such a send was pending.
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

// closeError returns the error with which the client shut down.
func (c *Client) closeError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.err
}
