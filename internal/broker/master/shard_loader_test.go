package master

import (
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A badBody is a Store that cannot read the body of one message.
type badBody struct {
	Store
	seq atomic.Uint64 // 0 if every body is readable
}

func (s *badBody) Body(q store.QueueID, st *store.Stored) ([]byte, error) {
	if uint64(st.Pos.Seq) == s.seq.Load() {
		return nil, errors.New("input/output error")
	}
	return s.Store.Body(q, st)
}

// A body that cannot be read holds up only the consumers that select its message. They continue in
// order when the body is readable again.
func TestUnreadableBodyStopsOnlyItsSelectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const depth = 3000
		q := &deepQueue{dest: queueNamed("deep"), depth: depth}
		bad := &badBody{}
		q.rig = newRig(t, func(c *Config) { bad.Store, c.Store = c.Store, bad })
		q.fill()
		q.failover()
		bad.seq.Store(101) // the message with n = 100
		held, free := q.connect(""), q.connect("")
		held.subscribe(broker.Spec{Destination: q.dest, Selector: "n % 100 = 0", Prefetch: depth})
		free.subscribe(broker.Spec{Destination: q.dest, Selector: "n % 100 = 1", Prefetch: depth})
		keep := func(*broker.Delivery) {}
		q.receive(t, free, depth/100, keep)
		q.receive(t, held, 1, keep)
		held.nothing(q.rig)

		bad.seq.Store(0)
		q.receive(t, held, depth/100-1, keep)
		held.nothing(q.rig)
		free.nothing(q.rig)
	})
}

// A badHeader is a Store in which the header of one message is damaged.
type badHeader struct {
	Store
	seq      atomic.Uint64 // 0 if every header is readable
	failRead bool          // the read fails, instead of returning a header that cannot be decoded
}

func (s *badHeader) Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error) {
	list, err := s.Store.Load(q, after, n, maxBytes)
	i := slices.IndexFunc(list, func(st store.Stored) bool { return uint64(st.Pos.Seq) == s.seq.Load() })
	switch {
	case i < 0:
	case s.failRead:
		return nil, errors.New("input/output error")
	default:
		list[i].Header = list[i].Header[:1]
	}
	return list, err
}

// A header that cannot be read stops a consumer after the messages that precede the failed read. It
// does not delay a consumer that has passed the header. No message is skipped.
func TestUnreadableHeaderStopsOnlyConsumersBehindIt(t *testing.T) {
	for name, failRead := range map[string]bool{"damaged header": false, "failed read": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newScanRig(t, queueNamed("deep"), nil)
				bad := &badHeader{Store: r.cfg.Store, failRead: failRead}
				r.cfg.Store = bad
				r.fill(nil)
				ahead := r.consumer("n >= 1000", 1)
				bad.seq.Store(702) // the message with n = 701
				behind := r.consumer("n = 1 OR n = 701 OR n = 801", 10)
				if len(behind.got) != 1 {
					t.Errorf("%d messages before the header are delivered, want 1", len(behind.got))
				}

				began := time.Now()
				for n := 1000; n < scanDepth; n++ {
					ack(t, ahead.expect(strconv.Itoa(n))[0], false)
				}
				if delay := time.Since(began); delay > 0 {
					t.Errorf("the consumer that has passed the header is delayed by %v", delay)
				}

				bad.seq.Store(0)
				r.only(behind, 1, 701, 801)
			})
		})
	}
}

// faults has the ways in which one stored message can be unreadable. Each function wraps a store, and
// returns the variable that holds the Seq of the unreadable message.
var faults = map[string]func(Store) (Store, *atomic.Uint64){
	"body":           func(st Store) (Store, *atomic.Uint64) { s := &badBody{Store: st}; return s, &s.seq },
	"damaged header": func(st Store) (Store, *atomic.Uint64) { s := &badHeader{Store: st}; return s, &s.seq },
	"failed read":    func(st Store) (Store, *atomic.Uint64) { s := &badHeader{Store: st, failRead: true}; return s, &s.seq },
}

// testFaults runs a test for each fault, on a queue with the messages 0 to 99 and a window of 20.
// No message is in memory. Message n has the Seq n+1.
func testFaults(t *testing.T, test func(t *testing.T, r *scanRig, fault string, seq *atomic.Uint64)) {
	for fault, wrap := range faults {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newScanRig(t, queueNamed("deep"), nil)
				var seq *atomic.Uint64
				r.cfg.Store, seq = wrap(r.cfg.Store)
				sender := r.connect("")
				for n := range 100 {
					sender.send(r.message(n), nil)
				}
				r.failover()
				test(t, r, fault, seq)
			})
		})
	}
}

// afterRetries lets the shard retry its failed reads a few times.
func afterRetries() {
	time.Sleep(3 * loadRetry)
	synctest.Wait()
}

// A requeued message that cannot be read stops only the consumers that may select it, and only when
// they reach it. They continue in order when the message is readable again.
func TestUnreadableRequeuedMessage(t *testing.T) {
	testFaults(t, func(_ *testing.T, r *scanRig, fault string, seq *atomic.Uint64) {
		first := r.consumer("n < 6", 10)
		r.only(first, 0, 1, 2, 3, 4, 5)
		seq.Store(3)
		first.c.Close()

		held := r.consumer("n = 0 OR n = 2 OR n = 4 OR n = 90", 10)
		free := r.consumer("n = 1 OR n = 3 OR n = 91", 10)
		r.only(held, 0)
		rest := []int{1, 3, 91}
		if fault == "body" {
			r.only(free, rest...)
			rest = nil
		} else { // without the header, any selector may match
			r.only(free, 1)
			rest = rest[1:]
		}
		afterRetries()
		r.only(held)
		r.only(free)

		seq.Store(0)
		r.only(held, 2, 4, 90)
		r.only(free, rest...)
	})
}

