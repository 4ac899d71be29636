package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

const (
	initialPrefetch = 20       // the prefetch until the size of the messages is known
	maxPrefetch     = 2000     // the prefetch for small messages
	batchBytes      = 8 << 20  // the size at which a batch is full; its last message may exceed it
	prefetchBytes   = 32 << 20 // the limit for the size of all prefetched messages

	// heldBytes limits the unacknowledged messages at ActiveMQ. It keeps them in memory even beyond its memory limit,
	// and then blocks producers or discards due jobs.
	heldBytes    = 4 << 20
	heldOverhead = 1 << 10 // ActiveMQ adds this to the size of each message
)

// A batch holds the messages that move in one transaction.
type batch struct {
	messages []*wire.MessageDispatch
	bytes    int
	limit    int // in bytes; 0 means batchBytes
}

// approxSize estimates the size of a message in bytes.
func approxSize(m *wire.Message) int { return 300 + len(m.Content) + len(m.Properties) }

func (b *batch) add(d *wire.MessageDispatch) {
	b.messages = append(b.messages, d)
	b.bytes += approxSize(d.Message)
}

func (b *batch) full() bool {
	return len(b.messages) >= maxPrefetch/2 || b.bytes >= cmp.Or(b.limit, batchBytes)
}

// nextBatch returns the next batch of messages for the consumer, which must have acknowledged all
// earlier messages. An empty batch means that the broker has no message for the consumer.
func (r *consumer) nextBatch(ctx context.Context) (*batch, error) {
	b := &batch{limit: r.batchLimit}
	if !r.conn.isQuorate() { // the other half arrives while the batch moves
		b.limit = min(cmp.Or(b.limit, batchBytes), heldBytes/2)
	}
	for {
		before := len(b.messages)
		for !b.full() {
			d := r.poll()
			if d == nil {
				break
			}
			b.add(d)
		}
		switch {
		case b.full() || before > 0 && before == len(b.messages):
			return b, r.adjustPrefetch(ctx, b)
		case len(b.messages) == 0:
			d, err := r.pullOne(ctx)
			if err != nil || d == nil {
				return b, err
			}
			b.add(d)
		}
		// setPrefetch waits for the broker's response. The messages that arrive before that
		// response are added to the batch.
		if err := r.setPrefetch(ctx, min(max(r.info.PrefetchSize, initialPrefetch), r.prefetchFor(b))); err != nil {
			return nil, err
		}
	}
}

// retrySmaller calls move. If the new broker refuses a batch because it exceeds transactionLimit,
// retrySmaller lowers the batch size and calls move again. The size shrinks quickly, because each
// refusal may count as a redelivery of the batch's queue messages.
func (m *mover) retrySmaller(move func() error) error {
	for {
		err := move()
		canShrink := m.lastBatch >= 2 && m.batchLimit != 1
		if !refusedWith(err, wording.TransactionLimit) || !canShrink || m.connectionLost() {
			return err
		}
		m.batchLimit = max(cmp.Or(m.batchLimit, batchBytes)/16, 1)
	}
}

// prefetchShare returns the limit in bytes for each of n consumers that are open together.
func (conn *connection) prefetchShare(n int) int {
	if conn.isQuorate() {
		return min(prefetchBytes, groupPrefetchBytes/n)
	}
	return heldBytes / n
}

// prefetchFor returns the largest prefetch for messages like those of b. OpenWire has no prefetch in bytes.
func (r *consumer) prefetchFor(b *batch) int32 {
	return int32(min(max(r.prefetchLimit/(b.bytes/len(b.messages)+heldOverhead), 1), maxPrefetch))
}

// adjustPrefetch sets the prefetch according to the average message size of the batch.
func (r *consumer) adjustPrefetch(ctx context.Context, b *batch) error {
	n := r.prefetchFor(b)
	if n/2 < r.info.PrefetchSize && r.info.PrefetchSize <= n {
		return nil
	}
	return r.setPrefetch(ctx, n)
}

// A writer sends messages to the new broker.
type writer struct {
	conn   *connection
	queue  *wire.Destination // the destination; nil sends each message to its original topic
	target *consumer         // at a Quorate broker: a consumer of the queue or subscription that receives the messages
	path   []*wire.BrokerID  // the messages' broker path, which keeps bridges from forwarding them
	resent bool              // the messages get the redelivered flag

	keepsPath bool // the messages are a bridge's backlog, and keep their own broker path

	prefix, suffix string // the parts of an MQTT filter that ActiveMQ has removed from the topics of the messages

	kept               []*record // the records of the published batches that have not been deleted yet
	otherSubscriptions []filter  // the new broker's subscriptions that are on the same topics but are not part of the move
	published          history   // has one scope for all topics, like the duplicate detection of a subscription
	recheckedID        string    // the key of the message that last failed checkRecipients
	copies             []string  // the queues into which the new broker's virtual destinations copy the batch

	// setMessageID uses the following fields to decide whether the new broker's duplicate detection
	// may already have the id of a message.
	history    *history // nil for topics
	subscribed bool     // a durable subscription at the new broker may have any of the messages from an earlier run
	remembered bool     // a durable subscription at the new broker remembers the messages that have been there
	unmarked   bool     // see Plan.unmarked
}

