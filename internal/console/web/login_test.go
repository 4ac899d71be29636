package web

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestRefusedTokenIsExplainedInTheLog checks that the reason for a refused token is logged and is
// not sent to the client.
func TestRefusedTokenIsExplainedInTheLog(t *testing.T) {
	const reason = "the token expired at"
	dir, tokens := t.TempDir(), issuer.New(t)
	ca.File(t, dir, "login.config", []byte(`activemq { org.apache.activemq.oauth2.OAuth2LoginModule required oauth2.issuer="`+tokens.URL+`" oauth2.audience="broker"; };`))
	cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", []byte(`<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`))})
	if err != nil {
		t.Fatal(err)
	}
	guard, none := func() *access.Guard { return cfg.Access }, func() *access.Guard { return nil }
	for name, c := range map[string]Config{"broker": {Realm: none, Guard: guard}, "realm": {Realm: guard}} {
		var log strings.Builder
		c.Model, c.Logger = station.New(t, master.Config{Name: "localhost"}).Model, slog.New(slog.NewTextHandler(&log, nil))
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/v1/me", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+tokens.Token("ann", issuer.Claims{"exp": 1000}))
		New(c).http.Handler.ServeHTTP(w, r)
		if w.Code != http.StatusUnauthorized || strings.Contains(w.Body.String(), reason) || !strings.Contains(log.String(), reason) {
			t.Errorf("%s: status %d, body %q, log %q", name, w.Code, w.Body, log.String())
		}
	}
}

func TestRecordedUserNeedsACurrentRole(t *testing.T) {
	with := func(groups string) *access.Guard {
		users := access.NewUsers()
		users.Add("ann", "pw", groups)
		return &access.Guard{Login: users}
	}
	maySend := func(user string, guard, realm *access.Guard, p *webaccess.Policy) bool {
		sent := webaccess.Request{Method: http.MethodPost, Path: "/api/message/q", Destination: "q"}
		return MaySend(Config{Guard: func() *access.Guard { return guard }, Realm: func() *access.Guard { return realm }, Policy: p}, user+"\n"+sent.String())
	}
	record := with("operators").Login.Find("ann").Record()
	if !maySend(record, with("operators"), nil, nil) || !maySend(ofRealm+record, nil, with("user"), nil) {
		t.Error("a user with the role is refused")
	}
	if maySend(record, with("users"), with("admins"), nil) || maySend(ofRealm+record, with("admins"), with("monitor"), nil) {
		t.Error("a user without the role may send")
	}
	only := func(path, role string) webaccess.Constraint {
		return webaccess.Constraint{Paths: []webaccess.PathSpec{webaccess.PathSpec(path)}, Authenticate: true, Roles: []string{role}}
	}
	closed := &webaccess.Policy{Constraints: []webaccess.Constraints{{only("/api/*", "admin")}}}
	oneQueue := &webaccess.Policy{Constraints: []webaccess.Constraints{{only("/api/*", "admin"), only("/api/message/q", "user")}}}
	if maySend(ofRealm+record, nil, with("user"), closed) || !maySend(ofRealm+record, nil, with("user"), oneQueue) {
		t.Error("a user must be able to send exactly as long as jetty.xml admits the user to a path for sending")
	}
	gateway := &webaccess.Policy{Constraints: []webaccess.Constraints{{only("/api/*", "admins"), only("/api/message/*", "**")}}}
	if maySend(record, with("operators"), nil, gateway) || maySend(record, with("admins"), with("user"), gateway) {
		t.Error("a user of the broker may send like an operator, although jetty.xml keeps the user out of the console")
	}
	if !maySend("admin", nil, nil, nil) || maySend("admin", with("admins"), nil, nil) || maySend("anonymous", nil, nil, nil) {
		t.Error("a built-in user must be able to send exactly as long as it can log in")
	}
}

func TestHandlerWithoutRestrictionsIsNotServed(t *testing.T) {
	open := &webaccess.Policy{Constraints: []webaccess.Constraints{{{Paths: []webaccess.PathSpec{"/"}}}}}
	s := New(Config{Model: station.New(t, master.Config{Name: "localhost"}).Model, Logger: slog.New(slog.DiscardHandler), Policy: open})
	w := httptest.NewRecorder()
	s.guarded(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/new", nil))
	if w.Code != http.StatusNotFound {
		t.Errorf("got the status %d", w.Code)
	}
}
