package access

import (
	"math"
	"net/netip"
	"sync"
	"time"
)

// The answer to a failed login comes this long after the question: later where more than a few
// have failed from the same address lately. It is longer than it takes to find out that the login
// is wrong, so that the time does not tell why.
const (
	freeFailures = 5 // that somebody may mistype
	minDelay     = 250 * time.Millisecond
	maxDelay     = 5 * time.Second
	halfLife     = time.Minute // after which a failure counts for half
	maxSources   = 10_000      // that are remembered
)

// Failures counts failed logins by the address that they come from. The zero value is ready.
// A right password is never held up: an address may be that of a proxy with many clients.
type Failures struct {
	mu      sync.Mutex
	sources map[netip.Prefix]failureCount
}

// failing is how many logins have failed at a place, the earlier ones counting less.
type failureCount struct {
	count float64
	at    time.Time
}

func (f failureCount) decayed(now time.Time) float64 {
	return f.count * math.Exp2(-float64(now.Sub(f.at))/float64(halfLife))
}

// Suspect reports whether logins from an address have failed lately.
func (f *Failures) Suspect(remote string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sources[sourceOf(remote)].decayed(now) >= 1
}

// Add notes a failed login, and returns how long after the question its answer may come.
func (f *Failures) Add(remote string, now time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := sourceOf(remote)
	before, known := f.sources[p]
	if !known && len(f.sources) >= maxSources {
		f.evict(now)
	}
	if f.sources == nil {
		f.sources = map[netip.Prefix]failureCount{}
	}
	n := before.decayed(now) + 1
	f.sources[p] = failureCount{n, now}
	delay := float64(minDelay) * math.Exp2(max(n-freeFailures, 0))
	return time.Duration(min(delay, float64(maxDelay)))
}

// forget makes room: for what is long ago, or else for any tenth.
func (f *Failures) evict(now time.Time) {
	for p, failed := range f.sources {
		if failed.decayed(now) < 0.5 {
			delete(f.sources, p)
		}
	}
	for p := range f.sources {
		if len(f.sources) <= maxSources*9/10 {
			return
		}
		delete(f.sources, p)
	}
}

// placeOf returns where a peer is: an address, or the network that one customer has of IPv6. What is no
// address is one place.
func sourceOf(remote string) netip.Prefix {
	const customer = 64
	address, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Prefix{}
	}
	ip := address.Addr().Unmap().WithZone("")
	bits := ip.BitLen()
	if ip.Is6() {
		bits = customer
	}
	p, _ := ip.Prefix(bits) // of a length that it has
	return p
}
