// Package duplex implements the connection handling that all protocols share. A client sends and
// receives at the same time, and neither direction may block the other.
//
// # Reading
//
// One goroutine reads requests and handles them. When flow control blocks a request, the client's
// acknowledgements must still be read, because they may free the space that the request needs [S4].
// A second goroutine therefore takes over reading. Requests that must stay behind the blocked
// request wait in its request queue, a Line. Incomplete, blocked and waiting requests draw on the
// connection's account in the node's budget. At its limit, reading pauses. A third goroutine then reports the client's
// disconnect, or the long pause, to the broker; see [Client]. A busy reader lets other goroutines run at short intervals.
//
// # Writing
//
// Output is queued, so the broker never waits for a slow client. A writer goroutine runs only while
// there is output. It takes all queued items, has the protocol encode them, and writes them
// together. A lone confirmation for a client that waits is written at once, by the goroutine that queues it.
//
// An idle connection costs one goroutine and no buffer. After a request has blocked, it costs two
// goroutines, because the original goroutine cannot return before the connection closes.
//
// # Closing
//
// A final item may be written before the connection closes. The broker is notified before the
// client, so the connection's exclusive resources, such as its client ID, are free when the client
// reconnects. A planned disconnect has further steps; see [Conn.Quiesce] and [Conn.Part].
package duplex

