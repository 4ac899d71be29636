package web

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/station"
)

func TestLateBodyNeedsACurrentLogin(t *testing.T) {
	realmOf := func(name, password, group string) *access.Guard {
		users := access.NewUsers()
		users.Add(name, password, group)
		return &access.Guard{Login: users}
	}
	const groups = "operators,user"
	for later, want := range map[[2]string]error{{"ann", groups}: nil, {"ann", "user"}: model.ErrForbidden, {"ann", "operators"}: model.ErrForbidden, {"bob", groups}: model.ErrForbidden} {
		synctest.Test(t, func(t *testing.T) {
			var realm atomic.Pointer[access.Guard]
			realm.Store(realmOf("ann", "secret", groups))
			served := false
			s := New(Config{Scheme: "http", Logger: slog.New(slog.DiscardHandler), Model: station.New(t, master.Config{}).Model, Realm: realm.Load})
			r := httptest.NewRequest(http.MethodPost, "/api/jolokia", strings.NewReader("{}"))
			r.SetBasicAuth("ann", "secret")
			s.guarded(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				served = true
				realm.Store(realmOf(later[0], "secret", later[1]))
				for range 30 {
					s.logins.failures.Add(r.RemoteAddr, time.Now()) // failed logins must not delay a revocation
				}
				time.Sleep(2 * recheckAfter) // simulated time
				if cause := context.Cause(r.Context()); !errors.Is(cause, want) {
					t.Errorf("with the user %q: the context has ended with %v, want %v", later, cause, want)
				}
				_, read := io.ReadAll(r.Body)
				if lapsed := webaccess.RequestOf(r.Context()).Lapsed(); !errors.Is(read, want) || !errors.Is(lapsed, want) {
					t.Errorf("with the user %q: %v and %v, want %v", later, read, lapsed, want)
				}
				realm.Store(realmOf(later[0], "changed", later[1]))
				time.Sleep(2 * recheckAfter) // simulated time
				if _, err := r.Body.Read(nil); !errors.Is(err, model.ErrForbidden) {
					t.Errorf("with the user %q: a body has outlived the credential: %v", later, err)
				}
			})).ServeHTTP(httptest.NewRecorder(), r)
			if !served {
				t.Error("the request was refused at once")
			}
		})
	}
}

func TestTokenExpiresDuringARequest(t *testing.T) {
	dir, tokens := t.TempDir(), issuer.New(t) // its listener would stop the simulated clock
	ca.File(t, dir, "keys.json", []byte(tokens.KeySet()))
	for closes, want := range map[string]error{"true": model.ErrForbidden, "false": nil} {
		ca.File(t, dir, "login.config", []byte(`a { org.apache.activemq.oauth2.OAuth2LoginModule required issuer="`+tokens.URL+`"
			audience="broker" jwksFile="keys.json" closeOnExpiry=`+closes+`; };`))
		cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", []byte(`<broker><plugins><jaasAuthenticationPlugin configuration="a"/></plugins></broker>`))})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			var guard atomic.Pointer[access.Guard]
			guard.Store(cfg.Access)
			s := New(Config{Scheme: "http", Logger: slog.New(slog.DiscardHandler), Model: station.New(t, master.Config{}).Model, Guard: guard.Load})
			r := httptest.NewRequest(http.MethodGet, "/api/v1/me", nil)
			r.Header.Set("Authorization", "Bearer "+tokens.Token("ann", issuer.Claims{"exp": time.Now().Add(time.Second).Unix(), "groups": "admins"}))
			got := errors.New("the request was refused at once")
			s.guarded(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				time.Sleep(maxReadTimeout / 2) // simulated time
				guard.Store(new(*cfg.Access))
				time.Sleep(maxReadTimeout / 2) // simulated time
				if err := context.Cause(r.Context()); err != nil {
					t.Errorf("closeOnExpiry=%s: a reload has ended the running request: %v", closes, err)
				}
				got = webaccess.RequestOf(r.Context()).Lapsed()
			})).ServeHTTP(httptest.NewRecorder(), r)
			if !errors.Is(got, want) {
				t.Errorf("closeOnExpiry=%s: %v, want %v", closes, got, want)
			}
		})
	}
}
