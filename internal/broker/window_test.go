package broker

import (
	"slices"
	"testing"
)

// A testTx is a transaction that is only compared.
type testTx struct {
	Tx
	name string
}

// windowOf returns a window with the deliveries 1 to n.
func windowOf(n uint64) *Window {
	w := new(Window)
	for id := range n {
		w.Add(&Delivery{ID: id + 1}, 4)
	}
	return w
}

// take returns the IDs of the deliveries that Take has changed, and its result.
func take(w *Window, span Span, tx Tx) (changed []uint64, n int) {
	n = w.Take(span, tx, func(d *Delivery) { changed = append(changed, d.ID) })
	return changed, n
}

func TestWindowTake(t *testing.T) {
	one, other := &testTx{name: "one"}, &testTx{name: "other"}
	second := Span{First: 2, Last: 2}
	keepSecond := func(w *Window) { w.Mark(w.Find(2), Kept) }
	for _, c := range []struct {
		name   string
		before func(*Window)
		span   Span
		tx     Tx

		changed           []uint64
		n                 int
		unsettled, staged int
	}{
		{name: "one delivery", span: second, changed: []uint64{2}, n: 1, unsettled: 3},
		{name: "cumulative", span: Span{Last: 3}, changed: []uint64{1, 2, 3}, n: 3, unsettled: 1},
		{name: "named deliveries", span: Span{First: 1, Last: 4, Only: []uint64{1, 4}}, changed: []uint64{1, 4}, n: 2, unsettled: 2},
		{name: "unknown IDs", span: Span{First: 5, Last: 9}, unsettled: 4},
		{name: "a delivery is taken once", before: func(w *Window) { take(w, second, nil) },
			span: Span{Last: 3}, changed: []uint64{1, 3}, n: 2, unsettled: 1},
		{name: "a range skips a kept delivery", before: keepSecond,
			span: Span{Last: 3}, changed: []uint64{1, 3}, n: 2, unsettled: 2},
		{name: "a kept delivery alone", before: keepSecond,
			span: second, changed: []uint64{2}, n: 1, unsettled: 3},
		{name: "a transaction stages", span: Span{Last: 2}, tx: one, changed: []uint64{1, 2}, n: 2, unsettled: 4, staged: 2},
		{name: "a transaction counts what it holds", before: func(w *Window) { take(w, second, one) },
			span: Span{First: 2, Last: 3}, tx: one, changed: []uint64{3}, n: 2, unsettled: 4, staged: 2},
		{name: "a repeated cumulative acknowledgement succeeds", before: func(w *Window) { take(w, Span{Last: 3}, one) },
			span: Span{Last: 2}, tx: one, n: 1, unsettled: 4, staged: 3},
		{name: "another transaction holds a delivery", before: func(w *Window) { take(w, second, other) },
			span: Span{Last: 3}, changed: []uint64{1, 3}, n: 2, unsettled: 2, staged: 1},
		{name: "a rollback frees a delivery that was skipped", before: func(w *Window) {
			take(w, second, other)
			take(w, Span{Last: 3}, one)
			w.Unstage(w.Find(2), false)
		}, span: Span{Last: 3}, tx: one, changed: []uint64{2}, n: 3, unsettled: 4, staged: 3},
		{name: "a commit takes its delivery", before: func(w *Window) {
			take(w, second, one)
			w.Unstage(w.Find(2), true)
		}, span: second, unsettled: 3},
		{name: "closed", before: func(w *Window) { w.Close() }, span: Span{Last: 4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := windowOf(4)
			if c.before != nil {
				c.before(w)
			}
			if changed, n := take(w, c.span, c.tx); !slices.Equal(changed, c.changed) || n != c.n {
				t.Errorf("Take changed %v and returned %d, want %v and %d", changed, n, c.changed, c.n)
			}
			if got := w.Counts(); got.Unsettled != c.unsettled || got.Staged != c.staged {
				t.Errorf("got %+v, want %d unsettled and %d staged", got, c.unsettled, c.staged)
			}
		})
	}
}

func TestWindowCheckTake(t *testing.T) {
	w, one := windowOf(2), &testTx{name: "one"}
	taken, staged := w.Find(1), w.Find(2)
	take(w, AckSpan(taken, false), nil)
	take(w, AckSpan(staged, false), one)
	if err := w.CheckTake("ack", new(Spec), taken, nil); KindOf(err) != KindNotFound {
		t.Errorf("a taken delivery: got %v, want the kind %v", err, KindNotFound)
	}
	if err := w.CheckTake("ack", new(Spec), staged, nil); KindOf(err) != KindInUse {
		t.Errorf("a staged delivery: got %v, want the kind %v", err, KindInUse)
	}
	if err := w.CheckTake("ack", new(Spec), staged, one); err != nil {
		t.Errorf("a staged delivery in its own transaction: %v", err)
	}
}

// A client that never settles its oldest delivery must not make the window keep all later ones.
func TestWindowReleasesTakenDeliveries(t *testing.T) {
	const n = 1000
	w := windowOf(n)
	for id := uint64(2); id < n; id++ {
		take(w, Span{First: id, Last: id}, nil)
	}
	if !w.Holds(1) || !w.Holds(n) || w.Outstanding() != 2 {
		t.Errorf("got %v, want the deliveries 1 and %d", w.AppendUnacked(nil, 0, n, nil), n)
	}
	if len(w.All()) > n/10 {
		t.Errorf("the window keeps %d deliveries, of which 2 are outstanding", len(w.All()))
	}
}
