package queue

// Grant adds n credits to c. A negative n removes credits, and if c is then overdrawn it must
// settle deliveries before it receives more. A credit is returned when its delivery is settled.
func (m *Machine) Grant(c *Consumer, n int) {
	if c.Pool != nil {
		c.Pool.Give(n)
	} else if !c.removed {
		switch c.Credit += n; {
		case c.Credit > 0 && !c.enlisted:
			c.view.enlist(c)
		case c.Credit <= 0 && c.enlisted:
			c.view.delist(c)
		}
	}
	if !c.removed {
		m.activate(c.view)
	}
}

// Extend returns the credit for e, which is delivered to c, before e is settled. c can then receive
// another message.
func (m *Machine) Extend(e *Entry, c *Consumer) {
	if e.state == Delivered && e.consumer == c {
		m.returnCredit(e)
	}
}

// returnCredit returns the credit that the delivery of e holds, and reports whether it held one.
func (m *Machine) returnCredit(e *Entry) bool {
	if !e.holdsCredit {
		return false
	}
	e.holdsCredit = false
	m.Grant(e.consumer, 1)
	return true
}

// take consumes one credit of c. ok reports whether c had a credit. owed reports whether c gets the
// credit back when the delivery is settled.
func (m *Machine) take(c *Consumer) (ok, owed bool) {
	if c.Pool != nil {
		return c.Pool.take(c)
	}
	if c.Credit <= 0 {
		return false, false
	}
	if c.Credit--; c.Credit == 0 {
		c.view.delist(c)
	}
	if c.flowCredit > 0 {
		c.flowCredit--
		return true, false
	}
	return true, true
}

// Flow allows c to receive n deliveries in addition to its prefetch. Unlike the prefetch, this
// credit is not returned when a delivery is settled. The n credits replace any that are left from
// an earlier Flow.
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

// Flowing returns the number of unused credits from the last call of Flow.
func (m *Machine) Flowing(c *Consumer) int {
	switch {
	case c.removed:
		return 0
	case c.Pool != nil:
		return c.Pool.Flowing()
	}
	return c.flowCredit
}
