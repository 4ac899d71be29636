package master

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
)

// ratedRig refuses a send at once if flow control blocks it, which a rate limit must ignore.
func ratedRig(t *testing.T, rates limits.Rates) *rig {
	return newRig(t, func(c *Config) { c.Rates, c.Limits.SendTimeout = rates, -1 })
}

func (r *rig) connectUser(user string) *client {
	return r.connectAs(broker.ConnInfo{Protocol: "test", User: user})
}

// wantDuration allows for the last pause of a rate limit.
func wantDuration(t *testing.T, want time.Duration, work func()) {
	t.Helper()
	start := time.Now()
	work()
	if took := time.Since(start); took < want-time.Millisecond || took > want+maxRatePause {
		t.Errorf("took %v, want %v", took, want)
	}
}

func TestARateCoversAllSendsOfAUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := ratedRig(t, limits.Rates{Messages: limits.PerUser{Default: 100, Users: map[string]int{"admin": 0}}}), queueNamed("q")
		wantDuration(t, 3*time.Second, func() { // the first 100 messages pass at once
			var senders sync.WaitGroup
			senders.Go(func() { r.connectUser("ann").sends(q, 1, 100) })
			senders.Go(func() {
				for i := range 100 {
					c := r.connectUser("ANN")
					c.sends(q, i, i)
					c.c.Close()
				}
			})
			senders.Go(func() {
				c := r.connectUser("ann")
				tx, err := c.c.Begin()
				r.must(err)
				for i := range 100 {
					c.send(persistent(q, fmt.Sprint(i)), tx)
				}
				r.must(wait(t, tx.Commit))
			})
			senders.Go(func() {
				for range 100 {
					_, err := r.b.Post(WithOperator(WithUser(t.Context(), "ann"), "ann"), sized(q, 1))
					r.must(err)
				}
			})
			synctest.Wait()
			wantDuration(t, 0, func() {
				r.connectUser("bob").sends(q, 1, 100)
				r.connectUser("admin").sends(q, 1, 300)
			})
			senders.Wait()
		})
		for _, s := range r.b.SendersOf(q) {
			want := map[string]RateLimit{"ann": {100, 0, true}, "bob": {100, 0, false}}[limits.UserKey(s.User)]
			if s.Limit != want {
				t.Errorf("%s has the limit %+v, want %+v", s.User, s.Limit, want)
			}
		}
	})
}

func TestAMessageAboveTheByteRatePasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, q := ratedRig(t, limits.Rates{Bytes: limits.PerUser{Default: 1000}}).connectUser("ann"), queueNamed("q")
		wantDuration(t, 0, func() { a.send(sized(q, 5000), nil) })
		wantDuration(t, 5*time.Second, func() { a.send(sized(q, 1000), nil) })
	})
}

func TestWhatEndsTheWaitForARate(t *testing.T) {
	for name, test := range map[string]struct {
		event func(*rig, *client)
		fails bool
	}{
		"no limit":           {event: func(r *rig, _ *client) { r.reload(Rules{}) }},
		"higher limit":       {event: func(r *rig, _ *client) { r.reload(Rules{Rates: limits.Rates{Bytes: limits.PerUser{Default: 2000}}}) }},
		"planned disconnect": {event: func(r *rig, c *client) { c.c.PrepareDisconnect(r.t.Context()) }},
		"close":              {event: func(_ *rig, c *client) { c.c.Close() }, fails: true},
		"stop":               {event: func(r *rig, _ *client) { r.failover() }, fails: true},
	} {
		simulate(t, name, func(t *testing.T) {
			r, q := ratedRig(t, limits.Rates{Bytes: limits.PerUser{Default: 1}}), queueNamed("q")
			a := r.connectUser("ann")
			a.send(sized(q, 1000), nil)
			sent := inBackground(func() error { return a.trySend(sized(q, 1000), nil) })
			if advance(time.Minute); len(sent) > 0 {
				t.Fatalf("the send has not waited: %v", <-sent)
			}
			wantDuration(t, 0, func() {
				test.event(r, a)
				if err := await(t, sent); (err != nil) != test.fails {
					t.Errorf("the send returned %v", err)
				}
			})
		})
	}
}

func TestIdleUsersLoseTheirBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, q := ratedRig(t, limits.Rates{Bytes: limits.PerUser{Default: 10}}), queueNamed("q")
		r.connectUser("debtor").send(sized(q, 1_000_000), nil)
		for i := range 4 * minRateSweep {
			r.connectUser(fmt.Sprint(i)).send(sized(q, 1), nil)
			advance(time.Second)
		}
		if all := r.b.current().rates.all; len(all) > 2*minRateSweep || all["debtor"] == nil {
			t.Errorf("%d users have buckets, and that of the debtor is %v", len(all), all["debtor"])
		}
	})
}
