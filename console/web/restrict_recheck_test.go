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

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
	"github.com/quorate/quorate/internal/webaccess"
)

func TestLateBodyNeedsACurrentLogin(t *testing.T) {
	realmOf := func(name, group string) *access.Guard {
		users := access.NewUsers()
		users.Add(name, "secret", group)
		return &access.Guard{Login: users}
	}
	const groups = "operators,user"
	for later, want := range map[[2]string]error{{"ann", groups}: nil, {"ann", "user"}: model.ErrForbidden, {"ann", "operators"}: model.ErrForbidden, {"bob", groups}: model.ErrForbidden} {
		synctest.Test(t, func(t *testing.T) {
			var realm atomic.Pointer[access.Guard]
			realm.Store(realmOf("ann", groups))
			served := false
			s := New(Config{Scheme: "http", Logger: slog.New(slog.DiscardHandler), Model: station.New(t, broker.Config{}).Model, Realm: realm.Load})
			r := httptest.NewRequest(http.MethodPost, "/api/jolokia", strings.NewReader("{}"))
			r.SetBasicAuth("ann", "secret")
			s.guarded(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				served = true
				realm.Store(realmOf(later[0], later[1]))
				time.Sleep(time.Minute) // simulated time
				if cause := context.Cause(r.Context()); !errors.Is(cause, want) {
					t.Errorf("with the user %q: the context has ended with %v, want %v", later, cause, want)
				}
				_, read := io.ReadAll(r.Body)
				if lapsed := webaccess.RequestOf(r.Context()).Lapsed(); !errors.Is(read, want) || !errors.Is(lapsed, want) {
					t.Errorf("with the user %q: %v and %v, want %v", later, read, lapsed, want)
				}
			})).ServeHTTP(httptest.NewRecorder(), r)
			if !served {
				t.Error("the request was refused at once")
			}
		})
	}
}
