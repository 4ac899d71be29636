package budget

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

// A Use is a purpose for which memory is taken. It labels the memory, and decides what counts as free.
type Use uint8

// The uses.
const (
	Requests     Use = iota // received from clients and not yet executed
	Deliveries              // not yet written, or not yet acknowledged
	Transactions            // open transactions
	Objects                 // connections, destinations, subscriptions, sessions and what else clients create
	Large                   // work on large messages; see Hold
	Management              // HTTP requests and taps
	Uses                    // the number of uses
)

var useNames = [Uses]string{"requests", "deliveries", "transactions", "objects", "large messages", "management"}

func (u Use) String() string { return useNames[u] }

// heldPerFree limits an Account to this multiple of the free memory. One account thus leaves a quarter of the budget to the
// others. Under pressure, the limit falls until it stops those that hold the most, while smaller ones still find room.
const heldPerFree = 3

// floorDivisor gives the part of the budget that deliveries and transactions leave free. They have so many holders
// that they would otherwise take everything, and no consumer or operator could connect.
const floorDivisor = 8

// An Account is the memory of one holder, such as a connection. It is safe for concurrent use. A nil Account has no limit.
type Account struct {
	b    *Budget
	use  Use
	held atomic.Int64
}

// Account returns an empty account. It needs no closing, but its holder must give back what it has taken. A nil Budget returns nil.
func (b *Budget) Account(u Use) *Account {
	if b == nil {
		return nil
	}
	return &Account{b: b, use: u}
}

// room returns the memory that counts as free for the account once it has taken n more bytes. All requests together get at
// most as much as stays free, because blocked sends keep their memory until consumers have made space.
func (a *Account) room(n int64) int64 {
	free := a.b.free.Load() - n
	switch a.use {
	case Requests:
		return (free - a.b.Used(Requests) - n) / 2
	case Deliveries, Transactions:
		return free - a.b.size/floorDivisor
	default:
		return free
	}
}

// Take adds n bytes if the account may hold that much, and reports whether it did.
func (a *Account) Take(n int64) bool {
	if a == nil {
		return true
	}
	if a.add(n) > heldPerFree*a.room(0) {
		a.add(-n)
		return false
	}
	return true
}

// TakeSpare is Take for a holder that may keep the memory for long, and can wait instead. It succeeds only while its use has
// less than a quarter of the available memory. Beyond FreeInput, one holder gets at most a tenth, and later ones get less.
func (a *Account) TakeSpare(n int64) bool {
	if a == nil {
		return true
	}
	held, all, free := a.held.Load()+n, a.b.Used(a.use)+n, a.b.free.Load()-n
	spare := 3*all <= free && (held <= FreeInput || 4*held <= free-5*all)
	return spare && a.Take(n)
}

// Force adds n bytes that exist already or must not be refused. A holder that is then at its limit must stop growing.
func (a *Account) Force(n int64) {
	if a != nil {
		a.add(n)
	}
}

// Give returns n bytes.
func (a *Account) Give(n int64) { a.Force(-n) }

func (a *Account) add(n int64) (held int64) {
	a.b.used[a.use].Add(n)
	a.b.free.Add(-n)
	return a.held.Add(n)
}

// Held returns the bytes of the account.
func (a *Account) Held() int64 {
	if a == nil {
		return 0
	}
	return a.held.Load()
}

// Fits reports whether Take would now succeed.
func (a *Account) Fits(n int64) bool {
	return a == nil || a.held.Load()+n <= heldPerFree*a.room(n)
}

// LongestPoll is the longest time between two checks of a holder that waits for memory. Holders poll, because waking
// all of them whenever memory is returned would cost more.
const LongestPoll = 250 * time.Millisecond

// Shortage returns the reason for refusing what does not fit into the account.
func (a *Account) Shortage() string {
	var parts []string
	for u := range Uses {
		if n := a.b.Used(u) >> 20; n > 0 {
			parts = append(parts, fmt.Sprintf("; %d MiB are used by %v", n, u))
		}
	}
	return fmt.Sprintf("the node's %d MiB of memory for clients are short (broker.memory)%s", a.b.size>>20, strings.Join(parts, ""))
}

// Size returns the bytes of the budget.
func (b *Budget) Size() int64 { return b.size }

// Used returns the bytes that all accounts of a use hold.
func (b *Budget) Used(u Use) int64 { return b.used[u].Load() }
