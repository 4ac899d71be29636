package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/quorate/quorate/internal/console"
)

// health serves the health checks. They need no login and ignore the restrictions of jetty.xml, because
// load balancers and orchestrators have neither a password nor a fixed address.
func (s *Server) health(mux *http.ServeMux) {
	for path, healthy := range map[string]func(*console.Status) bool{
		"/livez":   func(st *console.Status) bool { return st.Role != console.Failed },
		"/readyz":  (*console.Status).InService,
		"/leaderz": func(st *console.Status) bool { return st.Ready && st.Role == console.Master },
	} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			st := s.cfg.Model.Status()
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.Header().Set("Connection", "close") // release the connection slot that is reserved for health checks
			if !healthy(&st) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			if allowsAddress(s.cfg.Policy, r, path) && allowsAddress(cmp.Or(s.cfg.LatestPolicy(), s.cfg.Policy), r, path) { // clients whose address is not allowed get only the status code
				fmt.Fprintln(w, strings.ToLower(string(st.Role)))
			}
		})
	}
}
