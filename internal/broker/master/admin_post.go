package master

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
)

// Post sends a message on an internal connection, and returns when the message is confirmed. It
// returns the message's ID, which it generates if m has none. Only a Scope checks permissions. With
// Config.UserIDs, the message names the user of WithUser as its sender.
func (b *Broker) Post(ctx context.Context, m *message.Message) (id string, err error) {
	c, err := b.senderConn(ctx, m.Destination)
	if err != nil {
		return "", err
	}
	defer c.Close()
	o := c.identified(m, 1)
	o.UserID = b.userID(ctx)
	if action, _ := m.Property(propAction); (action == actionRemove || action == actionRemoveAll) && b.ChangesSchedules(m) {
		return o.ID, b.discardJobs(ctx, m)
	}
	// Send can block on flow control. The delay is for HTTP clients that close without reading the response.
	defer timing.AfterGrace(ctx, 5*time.Second, c.Close)()
	return o.ID, c.await(ctx, func(done func(error)) error { return c.Send(broker.Producer{}, o, nil, done) })
}

// SizeLimits returns the limits for a message that an operator sends.
func (s *Scope) SizeLimits() broker.SizeLimits { return s.b.host.SizeLimits() }

// A Batch is a series of messages from an operator.
type Batch struct {
	To       message.Destination // replaces the destinations of the messages
	Messages []*message.Message

	// If Producer is set, the messages are numbered from First, and the broker drops a number that it has stored before.
	// The sender can thus repeat a batch of at most broker.ProducerWindow messages whose outcome is unknown.
	Producer string
	First    uint64
}

// PostBatch is Post for several messages, which share log flushes. It returns how many of the first messages are
// confirmed. Unless the error is of KindUnknown, no later message was stored.
func (b *Broker) PostBatch(ctx context.Context, batch Batch) (int, error) {
	c, err := b.senderConn(ctx, batch.To)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := c.master.checkStores("send", c.master.dotted(batch.To)); err != nil {
		return 0, err
	}
	sends, user := make([]outgoing, len(batch.Messages)), b.userID(ctx)
	for i, m := range batch.Messages {
		s := &sends[i]
		s.msg = c.identified(m, i+1)
		if s.msg.Destination, s.msg.UserID = batch.To, user; batch.Producer != "" {
			s.producer = broker.Producer{Name: "batch " + batch.Producer, Sequence: batch.First + uint64(i)}
		}
	}
	confirmed, leading, err := c.sendAll(ctx, sends)
	if confirmed > leading {
		err = &broker.Error{Kind: broker.KindUnknown, Op: "send", Detail: "later messages of the batch were stored", Err: err}
	}
	return leading, err
}

// checkStores refuses a destination that treats messages as requests to the broker.
func (ms *master) checkStores(op string, to message.Destination) error {
	if ms.host.ManagesJobs(to) || ms.host.AnswersStatistics(to) {
		return broker.Errorf(broker.KindInvalidDestination, op, "%s would execute the messages as requests instead of storing them", to)
	}
	return nil
}

// userID returns the JMSXUserID of an operator's messages.
func (b *Broker) userID(ctx context.Context) string {
	if !b.cfg.UserIDs {
		return ""
	}
	return userOf(ctx)
}

// senderConn opens an internal connection for an operator's messages to a destination.
func (b *Broker) senderConn(ctx context.Context, to message.Destination) (*localConn, error) {
	ms := b.current()
	if ms == nil {
		return nil, &broker.Error{Kind: broker.KindNotMaster, Op: "send", Detail: "this node is not the master"}
	}
	if err := checkTarget("send", ms.dotted(to)); err != nil {
		return nil, err
	}
	c := ms.operatorConn(ctx)
	operator, _ := ctx.Value(operatorKey{}).(string)
	c.scheduledBy = byOperator + operator
	if operator != "" { // the node's own user has no rate limit
		c.rated.Store(new(limits.UserKey(userOf(ctx))))
	}
	if user := scopeOf(ctx); user != nil {
		c.Principal.Store(user.Principal.Load())
		c.rated.Store(new(limits.UserKey(user.UserID())))
	}
	return c, nil
}

// identified returns a copy of m as the connection's message number n. A message that has an ID keeps it, and gets a
// new identity, because clients and other brokers may have seen the ID before.
func (c *localConn) identified(m *message.Message, n int) *message.Message {
	if m.ID != "" {
		return c.master.identities.asCopy(m)
	}
	o := *m
	o.ID = c.ID() + ":1:1:" + strconv.Itoa(n)
	return &o
}

// errNoRecipient refuses a copy that the routing rules lead nowhere, or that its recipients would discard as expired.
var errNoRecipient = errors.New("the copy has no recipient")

// postCopies sends copies of messages on an internal connection. It returns the number of confirmed copies.
func (b *Broker) postCopies(ctx context.Context, all []*message.Message) (int, error) {
	ms := b.current()
	if ms == nil {
		return 0, &broker.Error{Kind: broker.KindNotMaster, Op: "send", Detail: "this node is not the master"}
	}
	c := ms.operatorConn(ctx)
	defer c.Close()
	c.label = trace.Copied.By(userOf(ctx))
	sends := make([]outgoing, len(all))
	for i, m := range all {
		sends[i] = outgoing{msg: c.identified(m, i+1), kind: copiedSend}
	}
	confirmed, _, err := c.sendAll(ctx, sends)
	return confirmed, err
}

// sendAll pipelines sends until one is refused. It skips those without a recipient, and sets their msg to nil. It returns
// the number of confirmed messages, how many of them precede the first failure, and that failure.
func (c *localConn) sendAll(ctx context.Context, sends []outgoing) (confirmed, leading int, err error) {
	defer context.AfterFunc(ctx, c.Close)() // a send can block on flow control
	ended, submitted := make(chan error, len(sends)), 0
	var refused error
	for i := 0; i < len(sends) && refused == nil; i++ {
		if refused = c.sendTo(sends[i], nil, func(err error) { ended <- err }); refused == nil {
			submitted++
		} else if errors.Is(refused, errNoRecipient) {
			refused, sends[i].msg = nil, nil
		}
	}
	for range submitted {
		select {
		case failed := <-ended: // in the order of the sends
			if err = cmp.Or(err, failed); err == nil {
				leading++
			}
			if failed == nil {
				confirmed++
			}
		case <-ctx.Done():
			return confirmed, leading, &broker.Error{Kind: broker.KindUnknown, Op: "send", Err: ctx.Err()}
		case <-c.master.ctx.Done():
			return confirmed, leading, &broker.Error{Kind: broker.KindUnknown, Op: "send", Detail: "the broker is stopping"}
		}
	}
	return confirmed, leading, cmp.Or(err, refused)
}

// operatorConn returns an internal connection, whose messages the trace attributes to the user of WithUser.
func (ms *master) operatorConn(ctx context.Context) *localConn {
	c := ms.internalConn("")
	if user := userOf(ctx); user != "" {
		c.label.Actor().Client = trace.Client{User: user}
	}
	return c
}
