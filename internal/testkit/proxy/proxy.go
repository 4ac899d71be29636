// Package proxy stands between a client and a server as a network does, and can break or stall their connections.
package proxy

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// A Proxy forwards TCP connections to one address.
type Proxy struct {
	Address string // host:port on which the proxy listens

	flow sync.RWMutex // a stall holds the write lock
	held atomic.Int64

	mu     sync.Mutex
	conns  []net.Conn
	closed bool
}

// New starts a proxy on the loopback interface, which ends with the test.
func New(t testing.TB, to string) *Proxy {
	t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{Address: port.Addr().String()}
	var work sync.WaitGroup
	work.Go(func() {
		for {
			client, err := port.Accept()
			if err != nil {
				return
			}
			work.Go(func() { p.serve(client, to) })
		}
	})
	t.Cleanup(func() {
		port.Close()
		p.mu.Lock()
		p.closed = true
		p.mu.Unlock()
		p.Cut()
		work.Wait()
	})
	return p
}

func (p *Proxy) serve(client net.Conn, to string) {
	defer client.Close()
	p.pass()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	if !p.add(client, server) {
		return
	}
	var upstream sync.WaitGroup
	upstream.Go(func() { p.forward(server, client) })
	p.forward(client, server)
	upstream.Wait()
}

// add registers connections for Cut. It returns false if the test has ended.
func (p *Proxy) add(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conns...)
	return !p.closed
}

// forward copies one direction. When one side closes, it closes the other.
func (p *Proxy) forward(to, from net.Conn) {
	defer to.Close()
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		p.pass()
		if err != nil {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// pass waits for the end of a stall.
func (p *Proxy) pass() {
	if !p.flow.TryRLock() {
		p.held.Add(1)
		p.flow.RLock()
	}
	p.flow.RUnlock()
}

// Stall holds back all bytes, new connections and the ends of connections until resume is called. Nothing is dropped.
// The function resume returns how many of those had to wait.
func (p *Proxy) Stall() (resume func() int) {
	p.flow.Lock()
	return func() int {
		defer p.flow.Unlock()
		return int(p.held.Swap(0))
	}
}

// Cut breaks all open connections. New connections are still accepted.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}
