// Package tcp connects to addresses that contain host names, also while a name
// server is dead or a name leads to an address that nobody answers at.
//
// A resolver waits 5 s for a name server before it asks the next one, at every
// look-up. So a look-up and a connection have separate limits, and the last answer
// of the resolver is used while a look-up is slow.
package tcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// LookupTime limits the look-up of a name: enough for a resolver to give up
	// two name servers and to ask a third one.
	LookupTime = 15 * time.Second

	headStart       = 250 * time.Millisecond // of a look-up before the last answer is used, and of an address before the next one
	retryInterval   = time.Second            // between attempts with the last answer
	cacheReuseDelay = 10 * time.Second       // how long the last answer is not used again without a look-up
	maxNames        = 1000
)

// A Dialer makes connections and remembers where names lead to. Its zero
// value is ready. It may be used by any goroutine, and must not be copied.
type Dialer struct {
	Timeout   time.Duration // for each address of a name, without the look-up; 1 s if zero
	KeepAlive time.Duration // as in net.Dialer
	Control   func(network, address string, c syscall.RawConn) error

	mu struct {
		sync.Mutex
		cache map[string]cacheEntry // by name
	}

	// Tests replace these two.
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	connect func(ctx context.Context, network, address string) (net.Conn, error)
}

// A place is where a name led to, as the resolver said last.
type cacheEntry struct {
	addrs  []netip.Addr
	usedAt time.Time // when it was used without a new answer; zero after an answer
}

type lookupResult struct {
	addrs []netip.Addr
	err   error
}

// DialContext connects to a host:port. The look-up of the name ends after
// LookupTime, each attempt to connect after Timeout, and everything with ctx.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // dial returns the error of an address that is malformed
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

// resolve looks a name up.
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

// follow connects to the addresses of a name. A look-up that failed leaves those
// of the last one, unless it said that there is no such name.
func (d *Dialer) dialResult(ctx context.Context, network, host, port string, a lookupResult) (net.Conn, error) {
	if a.err != nil {
		p, ok := d.cached(host)
		if dnsErr := new(net.DNSError); !ok || ctx.Err() != nil || errors.As(a.err, &dnsErr) && dnsErr.IsNotFound {
			return nil, a.err
		}
		c, err := d.race(ctx, network, port, p.addrs)
		if err != nil {
			return nil, fmt.Errorf("%w; at its last address: %w", a.err, err)
		}
		return c, nil
	}
	d.store(host, cacheEntry{addrs: a.addrs})
	return d.race(ctx, network, port, a.addrs)
}

// assume connects to where the name led to last. It returns nil if that is not
// known, or if it was done just now: the caller would not be back so soon if it
// had found what it wanted there.
func (d *Dialer) dialCached(ctx context.Context, network, host, port string) net.Conn {
	p, ok := d.cached(host)
	if !ok || time.Since(p.usedAt) < cacheReuseDelay {
		return nil
	}
	c, err := d.race(ctx, network, port, p.addrs)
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

type attempt struct {
	conn net.Conn
	err  error
}

// race connects to one of the addresses. It begins with the next one when the
// one before failed or let it wait, and returns the first connection, or the
// first error.
func (d *Dialer) race(ctx context.Context, network, port string, addrs []netip.Addr) (net.Conn, error) {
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
			address := net.JoinHostPort(addrs[begun].Unmap().String(), port)
			begun++
			go func() {
				c, err := d.dial(ctx, network, address)
				attempts <- attempt{c, err}
			}()
			next.Reset(headStart)
		case a := <-attempts:
			ended++
			if a.err == nil {
				cancel()
				discard(attempts, begun-ended)
				return a.conn, nil
			}
			if failed == nil {
				failed = a.err
			}
			next.Reset(0)
		}
	}
	return nil, failed
}

// discard waits for n attempts and closes what they connected.
func discard(attempts <-chan attempt, n int) {
	for range n {
		if a := <-attempts; a.err == nil {
			_ = a.conn.Close()
		}
	}
}

// dial connects to an address without a name.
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
