package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// A Remote describes how a Client reaches the console port of a node.
type Remote struct {
	URL      *url.URL // http or https; the path is a prefix, as behind a reverse proxy
	User     string   // empty if Password is a bearer token
	Password string
	TLS      *tls.Config
}

const connectTimeout = 4 * time.Second

// NewRemoteClient returns a client for a console port. It serves only the routes of the API, with the role of the login.
// It never repeats a request, and follows no redirect.
func NewRemoteClient(r Remote) *Client {
	timeout := timing.Timeout(connectTimeout)
	t := &remoteTransport{Remote: r, next: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: timeout}).DialContext,
		TLSClientConfig:     r.TLS,
		TLSHandshakeTimeout: timeout,
		DisableKeepAlives:   true, // a change on a stale connection would have an unknown outcome
	}}
	return &Client{path: r.URL.String(), host: r.URL.Hostname(), http: &http.Client{Transport: t}}
}

// A remoteTransport sends every request to one console port. Each failure names its cause, and each refusal
// has the JSON body of the API.
type remoteTransport struct {
	Remote
	next      http.RoundTripper
	plainHTTP atomic.Bool // the port has answered an HTTP request without TLS
}

// RoundTrip implements http.RoundTripper.
func (t *remoteTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	target, err := url.Parse(t.URL.String() + r.URL.RequestURI())
	if err == nil {
		err = t.checkPlainHTTP(r.Context())
	}
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	r.URL, r.Host = target, target.Host
	if t.User != "" {
		r.SetBasicAuth(t.User, t.Password)
	} else {
		r.Header.Set("Authorization", "Bearer "+t.Password)
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, t.explain(r, err)
	}
	if resp.StatusCode/100 != 2 && !strings.HasPrefix(resp.Header.Get("Content-Type"), "application/json") {
		t.rewriteRefusal(resp)
	}
	return resp, nil
}

// checkPlainHTTP makes a request without the login first, so that no password goes unencrypted to a port that expects
// TLS or another protocol.
func (t *remoteTransport) checkPlainHTTP(ctx context.Context) error {
	if t.URL.Scheme != "http" || t.plainHTTP.Load() {
		return nil
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, t.URL.String()+"/livez", nil)
	if err != nil {
		return err
	}
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		resp.Body.Close()
	}
	switch {
	case err == nil && resp.StatusCode != http.StatusBadRequest: // the answer of many servers that expect TLS
		t.plainHTTP.Store(true)
		return nil
	case isDialError(err) || ctx.Err() != nil:
		return t.explain(r, cmp.Or(err, ctx.Err()))
	case t.speaksTLS(ctx):
		return errors.New("the port expects TLS: use https:// instead of http://")
	}
	return errNoConsole
}

var errNoConsole = errors.New("the port does not answer like a console: specify the console's port, which is 8161 by default, and not a port for messaging clients")

func (t *remoteTransport) speaksTLS(ctx context.Context) bool {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: timing.Timeout(connectTimeout)}, Config: t.TLS}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(t.URL.Hostname(), cmp.Or(t.URL.Port(), "80")))
	if err == nil {
		conn.Close()
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return err == nil || untrusted || isAlert(err)
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isAlert reports whether the server has ended a TLS connection with an alert.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// explain adds the cause and the remedy to the error of a request that has no response.
func (t *remoteTransport) explain(r *http.Request, err error) error {
	_, unknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case isDialError(err):
		return fmt.Errorf("the node is unreachable: %w", err)
	case unknownCA:
		return errors.New("the node's certificate is signed by an unknown authority: specify the certificate of its CA with --ca-file")
	case untrusted:
		return err
	case noTLS, isAlert(err) && strings.HasSuffix(err.Error(), "internal error"): // a plain console accepts TLS only from a standby site
		return errors.New("the port does not use TLS: check the port, or use http:// if the console has no TLS")
	case isAlert(err):
		return fmt.Errorf("the node refuses the TLS connection, for example because it requires a client certificate: %w", err)
	case strings.Contains(err.Error(), "malformed HTTP"): // package http has no type for this error
		return errNoConsole
	case r.Method != http.MethodGet:
		return fmt.Errorf("no answer has arrived, so the outcome is unknown: %w", err)
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("the node has not answered in time")
	case errors.Is(err, context.Canceled):
		return err
	}
	return fmt.Errorf("the connection has ended without an answer, so the node is stopping, or this is not the scheme and the port of its console: %w", err)
}

// rewriteRefusal gives the API's form to a refusal from the port's login, or from a proxy.
func (t *remoteTransport) rewriteRefusal(resp *http.Response) {
	text := "the server answers " + resp.Status
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain") {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // the status is enough
		text = cmp.Or(strings.TrimSpace(string(body)), text)
	}
	resp.Body.Close()
	switch code := resp.StatusCode; {
	case code == http.StatusUnauthorized && t.User == "":
		text = "the token is refused: it is invalid or has expired, or the console accepts no tokens"
	case code == http.StatusUnauthorized:
		text = fmt.Sprintf("the login of %s is refused: %s", t.User, text)
	case code == http.StatusNotFound:
		text = "there is no API at this URL: specify only the scheme, the host and the port of the console"
	case code/100 == 3:
		text = fmt.Sprintf("the server redirects to %.200q: specify the console's own URL", resp.Header.Get("Location"))
		resp.StatusCode = http.StatusMisdirectedRequest
	case code == http.StatusBadGateway || code == http.StatusGatewayTimeout:
		text = "a proxy has got no answer from the node, so the outcome is unknown: " + resp.Status
		resp.StatusCode = http.StatusServiceUnavailable
	}
	body, _ := json.Marshal(map[string]string{"error": t.URL.String() + ": " + text}) // a string always encodes
	resp.Body, resp.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
}
