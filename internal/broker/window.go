package broker

import (
	"slices"
	"sort"
	"sync"
)

// A Window is the list of the deliveries that a subscription has made and its client has not settled. The
// subscriptions of a master and of an edge embed it.
//
// A delivery is outstanding until it is taken, which means acknowledged or returned. A delivery that an open
// transaction has acknowledged is staged, and stays outstanding.
//
// The methods that Subscription documents lock Mu themselves. The caller of any other method holds Mu.
type Window struct {
	Mu sync.Mutex // also guards the state that the subscription changes together with its window

	closed              bool
	list                []*Delivery // list[head:] is sorted by ID and may include taken deliveries
	head                int
	taken, staged, kept int // numbers of such deliveries in list[head:]
	settled             uint64

	// upTo is the last cumulative acknowledgement in a transaction. The next one starts behind it.
	upTo struct {
		tx Tx
		id uint64
	}
}

// A slot is the state of a Delivery in its Window.
type slot struct {
	taken    bool
	retrying bool
	kept     bool
	priority uint8 // copied from Message, which the Outlet may clear
	tx       Tx
}

// Taken reports whether the delivery was acknowledged or returned.
func (s *slot) Taken() bool { return s.taken }

// Retrying reports whether the client has reported the result Retrying.
func (s *slot) Retrying() bool { return s.retrying }

// Kept reports whether the delivery has the result Kept.
func (s *slot) Kept() bool { return s.kept }

// Tx returns the open transaction that has acknowledged the delivery, or nil.
func (s *slot) Tx() Tx { return s.tx }

// FreeFor reports whether the delivery is outstanding, and held by no transaction other than tx. tx may be nil.
func (s *slot) FreeFor(tx Tx) bool { return !s.taken && (s.tx == nil || s.tx == tx) }

// A Span names the deliveries with IDs from First to Last. A First of 0 means the oldest one.
type Span struct {
	First, Last uint64
	Only        []uint64 // if not nil, exactly these deliveries of the range, in ascending order
}

// AckSpan returns the deliveries that Subscription.Ack covers.
func AckSpan(d *Delivery, cumulative bool) Span {
	if cumulative {
		return Span{Last: d.ID}
	}
	return Span{First: d.ID, Last: d.ID}
}

// covers reports whether a settlement applies to a delivery in the range.
func (s *Span) covers(d *Delivery) bool {
	if s.Only != nil {
		_, named := slices.BinarySearch(s.Only, d.ID)
		return named
	}
	return !d.kept || s.First == s.Last
}

// Add records a delivery, whose ID is higher than all earlier ones.
func (w *Window) Add(d *Delivery, priority uint8) {
	d.priority = priority
	w.list = append(w.list, d)
}

// Close empties the window for good, and returns the result of All.
func (w *Window) Close() []*Delivery {
	all := w.All()
	w.closed, w.list, w.head, w.taken, w.staged = true, nil, 0, 0, 0
	return all
}

// Closed reports whether Close was called.
func (w *Window) Closed() bool { return w.closed }

// All returns the deliveries in the order of their IDs. The result may include taken ones.
func (w *Window) All() []*Delivery { return w.list[w.head:] }

// Between is like All, for the IDs from first to last.
func (w *Window) Between(first, last uint64) []*Delivery {
	list := w.All()
	if first > 0 {
		list = list[sort.Search(len(list), func(i int) bool { return list[i].ID >= first }):]
	}
	return list[:sort.Search(len(list), func(i int) bool { return list[i].ID > last })]
}

// Find returns an outstanding delivery, or nil.
func (w *Window) Find(id uint64) *Delivery {
	if list := w.Between(id, id); len(list) > 0 && !list[0].taken {
		return list[0]
	}
	return nil
}

// WindowCounts describes the deliveries of a Window.
type WindowCounts struct {
	Unsettled    int    // outstanding deliveries
	Staged, Kept int    // parts of Unsettled
	Settled      uint64 // deliveries that Take has ever counted
}

