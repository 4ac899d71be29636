package transport

import (
	"fmt"
	"net"
	"sync"
)

// Pause closes the port and keeps the open connections. New clients are refused by the kernel, so a
// load balancer sends them elsewhere. Serve keeps running. Pause must be called after Listen.
func (s *Server) Pause() { s.port().replace(nil) }

// Resume opens the port again after Pause, at the same address.
func (s *Server) Resume() error {
	p := s.port()
	if l, _ := p.current(); l != nil {
		return nil
	}
	l, err := s.bind(p.addr.String())
	if err != nil {
		return err
	}
	if !p.replace(l) {
		return fmt.Errorf("connector %s: cannot listen: already closed", s.cfg.Name)
	}
	return nil
}

func (s *Server) port() *pausable {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.listener
}

// A pausable is a listener whose socket can be closed and replaced while Accept waits.
type pausable struct {
	addr net.Addr

	mu       sync.Mutex
	socket   net.Listener  // nil while paused or closed
	replaced chan struct{} // closed when socket changes; nil after Close
}

func newPausable(l net.Listener) *pausable {
	return &pausable{addr: l.Addr(), socket: l, replaced: make(chan struct{})}
}

func (p *pausable) current() (net.Listener, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.socket, p.replaced
}

// replace closes the socket and continues with l, which may be nil. After Close, it closes l and
// returns false.
func (p *pausable) replace(l net.Listener) bool {
	p.mu.Lock()
	old, open := l, p.replaced != nil
	if open {
		close(p.replaced)
		old, p.socket, p.replaced = p.socket, l, make(chan struct{})
	}
	p.mu.Unlock()
	if old != nil {
		_ = old.Close()
	}
	return open
}

// Accept implements net.Listener.
func (p *pausable) Accept() (net.Conn, error) {
	for {
		l, replaced := p.current()
		switch {
		case replaced == nil:
			return nil, net.ErrClosed
		case l == nil:
			<-replaced
			continue
		}
		c, err := l.Accept()
		if _, now := p.current(); err == nil || now == replaced {
			return c, err
		}
	}
}

// Close implements net.Listener.
func (p *pausable) Close() error {
	p.mu.Lock()
	l := p.socket
	if p.replaced != nil {
		close(p.replaced)
	}
	p.socket, p.replaced = nil, nil
	p.mu.Unlock()
	if l == nil {
		return nil
	}
	return l.Close()
}

// Addr implements net.Listener.
func (p *pausable) Addr() net.Addr { return p.addr }
