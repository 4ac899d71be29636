package queue

import "testing"

// A sweep or a seizure takes a message without its body, and the message returns to the queue.
func TestTrimCountsAnUnreadBody(t *testing.T) {
	for name, take := range map[string]func(*Machine){
		"sweep":   func(m *Machine) { m.Expire(1) },
		"seizure": func(m *Machine) { m.Seize(&Seizure{Header: true, Taken: func([]*Entry, int, bool) {}}, 1) },
	} {
		m := New(Limits{Messages: 8, Bytes: 1000, MaxWaiting: -1, ExpirePage: 8}, 2, true)
		answer := func(page ...*Entry) {
			effects := m.Take(nil)
			m.Loaded(effects[len(effects)-1].Query, page, Place{Seq: 2}, true)
		}
		first := &Entry{Seq: 1, Size: 10, Missing: 90, Bare: true, Value: 0}
		second := &Entry{Seq: 2, Size: 100, Value: 0}
		take(m)
		answer(first)
		m.Add(&Consumer{})
		m.Dispatch(1)
		answer(&Entry{Place: first.Place, Size: 100, Value: 0}, second)
		m.Release(first)
		m.Trim(0, 50)
		if m.Dispatch(1); first.state != Held || second.state != Ready {
			t.Errorf("%s: the messages are %v and %v, want held and ready", name, first.state, second.state)
		}
	}
}

// The store counts a message before the machine learns of it. The limit is 100 bytes.
func TestTrimAwaitsTheMessagesOfItsExcess(t *testing.T) {
	m := New(Limits{Messages: 8, Bytes: 1000, MaxWaiting: -1, Oversized: func(e *Entry) bool { return e.Size > 100 }}, 0, false)
	arrive := func(size int) *Entry {
		e := &Entry{Seq: m.tail + 1, Size: size, Value: 0}
		m.Arrive(e)
		return e
	}
	trim := func(last uint64, bytes int, e *Entry, want State) {
		t.Helper()
		m.TrimThrough(last, 0, bytes)
		if m.Dispatch(1); e.state != want {
			t.Fatalf("message %d is %v, want %v", e.Seq, e.state, want)
		}
	}
	oldest := arrive(60)
	trim(2, 160, oldest, Ready)
	m.Settle(arrive(200))
	trim(3, 160, oldest, Ready)
	large := arrive(200)
	m.Release(large) // the dead letter queue is full
	trim(3, 160, large, Held)
	m.Settle(large)
	trim(4, 20, oldest, Ready)
	arrive(60)
	trim(5, 80, oldest, Held) // the store is still ahead
}
