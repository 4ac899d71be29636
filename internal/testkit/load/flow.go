package load

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// A flow is one running kind of traffic.
type flow struct {
	s         *Streams
	name      string
	rate      float64
	runs      []*Run
	histories []*flowHistory
}

// A flowHistory is a history together with the sources whose dead-lettered messages it records.
type flowHistory struct {
	*checker.History
	ordered bool
	sources []string // destinations or durable subscriptions
}

// quietPeriod is how long a drained flow must have no events before it counts as finished.
const quietPeriod = time.Second

// queue returns the STOMP name of one of the flow's queues.
func (f *flow) queue(name string) string { return "/queue/lab." + f.name + "." + name }

// newHistory adds a history for the messages that are consumed from the sources.
func (f *flow) newHistory(ordered bool, r checker.Rules, sources ...string) *flowHistory {
	r.Kind = f.name
	if r.Pulse == nil && strings.HasPrefix(sources[0], "/queue/") { // a topic without subscribers confirms messages without writing them to the log
		r.Pulse = &f.s.pulse
	}
	r.Jumped = func() time.Duration { return time.Duration(f.s.jumped.Load()) }
	b := &flowHistory{History: checker.Under(r), ordered: ordered, sources: sources}
	f.histories = append(f.histories, b)
	return b
}

// plan returns the default plan, which the kinds modify.
func (f *flow) plan() Plan {
	return Plan{Addrs: f.s.traffic.Addrs, OpenWire: f.s.traffic.OpenWire, AMQP: f.s.traffic.AMQP, MQTT: f.s.traffic.MQTT, Name: f.name + ".", Rate: f.rate, Queues: []string{f.queue("1")},
		Producers: 1, Consumers: 1, Window: 10, Size: 200, Prefetch: 20, AllClients: f.s.traffic.AllClients}
}

// run starts a plan with a new history.
func (f *flow) run(ordered bool, p Plan) *Run {
	sources := p.From
	if sources == nil {
		sources = p.Queues
	}
	p.Rules.Lossy = p.Rules.Lossy || p.Volatile
	if p.Volatile {
		p.Rules.Pulse = new(checker.Pulse) // confirmations of non-persistent messages do not show that the log works
	}
	p.Rules.Delayed = p.Delay != nil
	return f.begin(f.newHistory(ordered, p.Rules, sources...), p)
}

func (f *flow) begin(b *flowHistory, p Plan) *Run {
	r := start(f.s.ctx, b.History, p)
	r.StartProducers()
	f.runs = append(f.runs, r)
	return r
}

// random returns a generator that depends only on the seed and the message key.
func (f *flow) random(k checker.Key) *rand.Rand {
	h := f.s.traffic.Seed
	for _, b := range []byte(k.Producer) {
		h = h*1099511628211 + uint64(b)
	}
	return rand.New(rand.NewPCG(h, uint64(k.Seq)))
}

// between returns a function that maps each message to a random duration in [from, to).
func (f *flow) between(from, to time.Duration) func(checker.Key) time.Duration {
	return func(k checker.Key) time.Duration { return from + time.Duration(f.random(k).Int64N(int64(to-from))) }
}

// stopProducers stops the producers of all runs.
func (f *flow) stopProducers() {
	for _, r := range f.runs {
		r.StopProducers()
	}
}

// holdConsumers makes all consumers connect and stay connected.
func (f *flow) holdConsumers() {
	for _, r := range f.runs {
		r.Rest()
	}
}

func (f *flow) resume() {
	for _, r := range f.runs {
		r.Stir()
		r.StartProducers()
	}
}

func (f *flow) stop() {
	for _, r := range f.runs {
		r.Stop()
	}
}

// waitDrained waits until each history has no outstanding messages and has had no events for
// quietPeriod. With outstanding messages, it returns after Traffic.Patience without events.
func (f *flow) waitDrained(ctx context.Context) {
	for _, b := range f.histories {
		for wait := true; wait; {
			changed, timeout := b.Changed(), quietPeriod
			if !b.Drained() {
				timeout = f.s.traffic.Patience
			}
			t := time.NewTimer(timeout)
			select {
			case <-changed:
			case <-t.C:
				wait = false
			case <-ctx.Done():
				wait = false
			}
			t.Stop()
		}
	}
}

func (f *flow) verdict() []string {
	var bad []string
	for _, b := range f.histories {
		bad = append(bad, b.Verdict(b.ordered)...)
	}
	return bad
}

// historiesOf returns the histories that record the messages dead-lettered from source.
func (s *Streams) historiesOf(source string) []*flowHistory {
	var histories []*flowHistory
	for _, f := range s.flows {
		for _, b := range f.histories {
			for _, p := range b.sources {
				if p == source || strings.HasPrefix(p, source+"?") {
					histories = append(histories, b)
				}
			}
		}
	}
	return histories
}
