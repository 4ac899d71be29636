// Package forward passes a management request to another node.
//
// The node that receives a request verifies the login, and opens a stream to the node that has to
// answer. That node checks the permissions, executes the request and writes the audit record. A stream
// carries one HTTP/1.1 exchange, in which a Caller replaces the credentials.
//
// A request is sent at most once: only opening the stream is repeated, and a forwarded request is never
// forwarded again. Neither node buffers a body.
package forward

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
	"time"
)

// Master stands for the serving master where a member's name is expected.
const Master = "master"

// Elected stands for the node that has won the last election, even if it serves no clients.
const Elected = "elected"

const (
	callerHeader  = "Quorate-Caller"
	lingerTimeout = 30 * time.Second // for the other node to close the stream after the response
	stallTimeout  = 5 * time.Minute  // for a reader that takes no data; an operation may take any time
)

// A Dial opens a stream to a member, which runs Serve on it. The stream is nil if the member is this
// node.
type Dial func(ctx context.Context, member string) (net.Conn, error)

// A Caller is the authenticated sender of a request.
type Caller struct {
	Name   string `json:"name"`
	Source string `json:"source"`           // the address or the process
	Port   string `json:"port"`             // http, https or Socket
	Record string `json:"record,omitempty"` // identifies a configured user
	Via    string `json:"-"`                // the member that has forwarded the request, if any

	// The restrictions of the console port that has received the request.
	Role    int    `json:"role,omitempty"`    // the user's role there
	Jolokia string `json:"jolokia,omitempty"` // digest of its jolokia-access.xml, in a request for Jolokia

	Connection Connection `json:"connection,omitzero"`
}

// A Connection describes how a client has reached a console port.
type Connection struct {
	Loopback bool     `json:"loopback,omitempty"`
	Version  uint16   `json:"version,omitempty"` // of TLS; 0 without TLS
	Cipher   uint16   `json:"cipher,omitempty"`
	Chain    [][]byte `json:"chain,omitempty"` // the client's certificates in DER
}

// Socket is the Caller.Port of the management socket.
const Socket = "socket"

// Origin describes the way of the request for the audit log.
func (c Caller) Origin() string {
	if c.Via == "" {
		return c.Source
	}
	return c.Source + " via " + c.Via
}

type callerKey struct{}

// WithCaller returns a request that carries its caller.
func WithCaller(r *http.Request, c Caller) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
}

// CallerOf returns the caller of a request, or the zero value.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// Over returns the transport for one request on a stream. The request's context must carry the caller,
// and must end after the exchange.
func Over(stream net.Conn) http.RoundTripper { return transport{stream} }

type transport struct{ stream net.Conn }

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	caller, err := json.Marshal(CallerOf(r.Context()))
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "http", "node"
	for _, name := range []string{"Authorization", "Cookie", "Expect"} { // the other node needs no credentials
		r.Header.Del(name)
	}
	r.Header.Set(callerHeader, base64.StdEncoding.EncodeToString(caller))

	// An http.Transport would drop a response that arrives before the whole body is sent, as a refusal does.
	var answered atomic.Bool
	context.AfterFunc(r.Context(), func() { _ = t.stream.Close() })
	go func() { // ends when the caller closes the stream and the body
		if r.Write(t.stream) != nil && !answered.Load() {
			_ = t.stream.Close()
		}
	}()
	defer answered.Store(true)
	response, err := http.ReadResponse(bufio.NewReader(t.stream), r)
	if err != nil {
		return nil, cmp.Or(r.Context().Err(), err)
	}
	response.Body = io.NopCloser(response.Body) // Close would read the rest
	return response, nil
}

// Pass sends a request on a stream, and copies the response to w. After an error, nothing has been
// written and the outcome is unknown. A response that breaks off aborts the client's connection.
func Pass(w http.ResponseWriter, r *http.Request, stream net.Conn) (err error) {
	client := patientWriter{w}
	client.extend(time.Time{})
	proxy := httputil.ReverseProxy{
		Transport: Over(stream),
		Rewrite: func(p *httputil.ProxyRequest) { // restores what the proxy has removed, for the other node's checks
			p.Out.URL.RawQuery = r.URL.RawQuery
			for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host"} {
				p.Out.Header[name] = r.Header[name]
			}
		},
		ModifyResponse: func(response *http.Response) error {
			for name := range response.Header {
				w.Header().Del(name)
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
		ErrorLog:     log.New(io.Discard, "", 0),
		// A client that has received no byte of an aborted response might repeat the request.
		FlushInterval: -1,
	}
	proxy.ServeHTTP(client, r)
	client.extend(time.Now().Add(stallTimeout))
	return err
}

// A patientWriter limits the time of each write instead of the whole response.
type patientWriter struct{ http.ResponseWriter }

func (w patientWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w patientWriter) extend(deadline time.Time) {
	_ = http.NewResponseController(w).SetWriteDeadline(deadline) // the next write reports a closed connection
}

func (w patientWriter) Write(p []byte) (int, error) {
	w.extend(time.Now().Add(stallTimeout))
	return w.ResponseWriter.Write(p)
}

// Serve answers the request that a member sends on a stream, and closes the stream. The member must be
// trusted, because it vouches for the caller.
func Serve(ctx context.Context, member string, stream net.Conn, h http.Handler) {
	defer context.AfterFunc(ctx, func() { _ = stream.Close() })()
	defer stream.Close()
	answered := false
	l := &listener{stream: keptOpen{stream}, closed: make(chan struct{})}
	server := http.Server{
		ReadHeaderTimeout:   time.Minute,
		MaxHeaderValueCount: 8 << 10, // as at the console that forwards the request
		BaseContext:         func(net.Listener) context.Context { return ctx },
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(l.closed)
			}
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c, err := parseCaller(r.Header.Get(callerHeader))
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			c.Via, r.RemoteAddr = member, c.Source
			h.ServeHTTP(w, WithCaller(r, c))
			answered = true
		}),
	}
	server.SetKeepAlivesEnabled(false)
	_ = server.Serve(l) // always net.ErrClosed
	if answered && stream.SetReadDeadline(time.Now().Add(lingerTimeout)) == nil {
		_, _ = io.Copy(io.Discard, stream) // a close with unread data would reset the connection, and lose the response
	}
}

type keptOpen struct{ net.Conn }

func (keptOpen) Close() error { return nil }

func parseCaller(header string) (c Caller, err error) {
	text, err := base64.StdEncoding.DecodeString(header)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err == nil && c.Port != Socket && c.Port != "http" && c.Port != "https" {
		err = errors.New("the port must be http, https or socket")
	}
	if err != nil {
		return Caller{}, fmt.Errorf("invalid header %s: %w", callerHeader, err)
	}
	return c, nil
}

// A listener accepts one stream, and ends when the server has closed that stream.
type listener struct {
	stream   net.Conn
	accepted bool
	closed   chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	if !l.accepted {
		l.accepted = true
		return l.stream, nil
	}
	<-l.closed
	return nil, net.ErrClosed
}

func (l *listener) Close() error   { return nil }
func (l *listener) Addr() net.Addr { return l.stream.LocalAddr() }
