package broker

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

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
		} else if err := sender.c.Send(m, nil, nil); err != nil {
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
			if _, err := c.c.Subscribe(Spec{Destination: q.dest, Selector: text, Prefetch: prefetch}); err != nil {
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
func (q *deepQueue) receive(t *testing.T, c *client, count int, each func(*Delivery)) {
	t.Helper()
	seen, last := map[int]bool{}, map[*Subscription]int{}
	for range count {
		d := await(t, c.got)
		value, _ := d.Message.Property("n")
		n := int(value.(int32))
		if before, ok := last[d.Sub]; seen[n] || ok && n < before {
			t.Fatalf("message %d is delivered twice, or after message %d", n, before)
		}
		if !selects(d.Sub.selector, d.Message) || len(d.Message.Body) != 16 {
			t.Fatalf("message %d with the body %q is delivered for %s", n, d.Message.Body, d.Sub.selector)
		}
		seen[n], last[d.Sub] = true, n
		each(d)
	}
}

// Ten consumers with different selectors cost about one pass over the queue. The simulated clock
// keeps the time limit of a scan from changing the reads.
func TestSelectorsShareOneScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth, consumers = 20000, 10
		q := newDeepQueue(t, depth)
		// start subscribes the first consumer, and the others when the scan has read joinAt headers.
		start := func(joinAt int64, prefetch int, format string) *client {
			var selectors []string
			for i := range consumers {
				selectors = append(selectors, fmt.Sprintf(format, i))
			}
			q.restart()
			c := q.connect("")
			q.subscribeAt(joinAt, c, prefetch, selectors[1:])
			c.subscribe(Spec{Destination: q.dest, Selector: selectors[0], Prefetch: prefetch})
			return c
		}
		keep := func(*Delivery) {}
		// The next acknowledgement follows when the broker is idle, so the consumers are equally fast.
		consume := func(d *Delivery) {
			synctest.Wait()
			d.Sub.Ack(d, false, nil, nil)
		}
		last := fmt.Sprint("n = ", depth-1, " - %d")

		q.receive(t, start(1, 10, last), consumers, keep)
		q.wantPasses(t, "consumers that start together", 1.2)

		q.receive(t, start(depth/5, 10, last), consumers, keep)
		q.wantPasses(t, "late consumers", 1.6)

		c := start(1, 1, "n %% 1000 = 999 - 100 * %d")
		q.receive(t, c, depth/100, consume)
		c.nothing(q.rig)
		q.wantPasses(t, "consumers that are often without credit", 1.3)

		c = start(1, 10, "n %% 10 = %d")
		q.receive(t, c, depth-depth/100, consume)
		c.nothing(q.rig)
		q.wantPasses(t, "consumers that select every message", 3) // a page often ends before its last header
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
					c.subscribe(Spec{Destination: q.dest, Selector: fmt.Sprintf("n = %d", depth-1-i)})
				}
				for range consumers {
					<-c.got
				}
			}
			b.ReportMetric(float64(q.reads.headers.Load())/float64(b.N*depth), "passes/op")
		})
	}
}
