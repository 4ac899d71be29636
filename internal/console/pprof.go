package console

import (
	"net/http"
	"net/http/pprof"
)

// registerProfiles adds the pprof routes, which show the socket's owner where the node spends time
// and memory. The routes cost nothing until a profile is requested.
func registerProfiles(mux *http.ServeMux) {
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
}
