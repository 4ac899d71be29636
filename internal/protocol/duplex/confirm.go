package duplex

import "time"

// A client that waits for each confirmation would also wait for the writer goroutine to be scheduled.
// The goroutine that has the confirmation therefore writes it, if that cannot block.

// A confirmer is a Speaker that marks its short confirmations. For such an item, Encode only appends to
// Conn.Buf and may be called with the lock held, and Sent has nothing to do.
type confirmer[T any] interface{ Confirms(*T) bool }

// A tryWriter is a net.Conn that can write without blocking. TryWrite returns the number of bytes written.
type tryWriter interface{ TryWrite([]byte) int }

// clientWaits reports whether the client has sent nothing more, and lacks only one response. It is true only once
// for each read, so the confirmations for a client that pipelines are still written in batches.
func (c *Conn[T]) clientWaits() bool {
	read := c.departure.reads.Load()
	return c.Owed == 1 && read%2 == 1 && read != c.writer.confirmedRead
}

// confirmAtOnce writes the only queued item if it is a confirmation that the client waits for. It reports whether
// nothing is left for the writer goroutine. The caller holds the lock.
func (c *Conn[T]) confirmAtOnce() bool {
	w := &c.writer
	if w.running || w.parting || !c.clientWaits() {
		return false
	}
	speaker, marks := c.speaker.(confirmer[T])
	socket, tries := c.conn.(tryWriter)
	if !marks || !tries || !speaker.Confirms(&c.Queue[0]) {
		return false
	}
	w.confirmedRead = c.departure.reads.Load()
	c.takeBuffer()
	if c.speaker.Encode(&c.Queue[0]) != nil { // the writer goroutine meets the same error, and ends the connection
		c.Buf, c.Paid = c.Buf[:0], 0
		return false
	}
	clear(c.Queue)
	returnQueue(c.Queue)
	c.Queue, w.text = nil, 0
	written := 0
	if c.opt.Leased() {
		written = socket.TryWrite(c.Buf)
	}
	if written < len(c.Buf) {
		c.Buf, c.partialFrame, w.more = c.Buf[:copy(c.Buf, c.Buf[written:])], written > 0, true
		return false
	}
	c.Leased, w.lastWrite = false, time.Now()
	c.creditPaid()
	c.returnBuffer()
	return true
}
