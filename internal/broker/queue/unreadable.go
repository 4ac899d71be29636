package queue

// A Ready or Parked entry without a Value is read again before it is delivered. If that read fails,
// the entry is unreadable until ResumeScans. It keeps its place, and it blocks only the views that
// reach it and may select it.

// markUnreadable records that the message of e cannot be read. header is the message without its
// body, or nil if the header is unreadable too.
func (m *Machine) markUnreadable(e *Entry, header any) {
	if m.unreadable == nil {
		m.unreadable = map[*Entry]any{}
	}
	m.unreadable[e] = header
}

func (m *Machine) isUnreadable(e *Entry) bool {
	_, ok := m.unreadable[e]
	return ok
}

// needsReload reports whether the message of e is not in memory and may be requested now.
func (m *Machine) needsReload(e *Entry) bool { return e.Value == nil && !m.isUnreadable(e) }

// maySelect reports whether v may select the unreadable entry e. Without the header, any selector
// may match.
func (m *Machine) maySelect(v *view, e *Entry) bool {
	probe := *e
	probe.Value = m.unreadable[e]
	return v.match == nil || probe.Value == nil || v.match(&probe)
}

// blockAt stops v at the unreadable entry e until ResumeScans.
func (v *view) blockAt(e *Entry) { v.blocked, e.blocking = true, true }

// retryAlone requests only the message of e if e has blocked a view, and reports whether it did. In
// a batch, every retry would bring more messages into memory that cannot be delivered before e.
func (m *Machine) retryAlone(e *Entry) bool {
	if e.blocking {
		m.requestEntries([]*Entry{e})
	}
	return e.blocking
}
