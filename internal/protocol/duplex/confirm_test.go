package duplex

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A roomyConn has a socket buffer with room for some bytes. They precede whatever the client reads from the pipe.
type roomyConn struct {
	net.Conn
	room     int
	buffered string
}

func (c *roomyConn) TryWrite(b []byte) int {
	n := min(len(b), c.room)
	c.room, c.buffered = c.room-n, c.buffered+string(b[:n])
	return n
}

func newRoomyConn(t *testing.T, room int) (*textConn, *roomyConn) {
	socket := &roomyConn{room: room}
	c := newTextConnOver(t, func(server net.Conn) net.Conn {
		socket.Conn = server
		return socket
	})
	synctest.Wait()
	return c, socket
}

// respond queues the responses to requests that have all been counted.
func (c *textConn) respond(responses ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Owed += len(responses)
	for _, s := range responses {
		c.Add(s)
	}
}

func TestConfirmationArrivesWholeWhateverTheSocketAccepts(t *testing.T) {
	const confirmation = "ok 1"
	for room := range len(confirmation) + 1 {
		synctest.Test(t, func(t *testing.T) {
			c, socket := newRoomyConn(t, room)
			c.respond(confirmation)
			c.respond("next")
			if got := socket.buffered + c.receive(t) + "," + c.receive(t); got != confirmation+",next" || len(socket.buffered) != room {
				t.Errorf("with room for %d bytes, the client got %q, and %q of it at once", room, got, socket.buffered)
			}
			if synctest.Wait(); c.Owed != 0 {
				t.Errorf("with room for %d bytes, %d responses remain pending", room, c.Owed)
			}
		})
	}
}

func TestOnlyAClientThatWaitsIsConfirmedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, socket := newRoomyConn(t, 100)
		c.respond("ok 1")
		c.respond("ok 2") // the client has sent both requests together
		c.receive(t)
		c.send(t, "request")
		synctest.Wait()
		c.respond("ok 3", "ok 4")
		c.receive(t)
		c.receive(t)
		synctest.Wait()
		c.respond("ok 5")
		if socket.buffered != "ok 1\nok 5\n" || c.Owed != 0 {
			t.Errorf("%q was written at once, and %d responses remain pending", socket.buffered, c.Owed)
		}
	})
}

func TestLoneConfirmationWaitsForTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, socket := newRoomyConn(t, 100)
		c.leaseLost.Store(true)
		c.respond("ok")
		start := time.Now()
		time.AfterFunc(time.Minute, func() { c.leaseLost.Store(false) })
		if got := c.receive(t); got != "ok" || socket.buffered != "" || time.Since(start) < time.Minute {
			t.Errorf("got %q at once, and %q after %v", socket.buffered, got, time.Since(start))
		}
	})
}

func TestLastConfirmationFollowsTheHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, socket := newRoomyConn(t, 100)
		c.mu.Lock()
		c.Owed++
		c.AddLast("ok")
		c.mu.Unlock()
		if got := c.receive(t); got != "ok" || socket.buffered != "" || c.hungUp.Load() == 0 {
			t.Errorf("got %q at once, and %q after %d hang-ups", socket.buffered, got, c.hungUp.Load())
		}
	})
}
