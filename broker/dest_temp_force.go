package broker

import "github.com/quorate/quorate/message"

// ForceDeleteTemp is like DeleteTemp, but also deletes a destination that has consumers. The
// consumers receive no more messages.
func (c *Conn) ForceDeleteTemp(d message.Destination) error {
	if c.edge != nil {
		return c.edgeDeleteTemp("ForceDeleteTemp", d)
	}
	c.mu.Lock()
	_, owned := c.mu.temps[d]
	delete(c.mu.temps, d)
	c.mu.Unlock()
	if !owned {
		return c.DeleteTemp(d) // DeleteTemp returns the appropriate error
	}
	c.r.deleteTemp(d)
	return nil
}
