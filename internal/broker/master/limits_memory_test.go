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
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

func (r *rig) resources() *resources { return &r.b.current().registry.resources }

// leave fills the account, so that it has room for n more bytes.
func (a *sharedAccount) leave(n int64) { a.add(a.limit() - a.bytes.Load() - n) }

// budgetRig returns a rig whose budget has the given size, with the buffers of a default node.
func budgetRig(t *testing.T, size int64) *rig {
	return newRig(t, func(c *Config) { c.Limits.Budget = budget.NewOfSize(limits.BaseMemory, size) })
}

// usedMemory returns the bytes that the accounts of a master can take from its budget.
func (r *rig) usedMemory() (n int64) {
	for _, u := range []budget.Use{budget.Requests, budget.Deliveries, budget.Transactions, budget.Objects, budget.Large} {
		n += r.b.Budget().Used(u)
	}
	return n
}

// exhaust takes all free memory, and returns the function that gives it back.
func (r *rig) exhaust() (giveBack func()) {
	a := r.b.Budget().Account(budget.Requests)
	a.Force(r.b.Budget().Size() - r.usedMemory())
	return func() { a.Give(a.Held()) }
}

// fillTransaction sends bodies of the given size in a new transaction until one is refused.
func (c *client) fillTransaction(size int) (tx broker.Tx, bytes int, refusal error) {
	tx, refusal = c.c.Begin()
	for body := make([]byte, size); refusal == nil; bytes += size {
		refusal = c.trySend(&message.Message{Destination: queueNamed("q"), Body: body}, tx)
	}
	return tx, bytes - size, refusal
}

func TestAllMemoryReturnsToTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := budgetRig(t, 64<<20)
		q, topic := queueNamed("q"), topicNamed("t")
		work := func(name string) []*client {
			stuck, slow, sender := r.connectSocket(), r.connectAs(broker.ConnInfo{ID: "ID:" + name, ClientID: name, Resumes: true}), r.connect(name+" sender")
			r.must(sender.c.SetWill(&broker.Will{Message: volatileMessage(topic, "gone"), Delay: time.Hour}, false))
			stuck.stuck.Store(true)
			stuck.subscribe(broker.Spec{Destination: topicNamed(">"), Prefetch: 1000})
			slow.subscribe(broker.Spec{Destination: q, Prefetch: 1000})
			slow.subscribe(broker.Spec{ID: "s", Destination: topic})
			slow.subscribe(broker.Spec{Destination: topic, DurableName: "d"})
			sender.c.AddProducer("p", q)
			sender.sends(q, 1, 100)
			sender.sendRetained("retained", name, 0)
			sender.send(scheduledAs(name), nil)
			for _, size := range []int{100 << 10, 2 << 20} {
				sender.sendBytes(topic, size)
			}
			await(t, stuck.got).Suspend()
			for _, end := range []func(broker.Tx, func(error)){broker.Tx.Commit, broker.Tx.Rollback, nil} {
				tx, err := sender.c.Begin()
				r.must(err)
				if sender.send(volatileMessage(q, "transacted"), tx); end != nil {
					r.must(wait(t, func(done func(error)) { end(tx, done) }))
				}
			}
			x := store.Xid{Global: name}
			sender.send(persistent(q, "prepared"), sender.begin(x))
			r.must(errorOf(sender.prepare(x)))
			synctest.Wait()
			return []*client{stuck, slow, sender}
		}
		for _, c := range work("closed") {
			c.c.Close()
		}
		advance(time.Second)
		memory, rs := r.b.Budget(), r.resources()
		left := memory.Used(budget.Deliveries) + memory.Used(budget.Large) + rs.connections.bytes.Load() + rs.endpoints.bytes.Load()
		if prepared := r.b.current().branches.memory.bytes.Load(); left != 0 || memory.Used(budget.Transactions) != prepared {
			t.Errorf("the closed connections keep %d bytes, and %d bytes of transactions", left, memory.Used(budget.Transactions)-prepared)
		}
		open := work("open")
		for _, u := range []budget.Use{budget.Deliveries, budget.Transactions, budget.Objects, budget.Large} {
			if memory.Used(u) <= 0 {
				t.Errorf("the workload has %d bytes of %v", memory.Used(u), u)
			}
		}
		r.b.Stop(broker.NotServing())
		for _, c := range open {
			c.c.Close()
		}
		synctest.Wait()
		if n := r.usedMemory(); n != 0 {
			t.Errorf("%d bytes remain after the term", n)
		}
	})
}

