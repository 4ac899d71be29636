package duplex

import (
	"errors"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// stallChecks is the number of checks without reading after which Client.Stalled is called.
const stallChecks = 5

// A Client receives what the reader cannot find out while blocked requests keep it from reading.
// A broker.Conn is a Client.
type Client interface {
	// Leave reports that the client has disconnected. Its unread requests are still handled.
	Leave()
	// Stalled reports that nothing was read for several seconds, and that the given number of requests
	// are blocked or queued. It is repeated while that lasts.
	Stalled(requests int)
}

// A closeProbe is a net.Conn that can tell, without reading, whether its peer has closed or reset it.
type closeProbe interface{ PeerClosed() bool }

// Watch sets the connection's Client. A protocol calls it at the login, and holds the lock.
func (c *Conn[T]) Watch(client Client) { c.client = client }

// watch checks the connection while requests are blocked. The end of the input and the client's
// acknowledgements may be behind requests for which the node has no memory.
func (c *Conn[T]) watch() {
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	for last, unread := c.departure.reads.Load(), 0; ; {
		select {
		case <-tick.C:
		case <-c.Over:
			return
		}
		requests := c.Turns.watched()
		c.lock.Lock()
		client, abandoned, draining := c.client, c.abandoned, c.endLinger != nil
		c.lock.Unlock()
		reads := c.departure.reads.Load()
		switch unread++; {
		case requests == 0:
			return
		case reads != last, reads%2 == 1, client == nil:
			last, unread = reads, 0
		case draining:
		case abandoned || c.peerClosed():
			c.abandon()
			c.stayBehind(client.Leave)
		case unread%stallChecks == 0:
			client.Stalled(requests)
		}
	}
}

func (c *Conn[T]) peerClosed() bool {
	p, ok := c.conn.(closeProbe)
	return ok && p.PeerClosed()
}

func isReset(err error) bool {
	return errors.Is(err, syscall.EPIPE) || platform.Is(err, syscall.ECONNRESET)
}

// abandon records that the client has disconnected, although the reader has not reached the end of the input.
func (c *Conn[T]) abandon() {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.abandoned = true
}

// Probe writes a heartbeat, even if the client has asked for none. A client that has exited with unsent
// data cannot send the end of its output, but its system answers new data with a reset.
func (c *Conn[T]) Probe(heartbeat []byte) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.writer.beat == nil {
		c.writer.beat = heartbeat
	}
	c.writer.beatDue = true
	c.wake()
}
