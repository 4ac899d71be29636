package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
)

// ErrNoReplyTo is returned by [Delivery.Reply] for a message that is no request.
var ErrNoReplyTo = errors.New("the message has no reply-to header")

const (
	// temporaryReplyQueue receives the replies unless Options.ReplyQueue is set.
	temporaryReplyQueue = "/temp-queue/quorate.replies"
	// repeatDelay is how long a request waits after a reconnect before it is repeated. Its reply may still come.
	repeatDelay = time.Second
)

// Request sends m and waits for the reply, which needs no acknowledgement. Give ctx a deadline, because nobody may answer.
// Any number of requests can wait at the same time. They share one reply queue.
//
// Request sets the header reply-to, and a unique correlation-id unless m has one. The responder must copy that ID to its
// reply, as [Delivery.Reply] and Spring's listeners do. With OpenWire, the reply may have the request's message ID instead.
//
// A failover loses the replies in a temporary queue. If a request is still unanswered one second after a reconnect,
// Request therefore sends it again with the same correlation-id, and the responder may process it twice. Set
// Options.ReplyQueue to avoid that.
func (c *Client) Request(ctx context.Context, m *Message) (*Delivery, error) {
	r := &call{c: c, message: *m, replies: make(chan *Delivery, 1)}
	defer c.replies.forget(r)
	if err := r.address(); err != nil {
		return nil, err
	}
	stray := c.replies.stray.Load()
	if r.sub, r.err = c.replies.subscription(ctx, c); r.err == nil {
		for r.send(ctx) && r.awaitReconnect(ctx) {
		}
	}
	if r.reply != nil {
		r.reply.ackAtOnce() // only now, so that the acknowledgement can share a write with the caller's next request
		return r.reply, nil
	}
	if id := c.replies.stray.Load(); id != stray && ctx.Err() != nil {
		return nil, fmt.Errorf("%w; a reply with the correlation-id %q has matched no request", r.err, *id)
	}
	return nil, r.err
}

// A call is one Request. Its methods that wait return false once it has a reply or an error.
type call struct {
	c       *Client
	message Message
	sub     *Subscription // of the reply queue
	conn    *connection   // on which the message was last sent, or an earlier one
	ids     []string      // the correlation IDs that a reply may have; guarded by replyQueue.mu
	replies chan *Delivery

	reply *Delivery
	err   error
}

// address adds the headers for the reply to the message, and registers the call.
func (r *call) address() error {
	id := ""
	for _, h := range r.message.Headers {
		switch stompName(h.Name) {
		case "reply-to":
			return errors.New("a request cannot have its own reply-to header: set Options.ReplyQueue, or use Send")
		case "correlation-id":
			id = cmp.Or(id, h.Value)
		}
	}
	if id == "" {
		id = rand.Text()
	}
	if !r.c.replies.expect(id, r) {
		return fmt.Errorf("another request with the correlation-id %q is waiting for its reply", id)
	}
	r.message.Headers = slices.Concat([]Header{{Name: "correlation-id", Value: id}, {Name: "reply-to", Value: r.c.opt.replyQueue()}}, r.message.Headers)
	return nil
}

// checkReplyQueue refuses a ReplyQueue that would not keep its replies, or would take the messages of other queues.
func (o *Options) checkReplyQueue() error {
	if o.ReplyQueue == "" {
		return nil
	}
	path, err := destinationPath(o.ReplyQueue)
	if err != nil || !strings.HasPrefix(path, "/queue/") || strings.ContainsAny(path, ",*>?") {
		return cmp.Or(err, fmt.Errorf("the ReplyQueue %q is not a single permanent queue", o.ReplyQueue))
	}
	return nil
}

func (o *Options) replyQueue() string { return cmp.Or(o.ReplyQueue, temporaryReplyQueue) }

// send sends the message and waits for its confirmation.
func (r *call) send(ctx context.Context) bool {
	if r.conn, r.err = r.c.current(ctx); r.err != nil {
		return false
	}
	confirmed := make(chan error, 1)
	expectMessageID := func(id string) { r.c.replies.expect(id, r) }
	if r.err = r.c.sendAsync(ctx, &r.message, expectMessageID, func(err error) { confirmed <- err }); r.err != nil {
		return false
	}
	refused, open := awaitEvent(ctx, r, confirmed)
	if open {
		r.err = refused
	}
	return open && refused == nil
}

