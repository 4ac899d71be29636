package duplex

import (
	"errors"
	"os"
	"sync"
	"time"
)

// FullBuffer is the number of buffered bytes that triggers a write.
const FullBuffer = 64 << 10

const (
	leasePollInterval = 10 * time.Millisecond // interval between lease checks
	flushTimeout      = time.Second           // limits AfterFlush, because the client may not be reading
	maxReusedQueue    = 1024                  // maximum capacity of a queue slice that is reused
)

// buffers is a pool of write buffers. A connection holds one only while it writes.
var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 4<<10); return &b }}

// queues is a pool of the empty queues of all protocols, because an idle connection keeps none.
var queues sync.Pool

// takeQueue returns an empty queue, which may be nil.
func takeQueue[T any]() []T {
	if q, ok := queues.Get().(*[]T); ok {
		return *q
	}
	return nil
}

// returnQueue keeps a queue without items for another connection.
func returnQueue[T any](q []T) {
	if cap(q) > 0 && cap(q) <= maxReusedQueue {
		queues.Put(new(q[:0]))
	}
}

// A writer is the state of the writing side of a connection. Conn.lock guards it.
type writer struct {
	running   bool
	more      bool // the Filler has more output
	parting   bool // the sending side closes after the queued items; see Part
	flushing  bool // Flush has not yet reported its data as sent
	lastWrite time.Time
	text      int // the Weight of Conn.Queue

	pooled        *[]byte // where Conn.Buf came from; nil while the connection has no buffer
	confirmedRead uint64  // see clientWaits

	beat     []byte // the encoded heartbeat
	beatDue  bool   // a heartbeat must be sent
	interval time.Duration
	timer    *time.Timer
}

// Push queues an item and starts the writer goroutine if necessary.
func (c *Conn[T]) Push(it T) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.Add(it)
}

// Add is like Push, but the caller holds the lock.
func (c *Conn[T]) Add(it T) {
	if c.enqueue(it) && !c.confirmAtOnce() {
		c.wake()
	}
}

// enqueue appends an item to the queue, unless the output has ended.
func (c *Conn[T]) enqueue(it T) bool {
	if c.Broken || c.Ending {
		return false
	}
	if c.Queue == nil {
		c.Queue = takeQueue[T]()
	}
	if c.Queue = append(c.Queue, it); c.weigher != nil {
		c.writer.text += c.weigher.Weight(&c.Queue[len(c.Queue)-1])
	}
	return true
}

// PushLast queues the final item. Later items are dropped.
func (c *Conn[T]) PushLast(it T) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.AddLast(it)
}

// AddLast is like PushLast, but the caller holds the lock.
func (c *Conn[T]) AddLast(it T) {
	if c.Ending {
		return
	}
	c.enqueue(it)
	c.wake()
	c.Ending = true // also for a client that has left, so that no queued request overtakes a refused one
	_ = c.conn.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
	c.Room.Broadcast()
}

// Dismiss is like AddLast, for a node that has permanently lost its lease to deliver and confirm
// messages. The final item is written without waiting for the lease, and output that needs the
// lease is dropped.
func (c *Conn[T]) Dismiss(it T) {
	c.dismissed = true
	c.AddLast(it)
}

// Wake schedules a call of the Filler. The caller holds the lock.
func (c *Conn[T]) Wake() {
	c.writer.more = true
	c.wake()
}

func (c *Conn[T]) wake() {
	if !c.writer.running && !c.Broken {
		c.writer.running = true
		c.takeBuffer()
		c.Work.Go(c.run)
	}
}

// takeBuffer gives the connection a buffer, unless it has one.
func (c *Conn[T]) takeBuffer() {
	if w := &c.writer; w.pooled == nil {
		w.pooled = buffers.Get().(*[]byte)
		c.Buf = (*w.pooled)[:0]
	}
}

func (c *Conn[T]) returnBuffer() {
	w := &c.writer
	if cap(c.Buf) <= 2*FullBuffer {
		*w.pooled = c.Buf[:0]
		buffers.Put(w.pooled)
	}
	w.pooled, c.Buf = nil, nil
}