import (
	"errors"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

const (
	finalWriteTimeout = 5 * time.Second // time allowed for writing the final item
	lingerTimeout     = 2 * time.Second // time for the client to read the final item and disconnect
)

// Reasons for closing a connection.
var (
	ErrOver    = errors.New("the connection is closed") // no more output follows
	ErrStopped = errors.New("the client did not read any data within soWriteTimeout")
	ErrGone    = errors.New("the client closed the connection without a clean disconnect")
)

// A Speaker is the protocol handler of a connection. It encodes output items of type T. One
// goroutine at a time calls Encode and Sent. Any goroutine may call HangUp.
type Speaker[T any] interface {
	// Encode appends an item to Conn.Buf.
	Encode(*T) error
	// Sent releases the encoded items after they have been written.
	Sent()
	// HangUp closes the broker's side of the connection, if the client has logged in.
	HangUp()
}

// A Filler is a Speaker that also produces output that does not go through Conn.Queue. Fill is
// called after the queued items are encoded, and appends to Conn.Buf. If more output remains, Fill
// calls Conn.Wake so that it is called again.
type Filler interface{ Fill() }

// A weigher is a Speaker whose replies can repeat long texts of a request. Weight returns their bytes in an item.
type weigher[T any] interface{ Weight(*T) int }

// maxQueuedText is the Weight of the queued items at which reading pauses.
const maxQueuedText = 2 << 20

// Options configure the writing side of a connection.
type Options struct {
	Leased       func() bool   // reports whether this node currently holds the lease to deliver and confirm [M8]
	WriteTimeout time.Duration // closes the connection if a write blocks for this long; 0 means no timeout

	// ReadAfterReset keeps the connection open for reading when a write fails because the client
	// has closed its socket. The reader handles the remaining input and then closes the connection.
	ReadAfterReset bool
}

// A Conn is a client connection. A protocol's connection type embeds it and shares its lock with
// it.
type Conn[T any] struct {
	Turns Turns
	Over  chan struct{}  // closed by End
	Work  sync.WaitGroup // goroutines that CleanUp waits for
	Room  sync.Cond      // uses the lock; signalled when Owed decreases, the writer stops or the connection closes
	// Silence is the inactivity timeout: the time without input after which the client is
	// considered dead. Zero means no timeout. Only the reader uses it.
	Silence time.Duration

	conn    net.Conn
	lock    *sync.Mutex
	opt     Options
	speaker Speaker[T]
	weigher weigher[T] // may be nil
	once    sync.Once

	departure departure
	memory    memory

	// Guarded by the lock.
	Queue       []T
	Owed        int    // number of pending responses that are not yet written
	Ending      bool   // the final item is queued, and no more requests are handled
	Broken      bool   // writing has stopped permanently
	linger      bool   // the final item is written, and the client has time to read it
	dismissed   bool   // the final item does not wait for the lease; see Dismiss
	inputClosed bool   // the client has stopped sending and may not be reading; a write error does not close the connection
	gone        bool   // reading has failed, so the broker returns the client's deliveries; no output waits for the lease
	abandoned   bool   // the client has disconnected, and the reader still handles the rest of its input
	client      Client // see Watch
	endLinger   func() // not nil once the broker knows that the client has left blocked requests behind
	cause       error
	writer      writer
	finalItem   *T // see Part; constant once writer.parting is set

	// Used by the writer goroutine, and guarded by the lock while there is none.
	Buf          []byte
	Leased       bool // Buf holds data that may be written only under the lease
	Paid         int  // number of pending responses (see Owed) that are in Buf
	partialFrame bool // only part of the current frame has been written
}

// Init initializes the connection. The function read must read requests until the connection
// closes, or until Turns.Reader shows that another goroutine has become the reader.
func (c *Conn[T]) Init(conn net.Conn, lock *sync.Mutex, s Speaker[T], read func(), o Options) {
	c.conn, c.lock, c.speaker, c.opt = conn, lock, s, o
	c.weigher, _ = s.(weigher[T])
	c.Over, c.Room.L = make(chan struct{}), lock
	c.Turns.init(&c.Work, func() {
		defer c.survivePanic(new(error))
		read()
	})
	c.Turns.watch = c.watch
}

// Read reads from the client. Any input restarts the inactivity timeout.
func (c *Conn[T]) Read(p []byte) (int, error) {
	space, err := c.reserveInput(len(p))
	if err != nil {
		return 0, net.ErrClosed
	}
	c.departure.reads.Add(1)
	defer c.departure.reads.Add(1)
	n, err := c.readUnlessSilent(p[:space])
	c.memory.count(p[:n], err)
	if err != nil && err != io.EOF {
		c.lock.Lock()
		c.inputClosed, c.gone = true, true
		c.lock.Unlock()
	}
	return n, err
}

// readUnlessSilent applies Silence. A pause of this process does not count against the client.
func (c *Conn[T]) readUnlessSilent(p []byte) (int, error) {
	if c.Silence == 0 {
		return c.conn.Read(p)
	}
	return timing.UnlessSilent(c.Silence, func(deadline time.Time) (int, error) {
		c.lock.Lock()
		if !c.linger {
			_ = c.conn.SetReadDeadline(deadline)
		}
		c.lock.Unlock()
		return c.conn.Read(p)
	})
}

// WaitForWriter blocks while at least limit responses are pending, or their texts are too long. It reports whether
// reading should continue.
func (c *Conn[T]) WaitForWriter(limit int) bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	for !c.Broken && !c.Ending && (c.Owed >= limit || c.writer.text >= maxQueuedText) {
		c.Room.Wait()
	}
	readsOn := c.writer.parting || c.abandoned
	return !c.Broken || readsOn && !c.Turns.Closed()
}

// IsEnding reports whether the final item is queued.
func (c *Conn[T]) IsEnding() bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.Ending
}

// A faultLog is a net.Conn that logs why it is closed.
type faultLog interface{ Fault(error) }

// Blame reports to the operator that a client error is closing the connection. The server that
// accepted the connection limits the rate of these log lines.
func (c *Conn[T]) Blame(err error) {
	if f, ok := c.conn.(faultLog); ok && !c.departure.leaving.Load() {
		f.Fault(err)
	}
}

// Because records the reason why the connection is about to close. Only the first reason is kept.
func (c *Conn[T]) Because(err error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.cause == nil {
		c.cause = err
	}
}

// Cause returns the reason why the connection closed, or nil after a clean disconnect.
func (c *Conn[T]) Cause() error {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.cause
}

