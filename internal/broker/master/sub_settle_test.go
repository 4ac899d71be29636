package master

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/seed"
)

func settle(t *testing.T, s broker.Subscription, first, last *broker.Delivery, how broker.Outcome, tx broker.Tx) {
	t.Helper()
	from := uint64(0)
	if first != nil {
		from = first.ID
	}
	if err := wait(t, func(done func(error)) { s.Settle(from, last.ID, how, tx, done) }); err != nil {
		t.Fatal(err)
	}
}

// Settling a range of delivery IDs affects only the deliveries in the range that are still
// outstanding.
func TestSettleRanges(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 6)
	s := a.subscribe(broker.Spec{Destination: q})
	d := a.expect("1", "2", "3", "4", "5", "6")
	settle(t, s, d[2], d[3], broker.Outcome{}, nil)
	if n := r.depth(q); n != 4 {
		t.Fatalf("%d pending, want 4", n)
	}
	settle(t, s, d[1], d[4], broker.Outcome{}, nil)
	settle(t, s, d[1], d[4], broker.Outcome{}, nil) // a repeated acknowledgement
	if n := r.depth(q); n != 2 {
		t.Fatalf("%d pending, want 2", n)
	}
	settle(t, s, nil, d[5], broker.Outcome{}, nil)
	if n := r.depth(q); n != 0 {
		t.Fatalf("%d pending, want 0", n)
	}
}

// Each outcome determines the message's next queue, its redelivered flag and its delivery count.
func TestOutcomes(t *testing.T) {
	for _, test := range []struct {
		how    broker.Outcome
		marked bool
		count  uint32
		dead   string // the expected dead letter cause
	}{
		{how: broker.Outcome{Result: broker.Unread}},
		{how: broker.Outcome{Result: broker.Returned}, marked: true},
		{how: broker.Outcome{Result: broker.Failed}, marked: true, count: 1},
		{how: broker.Outcome{Result: broker.Rejected}, dead: "Rejected by the consumer"},
		{how: broker.Outcome{Result: broker.Poisoned, Cause: "seven times"}, dead: "seven times"},
		{how: broker.Outcome{Result: broker.Expired}, dead: "java.lang.Throwable: Message Expired. Expiration:9000000000000"},
	} {
		for _, within := range []string{"no transaction", "a transaction"} {
			t.Run(within, func(t *testing.T) {
				r := newRig(t, nil)
				q := queueNamed("q")
				a, b := r.connect(""), r.connect("")
				m := persistent(q, "1")
				m.Expiration = 9_000_000_000_000
				a.send(m, nil)
				s := a.subscribe(broker.Spec{Destination: q})
				d := a.expect("1")[0]
				if within == "a transaction" {
					tx, err := a.c.Begin()
					if err != nil {
						t.Fatal(err)
					}
					settle(t, s, d, d, test.how, tx)
					a.nothing(r)
					if err := wait(t, tx.Commit); err != nil {
						t.Fatal(err)
					}
				} else {
					settle(t, s, d, d, test.how, nil)
				}
				if test.dead != "" {
					b.subscribe(broker.Spec{Destination: queueNamed("ActiveMQ.DLQ")})
					if cause, _ := b.expect("1")[0].Message.Property(propCause); cause != test.dead {
						t.Fatalf("%+v: dead-lettered with cause %q", test.how, cause)
					}
					return
				}
				if d := a.expect("1")[0]; d.Redelivered != test.marked || d.Count != test.count {
					t.Fatalf("%+v: redelivered %v, count %d", test.how, d.Redelivered, d.Count)
				}
			})
		}
	}
}

