package master

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// A message with a header near the size limit is dead-lettered without the text of the cause.
func TestDeadLetterWithALongHeader(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	m := persistent(queueNamed("q"), "1")
	m.Properties = []message.Property{{Name: "long", Value: ""}}
	m.Properties[0].Value = strings.Repeat("x", store.MaxHeader-len(m.AppendHeader(nil))-64)
	a.send(m, nil)
	r.reject(broker.Spec{Destination: queueNamed("q")}, "")
	got := r.take(queueNamed("ActiveMQ.DLQ"))
	if cause, exists := got.Property(propCause); !exists || cause != "" || string(got.Body) != "1" {
		t.Fatalf("cause %q (%v), body %q", cause, exists, got.Body)
	}
}

// If the dead letter properties would make a message's header too long, the message stays in its
// queue, and is delivered again.
func TestDeadLetterThatCannotBeMoved(t *testing.T) {
	for name, stored := range map[string]bool{"persistent": true, "non-persistent": false} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, nil)
			r.reload(defaultEntry(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll }))
			m := persistent(queueNamed("q"), "1")
			m.Persistent, m.Properties = stored, []message.Property{{Name: "long", Value: ""}}
			m.Properties[0].Value = strings.Repeat("x", store.MaxHeader-len(m.AppendHeader(nil))-4)
			r.connect("").send(m, nil)
			r.reject(broker.Spec{Destination: queueNamed("q")}, "")
			advance(2 * holdTime)
			if got := r.take(queueNamed("q")); string(got.Body) != "1" || r.pendingMoves("q") != 0 {
				t.Fatalf("got %q, with %d pending moves", got.Body, r.pendingMoves("q"))
			}
		})
	}
}

// A failed creation of the dead letter queue is retried.
func TestDeadLetterQueueCreationIsRetried(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	a.sends(queueNamed("q"), 1, 2)
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	got := a.expect("1", "2")
	proposed := make(chan struct{})
	r.log.failWith(store.ErrRefused)
	r.log.proposed(func() { close(proposed) })
	reject(got[0], nil)
	await(t, proposed) // the creation of the queue
	refused := make(chan error, 1)
	r.st.Propose(new(store.Batch), func(_ store.Result, err error) { refused <- err })
	await(t, refused)
	r.log.failWith(nil)
	reject(got[1], nil)
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
	b.expect("1", "2")
}

// maxDestinations does not apply to a dead letter topic.
func TestDeadLetterTopicBeyondTheBound(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
			p.MaxDestinations = 1
			p.DeadLetter.Kind, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, true
		})}
	})
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: topicNamed("only")})
	a.sends(queueNamed("q"), 1, 1)
	r.reject(broker.Spec{Destination: queueNamed("q")}, "")
	r.untilDepth("q", func(n uint64) bool { return n == 0 })
	if n := len(r.st.Queues()); n != 1 {
		t.Fatalf("%d queues, want q alone", n)
	}
}

// pendingMoves returns the number of incomplete moves out of a queue.
func (r *rig) pendingMoves(queue string) int {
	r.t.Helper()
	box := r.queueBox(queue)
	moves := make(chan int, 1)
	box.shard.inbox.post(event{kind: evFunc, call: func() { moves <- box.pendingMoves }})
	return await(r.t, moves)
}

// A batchStore records the number of operations in the largest batch.
type batchStore struct {
	Store
	largest atomic.Int64
}

func (s *batchStore) Propose(b *store.Batch, done func(store.Result, error)) {
	s.largest.Store(max(s.largest.Load(), int64(b.Len())))
	s.Store.Propose(b, done)
}

