package memnet

import (
	"context"
	"fmt"
	"net"
	"sync"
)

// A Host is one host's view of the network. It implements link.Network.
type Host struct {
	net  *Net
	name string
}

// Host returns the named host's view of the network.
func (n *Net) Host(name string) Host { return Host{n, name} }

// Listen listens on a port of this host. Port 0 selects a free port.
func (h Host) Listen(address string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if port == "0" {
		n.mu.port++
		port = fmt.Sprint(n.mu.port)
	}
	at := net.JoinHostPort(h.name, port)
	if n.mu.listeners[at] != nil {
		return nil, fmt.Errorf("listen %s: address already in use", at)
	}
	l := &listener{net: n, host: h.name, at: at, backlog: make(chan net.Conn, 64), done: make(chan struct{})}
	n.mu.listeners[at] = l
	return l, nil
}

// Dial connects to another host. It blocks while either direction is held.
func (h Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	forward, back := route{h.name, hostOf(address)}, route{hostOf(address), h.name}
	for {
		held, changed := h.net.isHeld(forward)
		if !held {
			held, changed = h.net.isHeld(back)
		}
		if !held {
			return h.connect(ctx, address, forward, back)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (h Host) connect(ctx context.Context, address string, forward, back route) (net.Conn, error) {
	n := h.net
	n.mu.Lock()
	l := n.mu.listeners[address]
	n.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("dial %s: %w", address, errRefused)
	}
	to, from := newPipe(n, forward), newPipe(n, back)
	local := &conn{net: n, route: forward, remote: addr(address), in: from, out: to}
	remote := &conn{net: n, route: back, remote: addr(h.name + ":0"), in: to, out: from}
	n.mu.Lock()
	n.mu.conns[local], n.mu.conns[remote] = struct{}{}, struct{}{}
	n.mu.Unlock()
	var err error
	select {
	case l.backlog <- remote:
		return local, nil
	case <-l.done:
		err = fmt.Errorf("dial %s: %w", address, errRefused)
	case <-ctx.Done():
		err = ctx.Err()
	}
	local.abort()
	remote.abort()
	return nil, err
}

type listener struct {
	net     *Net
	host    string
	at      string
	backlog chan net.Conn
	once    sync.Once
	done    chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// shut makes Accept return net.ErrClosed.
func (l *listener) shut() {
	l.once.Do(func() { close(l.done) })
}

func (l *listener) Close() error {
	l.net.mu.Lock()
	if l.net.mu.listeners[l.at] == l {
		delete(l.net.mu.listeners, l.at)
	}
	l.net.mu.Unlock()
	l.shut()
	for {
		select {
		case c := <-l.backlog:
			c.(*conn).abort()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return addr(l.at) }
