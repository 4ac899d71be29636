// Package duplex holds what the connections of all protocols have in common: a client sends and
// receives at the same time, and neither direction may wait for the other.
//
// # Reading
//
// One goroutine reads, and handles what it has read. When the broker holds a request back, because it
// has no room for a message, the client's acknowledgements must still be read: they may be what makes
// room [S4]. So another goroutine reads on, and what belongs behind the request waits in its Line.
// What waits is bounded, for each connection and for all of them; beyond that nobody reads.
//
// # Writing
//
// What goes to the client is queued, so that the broker never waits for a client that reads slowly. A
// goroutine that exists while there is something to write takes all that is queued, has the protocol
// encode it, and writes it at once. An idle connection costs one goroutine and no buffer; a second goroutine
// once a request was held back, since the one that serves the connection has to stay.
//
// # The end
//
// A last item may be said before the connection ends. The broker knows of the end before the client
// does: what the connection had to itself, its client id for one, is free when the client comes again.
package duplex

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const (
	finalWriteTimeout = 5 * time.Second // for the last item to leave
	lingerTimeout     = 2 * time.Second // for a client to read it and go
	drainTimeout      = 5 * time.Minute // for messages that wait for room, and whose sender has gone
)

// Why a connection has ended.
var (
	ErrOver    = errors.New("the conversation is over") // there is nothing more to say
	ErrStopped = errors.New("the client took nothing for longer than soWriteTimeout")
	ErrGone    = errors.New("the client has gone without a farewell")
)

// A Speaker is the protocol of a connection, whose items are of type T. Others than the writing goroutine call
// only HangUp.
type Speaker[T any] interface {
	// Encode appends an item to Conn.Buf.
	Encode(*T) error
	// Sent lets go of what was encoded: the client has it.
	Sent()
	// HangUp ends the client's connection at the broker, if it has one already.
	HangUp()
}

// A Filler is a Speaker that has more to say than what is queued. Fill appends to Conn.Buf when the queue is
// empty, and calls Conn.Wake if it did not append all.
type Filler interface{ Fill() }

// Options say how to write.
type Options struct {
	Leased       func() bool   // whether this node may deliver and confirm just now [M8]
	WriteTimeout time.Duration // ends a connection whose client takes nothing for so long; 0 is never

	// ReadAfterReset keeps the connection open for reading when a write fails because the client has
	// closed its socket. The reader gets what the client had sent, and then ends the connection.
	ReadAfterReset bool
}

// A Conn is the connection with a client. A conversation embeds it, and shares its lock with it.
type Conn[T any] struct {
	Turns Turns
	Over  chan struct{}  // closed by End
	Work  sync.WaitGroup // goroutines that CleanUp waits for
	Room  sync.Cond      // on the lock: Owed became less, nothing is written any more, or the connection has ended
	// Silence is the time after which the client is taken for dead; 0 is never. It belongs to the reader.
	Silence time.Duration

	conn    net.Conn
	lock    *sync.Mutex
	opt     Options
	speaker Speaker[T]
	once    sync.Once

	// Guarded by the lock.
	Queue       []T
	Owed        int  // answers that are not written
	Ending      bool // the last item is queued: nothing is handled any more
	Broken      bool // nobody listens any more
	linger      bool // the last item is written: the client may read it
	dismissed   bool // the last item does not wait for the lease, see Dismiss
	inputClosed bool // the client says nothing more, and may not listen: to write in vain is no reason to end
	cause       error
	writer      writer

	// Of the writing goroutine alone.
	Buf          []byte
	Leased       bool // Buf has what may only leave under the lease
	Paid         int  // answers of Owed that Buf has
	partialFrame bool // the client has a frame whose end is still to come
}

// Init makes a connection ready. read reads until the connection is over, or until Turns says that somebody else reads.
func (c *Conn[T]) Init(conn net.Conn, lock *sync.Mutex, s Speaker[T], read func(), o Options) {
	c.conn, c.lock, c.speaker, c.opt = conn, lock, s, o
	c.Over, c.Room.L = make(chan struct{}), lock
	c.Turns.init(&c.Work, read)
}

