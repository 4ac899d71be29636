package tcp

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNetwork simulates a network in which only some addresses respond, and a resolver with a
// configurable delay.
type fakeNetwork struct {
	mu     sync.Mutex
	names  map[string][]string
	slow   time.Duration
	broken error
	alive  []string // addresses that accept connections; all others time out
	tried  []string
}

func (w *fakeNetwork) dialer() *Dialer { return &Dialer{lookup: w.lookup, connect: w.connect} }

func (w *fakeNetwork) lookup(ctx context.Context, _, host string) ([]netip.Addr, error) {
	w.mu.Lock()
	slow, broken := w.slow, w.broken
	var found []netip.Addr
	for _, a := range w.names[host] {
		found = append(found, netip.MustParseAddr(a))
	}
	w.mu.Unlock()
	select {
	case <-time.After(slow):
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "i/o timeout", Name: host, IsTimeout: true}
	}
	return found, broken
}

func (w *fakeNetwork) connect(ctx context.Context, _, address string) (net.Conn, error) {
	w.mu.Lock()
	w.tried = append(w.tried, address)
	alive := slices.Contains(w.alive, address)
	w.mu.Unlock()
	if alive {
		c, _ := net.Pipe()
		return fakeConn{c, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	<-ctx.Done()
	return nil, ctx.Err()
}

func (w *fakeNetwork) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

type fakeConn struct {
	net.Conn
	to net.Addr
}

func (e fakeConn) RemoteAddr() net.Addr { return e.to }

// timedDial dials address. It returns the remote address or the error text, and the elapsed time.
func timedDial(t *testing.T, d *Dialer, address string) (string, time.Duration) {
	t.Helper()
	began := time.Now()
	c, err := d.DialContext(t.Context(), "tcp", address)
	if err != nil {
		return err.Error(), time.Since(began)
	}
	_ = c.Close()
	return c.RemoteAddr().String(), time.Since(began)
}

// Dialing succeeds with Go's resolver even if the first name server never responds.
func TestFirstNameServerIsDead(t *testing.T) {
	// Initialize the resolver's global state outside the synctest bubble.
	broken := func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }
	_, _ = (&net.Resolver{PreferGo: true, Dial: broken}).LookupHost(t.Context(), "a.test")
	synctest.Test(t, func(t *testing.T) {
		var servers sync.WaitGroup
		var asked atomic.Int32
		r := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			dead := asked.Add(1) <= 2 // one query per address family
			servers.Go(func() { serveName(theirs, dead) })
			return ours, nil
		}}
		w := &fakeNetwork{alive: []string{"10.0.0.2:61619"}}
		d := &Dialer{lookup: r.LookupNetIP, connect: w.connect}
		if to, took := timedDial(t, d, "node2.test.:61619"); to != "10.0.0.2:61619" || took < time.Second {
			t.Errorf("%s after %v", to, took)
		}
		servers.Wait()
	})
}

// serveName answers one DNS query with 10.0.0.2. If dead is set, it never answers.
func serveName(c net.Conn, dead bool) {
	defer c.Close()
	if dead {
		_, _ = io.Copy(io.Discard, c)
		return
	}
	var size [2]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return
	}
	q := make([]byte, binary.BigEndian.Uint16(size[:]))
	if _, err := io.ReadFull(c, q); err != nil {
		return
	}
	end := 12
	for q[end] != 0 {
		end += int(q[end]) + 1
	}
	answer := slices.Concat([]byte{0, 0}, q[:end+5])
	answer[4], answer[5] = 0x81, 0x80                // response from a recursive server
	copy(answer[6:], []byte{0, 1, 0, 0, 0, 0, 0, 0}) // one question
	if q[end+2] == 1 {                               // for IPv4
		answer[9] = 1
		answer = append(answer, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 10, 0, 0, 2)
	}
	binary.BigEndian.PutUint16(answer, uint16(len(answer)-2))
	_, _ = c.Write(answer)
}

