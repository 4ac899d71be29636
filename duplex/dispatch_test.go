package duplex

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestHeldBack: while a request is held back, other lines go on, and its own keeps its order.
func TestBlockedLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.send(t, "a1", "a2!", "b1", "a3", "b2!", "a4", "c1", "b3")
		if got := c.handledSoFar(); got != "a1 b1 c1" {
			t.Errorf("%q was handled while two lines are held back", got)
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
				t.Errorf("got %q of a line with %q", own, want)
			}
		}
		if c.Turns.Blocked() {
			t.Error("a line is still blocked")
		}
	})
}

// TestRoomBehind: what waits is bounded, for a connection and for all of them. At the end all of it is free again.
func TestQueuedBytesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large, small := newTextConn(t), newTextConn(t)
		for _, c := range []*textConn{large, small} {
			c.send(t, "a!")
			synctest.Wait()
			time.Sleep(2 * takeOverDelay) // of the bubble: somebody else reads now
		}
		wait := func(c *textConn, size int) { c.Turns.Leave(c.line["a"], size, func() {}) }
		left := 0
		go func() {
			for range 2 * sharedLimit / Waiting {
				wait(large, Waiting)
				left++
			}
		}()
		if synctest.Wait(); left < sharedLimit/Waiting/2 || left > sharedLimit/Waiting {
			t.Errorf("%d MB wait behind a request", left)
		}
		wait(small, Waiting/2) // blocks for ever if others have taken its room
		large.End(nil)
		small.End(nil)
		close(large.unblock)
		close(small.unblock)
		if synctest.Wait(); sharedUsed.Load() != 0 {
			t.Errorf("%d bytes stay in use", sharedUsed.Load())
		}
	})
}

// TestRoomGivenBack: who waits for what another connection has of the shared room gets it when that ends, though its own
// request is still held back: what makes room for that may be yet to read.
func TestSharedLimitIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large, small := newTextConn(t), newTextConn(t)
		for _, c := range []*textConn{large, small} {
			c.send(t, "a!")
			synctest.Wait()
			time.Sleep(2 * takeOverDelay) // of the bubble: somebody else reads now
		}
		wait := func(c *textConn, size int) { c.Turns.Leave(c.line["a"], size, func() {}) }
		wait(large, 1)
		wait(large, sharedLimit-overhead)
		wait(small, 1)
		room := make(chan struct{})
		go func() {
			wait(small, Waiting)
			close(room)
		}()
		synctest.Wait()
		select {
		case <-room:
			t.Error("there was room")
		default:
		}
		large.End(nil)
		close(large.unblock)
		<-room
		close(small.unblock)
	})
}

// TestAfterTheEnd: nothing is handled after the end, when another goroutine may still be inside of the line.
func TestAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.send(t, "a!", "a2")
		c.End(nil)
		c.Turns.Do(c.line["a"], 0, func() { t.Error("two goroutines are in a line") })
		close(c.unblock)
		if got := c.handledSoFar(); got != "a!" || c.hungUp.Load() == 0 {
			t.Errorf("got %q, and the broker was told %d times", got, c.hungUp.Load())
		}
	})
}

// TestHeldTooLate: a request may get through at the moment when its line is held back because of it. Whoever is told
// last finds the state of then.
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
			t.Error("the line is held back for ever")
		}
	})
}
