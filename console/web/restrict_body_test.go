package web

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
)

func TestLateBodyNeedsACurrentLogin(t *testing.T) {
	realmOf := func(name, group string) *access.Guard {
		users := access.NewUsers()
		users.Add(name, "secret", group)
		return &access.Guard{Login: users}
	}
	for later, want := range map[[2]string]error{{"ann", "admins"}: nil, {"ann", "monitors"}: model.ErrForbidden, {"bob", "admins"}: model.ErrForbidden} {
		realm, got := realmOf("ann", "admins"), errors.New("the request was refused at once")
		s := New(Config{Scheme: "http", Logger: slog.New(slog.DiscardHandler), Model: station.New(t, broker.Config{}).Model, Realm: func() *access.Guard { return realm }})
		r := httptest.NewRequest(http.MethodPost, "/api/jolokia", strings.NewReader("{}"))
		r.SetBasicAuth("ann", "secret")
		s.guarded(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			realm, r.Body.(*recheckedBody).checked = realmOf(later[0], later[1]), time.Time{}
			_, got = io.ReadAll(r.Body)
		})).ServeHTTP(httptest.NewRecorder(), r)
		if !errors.Is(got, want) {
			t.Errorf("with the user %q: %v, want %v", later, got, want)
		}
	}
}
