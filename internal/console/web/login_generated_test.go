package web_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/access"
)

func TestStockPasswordsNeedAChoice(t *testing.T) {
	t.Parallel()
	hash, err := access.Hash("admin", access.LeastCost)
	if err != nil {
		t.Fatal(err)
	}
	realm, broker := access.NewUsers(), access.NewUsers()
	realm.Add("admin", "admin", "admin")
	realm.Add("user", "user", "user")
	realm.Add("hashed", hash, "admin")
	realm.AddChosen("chosen", "admin", "admin")
	if err := realm.AddJettyHash("md5", "MD5:21232f297a57a5a743894a0e4a801fc3", "admin"); err != nil {
		t.Fatal(err)
	}
	broker.Add("system", "manager", "users,admins")
	broker.Add("guest", "password", "guests")
	guard := &access.Guard{Login: broker}
	for login, want := range map[string]int{
		"admin:admin": 401, "user:user": 401, "md5:admin": 401, "system:manager": 401, "hashed:admin": 200, "chosen:admin": 200,
		"guest:password": 403, // has logged in, and may use only /api/message
	} {
		if code, body := openFor(t, realm, guard).do(request{path: "/api/v1/me", user: login}); code != want {
			t.Errorf("%s: %d %s, want %d", login, code, body, want)
		}
	}
	notes := web.LockedOut(&access.Guard{Login: realm}, guard)
	var named []string
	for _, note := range notes {
		named = append(named, strings.Split(note, `"`)[1])
	}
	if got := strings.Join(named, " "); got != "admin md5 user system" {
		t.Errorf("the users without access are %q", notes)
	}
}

func TestRefusalsNameTheCommand(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/admin/", "/api/v1/queues", "/api/jolokia/version", "/metrics"} {
		for _, login := range []string{"", "admin:admin"} {
			code, body := open(t, true).do(request{path: path, user: login})
			if code != http.StatusUnauthorized || !strings.Contains(body, "quorate password show") {
				t.Errorf("%s as %q: %d %s", path, login, code, body)
			}
		}
	}
}

func TestResetEndsACachedLogin(t *testing.T) {
	s := open(t, true)
	var reset atomic.Bool
	s.cfg.Generated = func(password string) bool { return password == "generated" && !reset.Load() }
	s.listen(s.cfg)
	expect := func(login string, want int) {
		t.Helper()
		if code, body := s.do(request{path: "/api/v1/me", user: login}); code != want {
			t.Errorf("%s: %d %s, want %d", login, code, body, want)
		}
	}
	expect("admin:generated", http.StatusOK)
	expect("admin:admins", http.StatusOK)
	expect("monitor:generated", http.StatusUnauthorized)
	reset.Store(true)
	expect("admin:generated", http.StatusUnauthorized)
}
