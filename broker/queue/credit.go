package queue

// Grant gives c n more credits, or takes as many if n is below 0: what it has more
// than it should then has to be settled first. They come back when what was delivered
// for them is settled.
func (m *Machine) Grant(c *Consumer, n int) {
	if c.Pool != nil {
		c.Pool.Give(n)
	} else if !c.removed {
		before := c.Credit > 0
		c.Credit += n
		if now := c.Credit > 0; now != before {
			c.view.countCredit(now)
		}
	}
	if !c.removed {
		m.activate(c.view)
	}
}

// Extend gives the credit for e, which is with c, back before e is settled: c has
// room for another one.
func (m *Machine) Extend(e *Entry, c *Consumer) {
	if e.state == Delivered && e.consumer == c {
		m.returnCredit(e)
	}
}

// back returns the credit of a delivery that is over, and reports whether it was
// still out.
func (m *Machine) returnCredit(e *Entry) bool {
	if !e.holdsCredit {
		return false
	}
	e.holdsCredit = false
	m.Grant(e.consumer, 1)
	return true
}

// take takes one credit of c. It reports whether there was one, and whether that
// comes back when the delivery is settled.
func (m *Machine) take(c *Consumer) (ok, owed bool) {
	if c.Pool != nil {
		return c.Pool.take(c)
	}
	if c.Credit <= 0 {
		return false, false
	}
	if c.Credit--; c.Credit == 0 {
		c.view.countCredit(false)
	}
	if c.flowCredit > 0 {
		c.flowCredit--
		return true, false
	}
	return true, true
}

// Flow lets c have n deliveries beside those of its prefetch, whose credit does not
// come back. What is left of an earlier Flow is void.
func (m *Machine) Flow(c *Consumer, n int) {
	switch {
	case c.removed:
	case c.Pool != nil:
		c.Pool.Flow(n)
		m.activate(c.view)
	default:
		n, c.flowCredit = n-c.flowCredit, n
		m.Grant(c, n)
	}
}

// Flowing returns how many deliveries are left of Flow.
func (m *Machine) Flowing(c *Consumer) int {
	switch {
	case c.removed:
		return 0
	case c.Pool != nil:
		return c.Pool.Flowing()
	}
	return c.flowCredit
}

// Pull lets c, whose credit is 0, have one message. It reports false if it waits
// for one already.
func (m *Machine) Pull(c *Consumer) bool {
	if c.removed || m.Flowing(c) > 0 {
		return false
	}
	m.Flow(c, 1)
	return true
}

// Unpull takes back what Pull gave. It reports false if the message was delivered.
func (m *Machine) Unpull(c *Consumer) bool {
	if m.Flowing(c) == 0 {
		return false
	}
	m.Flow(c, 0)
	return true
}