// The result Received returns credit without settling the delivery. The result Retrying raises the
// delivery count while the client keeps the message.
func TestReceivedAndRetrying(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 4)
	s := a.subscribe(broker.Spec{Destination: q, Prefetch: 2, Redelivers: true})
	d := a.expect("1", "2")
	a.nothing(r)
	settle(t, s, nil, d[0], broker.Outcome{Result: broker.Received}, nil)
	a.expect("3")
	settle(t, s, nil, d[0], broker.Outcome{}, nil)
	a.nothing(r) // the credit was already returned
	settle(t, s, d[1], d[1], broker.Outcome{Result: broker.Retrying}, nil)
	settle(t, s, d[1], d[1], broker.Outcome{Result: broker.Retrying}, nil)
	a.c.Close()
	b := r.connect("")
	b.subscribe(broker.Spec{Destination: q})
	for i, d := range b.expect("2", "3", "4") {
		if want := []uint32{2, 0, 0}[i]; d.Count != want {
			t.Errorf("%s has %d failed deliveries, want %d", bodyOf(d), d.Count, want)
		}
	}
}

// With Redelivers, a rollback leaves the deliveries with their client, which can settle them again.
func TestRollbackLeavesDeliveriesWithTheirClient(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	a, b := r.connect(""), r.connect("")
	a.sends(q, 1, 3)
	s := a.subscribe(broker.Spec{Destination: q, Prefetch: 2, Redelivers: true})
	d := a.expect("1", "2")
	b.subscribe(broker.Spec{Destination: q, Prefetch: 10})
	b.expect("3")
	for range 9 {
		tx, err := a.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		settle(t, s, nil, d[1], broker.Outcome{}, tx)
		settle(t, s, nil, d[0], broker.Outcome{}, tx) // the transaction already holds this delivery
		if err := wait(t, tx.Rollback); err != nil {
			t.Fatal(err)
		}
	}
	b.nothing(r)
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	ack(t, d[0], false)
	settle(t, s, d[1], d[1], broker.Outcome{}, tx)
	wantKind(t, wait(t, func(done func(error)) { s.Ack(d[1], false, nil, done) }), broker.KindInUse)
	a.c.Close()
	if d := b.expect("2")[0]; d.Count != 1 {
		t.Errorf("%d failed deliveries, want one for the rollbacks and none for the lost connection", d.Count)
	}
}

// A commit fails if the transaction has acknowledged a delivery that is no longer outstanding.
func TestCommitOfWhatIsNotOutstanding(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	a, b := r.connect(""), r.connect("")
	a.sends(q, 1, 2)
	s := a.subscribe(broker.Spec{Destination: q, Redelivers: true})
	d := a.expect("1", "2")
	settle(t, s, d[0], d[0], broker.Outcome{Result: broker.Unread}, nil)
	a.expect("1")
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	settle(t, s, d[1], d[1], broker.Outcome{}, tx)
	settle(t, s, d[0], d[0], broker.Outcome{}, tx)
	a.send(persistent(queueNamed("out"), "never"), tx)
	wantKind(t, wait(t, tx.Commit), broker.KindTxRolledBack)
	b.subscribe(broker.Spec{Destination: queueNamed("out")})
	b.nothing(r)
	ack(t, d[1], false)
	select {
	case err := <-a.closed:
		t.Fatalf("the connection has ended: %v", err)
	default:
	}
}

// After Fail, the commit fails with the first cause.
func TestFailedTransaction(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	a.send(persistent(queueNamed("q"), "never"), tx)
	cause := errors.New("refused")
	tx.Fail(cause)
	tx.Fail(errors.New("another"))
	a.send(persistent(queueNamed("q"), "never"), tx)
	err = wait(t, tx.Commit)
	wantKind(t, err, broker.KindTxRolledBack)
	if !errors.Is(err, cause) {
		t.Errorf("%v does not wrap the cause", err)
	}
	if n := r.depth(queueNamed("q")); n != 0 {
		t.Errorf("%d messages were sent", n)
	}
	if n := r.b.Budget().Used(budget.Transactions); n != 0 {
		t.Errorf("%d bytes are counted", n)
	}
}