// Writes reports whether the writer goroutine is running and more items may follow. The caller
// holds the lock.
func (c *Conn[T]) Writes() bool { return c.writer.running && !c.Broken && !c.Ending }

// run is the writer goroutine. It writes the queued items in batches until the queue is empty.
func (c *Conn[T]) run() {
	w := &c.writer
	var spare []T
	for {
		c.lock.Lock()
		batch, beatDue, last := c.Queue, w.beatDue && !c.Ending, c.Ending
		parting := w.parting && !last
		if c.Broken || len(batch) == 0 && !beatDue && !w.more && !parting {
			clear(batch)
			returnQueue(batch)
			returnQueue(spare)
			w.running, c.Queue = false, nil
			c.returnBuffer()
			c.Room.Broadcast()
			c.lock.Unlock()
			return
		}
		if w.text >= maxQueuedText {
			c.Room.Broadcast()
		}
		c.Queue, w.text, w.beatDue, w.more = spare[:0], 0, false, false
		c.lock.Unlock()
		err := c.writeBatch(batch, beatDue, last)
		if errors.Is(err, errDismissed) {
			err = c.dismiss(batch, last)
		} else if err == nil && parting {
			err = c.closeOutput()
		}
		if err != nil {
			c.writeFailed(err)
		}
		// The queue now uses the spare slice. The batch becomes the next spare, unless it is too
		// large to keep.
		clear(batch)
		if spare = batch; cap(batch) > maxReusedQueue {
			spare = nil
		}
	}
}

// Abort ends writing after an error of the Filler.
func (c *Conn[T]) Abort(err error) { c.writeFailed(err) }

// writeFailed closes the connection after a write error. If the client is known to have
// disconnected, only writing stops, so that its remaining requests are handled first. See Outlive.
func (c *Conn[T]) writeFailed(err error) {
	c.lock.Lock()
	inputClosed := c.inputClosed
	c.lock.Unlock()
	switch {
	case inputClosed:
	case c.Turns.Blocked() && (isReset(err) || c.peerClosed()):
		c.abandon()
	case !c.opt.ReadAfterReset || !isReset(err):
		c.End(err)
		return
	}
	c.stopWriting()
}

var errDismissed = errors.New("the client is being disconnected")

// dismiss drops the output that needs the lease, and writes the final item if the batch contains
// it.
func (c *Conn[T]) dismiss(batch []T, last bool) error {
	if c.partialFrame {
		return ErrOver // no item can follow a partial frame
	}
	c.Buf, c.Leased = c.Buf[:0], false
	c.speaker.HangUp() // so that the dropped output does not count as sent
	if !last {
		return nil
	}
	return c.writeLast(&batch[len(batch)-1])
}

func (c *Conn[T]) writeBatch(batch []T, beatDue, last bool) (err error) {
	defer c.survivePanic(&err)
	for i := range batch {
		if last && i+1 == len(batch) {
			return c.writeLast(&batch[i])
		}
		if err := c.speaker.Encode(&batch[i]); err != nil {
			return err
		}
		if len(c.Buf) >= FullBuffer {
			if err := c.Flush(); err != nil {
				return err
			}
		}
	}
	if f, ok := c.speaker.(Filler); ok {
		f.Fill()
	}
	if len(c.Buf) == 0 && beatDue {
		c.Buf = append(c.Buf, c.writer.beat...)
	}
	return c.Flush()
}

// writeLast writes the final item and gives the client time to read it. It does not close the
// socket at once, because closing a socket that has unread input sends a reset, which could discard
// the item.
func (c *Conn[T]) writeLast(it *T) error {
	if err := c.Flush(); err != nil {
		return err
	}
	c.speaker.HangUp()
	if err := c.speaker.Encode(it); err != nil {
		return err
	}
	if err := c.Flush(); err != nil {
		return err
	}
	half, ok := c.conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return ErrOver
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	c.linger = true
	_ = c.conn.SetReadDeadline(time.Now().Add(lingerTimeout))
	return nil
}

