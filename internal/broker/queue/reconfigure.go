package queue

import "slices"

// Reconfigure applies the limits of a changed policy. Running redelivery delays keep their due
// times. A new dispatch gate does not stop the consumers that are already being served.
func (m *Machine) Reconfigure(l Limits) {
	if old := &m.limits; old.ConsumersBeforeDispatch <= 0 && old.TimeBeforeDispatch <= 0 && len(m.cs.all) > 0 {
		m.gate.open = true
	}
	m.excess, m.excessBytes, m.awaited = 0, 0, awaitedExcess{} // the caller reports the excess over the new limit with Trim
	m.SetLimits(l)
	m.reportStarted(m.cs.all...)
	m.stalled = false
	m.activateAll()
}

// Rerank changes Exclusive and Priority of c. Messages already delivered to c stay with it.
func (m *Machine) Rerank(c *Consumer, exclusive bool, priority int) {
	if c.removed || c.Exclusive == exclusive && c.Priority == priority {
		return
	}
	cs := &m.cs
	if c.Exclusive {
		cs.exclusives, _ = removeSorted(cs.exclusives, c, byPrecedence)
	}
	c.view.delist(c)
	c.Exclusive, c.Priority = exclusive, priority
	c.view.enlist(c)
	if exclusive {
		i, _ := slices.BinarySearchFunc(cs.exclusives, c, byPrecedence)
		cs.exclusives = slices.Insert(cs.exclusives, i, c)
	}
	cs.exclusive = len(cs.exclusives)
	m.regroup()
	m.activateAll()
}