// BenchmarkTransactedAcks checks that the cost of a cumulative acknowledgement does not grow with
// the size of the transaction.
func BenchmarkTransactedAcks(b *testing.B) {
	r := newRig(b, nil)
	q := queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, b.N)
	s := a.subscribe(broker.Spec{Destination: q, Prefetch: 100, Redelivers: true})
	tx, err := a.c.Begin()
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		select {
		case d := <-a.got:
			s.Ack(d, true, tx, nil)
		case <-time.After(testTimeout):
			b.Fatal("timed out waiting for a delivery")
		}
	}
	if err := wait(b, tx.Commit); err != nil {
		b.Fatal(err)
	}
}

// CloseAfter sets the redelivered flag and counts a failure only for the messages that the client
// has seen.
func TestCloseAfter(t *testing.T) {
	for _, test := range []struct {
		last   func(d []*broker.Delivery) int64
		marked []bool
		counts []uint32
	}{
		{func([]*broker.Delivery) int64 { return broker.NothingDelivered }, []bool{true, false, false, false}, []uint32{1, 0, 0, 0}},
		{func(d []*broker.Delivery) int64 { return int64(d[2].ID) }, []bool{true, true, true, false}, []uint32{1, 1, 1, 0}},
		{func([]*broker.Delivery) int64 { return broker.DeliveriesUnknown }, []bool{true, true, true, true}, []uint32{1, 0, 0, 0}},
	} {
		r := newRig(t, nil)
		q := queueNamed("q")
		a := r.connect("")
		a.sends(q, 1, 4)
		s := a.subscribe(broker.Spec{Destination: q, Redelivers: true})
		d := a.expect("1", "2", "3", "4")
		tx, err := a.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		settle(t, s, nil, d[0], broker.Outcome{}, tx)
		if err := wait(t, tx.Rollback); err != nil {
			t.Fatal(err)
		}
		if err := wait(t, func(done func(error)) { s.CloseAfter(test.last(d), done) }); err != nil {
			t.Fatal(err)
		}
		a.subscribe(broker.Spec{Destination: q})
		for i, d := range a.expect("1", "2", "3", "4") {
			if d.Redelivered != test.marked[i] || d.Count != test.counts[i] {
				t.Errorf("%d: redelivered %v, count %d, want %v and %v", i+1, d.Redelivered, d.Count, test.marked, test.counts)
			}
		}
	}
}

func TestStatsOfConsumers(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("a")
	q := queueNamed("q")
	a.sends(q, 1, 3)
	s := a.subscribe(broker.Spec{Destination: q, Prefetch: 2, ID: "ID:mine"})
	ack(t, a.expect("1", "2")[0], false)
	a.expect("3")
	s.SetPrefetch(5)
	if _, err := a.c.Session().Begin(); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	got := r.b.Consumers()
	if len(got) != 1 || got[0].ID != "ID:mine" || got[0].Prefetch != 5 || got[0].Outstanding != 2 || got[0].Dispatched != 3 || got[0].Dequeued != 1 {
		t.Errorf("%+v", got)
	}
	if c := r.b.Connections()[0]; c.Subscriptions != 1 || c.Transactions != 1 || c.Producers != 1 {
		t.Errorf("%+v", c)
	}
}

// A browser receives further messages if its client only reports them as Received, as it does in a
// transaction.
func TestBrowserInATransaction(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 5)
	s := a.subscribe(broker.Spec{Destination: q, Browser: true, Prefetch: 2})
	var last uint64
	for i := range 5 {
		last = a.expect(fmt.Sprint(i + 1))[0].ID
		s.Settle(0, last, broker.Outcome{Result: broker.Received}, nil, nil)
	}
	a.expect("end")
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	s.Settle(0, last, broker.Outcome{}, tx, nil)
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	if n := r.depth(q); n != 5 {
		t.Fatalf("%d messages are left", n)
	}
}

// firstDelay exceeds testTimeout, so that a wait for a delivery cannot outlast the delay.
const firstDelay = testTimeout + time.Minute

// delayRig returns a broker that redelivers twice, after firstDelay and after twice that time.
func delayRig(t *testing.T, change func(*policy.Policy)) *rig {
	return newRig(t, func(c *Config) {
		c.Policies.DefaultRedelivery = &policy.Redelivery{Max: 2, Delay: firstDelay, BackOff: 2}
		if change != nil {
			c.Policies.Default = &policy.Entry{Policy: policyWith(change)}
		}
	})
}