// Read reads from the client. Every byte counts as life.
func (c *Conn[T]) Read(p []byte) (int, error) {
	if c.Silence > 0 {
		c.lock.Lock()
		if !c.linger {
			_ = c.conn.SetReadDeadline(time.Now().Add(c.Silence))
		}
		c.lock.Unlock()
	}
	return c.conn.Read(p)
}

// WaitForRoom waits while a client does not read what it is owed. It reports whether to read on.
func (c *Conn[T]) WaitForRoom(limit int) bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	for !c.Broken && !c.Ending && c.Owed >= limit {
		c.Room.Wait()
	}
	return !c.Broken
}

// IsEnding reports whether the last item is queued.
func (c *Conn[T]) IsEnding() bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.Ending
}

// Blame tells the operator that a connection ends because of its client. The server that has accepted it
// makes few lines of many.
func (c *Conn[T]) Blame(err error) {
	if f, ok := c.conn.(interface{ Fault(error) }); ok {
		f.Fault(err)
	}
}

// Because notes why the connection is about to end. The first reason counts.
func (c *Conn[T]) Because(err error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.cause == nil {
		c.cause = err
	}
}

// Cause returns why the connection has ended, nil if that was orderly.
func (c *Conn[T]) Cause() error {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.cause
}

// End closes the connection. Only the first call counts.
func (c *Conn[T]) End(cause error) {
	c.once.Do(func() {
		c.Because(cause)
		c.Turns.Close()
		c.Work.Go(c.speaker.HangUp) // a request may wait for what is in this client's hands
		close(c.Over)
		c.conn.Close()
		c.stopWriting()
	})
}

// deafen has nothing more written.
func (c *Conn[T]) stopWriting() {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.Broken = true
	if c.writer.timer != nil {
		c.writer.timer.Stop()
	}
	c.Room.Broadcast()
}

// Outlive handles what a client had sent before it went, and waits behind a request that is held back: programs
// that do not wait for answers may end as soon as they have written everything. leave tells the broker that the client has gone.
func (c *Conn[T]) Outlive(notifyBroker func()) {
	if c.Turns.Blocked() {
		c.stopWriting()
		c.drain(notifyBroker)
	}
}

// OutliveHalf is Outlive for a client that has closed its half of the connection, and waits for the last item.
func (c *Conn[T]) OutliveHalf(notifyBroker func()) {
	if c.Turns.Blocked() {
		c.drain(notifyBroker)
	}
}

// await waits until no request is held back, though the client may have gone.
func (c *Conn[T]) drain(notifyBroker func()) {
	c.lock.Lock()
	c.inputClosed = true
	c.lock.Unlock()
	notifyBroker()
	timeout := time.AfterFunc(drainTimeout, func() { c.End(ErrGone) })
	defer timeout.Stop()
	c.Turns.Idle()
}

// Answer waits until the client has what it is owed, for a moment at most: one that has closed only its half of the connection
// still reads, such as a script that writes all its requests at once. leave is that of Outlive.
func (c *Conn[T]) Answer(notifyBroker func()) {
	pending, timedOut := func() bool { return !c.Broken && (c.writer.running || c.Owed > 0 && !c.Ending) }, false
	c.lock.Lock()
	defer c.lock.Unlock()
	if !pending() {
		return
	}
	c.lock.Unlock()
	notifyBroker()
	c.lock.Lock()
	end := time.AfterFunc(finalWriteTimeout, func() {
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

// Discard reads on for a moment, so that the client gets to see the last item instead of a reset: until a deadline, or
// until more has come than was on its way.
func (c *Conn[T]) Discard() {
	const maxDiscard = 1 << 20
	c.lock.Lock()
	if !c.linger {
		_ = c.conn.SetReadDeadline(time.Now().Add(finalWriteTimeout))
	}
	c.lock.Unlock()
	_, _ = io.CopyN(io.Discard, c.conn, maxDiscard)
}

// CleanUp follows End. It tells the broker, and waits for every goroutine.
func (c *Conn[T]) CleanUp() {
	c.speaker.HangUp()
	c.Work.Wait()
}
