package web

import (
	"cmp"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/quorate/quorate/internal/console/model"
)

// checkOrigin returns an error if a request may be a cross-site request forgery.
//
// A browser attaches the user's credentials to any request that a page makes. It reports the page's origin in
// Sec-Fetch-Site (only over HTTPS or to localhost), in Origin (which may be absent for GET) and in Referer (which the
// page can suppress). A page cannot change these headers or User-Agent, add a header, or declare a body as JSON
// without a CORS preflight, which this server never approves. Other programs run no foreign pages, so their Origin
// does not matter. ActiveMQ demands that header, and scripts send any fixed value.
func (s *Server) checkOrigin(r *http.Request) error {
	site, from := r.Header.Get("Sec-Fetch-Site"), cmp.Or(r.Header.Get("Origin"), r.Referer())
	forJolokia := strings.HasPrefix(r.URL.Path, jolokiaPath)
	switch {
	case site == "same-origin", forJolokia && s.jolokiaRules().NamesOrigin(r.Header.Get("Origin")):
		return nil
	case site != "":
		return fmt.Errorf("%w (Sec-Fetch-Site: %s)", model.ErrForeign, site)
	case !isBrowser(r.UserAgent()), isOwnURL(r, from), forJolokia && isRelayedJSON(r):
		return nil
	case from == "":
		return fmt.Errorf("%w: the User-Agent is a browser, but the request has no Origin or Referer header. To make changes, send the header Origin: http://%s", model.ErrForeign, r.Host)
	}
	return fmt.Errorf("%w: the User-Agent is a browser, and Origin or Referer is %.200q, which does not match the host %s", model.ErrForeign, from, r.Host)
}

// isBrowser reports whether a User-Agent may be that of a browser. PowerShell begins its own like a browser's.
func isBrowser(agent string) bool {
	return strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell/")
}

// isOwnURL reports whether a URL has the host and the port at which the client has reached this server.
func isOwnURL(r *http.Request, text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return false
	}
	return strings.EqualFold(u.Host, r.Host) || strings.EqualFold(u.Host, r.Header.Get("X-Forwarded-Host"))
}

// isRelayedJSON reports whether a proxy has passed on a body that is declared as JSON. Only a page of the proxy's own
// origin can send such a body without a preflight. Hawtio works in this way, and passes on the browser's other headers.
func isRelayedJSON(r *http.Request) bool {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // empty if it is malformed
	isJSON := kind == "application/json" || kind == "text/json"
	return isJSON && r.Method == http.MethodPost && r.Header.Get("X-Forwarded-For") != ""
}

// isLoopback reports whether a host, with or without a port, is this machine.
func isLoopback(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}
