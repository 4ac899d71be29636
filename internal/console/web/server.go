// Package web is the HTTP server on the console port. It authenticates requests and routes them to
// the other packages below console.
//
//	/livez /readyz /leaderz          health checks; no login
//	/metrics                         Prometheus
//	/api/jolokia                     ActiveMQ's MBeans
//	/api/message/NAME                messages over HTTP
//	/admin/xml/{queues,topics,subscribers}.jsp
//	/admin/queueBrowse/NAME          the messages of a queue, as XML, RSS or Atom
//	/api/v1                          the JSON API
//	/admin/                          the web console
//
// A transport.Server accepts the connections, so unauthenticated peers have the same limits as on
// the client ports.
package web

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/metrics"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// Config configures a Server.
type Config struct {
	Model  *model.Model
	Realm  func() *access.Guard // returns the console's current users, whose groups are roles, or nil if there are none
	Guard  func() *access.Guard // returns the broker's current users; nil, or a nil result, means no authentication
	Scheme string               // http or https, as clients see it
	Logger *slog.Logger

	// Generated reports whether a password is that of the generated login. nil accepts none.
	Generated func(password string) bool

	Policy *webaccess.Policy // the restrictions of jetty.xml and jolokia-access.xml; nil means none
	// LatestPolicy returns the restrictions that the files had when the users were last reloaded. They apply in
	// addition to Policy. The function and its result may be nil.
	LatestPolicy func() *webaccess.Policy
	// MaxConnections limits the number of authenticated connections; 0 means unlimited. The port
	// must accept [HealthReserve] additional connections, so that health checks can always connect.
	MaxConnections int
	// Sites, if set, lets the nodes of another site use TLS on a port for plain HTTP.
	Sites *sitelink.Server
	// Loopback is set if the port listens only on the loopback interface.
	Loopback bool
	// Accepts returns an error if no port of this node would accept the client of a forwarded request.
	// nil accepts every client.
	Accepts func(forward.Connection) error
}

// HealthReserve is the number of connections that only health checks, pending logins and brief requests may use; see model.OnReserve.
const HealthReserve = 12

// Server serves HTTP on the connections passed to [Server.Serve].
type Server struct {
	cfg    Config
	http   *http.Server
	queue  *connQueue
	logins loginCache

	established atomic.Int64 // connections that have passed the login

	busy struct { // read-locked by each running request
		sync.RWMutex
		stopped bool
	}
}

func (cfg Config) withDefaults() Config {
	cfg.Policy = cmp.Or(cfg.Policy, &webaccess.Policy{})
	if cfg.Realm == nil {
		cfg.Realm = func() *access.Guard { return nil }
	}
	if cfg.Generated == nil {
		cfg.Generated = func(string) bool { return false }
	}
	if cfg.LatestPolicy == nil {
		cfg.LatestPolicy = func() *webaccess.Policy { return nil }
	}
	return cfg
}

// New returns a server; Run starts it.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg.withDefaults(), queue: &connQueue{conns: make(chan net.Conn), closed: make(chan struct{})}}
	s.logins.entries = map[digest]*cachedLogin{}
	s.http = &http.Server{
		Handler:             s.routes(),
		ReadHeaderTimeout:   10 * time.Second,
		IdleTimeout:         time.Minute,
		WriteTimeout:        5 * time.Minute, // disconnects a client that does not read
		MaxHeaderBytes:      32 << 10,
		MaxHeaderValueCount: 8 << 10, // as many as MaxHeaderBytes permits
		ConnContext:         withConn,
		ConnState:           noteState,
		ErrorLog:            slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
	}
	return s
}

// Run serves requests until ctx is done, and then gives running requests one second to finish. No
// request is running when Run returns.
func (s *Server) Run(ctx context.Context) {
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	s.http.BaseContext = func(net.Listener) context.Context { return requests }
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.http.Serve(s.queue) })
	<-ctx.Done()
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if s.http.Shutdown(end) != nil {
		abort()
		_ = s.http.Close()
	}
	serving.Wait()
	s.busy.Lock()
	s.busy.stopped = true
	s.busy.Unlock()
}

// Serve serves one connection. It returns when the connection is closed or ctx is done.
func (s *Server) Serve(ctx context.Context, conn net.Conn) {
	c := &servedConn{Conn: conn, accepted: conn, closed: make(chan struct{})}
	if s.cfg.Sites != nil {
		var err error
		if c.Conn, err = s.cfg.Sites.Accept(ctx, conn); err != nil {
			s.cfg.Logger.Debug("Console connection closed before its first request", "remote", conn.RemoteAddr(), "error", err)
			return
		}
	}
	defer func() {
		if c.state.Swap(ended) == counted {
			s.established.Add(-1)
		}
	}()
	select {
	case s.queue.conns <- c:
	case <-s.queue.closed:
		return
	case <-ctx.Done():
		return
	}
	select {
	case <-c.closed:
	case <-ctx.Done():
		_ = c.Close()
	}
}

// Refusal returns the HTTP response for a client that exceeds the connection limit.
func Refusal(reason string) []byte {
	body := reason + "\n"
	return []byte("HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain; charset=utf-8\r\nRetry-After: 1\r\nConnection: close\r\n\r\n" + body)
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	s.health(mux)
	protected := http.NewServeMux()
	protected.Handle("GET /metrics", metrics.Handler())
	agent := jolokia.Restricted(s.jolokiaRules, s.cfg.Scheme == "https")
	protected.Handle(jolokiaPath, agent)
	protected.Handle(jolokiaPath+"/", agent)
	gateway := newGateway(s.destinationPatterns, s.guard)
	protected.Handle("/api/message", gateway)
	protected.Handle("/api/message/", gateway)
	protected.Handle("/api/v1/", api.Handler())
	protected.Handle("GET /admin/", pagesHandler())
	registerFeeds(protected)
	s.registerLogout(mux, protected)
	mux.Handle("/", s.guarded(protected))
	protected.HandleFunc("GET /{$}", s.index)
	return s.withSecurityHeaders(mux)
}

// withSecurityHeaders adds headers that stop a browser from running, embedding or caching a
// response, and the headers configured in jetty.xml. It also lets Run wait for running requests.
func (s *Server) withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.busy.RLock()
		defer s.busy.RUnlock()
		if s.busy.stopped {
			return
		}
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		s.announceKeys(h, r)
		for _, header := range s.cfg.Policy.Headers {
			if header.Path.Matches(r.URL.Path) {
				h.Set(header.Name, header.Value)
			}
		}
		next.ServeHTTP(w, r)
	})
}

// index redirects a browser to the web console. Other clients get the node's role and a list of the
// main paths.
func (s *Server) index(w http.ResponseWriter, r *http.Request) {
	if strings.Contains(r.Header.Get("Accept"), "text/html") {
		http.Redirect(w, r, "/admin/", http.StatusFound)
		return
	}
	st := s.cfg.Model.Status()
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, "%s is the %s of broker %s. The master is %s.\n\n/api/v1/cluster\n/api/v1/overview\n/api/v1/queues\n/api/v1/openapi.json\n/api/jolokia\n/metrics\n",
		st.Node, st.Role, st.Broker, cmp.Or(st.Master, "unknown"))
}
