package hosts

import (
	"net"
	"testing"
	"time"
)

// on calls f on a host and returns its result.
func on[T any](t *testing.T, h *Net, host int, f func() (T, error)) T {
	t.Helper()
	var got T
	err := h.On(host, func() (err error) { got, err = f(); return err })
	if err != nil {
		t.Fatalf("on host %d: %v", host, err)
	}
	return got
}

// udpSockets holds one UDP socket per host.
type udpSockets map[int]*net.UDPConn

func newUDPSockets(t *testing.T, h *Net, hosts ...int) udpSockets {
	p := udpSockets{}
	for _, i := range hosts {
		p[i] = on(t, h, i, func() (*net.UDPConn, error) {
			return net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP(h.addr(i))})
		})
		t.Cleanup(func() { p[i].Close() })
	}
	return p
}

// passes reports whether a datagram gets from one host to another. expected only selects the
// timeout.
func (p udpSockets) passes(t *testing.T, from, to int, expected bool) bool {
	t.Helper()
	timeout := 100 * time.Millisecond
	if expected {
		timeout = 10 * time.Second
	}
	payload := time.Now().String()
	if _, err := p[from].WriteTo([]byte(payload), p[to].LocalAddr()); err != nil {
		t.Fatalf("send from host %d: %v", from, err)
	}
	if err := p[to].SetReadDeadline(time.Now().Add(timeout)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 200)
	for {
		n, err := p[to].Read(buf)
		if err != nil {
			return false
		}
		if string(buf[:n]) == payload {
			return true
		}
	}
}

// checkCut checks every direction between all hosts. The directions in cut must drop packets, and
// all others must deliver them.
func (p udpSockets) checkCut(t *testing.T, cut ...direction) {
	t.Helper()
	is := map[direction]bool{}
	for _, w := range cut {
		is[w] = true
	}
	for from := range p {
		for to := range p {
			if w := (direction{from, to}); from != to && p.passes(t, from, to, !is[w]) == is[w] {
				t.Errorf("from %d to %d: passes is %v", from, to, is[w])
			}
		}
	}
}

// connected returns both ends of a new TCP connection from host a to host b, and the time it took
// to connect.
func connected(t *testing.T, h *Net, a, b int) (from, to net.Conn, took time.Duration) {
	t.Helper()
	l := on(t, h, b, func() (net.Listener, error) { return net.Listen("tcp4", h.addr(b)+":0") })
	defer l.Close()
	start := time.Now()
	from = on(t, h, a, func() (net.Conn, error) { return net.DialTimeout("tcp4", l.Addr().String(), 20*time.Second) })
	took = time.Since(start)
	to, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { from.Close(); to.Close() })
	return from, to, took
}
