package master

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A bodyCounter counts the bodies that the master reads.
type bodyCounter struct {
	Store
	reads atomic.Int64
}

func (s *bodyCounter) Body(q store.QueueID, st *store.Stored) ([]byte, error) {
	s.reads.Add(1)
	return s.Store.Body(q, st)
}

func TestBacklogsOfManyQueuesShareTheMemory(t *testing.T) {
	const limit, queues, depth = 256 << 10, 100, 4
	body := strings.Repeat("x", 12800)
	name := func(i int) message.Destination { return queueNamed(fmt.Sprint("q.", i)) }
	each := func(selector string) func(*client) {
		return func(c *client) {
			for i := range queues {
				c.subscribe(broker.Spec{Destination: name(i), Prefetch: 1, Selector: selector})
			}
		}
	}
	for shape, subscribe := range map[string]func(*client){
		"wildcard":  func(c *client) { c.subscribe(broker.Spec{Destination: queueNamed("q.>"), Prefetch: 1}) },
		"consumers": each(""),
		"selectors": each("JMSPriority >= 0"),
	} {
		simulate(t, shape, func(t *testing.T) {
			var st bodyCounter
			r, _ := spillRig(t, 4<<20, func(c *Config) { st.Store, c.Store, c.Limits.Memory = c.Store, &st, limit })
			c := r.connect("")
			for i := range queues * depth {
				c.send(persistent(name(i%queues), body), nil)
			}
			r.failover()
			c = r.connect("")
			subscribe(c)
			served := map[message.Destination]int{}
			for i := range queues * depth {
				synctest.Wait()
				if used := r.b.Usage().Memory; used > limit {
					t.Fatalf("after %d deliveries, the queues hold %d bytes, and the limit is %d", i, used, limit)
				}
				d := await(t, c.got)
				if served[d.Destination]++; i == 2*queues && len(served) < queues {
					t.Errorf("only %d queues have delivered in two rounds", len(served))
				}
				ack(t, d, false)
			}
			if n := st.reads.Load(); n > 3*queues*depth {
				t.Errorf("%d reads for %d messages", n, queues*depth)
			}
		})
	}
}

func TestNonPersistentBacklogsShareTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, topics, depth = 256 << 10, 100, 4
		r, _ := spillRig(t, 4<<20, func(c *Config) { c.Limits.Memory = limit })
		c, body := r.connect(""), strings.Repeat("x", 12800)
		for i := range topics {
			c.subscribe(broker.Spec{Destination: topicNamed(fmt.Sprint(i)), Prefetch: 1})
		}
		for i := range topics * depth {
			c.send(volatileMessage(topicNamed(fmt.Sprint(i%topics)), body), nil)
			synctest.Wait()
		}
		if used := r.b.Usage().Memory; used > 2*limit {
			t.Errorf("the subscriptions hold %d bytes, and the limit is %d", used, limit)
		}
		for range topics * depth {
			ack(t, await(t, c.got), false)
		}
	})
}

func TestClientsThatDoNotReadShareTheMemory(t *testing.T) {
	const clients, depth, size = 20, 40, 32 << 10
	for name, browse := range map[string]bool{"consumers": false, "browsers": true} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.Limits.Budget = budget.NewOfSize(limits.BaseMemory, 5*broker.MaxUnwritten) })
			var stuck []*client
			held := 0
			for i := range clients {
				c, q := r.connect(""), queueNamed(fmt.Sprint(i))
				for range depth {
					c.send(persistent(q, strings.Repeat("x", size)), nil)
				}
				c.stuck.Store(true)
				c.subscribe(broker.Spec{Destination: q, Prefetch: 1000, Browser: browse})
				synctest.Wait()
				stuck, held = append(stuck, c), held+len(c.got)*size
			}
			if most := 2*broker.MaxUnwritten + clients*(queue.MinByteBudget+size); held > most {
				t.Errorf("the clients hold %d bytes, want at most %d", held, most)
			}
			for range depth {
				await(t, stuck[clients-1].got).Written()
			}
			for _, c := range stuck[:clients-1] {
				c.c.Close()
			}
			if n := stuck[clients-1].c.(*localConn).room.Limit(); n != broker.MaxUnwritten {
				t.Errorf("after the others have left, a connection's limit is %d", n)
			}
		})
	}
}

