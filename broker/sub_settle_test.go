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

// A range covers what is outstanding of it, and nothing else.
func TestSettleRanges(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	a := r.connect("")
	a.sends(q, 1, 6)
	s := a.subscribe(Spec{Destination: q})
	d := a.expect("1", "2", "3", "4", "5", "6")
	settle(t, s, d[2], d[3], Outcome{}, nil)
	if n := r.depth(q); n != 4 {
		t.Fatalf("%d pending, not 4", n)
	}
	settle(t, s, d[1], d[4], Outcome{}, nil)
	settle(t, s, d[1], d[4], Outcome{}, nil) // late, and again
	if n := r.depth(q); n != 2 {
		t.Fatalf("%d pending, not 2", n)
	}
	settle(t, s, nil, d[5], Outcome{}, nil)
	if n := r.depth(q); n != 0 {
		t.Fatalf("%d pending, not 0", n)
	}
}

// Each outcome has its effect on where the message goes, its mark and its count.
func TestOutcomes(t *testing.T) {
	for _, test := range []struct {
		how    Outcome
		marked bool
		count  uint32
		dead   string // why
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
						t.Fatalf("%+v: dead because of %q", test.how, cause)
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

// What the client has received makes room for more before it is settled, and what it
// tries again is counted while it has it.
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
	a.nothing(r) // it has made room already
	settle(t, s, d[1], d[1], Outcome{Result: Retrying}, nil)
	settle(t, s, d[1], d[1], Outcome{Result: Retrying}, nil)
	a.c.Close()
	b := r.connect("")
	b.subscribe(Spec{Destination: q})
	for i, d := range b.expect("2", "3", "4") {
		if want := []uint32{2, 1, 0}[i]; d.Count != want {
			t.Errorf("%s has failed %d times, not %d", bodyOf(d), d.Count, want)
		}
	}
}

// A client that handles again what it rolls back keeps it: nobody else gets it, and
// it may settle it again.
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
		settle(t, s, nil, d[0], Outcome{}, tx) // the transaction has it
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
		t.Errorf("it has failed %d times", d.Count)
	}
}

// A transaction that settles what somebody else may have got does not happen.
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

// A request that was refused without an answer makes the commit fail.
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
		t.Errorf("%v does not say why", err)
	}
	if n := r.depth(queueNamed("q")); n != 0 {
		t.Errorf("%d messages were sent", n)
	}
	if n := r.b.current().openTxBytes.Load(); n != 0 {
		t.Errorf("%d bytes are counted", n)
	}
}

// Acknowledging many messages one after the other in one transaction takes no longer for
// the last than for the first.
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
			b.Fatal("nothing came")
		}
	}
	if err := wait(b, tx.Commit); err != nil {
		b.Fatal(err)
	}
}

// A client that closes a consumer says how far it got: only what it looked at is marked, and
// has failed.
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

// A browser's client may say only that it has what it was given, as in a transaction, and
// gets the next messages all the same.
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
