package access

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
)

// TestTurns: somebody who waits is not held up by the many who wait at another place, and whoever
// has gone takes no turn along.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newTurns(1)
		turns.take(netip.Prefix{}, nil)
		here, there := placeOf("10.0.0.1:1"), placeOf("10.0.0.2:1")
		var order strings.Builder
		wait := func(who string, place netip.Prefix, gone chan struct{}) {
			go func() {
				if turns.take(place, gone) {
					order.WriteString(who) // one at a time
					turns.give()
				}
			}()
			synctest.Wait()
		}
		gone := make(chan struct{})
		for _, who := range []string{"a", "b", "c"} {
			wait(who, here, nil)
		}
		wait("x", there, nil)
		wait("y", there, gone)
		wait("z", there, nil)
		close(gone)
		synctest.Wait()
		turns.give()
		synctest.Wait()
		if got := order.String(); got != "axbzc" {
			t.Errorf("the order is %s", got)
		}
		if len(turns.waiting)+len(turns.next) > 0 || turns.free != 1 {
			t.Errorf("what is left: %+v", turns)
		}
	})
}
