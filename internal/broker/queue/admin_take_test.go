package queue

import "testing"

// A consumer receives a volatile message while a seizure reads the store, and the message is offloaded.
func TestSeizureReportsMessageThatIsOffloadedDuringItsStep(t *testing.T) {
	for name, returned := range map[string]bool{"delivered": false, "returned": true} {
		t.Run(name, func(t *testing.T) {
			m := New(Limits{Messages: 10, Bytes: 1000, Pending: 1000, MaxWaiting: -1}, 0, false)
			e, c := &Entry{Size: 10, Value: "body"}, &Consumer{Credit: 1}
			m.ArriveVolatile(e)
			var taken []*Entry
			busy := 0
			m.Seize(&Seizure{Match: func(e *Entry) bool { return e.Value == "body" }, Taken: func(list []*Entry, n int, _ bool) { taken, busy = list, n }}, 10)
			read := m.Take(nil)[0].Query

			m.Add(c)
			m.Dispatch(0)
			m.Offload(e)
			if returned {
				m.Leave(c, Seen)
			}
			m.Loaded(read, nil, Place{}, true)
			check(t, m)

			if len(taken) != 0 || busy != 1 {
				t.Errorf("the seizure took %d messages and found %d busy ones, want 0 and 1", len(taken), busy)
			}
			if len(m.seizures) != 0 {
				t.Error("the machine still has the seizure")
			}
		})
	}
}
