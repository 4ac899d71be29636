package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

func settle(t *testing.T, s *Subscription, first, last *Delivery, how Outcome, tx *Tx) {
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
	s := a.subscribe(Spec{Destination: q})
	d := a.expect("1", "2", "3", "4", "5", "6")
	settle(t, s, d[2], d[3], Outcome{}, nil)
	if n := r.depth(q); n != 4 {
		t.Fatalf("%d pending, want 4", n)
	}
	settle(t, s, d[1], d[4], Outcome{}, nil)
	settle(t, s, d[1], d[4], Outcome{}, nil) // a repeated acknowledgement
	if n := r.depth(q); n != 2 {
		t.Fatalf("%d pending, want 2", n)
	}
	settle(t, s, nil, d[5], Outcome{}, nil)
	if n := r.depth(q); n != 0 {
		t.Fatalf("%d pending, want 0", n)
	}
}

// Each outcome determines the message's next queue, its redelivered flag and its delivery count.
func TestOutcomes(t *testing.T) {
	for _, test := range []struct {
		how    Outcome
		marked bool
		count  uint32
		dead   string // the expected dead letter cause
	}{
		{how: Outcome{Result: Unread}},
		{how: Outcome{Result: Returned}, marked: true},
		{how: Outcome{Result: Failed}, marked: true, count: 1},
		{how: Outcome{Result: Rejected}, dead: "Rejected by the consumer"},
		{how: Outcome{Result: Poisoned, Cause: "seven times"}, dead: "seven times"},
		{how: Outcome{Result: Expired}, dead: "java.lang.Throwable: Message Expired. Expiration:9000000000000"},
	} {
		for _, within := range []string{"no transaction", "a transaction"} {
			t.Run(within, func(t *testing.T) {
				r := newRig(t, nil)
				q := queueNamed("q")
				a, b := r.connect(""), r.connect("")
				m := persistent(q, "1")
				m.Expiration = 9_000_000_000_000
				a.send(m, nil)
				s := a.subscribe(Spec{Destination: q})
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
					b.subscribe(Spec{Destination: queueNamed("ActiveMQ.DLQ")})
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
	s := a.subscribe(Spec{Destination: q, Prefetch: 2, Redelivers: true})
	d := a.expect("1", "2")
	a.nothing(r)
	settle(t, s, nil, d[0], Outcome{Result: Received}, nil)
	a.expect("3")
	settle(t, s, nil, d[0], Outcome{}, nil)
	a.nothing(r) // the credit was already returned
	settle(t, s, d[1], d[1], Outcome{Result: Retrying}, nil)
	settle(t, s, d[1], d[1], Outcome{Result: Retrying}, nil)
	a.c.Close()
	b := r.connect("")
	b.subscribe(Spec{Destination: q})
	for i, d := range b.expect("2", "3", "4") {
		if want := []uint32{2, 1, 0}[i]; d.Count != want {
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
	s := a.subscribe(Spec{Destination: q, Prefetch: 2, Redelivers: true})
	d := a.expect("1", "2")
	b.subscribe(Spec{Destination: q, Prefetch: 10})
	b.expect("3")
	for range 9 {
		tx, err := a.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		settle(t, s, nil, d[1], Outcome{}, tx)
		settle(t, s, nil, d[0], Outcome{}, tx) // the transaction already holds this delivery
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
	settle(t, s, d[1], d[1], Outcome{}, tx)
	wantKind(t, wait(t, func(done func(error)) { s.Ack(d[1], false, nil, done) }), KindInUse)
	a.c.Close()
	if d := b.expect("2")[0]; d.Count != 1 {
		t.Errorf("%d failed deliveries, want 1", d.Count)
	}
}

// A commit fails if the transaction has acknowledged a delivery that is no longer outstanding.
func TestCommitOfWhatIsNotOutstanding(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	a, b := r.connect(""), r.connect("")
	a.sends(q, 1, 2)
	s := a.subscribe(Spec{Destination: q, Redelivers: true})
	d := a.expect("1", "2")
	settle(t, s, d[0], d[0], Outcome{Result: Unread}, nil)
	a.expect("1")
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	settle(t, s, d[1], d[1], Outcome{}, tx)
	settle(t, s, d[0], d[0], Outcome{}, tx)
	a.send(persistent(queueNamed("out"), "never"), tx)
	wantKind(t, wait(t, tx.Commit), KindTxRolledBack)
	b.subscribe(Spec{Destination: queueNamed("out")})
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
	wantKind(t, err, KindTxRolledBack)
	if !errors.Is(err, cause) {
		t.Errorf("%v does not wrap the cause", err)
	}
	if n := r.depth(queueNamed("q")); n != 0 {
		t.Errorf("%d messages were sent", n)
	}
	if n := r.b.current().openTxBytes.Load(); n != 0 {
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
	s := a.subscribe(Spec{Destination: q, Prefetch: 100, Redelivers: true})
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
		last   func(d []*Delivery) int64
		marked []bool
		counts []uint32
	}{
		{func([]*Delivery) int64 { return NothingDelivered }, []bool{true, false, false, false}, []uint32{1, 0, 0, 0}},
		{func(d []*Delivery) int64 { return int64(d[2].ID) }, []bool{true, true, true, false}, []uint32{1, 1, 1, 0}},
		{func([]*Delivery) int64 { return DeliveriesUnknown }, []bool{true, true, true, true}, []uint32{1, 1, 1, 1}},
	} {
		r := newRig(t, nil)
		q := queueNamed("q")
		a := r.connect("")
		a.sends(q, 1, 4)
		s := a.subscribe(Spec{Destination: q, Redelivers: true})
		d := a.expect("1", "2", "3", "4")
		tx, err := a.c.Begin()
		if err != nil {
			t.Fatal(err)
		}
		settle(t, s, nil, d[0], Outcome{}, tx)
		if err := wait(t, tx.Rollback); err != nil {
			t.Fatal(err)
		}
		if err := wait(t, func(done func(error)) { s.CloseAfter(test.last(d), done) }); err != nil {
			t.Fatal(err)
		}
		a.subscribe(Spec{Destination: q})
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
	s := a.subscribe(Spec{Destination: q, Prefetch: 2, ID: "ID:mine"})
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
	s := a.subscribe(Spec{Destination: q, Browser: true, Prefetch: 2})
	var last uint64
	for i := range 5 {
		last = a.expect(fmt.Sprint(i + 1))[0].ID
		s.Settle(0, last, Outcome{Result: Received}, nil, nil)
	}
	a.expect("end")
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	s.Settle(0, last, Outcome{}, tx, nil)
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	if n := r.depth(q); n != 5 {
		t.Fatalf("%d messages are left", n)
	}
}
