package console

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/console/forward"
)

// Node is the node that a Server inspects and controls.
type Node interface {
	Status() Status
	// Stop starts a graceful shutdown and returns immediately.
	Stop()
}

// Server serves the local management endpoint.
type Server struct {
	node   Node
	log    *slog.Logger
	mounts map[string]http.Handler
	wrap   func(http.Handler) http.Handler

	stopping context.Context // done when the context of Run has ended
	stop     func()
}

// New returns a server for a node.
func New(node Node, log *slog.Logger) *Server {
	s := &Server{node: node, log: log, wrap: func(h http.Handler) http.Handler { return h }}
	s.stopping, s.stop = context.WithCancel(context.Background())
	return s
}

// Mount registers a handler for a path prefix. It must be called before Run. The handler can
// identify the requesting user with [Caller].
func (s *Server) Mount(path string, h http.Handler) {
	if s.mounts == nil {
		s.mounts = map[string]http.Handler{}
	}
	s.mounts[path] = h
}

// Wrap makes Run serve the result of wrap instead of [Server.Handler]. It must be called before Run.
func (s *Server) Wrap(wrap func(http.Handler) http.Handler) { s.wrap = wrap }

// Caller returns the operating system user that sent a request to the socket, and a description of
// the sending process.
func Caller(ctx context.Context) (name, source string) {
	if c := forward.CallerOf(ctx); c.Port == forward.Socket {
		return c.Name, c.Origin()
	}
	return peerIdentity(ctx)
}

// Run serves requests until ctx is done, and then gives running requests one second to finish. It
// closes the listener. No request is running when Run returns, so each has written its audit record.
func (s *Server) Run(ctx context.Context, ln net.Listener) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	requests, abort := context.WithCancel(context.Background())
	defer abort()
	srv := &http.Server{
		Handler:           AcceptFormerPaths(s.wrap(s.Handler())),
		ReadHeaderTimeout: time.Minute, // a backup runs at a low priority; a ReadTimeout would cancel long requests
		IdleTimeout:       time.Minute,
		ConnContext:       withSocket,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return requests },
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				conns.Add(1)
			case http.StateClosed, http.StateHijacked:
				conns.Done()
			}
		},
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(ln) }()
	select {
	case err := <-served:
		srv.Close()
		return err
	case <-ctx.Done():
	}
	s.stop()
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := srv.Shutdown(grace); err != nil {
		srv.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Handler returns the handler for all routes of the endpoint.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		st := s.node.Status()
		code := http.StatusOK
		if !st.Ready {
			code = http.StatusServiceUnavailable
		}
		writeJSON(w, code, Health{Ready: st.Ready, Role: st.Role, Reason: st.Reason})
	})
	mux.HandleFunc("POST /stop", func(w http.ResponseWriter, r *http.Request) {
		s.log.Info("Shutdown requested on the local socket")
		s.audit(r, Change{Do: "stop"})
		s.node.Stop()
		writeJSON(w, http.StatusAccepted, struct{}{})
	})
	mux.HandleFunc("GET /stop/report", s.serveStopReport)
	for path, h := range s.mounts {
		mux.Handle(path, h)
	}
	registerProfiles(mux)
	return mux
}

func writeJSON(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(body) // an error means that the client has disconnected
}
