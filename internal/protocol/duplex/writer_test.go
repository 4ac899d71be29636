package duplex

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// TestQueuesOfAllLengths queues batches of different sizes for a slow client. Every item must
// arrive once and in order.
func TestQueuesOfAllLengths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		sent, got := 0, 0
		read := func(n int) {
			for range n {
				if s := c.receive(t); s != fmt.Sprintf("%01000d", got) {
					t.Fatalf("got %.20q at position %d", s, got)
				}
				got++
			}
		}
		for _, n := range []int{1, 800, 2000, 800, 800, 800} { // each batch is queued while earlier batches are being written
			for range n {
				c.Push(fmt.Sprintf("%01000d", sent))
				sent++
			}
			read(max(sent-n-got, 0) + 1)
		}
		read(sent - got)
	})
}

// TestLastItem checks that the client receives the item passed to PushLast and nothing after it,
// and that the broker is notified before the item is written.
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
			t.Error("HangUp was not called before the final item was written")
		}
		if got := c.receive(t); got != "last" {
			t.Errorf("got %q", got)
		}
		if s, err := c.replies.ReadString('\n'); err == nil {
			t.Errorf("%q follows the last item", s)
		}
	})
}

// TestLease checks that output that needs the lease waits for it, and that heartbeats continue
// between frames.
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

// TestClientThatDoesNotRead checks that the server stops reading requests until the client has read
// its pending responses.
func TestClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		const limit = 100
		asked := 0
		c.Work.Go(func() {
			for asked < 10*limit && c.WaitForWriter(limit) {
				c.mu.Lock()
				c.Owed++
				c.Add("answer")
				c.mu.Unlock()
				asked++
			}
		})
		if synctest.Wait(); asked != limit {
			t.Errorf("%d responses are pending, want %d", asked, limit)
		}
		for range 10 * limit {
			c.receive(t)
		}
	})
}

// TestStoppedClient checks that a client is disconnected if it reads nothing within the write
// timeout.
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

// A delivery that waits for the lease is dropped when its client times out, because another
// consumer gets the message.
func TestNoLateOutputAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.leaseLost.Store(true)
		c.Push("delivery")
		if err := c.conn.SetReadDeadline(time.Now()); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * flushTimeout)
		c.leaseLost.Store(false)
		if s, err := c.replies.ReadString('\n'); err == nil {
			t.Errorf("the client has received %q", s)
		}
	})
}

// A fatal error stops the queued requests of a client that has disconnected.
func TestLastItemAfterDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		c.stopWriting()
		if c.PushLast("refused"); !c.IsEnding() {
			t.Error("the connection handles further requests")
		}
	})
}
