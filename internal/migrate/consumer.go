package migrate

import (
	"cmp"
	"context"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A consumer is an OpenWire consumer or browser.
type consumer struct {
	conn  *connection
	info  *wire.ConsumerInfo
	inbox []*wire.MessageDispatch // deliveries that have not been read yet; guarded by conn.mu

	// pulled is set if the last pull has returned a message. A busy ActiveMQ can answer one pull with a message and then
	// with "no message", so the first such answer after a message proves nothing.
	pulled bool

	batchLimit    int // see batch.limit
	prefetchLimit int // in bytes
}

// subscribe starts a consumer.
func (conn *connection) subscribe(ctx context.Context, info *wire.ConsumerInfo) (_ *consumer, err error) {
	d := info.Destination
	if !conn.isQuorate() && d.Kind == wire.TypeQueue && !isInternal(*d) {
		// ActiveMQ's selector cache would change the selectors of the queue's applications. A list of one queue has its own
		// entry there. A virtual topic's queue accepts only this spelling, and none if its name has a wildcard.
		if d.Name != "" && d.Name == activeMQName(d.Name) && !strings.ContainsAny(d.Name, "*>,") && !strings.Contains(d.Name, "://") {
			d = &wire.Destination{Kind: d.Kind, Name: d.Name + ","}
		}
		// With alwaysRetroactive, ActiveMQ replays the recent messages of a virtual topic to the first consumer of its
		// queue, which would then never become empty. A browser takes that place, and reads nothing.
		first := &wire.ConsumerInfo{ConsumerID: conn.Consumer(conn.nextNumber()), Destination: d, Selector: info.Selector, Browser: true}
		if err := conn.Ask(ctx, first); err != nil {
			return nil, err
		}
		defer func() { err = cmp.Or(err, (&consumer{conn: conn, info: first}).close(ctx)) }()
	}
	r := &consumer{conn: conn, info: info, prefetchLimit: conn.prefetchShare(1)}
	info.ConsumerID = conn.Consumer(conn.nextNumber())
	conn.mu.Lock()
	if conn.mu.consumers == nil {
		conn.mu.consumers = map[int64]*consumer{}
	}
	conn.mu.consumers[info.ConsumerID.Value] = r
	conn.mu.Unlock()
	sent := *info
	sent.Destination = d // other commands would create a queue that is named after the list
	if err := conn.Ask(ctx, &sent); err != nil {
		r.unregister()
		return nil, err
	}
	return r, nil
}

func (r *consumer) unregister() {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	delete(r.conn.mu.consumers, r.info.ConsumerID.Value)
}

// close removes the consumer. Its unacknowledged messages return to the broker without the
// redelivered flag.
func (r *consumer) close(ctx context.Context) error {
	r.unregister()
	return r.conn.Ask(ctx, &wire.RemoveInfo{ObjectID: r.info.ConsumerID, LastDeliveredSequenceID: wire.NothingDelivered})
}

// poll returns the next message that has already arrived, or nil.
func (r *consumer) poll() *wire.MessageDispatch {
	for {
		if d := r.take(); d == nil || d.Message != nil {
			return d
		}
	}
}

// take is like poll, but also returns the deliveries that report "no message".
func (r *consumer) take() *wire.MessageDispatch {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	if len(r.inbox) == 0 {
		return nil
	}
	d := r.inbox[0]
	r.inbox[0] = nil
	r.inbox = r.inbox[1:]
	return d
}

// next waits for a delivery.
func (r *consumer) next(ctx context.Context) (*wire.MessageDispatch, error) {
	for {
		if d := r.take(); d != nil {
			return d, nil
		}
		select {
		case <-r.conn.wake:
		case <-r.conn.Over():
			return nil, r.conn.Err()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// setPrefetch sets the maximum number of unacknowledged messages.
func (r *consumer) setPrefetch(ctx context.Context, n int32) error {
	r.info.PrefetchSize = n
	return r.conn.Ask(ctx, &wire.ConsumerControl{Destination: r.info.Destination, ConsumerID: r.info.ConsumerID, Prefetch: n})
}

// staleAnswers is the number of "no message" answers that pullOne ignores for a durable subscription. A busy
// ActiveMQ can leave such an answer in the subscription, and then sends it to each later consumer before the first
// message. One stale answer causes at most two false ones in a row.
const staleAnswers = 4

// pullOne returns the next message, or nil if the broker has none for the consumer. If the consumer
// has a prefetch, pullOne first reopens it without one, because a broker reliably answers a pull
// with "no message" only for a consumer that never had a prefetch. Such a consumer must therefore
// have acknowledged all its messages.
func (r *consumer) pullOne(ctx context.Context) (*wire.MessageDispatch, error) {
	prefetch := r.info.PrefetchSize
	if prefetch != 0 {
		if err := r.reopen(ctx); err != nil {
			return nil, err
		}
	}
	const atOnce = -1
	doubts := 0
	if r.info.Destination.Kind == wire.TypeTopic {
		doubts = staleAnswers
	}
	for {
		if err := r.conn.Ask(ctx, &wire.MessagePull{ConsumerID: r.info.ConsumerID, Destination: r.info.Destination, Timeout: atOnce}); err != nil {
			return nil, err
		}
		d, err := r.next(ctx)
		if err != nil || d.Message == nil && !r.pulled && doubts == 0 {
			return nil, err
		}
		if r.pulled = d.Message != nil; !r.pulled {
			doubts = max(doubts-1, 0)
			continue
		}
		if r.info.Destination.Kind != wire.TypeTopic || !isEcho(d.Message) {
			return d, nil
		}
		ack := r.newAck([]*wire.MessageDispatch{d}, nil)
		ack.AckType = wire.AckIndividual
		if err := r.conn.Ask(ctx, ack); err != nil {
			return nil, err
		}
	}
}

// isEcho reports whether a message is a scheduler request of this package, or an advisory about its activity.
// A wildcard subscription collects those during its own move, so it becomes empty only if pullOne discards them.
func isEcho(m *wire.Message) bool {
	if m.Persistent || m.Destination == nil || !isInternal(*m.Destination) {
		return false
	}
	return strings.HasPrefix(connectionOf(cmp.Or[wire.Data](m.DataStructure, m.ProducerID)), connectionIDPrefix)
}

// connectionOf returns a text that starts with the id of the connection that owns an object, or "".
func connectionOf(object wire.Data) string {
	switch d := object.(type) {
	case *wire.RemoveInfo:
		return connectionOf(d.ObjectID)
	case *wire.ConnectionInfo:
		return connectionOf(d.ConnectionID)
	case *wire.ConsumerInfo:
		return connectionOf(d.ConsumerID)
	case *wire.DestinationInfo: // a temporary destination is named after its connection
		return cmp.Or(d.Destination, &wire.Destination{}).Name
	case *wire.ConnectionID:
		return cmp.Or(d, &wire.ConnectionID{}).Value
	case *wire.ConsumerID:
		return cmp.Or(d, &wire.ConsumerID{}).ConnectionID
	case *wire.ProducerID:
		return cmp.Or(d, &wire.ProducerID{}).ConnectionID
	}
	return ""
}

// reopen closes the consumer and starts it again without a prefetch.
func (r *consumer) reopen(ctx context.Context) error {
	if err := r.close(ctx); err != nil {
		return err
	}
	info := *r.info
	info.PrefetchSize = 0
	next, err := r.conn.subscribe(ctx, &info)
	if err == nil {
		r.info, r.pulled = next.info, false
		r.conn.mu.Lock()
		r.inbox = nil
		r.conn.mu.consumers[info.ConsumerID.Value] = r
		r.conn.mu.Unlock()
	}
	return err
}

// newAck returns the acknowledgement of the given deliveries, which must be the oldest
// unacknowledged ones.
func (r *consumer) newAck(all []*wire.MessageDispatch, in wire.TransactionID) *wire.MessageAck {
	return &wire.MessageAck{Destination: r.info.Destination, ConsumerID: r.info.ConsumerID, TransactionID: in, AckType: wire.AckStandard,
		FirstMessageID: all[0].Message.MessageID, LastMessageID: all[len(all)-1].Message.MessageID, MessageCount: int32(len(all))}
}

// newSingleAck returns the acknowledgement of any one delivery.
func (r *consumer) newSingleAck(d *wire.MessageDispatch, in wire.TransactionID) *wire.MessageAck {
	ack := r.newAck([]*wire.MessageDispatch{d}, in)
	ack.AckType = wire.AckIndividual
	return ack
}

// commitAck acknowledges messages in a local transaction. The acknowledgement requests no response,
// because ActiveMQ would then flush its disk for each message. If the broker rejects the
// acknowledgement, the commit fails.
func (r *consumer) commitAck(ctx context.Context, all []*wire.MessageDispatch) error {
	tx := r.conn.newTransaction()
	if err := r.conn.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	if err := r.conn.Send(r.newAck(all, tx), nil); err != nil {
		return err
	}
	return r.conn.step(ctx, tx, wire.CommitOnePhase)
}
