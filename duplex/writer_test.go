package duplex

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// TestQueuesOfAllLengths: a client reads slowly while queues of different lengths gather. Everything comes once, in order.
func TestQueuesOfAllLengths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		sent, got := 0, 0
		read := func(n int) {
			for range n {
				if s := c.receive(t); s != fmt.Sprintf("%01000d", got) {
					t.Fatalf("got %.20q at place %d", s, got)
				}
				got++
			}
		}
		for _, n := range []int{1, 800, 2000, 800, 800, 800} { // each while the ones before are written
			for range n {
				c.Push(fmt.Sprintf("%01000d", sent))
				sent++
			}
			read(max(sent-n-got, 0) + 1)
		}
		read(sent - got)
	})
}

// TestLastWord: the client gets the last item, and nothing behind it. The broker knows of the end before.
func TestLastItem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.Beat(time.Second, []byte("alive\n"))
		c.Push("first")
		c.PushLast("last")
		c.Push("too late")
		if got := c.receive(t); got != "first" {
			t.Errorf("got %q", got)
		}
		synctest.Wait()
		if c.hungUp.Load() == 0 {
			t.Error("the client may hear of the end before the broker does")
		}
		if got := c.receive(t); got != "last" {
			t.Errorf("got %q", got)
		}
		if s, err := c.replies.ReadString('\n'); err == nil {
			t.Errorf("%q follows the last item", s)
		}
	})
}

// TestLease: what needs the lease waits for it. The client hears that this side lives, but not in the middle of a frame.
func TestLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.Beat(time.Second, []byte("alive\n"))
		c.leaseLost.Store(true)
		c.Push("message")
		for range 3 {
			if got := c.receive(t); got != "alive" {
				t.Errorf("got %q without the lease", got)
			}
		}
		c.leaseLost.Store(false)
		if got := c.receive(t); got != "message" {
			t.Errorf("got %q", got)
		}
	})
}

// TestDeafClient: a client that asks and does not read its answers is not read any more, until it does.
func TestClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		const limit = 100
		asked := 0
		c.Work.Go(func() {
			for asked < 10*limit && c.WaitForRoom(limit) {
				c.mu.Lock()
				c.Owed++
				c.Add("answer")
				c.mu.Unlock()
				asked++
			}
		})
		if synctest.Wait(); asked != limit {
			t.Errorf("%d answers wait, %d are allowed", asked, limit)
		}
		for range 10 * limit {
			c.receive(t)
		}
	})
}

// TestStoppedClient: a client that takes nothing for the write timeout is let go.
func TestStoppedClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.opt.WriteTimeout = time.Minute
		c.Push("message")
		<-c.Over
		if err := c.Cause(); !errors.Is(err, ErrStopped) {
			t.Errorf("ended with %v", err)
		}
	})
}
