package queue

import "testing"

// A full byte budget blocks only its own consumer. Deliveries resume when the budget has drained to
// half.
func TestRoom(t *testing.T) {
	woken := 0
	budget := NewByteBudget(100, func() { woken++ })
	slow, other := &Consumer{Credit: 100, Room: budget}, &Consumer{Credit: 2}
	m := New(Limits{Messages: 100, Bytes: 1 << 20, MaxRedeliveries: 6}, 0, false)
	m.Add(slow)
	for i := range 6 {
		m.Arrive(&Entry{Seq: uint64(i + 1), Size: 60, Value: i})
	}
	deliver := func() (got []uint64) {
		m.Dispatch(0)
		for _, f := range m.Take(nil) {
			if f.Action == Deliver {
				got = append(got, f.Entry.Seq)
			}
		}
		return got
	}
	if got := deliver(); len(got) != 2 {
		t.Fatalf("%v were delivered, want 1 and 2", got)
	}
	if got := deliver(); len(got) != 0 {
		t.Fatalf("%v were delivered although the budget is full", got)
	}
	m.Add(other)
	if got := deliver(); len(got) != 2 || got[0] != 3 {
		t.Fatalf("%v were delivered, want 3 and 4 to the other", got)
	}
	budget.Empty(60)
	if woken != 0 {
		t.Fatal("a budget that is more than half full woke its consumers")
	}
	budget.Empty(10)
	if woken != 1 || budget.Used() != 50 {
		t.Fatalf("woken %d times, %d bytes are used", woken, budget.Used())
	}
	m.Wake(slow)
	if got := deliver(); len(got) != 1 || got[0] != 5 {
		t.Fatalf("%v were delivered, want 5", got)
	}
}

func TestCloseDropsTheValuesThatATransactionKeeps(t *testing.T) {
	m, c, e := New(Limits{Messages: 100, Bytes: 1 << 20}, 0, false), &Consumer{Credit: 1}, &Entry{Seq: 1, Size: 60, Value: "body"}
	m.Add(c)
	m.Arrive(e)
	m.Dispatch(0)
	m.Ack(e, c)
	if m.Close(); e.Value != nil {
		t.Error("the acknowledged entry still has its value")
	}
}