// While a lookup is slow, the cached address is used, but not twice in quick succession, because it
// may belong to another host by now.
func TestSlowLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{names: map[string][]string{"b": {"10.0.0.1"}}, alive: []string{"10.0.0.1:1"}}
		d := w.dialer()
		check := func(want string, least, most time.Duration) {
			t.Helper()
			if to, took := timedDial(t, d, "b:1"); to != want || took < least || took > most {
				t.Errorf("%s after %v, want %s after %v to %v", to, took, want, least, most)
			}
		}
		check("10.0.0.1:1", 0, 0)
		w.set(func() { w.slow = 5 * time.Second })
		check("10.0.0.1:1", headStart, headStart)
		time.Sleep(time.Minute)
		check("10.0.0.1:1", headStart, headStart)

		w.set(func() { w.names["b"], w.alive = []string{"10.0.0.2"}, []string{"10.0.0.1:1", "10.0.0.2:1"} })
		check("10.0.0.2:1", 5*time.Second, 5*time.Second)

		// A starting node is reached as soon as it listens.
		w.set(func() { w.alive = nil })
		time.Sleep(cacheReuseDelay)
		time.AfterFunc(2*time.Second, func() { w.set(func() { w.alive = []string{"10.0.0.2:1"} }) })
		check("10.0.0.2:1", 2*time.Second, 4*time.Second)
	})
}

// A slave refuses clients until it becomes master. Its address must be cached even though the
// connection failed.
func TestAddressIsCachedAfterFailedDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{names: map[string][]string{"b": {"10.0.0.1"}}}
		d := w.dialer()
		timedDial(t, d, "b:1")
		w.set(func() { w.slow, w.alive = 5*time.Second, []string{"10.0.0.1:1"} })
		if to, took := timedDial(t, d, "b:1"); to != "10.0.0.1:1" || took != headStart {
			t.Errorf("%s after %v", to, took)
		}
	})
}

// If all name servers fail, the cached address is used. A name that was removed from DNS is an
// error.
func TestFailedLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{names: map[string][]string{"b": {"10.0.0.1"}}, alive: []string{"10.0.0.1:1"}}
		d := w.dialer()
		timedDial(t, d, "b:1")
		w.set(func() { w.broken = &net.DNSError{Err: "server misbehaving", Name: "b", IsTemporary: true} })
		if to, _ := timedDial(t, d, "b:1"); to != "10.0.0.1:1" {
			t.Error(to)
		}
		w.set(func() { w.broken = &net.DNSError{Err: "no such host", Name: "b", IsNotFound: true} })
		if to, _ := timedDial(t, d, "b:1"); to != "dial tcp: lookup b: no such host" {
			t.Error(to)
		}
		w.set(func() { w.broken, w.slow = nil, time.Hour })
		if _, took := timedDial(t, w.dialer(), "b:1"); took != LookupTime {
			t.Errorf("a hanging lookup took %v", took)
		}
	})
}

// An unreachable address does not prevent a connection to the next address.
func TestSeveralAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{names: map[string][]string{"b": {"fd00::1", "10.0.0.1", "10.0.0.2"}}, alive: []string{"10.0.0.2:1"}}
		if to, took := timedDial(t, w.dialer(), "b:1"); to != "10.0.0.2:1" || took > time.Second {
			t.Errorf("%s after %v", to, took)
		}
		w.set(func() { w.alive = nil })
		if to, took := timedDial(t, w.dialer(), "b:1"); to != context.DeadlineExceeded.Error() || took > 2*time.Second {
			t.Errorf("%s after %v", to, took)
		}
	})
}

func TestDialIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{slow: time.Hour}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if c, err := w.dialer().DialContext(ctx, "tcp", "b:1"); c != nil || err == nil || time.Since(began) != time.Second {
			t.Errorf("%v, %v after %v", c, err, time.Since(began))
		}
	})
}

// TestLoopback uses the real network with localhost, literal addresses and a malformed address.
func TestLoopback(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for _, host := range []string{"127.0.0.1", "localhost", ""} {
		if _, err := net.LookupHost("localhost"); host == "localhost" && err != nil {
			t.Logf("cannot resolve localhost: %v", err)
			continue
		}
		var d Dialer
		c, err := d.DialContext(t.Context(), "tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Errorf("%q: %v", host, err)
			continue
		}
		_ = c.Close()
	}
	var missing *net.AddrError
	if _, err := new(Dialer).DialContext(t.Context(), "tcp", "localhost"); !errors.As(err, &missing) {
		t.Errorf("no port: %v", err)
	}
}

func TestAddressesOfANameRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNetwork{names: map[string][]string{"zk": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}, alive: []string{"10.0.0.1:2181", "10.0.0.3:2181"}}
		d := w.dialer()
		for _, want := range []string{"10.0.0.1:2181", "10.0.0.3:2181", "10.0.0.1:2181"} {
			if got, _ := timedDial(t, d, "zk:2181"); got != want {
				t.Errorf("reached %s, want %s", got, want)
			}
		}
	})
}
