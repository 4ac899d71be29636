package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// turn is how long a queue is moved before the others have theirs: one whose producers are as
// fast as this command never gets empty.
const turn = 20 * time.Second

// queue moves what a queue has for a consumer, batch by batch, until there is nothing or its turn is over.
func (m *mover) queue(ctx context.Context, q *Queue) error {
	place := &wire.Destination{Kind: wire.TypeQueue, Name: q.Name}
	r, err := m.from.read(ctx, m.source(place))
	if err != nil {
		return err
	}
	r.batchLimit = m.batchLimit
	w := &writer{link: m.to, queue: place, history: &m.history, unmarked: m.plan.unmarked}
	over := time.Now().Add(cmp.Or(m.opt.turn, turn))
	for {
		b, err := r.gather(ctx)
		if err == nil && m.returned(place, b) {
			err = errForwarded
		}
		if err == nil && len(b.all) > 0 {
			err = m.batch(ctx, r, w, b)
		}
		if err != nil || len(b.all) == 0 || time.Now().After(over) {
			return errors.Join(err, r.close(ctx), w.close(ctx))
		}
	}
}

// create creates a queue at the new broker. An empty queue matters too: a virtual topic only feeds consumer queues that exist.
func (m *mover) create(ctx context.Context, there *advised, q *Queue) error {
	place := wire.Destination{Kind: wire.TypeQueue, Name: q.Name}
	if there.places[place] {
		return nil
	}
	if err := m.to.Ask(ctx, &wire.DestinationInfo{ConnectionID: m.to.ID(), Destination: &place}); err != nil {
		return fmt.Errorf("create it at the new broker: %w", err)
	}
	return nil
}

// batch moves messages of a queue: see the package comment.
func (m *mover) batch(ctx context.Context, r *reader, w *writer, b *batch) error {
	if err := m.checkImported(content.Target{Queue: w.queue.Name}, b.all); err != nil {
		return err
	}
	if err := w.aim(ctx); err != nil {
		return err
	}
	if err := m.checkFanOut(ctx, w, b.all); err != nil {
		return err
	}
	m.lastBatch = len(b.all)
	place, x := shown(r.info.Destination), newBranch(m.to)
	arrived := &record{name: x.GlobalTransactionID, from: m.from.String(), place: place, messages: len(b.all)}
	if err := m.from.prepare(ctx, x, r.acknowledge(b.all, x)); err != nil {
		return err
	}
	if err := m.at("prepared"); err != nil {
		return err
	}
	if err := w.write(ctx, b.all, arrived); err != nil {
		if _, refused := errors.AsType[*peer.Refused](err); refused {
			err = errors.Join(err, m.from.step(ctx, x, wire.Rollback))
		}
		return err
	}
	m.arrived += len(b.all)
	if err := m.at("sent"); err != nil {
		return err
	}
	if err := m.from.step(ctx, x, wire.CommitTwoPhase); err != nil {
		return err
	}
	if err := m.at("committed"); err != nil {
		return err
	}
	m.count(place, len(b.all), b.bytes)
	if err := m.removeCopies(ctx, arrived.copies); err != nil {
		return err
	}
	return m.records.end(ctx, arrived.name)
}

// aim has what is sent go into a queue of a Quorate and nowhere else: the old broker has copied
// it to other places already, if it was to. A browser takes nothing.
func (w *writer) aim(ctx context.Context) (err error) {
	if w.target == nil && w.link.ours() {
		w.target, err = w.link.read(ctx, &wire.ConsumerInfo{Destination: w.queue, PrefetchSize: 1, Browser: true})
	}
	return err
}

func (w *writer) close(ctx context.Context) error {
	if w.target == nil {
		return nil
	}
	return w.target.close(ctx)
}
