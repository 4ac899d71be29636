package web

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/quorate/quorate/internal/console/model"
)

// checkOrigin returns an error if a request may be a cross-site request forgery.
//
// A browser attaches the user's credentials to any request that a page makes. It also reports the
// page's origin in Sec-Fetch-Site, in Origin (which may be absent for GET) and in Referer. A page
// cannot change these headers or User-Agent without a CORS preflight, which this server never
// approves. Other programs do not run foreign pages, so they may omit the headers.
func checkOrigin(r *http.Request) error {
	browser := strings.HasPrefix(r.UserAgent(), "Mozilla/") || r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Sec-Fetch-Mode") != ""
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" {
		return fmt.Errorf("%w (Sec-Fetch-Site: %s)", model.ErrForeign, site)
	}
	from := r.Header.Get("Origin")
	if from == "" {
		from = r.Referer()
	}
	switch u, err := url.Parse(from); {
	case from == "" && !browser, r.Header.Get("Sec-Fetch-Site") == "same-origin":
		return nil
	case from == "":
		return fmt.Errorf("%w: the User-Agent is a browser, but the request has no Origin or Referer header. To make changes, send the header Origin: http://%s", model.ErrForeign, r.Host)
	case err == nil && u.Host != "" && (strings.EqualFold(u.Host, r.Host) || strings.EqualFold(u.Host, r.Header.Get("X-Forwarded-Host"))):
		return nil
	case err == nil && !browser && u.Host == "localhost": // ActiveMQ's documentation recommends this origin for scripts
		return nil
	}
	return fmt.Errorf("%w: Origin or Referer is %q, which does not match the host %s", model.ErrForeign, from, r.Host)
}

// isLoopback reports whether a host, with or without a port, is this machine.
func isLoopback(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}
