package disturb

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// leaveAfter is about the time after which ActiveMQ's Java client leaves a silent master.
const leaveAfter = 4 * time.Second

// A connection is a STOMP client that opens itself again after an error. One goroutine uses it.
type connection struct {
	nodes   []string
	headers []string

	unacknowledged map[string]bool // the ids of handled messages whose acknowledgement has failed
	client         *wire.Client
}

// newConnection takes the STOMP addresses of all nodes, and further headers of the login.
func newConnection(nodes []string, headers ...string) *connection {
	return &connection{nodes: nodes, headers: headers, unacknowledged: map[string]bool{}}
}

// open returns a client that was alive a moment ago. It fails only if ctx ends.
func (c *connection) open(ctx context.Context) (*wire.Client, error) {
	if c.client != nil && c.client.Err() == nil {
		return c.client, nil
	}
	c.close()
	for {
		node := c.nodes[0]
		c.nodes = append(c.nodes[1:len(c.nodes):len(c.nodes)], node)
		if client, err := c.dial(node); err == nil {
			c.client = client
			return client, nil
		}
		if err := timing.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func (c *connection) dial(node string) (*wire.Client, error) {
	if len(c.nodes) == 1 { // it is useless to leave a silent node
		return wire.DialClient(node, append([]string{"heart-beat", wire.NoHeartBeats}, c.headers...)...)
	}
	return wire.DialImpatient(node, leaveAfter, c.headers...)
}

func (c *connection) close() {
	if c.client != nil {
		c.client.Close()
		c.client = nil
	}
}

// send sends a persistent text message once, and waits for the confirmation.
func (c *connection) send(ctx context.Context, destination string, body []byte) error {
	client, err := c.open(ctx)
	if err != nil {
		return err
	}
	return client.Do(ctx, "SEND", body, "destination", destination, "persistent", "true", "content-length", wire.NoLength)
}

// consume passes each message to handle, and then acknowledges it. It returns when the connection or ctx ends, or when no
// message has arrived for the time idle.
func (c *connection) consume(ctx context.Context, idle time.Duration, handle func(*wire.Frame), headers ...string) error {
	client, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	err = client.Do(ctx, "SUBSCRIBE", nil, append([]string{"id", "1", "ack", "client-individual"}, headers...)...)
	for err == nil {
		next, cancel := context.WithTimeout(ctx, idle)
		var message *wire.Frame
		message, err = client.Next(next, "1")
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			client.Leave(ctx)
			return nil
		}
		if err == nil {
			err = c.handleOnce(ctx, message, handle)
		}
	}
	return err
}

// handleOnce skips a message that returns because this connection's acknowledgement was lost.
func (c *connection) handleOnce(ctx context.Context, message *wire.Frame, handle func(*wire.Frame)) error {
	id := message.Headers["message-id"]
	if !c.unacknowledged[id] {
		handle(message)
	}
	if err := c.client.Do(ctx, "ACK", nil, "id", message.Headers["ack"]); err != nil {
		c.unacknowledged[id] = true
		return err
	}
	delete(c.unacknowledged, id)
	return nil
}
