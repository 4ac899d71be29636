package web

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/quorate/quorate/console/model"
)

// foreign returns why a request may come from a page of another site, nil if it cannot.
//
// A browser adds the user's login to whatever a page asks for. It also says where the page is from: in
// Sec-Fetch-Site, in Origin, which may be missing with GET, and in Referer. No page can change these, nor
// User-Agent, without asking this server first, which does not agree. Programs that are no browsers have
// no pages, so what they leave out does not matter.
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
		return fmt.Errorf("%w: a browser that says nothing of its page changes nothing. Programs send the header Origin: http://%s", model.ErrForeign, r.Host)
	case err == nil && u.Host != "" && (strings.EqualFold(u.Host, r.Host) || strings.EqualFold(u.Host, r.Header.Get("X-Forwarded-Host"))):
		return nil
	case err == nil && !browser && u.Host == "localhost": // what ActiveMQ's documentation has scripts send
		return nil
	}
	return fmt.Errorf("%w: Origin or Referer is %q, and this is %s", model.ErrForeign, from, r.Host)
}

// local reports whether a request seems to come directly from this machine. It recognizes DNS rebinding,
// proxies that add a header, and nginx's default of HTTP/1.0. It cannot recognize every proxy.
func isLocalRequest(r *http.Request) bool {
	for _, h := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip", "Via"} {
		if r.Header.Get(h) != "" {
			return false
		}
	}
	return r.ProtoAtLeast(1, 1) && isLoopback(r.RemoteAddr) && isLoopback(r.Host)
}

// isLoopback reports whether a host, with or without a port, is this machine.
func isLoopback(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}
