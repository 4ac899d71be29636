package history

import (
	"testing"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A pruning leaves out the bytes that it cannot read. The other nodes still have them, so an erasure must ask there.
func TestDamageThatWasPrunedHidesNothingFromAnErasure(t *testing.T) {
	c := newCluster(t, 2)
	n := c.nodes[0]
	c.apart()
	c.dropLog()
	for _, path := range n.files(".seg") {
		c.must(n.disk.Damage(path, memdisk.FlipBit, len(n.contents()[path])/2))
	}
	c.erase(copies(c.queue, 1))
	c.prune()
	for _, each := range c.nodes {
		if found := each.remains(Query{}); len(found) != 17 {
			t.Errorf("an erasure finds %v, want 2 to 18", found)
		}
	}
}
