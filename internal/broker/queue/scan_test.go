package queue

import (
	"cmp"
	"strconv"
	"testing"
)

// A scanRig is a machine over a store with the messages 1 to depth. The Value of a message is its
// number, and no message is ever acknowledged.
type scanRig struct {
	t         *testing.T
	m         *Machine
	depth     int
	examined  int  // messages that scans have examined
	inherited bool // the messages are from an earlier master
	delivered map[*Consumer]int
}

func newScanRig(t *testing.T, depth int) *scanRig {
	l := Limits{Messages: 200, Bytes: 1 << 20, MaxWaiting: -1}
	return &scanRig{t: t, m: New(l, uint64(depth), true), depth: depth, delivered: map[*Consumer]int{}}
}

func (r *scanRig) add(credit int, selects func(n int) bool) *Consumer {
	c := &Consumer{Credit: credit, Selector: strconv.Itoa(int(r.m.cs.clock)), Match: func(e *Entry) bool { return selects(e.Value.(int)) }}
	r.m.Add(c)
	return c
}

// step dispatches once, and answers the scan that starts. It reports whether there was a scan.
func (r *scanRig) step() (scanned bool) {
	r.m.Dispatch(0)
	for _, f := range r.m.Take(nil) {
		switch {
		case f.Action == Deliver:
			r.delivered[f.Consumer]++
		case scanned:
			r.t.Fatal("two scans run at once")
		default:
			r.answer(f.Query)
			scanned = true
		}
	}
	check(r.t, r.m)
	return scanned
}

func (r *scanRig) answer(q *Query) {
	var page []*Entry
	n, bytes := int(q.After.Seq), 0
	for stop := min(n+cmp.Or(q.Look, q.N), r.depth); n < stop && len(page) < q.N && bytes < q.Bytes && !q.Satisfied(); {
		n++
		r.examined++
		if e := (&Entry{Seq: uint64(n), Size: 1000, Value: n, Redelivered: r.inherited, Inherited: r.inherited}); q.Match == nil || q.Match(e) {
			page, bytes = append(page, e), bytes+e.Size
		}
	}
	r.m.Loaded(q, page, Place{Seq: uint64(n)}, n == r.depth)
}

func (r *scanRig) finish() {
	for r.step() {
	}
}

func only(want int) func(int) bool { return func(n int) bool { return n == want } }

// Consumers that subscribe one after another cost one pass, and the distances that they catch up.
func TestLateViewsJoinTheScan(t *testing.T) {
	r := newScanRig(t, 100*scanLimit)
	for i := range 10 {
		r.add(1, only(r.depth-i))
		r.step()
	}
	r.finish()
	if len(r.delivered) != 10 || r.examined > r.depth*12/10 {
		t.Fatalf("%d consumers have a message after %d of %d messages were examined", len(r.delivered), r.examined, r.depth)
	}
}

// More views than one scan serves take turns.
func TestMoreViewsThanShares(t *testing.T) {
	r := newScanRig(t, 5*scanLimit)
	for i := range 2*maxShares + 1 {
		r.add(1, only(r.depth-i))
	}
	r.finish()
	if len(r.delivered) != 2*maxShares+1 || r.examined > 3*r.depth {
		t.Fatalf("%d consumers have a message after %d of %d messages were examined", len(r.delivered), r.examined, r.depth)
	}
}

// A series of short-lived consumers, each of which starts at the front, does not stop a view that
// is ahead.
func TestNewViewsDoNotStopTheScan(t *testing.T) {
	const steps = 20
	r := newScanRig(t, steps*scanLimit)
	first := r.add(1, only(r.depth))
	for range steps*fairTurn + 1 {
		c := r.add(1, only(0))
		r.step()
		r.m.Leave(c, Seen)
	}
	if r.delivered[first] != 1 {
		t.Fatalf("the first consumer has no message, and its view is at %v", first.view.seen[Stored].frontier)
	}
}

