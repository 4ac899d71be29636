package queue

// A Carried is a volatile message of the window, with the state that a handover preserves.
type Carried struct {
	Place
	Redelivered bool
	Count       uint32
	Attempts    uint32
	Due         int64 // end of the redelivery delay in milliseconds since 1970, or 0
	Size        int
	Value       any // nil if the message is offloaded
}

// Export returns the volatile messages of the window, in order. A message that a consumer holds,
// acknowledged or not, is marked as redelivered. So is a message that is being moved: the caller must
// first settle the moves that have taken effect. Export omits the acknowledged messages for which consumed
// returns true, and those that Purge has marked. After PurgeStored, nothing else has a copy of a marked one.
func (m *Machine) Export(now int64, consumed func(*Entry) bool) []Carried {
	var list []Carried
	for _, e := range m.window.live() {
		if !e.Volatile || e.state == Gone || m.omitsPurged(e) {
			continue
		}
		if acknowledged := e.state == Held && e.consumer != nil; acknowledged && consumed(e) {
			continue
		}
		c := Carried{Place: e.Place, Redelivered: e.Redelivered, Count: e.Count, Attempts: e.Attempts, Size: e.Size, Value: e.Value}
		if e.Bare && e.offloaded {
			c.Value = nil
		}
		switch {
		case e.aside: // the search does not continue in the next machine
		case e.state == Delayed && e.heapIndex == 0:
			c.Due = now + e.when // the delay has not started yet
		case e.state == Delayed:
			c.Due = e.when
		case !e.state.waiting():
			c.Redelivered = true
		}
		list = append(list, c)
	}
	return list
}

// omitsPurged reports whether a purge keeps e out of an export.
func (m *Machine) omitsPurged(e *Entry) bool { return e.purged && !m.keepPurged }

// Purged returns the number of volatile messages that Export omits because of a purge.
func (m *Machine) Purged() (n int) {
	for _, e := range m.window.live() {
		if e.Volatile && e.state != Gone && m.omitsPurged(e) {
			n++
		}
	}
	return n
}

// Import adds a volatile message of an earlier master at e.Place. Later volatile messages get higher
// places. A message that was delivered before enters the window whatever the limits, because the
// spill does not keep its flags and its consumer may still claim it.
func (m *Machine) Import(e *Entry) {
	m.sub = max(m.sub, e.Sub)
	e.Volatile = true
	if e.Redelivered {
		m.insert(e)
		return
	}
	m.keepOrSpill(e)
}
