package oauth

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
)

// outageTolerance is how long cached keys stay valid after their periodic fetch was due. A node that cannot reach
// the issuer does not learn that a key was withdrawn.
const outageTolerance = 24 * time.Hour

var errKeysExpired = errors.New("the cached keys of the issuer have expired")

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
	if s.verify(signed, forRSA) == nil {
		return nil
	}
	if done := s.demand(time.Now()); done != nil {
		select {
		case <-done:
		case <-gone:
		}
	}
	return s.verify(signed, forRSA)
}

// A keySet holds the last keys that were fetched from one source. A failed fetch does not change them, but they expire.
type keySet struct {
	ctx     context.Context
	cancel  context.CancelFunc
	fetches sync.WaitGroup
	fetched func(data []byte, err error, expired bool) // called after each fetch, by one goroutine at a time; may be nil

	mu struct {
		sync.Mutex
		source    Source
		keys      Keys
		confirmed time.Time     // when a fetch last returned keys; wall time, which also passes while the machine is suspended
		err       error         // result of the last fetch
		running   chan struct{} // closed when the current fetch ends; nil if there is none
		started   time.Time     // start of the last fetch
		demanded  time.Time     // start of the last fetch that a login caused
	}
}

func newKeySet(source Source) *keySet {
	s := &keySet{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.source = source
	return s
}

// verify checks a signature with the keys, unless they have expired.
func (s *keySet) verify(signed *jwt.JSONWebToken, forRSA string) error {
	s.mu.Lock()
	keys, outage, expired := s.mu.keys, s.mu.err, s.expiredLocked()
	s.mu.Unlock()
	err := errKeysExpired
	if !expired {
		err = keys.verify(signed, forRSA)
	}
	if err != nil && outage != nil {
		return fmt.Errorf("%w, and its keys cannot be fetched: %w", err, outage)
	}
	return err
}

// expiredLocked reports whether the set has keys that are too old. A time far in the future, which a wrong
// clock has left, counts as old too.
func (s *keySet) expiredLocked() bool {
	return len(s.mu.keys) > 0 && time.Since(s.mu.confirmed).Abs() >= s.mu.source.Refresh+outageTolerance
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
	source, expired, done := s.mu.source, s.expiredLocked(), make(chan struct{})
	s.mu.running, s.mu.started = done, now
	s.fetches.Go(func() {
		defer close(done)
		keys, data, err := source.fetch(s.ctx)
		if s.fetched != nil && s.ctx.Err() == nil {
			s.fetched(data, err, expired)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.mu.running, s.mu.err = nil, err; err == nil {
			s.mu.keys, s.mu.confirmed = keys, time.Now().Round(0)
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
