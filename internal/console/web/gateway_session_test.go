package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A script is a client of a gateway. Its copies share the gateway, but not later cookies.
type script struct {
	t       *testing.T
	st      *station.Station
	gateway http.Handler
	user    string
	cookie  string
}

func newScript(t *testing.T) script {
	return script{t: t, st: station.New(t, master.Config{}), gateway: newGateway(func() []webaccess.PathSpec { return nil }, nil), user: "ann"}
}

// want sends a request, keeps the response's cookie, and compares its status and the beginning of its body.
func (s *script) want(want, method, path string) {
	s.t.Helper()
	w, ctx := httptest.NewRecorder(), s.st.Model.With(model.User{Name: s.user, Client: true}).Into(s.t.Context())
	r := httptest.NewRequestWithContext(ctx, method, messagesPath+path, nil)
	r.Header.Set("Cookie", s.cookie)
	serveInSession(s.gateway, w, r)
	if set := w.Header().Get("Set-Cookie"); set != "" {
		s.cookie, _, _ = strings.Cut(set, ";")
	}
	if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, want) {
		s.t.Errorf("%s %s: got %s, want %s", method, path, got, want)
	}
}

const (
	pollNews    = "/news?readTimeout=0"
	awaitNews   = "/news?readTimeout=1000"
	publishNews = "/news?body=text"
)

func TestCookieKeepsATopicSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ann := newScript(t)
		ann.want("204", "GET", pollNews)
		bob := ann
		bob.user = "bob"
		for _, pause := range []time.Duration{unclaimedTimeout - time.Minute, readerIdleTimeout - time.Minute} {
			ann.want("200", "POST", publishNews)
			time.Sleep(pause) // virtual time
			bob.want("204", "GET", awaitNews+"&oneShot=true")
			ann.want("200 text", "GET", awaitNews)
		}
		time.Sleep(readerIdleTimeout + time.Second)
		if n := ann.st.Broker.ConnectionCount(); n != 0 {
			t.Errorf("%d connections have outlasted their sessions", n)
		}
	})
}

func TestSessionWaitsForTwoTopicsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		s.want("204", "GET", "/q?type=queue&readTimeout=0")
		if n := s.st.Broker.ConnectionCount(); n != 0 || s.cookie == "" {
			t.Errorf("a poll of a queue has left %d connections and the cookie %q", n, s.cookie)
		}
		for _, topic := range []string{"/a", "/b"} {
			go s.want("200 text", "GET", topic)
		}
		synctest.Wait()
		s.want("200", "POST", "/a,b?body=text")
		synctest.Wait()
	})
}

func TestSessionLearnsOfAChangeOfMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		s.want("204", "GET", pollNews)
		time.Sleep(time.Second) // virtual time
		s.st.Failover()
		s.gateway = newGateway(func() []webaccess.PathSpec { return nil }, nil)
		s.want("409", "GET", pollNews)
		s.want("204", "GET", pollNews)
		s.want("200", "POST", publishNews)
		s.want("200 text", "GET", awaitNews)
	})
}

func TestClientsWithoutCookiesLeaveFewSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blank := newScript(t)
		faithful := blank
		faithful.want("204", "GET", pollNews)
		faithful.want("204", "GET", pollNews)
		for range 2 * maxUnclaimed {
			new(blank).want("204", "GET", pollNews)
		}
		faithful.want("200", "POST", publishNews)
		for _, want := range []int{1 + maxUnclaimed, 1} {
			if n := len(blank.st.Broker.Consumers()); n != want {
				t.Errorf("%d subscriptions, want %d", n, want)
			}
			time.Sleep(unclaimedTimeout + time.Second) // virtual time
		}
		faithful.want("200 text", "GET", awaitNews)
	})
}

func TestSessionsDoNotLockOutAClientID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := &readers{all: map[readerKey]*reader{}}
		for i := range maxReaders {
			key := readerKey{user: "ann", session: fmt.Sprint(i)}
			r, _, err := rs.find(key, "")
			if err != nil {
				t.Fatal(err)
			}
			r.used = time.Unix(int64(i), 0)
			<-r.busy
		}
		_, _, err := rs.find(readerKey{user: "ann", client: "c"}, "")
		if oldest := rs.all[readerKey{user: "ann", session: "0"}]; err != nil || oldest != nil || len(rs.all) != maxReaders {
			t.Errorf("got %v with %d readers; the oldest session remains: %t", err, len(rs.all), oldest != nil)
		}
	})
}

// serveInSession serves a request whose context has a session.
func serveInSession(h http.Handler, w http.ResponseWriter, r *http.Request) {
	model.From(r.Context()).Serve(w, r, h)
}