// awaitReconnect waits until a reconnect may have lost the reply.
func (r *call) awaitReconnect(ctx context.Context) bool {
	lost := r.conn.lost
	if r.c.opt.ReplyQueue != "" {
		lost = nil
	}
	if _, open := awaitEvent(ctx, r, lost); !open {
		return false
	}
	if _, r.err = r.c.current(ctx); r.err != nil {
		return false
	}
	_, open := awaitEvent(ctx, r, time.After(repeatDelay))
	return open
}

// awaitEvent waits for an event. It reports whether the call is still open. A reply takes precedence over all else.
func awaitEvent[T any](ctx context.Context, r *call, events <-chan T) (event T, open bool) {
	select {
	case event = <-events:
	case r.reply = <-r.replies:
	case <-r.sub.ended:
		r.err = r.sub.endError()
	case <-ctx.Done():
		r.err = ctx.Err()
	}
	if r.reply == nil && len(r.replies) > 0 {
		r.reply = <-r.replies
	}
	return event, r.reply == nil && r.err == nil
}

// A replyQueue passes the replies of one client to its calls.
type replyQueue struct {
	turn  chan struct{}          // holds a token while a call uses sub
	sub   *Subscription          // nil until the first request
	stray atomic.Pointer[string] // the correlation ID of the last reply that no call expected

	mu struct {
		sync.Mutex
		calls map[string]*call // by correlation ID
	}
}

// subscription returns the subscription of the reply queue. It subscribes if there is none, or the broker has refused to restore it.
func (q *replyQueue) subscription(ctx context.Context, c *Client) (_ *Subscription, err error) {
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if q.sub == nil || q.sub.endError() != nil {
		if q.sub, err = c.subscribe(ctx, Spec{Destination: c.opt.replyQueue()}, q.deliver); err != nil {
			return nil, fmt.Errorf("subscribe to the reply queue: %w", err)
		}
	}
	return q.sub, nil
}

// expect registers a correlation ID of a call. It returns false if the ID is in use.
func (q *replyQueue) expect(id string, r *call) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.calls[id] != nil {
		return false
	}
	q.mu.calls[id], r.ids = r, append(r.ids, id)
	return true
}

func (q *replyQueue) forget(r *call) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, id := range r.ids {
		delete(q.mu.calls, id)
	}
	if len(r.replies) > 0 {
		(<-r.replies).ackAtOnce()
	}
}

// deliver passes a reply to its call. It discards a late or second reply.
func (q *replyQueue) deliver(d *Delivery) {
	id := d.Header("correlation-id")
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.mu.calls[id]
	if r == nil {
		q.stray.Store(new(id))
	} else if len(r.replies) == 0 {
		r.replies <- d
		return
	}
	d.ackAtOnce()
}

// Reply sends m to the reply-to destination of a request, and waits for the confirmation like [Client.Send]. It does not
// acknowledge the request. m must have no Destination. Unless m has a correlation-id, it gets that of the request, or
// else the request's message ID, which is what JMS requesters expect.
//
// Reply returns nil if the requester's temporary queue no longer exists, because nobody waits for the reply.
func (d *Delivery) Reply(ctx context.Context, m *Message) error {
	reply := *m
	if reply.Destination = d.Header("reply-to"); reply.Destination == "" {
		return ErrNoReplyTo
	} else if m.Destination != "" {
		return errors.New("a reply cannot have its own Destination")
	}
	id := Header{Name: "correlation-id", Value: cmp.Or(d.Header("correlation-id"), d.Header("message-id"))}
	reply.Headers = append(slices.Clip(m.Headers), id)
	err := d.conn.c.Send(ctx, &reply)
	if refused, ok := errors.AsType[*ServerError](err); ok && refused.lacksDestination() && isTemporary(reply.Destination) {
		return nil
	}
	return err
}

// lacksDestination reports whether the broker has refused a destination as invalid or deleted. The last text is ActiveMQ's.
func (e *ServerError) lacksDestination() bool {
	return e.Message == wording.InvalidDestination || strings.HasSuffix(e.Detail, ".InvalidDestinationException)") ||
		strings.HasPrefix(e.Message, wording.MissingTempPrefix) && strings.HasSuffix(e.Message, wording.MissingTempSuffix)
}
