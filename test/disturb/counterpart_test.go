package disturb

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// replyDelay is the time that the counterpart needs for a request, so that several replies are always outstanding.
const replyDelay = time.Second

// A counterpart is the other side of all applications. It speaks STOMP, and no stall affects it.
type counterpart struct {
	nodes   []string
	ledger  *ledger
	numbers atomic.Int64
}

// A connection opens itself again after an error. It is safe for concurrent use.
type connection struct {
	nodes   []string
	headers []string

	mu     sync.Mutex
	client *wire.Client
}

// open returns a client that was alive a moment ago. It fails only if ctx ends.
func (c *connection) open(ctx context.Context) (*wire.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client != nil && c.client.Err() == nil {
		return c.client, nil
	}
	c.closeLocked()
	headers := c.headers
	if len(c.nodes) == 1 { // it is useless to leave a silent node
		headers = append([]string{"heart-beat", wire.NoHeartBeats}, headers...)
	}
	for {
		node := c.nodes[0]
		c.nodes = append(c.nodes[1:len(c.nodes):len(c.nodes)], node)
		if answers(node) {
			if client, err := wire.DialClient(node, headers...); err == nil {
				c.client = client
				return client, nil
			}
		}
		if err := timing.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// answers reports whether a node accepts a login quickly. A frozen node still accepts connections.
func answers(node string) bool {
	probe, err := wire.Dial(node, time.Second, "heart-beat", wire.NoHeartBeats)
	return err == nil && probe.Close() == nil
}

func (c *connection) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
}

func (c *connection) closeLocked() {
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
			handle(message)
			err = client.Post("ACK", nil, "id", message.Headers["ack"])
		}
	}
	return err
}

// feed sends count messages to an application, or fewer if ctx ends. A message without a confirmation is not sent
// again, and may or may not arrive.
func (c *counterpart) feed(ctx context.Context, a application, count int, pace time.Duration) {
	conn := &connection{nodes: c.nodes}
	defer conn.close()
	for range count {
		if _, err := conn.open(ctx); err != nil {
			return
		}
		key := fmt.Sprint(a.name, "/", c.numbers.Add(1))
		c.ledger.message(offered, key)
		if conn.send(ctx, a.destination(), []byte(key)) == nil {
			c.ledger.message(sent, key)
		}
		if timing.Sleep(ctx, pace) != nil {
			return
		}
	}
}

// collect handles the messages of a queue until ctx ends. It skips a message that returns because the counterpart's own
// acknowledgement was lost.
func (c *counterpart) collect(ctx context.Context, queue string, handle func(*wire.Frame)) {
	conn, seen := &connection{nodes: c.nodes}, map[string]bool{}
	once := func(message *wire.Frame) {
		id := message.Headers["message-id"]
		if !seen[id] || message.Headers["redelivered"] != "true" {
			seen[id] = true
			handle(message)
		}
	}
	for timing.Sleep(ctx, 100*time.Millisecond) == nil {
		_ = conn.consume(ctx, time.Hour, once, "destination", "/queue/"+queue) // the disturbances break the connection
	}
}

// record notes an event for each message of a queue until ctx ends.
func (c *counterpart) record(ctx context.Context, queue string, e event) {
	c.collect(ctx, queue, func(message *wire.Frame) { c.ledger.message(e, string(message.Body)) })
}

// answer replies to the requests of an application until ctx ends.
func (c *counterpart) answer(ctx context.Context, a application) {
	var replies sync.WaitGroup
	defer replies.Wait()
	c.collect(ctx, a.name, func(request *wire.Frame) {
		replies.Go(func() {
			if timing.Sleep(ctx, replyDelay) != nil {
				return
			}
			conn := &connection{nodes: c.nodes} // the refusal of one reply ends its connection
			defer conn.close()
			_ = conn.send(ctx, request.Headers["reply-to"], request.Body) // the ledger counts a missing reply as lost
		})
	})
}

// drain records the messages that the broker still has for an application that has ended.
func (c *counterpart) drain(ctx context.Context, a application) error {
	conn, headers := &connection{nodes: c.nodes}, []string{"destination", a.destination()}
	switch a.role {
	case durableSubscriber:
		conn.headers, headers = []string{"client-id", a.name}, append(headers, "activemq.subscriptionName", a.name)
	case device:
		conn.headers, headers = []string{"client-id", a.name}, append(headers, "activemq.subscriptionName", "AT_LEAST_ONCE:"+a.name)
	case subscriber, sender, requester:
		return nil
	}
	conn.headers = append(conn.headers, "heart-beat", wire.NoHeartBeats)
	return conn.consume(ctx, 3*time.Second, func(message *wire.Frame) { c.ledger.message(left, string(message.Body)) }, headers...)
}
