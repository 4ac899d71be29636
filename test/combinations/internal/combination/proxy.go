package combination

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A proxy forwards connections to the node of a broker that accepts them, and can cut them.
type proxy struct {
	listener net.Listener
	nodes    func() []string
	muted    atomic.Bool  // the broker's replies are dropped until the next cut
	lastNode atomic.Value // the address of the latest connection
	workers  sync.WaitGroup

	mu    sync.Mutex
	down  bool
	conns map[net.Conn]bool
}

func newProxy(nodes func() []string) (*proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &proxy{listener: l, nodes: nodes, conns: map[net.Conn]bool{}}
	p.workers.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			p.workers.Go(func() { p.serve(client) })
		}
	})
	return p, nil
}

func (p *proxy) addr() string { return p.listener.Addr().String() }

func (p *proxy) serve(client net.Conn) {
	defer client.Close()
	if !p.track(client) {
		return
	}
	for _, node := range p.nodes() {
		server, err := net.DialTimeout("tcp", node, 10*time.Second)
		if err != nil {
			continue
		}
		defer server.Close()
		p.lastNode.Store(node)
		if p.track(server) {
			p.workers.Go(func() {
				forward(server, client, new(atomic.Bool))
				server.Close()
			})
			forward(client, server, &p.muted)
		}
		return
	}
}

func forward(to, from net.Conn, muted *atomic.Bool) {
	buf := make([]byte, 8192)
	for {
		n, err := from.Read(buf)
		if err == nil && !muted.Load() {
			_, err = to.Write(buf[:n])
		}
		if err != nil {
			return
		}
	}
}

func (p *proxy) track(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.down {
		p.conns[c] = true
	}
	return !p.down
}

// cut closes all connections, and refuses new ones until reopen is called.
func (p *proxy) cut() {
	p.mu.Lock()
	p.down = true
	p.mu.Unlock()
	p.closeConns()
	p.muted.Store(false)
}

// closeConns closes the current connections.
func (p *proxy) closeConns() {
	p.mu.Lock()
	conns := p.conns
	p.conns = map[net.Conn]bool{}
	p.mu.Unlock()
	for c := range conns {
		c.Close()
	}
}

func (p *proxy) reopen() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = false
}

func (p *proxy) close() {
	p.listener.Close()
	p.cut()
	p.workers.Wait()
}
