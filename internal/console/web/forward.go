package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// responder returns the member that has to answer a request, or "" for this node. If optional is set,
// this node answers when the member cannot.
func responder(m *model.Model, r *http.Request) (member string, optional bool) {
	c, path := forward.CallerOf(r.Context()), r.URL.Path
	ofActiveMQ := strings.HasPrefix(path, jolokiaPath) || isFeed(path)
	switch {
	case c.Via != "":
	case strings.HasPrefix(path, "/api/v1/"):
		return api.Responder(r), false
	case c.Port == forward.Socket && ofActiveMQ:
		return forward.Master, false
	case c.Port == forward.Socket:
		return r.URL.Query().Get("on"), false
	case ofActiveMQ && m.Status().Edge != "": // otherwise monitors find the master by the answers of the slaves
		return forward.Master, true
	}
	return "", false
}

// forwarded passes a request to the node that has to answer it. It returns false if that is this node.
func forwarded(m *model.Model, w http.ResponseWriter, r *http.Request) bool {
	member, optional := responder(m, r)
	if member == "" {
		return false
	}
	stream, err := m.Reach(r.Context(), member)
	if stream == nil && (err == nil || optional) {
		return false
	}
	if err == nil {
		defer stream.Close()
		if err = forward.Pass(w, r, stream); err == nil {
			return true
		}
		if member == forward.Master || member == forward.Elected {
			member = "the master"
		}
		err = broker.Errorf(broker.KindUnknown, "", "the connection to %s was lost before the answer arrived (%v): %s", member, err, model.UnknownOutcome)
	}
	api.WriteProblem(w, err, nil)
	return true
}

// Forwarding wraps the handler of the management socket, and passes on the requests that another node
// has to answer.
func Forwarding(m *model.Model, socket http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, source := console.Caller(r.Context())
		if r = forward.WithCaller(r, forward.Caller{Name: name, Source: source, Port: forward.Socket}); !forwarded(m, w, r) {
			socket.ServeHTTP(w, r)
		}
	})
}

// Forwarded returns the handler for the requests that other nodes pass on. It treats each request like
// one on the same port of this node.
func Forwarded(cfg Config, socket http.Handler) http.Handler {
	ports := map[string]http.Handler{forward.Socket: socket}
	for _, cfg.Scheme = range []string{"http", "https"} {
		ports[cfg.Scheme] = New(cfg).http.Handler
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		port, path := forward.CallerOf(r.Context()).Port, r.URL.Path
		if port == forward.Socket && !strings.HasPrefix(path, "/api/") && !strings.HasPrefix(path+"/", "/members/") {
			closeWith(w, fmt.Errorf("%.100q is served only on the node's own management socket", path), http.StatusForbidden)
			return
		}
		ports[port].ServeHTTP(w, r)
	})
}

// connectionOf describes the client's connection for the Config.Accepts of another node.
func (s *Server) connectionOf(r *http.Request) forward.Connection {
	c := forward.Connection{Loopback: s.cfg.Loopback || isLoopback(r.RemoteAddr)}
	if conn, ok := r.Context().Value(connKey{}).(*servedConn); ok {
		if state := sslcontext.StateOf(conn.Conn); state != nil {
			c.Version, c.Cipher = state.Version, state.CipherSuite
			for _, cert := range state.PeerCertificates {
				c.Chain = append(c.Chain, cert.Raw)
			}
		}
	}
	return c
}

// resumeLogin returns the permissions on this node of a user whose login another node has verified.
func (s *Server) resumeLogin(c forward.Caller) (cachedLogin, error) {
	k, known := s.recordedLogin(cmp.Or(c.Record, c.Name))
	if known {
		return k, nil
	}
	k.user.Name = c.Name
	return k, fmt.Errorf("%w: %s accepts the user %s, but %s does not: give all nodes the same users", model.ErrForbidden, c.Via, c.Name, s.cfg.Model.Status().Node)
}
