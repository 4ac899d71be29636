package web

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/quorate/quorate/internal/security/webaccess"
)

// Hawtio's proxy passes on the browser's Origin and User-Agent, rewrites Host, and adds X-Forwarded-For. Before version
// 5.4, it also passes on Sec-Fetch-Site.
func TestOriginOfAnotherConsole(t *testing.T) {
	const hawtio, named = "http://hawtio.example:8080", "http://named.example"
	s := &Server{cfg: Config{Policy: &webaccess.Policy{Jolokia: &webaccess.Jolokia{Origins: []string{named, "*", "null"}}}}.withDefaults()}
	for name, c := range map[string]struct {
		path, origin, contentType, forwardedFor, site string
		ok                                            bool
	}{
		"Hawtio":                          {jolokiaPath, hawtio, "application/json", "192.0.2.1", "", true},
		"Hawtio 1":                        {jolokiaPath, hawtio, "text/json; charset=UTF-8", "192.0.2.1", "", true},
		"Hawtio on localhost":             {jolokiaPath, hawtio, "text/json", "127.0.0.1", "same-origin", true},
		"a named origin":                  {jolokiaPath, named, "text/plain", "", "cross-site", true},
		"a named origin outside Jolokia":  {messagesPath, named, "text/plain", "", "", false},
		"an origin that a pattern allows": {jolokiaPath, hawtio, "text/plain", "", "", false},
		"a sandbox":                       {jolokiaPath, "null", "text/plain", "", "", false},
		"a form through a proxy":          {jolokiaPath, hawtio, "text/plain", "192.0.2.1", "", false},
		"a text that mentions JSON":       {jolokiaPath, hawtio, "text/plain; application/json", "192.0.2.1", "", false},
		"no content type":                 {jolokiaPath, hawtio, "", "192.0.2.1", "", false},
		"a proxy that approves any site":  {jolokiaPath, hawtio, "application/json", "192.0.2.1", "cross-site", false},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.path, nil)
		r.Header = http.Header{"User-Agent": {"Mozilla/5.0"}, "Origin": {c.origin}, "Content-Type": {c.contentType}, "X-Forwarded-For": {c.forwardedFor}, "Sec-Fetch-Site": {c.site}}
		if err := s.checkOrigin(r); (err == nil) != c.ok {
			t.Errorf("%s: got %v, want acceptance: %t", name, err, c.ok)
		}
	}
}