func TestLargeTransactionsLeaveRoomForOtherClients(t *testing.T) {
	r := budgetRig(t, 16<<20)
	for range 100 {
		r.connect("")
	}
	for range 2 {
		_, _, err := r.connect("").fillTransaction(64 << 10)
		wantLimit(t, err, "used by transactions")
	}
	small := r.connect("small")
	tx, err := small.c.Begin()
	r.must(err)
	small.subscribe(broker.Spec{Destination: queueNamed("new")})
	small.send(persistent(queueNamed("new"), "1"), tx)
	r.must(wait(t, tx.Commit))
	small.expect("1")
}

func TestDefaultBudgetHoldsTheLargestTransaction(t *testing.T) {
	_, bytes, err := newRig(t, nil).connect("").fillTransaction(1 << 20)
	if wantLimit(t, err, "transactionLimit"); bytes < 127<<20 {
		t.Errorf("the transaction has %d bytes", bytes)
	}
}

func TestDefaultBudgetHoldsTheDefaultLimits(t *testing.T) {
	const name, devices = 8, 5000
	for what, objects := range map[string]map[charge]int{
		"queues":    {chargeFor(resDestination, "", limits.QueueBytes, name, 0): limits.Destinations},
		"endpoints": {{kind: resConsumer, bytes: limits.ConsumerBytes + 2*name, endpoint: true}: limits.Consumers, producerCharge("", queueNamed("q")): limits.Producers},
		"devices": {
			{kind: resConnection, bytes: limits.ConnectionBytes}: devices, chargeFor(resDurable, "", limits.DurableBytes, name, 0): devices,
			chargeFor(resConsumer, "", limits.ConsumerBytes, name, 0): devices, chargeFor(resDestination, "", limits.TopicBytes, name, 0): 3 * devices,
		},
	} {
		t.Run(what, func(t *testing.T) {
			r := newRig(t, nil)
			for range 100 {
				r.connect("")
			}
			for c, n := range objects {
				for range n {
					r.must(errorOf(r.resources().take("create", c)))
				}
			}
		})
	}
}

// The previous master had more memory, and its queues exceed the whole budget of this one.
func TestStoredQueuesLeaveRoomForTheirConsumers(t *testing.T) {
	const size = 512 << 10
	r, q := newRig(t, nil), queueNamed("q0")
	a := r.connect("a")
	for i := range 2 * size / limits.QueueBytes {
		a.sends(queueNamed(fmt.Sprint("q", i)), 1, 1)
	}
	r.cfg.Limits.Budget = budget.NewOfSize(limits.BaseMemory, size)
	r.failover()
	a = r.connect("a")
	wantLimit(t, a.trySend(persistent(queueNamed("new"), "1"), nil), "broker.memory")
	wantLimit(t, a.trySubscribe(broker.Spec{Destination: queueNamed(">")}), "broker.memory")
	wantLimit(t, a.c.MayStoreSession(), "broker.memory")
	r.must(a.c.MayProduce(q))
	for i := 0; i < size/limits.ConnectionBytes && r.resources().connections.fits(limits.ConnectionBytes); i++ {
		r.connect("")
	}
	s := a.subscribe(broker.Spec{Destination: q})
	tx, err := a.c.Begin()
	r.must(err)
	settle(t, s, nil, a.expect("1")[0], broker.Outcome{}, tx)
	a.send(persistent(q, "reply"), tx)
	r.must(wait(t, tx.Commit))
	a.expect("reply")
}

func TestConnectionsLeaveRoomForTheirWork(t *testing.T) {
	r := budgetRig(t, 1<<20)
	a := r.connect("a")
	var err error
	for i := 0; i < 1<<20/limits.ConnectionBytes && err == nil; i++ {
		_, err = r.b.Connect(broker.ConnInfo{}, broker.DiscardOutlet{})
	}
	wantLimit(t, err, "broker.memory")
	r.must(errorOf(r.b.Connect(broker.ConnInfo{Trusted: true}, broker.DiscardOutlet{})))
	a.subscribe(broker.Spec{Destination: queueNamed("q")})
	a.sends(queueNamed("q"), 1, 1)
	a.expect("1")
}

