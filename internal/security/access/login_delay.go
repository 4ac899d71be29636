package access

import (
	"math"
	"net/netip"
	"sync"
	"time"
)

// The response to a failed login is delayed. The delay is measured from the arrival of the request,
// and grows after several recent failures from the same address. The delay exceeds the time needed
// to check a login, so the timing does not reveal why the login failed.
const (
	freeFailures = 5 // failures before the delay starts to grow
	minDelay     = 250 * time.Millisecond
	maxDelay     = 5 * time.Second
	halfLife     = time.Minute // time after which a failure counts half
	maxSources   = 10_000      // maximum number of tracked addresses
)

// Failures counts failed logins by client address. The zero value is ready to use. A login with a
// correct password is never delayed, because one address may be a proxy for many clients.
type Failures struct {
	mu      sync.Mutex
	sources map[netip.Prefix]failureCount
}

// A failureCount is an exponentially decaying count of the failed logins from one source.
type failureCount struct {
	count float64
	at    time.Time
}

func (f failureCount) decayed(now time.Time) float64 {
	return f.count * math.Exp2(-float64(now.Sub(f.at))/float64(halfLife))
}

// Suspect reports whether logins from an address have failed recently.
func (f *Failures) Suspect(remote string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sources[sourceOf(remote)].decayed(now) >= 1
}

// Add records a failed login and returns the delay of the response, measured from the request.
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

// evict deletes the sources whose failures have decayed, and then arbitrary sources until a tenth
// of the capacity is free.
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

// sourceOf returns the address range by which a client's logins are throttled: its IPv4 address, or
// its IPv6 /64 network, which typically belongs to one customer. All unparsable addresses share one
// range.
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
	p, _ := ip.Prefix(bits) // bits is valid for this address
	return p
}
