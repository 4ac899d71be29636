package wire

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"
)

// A Refusal is an ERROR frame from the broker.
type Refusal struct{ Message, Detail string }

// Error returns the message and the detail, separated by a space.
func (r *Refusal) Error() string { return r.Message + " " + r.Detail }

// A Client reads a connection in the background and sorts the frames: messages by subscription and
// receipts by id. A test can therefore wait for them in any order. It is safe for concurrent use.
type Client struct {
	conn  *Conn
	write sync.Mutex

	mu       sync.Mutex
	messages map[string][]*Frame
	receipts map[string]bool
	numbers  int
	err      error // why the connection ended; a *Refusal if the broker sent an ERROR frame
	changed  chan struct{}
}

const (
	clientIdleTimeout = time.Minute      // how long a Client waits for a heart-beat
	loginTimeout      = 30 * time.Second // how long a Client waits for its login to complete
)

// DialClient connects and logs in. The headers are added to the CONNECT frame.
func DialClient(addr string, headers ...string) (*Client, error) {
	return dialClient(addr, loginTimeout, clientIdleTimeout, headers)
}

// DialImpatient is like DialClient, but gives up on a broker that is silent for the given time.
func DialImpatient(addr string, silence time.Duration, headers ...string) (*Client, error) {
	return dialClient(addr, silence, silence, headers)
}

func dialClient(addr string, login, idle time.Duration, headers []string) (*Client, error) {
	conn, err := Dial(addr, login, headers...)
	if err != nil {
		return nil, err
	}
	if conn.idle > 0 {
		conn.idle = idle
	}
	c := &Client{conn: conn, messages: map[string][]*Frame{}, receipts: map[string]bool{}, changed: make(chan struct{})}
	go c.read()
	return c, nil
}

// read sorts incoming frames until the connection ends.
func (c *Client) read() {
	for {
		f, err := c.conn.Read()
		c.mu.Lock()
		switch {
		case err != nil:
			if c.err == nil {
				c.err = err
			}
		case f.Command == "MESSAGE":
			id := f.Headers["subscription"]
			c.messages[id] = append(c.messages[id], f)
		case f.Command == "RECEIPT":
			c.receipts[f.Headers["receipt-id"]] = true
		default:
			c.err = &Refusal{f.Headers["message"], string(f.Body)}
		}
		close(c.changed)
		c.changed = make(chan struct{})
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// Post sends a frame without waiting for a receipt.
func (c *Client) Post(command string, body []byte, headers ...string) error {
	c.write.Lock()
	defer c.write.Unlock()
	return c.conn.Write(command, body, headers...)
}

// Do sends a frame and waits for its receipt.
func (c *Client) Do(ctx context.Context, command string, body []byte, headers ...string) error {
	c.mu.Lock()
	c.numbers++
	receipt := "r" + strconv.Itoa(c.numbers)
	c.mu.Unlock()
	err := c.Post(command, body, append([]string{"receipt", receipt}, headers...)...)
	if err == nil || errors.As(c.Err(), new(*Refusal)) {
		err = c.wait(ctx, func() bool { return c.receipts[receipt] })
	}
	if err != nil {
		return fmt.Errorf("%s %v: %w", command, headers, err)
	}
	return nil
}

// Next waits for the next message of a subscription and returns it.
func (c *Client) Next(ctx context.Context, subscription string) (*Frame, error) {
	err := c.wait(ctx, func() bool { return len(c.messages[subscription]) > 0 })
	if err != nil {
		return nil, fmt.Errorf("wait for a message on subscription %s: %w", subscription, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.messages[subscription][0]
	c.messages[subscription] = c.messages[subscription][1:]
	return f, nil
}

// Waiting returns the number of messages of a subscription that have arrived and that Next has not
// returned yet.
func (c *Client) Waiting(subscription string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.messages[subscription])
}

// Err returns the reason why the connection ended, or nil if it is open.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Ended waits until the connection ends and returns the reason. It returns nil if ctx ends first.
func (c *Client) Ended(ctx context.Context) error {
	err := c.wait(ctx, func() bool { return false })
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// Until waits until holds returns true. It calls holds again after every incoming frame.
func (c *Client) Until(ctx context.Context, holds func() bool) error {
	for {
		c.mu.Lock()
		err, changed := c.err, c.changed
		c.mu.Unlock()
		if holds() {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wait is like Until but calls happened with c.mu held.
func (c *Client) wait(ctx context.Context, happened func() bool) error {
	return c.Until(ctx, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return happened()
	})
}

// Leave disconnects cleanly. When it returns, the broker has taken back the client's unacknowledged
// messages and has stopped delivering to it.
func (c *Client) Leave(ctx context.Context) {
	_ = c.Do(ctx, "DISCONNECT", nil) // fails if the connection has already ended
	c.Close()
}

// Close closes the socket without a DISCONNECT, like a client that crashed. The broker detects this
// asynchronously.
func (c *Client) Close() { c.conn.Close() }
