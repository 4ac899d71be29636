// Package transport listens: it accepts connections, keeps them within limits,
// hands each to a handler, and drains them when the service ends. It does not
// know what is spoken on a connection.
//
// A connection is half-open until its handler has seen who it is and says so
// (Conn.Established). Half-open connections are cheap for a stranger to make,
// so they have a deadline and a limit of their own, and the oldest of them
// makes room for the next one: whoever logs in at once gets in, even while
// somebody else fills the port.
//
// A client without a place is told so in its protocol (Config.Refusal) before its
// connection is closed. Servers of one process share a Room, since all of them
// take their descriptors from the same number.
package transport

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"
)

// A Handler holds the conversation of one connection and returns when it is
// over. It runs on the connection's own goroutine, which closes the connection
// afterwards. ctx ends when the connection has lost its place, or the server is closed.
type Handler func(ctx context.Context, conn net.Conn)

// Config says where to listen and what to allow. Zero values choose the
// defaults named.
type Config struct {
	Name           string        // the connector's name, for logs and errors
	Bind           string        // host:port; port 0 is any free one
	Handler        Handler       //
	MaxConnections int           // at the same time; 0 is unlimited
	MaxHalfOpen    int           // not established at the same time; 1,000
	LoginTimeout   time.Duration // until a connection must be established; 30 s
	KeepAlive      time.Duration // until a silent peer is probed, or given up if it owes answers; 30 s, negative is never
	ReceiveBuffer  int           // SO_RCVBUF in bytes; the system's
	SendBuffer     int           // SO_SNDBUF in bytes; the system's
	Delay          bool          // leave Nagle's algorithm on
	Logger         *slog.Logger
	// Room is shared by the servers of a process that cannot hold more than so many
	// connections in all; nil is no such limit.
	Room *Room
	// Refusal returns what a client is told, in its protocol, when there is no place
	// for it; nil says nothing.
	Refusal func(reason string) []byte
	// Wrap, if set, puts a layer around the listener.
	Wrap func(net.Listener) net.Listener
	// TLS is what is spoken below the protocol; nil is nothing. A handshake has to be over within
	// LoginTimeout, as the login has.
	TLS *tls.Config
	// Proxies are the networks of trusted load balancers. A connection from one of them must start
	// with a header of the PROXY protocol, which sets its RemoteAddr.
	Proxies []netip.Prefix
}

// A Server is one listener with its connections.
type Server struct {
	cfg Config
	log *slog.Logger

	room              *Room
	refused           limitedLog // connections that found no place
	handshakeFailures limitedLog // connections whose handshake failed
	acceptFailures    limitedLog // accepts
	faults            limitedLog // of clients

	mu struct {
		*sync.Mutex // the room's
		listener    net.Listener
		conns       map[*Conn]struct{}
		halfOpen    *list.List // of *Conn, the oldest first
		draining    bool
		closed      bool
	}
	handlers sync.WaitGroup
	ctx      context.Context
	cancel   context.CancelFunc
}

