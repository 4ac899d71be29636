package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// queueTimeSlice limits the time that one pass spends on one queue. Without the limit, a queue
// whose producers are as fast as the migration would never become empty and would block the other
// queues.
const queueTimeSlice = 20 * time.Second

// moveQueue moves the deliverable messages of a queue in batches, until the queue is empty or its
// time slice has ended.
func (m *mover) moveQueue(ctx context.Context, q *Queue) error {
	if isList(q.Name) {
		return nil // a consumer would receive the messages of the members; reportRemaining counts those of the list
	}
	place := &wire.Destination{Kind: wire.TypeQueue, Name: q.Name}
	r, err := m.from.subscribe(ctx, m.sourceConsumer(place))
	if err != nil {
		return err
	}
	r.batchLimit = m.batchLimit
	w := &writer{conn: m.to, queue: place, history: &m.history, unmarked: m.plan.unmarked}
	deadline := time.Now().Add(cmp.Or(m.opt.timeSlice, queueTimeSlice))
	for {
		b, err := r.nextBatch(ctx)
		if err == nil {
			err = m.moveByQueue(ctx, r, w, b.messages)
		}
		if err != nil || len(b.messages) == 0 || time.Now().After(deadline) {
			return errors.Join(err, r.close(ctx), w.close(ctx))
		}
	}
}

// moveByQueue moves each message to the queue that it comes from. ActiveMQ attaches a consumer to all
// queues whose names overlap through wildcards, so one batch can come from several queues.
func (m *mover) moveByQueue(ctx context.Context, r *consumer, w *writer, all []*wire.MessageDispatch) (err error) {
	for len(all) > 0 && err == nil {
		from, b := cmp.Or(all[0].Destination, w.queue), new(batch)
		for ; len(all) > 0 && *cmp.Or(all[0].Destination, w.queue) == *from; all = all[1:] {
			b.add(all[0])
		}
		switch {
		case m.returned(from, b):
			err = errForwarded
		case isList(from.Name):
			err = fmt.Errorf("its wildcard matches %s: %w", destinationURI(from), errListQueue)
		case *from == *w.queue:
			err = m.moveBatch(ctx, r, w, b)
		case !slices.ContainsFunc(m.plan.Queues, func(q Queue) bool { return q.Name == from.Name && !q.refused }):
			err = &peer.Refused{Message: fmt.Sprintf("because of a wildcard, the old broker also delivers %s to its consumers: move both queues together", destinationURI(from))}
		default:
			info, other := *r.info, &writer{conn: w.conn, queue: from, history: w.history, unmarked: w.unmarked}
			info.Destination = from
			err = errors.Join(m.moveBatch(ctx, &consumer{conn: r.conn, info: &info}, other, b), other.close(ctx))
		}
	}
	return err
}

// createQueue creates a queue at the new broker. Empty queues are created too, because a virtual
// topic copies messages only to consumer queues that exist.
func (m *mover) createQueue(ctx context.Context, state *brokerState, name string) (err error) {
	if isList(name) {
		for _, member := range members(message.Queue, name) {
			err = errors.Join(err, m.createQueue(ctx, state, member))
		}
		return err
	}
	place := wire.Destination{Kind: wire.TypeQueue, Name: name}
	if state.destinations[place] {
		return nil
	}
	if w := (&writer{conn: m.to, queue: &place}); m.to.isQuorate() && wildcard.IsPattern(name) { // only a consumer creates it
		return errors.Join(w.openTarget(ctx), w.close(ctx))
	}
	if err := m.to.Ask(ctx, &wire.DestinationInfo{ConnectionID: m.to.ID(), Destination: &place}); err != nil {
		return fmt.Errorf("create the queue at the new broker: %w", err)
	}
	return nil
}

// moveBatch moves one batch of a queue with the three steps that the package comment describes.
func (m *mover) moveBatch(ctx context.Context, r *consumer, w *writer, b *batch) error {
	if err := m.checkImported(content.Target{Queue: w.queue.Name}, b.messages); err != nil {
		return err
	}
	if err := w.openTarget(ctx); err != nil {
		return err
	}
	if err := m.checkFanOut(ctx, w, b.messages); err != nil {
		return err
	}
	m.warnOfReusedIDs()
	if !m.to.isQuorate() && slices.ContainsFunc(b.messages, func(d *wire.MessageDispatch) bool { return !d.Message.Persistent }) {
		m.warnOnce("%s has non-persistent messages, which ActiveMQ discards when it stops: consume them there before you restart it", destinationURI(w.queue))
	}
	m.lastBatch = len(b.messages)
	place, x := destinationURI(r.info.Destination), newBranch(m.to)
	arrived := &record{name: x.GlobalTransactionID, from: m.from.String(), place: place, messages: len(b.messages), ids: joinKeys(b.messages, messageKey)}
	if limit := m.to.Offered().MaxFrameSize; limit > 0 && int64(len(arrived.ids)) > limit/2 {
		arrived.ids = "" // only flagArrived needs them
	}
	m.flagArrived(place, b)
	if err := m.from.prepare(ctx, x, r.newAck(b.messages, x)); err != nil {
		return err
	}
	if err := m.afterStep("prepared"); err != nil {
		return err
	}
	if err := w.write(ctx, b.messages, arrived); err != nil {
		if _, refused := errors.AsType[*peer.Refused](err); refused {
			err = errors.Join(err, m.from.step(ctx, x, wire.Rollback))
		}
		return err
	}
	m.confirmed += len(b.messages)
	for _, d := range b.messages {
		m.history.markMoved(w.queue, d.Message)
	}
	ctx, done := withBatchGrace(ctx)
	defer done()
	if err := m.afterStep("sent"); err != nil {
		return err
	}
	if err := m.from.step(ctx, x, wire.CommitTwoPhase); err != nil {
		return err
	}
	if err := m.afterStep("committed"); err != nil {
		return err
	}
	m.countBatch(place, b)
	if err := m.removeCopies(ctx, arrived.copies); err != nil {
		return err
	}
	return m.records.deleteNew(ctx, arrived.name)
}

// openTarget makes a Quorate broker add the writer's messages only to the writer's queue, without
// applying virtual destinations, because the old broker has already made those copies. To do so,
// openTarget opens a browser on the queue, which the messages then name as their target consumer.
// The browser removes no messages.
func (w *writer) openTarget(ctx context.Context) (err error) {
	if w.target == nil && w.conn.isQuorate() {
		w.target, err = w.conn.subscribe(ctx, &wire.ConsumerInfo{Destination: w.queue, PrefetchSize: 1, Browser: true})
	}
	return err
}

func (w *writer) close(ctx context.Context) error {
	if w.target == nil {
		return nil
	}
	return w.target.close(ctx)
}