// Flush writes the contents of Buf. If the data needs the lease, Flush waits for it.
func (c *Conn[T]) Flush() error {
	if len(c.Buf) > 0 {
		c.setFlushing(true)
		defer c.setFlushing(false)
		if err := c.write(c.Buf); err != nil {
			return err
		}
		c.Buf, c.partialFrame = c.Buf[:0], false
	}
	c.Leased = false
	c.speaker.Sent()
	return nil
}

func (c *Conn[T]) setFlushing(on bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.writer.flushing = on; !on {
		c.Room.Broadcast()
	}
}

// AfterFlush calls fn, which ends the client's subscriptions, after a Flush in progress. A client can
// read a message and disconnect before Speaker.Sent has acknowledged the message automatically.
func (c *Conn[T]) AfterFlush(fn func()) {
	c.waitWhile(flushTimeout, func() bool { return c.writer.flushing })
	fn()
}

// Through flushes Buf and then writes b without copying it. b must continue a frame that was
// started in Buf.
func (c *Conn[T]) Through(b []byte) error {
	leased := c.Leased
	if err := c.Flush(); err != nil {
		return err
	}
	c.Leased, c.partialFrame = leased, true
	return c.write(b)
}

func (c *Conn[T]) write(b []byte) error {
	if c.Leased && !c.opt.Leased() {
		if err := c.awaitLease(); err != nil {
			return err
		}
	}
	return c.put(b)
}

func (c *Conn[T]) put(b []byte) error {
	return c.timed(func() error {
		_, err := c.conn.Write(b)
		return err
	})
}

// timed runs one write under the write timeout.
func (c *Conn[T]) timed(write func() error) error {
	if c.opt.WriteTimeout > 0 {
		c.lock.Lock()
		if !c.Ending {
			_ = c.conn.SetWriteDeadline(time.Now().Add(c.opt.WriteTimeout))
		}
		c.lock.Unlock()
	}
	c.memory.beginWrite()
	err := write()
	c.memory.writeBegan.Store(0)
	c.lock.Lock()
	c.writer.lastWrite = time.Now()
	c.creditPaid()
	ending := c.Ending
	c.lock.Unlock()
	if !ending && errors.Is(err, os.ErrDeadlineExceeded) {
		err = ErrStopped
		c.Blame(err)
	}
	return err
}

// creditPaid records that the responses in Buf are written. The caller holds the lock.
func (c *Conn[T]) creditPaid() {
	if c.Paid > 0 {
		c.Owed -= c.Paid
		c.Paid = 0
		c.Room.Broadcast()
	}
}

// awaitLease waits until this node may deliver and confirm. It polls, because the lease depends on
// elapsed time and no event signals it. Heartbeats continue during the wait.
func (c *Conn[T]) awaitLease() error {
	t := time.NewTicker(leasePollInterval)
	defer t.Stop()
	for !c.opt.Leased() {
		select {
		case <-t.C:
		case <-c.Over:
			return ErrOver
		}
		c.lock.Lock()
		dismissed, gone := c.dismissed, c.gone
		c.lock.Unlock()
		if gone {
			return ErrOver
		}
		if dismissed {
			return errDismissed
		}
		if err := c.beatIfDue(); err != nil {
			return err
		}
	}
	return nil
}

// beatIfDue writes a due heartbeat for a writer that is waiting.
func (c *Conn[T]) beatIfDue() error {
	c.lock.Lock()
	due := c.writer.beatDue && !c.partialFrame
	c.writer.beatDue = c.writer.beatDue && !due
	c.lock.Unlock()
	if !due {
		return nil
	}
	return c.put(c.writer.beat)
}

// Beat writes heartbeat whenever nothing has been written for interval. The heartbeat must be valid
// between any two frames.
func (c *Conn[T]) Beat(interval time.Duration, heartbeat []byte) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.writer.interval, c.writer.beat = interval, heartbeat
	c.writer.timer = time.AfterFunc(interval, c.tick)
}

func (c *Conn[T]) tick() {
	c.lock.Lock()
	defer c.lock.Unlock()
	w := &c.writer
	if c.Broken || c.Ending {
		return
	}
	idle := time.Since(w.lastWrite)
	if idle >= w.interval {
		w.beatDue = true
		c.wake()
		idle = 0
	}
	w.timer.Reset(w.interval - idle)
}
