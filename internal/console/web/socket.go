package web

import (
	"net/http"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
)

// Local returns the handler for the management socket. Only the user that runs the node can open
// the socket, so every request has the role admin.
func Local(m *model.Model) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/api/v1/", api.Handler())
	mux.Handle("/api/jolokia", jolokia.Handler())
	mux.Handle("/api/jolokia/", jolokia.Handler())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, source := console.Caller(r.Context())
		m.With(model.User{Name: name, Source: source, Role: model.Admin}).Serve(w, r, mux)
	})
}
