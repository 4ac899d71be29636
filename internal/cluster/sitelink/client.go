package sitelink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

const (
	dialTimeout      = 10 * time.Second
	handshakeTimeout = 10 * time.Second
	maxRedirects     = 10
)

// ErrPlain means that a console speaks only plain HTTP. The client has sent no request.
var ErrPlain = errors.New("the console does not accept an encrypted connection. If it is a node of Quorate 0.4, upgrade that node. " +
	"If it is an HTTP proxy, use https in follow, or the addresses of the nodes")

// NewClient returns a client for the consoles of another site. It verifies a console by its pinned key if the
// URL has http, and by certificates if the URL has https.
func NewClient(cfg Config, certificates *tls.Config) *http.Client {
	return newClient(cfg, certificates, (&net.Dialer{Timeout: dialTimeout}).DialContext)
}

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

func newClient(cfg Config, certificates *tls.Config, dial dialFunc) *http.Client {
	t := &transport{pins: pins{cfg: cfg}, certificates: certificates, dial: dial}
	t.Transport = &http.Transport{
		DialContext: t.dialPinned, DialTLSContext: t.dialCertified,
		ResponseHeaderTimeout: time.Minute, MaxIdleConnsPerHost: 2, IdleConnTimeout: 30 * time.Second,
	}
	return &http.Client{Transport: t, CheckRedirect: checkRedirect}
}

// checkRedirect follows only redirects to https, because another address must not count as the first contact.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	if next.URL.Scheme != "https" || len(earlier) >= maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

type transport struct {
	*http.Transport
	pins         pins
	certificates *tls.Config
	dial         dialFunc
}

// RoundTrip implements http.RoundTripper, and pins the keys that the response announces.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(req)
	if err != nil || req.URL.Scheme != "http" {
		return resp, err
	}
	keys, err := parseKeys(resp.Header.Get(keysHeader))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("header %s: %w", keysHeader, err), resp.Body.Close())
	}
	if len(keys) > 0 {
		t.pins.replace(keys)
	}
	return resp, nil
}

// dialCertified connects to a console whose certificate is valid for addr.
func (t *transport) dialCertified(ctx context.Context, network, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	c, err := t.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return handshake(ctx, c, func() (sslcontext.Conn, error) { return sslcontext.Dial(c, t.certificates, host) })
}

// dialPinned connects to a console whose key is pinned. It uses plain HTTP only on this machine, with a
// site that has never shown a key. The local end of an encrypted tunnel or proxy is such a console.
func (t *transport) dialPinned(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := t.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	secure, err := handshake(ctx, c, func() (sslcontext.Conn, error) { return t.authenticate(c, addr) })
	if !answeredHTTP(err) {
		return secure, err
	}
	if peer, ok := c.RemoteAddr().(*net.TCPAddr); ok && peer.IP.IsLoopback() && t.pins.none() {
		return t.dial(ctx, network, peer.String()) // the name may resolve to another address next time
	}
	return nil, ErrPlain
}

// authenticate checks the key after the handshake, because only its end proves that the server has the private key.
func (t *transport) authenticate(c net.Conn, addr string) (sslcontext.Conn, error) {
	secure := sslcontext.Conn{Conn: tls.Client(c, &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, InsecureSkipVerify: true})}
	if err := secure.Handshake(); err != nil {
		return secure, fmt.Errorf("start TLS with the node's key: %w", err)
	}
	state := secure.ConnectionState()
	key := nodekey.Of(state.PeerCertificates[0])
	if state.NegotiatedProtocol != protocol || key.IsZero() {
		return secure, errors.New("the console has a certificate: use https in follow")
	}
	return secure, t.pins.admit(key, addr)
}

// answeredHTTP reports whether a handshake has failed because the server sent an HTTP response.
func answeredHTTP(err error) bool {
	header, ok := errors.AsType[tls.RecordHeaderError](err)
	return ok && string(header.RecordHeader[:]) == "HTTP/"
}

// handshake limits the time in which start makes c secure. It closes c after an error.
func handshake(ctx context.Context, c net.Conn, start func() (sslcontext.Conn, error)) (net.Conn, error) {
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	secure, err := start()
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = c.Close() // err is the cause
		return nil, err
	}
	return secure, nil
}
