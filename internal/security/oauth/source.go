package oauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

const (
	maxDocument  = 1 << 20 // bytes of a discovery document or a key set
	maxRedirects = 5
)

// A Source says where an issuer publishes its keys, and how often they are fetched.
type Source struct {
	Issuer   string // the discovery document must name this issuer
	Provider string // base URL to which /.well-known/openid-configuration is appended; used if URL is empty
	URL      string // URL of the JWK set

	TLS     *tls.Config
	CA      string        // the certificates that replace the node's trust store in TLS, if any
	Timeout time.Duration // per fetch, including discovery
	Refresh time.Duration // between periodic fetches
	Retry   time.Duration // after a failed fetch, and between fetches that logins cause
}

// Location returns the configured URL.
func (s *Source) Location() string { return cmp.Or(s.URL, s.Provider) }

// fetch returns the issuer's keys and the document that holds them.
func (s *Source) fetch(ctx context.Context) (Keys, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	at := s.URL
	if at == "" {
		var err error
		if at, err = s.discover(ctx); err != nil {
			return nil, nil, err
		}
	}
	data, err := s.get(ctx, at)
	if err != nil {
		return nil, nil, err
	}
	keys, err := ParseKeys(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", withoutQuery(at), err)
	}
	return keys, data, nil
}

// discover returns the URL of the key set [OpenID Connect Discovery 4].
func (s *Source) discover(ctx context.Context) (string, error) {
	at := strings.TrimSuffix(s.Provider, "/") + "/.well-known/openid-configuration"
	data, err := s.get(ctx, at)
	if err != nil {
		return "", err
	}
	var doc struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	switch err := json.Unmarshal(data, &doc); {
	case err != nil || doc.Keys == "":
		return "", fmt.Errorf("%s is not a discovery document with a jwks_uri", withoutQuery(at))
	case doc.Issuer != s.Issuer:
		return "", fmt.Errorf("%s names the issuer %.200q, expected %q", withoutQuery(at), doc.Issuer, s.Issuer)
	}
	return doc.Keys, nil
}

func (s *Source) get(ctx context.Context, at string) (data []byte, err error) {
	defer func() {
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err // drop the URL, which contains the query
		}
		if err != nil {
			err = fmt.Errorf("get %s: %w", withoutQuery(at), err)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, err
	}
	if err := s.checkRequest(req, nil); err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json, application/jwk-set+json")
	client := http.Client{Transport: transport{cmp.Or(s.TLS, new(tls.Config))}, CheckRedirect: s.checkRequest}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d", resp.StatusCode)
	}
	if data, err = io.ReadAll(io.LimitReader(resp.Body, maxDocument+1)); len(data) > maxDocument {
		return nil, fmt.Errorf("the response is larger than %d bytes", maxDocument)
	}
	return data, err
}

// A transport opens one connection for each request, and verifies the issuer's host name as Java does.
type transport struct{ tls *tls.Config }

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	proxy, err := http.ProxyFromEnvironment(req)
	if err != nil {
		return nil, err
	}
	cfg := t.tls
	if proxy == nil || proxy.Scheme != "https" { // net/http would expect the issuer's name in the proxy's certificate too
		cfg = sslcontext.ForHost(cfg, req.URL.Hostname())
	}
	return (&http.Transport{Proxy: http.ProxyURL(proxy), TLSClientConfig: cfg, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10}).RoundTrip(req)
}

// checkRequest limits the number of redirects. If the configured URL uses https, it also rejects a
// discovered URL or a redirect that uses plain HTTP.
func (s *Source) checkRequest(req *http.Request, redirects []*http.Request) error {
	switch {
	case len(redirects) > maxRedirects:
		return fmt.Errorf("more than %d redirects", maxRedirects)
	case req.URL.Scheme != "https" && strings.HasPrefix(strings.ToLower(s.Location()), "https:"):
		return errors.New("an https source leads to a URL without TLS")
	}
	return nil
}

// withoutQuery returns a URL without its query, for use in the log, because the query may contain a
// secret.
func withoutQuery(at string) string {
	at, _, _ = strings.Cut(at, "?")
	return fmt.Sprintf("%.300s", at)
}
