package duplex

import (
	"fmt"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/limits"
)

// ownState is the number of bytes that each connection may always keep.
const ownState = 64 << 10

// stateUsed is the number of bytes that all connections together keep beyond ownState.
var stateUsed atomic.Int64

// Keep sets the estimated bytes of the protocol's objects that outlast their requests and that the broker does not
// count, such as sessions. It fails only if the estimate grows beyond the node's limit, and then keeps the earlier
// estimate. Calls must not overlap.
func (c *Conn[T]) Keep(bytes int) error {
	m, shared := &c.memory, max(bytes-ownState, 0)
	if shared > m.state {
		limit := c.Turns.budget.Load().Of(limits.StateMemory)
		if !take(&stateUsed, shared-m.state, shared/usedPerFree, limit) {
			return fmt.Errorf("the sessions, open transactions and cached names of this connection need %d KiB, "+
				"which exceeds its part of the %d MiB for all connections (broker.memory)", bytes>>10, limit>>20)
		}
	} else if shared < m.state {
		stateUsed.Add(int64(shared - m.state))
	}
	m.state = shared
	return nil
}
