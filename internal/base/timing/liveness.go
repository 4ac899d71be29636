package timing

import (
	"sync/atomic"
	"time"
)

// This file scales the timeouts after which a silent node or disk counts as failed.
//
// A node that gets no processor time is silent too. Tests that run in real time therefore extend
// these timeouts, unless failure detection is their subject. A broken connection is still detected
// at once, so the failover after a crash takes no longer.
//
// Leases are not extended. A lease only has to be shorter than the timeout that it protects against.

// MaxLag is the age of the oldest confirmed entry that a current slave may lack.
const MaxLag = time.Second

const extendedFactor = 30

var extended atomic.Bool

// Extend lengthens the timeouts of the whole process. Only tests call it, before they start a node.
func Extend() { extended.Store(true) }

// Factor returns the number by which the timeouts are multiplied. It is 1 in production.
func Factor() int {
	if extended.Load() {
		return extendedFactor
	}
	return 1
}

// Timeout returns d multiplied by [Factor].
func Timeout(d time.Duration) time.Duration { return d * time.Duration(Factor()) }
