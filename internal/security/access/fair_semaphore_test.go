package access

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
)

// Many waiters from one source do not starve another source, and a canceled waiter does not consume
// a slot.
func TestFairSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sem := newFairSemaphore(1)
		sem.acquire(netip.Prefix{}, nil)
		here, exists := sourceOf("10.0.0.1:1"), sourceOf("10.0.0.2:1")
		var order strings.Builder
		wait := func(name string, source netip.Prefix, canceled chan struct{}) {
			go func() {
				if sem.acquire(source, canceled) {
					order.WriteString(name) // the semaphore serializes the writes
					sem.release()
				}
			}()
			synctest.Wait()
		}
		canceled := make(chan struct{})
		for _, name := range []string{"a", "b", "c"} {
			wait(name, here, nil)
		}
		wait("x", exists, nil)
		wait("y", exists, canceled)
		wait("z", exists, nil)
		close(canceled)
		synctest.Wait()
		sem.release()
		synctest.Wait()
		if got := order.String(); got != "axbzc" {
			t.Errorf("the order is %s", got)
		}
		if len(sem.waiting)+len(sem.next) > 0 || sem.free != 1 {
			t.Errorf("final state: %+v", sem)
		}
	})
}
