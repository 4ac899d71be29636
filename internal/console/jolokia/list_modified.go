package jolokia

import (
	"errors"
	"hash/maphash"
	"sync"
)

// errNotModified answers a request whose client has the current list of MBeans.
var errNotModified = errors.New("the MBeans have not changed")

// registrations finds out since when the same MBeans exist, for the option ifModifiedSince. The MBeans are views, so
// nothing reports their changes. Instead, requests compare a digest of the names with that of the previous request.
type registrations struct {
	mu     sync.Mutex
	digest uint64
	last   int64 // when digest was last seen, in seconds since 1970
	since  int64 // a response with this timestamp, or a later one, had digest
}

// observe records a digest, and returns since when responses have had it.
func (g *registrations) observe(digest uint64, now int64) (since int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if digest != g.digest || g.last == 0 {
		g.digest, g.since = digest, max(now, g.last+1)
	}
	g.last = max(g.last, now)
	return g.since
}

var nameSeed = maphash.MakeSeed()

// checkModified returns errNotModified if no MBean has come or gone since the request's ifModifiedSince. listsAll says
// that the request visits the MBeans anyway, so that it can afford to record them for a later request.
func (a *responder) checkModified(r *request, listsAll bool) error {
	known := a.number(r, "ifModifiedSince")
	if known == 0 && !listsAll {
		return nil
	}
	var digest uint64 // a sum, because the order of the MBeans varies
	var h maphash.Hash
	h.SetSeed(nameSeed)
	for b := range a.matching(&name{domain: "*", open: true}) {
		h.Reset()
		for _, p := range b.name.keys {
			maphash.WriteComparable(&h, p)
		}
		digest += h.Sum64()
	}
	if since := a.listed.observe(digest, a.s.Now().Unix()); known >= since {
		return errNotModified
	}
	return nil
}
