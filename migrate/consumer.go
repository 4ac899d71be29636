package migrate

import (
	"context"

	"github.com/quorate/quorate/openwire/wire"
)

// A reader is a consumer.
type reader struct {
	link  *link
	info  *wire.ConsumerInfo
	inbox []*wire.MessageDispatch // what came and was not looked at; the link's lock guards it

	batchLimit int // see batch.limit
}

// read begins to consume.
func (l *link) read(ctx context.Context, info *wire.ConsumerInfo) (*reader, error) {
	r := &reader{link: l, info: info}
	info.ConsumerID = l.Consumer(l.number())
	l.mu.Lock()
	if l.mu.readers == nil {
		l.mu.readers = map[int64]*reader{}
	}
	l.mu.readers[info.ConsumerID.Value] = r
	l.mu.Unlock()
	if err := l.Ask(ctx, info); err != nil {
		r.forget()
		return nil, err
	}
	return r, nil
}

func (r *reader) forget() {
	r.link.mu.Lock()
	defer r.link.mu.Unlock()
	delete(r.link.mu.readers, r.info.ConsumerID.Value)
}

// close ends it. What it was given and has not acknowledged goes back as if nothing had happened.
func (r *reader) close(ctx context.Context) error {
	r.forget()
	return r.link.Ask(ctx, &wire.RemoveInfo{ObjectID: r.info.ConsumerID, LastDeliveredSequenceID: wire.NothingDelivered})
}

// ready returns the next delivery if there is one.
func (r *reader) ready() *wire.MessageDispatch {
	r.link.mu.Lock()
	defer r.link.mu.Unlock()
	if len(r.inbox) == 0 {
		return nil
	}
	d := r.inbox[0]
	r.inbox[0] = nil
	r.inbox = r.inbox[1:]
	return d
}

// next waits for a delivery.
func (r *reader) next(ctx context.Context) (*wire.MessageDispatch, error) {
	for {
		if d := r.ready(); d != nil {
			return d, nil
		}
		select {
		case <-r.link.wake:
		case <-r.link.Over():
			return nil, r.link.Err()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// prefetch says how many messages may come that are not acknowledged.
func (r *reader) prefetch(ctx context.Context, n int32) error {
	r.info.PrefetchSize = n
	return r.link.Ask(ctx, &wire.ConsumerControl{Destination: r.info.Destination, ConsumerID: r.info.ConsumerID, Prefetch: n})
}

// any returns a message if there is one for this reader, else nil. A reader with a prefetch must
// have acknowledged all that it was given. It begins anew then: only a consumer that never had a
// prefetch is told that there is nothing, and knows that this is the answer to its question.
func (r *reader) any(ctx context.Context) (*wire.MessageDispatch, error) {
	usual := r.info.PrefetchSize
	if usual != 0 {
		if err := r.again(ctx); err != nil {
			return nil, err
		}
	}
	const atOnce = -1
	if err := r.link.Ask(ctx, &wire.MessagePull{ConsumerID: r.info.ConsumerID, Destination: r.info.Destination, Timeout: atOnce}); err != nil {
		return nil, err
	}
	d, err := r.next(ctx)
	if err != nil || d.Message == nil {
		return nil, err
	}
	return d, nil
}

// again ends the consumer, and begins another one without a prefetch.
func (r *reader) again(ctx context.Context) error {
	if err := r.close(ctx); err != nil {
		return err
	}
	info := *r.info
	info.PrefetchSize = 0
	next, err := r.link.read(ctx, &info)
	if err == nil {
		r.info = next.info
		r.link.mu.Lock()
		r.inbox = nil
		r.link.mu.readers[info.ConsumerID.Value] = r
		r.link.mu.Unlock()
	}
	return err
}

// acknowledge returns what acknowledges deliveries, the first ones of those that are not acknowledged.
func (r *reader) acknowledge(all []*wire.MessageDispatch, in wire.TransactionID) *wire.MessageAck {
	return &wire.MessageAck{Destination: r.info.Destination, ConsumerID: r.info.ConsumerID, TransactionID: in, AckType: wire.AckStandard,
		FirstMessageID: all[0].Message.MessageID, LastMessageID: all[len(all)-1].Message.MessageID, MessageCount: int32(len(all))}
}

// consume acknowledges messages in a transaction. The acknowledgement asks for no response: ActiveMQ would
// flush its disk for each message. What it has against it makes the end of the transaction fail.
func (r *reader) consume(ctx context.Context, all []*wire.MessageDispatch) error {
	tx := r.link.transaction()
	if err := r.link.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	if err := r.link.Send(r.acknowledge(all, tx), nil); err != nil {
		return err
	}
	return r.link.step(ctx, tx, wire.CommitOnePhase)
}
