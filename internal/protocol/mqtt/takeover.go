package mqtt

import "time"

// A client may send its last packets, close the connection and connect again before the server has
// read those packets. The client does not resend a PUBLISH with QoS 0 or a DISCONNECT, so the new
// connection waits until the previous connection has read them.
const (
	drainTick  = 10 * time.Millisecond
	quietTicks = 10  // ticks without input after which the previous connection counts as drained
	drainTicks = 200 // ticks after which the previous connection is replaced even if it is busy
)

// input is the io.Reader from which packets are read. It updates connection.reads, so that Drain
// can see whether the reader is waiting for the client.
type input struct{ c *connection }

func (in input) Read(p []byte) (int, error) {
	in.c.reads.Add(1)
	defer in.c.reads.Add(1)
	return in.c.Read(p)
}

// Drain implements [broker.Drainer]. It waits until this connection has read the packets that the
// client sent before it reconnected. Drain counts ticks instead of measuring time, so that a pause
// of the whole process, during which the reader cannot work, does not use up the wait.
func (c *connection) Drain(stop <-chan struct{}) (ended bool) {
	tick := time.NewTicker(drainTick)
	defer tick.Stop()
	last := c.reads.Load()
	for ticks, quiet := 0, 0; ticks < drainTicks && quiet < quietTicks; ticks++ {
		select {
		case <-tick.C:
		case <-c.Over:
			return true
		case <-stop:
			return false
		}
		now := c.reads.Load()
		if quiet++; now != last || now%2 == 0 || c.Turns.Blocked() {
			quiet = 0
		}
		last = now
	}
	select {
	case <-c.detached: // the client has disconnected, and only its blocked requests remain
		return c.opt.Refuse // otherwise the login replaces the connection
	default:
		return false
	}
}

// ended reports whether the connection has ended.
func (c *connection) ended() bool {
	select {
	case <-c.Over:
		return true
	default:
		return false
	}
}
