package cli

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/drill"
	frame "github.com/quorate/quorate/internal/codec/stomp"
)

// A sender is one thread of a producer, with its own connection.
type sender struct {
	*producer
	client  *client.Client
	number  int
	pacer   *drill.Pacer
	message *client.Message
	paced   time.Duration // how long the current transaction has waited for its messages to become due

	refusals atomic.Int32                       // connections that the broker has ended with an error during the current batch
	refusal  atomic.Pointer[client.ServerError] // the last such error
}

// maxRefusals ends the attempts for one batch. The error can mean a refused send, or a broker that stops.
const maxRefusals = 3

// noteRefusal counts the cause of a lost connection, if it is the broker's error.
func (s *sender) noteRefusal(cause error) {
	if e, ok := cause.(interface{ Reported() *client.ServerError }); ok { // OpenWire's error for the whole connection
		cause = e.Reported()
	}
	if refusal, ok := errors.AsType[*client.ServerError](cause); ok {
		s.refusal.Store(refusal)
		s.refusals.Add(1)
	}
}

// numbered returns the i-th message.
func (s *sender) numbered(i int) *client.Message {
	m := *s.message
	m.Headers = append(m.Headers[:len(m.Headers):len(m.Headers)],
		frame.Header{Name: "producer", Value: strconv.Itoa(s.number)}, frame.Header{Name: "sequence", Value: strconv.Itoa(i)})
	if s.ttl > 0 {
		due := time.Now().Add(time.Duration(s.ttl) * time.Millisecond)
		m.Headers = append(m.Headers, frame.Header{Name: "expires", Value: strconv.FormatInt(due.UnixMilli(), 10)})
	}
	return &m
}

// next waits until message i is due.
func (s *sender) next(ctx context.Context, i int) error {
	if i > 1 && s.sleep > 0 {
		if err := timing.Sleep(ctx, s.pause()); err != nil {
			return err
		}
	}
	return s.pacer.Wait(ctx)
}

// stream sends share messages without transactions, or sends without limit if share is 0. It
// returns when every message that it sent has an outcome.
func (s *sender) stream(ctx context.Context, share int) (err error) {
	var open sync.WaitGroup
	for i := 1; share == 0 || i <= share; i++ {
		if s.next(ctx, i) != nil {
			break
		}
		open.Add(1)
		err = s.client.SendAsync(ctx, s.numbered(i), func(err error) {
			defer open.Done()
			s.countOutcome(err)
		})
		if err != nil {
			open.Done()
			break
		}
	}
	return errors.Join(drain(ctx, s.client, &open), unlessStopped(ctx, err))
}

// transactions sends share messages, with one transaction per batch.
func (s *sender) transactions(ctx context.Context, share int) error {
	for from := 1; share == 0 || from <= share; from += s.batch {
		n := s.batch
		if share > 0 {
			n = min(n, share-from+1)
		}
		began, err := time.Now(), client.ErrLost
		s.refusals.Store(0)
		for s.paced = 0; errors.Is(err, client.ErrLost); { // the transaction had no effect, so it can be retried
			if err = s.transaction(ctx, from, n); errors.Is(err, client.ErrLost) && s.refusals.Load() >= maxRefusals {
				err = s.refusal.Load()
			}
		}
		s.mu.Lock()
		s.longestCommit = max(s.longestCommit, time.Since(began)-s.paced)
		s.mu.Unlock()
		if ctx.Err() != nil {
			return nil
		}
		for range n {
			s.countOutcome(err)
		}
		if errors.Is(err, client.ErrClosed) {
			return err
		}
	}
	return nil
}

func (s *sender) transaction(ctx context.Context, from, n int) error {
	tx, err := s.client.Begin(ctx)
	if err != nil {
		return err
	}
	for i := from; i < from+n; i++ {
		began := time.Now()
		err := s.next(ctx, i)
		if s.paced += time.Since(began); err != nil {
			return err // the broker rolls back when the connection ends
		}
		if err := tx.Send(s.numbered(i)); err != nil {
			return errors.Join(err, tx.Abort(ctx))
		}
	}
	return tx.Commit(ctx)
}