func rejectDelivery(t *testing.T, d *broker.Delivery) {
	t.Helper()
	if err := wait(t, func(done func(error)) { reject(d, done) }); err != nil {
		t.Fatal(err)
	}
}

// consumeAfterFailover triggers a failover and subscribes at the new master.
func (r *rig) consumeAfterFailover(spec broker.Spec) *client {
	r.failover()
	c := r.connect("c")
	c.subscribe(spec)
	return c
}

// advance lets fake time pass, and waits for its effects.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// storedRecords returns the number of queue state records in the store.
func (r *rig) storedRecords() uint64 {
	synctest.Wait()
	info, _ := r.st.Queue(r.b.current().retained.box.id)
	return info.Depth
}

func TestRedeliveryDelaySurvivesFailovers(t *testing.T) {
	for name, spec := range map[string]broker.Spec{
		"queue":    {Destination: queueNamed("q")},
		"selector": {Destination: queueNamed("q"), Selector: "JMSPriority = 4"},
		"durable":  {Destination: topicNamed("t"), DurableName: "d"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := delayRig(t, nil)
				c := r.connect("c")
				c.subscribe(spec)
				c.send(persistent(spec.Destination, "x"), nil)
				d := c.expect("x")[0]
				for i, delay := range []time.Duration{firstDelay, 2 * firstDelay} {
					rejectDelivery(t, d) // the confirmation alone guarantees that the delay is stored
					r.consumeAfterFailover(spec)
					advance(delay - time.Minute)
					c = r.consumeAfterFailover(spec)
					advance(time.Minute - time.Second)
					c.nothing(r)
					advance(time.Second)
					if d = c.expect("x")[0]; d.Count != uint32(i+1) || d.RedeliveryDelay != delay {
						t.Fatalf("attempt %d: count %d, delay %v", i+1, d.Count, d.RedeliveryDelay)
					}
				}
				rejectDelivery(t, r.consumeAfterFailover(spec).expect("x")[0])
				r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 })
				if n := r.storedRecords(); n != 0 {
					t.Fatalf("%d records are left", n)
				}
			})
		})
	}
}

// The expected counts are those of ActiveMQ 5.15.3 and 5.18.3 behind a Java client with default settings.
func TestBrokerAndClientCountAttemptsSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delayRig(t, nil)
		c := r.connect("c")
		s := c.subscribe(broker.Spec{Destination: queueNamed("q")})
		c.send(persistent(queueNamed("q"), "x"), nil)
		var counts []uint32
		for range 3 {
			d := c.expect("x")[0]
			counts = append(counts, d.Count)
			for range 6 - d.Count {
				s.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Retrying}, nil, nil)
			}
			rejectDelivery(t, d)
			advance(2 * firstDelay)
		}
		if !slices.Equal(counts, []uint32{0, 1, 2}) || r.depth(queueNamed("ActiveMQ.DLQ")) != 1 {
			t.Fatalf("counts %v, %d dead letters", counts, r.depth(queueNamed("ActiveMQ.DLQ")))
		}
	})
}

func TestDelayKeepsOrderAcrossFailover(t *testing.T) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := delayRig(t, func(p *policy.Policy) { p.StrictOrder = strict })
				spec := broker.Spec{Destination: queueNamed("q")}
				c := r.connect("c")
				c.subscribe(spec)
				send := func(body, group string) {
					m := persistent(spec.Destination, body)
					m.GroupID = group
					c.send(m, nil)
				}
				send("a1", "a")
				rejectDelivery(t, c.expect("a1")[0])
				send("a2", "a")
				send("b1", "b")
				c = r.consumeAfterFailover(spec)
				if !strict {
					c.expect("b1")
				}
				c.nothing(r)
				advance(firstDelay)
				c.expect("a1", "a2")
			})
		})
	}
}

