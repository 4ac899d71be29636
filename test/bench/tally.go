package main

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// errMismatch reports that a workload failed its verification.
var errMismatch = errors.New("the received messages differ from the sent messages")

// A tally counts the messages that a group of consumers receives, and signals the consumers to
// stop.
type tally struct {
	reject  bool          // reject every message instead of acknowledging it
	delay   time.Duration // simulated processing time per message
	forward chan<- stamp  // if not nil, receives the stamp of each message

	received atomic.Int64
	sum      atomic.Int64
	goal     atomic.Int64
	once     sync.Once
	done     chan struct{}
}

// A total identifies a set of messages by their number and by the sum of their stamps, which may
// overflow. The sum reveals a duplicate that takes the place of a lost message.
type total struct{ count, sum int64 }

// plus adds n messages that prepare sent.
func (t total) plus(n int) total { return total{t.count + int64(n), t.sum} }

// times returns the total of n copies of each message.
func (t total) times(n int) total { return total{t.count * int64(n), t.sum * int64(n)} }

func newTally() *tally {
	t := &tally{done: make(chan struct{})}
	t.goal.Store(1 << 62)
	return t
}

// add counts one message.
func (t *tally) add(sent stamp) {
	t.sum.Add(int64(sent))
	if t.received.Add(1) >= t.goal.Load() {
		t.end()
	}
	if t.forward != nil {
		select {
		case t.forward <- sent:
		case <-t.done:
		}
	}
}

// expect sets the number of messages at which the tally is complete.
func (t *tally) expect(n int64) {
	t.goal.Store(n)
	if t.received.Load() >= n {
		t.end()
	}
}

// await waits for the result of the consumers, and verifies that they received the sent messages. It
// stops the consumers after a period of length patience without a message.
func (t *tally) await(sent total, patience time.Duration, received <-chan error) error {
	t.expect(sent.count)
	for {
		before := t.received.Load()
		select {
		case err := <-received:
			if err != nil {
				return err
			}
			return t.verify(sent)
		case <-time.After(patience):
			if t.received.Load() == before {
				t.end()
			}
		}
	}
}

// verify returns an error that wraps errMismatch unless the tally has exactly the sent messages.
func (t *tally) verify(sent total) error {
	if n := t.received.Load(); n != sent.count {
		return fmt.Errorf("%w: received %d of %d", errMismatch, n, sent.count)
	}
	if t.sum.Load() != sent.sum {
		return fmt.Errorf("%w: the count of %d is right, but the checksum is not", errMismatch, sent.count)
	}
	return nil
}

// receiveUntilComplete calls receive, and interrupts its read from c when other consumers have received
// the remaining messages. The caller then has ten seconds to close the connection in order.
func receiveUntilComplete(c net.Conn, t *tally, lat *latencies, receive func(*tally) ([]time.Duration, error)) error {
	woken := make(chan struct{})
	go func() {
		defer close(woken)
		<-t.done
		_ = c.SetReadDeadline(time.Now())
	}()
	ds, err := receive(t)
	lat.add(ds)
	complete := t.finished()
	t.end()
	<-woken
	if !complete {
		return err
	}
	return c.SetReadDeadline(time.Now().Add(10 * time.Second))
}

func (t *tally) end() { t.once.Do(func() { close(t.done) }) }

func (t *tally) finished() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}
