package duplex

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/platform"
)

// FullBuffer is how many bytes are written at once.
const FullBuffer = 64 << 10

const (
	leasePollInterval = 10 * time.Millisecond // between two questions for the lease
	maxReusedQueue    = 1024                  // items that a queue may have had to be used again
)

// buffers are lent to a connection while it writes.
var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 4<<10); return &b }}

// A writer is the state of the writing half, guarded by the lock.
type writer struct {
	running   bool
	more      bool // the Filler has something
	lastWrite time.Time

	beat     []byte // what tells the client that this side lives
	beatDue  bool   // one is due
	interval time.Duration
	timer    *time.Timer
}

// Push queues an item, and makes sure that somebody writes it.
func (c *Conn[T]) Push(it T) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.Add(it)
}

// Add is Push for a caller that holds the lock.
func (c *Conn[T]) Add(it T) {
	if !c.Broken && !c.Ending {
		c.Queue = append(c.Queue, it)
		c.wake()
	}
}

// PushLast is Push for an item that nothing follows.
func (c *Conn[T]) PushLast(it T) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.AddLast(it)
}

// AddLast is PushLast for a caller that holds the lock.
func (c *Conn[T]) AddLast(it T) {
	if c.Broken || c.Ending {
		return
	}
	c.Add(it)
	c.Ending = true
	_ = c.conn.SetWriteDeadline(time.Now().Add(finalWriteTimeout))
	c.Room.Broadcast()
}

// Dismiss is AddLast for an item that does not wait for the lease: this node has lost it for good. What needs the lease
// is dropped.
func (c *Conn[T]) Dismiss(it T) {
	c.dismissed = true
	c.AddLast(it)
}

// Wake has the Filler asked. The caller holds the lock.
func (c *Conn[T]) Wake() {
	c.writer.more = true
	c.wake()
}

func (c *Conn[T]) wake() {
	if !c.writer.running && !c.Broken {
		c.writer.running = true
		c.Work.Go(c.run)
	}
}

// Writes reports whether something is being written, and more may follow. The caller holds the lock.
func (c *Conn[T]) Writes() bool { return c.writer.running && !c.Broken && !c.Ending }

// run writes what is queued, as much as is there with one call, until nothing is left.
func (c *Conn[T]) run() {
	pooled := buffers.Get().(*[]byte)
	c.Buf = (*pooled)[:0]
	w := &c.writer
	var spare []T
	for {
		c.lock.Lock()
		batch, beatDue, last := c.Queue, w.beatDue && !c.Ending, c.Ending
		if c.Broken || len(batch) == 0 && !beatDue && !w.more {
			buf := c.Buf // the next goroutine has its own
			w.running, c.Queue, c.Buf = false, nil, nil
			c.Room.Broadcast()
			c.lock.Unlock()
			if cap(buf) <= 2*FullBuffer {
				*pooled = buf[:0]
				buffers.Put(pooled)
			}
			return
		}
		c.Queue, w.beatDue, w.more = spare[:0], false, false
		c.lock.Unlock()
		err := c.writeBatch(batch, beatDue, last)
		if errors.Is(err, errDismissed) {
			err = c.dismiss(batch, last)
		}
		if err != nil {
			c.writeFailed(err)
		}
		// The queue is in the spare one now, so what is too large to be kept leaves none.
		clear(batch)
		if spare = batch; cap(batch) > maxReusedQueue {
			spare = nil
		}
	}
}

// writeFailed ends the connection. If its client is known to have gone, what it had sent is handled first: see Outlive.
func (c *Conn[T]) writeFailed(err error) {
	c.lock.Lock()
	inputClosed := c.inputClosed
	c.lock.Unlock()
	if inputClosed || c.opt.ReadAfterReset && (errors.Is(err, syscall.EPIPE) || platform.Is(err, syscall.ECONNRESET)) {
		c.stopWriting()
	} else {
		c.End(err)
	}
}

var errDismissed = errors.New("the client is told to go")

// dismiss drops what would need the lease, and writes the last item if that is there.
func (c *Conn[T]) dismiss(batch []T, last bool) error {
	if c.partialFrame {
		return ErrOver // nothing can follow half a frame
	}
	c.Buf, c.Leased = c.Buf[:0], false
	c.speaker.HangUp() // so that nothing of it counts as sent
	if !last {
		return nil
	}
	return c.writeLast(&batch[len(batch)-1])
}

func (c *Conn[T]) writeBatch(batch []T, beatDue, last bool) error {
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

// sayLast writes the last item and leaves the client a moment to read it: a socket closed over unread bytes
// would take the item back.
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

// Flush writes what is encoded. What needs the lease waits for it.
func (c *Conn[T]) Flush() error {
	if len(c.Buf) > 0 {
		if err := c.write(c.Buf); err != nil {
			return err
		}
		c.Buf, c.partialFrame = c.Buf[:0], false
	}
	c.Leased = false
	c.speaker.Sent()
	return nil
}

// Through writes b from where it lies, behind what is encoded. It belongs to a frame that has begun there.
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
	if c.opt.WriteTimeout > 0 {
		c.lock.Lock()
		if !c.Ending {
			_ = c.conn.SetWriteDeadline(time.Now().Add(c.opt.WriteTimeout))
		}
		c.lock.Unlock()
	}
	_, err := c.conn.Write(b)
	c.lock.Lock()
	c.writer.lastWrite = time.Now()
	if c.Paid > 0 {
		c.Owed -= c.Paid
		c.Paid = 0
		c.Room.Broadcast()
	}
	ending := c.Ending
	c.lock.Unlock()
	if !ending && errors.Is(err, os.ErrDeadlineExceeded) {
		err = ErrStopped
		c.Blame(err)
	}
	return err
}

// awaitLease waits until this node may deliver and confirm. There is nobody who could signal it: the lease is a
// matter of the time that has passed. Signs of life go on meanwhile.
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
		due, dismissed := c.writer.beatDue && !c.partialFrame, c.dismissed
		c.writer.beatDue = c.writer.beatDue && !due
		c.lock.Unlock()
		if dismissed {
			return errDismissed
		}
		if due {
			if err := c.put(c.writer.beat); err != nil {
				return err
			}
		}
	}
	return nil
}

// Beat has a sign of life written whenever nothing was for an interval. It has to fit between any two frames.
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