func TestDelayRecordsEndWithTheirMessages(t *testing.T) {
	q := queueNamed("q")
	for name, remove := range map[string]func(*rig) error{
		"purge":  func(r *rig) error { return r.b.Purge(context.Background(), q.Name) },
		"delete": func(r *rig) error { return r.b.Delete(context.Background(), q.Name) },
		"older master": func(r *rig) error {
			var b store.Batch
			box, _ := r.b.current().registry.lookupQueue("test", q.Name)
			b.Remove(box.id, store.Pos{Seq: 1})
			_, err := r.b.current().retained.state.propose(&b)
			r.failover()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := delayRig(t, nil)
				c := r.connect("c")
				c.subscribe(broker.Spec{Destination: q})
				c.send(persistent(q, "x"), nil)
				rejectDelivery(t, c.expect("x")[0])
				c.c.Close()
				if n := r.storedRecords(); n != 1 {
					t.Fatalf("%d records, want 1", n)
				}
				if err := remove(r); err != nil {
					t.Fatal(err)
				}
				if n := r.storedRecords(); n != 0 {
					t.Fatalf("%d records are left", n)
				}
			})
		})
	}
}

func FuzzStateRecord(f *testing.F) {
	f.Add("7 2/1700000000000 m0/12")
	f.Add("7 cached sregion = 'eu'")
	f.Fuzz(func(t *testing.T, name string) {
		rec := parseStateRecord(name)
		if rec == nil {
			return
		}
		parsePair(rec.value, 32)
		m, err := message.DecodeHeader(rec.note().AppendHeader(nil))
		if err != nil {
			t.Fatal(err)
		}
		if again := parseStateRecord(m.ID); again == nil || *again != *rec {
			t.Fatalf("%+v is read back as %+v", rec, again)
		}
	})
}

// Lost connections remove only the oldest message, however each connection ends and whatever the consumer held.
func TestLostConnectionsSparePrefetchedMessages(t *testing.T) {
	const messages, mostLosses = 10, 14
	q := queueNamed("q")
	for name, test := range map[string]struct {
		spec      broker.Spec
		volatile  bool
		stuck     bool // the client reads nothing
		failovers bool
	}{
		"persistent":        {spec: broker.Spec{Destination: q}, failovers: true},
		"non-persistent":    {spec: broker.Spec{Destination: q}, volatile: true},
		"durable":           {spec: broker.Spec{Destination: topicNamed("t"), DurableName: "d"}, failovers: true},
		"durable, volatile": {spec: broker.Spec{Destination: topicNamed("t"), DurableName: "d"}, volatile: true},
		"never read":        {spec: broker.Spec{Destination: q}, stuck: true, failovers: true},
		"no redeliveries":   {spec: broker.Spec{Destination: queueNamed("strict")}, failovers: true},
		"several queues":    {spec: broker.Spec{Destination: queueNamed("q,other")}, failovers: true},
		"with a delay":      {spec: broker.Spec{Destination: queueNamed("late")}, volatile: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Entries = []policy.Entry{
					{Pattern: "strict", Policy: policyWith(func(p *policy.Policy) { p.MaxRedeliveries = 0 })},
					{Pattern: "late", Policy: policyWith(func(p *policy.Policy) { p.RedeliveryDelay = 1 << 40 })},
				}
			})
			connect := func() *client {
				o := r.connect("consumer")
				o.stuck.Store(test.stuck)
				return o
			}
			o := connect()
			o.subscribe(test.spec)
			o.c.Close()
			p := r.connect("")
			to := test.spec.Destination
			if to.Composite() {
				to = q
			}
			for i := range messages {
				m := persistent(to, fmt.Sprint(i))
				m.Persistent = !test.volatile
				if err := p.c.Send(broker.Producer{}, m, nil, nil); err != nil {
					t.Fatal(err)
				}
			}
			r.quiet()
			next := 1
			for i := 0; ; i++ {
				o = connect()
				s := o.subscribe(test.spec)
				d := await(t, o.got)
				if deliveryOf(d).probed {
					ack(t, d, false)
					next++
					d = await(t, o.got)
				}
				if bodyOf(d) != "0" {
					s.Close(nil)
					o.c.Close()
					break
				} else if i == mostLosses {
					t.Fatalf("the oldest message is still delivered, with the count %d", d.Count)
				}
				switch i % 4 {
				case 1:
					tx, err := o.c.Begin()
					if err != nil {
						t.Fatal(err)
					}
					s.Ack(d, true, tx, nil)
				case 2:
					o.local().Fail(errors.New("broker error"))
				case 3:
					if test.failovers && i == 3 {
						r.failover()
					}
				}
				o.c.Close()
			}
			o = connect()
			o.stuck.Store(false)
			o.subscribe(test.spec)
			for i := next; i < messages; i++ {
				d := o.expect(fmt.Sprint(i))[0]
				if d.Count > 0 {
					t.Fatalf("%d has %d failed deliveries", i, d.Count)
				}
				d.Sub.Ack(d, false, nil, nil)
			}
			o.nothing(r)
			r.untilDepth("ActiveMQ.DLQ", func(n uint64) bool { return n == 1 || n == 0 && test.volatile })
		})
	}
}

