package master

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/seed"
)

const (
	scanDepth = 1500 // messages in the backlog of a scanRig
	scanHold  = 700  // the position at which a scanRig holds a scan
)

// A heldReads is a Store that can hold back the result of one read.
type heldReads struct {
	Store
	hold atomic.Pointer[func()] // if set, called once, after a read that has passed scanHold
}

func (s *heldReads) Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error) {
	list, err := s.Store.Load(q, after, n, maxBytes)
	if len(list) > 1 && list[len(list)-1].Pos.Seq > scanHold {
		if hold := s.hold.Swap(nil); hold != nil {
			(*hold)()
		}
	}
	return list, err
}

// A scanRig has a destination with a backlog that is much larger than the window. The property "n"
// and the body of a message are its number.
type scanRig struct {
	*rig
	dest  message.Destination
	reads *heldReads
}

func newScanRig(t *testing.T, dest message.Destination, change func(*policy.Policy)) *scanRig {
	r := &scanRig{dest: dest, reads: &heldReads{}}
	p := policyWith(func(p *policy.Policy) { p.WindowMessages, p.ExpirePeriod = 20, 0 })
	if change != nil {
		change(&p)
	}
	r.rig = newRig(t, func(c *Config) {
		r.reads.Store, c.Store = c.Store, r.reads
		c.Policies.Default = &policy.Entry{Policy: p}
	})
	return r
}

func (r *scanRig) message(n int) *message.Message {
	return persistent(r.dest, fmt.Sprint(n)).With("n", int32(n))
}

// fill sends the backlog, and starts a master that has no message in memory. change may be nil.
func (r *scanRig) fill(change func(n int, m *message.Message)) {
	sender := r.connect("")
	for n := range scanDepth {
		m := r.message(n)
		if change != nil {
			change(n, m)
		}
		if err := sender.c.Send(broker.Producer{}, m, nil, nil); err != nil {
			r.t.Fatal(err)
		}
	}
	synctest.Wait()
	r.failover()
}

func (r *scanRig) consumer(selector string, prefetch int) *client {
	c := r.connect("")
	c.subscribe(broker.Spec{Destination: r.dest, Selector: selector, Prefetch: prefetch})
	synctest.Wait()
	return c
}

// duringScan subscribes one consumer for each selector, and calls event while their shared scan has
// read headers that the shard has not seen. The loader is blocked until event returns.
func (r *scanRig) duringScan(selectors []string, event func(consumers []*client)) (consumers []*client) {
	r.t.Helper()
	master, release := r.b.current(), make(chan struct{})
	hold := func() {
		select {
		case <-release:
		case <-master.ctx.Done():
		}
	}
	r.reads.hold.Store(&hold)
	r.administer(r.b.Pause) // the consumers start together
	for _, text := range selectors {
		consumers = append(consumers, r.consumer(text, scanDepth))
	}
	r.administer(r.b.Resume)
	synctest.Wait()
	if r.reads.hold.Load() != nil {
		r.t.Fatal("no scan has reached the position")
	}
	event(consumers)
	synctest.Wait()
	close(release)
	return consumers
}

// administer runs an operator's command on the queue.
func (r *scanRig) administer(command func(context.Context, string) error) {
	r.t.Helper()
	if err := command(r.t.Context(), r.dest.Name); err != nil {
		r.t.Fatal(err)
	}
}

// only checks that c receives exactly the messages with these numbers, in order.
func (r *scanRig) only(c *client, numbers ...int) []*broker.Delivery {
	r.t.Helper()
	var bodies []string
	for _, n := range numbers {
		bodies = append(bodies, fmt.Sprint(n))
	}
	list := c.expect(bodies...)
	synctest.Wait()
	c.nothing(r.rig)
	return list
}

// hundreds returns first, first+100 and so on, up to the end of the backlog.
func hundreds(first int) (numbers []int) {
	for n := first; n < scanDepth; n += 100 {
		numbers = append(numbers, n)
	}
	return numbers
}

// testScan runs a test on a queue with a backlog, on a simulated clock.
func testScan(t *testing.T, test func(*testing.T, *scanRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newScanRig(t, queueNamed("deep"), nil)
		r.fill(nil)
		test(t, r)
	})
}

var twoSelectors = []string{"n % 100 = 1", "n % 100 = 2"}

func TestJoinDuringScan(t *testing.T) {
	testScan(t, func(_ *testing.T, r *scanRig) {
		var late *client
		cs := r.duringScan(twoSelectors, func([]*client) { late = r.consumer("n % 100 = 3", scanDepth) })
		r.only(cs[0], hundreds(1)...)
		r.only(cs[1], hundreds(2)...)
		r.only(late, hundreds(3)...)
	})
}