func TestUnacknowledgedDeliveriesPauseTheirConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, depth = 2 << 20, 3000
		r, q := budgetRig(t, size), queueNamed("q")
		c := r.connect("c")
		s := c.subscribe(broker.Spec{Destination: q, Prefetch: depth})
		s.Mu.Lock()
		s.countUnacked(freeUnacked)
		s.Mu.Unlock()
		c.sends(q, 1, depth)
		synctest.Wait()
		var held []*broker.Delivery
		for len(c.got) > 0 {
			held = append(held, <-c.got)
			synctest.Wait()
		}
		if bytes := len(held) * ackBytes; bytes < size*2/5 || bytes > size*2/3 { // the last dispatch may exceed the limit
			t.Fatalf("the consumer holds %d of %d bytes", bytes, size)
		}
		c.subscribe(broker.Spec{Destination: queueNamed("batch"), Prefetch: 100})
		c.sends(queueNamed("batch"), 1, 100)
		for i := range 100 {
			c.expect(fmt.Sprint(i + 1))
		}
		ack(t, held[len(held)/2], true)
		c.expect(fmt.Sprint(len(held) + 1))
	})
}

func TestUnacknowledgedDeliveriesNearTheEnforcedLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, batch = 2 << 20, 300 // one batch has less than an eighth of the budget
		var near atomic.Bool
		near.Store(true)
		r, q := newRig(t, func(c *Config) {
			c.Limits.Budget, c.Limits.NearLimit = budget.NewOfSize(limits.BaseMemory, size), near.Load
		}), queueNamed("q")
		c, received := r.connect("c"), 0
		send := func(n int) {
			c.sends(q, 1, n)
			for synctest.Wait(); len(c.got) > 0; synctest.Wait() {
				<-c.got
				received++
			}
		}
		c.subscribe(broker.Spec{Destination: q, Prefetch: 10 * batch})
		if send(batch); received != batch {
			t.Fatalf("%d of %d messages have arrived, although they take little memory", received, batch)
		}
		send(batch)
		before := received
		if send(batch); received != before {
			t.Errorf("the consumer has received %d further messages", received-before)
		}
		near.Store(false)
		time.Sleep(budget.LongestPoll)
		if send(0); received != 3*batch {
			t.Errorf("%d of %d messages have arrived", received, 3*batch)
		}
	})
}

// A DUPS_OK subscriber acknowledges only after two thirds of its prefetch, whatever the other subscribers hold.
func TestBatchesOfAcknowledgementsCanComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, consumers, batch = 8 << 20, 50, 500
		r := budgetRig(t, size)
		var all []*client
		for range consumers {
			c := r.connect("")
			c.subscribe(broker.Spec{Destination: topicNamed("t"), Prefetch: batch})
			all = append(all, c)
		}
		r.connect("").sends(topicNamed("t"), 1, batch)
		for _, c := range all {
			for i := range batch {
				c.expect(fmt.Sprint(i + 1))
			}
		}
		r.connect("new").subscribe(broker.Spec{Destination: queueNamed("new")})
	})
}

func TestConsumerGoesOnWithoutFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth = 6
		r, q := newRig(t, nil), queueNamed("q")
		c, padding := r.connectSocket(), strings.Repeat("x", 4*queue.MinByteBudget)
		for i := range depth {
			c.send(&message.Message{ID: fmt.Sprint(i), Destination: q, Persistent: true, Body: fmt.Append(nil, i, padding)}, nil)
		}
		defer r.exhaust()()
		s := r.connectSocket()
		s.subscribe(broker.Spec{Destination: q, Prefetch: depth})
		for i := range depth {
			tx, err := s.c.Begin()
			r.must(err)
			d := s.expect(fmt.Sprint(i, padding))[0]
			r.must(wait(t, func(done func(error)) { d.Sub.Ack(d, false, tx, done) }))
			r.must(wait(t, tx.Commit))
		}
	})
}

func TestOneMessageForEachConnectionHasABound(t *testing.T) {
	const size, clients, body = 16 << 20, 100, 512 << 10
	for name, suspends := range map[string]bool{"unread": false, "suspended": true} {
		simulate(t, name, func(t *testing.T) {
			r, held := budgetRig(t, size), 0
			for i := range clients {
				c, q := r.connectSocket(), queueNamed(fmt.Sprint(i))
				c.stuck.Store(true)
				c.subscribe(broker.Spec{Destination: q})
				c.send(&message.Message{ID: fmt.Sprint(i), Destination: q, Persistent: true, Body: make([]byte, body)}, nil)
				if synctest.Wait(); len(c.got) > 0 {
					if held += body; suspends {
						(<-c.got).Suspend()
					}
				}
			}
			if held < size/4 || held > size {
				t.Errorf("the clients hold %d bytes, and the budget has %d", held, size)
			}
		})
	}
}

