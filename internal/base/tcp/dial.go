// Package tcp dials addresses that contain host names. It keeps working while a name server is down
// or one of a name's addresses is unreachable.
//
// On every lookup, a resolver waits 5 s for a dead name server before it tries the next one. The
// lookup and the connection attempt therefore have separate timeouts, and the previous result is
// used while a lookup is slow.
//
// A server can accept connections and still be useless, like a ZooKeeper server without a quorum. Each dial of a name and
// port therefore begins with the address after the one that the previous dial has reached.
package tcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// LookupTime is the timeout for resolving a name. It allows a resolver to time out on two name
	// servers and query a third.
	LookupTime = 15 * time.Second

	headStart       = 250 * time.Millisecond // delay before falling back to cached addresses, and before trying the next address
	retryInterval   = time.Second            // interval between attempts with cached addresses
	cacheReuseDelay = 10 * time.Second       // minimum time between two connections that use cached addresses during a slow lookup
	maxNames        = 1000
)

// A Dialer opens connections and caches the addresses of host names. The zero value is ready to
// use. A Dialer is safe for concurrent use and must not be copied.
type Dialer struct {
	Timeout   time.Duration // timeout per address, excluding the lookup; 1 s if zero
	KeepAlive time.Duration // as in net.Dialer
	Control   func(network, address string, c syscall.RawConn) error

	mu struct {
		sync.Mutex
		cache   map[string]cacheEntry // by host name
		reached map[string]netip.Addr // by host:port
	}

	// Tests replace these functions.
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	connect func(ctx context.Context, network, address string) (net.Conn, error)
}

// A cacheEntry is the last successful lookup result for a name.
type cacheEntry struct {
	addrs  []netip.Addr
	usedAt time.Time // when addrs was last used during a slow lookup; a successful lookup resets it
}

type lookupResult struct {
	addrs []netip.Addr
	err   error
}

// DialContext connects to a host:port. LookupTime limits the name lookup, Timeout limits each
// connection attempt, and ctx limits the whole call.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // dial reports a malformed address
	if _, notLiteral := netip.ParseAddr(host); host == "" || notLiteral == nil {
		return d.dial(ctx, network, address)
	}
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan lookupResult, 1)
	work.Go(func() { results <- d.resolve(ctx, network, host) })
	slow := time.NewTimer(headStart)
	defer slow.Stop()
	for {
		select {
		case a := <-results:
			return d.dialResult(ctx, network, host, port, a)
		case <-slow.C:
			if c := d.dialCached(ctx, network, host, port); c != nil {
				return c, nil
			}
			slow.Reset(retryInterval)
		}
	}
}

// resolve looks up the addresses of a host name.
func (d *Dialer) resolve(ctx context.Context, network, host string) lookupResult {
	ctx, cancel := context.WithTimeout(ctx, LookupTime)
	defer cancel()
	lookup := d.lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupNetIP
	}
	addrs, err := lookup(ctx, "ip"+strings.TrimPrefix(network, "tcp"), host)
	if err == nil && len(addrs) == 0 {
		err = &net.DNSError{Err: "no address", Name: host, IsNotFound: true}
	}
	if err != nil {
		err = &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return lookupResult{addrs, err}
}

// dialResult connects to the addresses from a lookup. If the lookup failed, it uses the cached
// addresses, unless the resolver reported that the name does not exist.
func (d *Dialer) dialResult(ctx context.Context, network, host, port string, a lookupResult) (net.Conn, error) {
	if a.err != nil {
		p, ok := d.cached(host)
		dnsErr, isDNS := errors.AsType[*net.DNSError](a.err)
		unknownHost := isDNS && dnsErr.IsNotFound
		if !ok || ctx.Err() != nil || unknownHost {
			return nil, a.err
		}
		c, err := d.dialNext(ctx, network, host, port, p.addrs)
		if err != nil {
			return nil, fmt.Errorf("%w; using the last known address: %w", a.err, err)
		}
		return c, nil
	}
	d.store(host, cacheEntry{addrs: a.addrs})
	return d.dialNext(ctx, network, host, port, a.addrs)
}

// dialCached connects to the cached addresses of a name. It returns nil if there are none, or if
// the attempt fails. It also returns nil if the addresses were used within cacheReuseDelay, because
// a caller that redials so soon has probably reached the wrong server at those addresses.
func (d *Dialer) dialCached(ctx context.Context, network, host, port string) net.Conn {
	p, ok := d.cached(host)
	if !ok || time.Since(p.usedAt) < cacheReuseDelay {
		return nil
	}
	c, err := d.dialNext(ctx, network, host, port, p.addrs)
	if err != nil {
		return nil
	}
	d.store(host, cacheEntry{p.addrs, time.Now()})
	return c
}

func (d *Dialer) cached(host string) (cacheEntry, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p, ok := d.mu.cache[host]
	return p, ok
}

func (d *Dialer) store(host string, p cacheEntry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.cache == nil || len(d.mu.cache) >= maxNames {
		d.mu.cache = make(map[string]cacheEntry)
	}
	d.mu.cache[host] = p
}

// dialNext connects to one of the addresses of host, in rotation.
func (d *Dialer) dialNext(ctx context.Context, network, host, port string, addrs []netip.Addr) (net.Conn, error) {
	name := net.JoinHostPort(host, port)
	d.mu.Lock()
	first := slices.Index(addrs, d.mu.reached[name]) + 1
	d.mu.Unlock()
	won := d.race(ctx, network, port, slices.Concat(addrs[first:], addrs[:first]))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.reached == nil || len(d.mu.reached) >= maxNames {
		d.mu.reached = make(map[string]netip.Addr)
	}
	if won.err == nil {
		d.mu.reached[name] = won.addr
	}
	return won.conn, won.err
}

type attempt struct {
	addr netip.Addr
	conn net.Conn
	err  error
}

// race connects to one of the addresses. It starts the next attempt when the previous one fails or
// has taken headStart. It returns the first connection, or the first error if all attempts fail.
func (d *Dialer) race(ctx context.Context, network, port string, addrs []netip.Addr) attempt {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	attempts := make(chan attempt)
	var failed error
	next := time.NewTimer(0)
	defer next.Stop()
	for begun, ended := 0, 0; ended < len(addrs); {
		start := next.C
		if begun == len(addrs) {
			start = nil
		}
		select {
		case <-start:
			addr := addrs[begun]
			begun++
			go func() {
				c, err := d.dial(ctx, network, net.JoinHostPort(addr.Unmap().String(), port))
				attempts <- attempt{addr, c, err}
			}()
			next.Reset(headStart)
		case a := <-attempts:
			ended++
			if a.err == nil {
				cancel()
				discard(attempts, begun-ended)
				return a
			}
			if failed == nil {
				failed = a.err
			}
			next.Reset(0)
		}
	}
	return attempt{err: failed}
}

// discard waits for n attempts and closes their connections.
func discard(attempts <-chan attempt, n int) {
	for range n {
		if a := <-attempts; a.err == nil {
			_ = a.conn.Close()
		}
	}
}

// dial connects to an address that needs no lookup.
func (d *Dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if d.connect != nil {
		return d.connect(ctx, network, address)
	}
	timeout := d.Timeout
	if timeout <= 0 {
		timeout = time.Second
	}
	nd := net.Dialer{Timeout: timeout, KeepAlive: d.KeepAlive, Control: d.Control}
	return nd.DialContext(ctx, network, address)
}
