package zookeeper

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/base/tcp"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

var (
	errExpired     = errors.New("session has expired")
	errUnreachable = errors.New("ZooKeeper does not respond")
	errAuth        = errors.New("ZooKeeper rejected the password")
)

// lastContact is the time at which data last arrived from ZooKeeper. The library pings three times
// per session timeout, so the age stays below a third of the timeout while a server responds.
type lastContact struct{ at atomic.Int64 }

func (l *lastContact) touch()             { l.at.Store(int64(link.Now())) }
func (l *lastContact) age() time.Duration { return link.Now() - time.Duration(l.at.Load()) }

// An ensemble is the set of ZooKeeper servers that a driver uses. It outlives individual sessions.
type ensemble struct {
	servers []string // host:port
	timeout time.Duration
	auth    string // user:password; empty disables authentication
	log     *slog.Logger
	contact lastContact
	dialer  tcp.Dialer
	tls     *tls.Config // nil disables TLS
	anyHost bool
}

// A session is one ZooKeeper session, which may span several connections. The client library would
// silently open a new session after an expiry. A session value ends at the expiry instead, so that
// the driver rereads all znodes and registers again.
type session struct {
	conn  *zk.Conn
	ended <-chan zk.Event // closed when the library's goroutines have exited
	wake  chan struct{}   // signals any event

	dialling context.Context // canceled when the session is closed
	stop     context.CancelFunc

	mu struct {
		sync.Mutex
		ready    bool
		expired  bool
		refused  bool
		dirty    map[string]bool // paths whose watch fired
		all      bool            // all paths must be read again
		tcp      net.Conn
		closed   bool
		failures map[string]error // last connection error of each server
	}
}

// connect opens a session and returns when the session is established.
func (e *ensemble) connect(ctx context.Context, timeout time.Duration) (*session, error) {
	s := &session{wake: make(chan struct{}, 1)}
	s.dialling, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.mu.dirty, s.mu.all, s.mu.failures = make(map[string]bool), true, make(map[string]error)
	conn, events, err := zk.Connect(e.servers, e.timeout,
		zk.WithHostProvider(&roundRobin{}), zk.WithLogger(debugLogger{e.log}), zk.WithLogInfo(false), zk.WithEventCallback(s.event),
		zk.WithMaxBufferSize(maxResponseSize),
		zk.WithDialer(func(network, address string, _ time.Duration) (net.Conn, error) { return s.open(e, network, address) }))
	if err != nil {
		s.stop()
		return nil, err
	}
	s.conn, s.ended = conn, events
	if err := s.await(ctx, len(e.servers), timeout); err != nil {
		s.close()
		return nil, err
	}
	if e.auth != "" {
		if err := conn.AddAuth("digest", []byte(e.auth)); err != nil {
			s.close()
			return nil, fmt.Errorf("%w: %w", errAuth, err)
		}
	}
	return s, nil
}

// await waits until the session is established. Once timeout has passed, await fails as soon as
// every server has been tried. Because name resolution can be slow, trying the servers may take up
// to tcp.LookupTime beyond timeout.
func (s *session) await(ctx context.Context, servers int, timeout time.Duration) error {
	limit, last := time.NewTimer(timeout), time.NewTimer(timeout+tcp.LookupTime)
	defer limit.Stop()
	defer last.Stop()
	for late := false; !s.ready(); {
		if late && s.tried() >= servers {
			return s.unreachableError()
		}
		select {
		case <-s.wake:
		case <-limit.C:
			late = true
		case <-last.C:
			return s.unreachableError()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (s *session) tried() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.failures)
}

// unreachableError returns errUnreachable with the error of each server.
func (s *session) unreachableError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var reasons []string
	for _, server := range slices.Sorted(maps.Keys(s.mu.failures)) {
		reasons = append(reasons, fmt.Sprintf("%s: %v", server, s.mu.failures[server]))
	}
	if reasons == nil {
		return errUnreachable
	}
	return fmt.Errorf("%w: %s", errUnreachable, strings.Join(reasons, "; "))
}

// failed records why a server could not be reached.
func (s *session) failed(server string, err error) {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // omit the local port, which changes with every attempt
	}
	s.mu.Lock()
	s.mu.failures[server] = err
	s.mu.Unlock()
	s.notify()
}

func (s *session) ready() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.ready
}

// event is the library's callback for session state changes and fired watches. The library's event
// channel is not used, because it drops events when it is full.
func (s *session) event(e zk.Event) {
	s.mu.Lock()
	switch {
	case e.Type != zk.EventSession:
		s.mu.dirty[e.Path] = true
	case e.State == zk.StateHasSession:
		s.mu.ready, s.mu.all = true, true
	case e.State == zk.StateExpired:
		s.mu.expired = true
	case e.State == zk.StateAuthFailed:
		s.mu.refused = true
	case e.State == zk.StateDisconnected:
		s.mu.ready = false
	}
	s.mu.Unlock()
	s.notify()
}

func (s *session) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// state returns the reason why the session has ended, or nil.
func (s *session) state() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.expired:
		return errExpired
	case s.mu.refused:
		return errAuth
	}
	return nil
}

// takeDirty returns and clears the set of paths that must be read again.
func (s *session) takeDirty() (all bool, paths map[string]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, paths = s.mu.all, s.mu.dirty
	s.mu.all, s.mu.dirty = false, make(map[string]bool)
	return all, paths
}

// invalidate forces the next refresh to read all paths.
func (s *session) invalidate() {
	s.mu.Lock()
	s.mu.all = true
	s.mu.Unlock()
}

// close ends the session and closes its connection. If a server is reachable, the member znode is
// removed immediately. close waits for the library's goroutines and may be called twice.
func (s *session) close() {
	s.conn.Close()
	s.stop()
	s.mu.Lock()
	s.mu.closed = true
	if s.mu.tcp != nil {
		s.mu.tcp.Close()
	}
	s.mu.Unlock()
	for range s.ended { // discard the remaining events
	}
}

// open is the dial function of the client library.
func (s *session) open(e *ensemble, network, address string) (net.Conn, error) {
	c, err := e.dialer.DialContext(s.dialling, network, address)
	if err == nil && e.tls != nil {
		c, err = e.startTLS(s.dialling, c, address)
	}
	if err != nil {
		s.failed(address, err)
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		c.Close()
		return nil, net.ErrClosed
	}
	s.mu.tcp = c
	return &checkedConn{Conn: c, contact: &e.contact, limit: max(e.timeout, time.Second), failed: func(err error) { s.failed(address, err) }}, nil
}

// debugLogger logs the client library's messages at debug level.
type debugLogger struct{ log *slog.Logger }

func (q debugLogger) Printf(format string, args ...any) {
	q.log.Debug("zookeeper client: " + strings.TrimSpace(fmt.Sprintf(format, args...)))
}
