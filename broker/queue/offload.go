package queue

// A volatile message stays in the window until it is acknowledged, because it may be returned. Consumers
// that acknowledge late would make memory grow, so the caller offloads such messages: it writes them
// to the source Offloaded. Their entries then behave like those of stored messages. They have no Value,
// and a Query with Entries reads it again. The copy on disk stays until the machine emits Erase.

// ShouldOffload reports whether the message of e, which is being delivered, is to leave memory.
// Waiting messages take up to Limits.Pending bytes, and delivered ones may take as much again.
func (m *Machine) ShouldOffload(e *Entry) bool {
	return e.Volatile && (e.offloaded || (m.pending-e.Size)/2 > m.limits.Pending)
}

// Offload drops the message of e. It reports whether the caller has to write the message: a
// redelivered one may be on disk already.
func (m *Machine) Offload(e *Entry) (write bool) {
	m.uncount(e)
	e.Value = nil
	if e.offloaded {
		return false
	}
	e.offloaded = true
	m.offloaded++
	return true
}

// erase releases the disk copy of an entry that has left the queue.
func (m *Machine) erase(e *Entry) {
	e.offloaded = false
	m.offloaded--
	m.emit(Effect{Action: Erase, Entry: e})
}

// dropPassed drops the returned messages before list[i] that were read again and not selected, until
// the window is within its limits. A selector would otherwise bring all of them into memory.
func (m *Machine) dropPassed(i int) {
	for i--; i >= m.window.head; i-- {
		volatile, stored := m.pending > m.limits.Pending, m.bytes+m.islandBytes > m.limits.Bytes
		if !volatile && !stored {
			return
		}
		e := m.window.list[i]
		if e.state != Ready || !e.offloaded && (e.Volatile || !e.Redelivered) {
			continue
		}
		if e.Value == nil {
			return // an earlier call has handled the entries before this one
		}
		if e.Volatile && volatile || !e.Volatile && stored {
			m.uncount(e)
			e.Value = nil
		}
	}
}
