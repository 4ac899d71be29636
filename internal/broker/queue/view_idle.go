package queue

// A pool gains credit without notifying the machine, so every Dispatch checks the views of pooled
// consumers. The check skips views that are known to have nothing to deliver. Otherwise adding or
// removing n consumers with wildcards would take n² steps.

// pooledViews returns the views that may have a message for a pooled consumer.
func (m *Machine) pooledViews() []*view {
	if m.cs.pooled == 0 {
		return nil
	}
	if !m.allInWindow() {
		m.idleViews = 0
	}
	return m.views[m.idleViews:]
}

// allInWindow reports whether every deliverable message is a Ready entry in the window. If so, a
// view whose cursor has reached the end of the window has nothing to deliver.
func (m *Machine) allInWindow() bool {
	loaded := m.source[Stored].complete && m.source[Spilled].complete && !m.reloading
	return loaded && m.parked == 0 && !m.stalled
}

// exhausted reports whether Dry holds for every member of v.
func (m *Machine) exhausted(v *view) bool {
	searched := v.cursor == endOfQueue && !v.active && !v.awaitsMarks
	return searched && m.allInWindow()
}

// countIdleViews extends idleViews at the end of a Dispatch.
func (m *Machine) countIdleViews() {
	if m.cs.pooled == 0 || !m.allInWindow() {
		m.idleViews = 0
		return
	}
	for ; m.idleViews < len(m.views); m.idleViews++ {
		if v := m.views[m.idleViews]; v.cursor != endOfQueue || v.active || !v.wantsMore {
			return
		}
	}
}