// Counts returns the current numbers.
func (w *Window) Counts() WindowCounts {
	return WindowCounts{Unsettled: len(w.list) - w.head - w.taken, Staged: w.staged, Kept: w.kept, Settled: w.settled}
}

// Mark records a result that leaves d outstanding.
func (w *Window) Mark(d *Delivery, result Result) {
	d.retrying = d.retrying || result == Retrying
	if result == Kept && !d.kept {
		d.kept = true
		w.kept++
	}
}

// CheckTake returns an error if tx cannot settle d. tx may be nil. spec describes the subscription.
func (w *Window) CheckTake(op string, spec *Spec, d *Delivery, tx Tx) error {
	switch {
	case d.taken || w.closed:
		return spec.NotOutstanding(op)
	case !d.FreeFor(tx):
		return Errorf(KindInUse, op, "another open transaction has acknowledged the message")
	}
	return nil
}

// Take takes the deliveries of a span, or stages them if tx is not nil. It calls each for every delivery whose
// state changes. It returns the number of settled deliveries, including those that tx already holds.
func (w *Window) Take(span Span, tx Tx, each func(*Delivery)) (n int) {
	if tx != nil && span.First == 0 {
		if w.upTo.tx == tx {
			span.First = w.upTo.id + 1 // the transaction already holds the earlier deliveries
		}
		if span.Last < span.First {
			return 1
		}
		w.upTo.tx, w.upTo.id = tx, span.Last
	}
	for _, d := range w.Between(span.First, span.Last) {
		if !d.FreeFor(tx) || !span.covers(d) {
			continue
		}
		if d.kept {
			d.kept = false
			w.kept--
		}
		switch n++; {
		case d.tx != nil: // an earlier range has added it to the transaction
			continue
		case tx != nil:
			d.tx = tx
			w.staged++
		default:
			d.taken = true
			w.taken++
		}
		each(d)
	}
	w.settled += uint64(n)
	w.trim()
	return n
}

// Unstage detaches a delivery from its transaction. If settled is true, the delivery is taken, even if the window
// has been closed.
func (w *Window) Unstage(d *Delivery, settled bool) {
	if !settled || w.upTo.tx == d.tx { // another transaction may have skipped this delivery
		w.upTo.tx = nil
	}
	d.tx, d.taken = nil, d.taken || settled
	if w.closed {
		return
	}
	if w.staged--; settled {
		w.taken++
		w.trim()
	}
}

// trim removes the taken deliveries from the list.
func (w *Window) trim() {
	for w.head < len(w.list) && w.list[w.head].taken {
		w.list[w.head] = nil
		w.head++
		w.taken--
	}
	live := len(w.list) - w.head
	switch {
	case live == 0:
		w.list, w.head = w.list[:0], 0
	case w.head > 64 && w.head > live:
		w.list, w.head = slices.Delete(w.list, 0, w.head), 0
	case w.taken > 64 && w.taken > live/2:
		w.list = slices.DeleteFunc(w.list, func(d *Delivery) bool { return d == nil || d.taken })
		w.head, w.taken = 0, 0
	}
}

func (w *Window) Outstanding() int {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.Counts().Unsettled - w.staged
}

func (w *Window) Holds(id uint64) bool {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return w.Find(id) != nil
}

func (w *Window) Fresh(id uint64) bool {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	d := w.Find(id)
	return d != nil && !d.Redelivered
}

func (w *Window) AppendUnacked(list []Unacked, first, last uint64, tx Tx) []Unacked {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	span := Span{First: first, Last: last}
	for _, d := range w.Between(first, last) {
		if d.FreeFor(tx) && span.covers(d) {
			list = append(list, Unacked{ID: d.ID, Priority: d.priority, Retrying: d.retrying, At: d.At})
		}
	}
	return list
}
