// Package load drives producers and consumers over STOMP, OpenWire, AMQP and MQTT for as long as a test
// wants, through every change of master, and records all in histories. An
// attempt whose receipt did not come is never repeated under its name, unless
// the broker is asked to know it again: it is unknown and may appear once.
//
// A Plan drives one kind of traffic; StartAll drives all kinds at once.
package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
)

// A Run is a plan under way.
type Run struct {
	plan         Plan
	History      *history.History
	pacer        *pacer
	ctx          context.Context
	producerList []*producer // one a producer

	producers     sync.WaitGroup
	consumers     sync.WaitGroup
	stopProducers context.CancelFunc
	stopConsumers context.CancelFunc

	mu         sync.Mutex
	rest       chan struct{} // closed while consumers stay
	subscribed chan struct{} // closed when a first subscription was confirmed
	once       sync.Once
	copies     copies
}

// Start starts the plan. The context bounds it.
func Start(ctx context.Context, p Plan) *Run {
	r := start(ctx, history.Under(p.Rules), p)
	r.StartProducers()
	return r
}

// Consume starts the consumers of a plan only, and records in a history that
// another run began.
func Consume(ctx context.Context, h *history.History, p Plan) *Run {
	p.Producers = 0
	return start(ctx, h, p)
}

func start(ctx context.Context, h *history.History, p Plan) *Run {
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

// StartProducers lets the producers go on after StopProducers.
func (r *Run) StartProducers() {
	ctx, cancel := context.WithCancel(r.ctx)
	r.stopProducers = cancel
	for _, l := range r.producerList {
		r.producers.Go(func() { l.run(ctx) })
	}
}

// StopProducers ends the producers after their last receipts, or at once where
// they have no connection.
func (r *Run) StopProducers() { r.stopProducers(); r.producers.Wait() }

// Rest has all consumers there, and stay, until Stir.
func (r *Run) Rest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.restingLocked() {
		close(r.rest)
	}
}

// Stir lets consumers come and go again as the plan says.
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

// resting gives a channel that is closed while consumers stay.
func (r *Run) resting() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rest
}

// Drain waits until every message that must be there was taken, or the context
// ends.
func (r *Run) Drain(ctx context.Context) error { return drain(ctx, r.History) }

func drain(ctx context.Context, h *history.History) error {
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
			return fmt.Errorf("%d messages not received, %v among them: %w", len(missing), missing[0], ctx.Err())
		}
	}
}

// Stop ends everything that still runs.
func (r *Run) Stop() {
	r.StopProducers()
	r.stopConsumers()
	r.consumers.Wait()
}

// pause waits for a while, unless ctx ends.
func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