// The messages that a scan has found for a consumer that leaves go to another consumer that selects
// them, and to a successor with the same selector.
func TestLeaveDuringScan(t *testing.T) {
	testScan(t, func(_ *testing.T, r *scanRig) {
		const both = "n % 100 = 1 OR n % 100 = 2"
		var successor *client
		cs := r.duringScan([]string{both, "n % 100 = 2", "n % 100 = 3"}, func(cs []*client) {
			cs[0].c.Close()
			cs[2].c.Close()
			successor = r.consumer("n % 100 = 3", scanDepth)
		})
		r.only(cs[1], hundreds(2)...)
		r.only(successor, hundreds(3)...)
		r.only(r.consumer(both, scanDepth), hundreds(1)...)
	})
}

func TestFailoverDuringScan(t *testing.T) {
	testScan(t, func(t *testing.T, r *scanRig) {
		early := r.consumer("n = 1 OR n = 2 OR n = 101", 1)
		ack(t, early.expect("1")[0], false)
		early.expect("2")
		r.duringScan([]string{"n = 1001", "n = 1002"}, func([]*client) { r.failover() })
		first, second := r.consumer(twoSelectors[0], scanDepth), r.consumer(twoSelectors[1], scanDepth)
		r.only(first, hundreds(101)...)
		r.only(second, hundreds(2)...)
	})
}

// The page of a scan does not bring purged messages back, and later messages are delivered.
func TestPurgeDuringScan(t *testing.T) {
	testScan(t, func(_ *testing.T, r *scanRig) {
		cs := r.duringScan(twoSelectors, func([]*client) {
			r.administer(r.b.Purge)
			sender := r.connect("")
			for n := 2000; n <= 2102; n++ {
				sender.send(r.message(n), nil)
			}
		})
		r.only(cs[0], 2001, 2101)
		r.only(cs[1], 2002, 2102)
	})
}

// The held scan has read 801 and 901 for its second consumer. The first consumer has them already,
// and commits one and rolls the other back before the page arrives.
func TestRollbackDuringScan(t *testing.T) {
	testScan(t, func(t *testing.T, r *scanRig) {
		early := r.consumer("n = 801 OR n = 901", 2)
		held := early.expect("801", "901")
		cs := r.duringScan([]string{"n % 100 = 2", "n % 100 = 1"}, func([]*client) {
			for i, end := range []func(broker.Tx, func(error)){(broker.Tx).Commit, (broker.Tx).Rollback} {
				tx, err := early.c.Begin()
				if err != nil {
					t.Fatal(err)
				}
				held[i].Sub.Ack(held[i], false, tx, nil)
				if err := wait(t, func(done func(error)) { end(tx, done) }); err != nil {
					t.Fatal(err)
				}
			}
			early.c.Close()
		})
		r.only(cs[0], hundreds(2)...)
		got := r.only(cs[1], slices.DeleteFunc(hundreds(1), func(n int) bool { return n == 801 })...)
		if d := got[8]; !d.Redelivered || d.Count != 1 {
			t.Errorf("message %s has the count %d and redelivered=%v, want 1 and true", bodyOf(d), d.Count, d.Redelivered)
		}
	})
}

// Messages that arrive in a lane that the scan has passed are delivered first.
func TestPrioritiesDuringScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScanRig(t, queueNamed("deep"), func(p *policy.Policy) { p.Prioritized = true })
		r.fill(func(n int, m *message.Message) {
			if n < 100 {
				m.Priority = 0
			}
		})
		var urgent [2][]int
		cs := r.duringScan(twoSelectors, func([]*client) {
			sender := r.connect("")
			for i := range 60 { // more than the window and the islands hold
				n := 2001 + i/2*100 + i%2
				m := r.message(n)
				m.Priority = 9
				sender.send(m, nil)
				urgent[i%2] = append(urgent[i%2], n)
			}
		})
		r.only(cs[0], slices.Concat(urgent[0], hundreds(101), []int{1})...)
		r.only(cs[1], slices.Concat(urgent[1], hundreds(102), []int{2})...)
	})
}

// Two consumers with one selector keep their groups while the scan also serves another selector. The
// group of a consumer that leaves passes to the other consumer, in order.
func TestGroupsDuringScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScanRig(t, queueNamed("deep"), nil)
		r.fill(func(n int, m *message.Message) { m.GroupID = fmt.Sprint("g", n%100) })
		const both = "n % 100 = 1 OR n % 100 = 2"
		var late *client
		cs := r.duringScan([]string{both, "JMSXGroupID = 'g3'"}, func([]*client) { late = r.consumer(both, scanDepth) })
		r.only(cs[0], hundreds(1)...)
		r.only(late, hundreds(2)...)
		r.only(cs[1], hundreds(3)...)
		cs[0].c.Close()
		r.only(late, hundreds(1)...)
	})
}

