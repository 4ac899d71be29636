// Package balances checks that the message balance of every destination is exact:
// enqueued = pending + the sum of all exits.
//
// A broker does not read the values of a balance at one instant. A balance is therefore
// wrong only if it shows the same difference, with the same counts, for several seconds.
package balances

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/console"
)

const (
	interval     = 10 * time.Millisecond // between two reads
	wrongAfter   = 5 * time.Second       // how long a difference must stay unchanged
	wrongReads   = 20                    // how many reads must show the difference
	movingReads  = 10                    // how often a balance may change before the check skips it
	requestLimit = 10 * time.Second      // time limit for one request to a node
)

// A Source reads all balances, keyed by destination name. It returns nil if the broker reports no
// balances, for example because it is not the master.
type Source func() map[string]*console.Balance

// Check returns an error that lists the wrong balances of the node at a management socket.
// It returns nil if the node is not the master, does not answer, or runs a release without
// balances. It reads the balances once if all are exact.
func Check(ctx context.Context, socket string) error {
	client := console.NewClient(socket)
	return Verify(func() map[string]*console.Balance {
		ctx, cancel := context.WithTimeout(ctx, requestLimit)
		defer cancel()
		if h, err := client.Health(ctx); err != nil || h.Role != console.Master {
			return nil
		}
		var list []console.Destination
		if err := client.Ask(ctx, http.MethodGet, "/api/v1/destinations", nil, &list); err != nil {
			return nil
		}
		all := make(map[string]*console.Balance, len(list))
		for _, d := range list {
			if d.Subscription != "" {
				d.Name += fmt.Sprintf(" (%q of %q)", d.Subscription, d.Client)
			}
			all[d.Name] = d.Balance
		}
		return all
	})
}

// A suspect is a balance that has shown a difference in every read so far.
type suspect struct {
	balance *console.Balance
	since   time.Time // time of the last change
	reads   int       // number of reads since the last change
	changes int
}

// Verify returns an error that lists the wrong balances of a source. It skips a destination
// whose counts keep changing.
func Verify(read Source) error {
	suspects := map[string]*suspect{}
	for name, b := range read() {
		if difference(b) != 0 {
			suspects[name] = &suspect{balance: b, since: time.Now()}
		}
	}
	var wrong []error
	for len(suspects) > 0 {
		time.Sleep(interval)
		now := read()
		for _, name := range slices.Sorted(maps.Keys(suspects)) {
			s := suspects[name]
			s.observe(now[name])
			switch d := difference(s.balance); {
			case d == 0, s.changes >= movingReads:
				delete(suspects, name)
			case s.reads >= wrongReads && time.Since(s.since) >= wrongAfter:
				wrong = append(wrong, fmt.Errorf("the balance of %s is wrong by %d: enqueued %d (%d recovered), pending %d, exits %v",
					name, d, s.balance.Enqueued, s.balance.Recovered, s.balance.Pending, s.balance.Exits))
				delete(suspects, name)
			}
		}
	}
	return errors.Join(wrong...)
}

func (s *suspect) observe(b *console.Balance) {
	if reflect.DeepEqual(b, s.balance) {
		s.reads++
		return
	}
	*s = suspect{balance: b, since: time.Now(), changes: s.changes + 1}
}

// difference returns enqueued - pending - exits, and 0 without a balance. It does not use
// the difference that the broker reports.
func difference(b *console.Balance) int64 {
	if b == nil {
		return 0
	}
	d := int64(b.Enqueued) - int64(b.Pending)
	for _, n := range b.Exits {
		d -= int64(n)
	}
	return d
}
