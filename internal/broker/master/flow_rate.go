package master

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/tokenbucket"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/message"
)

// A rate limit delays the sends of a user before they take anything that other senders need. It refuses nothing.

const (
	// minRatePause exceeds the time after which a protocol and a relay let acknowledgements overtake a blocked send.
	// The tokens of the pause are not lost, so the next sends pass at once.
	minRatePause = 3 * takeOverDelay
	// maxRatePause is the time after which a waiting send notices a reload or a planned disconnect.
	maxRatePause = 100 * time.Millisecond

	// freeHeaderBytes is the part of a message's headers and properties that does not count toward a rate.
	freeHeaderBytes = 1024
	// minRateSweep is the number of users from which the idle ones are forgotten.
	minRateSweep = 64
)

// A RateLimit is the rate limit of one user. 0 means no limit.
type RateLimit struct {
	Messages, Bytes int  // per second
	Throttled       bool // a send has waited for the limit within the last ratePeriod
}

// userRates holds the token buckets of the users that have a rate limit.
type userRates struct {
	mu      sync.Mutex
	all     map[string]*userRate // by limits.UserKey
	sweepAt int
}

type userRate struct {
	senders int           // guarded by userRates.mu
	waited  atomic.Int64  // when a send last waited, in milliseconds since 1970
	turn    chan struct{} // holds a token while a sender uses the buckets; the user's other senders wait in order

	messages, bytes rateBucket
}

// A rateBucket holds the tokens of one second. A larger amount passes when the bucket is full, and leaves a debt.
type rateBucket struct {
	tokens tokenbucket.TokenBucket
	rate   int
}

// take takes n tokens at the current rate, or returns the time until they are there.
func (b *rateBucket) take(n, rate int) (wait time.Duration) {
	if rate != b.rate {
		b.rate = rate
		b.tokens.Init(tokenbucket.TokensPerSecond(rate), tokenbucket.Tokens(rate))
	}
	if rate > 0 {
		_, wait = b.tokens.TryToFulfill(tokenbucket.Tokens(n))
	}
	return wait
}

func (b *rateBucket) isFull() bool {
	if b.rate > 0 {
		b.tokens.Update()
	}
	return b.tokens.Available() >= tokenbucket.Tokens(b.rate)
}

// enter returns the buckets of a user. The caller must call leave.
func (rs *userRates) enter(user string) *userRate {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.all[user]
	if r == nil {
		if len(rs.all) >= rs.sweepAt { // without logins, clients can choose any number of names
			maps.DeleteFunc(rs.all, func(_ string, r *userRate) bool { return r.senders == 0 && r.messages.isFull() && r.bytes.isFull() })
			rs.sweepAt = 2*len(rs.all) + minRateSweep
		}
		r = &userRate{turn: make(chan struct{}, 1)}
		put(&rs.all, user, r)
	}
	r.senders++
	return r
}

func (rs *userRates) leave(r *userRate) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.senders--
}

// rateLimitOf returns the limit of a user. The key comes from ratedUser.
func (ms *master) rateLimitOf(user string) RateLimit {
	if user == "" {
		return RateLimit{}
	}
	rates := &ms.rules().Rates
	ms.rates.mu.Lock()
	defer ms.rates.mu.Unlock()
	l := RateLimit{Messages: rates.Messages.Of(user), Bytes: rates.Bytes.Of(user)}
	if r := ms.rates.all[user]; r != nil && l != (RateLimit{}) {
		l.Throttled = time.Now().UnixMilli()-r.waited.Load() < ratePeriod
	}
	return l
}

// ratedUser returns the limits.UserKey whose rate limit applies to the connection, or "" for the broker itself.
func (c *localConn) ratedUser() string {
	if user := c.rated.Load(); user != nil {
		return *user
	}
	user := ""
	if isBroker := c.id == 0 || c.Info().Trusted && c.Info().User == ""; !isBroker {
		user = limits.UserKey(c.UserID())
	}
	c.rated.Store(&user)
	return user
}

// currentRates returns the rates that apply to a send now. A connection that the broker is about to close has none,
// because it would lose the waiting sends that request no confirmation.
func (c *localConn) currentRates() (messages, bytes int) {
	rates := &c.master.rules().Rates
	if !rates.Any() {
		return 0, 0
	}
	closing := c.master.handover.begun.Load() || c.expected.Load() || c.departing.Load()
	if user := c.ratedUser(); user != "" && !closing {
		return rates.Messages.Of(user), rates.Bytes.Of(user)
	}
	return 0, 0
}

// awaitRate blocks until the user's rate limit admits m. It fails only if the connection ends.
func (c *localConn) awaitRate(m *message.Message) error {
	if messages, bytes := c.currentRates(); messages == 0 && bytes == 0 {
		return nil
	}
	r := c.master.rates.enter(c.ratedUser())
	defer c.master.rates.leave(r)
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-c.Ctx.Done():
		return c.closedError(c.Ctx.Err())
	}
	size := max(len(m.Body), m.Size()-freeHeaderBytes)
	return c.closedError(r.await(c.Ctx, size, c.currentRates))
}

// await takes the tokens for a message of size bytes. The caller has the turn.
func (r *userRate) await(ctx context.Context, size int, rates func() (messages, bytes int)) error {
	for counted := false; ; {
		messages, bytes := rates()
		if messages == 0 && bytes == 0 {
			return nil
		}
		var wait time.Duration
		if !counted {
			wait = r.messages.take(1, messages)
		}
		if counted = wait == 0; counted {
			wait = r.bytes.take(size, bytes)
		}
		if wait == 0 {
			return nil
		}
		r.waited.Store(time.Now().UnixMilli())
		if err := timing.Sleep(ctx, min(max(wait, minRatePause), maxRatePause)); err != nil {
			return err
		}
	}
}