// Durable subscriptions with selectors receive their backlogs once and in order, across a failover.
func TestDurableSelectorsWithDeepBacklogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScanRig(t, topicNamed("deep"), nil)
		subscribe := func(rest int) *client {
			c := r.connect(fmt.Sprint("client", rest))
			c.subscribe(broker.Spec{Destination: r.dest, DurableName: "d", Selector: fmt.Sprint("n % 10 = ", rest), Prefetch: 5})
			synctest.Wait()
			return c
		}
		subscribe(0).c.Close()
		subscribe(1).c.Close()
		r.fill(nil)
		for _, from := range []int{0, scanDepth / 2} {
			cs := []*client{subscribe(0), subscribe(1)}
			for n := from; n < from+scanDepth/2; n += 10 {
				for rest, c := range cs {
					ack(t, c.expect(fmt.Sprint(n + rest))[0], false)
				}
			}
			r.failover()
		}
		r.only(subscribe(0))
		r.only(subscribe(1))
	})
}

// The messages that wait for a slow consumer leave room in the islands' budget. Without that room,
// each scan for the other consumer would read a batch of headers and return one message.
func TestSlowConsumerLeavesRoomForScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2000
		r := newScanRig(t, queueNamed("deep"), func(p *policy.Policy) { p.WindowMessages, p.WindowBytes = 2000, 60*size })
		reads := &headerCounter{Store: r.cfg.Store}
		r.cfg.Store = reads
		r.fill(func(_ int, m *message.Message) { m.Body = make([]byte, size) })
		r.consumer("n % 2 = 0", 1)
		reads.headers.Store(0)
		got := len(r.consumer("n % 2 = 1", scanDepth).got)
		if headers := reads.headers.Load(); got != scanDepth/2 || headers > int64(50*got) {
			t.Errorf("%d headers were read for %d deliveries, want %d deliveries and at most 50 headers for each", headers, got, scanDepth/2)
		}
	})
}

// A headerCounter is a Store that counts the headers that Load returns.
type headerCounter struct {
	Store
	headers atomic.Int64
	onLoad  atomic.Pointer[func(headers int64)] // if set, called on the loader with the new total
}

func (s *headerCounter) Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error) {
	list, err := s.Store.Load(q, after, n, maxBytes)
	total := s.headers.Add(int64(len(list)))
	if f := s.onLoad.Load(); f != nil {
		(*f)(total)
	}
	return list, err
}

// A deepQueue is a queue with a backlog in the store. The property "n" of a message is its number.
type deepQueue struct {
	*rig
	dest  message.Destination
	depth int
	reads *headerCounter
}

func newDeepQueue(t testing.TB, depth int) *deepQueue {
	q := &deepQueue{dest: queueNamed("deep"), depth: depth, reads: &headerCounter{}}
	q.rig = newRig(t, func(c *Config) { q.reads.Store, c.Store = c.Store, q.reads })
	q.fill()
	return q
}

// fill sends the backlog.
func (q *deepQueue) fill() {
	sender, body := q.connect(""), strings.Repeat("x", 16)
	for n := range q.depth {
		m := persistent(q.dest, body).With("region", "north").With("n", int32(n))
		m.ID = "ID:producer.example.com-40123-1798113480000-1:1:1:1:" + strconv.Itoa(n)
		if n%1000 == 999 || n == q.depth-1 {
			sender.send(m, nil)
		} else if err := sender.c.Send(broker.Producer{}, m, nil, nil); err != nil {
			q.t.Fatal(err)
		}
	}
}

// restart starts a master that has no message in memory, and resets the count of headers.
func (q *deepQueue) restart() {
	q.failover()
	q.reads.headers.Store(0)
}

// subscribeAt makes c subscribe with the selectors after the loader has read the given number of
// headers. The loader waits meanwhile, so the position does not depend on timing.
func (q *deepQueue) subscribeAt(headers int64, c *client, prefetch int, selectors []string) {
	subscribe := func(total int64) {
		if total < headers {
			return
		}
		q.reads.onLoad.Store(nil)
		for _, text := range selectors {
			if _, err := c.c.Subscribe(broker.Spec{Destination: q.dest, Selector: text, Prefetch: prefetch}); err != nil {
				q.t.Error(err)
			}
		}
	}
	q.reads.onLoad.Store(&subscribe)
}

