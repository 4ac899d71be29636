package model

import (
	"context"
	"net/http"
)

// Serve passes a request of the session's user to next. It is the one place at which requests begin to draw on the node's
// budget: the ResponseWriter that next gets is a *budget.Exchange.
func (s *Session) Serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	r = r.WithContext(s.Into(r.Context()))
	x := s.Budget.Exchange(w, r)
	defer x.Release()
	if r.Context().Value(reserveKey{}) != nil {
		if x.Patience = 0; !IsBrief(r) {
			w.Header().Set("Retry-After", "1")
			http.Error(w, "too many management requests are running", http.StatusServiceUnavailable)
			return
		}
	}
	next.ServeHTTP(x, r)
}

type reserveKey struct{}

// OnReserve marks the context of a request that uses one of the last connections. Those are kept for an operator's
// commands, so the request may wait neither for memory nor for a body.
func OnReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, reserveKey{}, true)
}

// IsBrief reports whether the body of a request is empty, or short enough for an empty JSON object.
func IsBrief(r *http.Request) bool {
	return 0 <= r.ContentLength && r.ContentLength <= int64(len("{}"))
}
