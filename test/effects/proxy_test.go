package effects

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// A proxy counts connections and forwards them. Without a target it closes them.
type proxy struct {
	listener net.Listener
	target   string
	attempts atomic.Int64
	work     sync.WaitGroup

	mu      sync.Mutex
	down    bool
	sockets []*socket
}

// startProxy starts the proxy of a run. It forwards to node b, if the scenario has one.
func (r *run) startProxy() (address string, err error) {
	target := ""
	if r.nodes["b"] != nil {
		if target, err = r.address("b", "bridges"); err != nil {
			return "", err
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	r.proxy = newProxy(listener, target)
	return listener.Addr().String(), nil
}

func newProxy(listener net.Listener, target string) *proxy {
	p := &proxy{listener: listener, target: target, down: target == ""}
	p.work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			p.forward(conn)
			p.attempts.Add(1)
		}
	})
	return p
}

func (p *proxy) forward(near net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		near.Close()
		return
	}
	far, err := net.Dial("tcp", p.target)
	if err != nil {
		near.Close()
		return
	}
	pair := []*socket{{Conn: near, ended: make(chan struct{})}, {Conn: far, ended: make(chan struct{})}}
	p.sockets = append(p.sockets, pair...)
	for i := range pair {
		p.work.Go(func() {
			_, _ = io.Copy(pair[i], pair[1-i]) // until either side closes
			pair[i].Close()
		})
	}
}

// set changes the state: "down" closes and refuses connections, "up" accepts them again, "cut" closes
// the current ones, and "mute" discards their data.
func (p *proxy) set(state string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = state == "down"
	for _, s := range p.sockets {
		if s.mute.Store(true); state != "mute" {
			s.Close()
		}
	}
}

func (p *proxy) close() {
	p.listener.Close()
	p.set("down")
	p.work.Wait()
}