// wantPasses fails the test if the loader has read the queue more often than the limit.
func (q *deepQueue) wantPasses(t *testing.T, what string, limit float64) {
	t.Helper()
	passes := float64(q.reads.headers.Load()) / float64(q.depth)
	if t.Logf("%s: %.2f passes", what, passes); passes > limit {
		t.Errorf("%s: the queue was read %.2f times, want at most %.2f", what, passes, limit)
	}
}

// receive takes count deliveries, and checks that no message comes twice and that each subscription
// gets its messages in order. It calls each for every delivery.
func (q *deepQueue) receive(t *testing.T, c *client, count int, each func(*broker.Delivery)) {
	t.Helper()
	seen, last := map[int]bool{}, map[broker.Subscription]int{}
	for range count {
		d := await(t, c.got)
		value, _ := d.Message.Property("n")
		n := int(value.(int32))
		if before, ok := last[d.Sub]; seen[n] || ok && n < before {
			t.Fatalf("message %d is delivered twice, or after message %d", n, before)
		}
		if !selects(deliveryOf(d).sub().selector, d.Message) || len(d.Message.Body) != 16 {
			t.Fatalf("message %d with the body %q is delivered for %s", n, d.Message.Body, deliveryOf(d).sub().selector)
		}
		seen[n], last[d.Sub] = true, n
		each(d)
	}
}

// Ten consumers with different selectors cost about one pass over the queue. The simulated clock
// keeps the time limit of a scan from changing the reads.
func TestSelectorsShareOneScan(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	synctest.Test(t, func(t *testing.T) {
		const depth, consumers = 20000, 10
		q := newDeepQueue(t, depth)
		// start subscribes the first consumer, and the others when the scan has read joinAt headers.
		start := func(joinAt int64, prefetch int, selector func(consumer int) string) *client {
			var selectors []string
			for i := range consumers {
				selectors = append(selectors, selector(i))
			}
			q.restart()
			c := q.connect("")
			q.subscribeAt(joinAt, c, prefetch, selectors[1:])
			c.subscribe(broker.Spec{Destination: q.dest, Selector: selectors[0], Prefetch: prefetch})
			return c
		}
		keep := func(*broker.Delivery) {}
		// The next acknowledgement follows when the broker is idle, so the consumers are equally fast.
		consume := func(d *broker.Delivery) {
			synctest.Wait()
			d.Sub.Ack(d, false, nil, nil)
		}
		last := func(i int) string { return fmt.Sprint("n = ", depth-1-i) }

		q.receive(t, start(1, 10, last), consumers, keep)
		q.wantPasses(t, "consumers that start together", 1.2)

		q.receive(t, start(depth/5, 10, last), consumers, keep)
		q.wantPasses(t, "late consumers", 1.6)

		c := start(1, 1, func(i int) string { return fmt.Sprint("n % 1000 = ", 999-100*i) })
		q.receive(t, c, depth/100, consume)
		c.nothing(q.rig)
		q.wantPasses(t, "consumers that are often without credit", 1.3)

		q = newDeepQueue(t, 3*policy.Default().WindowMessages) // shorter, because deliveries cost more than reads
		c = start(1, 10, func(i int) string { return fmt.Sprint("n % 10 = ", i) })
		q.receive(t, c, q.depth, consume)
		c.nothing(q.rig)
		q.wantPasses(t, "consumers that select every message", 2) // a page often ends before its last header
	})
}

// BenchmarkSelectorScan measures the time until every consumer has its message from the end of a
// deep queue. Each consumer has another selector. QUORATE_SCAN_DEPTH sets the number of messages.
// The store and the log are in memory, so the process needs up to 700 bytes per message.
func BenchmarkSelectorScan(b *testing.B) {
	depth := 20000
	if text := os.Getenv("QUORATE_SCAN_DEPTH"); text != "" {
		var err error
		if depth, err = strconv.Atoi(text); err != nil || depth < 10 {
			b.Fatalf("QUORATE_SCAN_DEPTH is %q, want a number of at least 10", text)
		}
	}
	q := newDeepQueue(b, depth)
	for _, consumers := range []int{1, 10} {
		b.Run(fmt.Sprintf("consumers=%d", consumers), func(b *testing.B) {
			b.ReportAllocs()
			q.reads.headers.Store(0)
			for range b.N {
				b.StopTimer()
				q.failover() // the next master has no message in memory
				c := q.connect("")
				b.StartTimer()
				for i := range consumers {
					c.subscribe(broker.Spec{Destination: q.dest, Selector: fmt.Sprintf("n = %d", depth-1-i)})
				}
				for range consumers {
					<-c.got
				}
			}
			b.ReportMetric(float64(q.reads.headers.Load())/float64(b.N*depth), "passes/op")
		})
	}
}
