package queue

import "testing"

// The retries of an unreadable message do not bring the requeued or parked messages that follow it
// into memory.
func TestRetriesOfUnreadableEntryLoadNoOthers(t *testing.T) {
	const depth, size = 5 * minPage, 1000
	for name, group := range map[string]string{"ready": "", "parked": "g"} {
		t.Run(name, func(t *testing.T) {
			m := New(Limits{Messages: depth, Bytes: depth * size, MaxWaiting: -1}, 0, false)
			unreadable, delivered := uint64(2), 0
			dispatch := func() {
				for again := true; again; {
					again = false
					m.Dispatch(0)
					for _, f := range m.Take(nil) {
						if f.Action == Deliver {
							delivered++
							continue
						}
						var page []*Entry
						for _, e := range f.Query.Entries {
							page = append(page, &Entry{Place: e.Place, Size: size, Value: 0, Bare: e.Seq == unreadable})
						}
						m.Loaded(f.Query, page, Place{}, true)
						again = true
					}
					check(t, m)
				}
			}

			owner := &Consumer{Credit: 1}
			m.Add(owner)
			for n := range uint64(depth) {
				m.Arrive(&Entry{Seq: n + 1, Size: size, Value: 0, Group: group, Bare: group == ""})
			}
			if group != "" {
				m.Add(&Consumer{Credit: 1}) // its search parks the owner's messages
				m.limits.Bytes = 1          // parked messages leave memory
			}
			dispatch()
			m.Grant(owner, depth)
			dispatch()
			for range 5 {
				m.ResumeScans()
				dispatch()
			}
			if delivered != 1 || m.bytes > 2*minPage*size {
				t.Errorf("%d messages are delivered and %d are in memory, want 1 and at most %d", delivered, m.bytes/size, 2*minPage)
			}

			unreadable = 0
			m.ResumeScans()
			dispatch()
			if delivered != depth {
				t.Errorf("%d messages are delivered after the fault, want %d", delivered, depth)
			}
		})
	}
}
