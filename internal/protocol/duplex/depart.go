package duplex

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// A planned disconnect loses no request and duplicates none:
//
//  1. The protocol stops executing requests that need a confirmation; see Accept. The client gets no
//     confirmation for them, and repeats them on its next connection.
//  2. The requests that were executed are confirmed.
//  3. The server closes its sending side, so that the client reconnects.
//  4. The protocol executes the acknowledgements and the unconfirmed sends that the client has
//     written meanwhile, until the client closes the connection.

const (
	answerTimeout = time.Second            // limit for step 2
	partTimeout   = time.Second            // limit for steps 3 and 4
	partQuiet     = 250 * time.Millisecond // step 4 ends if a client neither sends nor closes for this long
)

var errCut = errors.New("the client was still sending at the end of a planned disconnect: its last asynchronous sends may be lost")

// A Departure describes a planned disconnect.
type Departure struct {
	// To is the host:port to which an MQTT 5 client is referred. It may be empty.
	To string
	// ReferLater keeps an MQTT 5 connection open after step 2, because the next master is not known
	// yet. The caller refers the client later.
	ReferLater bool
	// Cut, unless it is nil, counts the connections that were closed while their input was still
	// arriving or blocked. Their last asynchronous sends are lost.
	Cut *atomic.Int64
}

// A Dismisser disconnects one client for a planned reason. It returns when the connection has ended
// and the broker's side is closing, which is soon after ctx ends at the latest.
type Dismisser func(ctx context.Context, d Departure)

// departure is the progress of a planned disconnect.
type departure struct {
	dismisser Dismisser // guarded by the lock

	leaving  atomic.Bool
	cut      atomic.Bool   // see Departure.Cut
	skipped  atomic.Bool   // Accept has refused a request
	accepted atomic.Int64  // calls of Accept without a call of Answered
	reads    atomic.Uint64 // odd while the reader waits for the client
}

// OnDismiss registers the protocol's Dismisser with the server that accepted the connection, if
// that server supports planned disconnects. A protocol calls it after the login.
func (c *Conn[T]) OnDismiss(d Dismisser) {
	c.lock.Lock()
	c.departure.dismisser = d
	c.lock.Unlock()
	if s, ok := c.conn.(interface{ SetDismisser(Dismisser) }); ok {
		s.SetDismisser(func(ctx context.Context, how Departure) {
			if d(ctx, how); how.Cut != nil && c.departure.cut.Load() {
				how.Cut.Add(1)
			}
		})
	}
}

// Depart begins a planned disconnect at the broker's request. It does not block.
func (c *Conn[T]) Depart(cause error) {
	c.Because(cause)
	c.lock.Lock()
	dismiss := c.departure.dismisser
	if dismiss != nil && !c.Broken { // otherwise the connection ends after its remaining input
		c.Work.Go(func() { dismiss(context.Background(), Departure{}) }) // each step has a time limit
	}
	c.lock.Unlock()
	if dismiss == nil {
		c.End(cause)
	}
}

// Accept reports whether a request that needs a confirmation may be executed. If it returns true,
// the caller must call Answered when the confirmation is queued or counted in Owed. Otherwise the
// caller ignores the request.
func (c *Conn[T]) Accept() bool {
	c.departure.accepted.Add(1)
	if !c.departure.leaving.Load() {
		return true
	}
	c.departure.skipped.Store(true)
	c.Answered()
	return false
}

// Answered ends a request that Accept has allowed. The caller may hold the lock.
func (c *Conn[T]) Answered() { c.departure.accepted.Add(-1) }

// Skipped reports whether Accept has refused a request. A transaction must not commit afterwards,
// because it may lack that request.
func (c *Conn[T]) Skipped() bool { return c.departure.skipped.Load() }

// Quiesce performs steps 1 and 2 of a planned disconnect.
func (c *Conn[T]) Quiesce(ctx context.Context) {
	c.departure.leaving.Store(true)
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answered := func() bool {
		idle := c.departure.accepted.Load() == 0 // read first, because a request enters Owed before it calls Answered
		c.lock.Lock()
		defer c.lock.Unlock()
		return idle && c.Owed <= 0 || c.Broken
	}
	backoff := timing.Backoff{Min: time.Millisecond, Max: 16 * time.Millisecond}
	for pause := backoff.Min; !answered() && c.pause(ctx, pause); {
		pause = backoff.Next(pause)
	}
}

// Part performs steps 3 and 4 of a planned disconnect, and closes the connection. finalItem is
// written as the last item, unless it is nil.
func (c *Conn[T]) Part(ctx context.Context, finalItem *T) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	c.lock.Lock()
	c.inputClosed = true   // the client may close its socket before it has read all output
	if !c.writer.parting { // a drain and the broker may both dismiss the client
		c.writer.parting, c.finalItem = true, finalItem
	}
	c.wake()
	c.lock.Unlock()
	for last := c.departure.reads.Load(); c.pause(ctx, partQuiet); {
		now := c.departure.reads.Load()
		if now == last && now%2 == 1 && !c.Turns.Blocked() {
			break
		}
		last = now
	}
	if ctx.Err() != nil {
		c.departure.cut.Store(true)
		if f, ok := c.conn.(interface{ Fault(error) }); ok {
			f.Fault(errCut)
		}
	}
	c.End(nil)
	c.hangUp() // End does not wait for its own call
}

// pause waits for d. It reports false as soon as the connection or ctx ends.
func (c *Conn[T]) pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-c.Over:
	case <-ctx.Done():
	}
	return false
}

// closeOutput writes the final item and closes the sending side. Reading continues.
func (c *Conn[T]) closeOutput() error {
	if c.finalItem != nil {
		if err := c.speaker.Encode(c.finalItem); err != nil {
			return err
		}
		if err := c.Flush(); err != nil {
			return err
		}
	}
	c.stopWriting()
	if half, ok := c.conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	c.End(nil)
	return nil
}
