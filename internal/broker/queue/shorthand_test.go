package queue

// The methods in this file shorten frequent calls of the tests.

// Pull allows c, whose prefetch is 0, to receive one message. It returns false if c has been
// removed or a pull is already pending.
func (m *Machine) Pull(c *Consumer) bool {
	if c.removed || m.Flowing(c) > 0 {
		return false
	}
	m.Flow(c, 1)
	return true
}

// Unpull cancels a Pull. It returns false if the message has already been delivered.
func (m *Machine) Unpull(c *Consumer) bool {
	if m.Flowing(c) == 0 {
		return false
	}
	m.Flow(c, 0)
	return true
}

// Return calls GiveBack with the reason Failed if failed is set, and with Seen otherwise.
func (m *Machine) Return(e *Entry, c *Consumer, failed bool) { m.GiveBack(e, c, reason(failed)) }

// Consumers returns the number of consumers.
func (m *Machine) Consumers() int { return len(m.cs.all) }

// Paused reports whether the queue is paused.
func (m *Machine) Paused() bool { return m.paused }