// New returns a server that does nothing yet.
func New(cfg Config) *Server {
	if cfg.MaxHalfOpen <= 0 {
		cfg.MaxHalfOpen = 1000
	}
	if cfg.LoginTimeout <= 0 {
		cfg.LoginTimeout = 30 * time.Second
	}
	if cfg.KeepAlive == 0 {
		cfg.KeepAlive = 30 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Room == nil {
		cfg.Room = NewRoom(0, 32, "")
	}
	s := &Server{cfg: cfg, log: cfg.Logger.With("connector", cfg.Name), room: cfg.Room}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.refused.log, s.handshakeFailures.log, s.acceptFailures.log, s.faults.log = s.log, s.log, s.log, s.log
	s.handshakeFailures.burst = 10 // clients may have different reasons
	s.mu.Mutex = &s.room.mu
	s.mu.conns = make(map[*Conn]struct{})
	s.mu.halfOpen = list.New()
	return s
}

// Listen takes the port. Connections queue in the kernel until Serve. The
// error says which port it was and what can be done.
func (s *Server) Listen() (net.Addr, error) {
	lc := net.ListenConfig{KeepAlive: s.cfg.KeepAlive, KeepAliveConfig: net.KeepAliveConfig{
		Enable: s.cfg.KeepAlive > 0, Idle: s.cfg.KeepAlive, Interval: s.cfg.KeepAlive / 3, Count: 3}}
	l, err := lc.Listen(s.ctx, "tcp", s.cfg.Bind)
	if err != nil {
		return nil, listenError(s.cfg.Name, s.cfg.Bind, err)
	}
	if s.cfg.Wrap != nil {
		l = s.cfg.Wrap(l)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed || s.mu.listener != nil {
		l.Close()
		return nil, fmt.Errorf("connector %s: listen after it was opened or closed", s.cfg.Name)
	}
	s.mu.listener = l
	s.room.servers[s] = struct{}{}
	return l.Addr(), nil
}

// Addr is where the server listens, nil before Listen.
func (s *Server) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.listener == nil {
		return nil
	}
	return s.mu.listener.Addr()
}

// Refusals returns how many connections have found no place, and how many ended because of what their client sent.
func (s *Server) Refusals() (refused, faults uint64) { return s.refused.total(), s.faults.total() }

// Connections is how many connections are open, and how many of them are
// half-open.
func (s *Server) Connections() (open, halfOpen int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conns), s.mu.halfOpen.Len()
}

// Serve accepts connections until the server is drained or closed, or ctx
// ends, which closes it. It returns nil then, and an error if the listener
// broke. It returns after every handler did, but for a drain, which waits
// itself.
func (s *Server) Serve(ctx context.Context) error {
	s.mu.Lock()
	l := s.mu.listener
	s.mu.Unlock()
	if l == nil {
		return fmt.Errorf("connector %s: serve before listen", s.cfg.Name)
	}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	if s.cfg.KeepAlive > 0 {
		watching := make(chan struct{})
		go func() { defer close(watching); s.closeDeadPeers() }()
		defer func() { <-watching }()
	}
	err := s.accept(l)
	s.refused.close()
	s.handshakeFailures.close()
	s.acceptFailures.close()
	if s.stopping() {
		return nil
	}
	s.Close()
	return fmt.Errorf("connector %s: accept on %s: %w", s.cfg.Name, l.Addr(), err)
}

// accept takes connections until the listener is closed. What fails for one
// connection or for want of file descriptors is tried again a little later.
func (s *Server) accept(l net.Listener) error {
	pause := time.Duration(0)
	for {
		if !s.waitForRejections() {
			return net.ErrClosed
		}
		c, err := l.Accept()
		if err == nil {
			pause = 0
			s.start(c)
			continue
		}
		if errors.Is(err, net.ErrClosed) || s.stopping() {
			return err
		}
		if pause = min(max(2*pause, 5*time.Millisecond), time.Second); !s.wait(pause) {
			return err
		}
		s.acceptFailures.add("Could not accept connection", "error", err)
	}
}

// wait waits for d and reports whether the server is still open.
func (s *Server) wait(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.ctx.Done():
		return false
	}
}

func (s *Server) stopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.draining || s.mu.closed
}

// Drain stops accepting and waits until every connection has ended by itself.
// When ctx ends first, the rest is closed and ctx's error returned.
func (s *Server) Drain(ctx context.Context) error {
	s.mu.Lock()
	s.mu.draining = true
	s.room.rejectDone.Broadcast()
	l := s.mu.listener
	s.mu.Unlock()
	if l != nil {
		l.Close()
	}
	done := make(chan struct{})
	go func() {
		s.handlers.Wait()
		close(done)
	}()
	select {
	case <-done:
		s.Close()
		return nil
	case <-ctx.Done():
		s.Close()
		<-done
		return ctx.Err()
	}
}

// Close stops accepting, closes every connection and waits for their handlers.
func (s *Server) Close() error {
	s.mu.Lock()
	s.mu.closed = true
	delete(s.room.servers, s)
	s.room.rejectDone.Broadcast()
	l := s.mu.listener
	s.cancel() // first: what handlers do when a peer has gone differs from what they do when the server ends
	for c := range s.mu.conns {
		c.closeSocket()
	}
	s.mu.Unlock()
	if l != nil {
		l.Close()
	}
	s.handlers.Wait()
	s.faults.close()
	return nil
}