// A consumer that waits for a requeued message does not bring the backlog into memory.
func TestUnreadableRequeuedMessageKeepsWindowSmall(t *testing.T) {
	testFaults(t, func(t *testing.T, r *scanRig, _ string, seq *atomic.Uint64) {
		first := r.consumer("", 2)
		r.only(first, 0, 1)
		seq.Store(2)
		first.c.Close()
		c := r.consumer("", 3)
		r.only(c, 0)
		afterRetries()
		_, box, err := r.b.lookupQueue("test", r.dest.Name)
		if err != nil {
			t.Fatal(err)
		}
		ready := make(chan int, 1)
		box.shard.inbox.post(event{kind: evFunc, call: func() { ready <- box.machine.Status().Ready }})
		if n := await(t, ready); n > 64 { // the smallest page for a waiting consumer
			t.Errorf("%d messages are in memory, want at most one page", n)
		}
		seq.Store(0)
		r.only(c, 1, 2)
	})
}

// The messages that precede an unreadable message in its page are delivered.
func TestMessagesBeforeUnreadableOne(t *testing.T) {
	for name, selector := range map[string]string{"page": "", "scan": "n >= 0"} {
		t.Run(name, func(t *testing.T) {
			testFaults(t, func(_ *testing.T, r *scanRig, _ string, seq *atomic.Uint64) {
				seq.Store(4)
				c := r.consumer(selector, 5)
				r.only(c, 0, 1, 2)
				seq.Store(0)
				r.only(c, 3, 4)
			})
		})
	}
}

// A badDisk is a Store in which no header can be read while failing is set.
type badDisk struct {
	Store
	failing atomic.Bool
	failed  atomic.Int64 // number of failed reads
}

func (s *badDisk) Load(q store.QueueID, after store.Pos, n, maxBytes int) ([]store.Stored, error) {
	if s.failing.Load() {
		s.failed.Add(1)
		return nil, errors.New("input/output error")
	}
	return s.Store.Load(q, after, n, maxBytes)
}

func TestBrowserDoesNotEndAtAReadError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, q := new(badDisk), queueNamed("q")
		r := newRig(t, nil)
		disk.Store, r.cfg.Store = r.cfg.Store, disk
		r.failover()
		patient, unlucky := r.connect(""), r.connect("")
		patient.sends(q, 1, 1)
		disk.failing.Store(true)
		unlucky.subscribe(broker.Spec{Destination: q, Browser: true, Prefetch: 10})
		wantKind(t, await(t, unlucky.closed), broker.KindInternal)
		unlucky.nothing(r)
		patient.subscribe(broker.Spec{Destination: q, Browser: true, Prefetch: 10})
		afterRetries()
		disk.failing.Store(false)
		patient.expect("1")
	})
}

// While the whole store is unreadable, a retry costs one read, however many messages are requeued.
func TestUnreadableStoreIsReadOncePerRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newScanRig(t, queueNamed("deep"), nil)
		disk := &badDisk{Store: r.cfg.Store}
		r.cfg.Store = disk
		r.failover()
		first, sender := r.consumer("", 100), r.connect("")
		var numbers []int
		for n := range 100 {
			sender.send(r.message(n), nil)
			numbers = append(numbers, n)
		}
		r.only(first, numbers...)
		disk.failing.Store(true)
		first.c.Close()
		c := r.consumer("", 100)

		disk.failed.Store(0)
		afterRetries()
		if n := disk.failed.Load(); n > 4 {
			t.Errorf("%d reads have failed in at most 4 retries", n)
		}
		disk.failing.Store(false)
		r.only(c, numbers...)
	})
}

// A badSpill is a Spill that cannot be read while failing is set.
type badSpill struct {
	Spill
	failing atomic.Bool
}

func (s *badSpill) Load(key uint64, after store.SpillPlace, n, maxBytes int) ([]store.Spilled, error) {
	if s.failing.Load() {
		return nil, errors.New("input/output error")
	}
	return s.Spill.Load(key, after, n, maxBytes)
}

// Offloaded messages that cannot be read are kept. They are redelivered in order when the spill is
// readable again.
func TestUnreadableOffloadedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bad := &badSpill{}
		r, _ := spillRig(t, offloadPending, func(c *Config) { bad.Spill, c.Spill = c.Spill, bad })
		q := queueNamed("q")
		first, _, bodies := receiveWithoutAck(r, q, true)
		synctest.Wait()
		bad.failing.Store(true)
		first.c.Close()
		c := r.connect("reader")
		c.subscribe(broker.Spec{Destination: q, Prefetch: offloadCount})
		afterRetries()
		if n := len(c.got); n == 0 || n == offloadCount {
			t.Errorf("%d messages are delivered, want only those that precede the first offloaded message", n)
		}

		bad.failing.Store(false)
		afterRetries()
		wantBodies(t, c.drain(r), bodies)
	})
}

func TestBrowserCountsOnlyConsecutiveReadErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, q := new(badDisk), queueNamed("q")
		r := newRig(t, nil)
		disk.Store, r.cfg.Store = r.cfg.Store, disk
		r.failover()
		a := r.connect("")
		a.sends(q, 1, 3)
		a.subscribe(broker.Spec{Destination: q, Browser: true, Prefetch: 1})
		d := a.expect("1")[0]
		for _, next := range []string{"2", "3"} {
			disk.failing.Store(true)
			r.settleAs(d, broker.Outcome{Result: broker.Consumed})
			advance((browseRetries - 2) * loadRetry)
			disk.failing.Store(false)
			d = a.expect(next)[0]
		}
	})
}
