package queue

// A gate suspends dispatch until enough consumers are present or a timeout has passed. It closes
// again when the last consumer leaves.
type gate struct {
	open  bool
	since int64 // when the first consumer was seen, or 0
}

func (g *gate) closed(m *Machine, now int64) bool {
	n, wait := m.limits.ConsumersBeforeDispatch, m.limits.TimeBeforeDispatch
	if g.open || n <= 0 && wait <= 0 {
		return false
	}
	if len(m.cs.all) == 0 {
		return true
	}
	if g.since == 0 {
		g.since = now
	}
	enough, timedOut := n > 0 && len(m.cs.all) >= n, wait > 0 && now >= g.since+wait
	g.open = enough || timedOut
	m.reportStarted(m.cs.all...)
	return !g.open
}

// reportStarted emits Started if the queue has a gate that is open.
func (m *Machine) reportStarted(to ...*Consumer) {
	if !m.gate.open || m.limits.ConsumersBeforeDispatch <= 0 && m.limits.TimeBeforeDispatch <= 0 {
		return
	}
	for _, c := range to {
		if c.Resumable {
			m.emit(Effect{Action: Started, Consumer: c})
		}
	}
}

// due returns the time at which the gate opens, or 0 if it is open or has no running timeout.
func (g *gate) due(m *Machine) int64 {
	if g.open || g.since == 0 || m.limits.TimeBeforeDispatch <= 0 {
		return 0
	}
	return g.since + m.limits.TimeBeforeDispatch
}

// Pause suspends or resumes deliveries. A paused queue still accepts new messages and
// acknowledgements.
func (m *Machine) Pause(paused bool) { m.paused = paused }
