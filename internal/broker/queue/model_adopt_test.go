package queue

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestModelWithFailovers is TestModel with changes of master at which the consumers keep their
// deliveries.
func TestModelWithFailovers(t *testing.T) {
	seed.Each(t, *runs/3, func(t *testing.T, n uint64) {
		w := newModel(t, n)
		for range 6 {
			for range 200 {
				w.step(w.rnd.IntN(100))
				check(t, w.m)
			}
			if !w.features.topic {
				w.failover()
			}
		}
		w.drain()
	})
}

// failover replaces the machine. The new one imports the volatile messages, as after a handover, and
// adopts the deliveries of the consumers that stay.
func (w *model) failover() {
	w.finish(w.rnd.IntN(2) == 0)
	if w.rnd.IntN(2) == 0 {
		w.leave(w.randomConsumer())
	}
	for _, d := range w.consumers {
		if slices.ContainsFunc(d.list, func(h delivery) bool { return h.n.purged }) {
			w.leave(d) // the next master cannot find a purged message
		}
	}
	w.quiesce()
	old := w.m
	carried := old.Export(w.now, func(*Entry) bool { return false })
	for _, n := range w.spill {
		carried = append(carried, Carried{Place: n.at, Value: n})
	}
	slices.SortFunc(carried, func(a, b Carried) int { return a.Place.Compare(b.Place) })
	w.m, w.spill = New(w.limits(), w.seq, true), nil
	w.m.sub = old.sub // the model identifies messages by place, so it must not reuse one
	for _, n := range w.visible {
		n.due = 0
	}
	for _, c := range carried {
		e := c.Value.(*modelMessage).entry()
		e.Redelivered = c.Redelivered
		w.m.Import(e)
	}
	w.perform()
	w.pool = NewPool(1+w.rnd.IntN(5), nil, func(*Consumer) { w.woken = true })
	w.lent, w.flow = -w.pool.Free(), 0
	for _, d := range w.consumers {
		c := &Consumer{Value: d.c.Value, Credit: d.prefetch, Priority: d.c.Priority, Exclusive: d.c.Exclusive, Selector: d.c.Selector, Match: d.c.Match}
		if d.c.Pool != nil {
			c.Pool = w.pool
		}
		d.c, d.pulls = c, 0
		w.m.Add(c)
	}
	w.skipAdopted()
	for _, d := range w.consumers {
		for i := range d.list {
			w.adopt(&d.list[i])
		}
	}
	check(w.t, w.m)
}

// skipAdopted skips the claimed messages at the head of the store. A message may arrive between the
// read of the store and that call.
func (w *model) skipAdopted() {
	var covered Place
	for _, n := range w.store {
		if w.out[n.at].n == nil {
			break
		}
		covered = n.at
	}
	if w.rnd.IntN(3) == 0 {
		w.enqueue()
		w.next(&w.log)
		w.next(&w.posted)
		w.next(&w.inbox)
	}
	w.m.SkipAdopted(covered)
}

func (w *model) adopt(h *delivery) {
	claim := Claim{Place: h.n.at, HoldsCredit: h.owed, Redelivered: h.e.Redelivered}
	if !h.n.volatile {
		claim.Stored = h.n.entry()
	}
	if h.e, h.tried = w.m.Adopt(claim, h.d.c), false; h.e == nil {
		w.t.Fatalf("%v is not adopted\n%s", claim.Place, w.dump())
	}
	if w.m.Adopt(claim, h.d.c) != nil {
		w.t.Fatalf("%v is adopted twice", claim.Place)
	}
	if h.owed && h.d.c.Pool != nil {
		w.lent++
	}
	if !h.n.volatile {
		h.e.Value = nil
	}
	w.out[h.n.at] = *h
}