// Every node holds the bodies of a batch of moves in memory, so a batch may contain only a few
// large messages. The limit applies whether or not the messages are in the master's in-memory
// window, and also when dead letters are retried.
func TestLargeDeadLettersGoInSmallBatches(t *testing.T) {
	const n, size = 60, 200_000
	for name, window := range map[string]int{"in the window": n, "beyond the window": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var c clock
			var batches *batchStore
			r := newRig(t, func(cfg *Config) {
				batches = &batchStore{Store: cfg.Store}
				cfg.Store, cfg.Now = batches, c.now
				cfg.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.WindowMessages, p.ExpirePeriod = window, 10*time.Millisecond })}
			})
			a := r.connect("")
			for range n {
				m := persistent(queueNamed("q"), "")
				m.Body = make([]byte, size)
				m.Expiration = c.now().UnixMilli() + 1000
				a.send(m, nil)
			}
			resume := r.log.pause() // until all moves are pending
			r.until("all moves are pending", func() bool {
				c.advance(time.Minute) // a scan that was running schedules the next one from the new time
				return r.pendingMoves("q") == n
			})
			resume()
			r.untilDepth(dlq, func(exists uint64) bool { return exists == n })
			r.retry(dlq, n)
			if maximum := batches.largest.Load(); maximum > moveBatchBodyBytes/size+1 {
				t.Errorf("a batch has %d messages of %d bytes", maximum, size)
			}
		})
	}
}

// The bridge may exclude the dead letter topic from its wildcard, and then skips the letter.
func TestBinKeepsADeadLetterThatBridgesMaySkip(t *testing.T) {
	q, all := queueNamed("q"), topicNamed("ActiveMQ.DLQ.>")
	composite := func(c *Config) {
		withBin(c)
		c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{{Destination: topicNamed("ActiveMQ.DLQ.all")}}}}
	}
	for route, change := range map[string]func(*Config){"topic": withPolicy(deadLetterTopics), "composite": composite} {
		for name, tt := range map[string]struct {
			spec broker.Spec
			kept uint64
		}{
			"durable":     {broker.Spec{Destination: all, DurableName: bridgePrefix + "east_@h1_" + all.Name}, 1},
			"no bridge":   {broker.Spec{Destination: all, DurableName: "application"}, 0},
			"non-durable": {broker.Spec{Destination: all, Via: "[east]"}, 1},
		} {
			simulate(t, route+"/"+name, func(t *testing.T) {
				r := newRig(t, change)
				a, bridge := r.connect(""), r.connect("bridge")
				bridge.subscribe(tt.spec)
				a.subscribe(broker.Spec{Destination: q})
				a.sends(q, 1, 1)
				r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
				ack(t, bridge.expect("1")[0], false)
				bridge.nothing(r)
				r.wantInBin(tt.kept - r.depth(sharedDLQ))
				for _, entry := range r.b.InBin() {
					r.must(errorOf(r.b.RestoreFromBin(t.Context(), entry.ID)))
					if m := a.expect("1")[0].Message; isDeadLetter(m) {
						t.Errorf("the restored message has %v", m.Properties)
					}
				}
			})
		}
	}
}

// The dispatch to a waiting consumer must not expire the messages again before the operator has taken them.
func TestOperatorTakesExpiredMessagesThatTheirDLQRefuses(t *testing.T) {
	q, n := queueNamed("q"), bulkStepSize+1
	for mode, compose := range map[string]func(message.Destination, string) *message.Message{"persistent": persistent, "non-persistent": volatileMessage} {
		simulate(t, mode, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Pattern: "q", Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.ProcessNonPersistent = policy.KeepAll })},
					{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueBytes = 1 })},
				}
			})
			c := r.connect("")
			c.subscribe(broker.Spec{Destination: q})
			for range n {
				m := compose(q, "expired")
				m.Expiration = 2
				c.send(m, nil)
			}
			advance(time.Second)
			if got, err := r.b.Remove(t.Context(), "q", Selection{}); err != nil || got != (Change{Done: n}) {
				t.Fatalf("got %+v, %v", got, err)
			}
			c.sends(q, 1, 1)
			c.expect("1")
		})
	}
}

