package duplex

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
)

const sharedLimit = 128 << 20

// blockedConns returns two connections that share a budget, and each have a blocked request.
func blockedConns(t *testing.T) (large, small *textConn, b *budget.Budget) {
	large, small, b = newTextConn(t), newTextConn(t), budget.New(sharedLimit)
	for _, c := range []*textConn{large, small} {
		c.SetBudget(b)
		c.send(t, "a!")
		synctest.Wait()
		time.Sleep(2 * takeOverDelay) // virtual time; a second goroutine takes over reading
	}
	return large, small, b
}

// TestBlockedLine checks that a blocked Line keeps its order and does not delay other Lines.
func TestBlockedLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.send(t, "a1", "a2!", "b1", "a3", "b2!", "a4", "c1", "b3")
		if got := c.handledSoFar(); got != "a1 b1 c1" {
			t.Errorf("handled %q while two lines are blocked", got)
		}
		close(c.unblock)
		got := strings.Fields(c.handledSoFar())
		for _, line := range []string{"a", "b", "c"} {
			var own []string
			for _, s := range got {
				if strings.HasPrefix(s, line) {
					own = append(own, s)
				}
			}
			if want := map[string]string{"a": "a1 a2! a3 a4", "b": "b1 b2! b3", "c": "c1"}[line]; strings.Join(own, " ") != want {
				t.Errorf("line handled %q, want %q", own, want)
			}
		}
		if c.Turns.Blocked() {
			t.Error("a line is still blocked")
		}
	})
}

// TestQueuedBytesAreLimited checks the limits on queued requests, per connection and in total.
// Closing the connections must free all the space.
func TestQueuedBytesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large, small, b := blockedConns(t)
		wait := func(c *textConn, size int) { c.Turns.Leave(c.line["a"], size, func() {}) }
		left := 0
		go func() {
			for range 2 * sharedLimit / Waiting {
				wait(large, Waiting)
				left++
			}
		}()
		if synctest.Wait(); left < sharedLimit/Waiting/12 || left > sharedLimit/Waiting/10 {
			t.Errorf("%d MB were queued behind a blocked request", left)
		}
		for range sharedLimit / 32 / Waiting {
			wait(small, Waiting) // blocks forever if the other connection has taken all the shared space
		}
		large.End(nil)
		small.End(nil)
		close(large.unblock)
		close(small.unblock)
		large.CleanUp()
		small.CleanUp()
		if b.Used(budget.Requests) != 0 {
			t.Errorf("%d bytes were not released", b.Used(budget.Requests))
		}
	})
}

// TestSharedLimitIsReleased checks that a connection can use the shared queue space that another
// connection frees by closing, even while a request of the first connection is blocked. The
// connection needs the space because it may not yet have read the input that unblocks the request.
func TestSharedLimitIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large, small, _ := blockedConns(t)
		wait := func(c *textConn, size int) { c.Turns.Leave(c.line["a"], size, func() {}) }
		wait(large, 1)
		wait(large, sharedLimit/11)
		wait(small, 1)
		queued := make(chan struct{})
		go func() {
			wait(small, sharedLimit/11)
			close(queued)
		}()
		synctest.Wait()
		select {
		case <-queued:
			t.Error("the request was queued although the shared limit was reached")
		default:
		}
		large.End(nil)
		close(large.unblock)
		<-queued
		close(small.unblock)
	})
}

// TestAfterTheEnd checks that no request is handled after End, when another goroutine may still be
// working on the Line.
func TestAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.send(t, "a!", "a2")
		c.End(nil)
		c.Turns.Do(c.line["a"], 0, func() { t.Error("a request was handled after End") })
		close(c.unblock)
		if got := c.handledSoFar(); got != "a!" || c.hungUp.Load() == 0 {
			t.Errorf("handled %q, HangUp was called %d times", got, c.hungUp.Load())
		}
	})
}

// TestHeldCallbackRace completes a request at the moment when its Line is marked as blocked. Both
// events call the Held callback, and the call that finishes last must see the final state.
func TestHeldCallbackRace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns Turns
		turns.init(new(sync.WaitGroup), func() {})
		l, through, both := &Line{}, make(chan struct{}), make(chan struct{})
		busy := true
		l.Held = func() {
			select {
			case <-through:
				close(both)
			default:
				close(through)
				<-both
				busy = turns.Busy(l)
			}
		}
		turns.Do(l, 0, func() { <-through })
		synctest.Wait()
		if busy {
			t.Error("the line stays blocked forever")
		}
	})
}

func TestKeepLeavesSpaceForOtherConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []int
		b := budget.New(sharedLimit)
		for range 3 {
			c, mib := newTextConn(t), 0
			c.SetBudget(b)
			for c.Keep((mib+1)<<20) == nil {
				mib++
			}
			got = append(got, mib)
		}
		if want := []int{48, 12, 3}; !slices.Equal(got, want) {
			t.Errorf("the connections may keep %v MiB, want %v", got, want)
		}
	})
}
