package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
)

// Traffic says what StartAll drives.
type Traffic struct {
	Addrs    []string // STOMP addresses of all nodes
	OpenWire OpenWire // what part of the clients speaks OpenWire
	AMQP     OpenWire // and what part AMQP
	MQTT     []string // MQTT addresses of all nodes; nil: there are no devices
	Rate     float64  // messages a second of all kinds together; 0: 200
	Seed     uint64   // of sizes, lives, delays and manners
	Kinds    []string // names, see kinds.go; nil: all

	// Patience is how long nothing has to move before Judge gives up what is still
	// owed. 0: 45 seconds, longer than the broker's search for what has expired.
	Patience time.Duration

	// Depths gives what the master reports to be pending in its queues and
	// durable subscriptions, by name as Depths of this package does; nil: the
	// reports are not compared.
	Depths func(context.Context) (map[string]uint64, error)
}

// Streams are kinds of traffic under way. Its methods may be called by any
// goroutine.
type Streams struct {
	traffic Traffic
	ctx     context.Context
	flows   []*flow
	dlq     *dlqConsumer
	pulse   history.Pulse
	jumped  atomic.Int64
	judging sync.Mutex
}

// StartAll starts traffic of many kinds, which goes on until Stop or the end of
// the context, whatever happens to the cluster. It does not wait for a master.
func StartAll(ctx context.Context, t Traffic) *Streams {
	if t.Rate == 0 {
		t.Rate = 200
	}
	if t.Patience == 0 {
		t.Patience = 45 * time.Second
	}
	s := &Streams{traffic: t, ctx: ctx}
	sum := 0.0
	var chosen []kind
	all := kinds
	if t.MQTT != nil {
		all = slices.Concat(kinds, mqttKinds)
	}
	for _, k := range all {
		if t.Kinds == nil || slices.Contains(t.Kinds, k.name) {
			chosen = append(chosen, k)
			sum += k.weight
		}
	}
	for _, k := range chosen {
		f := &flow{s: s, name: k.name, rate: max(t.Rate*k.weight/sum, minRate)}
		k.begin(f)
		s.flows = append(s.flows, f)
	}
	s.dlq = startDLQConsumer(ctx, s)
	return s
}

// slowest is the least rate of a kind, in messages a second.
const minRate = 0.2

// Progress is what became of one kind so far.
type Progress struct {
	Kind      string
	Sent      int
	Confirmed int
	Received  int // deliveries, with those that came again
	Dead      int // dead letters
}

// Kinds gives the progress of each kind.
func (s *Streams) Kinds() []Progress {
	var all []Progress
	for _, f := range s.flows {
		p := Progress{Kind: f.name}
		p.Sent, p.Confirmed, _ = f.histories[0].Counts()
		for _, b := range f.histories {
			_, _, received := b.Counts()
			p.Received += received
			p.Dead += b.Dead()
		}
		all = append(all, p)
	}
	return all
}

// Counts gives what all kinds have sent, confirmed and received.
func (s *Streams) Counts() (sent, confirmed, received int) {
	for _, p := range s.Kinds() {
		sent, confirmed, received = sent+p.Sent, confirmed+p.Confirmed, received+p.Received
	}
	return sent, confirmed, received
}

// Gap gives the longest time without a confirmed persistent send within
// [from, to], 0 if it is shorter than 20 ms.
func (s *Streams) Gap(from, to time.Time) time.Duration { return s.pulse.Gap(from, to) }

// Confirmed waits for n more confirmed persistent sends: the cluster serves.
func (s *Streams) Confirmed(ctx context.Context, n int) error {
	if err := s.pulse.Wait(ctx, n); err != nil {
		return fmt.Errorf("%d more confirmed sends: %w", n, err)
	}
	return nil
}

// Jumped tells that a clock was set by so much, forth or back: messages may be
// early by the sum of it.
func (s *Streams) Jumped(by time.Duration) { s.jumped.Add(int64(by.Abs())) }

// Judge lets the traffic rest, waits until everything has arrived that must,
// and gives what is wrong, a line each: kind, promise, message, what happened,
// and when and where. Then the traffic goes on. The cluster must be able to
// serve; what has not come when nothing moves any more, or when the context
// ends, is lost.
func (s *Streams) Judge(ctx context.Context) []string { return s.JudgeAnd(ctx, func() {}) }

// JudgeAnd judges, and does something before the traffic goes on.
func (s *Streams) JudgeAnd(ctx context.Context, do func()) []string {
	s.judging.Lock()
	defer s.judging.Unlock()
	s.each((*flow).stopProducers)
	bad := s.checkIdleDepths(ctx)
	s.each((*flow).holdConsumers)
	s.each(func(f *flow) { f.waitDrained(ctx) })
	bad = append(bad, s.checkEmpty(ctx)...)
	for _, f := range s.flows {
		bad = append(bad, f.verdict()...)
	}
	do()
	if s.ctx.Err() == nil {
		s.each((*flow).resume)
	}
	return bad
}

// Stop ends all traffic and waits for its goroutines. What was not judged is not.
func (s *Streams) Stop() {
	s.judging.Lock()
	defer s.judging.Unlock()
	s.each((*flow).stop)
	s.dlq.stop()
}

func (s *Streams) each(do func(*flow)) {
	var wg sync.WaitGroup
	for _, f := range s.flows {
		wg.Go(func() { do(f) })
	}
	wg.Wait()
}
