package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/client"
)

const (
	transactedConnections = 16
	circulating           = 10 // messages in the queue of each connection
)

// transacted measures connections that each receive a message, send a new one and commit. A
// connection sends to its own queue, so the queue never runs empty. The rate counts transactions.
func transacted(s system, l load) ([]result, error) {
	queues := queueNames("i", transactedConnections)
	ws, err := open(len(queues), func(i int) (*transactor, error) { return newTransactor(s, queues[i], l) })
	if err != nil {
		return nil, err
	}
	defer closeAll(ws)
	if err := prepare(s, slices.Repeat(queues, circulating), l.size); err != nil {
		return nil, err
	}
	m := beginMeasurement(s, "i", l)
	q, t := newQuota(l.time, 0), newTally()
	err = parallel(len(ws), func(i int) error { return ws[i].run(q, t, &m.lat, l.time+l.limit) })
	rs, err := m.end(q.sent.Load(), q.sent.Load(), err)
	if err != nil {
		return nil, err
	}
	// New consumers also receive any message whose acknowledgement a commit lost.
	closeAll(ws)
	if err := verifyBacklog(s, queues, t, q.total().plus(len(queues)*circulating), l); err != nil {
		return nil, err
	}
	return rs, nil
}

// A transactor is one connection of workload i.
type transactor struct {
	c      *client.Client
	sub    *client.Subscription
	queue  string // in STOMP notation
	bodies *bodies
}

func newTransactor(s system, name string, l load) (*transactor, error) {
	c, err := s.Transactional()
	if err != nil {
		return nil, err
	}
	w := &transactor{c: c, queue: queue(name).stomp(), bodies: newBodies(l.size)}
	ctx, cancel := context.WithTimeout(context.Background(), l.limit)
	defer cancel()
	if w.sub, err = c.Subscribe(ctx, client.Spec{Destination: w.queue, Prefetch: 10 * circulating}); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return w, nil
}

func (w *transactor) Close() { w.c.Close() }

// run commits transactions until the quota is used up. It fails after the timeout.
func (w *transactor) run(q *quota, t *tally, lat *latencies, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var ds []time.Duration
	for now, ok := q.take(); ok; now, ok = q.take() {
		received, err := w.transact(ctx, now)
		if err != nil {
			return fmt.Errorf("transaction on %s: %w", w.queue, err)
		}
		t.add(received)
		ds = append(ds, time.Since(now))
	}
	lat.add(ds)
	return nil
}

// transact replaces one message with a new one, and returns the stamp of the received message.
func (w *transactor) transact(ctx context.Context, now time.Time) (stamp, error) {
	d, err := w.sub.Receive(ctx)
	if err != nil {
		return 0, err
	}
	tx, err := w.c.Begin(ctx)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(tx.Ack(d), tx.Send(&client.Message{Destination: w.queue, Persistent: true, Body: w.bodies.next(now)})); err != nil {
		return 0, err
	}
	return stampOf(d.Body), tx.Commit(ctx)
}
