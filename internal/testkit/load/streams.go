package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// Traffic configures StartAll.
type Traffic struct {
	Addrs    []string // STOMP addresses of all nodes
	OpenWire OpenWire // OpenWire addresses and share of the connections
	AMQP     OpenWire // AMQP addresses and share of the connections
	MQTT     []string // MQTT addresses of all nodes; nil disables MQTT traffic
	Rate     float64  // total messages per second of all kinds; defaults to 200
	Seed     uint64   // seed for times to live, delays and consumer behaviour
	Kinds    []string // names of the kinds to run, see kinds.go; nil means all

	// AllClients means that every node accepts clients. Each connection then goes to a random node.
	AllClients bool

	// Patience is how long Judge waits without any event before it reports outstanding messages as
	// lost. The default of 45 seconds is longer than the interval of the broker's expiry scan.
	Patience time.Duration

	// Depths returns the master's pending message counts for queues and durable subscriptions,
	// keyed as in proc.Cluster.Depths. If it is nil, queue depths are not checked.
	Depths func(context.Context) (map[string]uint64, error)
}

// Streams is the running traffic of StartAll. It is safe for concurrent use.
type Streams struct {
	traffic Traffic
	ctx     context.Context
	flows   []*flow
	dlq     *dlqConsumer
	pulse   checker.Pulse
	jumped  atomic.Int64
	judging sync.Mutex
}

// StartAll starts the configured kinds of traffic. The traffic continues through any cluster
// failure until Stop is called or ctx ends. StartAll does not wait for a master.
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

// minRate is the minimum rate of a kind, in messages per second.
const minRate = 0.2

// Progress holds the message counts of one kind of traffic.
type Progress struct {
	Kind      string
	Sent      int
	Confirmed int
	Received  int // deliveries, including redeliveries
	Dead      int // deliveries from the dead letter queue
}

// Kinds returns the progress of each kind.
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

// Counts returns the total numbers of sent, confirmed and received messages.
func (s *Streams) Counts() (sent, confirmed, received int) {
	for _, p := range s.Kinds() {
		sent, confirmed, received = sent+p.Sent, confirmed+p.Confirmed, received+p.Received
	}
	return sent, confirmed, received
}

// Gap returns the longest interval without a confirmed persistent send within [from, to]. It
// returns 0 if that interval is shorter than 20 ms.
func (s *Streams) Gap(from, to time.Time) time.Duration { return s.pulse.Gap(from, to) }

// Confirmed waits for n more confirmed persistent sends, which shows that the cluster is serving
// clients.
func (s *Streams) Confirmed(ctx context.Context, n int) error {
	if err := s.pulse.Wait(ctx, n); err != nil {
		return fmt.Errorf("wait for %d more confirmed sends: %w", n, err)
	}
	return nil
}

// Jumped records that a clock was adjusted forwards or backwards. The checker allows messages to be
// early by the sum of all adjustments.
func (s *Streams) Jumped(by time.Duration) { s.jumped.Add(int64(by.Abs())) }

// Judge checks the traffic so far. It stops the producers, waits for the outstanding messages, and
// restarts the producers. It returns one line per violation, with the traffic kind, the kind of
// violation, the message key, a description and a timeline. The cluster must be able to serve
// clients. Messages that are still outstanding after Traffic.Patience without events, or when ctx
// ends, are reported as lost.
func (s *Streams) Judge(ctx context.Context) []string { return s.JudgeAnd(ctx, func() {}) }

// JudgeAnd is like Judge but calls do before it restarts the producers.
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

// Stop stops all traffic and waits for its goroutines. It does not check the traffic since the last
// call of Judge.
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