func TestRefusedDeadLetterIsReportedOnce(t *testing.T) {
	for name, spec := range map[string]broker.Spec{"queue": {Destination: queueNamed("x")}, "durable": {Destination: topicNamed("x"), DurableName: "d"}} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{{Pattern: dlq, Policy: policyWith(func(p *policy.Policy) { p.QueueBytes = 1 })}}
			})
			c, w := r.connect("c"), r.watch("Expired.>", "MessageDLQd.>")
			want := func(n uint64) {
				t.Helper()
				advance(3 * holdTime)
				for _, d := range r.b.Destinations() {
					if d.Destination == spec.Destination && (d.Expired != n || len(w.got) != 2*int(n)) {
						t.Fatalf("%d expired messages and %d advisories, want %d and %d", d.Expired, len(w.got), n, 2*n)
					}
				}
			}
			c.subscribe(spec)
			m := persistent(spec.Destination, "expired")
			m.Expiration = 2
			c.send(m, nil)
			want(0)
			r.reload(Rules{})
			want(1)
		})
	}
}

// The spill returns expired messages with their bodies, so they must leave it no faster than they are logged.
func TestExpiredBacklogStaysInTheSpill(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	const n, size = 60, 1 << 20
	for _, finder := range []string{"expiry scan", "consumer"} {
		simulate(t, finder, func(t *testing.T) {
			r, _ := spillRig(t, 1, func(c *Config) {
				p := &c.Policies.Default.Policy
				p.DeadLetter.ProcessNonPersistent, p.ExpirePeriod = policy.KeepAll, time.Minute
			})
			q, a := queueNamed("q"), r.connect("")
			for range n {
				m := volatileMessage(q, "")
				m.Body, m.Expiration = make([]byte, size), time.Now().UnixMilli()+10_000
				a.send(m, nil)
			}
			time.Sleep(20 * time.Second)
			resume := r.log.pause()
			if finder == "consumer" {
				a.subscribe(broker.Spec{Destination: q})
			}
			time.Sleep(time.Minute)
			if got := r.pendingMoves("q"); got == 0 || got > 12 {
				t.Errorf("%d dead letters of %d bytes wait in memory", got, size)
			}
			resume()
			time.Sleep(10 * time.Second) // before the next scan
			if got := r.depth(queueNamed(dlq)); got != n {
				t.Errorf("got %d dead letters, want %d", got, n)
			}
		})
	}
}

// A delivered message has no body in memory, so its dead letter must read the body again.
func TestReturnedDeadLettersAreReadNoFasterThanTheyAreLogged(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	const n, size = 24, 1 << 20
	for _, name := range []string{"persistent", "failed reads", "non-persistent", "deleted queue"} {
		simulate(t, name, func(t *testing.T) {
			r, _ := spillRig(t, 1, func(c *Config) { c.Policies.Default.Policy.DeadLetter.ProcessNonPersistent = policy.KeepAll })
			disk := &badDisk{Store: r.cfg.Store}
			r.cfg.Store = disk
			r.failover()
			d, a, c := queueNamed("q"), r.connect(""), r.connect("")
			sub := c.subscribe(broker.Spec{Destination: d, Prefetch: n})
			var all []*broker.Delivery
			for range n {
				m := volatileMessage(d, "")
				m.Body, m.Persistent = make([]byte, size), name == "persistent" || name == "failed reads"
				a.send(m, nil)
				all = append(all, await(t, c.got))
			}
			resume, s := r.log.pause(), sub.sources[0].box.shard
			disk.failing.Store(name == "failed reads")
			sub.Settle(all[0].ID, all[n-1].ID, broker.Outcome{Result: broker.Rejected}, nil, nil)
			afterRetries()
			disk.failing.Store(false)
			afterRetries()
			waiting := make(chan int, 1)
			s.inbox.post(event{kind: evFunc, call: func() {
				count := len(s.moves.waiting)
				for _, pending := range s.moves.creating {
					count += len(pending.waiting)
				}
				waiting <- count
			}})
			if got := await(t, waiting); got == 0 || got > 12 {
				t.Errorf("%d dead letters of %d bytes wait in memory", got, size)
			}
			if name == "deleted queue" {
				go c.c.Close()
				advance(time.Minute)
				go r.b.Delete(t.Context(), "q")
				advance(time.Second)
			}
			resume()
			advance(10 * time.Second)
			if got := r.depth(queueNamed(dlq)); got != n {
				t.Errorf("got %d dead letters, want %d", got, n)
			}
		})
	}
}
