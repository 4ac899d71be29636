package broker

import "github.com/quorate/quorate/message"

// CheckTemp returns an error of KindInvalidDestination if d is a temporary destination that does not
// exist. Shortly after a failover it accepts a destination that its owner may create again, as Send
// does.
func (c *Conn) CheckTemp(d message.Destination) error {
	if c.edge != nil {
		return c.check("CheckTemp", d)
	}
	if !d.Kind.IsTemp() || d.Composite() {
		return nil
	}
	c.r.reserveTemp(d)
	reg := &c.r.registry
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if reg.temps[d] == nil {
		return errorf(KindInvalidDestination, "produce", "%s does not exist", d)
	}
	return nil
}