func TestDelayedRedeliveryHasPluginProperties(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.RedeliveryDelay, p.MaxRedeliveries = time.Millisecond, 1 })}
	})
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: queueNamed("q,ActiveMQ.DLQ")})
	a.sends(queueNamed("q"), 1, 1)
	d := a.expect("1")[0]
	for _, queue := range []string{"q", "ActiveMQ.DLQ"} {
		reject(d, nil)
		d = await(t, a.got)
		delay, _ := d.Message.Property("redeliveryDelay")
		if job, _ := d.Message.Property(propJob); d.Destination.Name != queue || delay != int64(1) || job != "ID:1" {
			t.Errorf("%s delivers the properties %v", d.Destination, d.Message.Properties)
		}
	}
}

// A consumer that does not wait for its acknowledgements cannot outrun the log without limit, and it
// does not delay other queues.
func TestUnloggedAcknowledgementsAreBounded(t *testing.T) {
	const prefetch, total = 1000, maxUnlogged + 4000
	for name, settle := range map[string]func(*client, *broker.Delivery){
		"acknowledgement": func(_ *client, d *broker.Delivery) { d.Sub.Ack(d, true, nil, nil) },
		"commit": func(c *client, d *broker.Delivery) {
			tx, err := c.c.Begin()
			if err != nil {
				c.t.Fatal(err)
			}
			d.Sub.Ack(d, true, tx, nil)
			tx.Commit(nil)
		},
		"prepare": func(c *client, d *broker.Delivery) {
			x := store.Xid{Format: 1, Global: fmt.Sprint(d.ID), Branch: "b"}
			d.Sub.Ack(d, true, c.begin(x), nil)
			c.c.Prepare(x, func(bool, error) { go c.c.CommitBranch(x, false, func(error) {}) })
		},
		"note": func(_ *client, d *broker.Delivery) { d.Sub.Settle(0, d.ID, broker.Outcome{Note: "n"}, nil, nil) },
	} {
		simulate(t, name, func(t *testing.T) {
			if name != "acknowledgement" && !seed.Long() {
				t.Skip("make suite NAME=store runs this large test")
			}
			r := newRig(t, nil)
			deep, light := queueNamed("deep"), queueNamed("light")
			r.connect("").sends(deep, 1, total)
			r.connect("").sends(light, 1, 2)
			r.cfg.RecoveryID = "restored" // the messages then need no marks, which would also stop the dispatch
			r.failover()
			c, other := r.connect("c"), r.connect("")
			received := 0
			drain := func() {
				for synctest.Wait(); len(c.got) > 0; synctest.Wait() {
					var last *broker.Delivery
					for len(c.got) > 0 {
						received++
						last = c.expect(fmt.Sprint(received))[0]
					}
					settle(c, last)
				}
			}
			c.subscribe(broker.Spec{Destination: deep, Prefetch: prefetch})
			settle(c, c.expect("1")[0]) // a first note creates its store
			received++
			r.quiet()
			other.subscribe(broker.Spec{Destination: light, Prefetch: 1})
			first := other.expect("1")[0]

			resume := r.log.pause()
			if drain(); received <= maxUnlogged || received > maxUnlogged+2*prefetch {
				t.Errorf("got %d deliveries while the log stood still, want a little more than %d", received, maxUnlogged)
			}
			first.Sub.Ack(first, false, nil, nil)
			second := other.expect("2")[0]
			resume()
			ack(t, second, false)
			if drain(); received != total || r.depth(deep) != 0 || r.b.current().unlogged.Load() != 0 {
				t.Errorf("got %d deliveries, a depth of %d and %d unlogged acknowledgements, want %d, 0 and 0",
					received, r.depth(deep), r.b.current().unlogged.Load(), total)
			}
		})
	}
}

