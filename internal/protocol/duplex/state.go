package duplex

import "fmt"

// ownState is the number of bytes that each connection may always keep.
const ownState = 64 << 10

// Keep sets the estimated bytes of the protocol's objects that outlast their requests and that the broker does not
// count, such as sessions. It fails only if the estimate grows beyond the node's memory, and then keeps the earlier
// estimate. Calls must not overlap.
func (c *Conn[T]) Keep(bytes int) error {
	const step = 4 << 10 // most transactions then change nothing
	a := c.memory.state.Load()
	switch more := int64(bytes&^(step-1)) - a.Held(); {
	case more == 0:
	case more < 0 || bytes <= ownState:
		a.Force(more)
	case !a.Take(more):
		return fmt.Errorf("the sessions, open transactions and cached names of this connection need %d KiB, and %s", bytes>>10, a.Shortage())
	}
	return nil
}