// deadLetterProperty matches the encoded properties of a dead letter.
var deadLetterProperty = regexp.MustCompile("dlqDeliveryFailureCause|originalExpiration")

// convert returns a copy of a delivered message for sending to the new broker.
func (w *writer) convert(d *wire.MessageDispatch) (*wire.Message, error) {
	m := *d.Message
	if m.ProducerID, m.Destination = w.conn.producer, cmp.Or(w.queue, m.Destination, d.Destination); m.MessageID == nil || m.Destination == nil {
		return nil, errors.New("the old broker delivered a message without an id or a destination")
	}
	if w.prefix+w.suffix != "" {
		m.Destination = &wire.Destination{Kind: wire.TypeTopic, Name: w.prefix + m.Destination.Name + w.suffix}
	}
	if err := disableSchedulerRequest(&m); err != nil {
		return nil, err
	}
	if err := cmp.Or(w.preventScheduling(&m), w.setMessageID(&m)); err != nil {
		return nil, fmt.Errorf("message %s: %w", m.MessageID, err)
	}
	if m.RedeliveryCounter = max(m.RedeliveryCounter, d.RedeliveryCounter); w.resent {
		m.RedeliveryCounter = max(m.RedeliveryCounter, 1)
	}
	if w.conn.restamps && deadLetterProperty.Match(m.Properties) {
		m.Timestamp = 0 // otherwise ActiveMQ's timeStampingBrokerPlugin can make it expire, which deletes a dead letter
	}
	if !w.keepsPath {
		m.BrokerPath = w.path
	}
	m.Cluster, m.OriginalTransactionID, m.TargetConsumerID = nil, nil, nil
	m.Arrival, m.BrokerInTime, m.BrokerOutTime, m.FirstForConsumer = 0, 0, 0, false
	if w.target != nil {
		m.TargetConsumerID = w.target.info.ConsumerID
	}
	if w.queue == nil && !w.conn.isQuorate() {
		m.Persistent = true // without keepDurableSubsActive, ActiveMQ discards other messages for an offline subscription
	}
	return &m, nil
}

// errTooLong is returned for a message that exceeds the frame size limit of the new broker.
var errTooLong = errors.New("exceeds the frame size limit of the new broker (wireFormat.maxFrameSize of its connector)")

// write sends a batch of messages, and the record r that proves their arrival, in one transaction.
// After a *peer.Refused error nothing was stored. After any other error the outcome is unknown.
func (w *writer) write(ctx context.Context, all []*wire.MessageDispatch, r *record) error {
	tx := w.conn.newTransaction()
	if err := w.sendBatch(ctx, tx, all, r); errors.Is(err, errBlocked) {
		return &peer.Refused{Message: err.Error()} // the commit was not sent
	} else if err != nil {
		return err
	}
	return w.conn.step(ctx, tx, wire.CommitOnePhase)
}

// sendBatch is write without the commit.
func (w *writer) sendBatch(ctx context.Context, tx *wire.LocalTransactionID, all []*wire.MessageDispatch, r *record) error {
	conn := w.conn
	last, err := r.message()
	if err != nil {
		return err
	}
	if err := conn.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	for _, d := range all {
		if w.queue != nil && isProbe(d.Message) { // a dead letter queue has kept it
			continue
		}
		m, err := w.convert(d)
		if err != nil {
			return errors.Join(&peer.Refused{Message: err.Error()}, conn.step(ctx, tx, wire.Rollback))
		}
		if err := conn.sendIn(ctx, tx, m); err != nil {
			return err
		}
	}
	if r.copies = w.copiesRecord(tx, r.from); r.copies != nil {
		m, err := r.copies.message()
		if err == nil {
			err = conn.sendIn(ctx, tx, conn.assignID(m))
		}
		if err != nil {
			return err
		}
	}
	if err := conn.sendIn(ctx, tx, conn.assignID(last)); err != nil || conn.patience == 0 {
		return err
	}
	return conn.awaitAcceptance(ctx)
}

// awaitAcceptance returns nil once ActiveMQ has accepted all earlier sends. It can commit a transaction without a refused
// message, and its responses overtake that error. An asynchronous delivery does not.
func (conn *connection) awaitAcceptance(ctx context.Context) error {
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: recordQueue, Selector: "FALSE", DispatchAsync: true, BrokerPath: conn.distantPath()})
	if err != nil {
		return err
	}
	_, err = r.pullOne(ctx)
	return cmp.Or(err, r.close(ctx))
}

// sendIn sends a message in a transaction. If the message is too long, sendIn rolls the transaction back.
func (conn *connection) sendIn(ctx context.Context, tx *wire.LocalTransactionID, m *wire.Message) error {
	m.TransactionID = tx
	if err := conn.WaitWritable(); err != nil {
		return err
	}
	err := conn.Send(m, nil)
	if errors.Is(err, wire.ErrTooBig) {
		err = fmt.Errorf("message %s %w", m.MessageID, errTooLong)
		return errors.Join(&peer.Refused{Message: err.Error()}, conn.step(ctx, tx, wire.Rollback))
	}
	return err
}
