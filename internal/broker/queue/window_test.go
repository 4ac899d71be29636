package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/seed"
)

// crowded returns a machine whose consumers each hold some messages, and their deliveries in order.
func crowded(consumers, each int) (*Machine, []Effect) {
	m := New(Limits{Messages: 1 << 20, Bytes: 1 << 30, MaxRedeliveries: -1, MaxWaiting: -1}, 0, false)
	for range consumers {
		m.Add(&Consumer{Credit: each})
	}
	for seq := range uint64(consumers * each) {
		m.Arrive(&Entry{Seq: seq + 1, Size: 1, Value: "m"})
	}
	m.Dispatch(0)
	return m, m.Take(nil)
}

// The search for the next message passes runs of delivered entries, but none with a returned one.
func TestReturnedMessagesAmongManyDelivered(t *testing.T) {
	seed.Each(t, 1, func(t *testing.T, n uint64) {
		r := rand.New(rand.NewPCG(n, 0))
		m, held := crowded(1, 20*run)
		c := held[0].Consumer
		for range 200 {
			var want, got []uint64
			for _, i := range r.Perm(len(held))[:min(1+r.IntN(3), len(held))] {
				want = append(want, held[i].Entry.Seq)
				m.GiveBack(held[i].Entry, c, Seen)
			}
			i := r.IntN(len(held))
			if e := held[i].Entry; e.state == Delivered {
				m.Settle(e)
				held = slices.Delete(held, i, i+1)
			}
			m.Dispatch(0)
			for _, f := range m.Take(nil) {
				got = append(got, f.Entry.Seq)
			}
			if slices.Sort(want); !slices.Equal(got, want) {
				t.Fatalf("the messages %v are delivered again, want %v", got, want)
			}
		}
	})
}

// An entry or a consumer that is replaced by nil makes any visit panic.
func TestWorkDoesNotVisitOtherConsumersOrTheirMessages(t *testing.T) {
	m, held := crowded(4*run, 2)
	first, v := held[0], m.plain
	m.Grant(first.Consumer, 1)
	m.GiveBack(first.Entry, first.Consumer, Seen)
	m.Dispatch(0) // finds the runs without a ready entry
	m.Take(nil)

	m.window.list[3*run-2], v.members[3*run-2] = nil, nil // no binary search below reads these
	m.GiveBack(first.Entry, first.Consumer, Seen)
	m.Dispatch(0)
	if out := m.Take(nil); len(out) != 1 || out[0].Entry != first.Entry {
		t.Fatalf("the effects are %v, want one delivery of the returned message", out)
	}
	if m.Leave(first.Consumer, Seen); m.ready != 2 {
		t.Errorf("%d messages are ready, want the 2 of the consumer that has left", m.ready)
	}
}
