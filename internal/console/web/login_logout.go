package web

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/audit"
	"github.com/quorate/quorate/internal/console/model"
)

// The console has no sessions: a browser stores the credentials and sends them with every request.
// A browser has no function that deletes them, but it keeps only one login per realm. The page
// therefore logs out in three steps:
//
//  1. POST /admin/logout writes the audit record and drops the cached login.
//  2. POST /admin/logout/replace accepts only loggedOutUser. The page logs in with that name, which
//     overwrites the stored credentials. Every other path refuses the name.
//  3. GET /admin/logout/check reports which credentials the browser now sends by itself.

// loggedOutUser is the user name and the password of a browser that has logged out.
const loggedOutUser = "quorate-logged-out"

func isLoggedOut(name, password string) bool {
	return name == loggedOutUser && password == loggedOutUser
}

// registerLogout adds the three steps. The last two need no login, because the login has ended.
func (s *Server) registerLogout(public, protected *http.ServeMux) {
	protected.HandleFunc("POST /admin/logout", s.logOut)
	public.HandleFunc("POST /admin/logout/replace", s.fromOwnPage(func(w http.ResponseWriter, r *http.Request) {
		if name, password, _ := credentials(r); !isLoggedOut(name, password) {
			challenge(w, r, errNoLogin)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	public.HandleFunc("GET /admin/logout/check", s.fromOwnPage(reportCredentials))
	for _, name := range refusalFiles {
		public.HandleFunc("GET /admin/logout/"+name, s.fromOwnPage(func(w http.ResponseWriter, r *http.Request) {
			http.ServeFileFS(w, r, pageFiles, "files/"+name)
		}))
	}
}

// fromOwnPage refuses cross-site requests, and clients whose address is not allowed.
func (s *Server) fromOwnPage(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := errors.Join(s.restrict(r, nil).refusal, s.checkOrigin(r)); err != nil {
			closeWith(w, err, http.StatusForbidden)
			return
		}
		next(w, r)
	}
}

func (s *Server) logOut(w http.ResponseWriter, r *http.Request) {
	user := model.From(r.Context()).User
	if user.Foreign != nil {
		closeWith(w, user.Foreign, http.StatusForbidden)
		return
	}
	if name, password, given := credentials(r); given {
		if k := s.logins.remove(loginID(r, name, password)); k != nil {
			s.cfg.Model.Changed(console.Change{User: k.user.Name, Source: r.RemoteAddr, Do: audit.Logout, On: "console"})
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// reportCredentials responds with the kind of credentials in the request. It does not verify them.
func reportCredentials(w http.ResponseWriter, r *http.Request) {
	kind := "none"
	if _, isToken := bearer(r); isToken {
		kind = "token"
	} else if name, password, given := credentials(r); given && !isLoggedOut(name, password) {
		kind = "password"
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]string{"credentials": kind}) // an error means that the client has disconnected
}

// remove deletes and returns a cached login, so that the next login is verified and audited again.
func (l *loginCache) remove(id digest) *cachedLogin {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.entries[id]
	delete(l.entries, id)
	return k
}
