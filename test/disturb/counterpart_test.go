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

// feed sends count messages to an application, or fewer if ctx ends. A message without a confirmation is not sent
// again, and may or may not arrive.
func (c *counterpart) feed(ctx context.Context, a application, count int, pace time.Duration) {
	conn := newConnection(c.nodes)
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

// collect handles the messages of a queue until ctx ends.
func (c *counterpart) collect(ctx context.Context, queue string, handle func(*wire.Frame)) {
	conn := newConnection(c.nodes)
	for timing.Sleep(ctx, 100*time.Millisecond) == nil {
		_ = conn.consume(ctx, time.Hour, handle, "destination", "/queue/"+queue) // the disturbances break the connection
	}
}

// record notes an event for each message of a queue until ctx ends.
func (c *counterpart) record(ctx context.Context, queue string, e event) {
	c.collect(ctx, queue, func(message *wire.Frame) { c.ledger.message(e, string(message.Body)) })
}

// answer replies to the requests of an application until ctx ends.
func (c *counterpart) answer(ctx context.Context, a application) {
	type request struct {
		*wire.Frame
		due time.Time
	}
	requests := make(chan request, 1000)
	var replies sync.WaitGroup
	replies.Go(func() {
		conn := newConnection(c.nodes)
		defer conn.close()
		for r := range requests {
			if timing.Sleep(ctx, time.Until(r.due)) == nil {
				reply(ctx, conn, r.Frame)
			}
		}
	})
	c.collect(ctx, a.name, func(f *wire.Frame) { requests <- request{f, time.Now().Add(replyDelay)} })
	close(requests)
	replies.Wait()
}

// reply sends a reply until the broker confirms or refuses it. The ledger counts a refused reply as lost.
func reply(ctx context.Context, conn *connection, request *wire.Frame) {
	for ctx.Err() == nil {
		err := conn.send(ctx, request.Headers["reply-to"], request.Body)
		if _, refused := errors.AsType[*wire.Refusal](err); err == nil || refused {
			return
		}
		conn.close()
	}
}

// drain records the messages that the broker still has for an application that has ended.
func (c *counterpart) drain(ctx context.Context, a application) error {
	conn, headers := newConnection(c.nodes), []string{"destination", a.destination()}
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