// A consumer fails on one message again and again while the log stands still.
func TestUnloggedDeliveryCountsAreBounded(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	simulate(t, "failed", func(t *testing.T) {
		r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.MaxRedeliveries = -1 })), queueNamed("q")
		c := r.connect("")
		c.sends(q, 1, 1)
		s := c.subscribe(broker.Spec{Destination: q, Prefetch: 1})
		synctest.Wait() // the log has the message's mark
		resume, received := r.log.pause(), 0
		for synctest.Wait(); len(c.got) > 0 && received < 2*maxUnlogged; synctest.Wait() {
			received++
			s.Settle(0, (<-c.got).ID, broker.Outcome{Result: broker.Failed}, nil, nil)
		}
		if received < maxUnlogged || received > maxUnlogged+1 {
			t.Errorf("got %d deliveries while the log stood still, want %d or one more", received, maxUnlogged)
		}
		resume()
		c.expect("1")
		if r.quiet(); r.b.current().unlogged.Load() != 0 {
			t.Error("delivery counts still wait for the log")
		}
	})
}

// The acknowledgements of non-persistent messages wait behind a logged request of their connection.
func TestAcknowledgementsBehindTheLogAreBounded(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	simulate(t, "topic", func(t *testing.T) {
		const total = maxUnlogged + 1000
		r, q, topic := newRig(t, nil), queueNamed("q"), topicNamed("t")
		c, sender := r.connect(""), r.connect("")
		c.subscribe(broker.Spec{Destination: topic, Prefetch: 1})
		c.sends(q, 1, 1)
		resume, received := r.log.pause(), 0
		r.must(c.c.Send(broker.Producer{}, persistent(q, "2"), nil, nil))
		drain := func() {
			for synctest.Wait(); len(c.got) > 0; synctest.Wait() {
				d := <-c.got
				received++
				d.Sub.Ack(d, false, nil, nil)
			}
		}
		for i := range total {
			sender.send(volatileMessage(topic, fmt.Sprint(i)), nil)
			drain()
		}
		if received > maxUnlogged+2 {
			t.Errorf("got %d deliveries while the log stood still, want about %d", received, maxUnlogged)
		}
		resume()
		r.quiet()
		if drain(); received != total {
			t.Errorf("got %d deliveries, want %d", received, total)
		}
	})
}

func TestRemovedDelayLeavesNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, spec := delayRig(t, nil), broker.Spec{Destination: queueNamed("q")}
		a := r.connect("")
		a.sends(spec.Destination, 1, 1)
		a.subscribe(spec)
		rejectDelivery(t, a.expect("1")[0])
		r.cfg.Policies = policy.Set{}
		r.failover()
		before, b := r.storedRecords(), r.connect("")
		b.subscribe(spec)
		if ack(t, b.expect("1")[0], false); before != 1 || r.storedRecords() != 0 {
			t.Errorf("%d records before the acknowledgement and %d after it, want 1 and 0", before, r.storedRecords())
		}
	})
}
