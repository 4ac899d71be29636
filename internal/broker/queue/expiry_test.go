package queue

import "testing"

// TestOverdue checks that Overdue is true only if a sweep hit its step limit and most of the
// examined messages had expired.
func TestOverdue(t *testing.T) {
	for _, every := range []uint64{1, 3} { // one in this many messages has expired
		m := New(Limits{Messages: 8, Bytes: 1000, Pending: 1000, ExpirePage: 1}, 1000, true)
		m.Expire(1)
		for i := range uint64(sweepSteps) {
			if m.Overdue() {
				t.Fatalf("overdue after %d steps", i)
			}
			asked := m.Take(nil)
			q, at, page := asked[len(asked)-1].Query, Place{Seq: i + 1}, []*Entry(nil)
			if i%every == 0 {
				page = []*Entry{{Place: at, Expires: 1}}
			}
			m.Loaded(q, page, at, false)
		}
		if got, want := m.Overdue(), every == 1; got != want {
			t.Errorf("one of %d has expired: overdue is %v, want %v", every, got, want)
		}
		if m.Expire(1); m.Overdue() {
			t.Error("overdue while a sweep is running")
		}
	}
}