// Views without credit read ahead only within half of the islands' budget, and do not hold up a view
// with credit.
func TestReadAheadIsBounded(t *testing.T) {
	for _, bytes := range []int{1 << 20, 20_000} {
		r := newScanRig(t, 10*scanLimit)
		r.m.limits.Bytes = bytes
		for i := range 5 {
			r.add(0, func(n int) bool { return n%5 == i })
		}
		c := r.add(1, only(r.depth))
		r.finish()
		if r.delivered[c] != 1 || r.examined != r.depth {
			t.Errorf("%d deliveries after %d of %d messages were examined", r.delivered[c], r.examined, r.depth)
		}
		if m := r.m; m.islands == 0 || m.islands > m.limits.Messages/2 || m.islandBytes > bytes/2 {
			t.Errorf("%d islands with %d bytes, with the limits %+v", m.islands, m.islandBytes, m.limits)
		}
	}
}

// A pull that ends while a page is being read does not make the machine read the whole backlog.
func TestReadsEndWithCredit(t *testing.T) {
	r := newScanRig(t, 400)
	c := &Consumer{}
	r.m.Add(c)
	r.m.Pull(c)
	r.m.Dispatch(0)
	r.m.Unpull(c)
	r.finish()
	if r.m.ready > r.m.limits.Messages {
		t.Errorf("%d messages are ready in a window of %d", r.m.ready, r.m.limits.Messages)
	}
}

// The store applies all batches of a log entry before it confirms them. A scan can therefore return
// a message that was sent after a purge, before the machine is notified of either.
func TestScanOvertakesPurge(t *testing.T) {
	for name, credit := range map[string]int{"waiting": 0, "delivered": 1} {
		t.Run(name, func(t *testing.T) {
			r := newScanRig(t, 2)
			r.add(1, only(1)) // keeps a message at the front of the window
			r.finish()
			first := r.add(1, only(3))
			r.depth = 3
			r.step()
			r.m.Grant(first, credit-1)
			r.finish()

			r.m.Purge()
			r.m.Arrive(&Entry{Seq: 3, Size: 1000, Value: 3})
			second := r.add(1, only(3))
			r.m.Leave(first, Seen)
			r.finish()
			if r.delivered[second] != 1 {
				t.Errorf("the message that follows the purge is delivered %d times, want 1", r.delivered[second])
			}
		})
	}
}

// A message that follows a purge is not lost if its consumer returns it between Purge and Arrive.
func TestReturnBetweenPurgeAndArrival(t *testing.T) {
	r := newScanRig(t, 2)
	r.add(1, only(1)) // keeps a message at the front of the window
	r.finish()
	r.depth = 3
	first := r.add(1, only(3))
	r.finish()

	r.m.Purge()
	second := r.add(1, only(3))
	r.m.Leave(first, Seen)
	r.m.Arrive(&Entry{Seq: 3, Size: 1000, Value: 3})
	r.finish()
	if r.delivered[first] != 1 || r.delivered[second] != 1 {
		t.Errorf("the consumers have %d and %d deliveries, want 1 each", r.delivered[first], r.delivered[second])
	}
}

// After a change of master, every stored message has the redelivered flag.
func TestDroppedViewsLeaveTheWindowWithinItsLimits(t *testing.T) {
	r := newScanRig(t, 20*minPage)
	r.inherited = true
	for i := range 20 {
		c := r.add(1, func(n int) bool { return n/minPage == i })
		r.finish()
		r.m.Leave(c, Seen)
	}
	r.finish()
	if m := r.m; len(r.delivered) != 20 || m.ready > m.limits.Messages {
		t.Errorf("%d consumers have a message, and %d messages are ready in a window of %d", len(r.delivered), m.ready, m.limits.Messages)
	}
}

// An entry without a Value may match any view, so its eviction makes an idle view scan again.
func TestIdleViewContinuesAfterAnEviction(t *testing.T) {
	r := newScanRig(t, 0)
	c := r.add(1, only(3))
	arrive := func(bare bool) {
		r.depth++
		r.m.Arrive(&Entry{Seq: uint64(r.depth), Size: 1000, Value: r.depth, Bare: bare})
		r.finish()
	}
	r.finish()
	arrive(false)
	arrive(true)
	r.m.SetLimits(Limits{Messages: 200, Bytes: 500, MaxWaiting: -1})
	r.finish()
	arrive(false)
	if r.delivered[c] != 1 {
		t.Errorf("the consumer has %d deliveries, want 1", r.delivered[c])
	}
}
