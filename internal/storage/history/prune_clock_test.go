package history

import (
	"testing"
	"time"
)

// A node that starts with a wrong clock has no master yet. An erasure must later find whatever a reader does.
func TestIsolatedNodeWithAWrongClockHidesNothingFromAnErasure(t *testing.T) {
	c := newCluster(t, 2)
	n, right := c.nodes[0], c.now
	c.send(3)
	c.consume(2)
	c.dropLog()
	n.History.o.Isolated = func() bool { return true }
	c.now = right.Add(100 * 24 * time.Hour)
	n.pruneIfNeeded(t.Context())
	c.now = right
	for _, remains := range []bool{false, true} {
		page, err := n.History.Read(t.Context(), Query{Queue: "q", Remains: remains})
		if err != nil || len(page.Messages) != 2 {
			t.Errorf("with Remains %v: %d of 2 messages, gap %+v, error %v", remains, len(page.Messages), page.Gap, err)
		}
	}
}
