package queue

// A volatile message stays in the window until it is acknowledged, because its consumer may return
// it. Consumers that acknowledge late would make memory grow, so the caller offloads delivered
// messages: it writes them to disk, in the source Offloaded. An offloaded entry then behaves like
// the entry of a stored message: it has no Value, and a Query with Entries reads the message again.
// The copy on disk stays until the machine emits Erase.

// ShouldOffload reports whether the message of e, which is being delivered or released, should be
// moved from memory to disk. Waiting messages may take up to Limits.Pending bytes, and delivered messages the
// same amount again, so offloading starts above twice that limit.
func (m *Machine) ShouldOffload(e *Entry) bool {
	return e.Volatile && (e.offloaded || (m.pending-e.Size)/2 > m.limits.Pending)
}

// Offload drops the message of e from memory. It reports whether the caller must write the message
// to disk, which is unnecessary if an earlier delivery has already offloaded it.
func (m *Machine) Offload(e *Entry) (write bool) {
	for _, s := range m.seizures {
		s.offloading(e)
	}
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

// dropPassed frees the memory of requeued messages before window index i that were reloaded to
// evaluate a selector and did not match. It stops when the window is within its limits. Without
// dropPassed, a selector would bring all requeued messages into memory.
func (m *Machine) dropPassed(i int) {
	for i--; i >= m.window.head; i-- {
		volatile, stored := m.pending > m.limits.Pending, m.bytes+m.islandBytes > m.limits.Bytes
		if !volatile && !stored {
			return
		}
		e := m.window.list[i]
		requeued := e.offloaded || !e.Volatile && e.Redelivered
		if e.state != Ready || !requeued || m.isUnreadable(e) {
			continue
		}
		if e.Value == nil {
			return // an earlier call has handled the entries before this one
		}
		overLimit := stored
		if e.Volatile {
			overLimit = volatile
		}
		if overLimit {
			m.uncount(e)
			e.Value = nil
		}
	}
}
