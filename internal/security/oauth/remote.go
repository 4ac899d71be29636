package oauth

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
)

// A Remote gives a Verifier the keys that an issuer publishes.
type Remote struct {
	source Source
	set    atomic.Pointer[keySet] // a Cache replaces the set with one that survives a reload
}

// NewRemote returns a Remote without keys. It sends no request.
func NewRemote(s Source) *Remote {
	r := &Remote{source: s}
	r.set.Store(newKeySet(s))
	return r
}

// verify checks a signature with the cached keys. If the check fails, the issuer may have published
// a new key, so verify requests a fetch and checks again.
func (r *Remote) verify(signed *jwt.JSONWebToken, forRSA string, gone <-chan struct{}) error {
	s := r.set.Load()
	if keys, _ := s.current(); keys.verify(signed, forRSA) == nil {
		return nil
	}
	if done := s.demand(time.Now()); done != nil {
		select {
		case <-done:
		case <-gone:
		}
	}
	keys, outage := s.current()
	err := keys.verify(signed, forRSA)
	if err != nil && outage != nil {
		return fmt.Errorf("%w, and its keys cannot be fetched: %w", err, outage)
	}
	return err
}

// A keySet holds the last keys that were fetched from one source. A failed fetch does not change them.
type keySet struct {
	ctx     context.Context
	cancel  context.CancelFunc
	fetches sync.WaitGroup
	fetched func(data []byte, err error) // called after each fetch, by one goroutine at a time; may be nil

	mu struct {
		sync.Mutex
		source   Source
		keys     Keys
		err      error         // result of the last fetch
		running  chan struct{} // closed when the current fetch ends; nil if there is none
		started  time.Time     // start of the last fetch
		demanded time.Time     // start of the last fetch that a login caused
	}
}

func newKeySet(source Source) *keySet {
	s := &keySet{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.source = source
	return s
}

// current returns the keys, and the error of the last fetch.
func (s *keySet) current() (Keys, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.keys, s.mu.err
}

// demand starts a fetch for a login, unless another login started one within Source.Retry. It
// returns a channel that is closed when the running fetch ends, or nil if no fetch is running.
func (s *keySet) demand(now time.Time) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.running == nil && now.Sub(s.mu.demanded) >= s.mu.source.Retry {
		s.mu.demanded = now
		s.startLocked(now)
	}
	return s.mu.running
}

// refresh starts a fetch if the periodic one is due.
func (s *keySet) refresh(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	period := s.mu.source.Refresh
	if s.mu.err != nil {
		period = min(period, s.mu.source.Retry)
	}
	if s.mu.running == nil && now.Sub(s.mu.started) >= period {
		s.startLocked(now)
	}
}

func (s *keySet) startLocked(now time.Time) {
	if s.ctx.Err() != nil {
		return
	}
	source, done := s.mu.source, make(chan struct{})
	s.mu.running, s.mu.started = done, now
	s.fetches.Go(func() {
		defer close(done)
		keys, data, err := source.fetch(s.ctx)
		if s.fetched != nil && s.ctx.Err() == nil {
			s.fetched(data, err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.mu.running, s.mu.err = nil, err; err == nil {
			s.mu.keys = keys
		}
	})
}

// close ends the running fetch and prevents further ones. The keys stay usable.
func (s *keySet) close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.fetches.Wait()
}
