// Package transport accepts client connections, enforces connection limits, passes each connection
// to a handler, and drains the connections at shutdown. It is independent of the messaging
// protocol.
//
// A connection is half-open until its handler has authenticated the client and called
// Conn.Established. Half-open connections are cheap for an attacker to create, so they have their
// own deadline and limit. When a limit is reached, the oldest half-open connection is evicted. A
// client that logs in promptly therefore succeeds even while the port is flooded.
//
// A rejected client receives an error in its own protocol (Config.Refusal) before its connection is
// closed. The servers of a process share one connection limit, a ConnLimit, because they share the
// process's file descriptors.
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

	"github.com/quorate/quorate/internal/base/timing"
)

// A Handler serves one connection and returns when it is finished. It runs on the connection's own
// goroutine, which closes the connection afterwards. ctx is canceled when the connection is evicted
// or the server is closed.
type Handler func(ctx context.Context, conn net.Conn)

// Config configures a Server. A zero field selects the default.
type Config struct {
	Name           string        // the connector's name, for logs and errors
	Bind           string        // host:port; port 0 selects a free port
	Handler        Handler       // serves each connection
	MaxConnections int           // maximum concurrent connections; 0 is unlimited
	MaxHalfOpen    int           // maximum half-open connections; default 1,000
	LoginTimeout   time.Duration // time allowed until a connection is established; default 30 s
	KeepAlive      time.Duration // idle time before a keepalive probe, and time after which a peer that acknowledges no packets is dropped; default 30 s, negative disables
	ReceiveBuffer  int           // SO_RCVBUF in bytes; 0 keeps the system default
	SendBuffer     int           // SO_SNDBUF in bytes; 0 keeps the system default
	Delay          bool          // leave Nagle's algorithm on
	Logger         *slog.Logger
	// Room is the connection limit shared by all servers of the process. nil means no shared limit.
	Room *ConnLimit
	// Refusal returns the protocol-specific error to send to a rejected client. If it is nil,
	// nothing is sent.
	Refusal func(reason string) []byte
	// Wrap, if set, wraps the listener.
	Wrap func(net.Listener) net.Listener
	// TLS, if set, enables TLS. The handshake and the login together must complete within
	// LoginTimeout.
	TLS *tls.Config
	// Proxies are the networks of trusted load balancers. A connection from one of them must start
	// with a header of the PROXY protocol, which sets its RemoteAddr.
	Proxies []netip.Prefix
	// Deny are the networks whose clients are refused. If Allow is not empty, the clients outside its
	// networks are refused too. Behind a trusted proxy, both apply to the address in the PROXY header.
	Allow, Deny []netip.Prefix
}

// A Server is one listener with its connections.
type Server struct {
	cfg Config
	log *slog.Logger

	room              *ConnLimit
	refused           *limitedLog // refused connections
	handshakeFailures *limitedLog // failed TLS handshakes
	acceptFailures    *limitedLog // failed accept calls
	faults            *limitedLog // connections closed because of a client error

	mu struct {
		*sync.Mutex // shared with room
		listener    *pausable
		conns       map[*Conn]struct{}
		halfOpen    *list.List // of *Conn, oldest first
		draining    bool
		closed      bool
	}
	handlers sync.WaitGroup
	ctx      context.Context
	cancel   context.CancelFunc
}

// New returns a server. Call Listen and then Serve to start it.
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
		cfg.Room = NewConnLimit(0, 32, "")
	}
	s := &Server{cfg: cfg, log: cfg.Logger.With("connector", cfg.Name), room: cfg.Room}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.refused, s.acceptFailures, s.faults = newLimitedLog(s.log, 1), newLimitedLog(s.log, 1), newLimitedLog(s.log, 1)
	s.handshakeFailures = newLimitedLog(s.log, 10) // different clients may fail for different reasons
	s.mu.Mutex = &s.room.mu
	s.mu.conns = make(map[*Conn]struct{})
	s.mu.halfOpen = list.New()
	return s
}

// Listen opens the port. Connections queue in the kernel until Serve is called. An error names the
// port and suggests a remedy.
func (s *Server) Listen() (net.Addr, error) {
	l, err := s.bind(s.cfg.Bind)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed || s.mu.listener != nil {
		l.Close()
		return nil, fmt.Errorf("connector %s: cannot listen: already open or closed", s.cfg.Name)
	}
	s.mu.listener = newPausable(l)
	s.room.servers[s] = struct{}{}
	return l.Addr(), nil
}

// bind opens a listening socket.
func (s *Server) bind(address string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAlive: s.cfg.KeepAlive, KeepAliveConfig: net.KeepAliveConfig{
		Enable: s.cfg.KeepAlive > 0, Idle: s.cfg.KeepAlive, Interval: s.cfg.KeepAlive / 3, Count: 3}}
	l, err := lc.Listen(s.ctx, "tcp", address)
	if err != nil {
		return nil, listenError(s.cfg.Name, address, err)
	}
	if s.cfg.Wrap != nil {
		l = s.cfg.Wrap(l)
	}
	return l, nil
}

// Addr returns the listening address, or nil before Listen.
func (s *Server) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.listener == nil {
		return nil
	}
	return s.mu.listener.Addr()
}

// Refusals returns the number of refused connections and the number of connections closed because
// of a client error.
func (s *Server) Refusals() (refused, faults uint64) {
	return s.refused.total.Load(), s.faults.total.Load()
}

// Connections returns the number of open connections and how many of them are half-open.
func (s *Server) Connections() (open, halfOpen int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conns), s.mu.halfOpen.Len()
}

// Serve accepts connections until the server is drained or closed, and then returns nil. Canceling
// ctx closes the server. If the listener fails, Serve closes the server and returns the error.
// Drain and Close wait for the handlers to return.
func (s *Server) Serve(ctx context.Context) error {
	s.mu.Lock()
	l := s.mu.listener
	s.mu.Unlock()
	if l == nil {
		return fmt.Errorf("connector %s: Serve called before Listen", s.cfg.Name)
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

// accept accepts connections until the listener is closed. It retries with backoff after other
// errors, such as a lack of file descriptors.
func (s *Server) accept(l net.Listener) error {
	backoff := timing.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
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
		if pause = backoff.Next(pause); !s.wait(pause) {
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

// Drain stops accepting and waits until all connections have ended. If ctx is done first, Drain
// closes the remaining connections and returns ctx's error.
func (s *Server) Drain(ctx context.Context) error {
	s.mu.Lock()
	s.mu.draining = true
	s.closeLingeringLocked()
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
	s.cancel() // cancel first, because handlers treat a shutdown differently from a client disconnect
	for c := range s.mu.conns {
		c.closeSocket()
	}
	s.closeLingeringLocked()
	s.mu.Unlock()
	if l != nil {
		l.Close()
	}
	s.handlers.Wait()
	s.faults.close()
	return nil
}