// The subscribers of a topic share a body, so its size must not count once for each of them.
func TestFanOutLeavesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, clients = 32 << 20, 300
		r := budgetRig(t, size)
		var all []*client
		for range clients {
			c := r.connectSocket()
			c.stuck.Store(true)
			c.subscribe(broker.Spec{Destination: topicNamed("t")})
			all = append(all, c)
		}
		r.connect("").sendBytes(topicNamed("t"), 100<<10)
		for _, c := range all {
			await(t, c.got)
		}
		if used := r.usedMemory(); used > size/2 {
			t.Errorf("%d of %d bytes are used", used, size)
		}
	})
}

func TestQueueWithoutAConsumerPaysForItsMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := budgetRig(t, 64<<20), queueNamed("q")
		c, objects := r.connect("c"), r.resources().objects
		c.send(persistent(q, "stored"), nil)
		synctest.Wait()
		before := objects.bytes.Load()
		c.send(volatileMessage(q, "in memory"), nil)
		if synctest.Wait(); objects.bytes.Load() != before+limits.MachineBytes {
			t.Errorf("the objects have grown by %d bytes, want %d", objects.bytes.Load()-before, limits.MachineBytes)
		}
		c.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		if synctest.Wait(); objects.bytes.Load() != before {
			t.Errorf("with a consumer, the objects have grown by %d bytes", objects.bytes.Load()-before)
		}
	})
}

// A shard can be slower than the log, for example with many selectors. Its backlog must then hold the senders back.
func TestSlowShardHoldsBackPersistentSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fitting = 20
		r, q := newRig(t, func(c *Config) { c.Shards = 1 }), queueNamed("q")
		c, resume := r.connect("c"), make(chan struct{})
		c.send(persistent(q, "creates the queue"), nil)
		synctest.Wait()
		r.b.current().work.limit = (fitting - 1) * copyWeight
		r.b.current().shards[0].inbox.post(event{kind: evFunc, call: func() { <-resume }})
		var confirmed atomic.Int64
		go func() {
			for range 3 * fitting {
				if err := c.trySend(persistent(q, "x"), nil); err != nil {
					t.Error(err)
				}
				confirmed.Add(1)
			}
		}()
		if synctest.Wait(); confirmed.Load() != fitting {
			t.Errorf("%d tiny messages wait for the shard, want %d", confirmed.Load(), fitting)
		}
		close(resume)
		if synctest.Wait(); confirmed.Load() != 3*fitting {
			t.Errorf("only %d sends were confirmed", confirmed.Load())
		}
	})
}

func TestSubscribersShareABodyFromTheSpill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := spillRig(t, 4000, func(*Config) {})
		topic, sender, subscribers := topicNamed("t"), r.connect("sender"), []*client{r.connect("a"), r.connect("b")}
		for _, c := range subscribers {
			c.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
		}
		const count = 5
		for range count {
			m := sized(topic, 10_000)
			m.Persistent = false
			sender.send(m, nil)
		}
		for i := range count {
			var bodies [][]byte
			for _, c := range subscribers {
				d := await(t, c.got)
				bodies = append(bodies, d.Message.Body)
				ack(t, d, false)
				synctest.Wait()
			}
			if i == count-1 && &bodies[0][0] != &bodies[1][0] {
				t.Error("each subscriber has its own copy of the body")
			}
		}
	})
}

// Requests wait for the log with the weight of all their copies, because those appear together.
func TestCopiesForSubscribersWeighBeforeTheyExist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subscribers = 10
		r, topic := newRig(t, nil), topicNamed("t")
		for range subscribers {
			r.connect("").subscribe(broker.Spec{Destination: topic})
		}
		c := r.connect("c")
		c.send(persistent(queueNamed("q"), "creates the queue"), nil)
		synctest.Wait()
		resume := r.log.pause()
		r.must(c.c.Send(broker.Producer{}, persistent(queueNamed("q,topic://t"), "x"), nil, nil))
		weight := r.b.current().work.bytes.Load()
		resume()
		if want := int64(sendWeight + (1+subscribers)*copyWeight); weight != want {
			t.Errorf("the send weighs %d bytes, want %d", weight, want)
		}
		if synctest.Wait(); r.b.current().work.bytes.Load() != 0 {
			t.Errorf("%d bytes are left", r.b.current().work.bytes.Load())
		}
	})
}
