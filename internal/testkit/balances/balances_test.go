package balances_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/balances"
)

func balance(enqueued, pending, acknowledged uint64) *console.Balance {
	return &console.Balance{Enqueued: enqueued, Pending: pending,
		Exits: map[string]uint64{"acknowledged": acknowledged}, NotEnqueued: map[string]uint64{"duplicate": 3}}
}

func TestVerify(t *testing.T) {
	exact, lost := balance(10, 4, 6), balance(10, 3, 6)
	// then returns a source that shows a first, and b from a given read on.
	then := func(a *console.Balance, from uint64, b *console.Balance) func(uint64) *console.Balance {
		return func(read uint64) *console.Balance {
			if read < from {
				return a
			}
			return b
		}
	}
	for name, c := range map[string]struct {
		at     func(read uint64) *console.Balance
		want   string
		within time.Duration
	}{
		"exact":                  {then(exact, 0, exact), "", 0},
		"older release":          {then(nil, 0, nil), "", 0},
		"lost message":           {then(lost, 0, lost), "queue://q is wrong by 1", time.Minute},
		"exit counted twice":     {then(nil, 0, balance(10, 4, 7)), "queue://q is wrong by -1", time.Minute},
		"lost during load":       {then(balance(9, 0, 6), 3, lost), "queue://q is wrong by 1", time.Minute},
		"exit counted late":      {then(lost, 200, exact), "", 3 * time.Second},
		"master dies":            {then(lost, 2, nil), "", time.Second},
		"load that does not end": {func(read uint64) *console.Balance { return balance(read+1, 0, read) }, "", time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, reads := time.Now(), uint64(0)
				err := balances.Verify(func() map[string]*console.Balance {
					reads++
					return map[string]*console.Balance{"queue://q": c.at(reads - 1), "queue://other": exact}
				})
				if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v, want %q", err, c.want)
				}
				if took := time.Since(start); took > c.within {
					t.Errorf("took %v, want at most %v", took, c.within)
				}
			})
		})
	}
}