// End closes the connection. Only the first call has an effect.
func (c *Conn[T]) End(cause error) {
	c.once.Do(func() {
		c.Because(cause)
		c.Turns.Close()
		c.Work.Go(c.hangUp) // hang up now, because a blocked request may be waiting for resources that this client holds
		close(c.Over)
		c.conn.Close()
		c.stopWriting()
	})
}

func (c *Conn[T]) hangUp() { c.AfterFlush(c.speaker.HangUp) }

// stopWriting disables all further writes.
func (c *Conn[T]) stopWriting() {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.Broken = true
	if c.writer.timer != nil {
		c.writer.timer.Stop()
	}
	c.Room.Broadcast()
}

// Outlive waits until the blocked and queued requests of a disconnected client have been handled.
// These requests must not be dropped, because a program that does not wait for responses may exit
// as soon as it has written its last request. If any request is blocked, Outlive first stops
// writing and calls notifyBroker to report the disconnect.
func (c *Conn[T]) Outlive(notifyBroker func()) {
	if c.Turns.Blocked() {
		c.stopWriting()
		c.drain(notifyBroker)
	}
}

// OutliveHalf is like Outlive, but keeps writing. It is for a client that has half-closed the
// connection and is waiting for the remaining output.
func (c *Conn[T]) OutliveHalf(notifyBroker func()) {
	if c.Turns.Blocked() {
		c.drain(notifyBroker)
	}
}

// drain waits until no request is blocked.
func (c *Conn[T]) drain(notifyBroker func()) {
	c.stayBehind(notifyBroker)
	c.Turns.Idle()
}

// stayBehind reports the client's disconnect, and keeps the connection for its blocked requests.
func (c *Conn[T]) stayBehind(notifyBroker func()) {
	c.lock.Lock()
	c.inputClosed = true
	if c.endLinger == nil {
		c.endLinger = c.memory.budget.Load().Linger(func() { c.End(ErrGone) })
	}
	c.lock.Unlock()
	c.AfterFlush(notifyBroker)
}

// Answer waits until all pending responses are written, for at most finalWriteTimeout. It is for a
// client that has half-closed the connection and is still reading, such as a script that writes all
// its requests at once. If responses are pending, Answer first calls notifyBroker to report the
// disconnect.
func (c *Conn[T]) Answer(notifyBroker func()) {
	pending := func() bool { return !c.Broken && (c.writer.running || c.Owed > 0 && !c.Ending) }
	c.lock.Lock()
	waits := pending()
	c.lock.Unlock()
	if waits {
		c.AfterFlush(notifyBroker)
		c.waitWhile(finalWriteTimeout, pending)
	}
}

// waitWhile waits for at most limit while pending, which is called with the lock, returns true.
func (c *Conn[T]) waitWhile(limit time.Duration, pending func() bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	timedOut := false
	end := time.AfterFunc(limit, func() {
		c.lock.Lock()
		defer c.lock.Unlock()
		timedOut = true
		c.Room.Broadcast()
	})
	defer end.Stop()
	for pending() && !timedOut {
		c.Room.Wait()
	}
}

// Discard reads and discards input, so that the client receives the final item instead of a
// connection reset. It stops at a deadline, or after 1 MiB, which is more than could have been in
// flight. A client that has logged in may be writing a message that is too large, and reads only afterward, so its input has no such limit.
func (c *Conn[T]) Discard() {
	maxDiscard := int64(1 << 20)
	if c.memory.budget.Load() != nil {
		maxDiscard = math.MaxInt64
	}
	c.memory.input.Release()
	c.lock.Lock()
	if !c.linger {
		_ = c.conn.SetReadDeadline(time.Now().Add(finalWriteTimeout))
	}
	c.lock.Unlock()
	_, _ = io.CopyN(io.Discard, c.conn, maxDiscard)
}

// CleanUp must be called after End. It closes the broker's side of the connection and waits for all
// goroutines.
func (c *Conn[T]) CleanUp() {
	c.hangUp()
	c.Work.Wait()
	c.releaseMemory()
	if c.endLinger != nil {
		c.endLinger()
	}
}
