// Package load runs producers and consumers over STOMP, OpenWire, AMQP and MQTT, across failovers,
// and records their operations in histories. A message whose receipt does not arrive has an unknown
// outcome and may be delivered at most once. It is sent again with the same key only if the plan
// uses the broker's duplicate detection.
//
// A Plan describes one kind of traffic. StartAll runs all kinds at once.
package load

import (
	"context"
	"fmt"
	"sync"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// A Run is a running Plan.
type Run struct {
	plan         Plan
	History      *checker.History
	pacer        *pacer
	ctx          context.Context
	producerList []*producer // one entry per producer of the plan

	producers     sync.WaitGroup
	consumers     sync.WaitGroup
	stopProducers context.CancelFunc
	stopConsumers context.CancelFunc

	mu         sync.Mutex
	rest       chan struct{} // closed while Rest is in effect
	subscribed chan struct{} // closed when the first subscription is confirmed
	once       sync.Once
	copies     copies
}

// Start starts the producers and consumers of a plan. They stop when ctx ends.
func Start(ctx context.Context, p Plan) *Run {
	// A consumer that misses heart-beats and reconnects counts as two until the master notices the end
	// of its old connection. Only an exclusive consumer then keeps the order.
	if !p.NoHeartBeats && p.QoS == 0 && p.Subscribe == nil && p.Consumers <= len(p.Queues) {
		p.Subscribe = Exclusive
	}
	r := start(ctx, checker.Under(p.Rules), p)
	r.StartProducers()
	return r
}

// Consume starts only the consumers of a plan. They record their deliveries in h, the history of an
// earlier run.
func Consume(ctx context.Context, h *checker.History, p Plan) *Run {
	p.Producers = 0
	return start(ctx, h, p)
}

func start(ctx context.Context, h *checker.History, p Plan) *Run {
	r := &Run{plan: p, History: h, ctx: ctx, pacer: newPacer(p.Rate), stopProducers: func() {},
		rest: make(chan struct{}), subscribed: make(chan struct{})}
	for i := range p.Producers {
		r.producerList = append(r.producerList, newProducer(r, i))
	}
	cctx, cancel := context.WithCancel(ctx)
	r.stopConsumers = cancel
	for i := range p.Consumers {
		r.consumers.Go(func() {
			if p.QoS > 0 {
				r.consumeMQTT(cctx, i)
			} else {
				r.consume(cctx, i)
			}
		})
	}
	return r
}

// StartProducers restarts the producers after StopProducers.
func (r *Run) StartProducers() {
	ctx, cancel := context.WithCancel(r.ctx)
	r.stopProducers = cancel
	for _, l := range r.producerList {
		r.producers.Go(func() { l.run(ctx) })
	}
}

// StopProducers stops the producers. Connected producers first wait for their outstanding receipts.
func (r *Run) StopProducers() { r.stopProducers(); r.producers.Wait() }

// Rest makes all consumers connect and stay connected until Stir is called.
func (r *Run) Rest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.restingLocked() {
		close(r.rest)
	}
}

// Stir undoes Rest: consumers disconnect and reconnect again as the plan specifies.
func (r *Run) Stir() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.restingLocked() {
		r.rest = make(chan struct{})
	}
}

func (r *Run) restingLocked() bool {
	select {
	case <-r.rest:
		return true
	default:
		return false
	}
}

// resting returns a channel that is closed while Rest is in effect.
func (r *Run) resting() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rest
}

// Drain waits until every required message has been consumed. It returns an error if ctx ends
// first.
func (r *Run) Drain(ctx context.Context) error { return drain(ctx, r.History) }

func drain(ctx context.Context, h *checker.History) error {
	for {
		changed := h.Changed()
		if h.Drained() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			missing := h.Missing()
			if len(missing) == 0 {
				return nil
			}
			return fmt.Errorf("%d messages not received, including %v: %w", len(missing), missing[0], ctx.Err())
		}
	}
}

// Stop stops all producers and consumers and waits for them.
func (r *Run) Stop() {
	r.StopProducers()
	r.stopConsumers()
	r.consumers.Wait()
}