// A socketClient is a client whose large deliveries take turns.
type socketClient struct{ *client }

func (c socketClient) WriteStalled() bool { return c.stuck.Load() }

func (r *rig) connectSocket() *client {
	o := &client{t: r.t, got: make(chan *broker.Delivery, maxUnread), closed: make(chan error, 1)}
	c, err := r.b.Connect(broker.ConnInfo{Protocol: "test"}, socketClient{o})
	r.must(err)
	o.c = c
	return o
}

func TestLargeDeliveriesTakeTurns(t *testing.T) {
	large := strings.Repeat("x", 2*budget.FreeInput)
	persistent := func(d message.Destination, body string) *message.Message {
		return &message.Message{ID: body[:5], Destination: d, Persistent: true, Body: []byte(body)}
	}
	smallPool := func(c *Config) {
		c.Limits.Budget, c.Limits.Memory = budget.NewOfSize(8<<20, 4<<20), limits.MessageMemory.Base
	}
	simulate(t, "different messages", func(t *testing.T) {
		r := newRig(t, smallPool)
		busy, stuck, patient := r.connectSocket(), r.connectSocket(), r.connectSocket()
		busy.stuck.Store(true)
		stuck.stuck.Store(true)
		for i, c := range []*client{busy, stuck, patient} {
			q := queueNamed(fmt.Sprint(i))
			c.subscribe(broker.Spec{Destination: q})
			r.connect("").send(persistent(q, fmt.Sprint(i, large)), nil)
			synctest.Wait()
		}
		patient.subscribe(broker.Spec{Destination: queueNamed("small")})
		patient.sends(queueNamed("small"), 1, 1)
		patient.expect("1")
		advance(3 * budget.StallTime)
		wantKind(t, await(t, stuck.closed), broker.KindResourceLimit)
		stuck.c.Close()
		patient.expect(fmt.Sprint(2, large))
		if len(busy.closed) > 0 {
			t.Error("a consumer was disconnected although the node had room for its message")
		}
	})
	simulate(t, "one message", func(t *testing.T) {
		r := newRig(t, smallPool)
		all := []*client{r.connectSocket(), r.connectSocket(), r.connectSocket()}
		for _, c := range all {
			c.stuck.Store(true)
			c.subscribe(broker.Spec{Destination: topicNamed("t")})
		}
		r.connect("").send(persistent(topicNamed("t"), large), nil)
		for _, c := range all {
			c.expect(large)
		}
	})
	simulate(t, "competing consumers", func(t *testing.T) {
		r, q := newRig(t, smallPool), queueNamed("q")
		first, sender := r.connectSocket(), r.connect("")
		first.stuck.Store(true)
		first.subscribe(broker.Spec{Destination: queueNamed("first")})
		sender.send(persistent(queueNamed("first"), "first"+large), nil)
		for range 3 {
			r.connectSocket().subscribe(broker.Spec{Destination: q})
		}
		sender.send(persistent(q, large), nil)
		synctest.Wait()
		await(t, first.got).Written()
		advance(time.Second)
		if h := r.cfg.Limits.Budget.Hold(budget.Deliver, nil); !h.Carry([]byte(large)) {
			t.Error("a consumer has kept its turn, although another one has got the message")
		}
	})
}

func TestRetroactiveBuffersShareTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 256 << 10
		r := newRig(t, func(c *Config) {
			withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverCount })(c)
			c.Limits.Memory = limit
		})
		c := r.connect("")
		for i := range 500 {
			c.send(volatileMessage(topicNamed(fmt.Sprint(i%50)), strings.Repeat("x", 2000)), nil)
		}
		synctest.Wait()
		if used := r.b.Usage().Memory; used > limit || used < limit/2 {
			t.Errorf("the topics hold %d bytes, and the limit is %d", used, limit)
		}
	})
}
