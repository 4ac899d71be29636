package web

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestSlowLogin checks that a login that hangs on an LDAP server does not block other clients.
func TestSlowLogin(t *testing.T) {
	rs := &readers{all: map[readerKey]*reader{}}
	if _, fresh, err := rs.find(readerKey{user: "ann", client: "slow"}, ""); !fresh || err != nil {
		t.Fatal(fresh, err)
	}
	if _, _, err := rs.find(readerKey{user: "ann", client: "slow"}, ""); !errors.Is(err, errBusy) {
		t.Errorf("a second request while the first logs in: %v", err)
	}
	st := station.New(t, master.Config{})
	r, release, err := rs.acquire(st.Model.With(model.User{Name: "bob"}), readerKey{user: "bob", client: "quick"}, "", false)
	if err != nil || r.conn == nil {
		t.Fatal(err)
	}
	release(true)
	rs.unsubscribe(readerKey{user: "ann", client: "slow"})
	rs.unsubscribe(readerKey{user: "bob", client: "quick"})
	if len(rs.all) != 0 {
		t.Errorf("%d readers are left", len(rs.all))
	}
}

func TestReaderEndsWithItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, g := station.New(t, master.Config{}), newGateway(func() []webaccess.PathSpec { return nil }, nil).(*gateway)
		get := func(query string) int {
			w, ctx := httptest.NewRecorder(), st.Model.With(model.User{Name: "ann", Client: true}).Into(t.Context())
			serveInSession(g, w, httptest.NewRequestWithContext(ctx, http.MethodGet, messagesPath+"/news?"+query, nil))
			return w.Code
		}
		get("clientId=idle&readTimeout=0")
		waiting := make(chan int)
		go func() { waiting <- get("clientId=waiting") }()
		synctest.Wait()
		for _, r := range maps.Clone(g.readers.all) {
			r.Close(&broker.Error{Kind: broker.KindSecurity, Err: broker.ErrTokenExpired})
		}
		status := <-waiting
		if synctest.Wait(); status != http.StatusUnauthorized || st.Broker.ConnectionCount() != 0 {
			t.Errorf("status %d and %d connections, want 401 and none", status, st.Broker.ConnectionCount())
		}
	})
}

func TestPollerLearnsOfAChangeOfMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := station.New(t, master.Config{})
		var g http.Handler
		failover := func() { // the next master is another process, with its own gateway
			time.Sleep(time.Second) // virtual time
			st.Failover()
			g = newGateway(func() []webaccess.PathSpec { return nil }, nil)
		}
		want := func(status int, method, query string) {
			t.Helper()
			w, ctx := httptest.NewRecorder(), st.Model.With(model.User{Name: "ann", Client: true}).Into(t.Context())
			if serveInSession(g, w, httptest.NewRequestWithContext(ctx, method, messagesPath+"/news?readTimeout=0&"+query, nil)); w.Code != status {
				t.Errorf("%s: status %d, want %d: %s", query, w.Code, status, w.Body)
			}
			synctest.Wait()
		}
		failover()
		for _, client := range []string{"returns", "late", "left"} {
			want(http.StatusNoContent, http.MethodGet, "clientId="+client)
		}
		want(http.StatusOK, http.MethodPost, "clientId=left&action=unsubscribe")
		failover()
		want(http.StatusConflict, http.MethodGet, "clientId=returns")
		for _, client := range []string{"returns", "left", "new"} {
			want(http.StatusNoContent, http.MethodGet, "clientId="+client)
		}
		time.Sleep(readerIdleTimeout + time.Second)
		for _, client := range []string{"returns", "late"} {
			want(http.StatusNoContent, http.MethodGet, "clientId="+client)
		}
	})
}

func TestRenewedTokenKeepsTheSubscription(t *testing.T) {
	dir, tokens := t.TempDir(), issuer.New(t) // its listener would stop the simulated clock
	ca.File(t, dir, "keys.json", []byte(tokens.KeySet()))
	load := func(claim string) func() *access.Guard {
		ca.File(t, dir, "login.config", []byte(`a { org.apache.activemq.oauth2.OAuth2LoginModule required issuer="`+tokens.URL+`"
			audience="broker" jwksFile="keys.json" groupsClaim=`+claim+`; };`))
		cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", []byte(`<broker><plugins><jaasAuthenticationPlugin configuration="a"/></plugins></broker>`))})
		if err != nil {
			t.Fatal(err)
		}
		return func() *access.Guard { return cfg.Access }
	}
	guard := load("groups")
	for _, realm := range []func() *access.Guard{func() *access.Guard { return nil }, load("roles")} {
		synctest.Test(t, func(t *testing.T) {
			const lifetime = 10 * time.Second
			st := station.New(t, master.Config{Access: guard})
			server := New(Config{Model: st.Model, Guard: guard, Realm: realm, Logger: slog.New(slog.DiscardHandler)})
			token := func(group string) string {
				return tokens.Token("ann", issuer.Claims{"exp": time.Now().Add(lifetime).Unix(), "groups": group})
			}
			want := func(status int, method, token string) {
				t.Helper()
				r, w := httptest.NewRequestWithContext(t.Context(), method, messagesPath+"/news?clientId=c&body=x", nil), httptest.NewRecorder()
				r.Header.Set("Authorization", "Bearer "+token)
				if server.http.Handler.ServeHTTP(w, r); w.Code != status {
					t.Errorf("got %d %s, want %d", w.Code, w.Body, status)
				}
			}
			first, start := token("staff"), time.Now()
			if want(http.StatusUnauthorized, http.MethodGet, first); time.Since(start) != lifetime {
				t.Errorf("the request has waited for %v, want %v", time.Since(start), lifetime)
			}
			want(http.StatusUnauthorized, http.MethodGet, first)
			want(http.StatusConflict, http.MethodGet, token("staff")) // the subscription has ended with the token
			subscribe := func() {
				r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, messagesPath+"/news?clientId=c&readTimeout=0", nil)
				r.Header.Set("Authorization", "Bearer "+token("staff"))
				server.http.Handler.ServeHTTP(httptest.NewRecorder(), r)
			}
			subscribe()
			time.Sleep(lifetime)
			if synctest.Wait(); st.Broker.ConnectionCount() != 0 {
				t.Error("an idle subscription has outlived its token")
			}
			want(http.StatusConflict, http.MethodGet, token("staff")) // reports the gap
			subscribe()
			for range 4 {
				want(http.StatusOK, http.MethodPost, token("staff"))
			}
			for range 3 { // each token is renewed before it expires
				time.Sleep(lifetime / 2)
				want(http.StatusOK, http.MethodGet, token("staff"))
			}
			synctest.Wait()
			want(http.StatusConflict, http.MethodGet, token("other"))
			want(http.StatusUnauthorized, http.MethodGet, token("other")) // it waits in vain, until its token expires
		})
	}
}

func TestResetOfStatisticsNeedsAnOperator(t *testing.T) {
	st := station.New(t, master.Config{Statistics: master.StatisticsPlugin{Enabled: true}})
	for role, want := range map[model.Role]int{model.Monitor: http.StatusForbidden, model.Operator: http.StatusOK} {
		w, ctx := httptest.NewRecorder(), st.Model.With(model.User{Name: "ann", Role: role, Client: true, OfBroker: true}).Into(t.Context())
		const request = messagesPath + "/ActiveMQ.Statistics.Broker?JMSReplyTo=queue://r&ActiveMQ.Statistics.Broker.Reset=true"
		if serveInSession(newGateway(func() []webaccess.PathSpec { return nil }, nil), w, httptest.NewRequestWithContext(ctx, http.MethodPost, request, nil)); w.Code != want {
			t.Errorf("%v: status %d, want %d", role, w.Code, want)
		}
	}
}

func TestEachUserHasItsOwnLimitOfClientIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := &readers{all: map[readerKey]*reader{}}
		for i := range maxReaders {
			if _, _, err := rs.find(readerKey{user: "ann", client: strconv.Itoa(i)}, ""); err != nil {
				t.Fatal(err)
			}
		}
		for user, want := range map[string]bool{"ann": false, "Ann ": false, "bob": true} {
			if _, _, err := rs.find(readerKey{user: user, client: "new"}, ""); (err == nil) != want {
				t.Errorf("%q: got %v, want a new client id: %v", user, err, want)
			}
		}
		if _, fresh, err := rs.find(readerKey{user: "bob", client: "0"}, ""); !fresh {
			t.Errorf("bob cannot use a client id that ann uses: %v", err)
		}
	})
}

// A blocked send occupies one of the port's connections, which operators need too.
func TestBlockedSendEndsWithItsClient(t *testing.T) {
	for _, ofBroker := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var cfg master.Config
			cfg.Policies.Default = &policy.Entry{Policy: policy.Default()}
			cfg.Policies.Default.Policy.QueueMessages = 1
			st := station.New(t, cfg)
			st.Send(t, "full", "text")
			ctx, disconnect := context.WithCancel(st.Model.With(model.User{Name: "ann", Client: true, OfBroker: ofBroker}).Into(t.Context()))
			status, unused := make(chan int, 1), strings.NewReader("{}")
			go func() {
				w := httptest.NewRecorder()
				serveInSession(newGateway(func() []webaccess.PathSpec { return nil }, nil), w, httptest.NewRequestWithContext(ctx, http.MethodPost, messagesPath+"/full?type=queue&body=text", unused))
				status <- w.Code
			}()
			if synctest.Wait(); len(status) != 0 {
				t.Errorf("the send has not blocked: status %d", <-status)
			}
			if unused.Len() == 0 { // like the server, which watches the connection only after the body
				disconnect()
			}
			defer disconnect()
			time.Sleep(abandonDelay)
			if synctest.Wait(); len(status) == 0 || <-status == http.StatusOK {
				t.Errorf("user of the broker: %v: the send has not failed", ofBroker)
			}
		})
	}
}

// topicClient returns a function that sends a request for one topic and client id, and checks the response.
// The method ABORT is a GET whose client has disconnected.
func topicClient(t *testing.T, st *station.Station) func(login, method, query string, status int, body string) {
	g := newGateway(func() []webaccess.PathSpec { return nil }, nil)
	return func(login, method, query string, status int, body string) {
		t.Helper()
		w, ctx := httptest.NewRecorder(), st.Model.With(model.User{Name: "ann", Client: true, Record: login}).Into(t.Context())
		ctx, disconnect := context.WithCancel(ctx)
		defer disconnect()
		if method == "ABORT" {
			method = "GET"
			disconnect()
		}
		serveInSession(g, w, httptest.NewRequestWithContext(ctx, method, messagesPath+"/news?clientId=c&readTimeout=10&"+query, nil))
		if synctest.Wait(); w.Code != status || body != "" && w.Body.String() != body {
			t.Errorf("got %d %q, want %d %q", w.Code, w.Body, status, body)
		}
	}
}

func TestOtherLoginDropsNoBacklogSilently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := topicClient(t, station.New(t, master.Config{}))
		want("first", "GET", "", 204, "")
		want("old", "GET", "", 204, "")
		want("old", "POST", "body=1", 200, "")
		want("old", "POST", "body=2", 200, "")
		want("new", "GET", "", 409, "")
		want("old", "GET", "", 200, "1")
		want("new", "GET", "", 409, "")
		want("new", "GET", "", 204, "")
	})
}

func TestMessageExpiresBetweenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := topicClient(t, station.New(t, master.Config{}))
		want("", "GET", "", 204, "")
		want("", "POST", "body=expired&JMSTimeToLive=500", 200, "")
		want("", "POST", "body=valid&JMSTimeToLive=5000", 200, "")
		time.Sleep(time.Second)
		want("", "GET", "", 200, "valid")
	})
}

func TestAbandonedReceiveWritesNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := topicClient(t, station.New(t, master.Config{}))
		want("", "GET", "", 204, "")
		want("", "POST", "body=1", 200, "")
		want("", "ABORT", "", 204, "")
		want("", "GET", "", 200, "1")
	})
}

func TestListKeepsItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const list = "destination=queue://a,topic://news"
		want := topicClient(t, station.New(t, master.Config{}))
		want("", "GET", list, 204, "")
		want("", "POST", "body=1", 200, "")
		want("", "POST", "body=2", 200, "")
		want("", "ABORT", list, 204, "")
		want("", "GET", list, 200, "1")
		want("other", "GET", list, 409, "")
		want("", "GET", list, 200, "2")
		want("", "POST", "destination=queue://a&body=3", 200, "")
		want("", "GET", list, 200, "3")
	})
}

func TestClosedSubscriptionIsReportedOnce(t *testing.T) {
	for kind, status := range map[string]int{"type=topic": 409, "type=queue": 204} {
		synctest.Test(t, func(t *testing.T) {
			st := station.New(t, master.Config{})
			want := topicClient(t, st)
			for pause, status := range map[time.Duration]int{0: status, time.Minute: status, 2 * readerIdleTimeout: 204} {
				want("", "GET", kind, 204, "")
				if err := st.Broker.Disconnect(st.Broker.Connections()[0].ID); err != nil {
					t.Fatal(err)
				}
				time.Sleep(pause)
				want("", "GET", kind, status, "")
			}
		})
	}
}

func TestListTakesOnlyRequestedQueueMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const list = "destination=queue://a,topic://news"
		st := station.New(t, master.Config{})
		want := topicClient(t, st)
		want("", "ABORT", list, 204, "")
		want("", "GET", list, 204, "") // while the pull of the aborted request is pending
		want("", "ABORT", list, 204, "")
		st.Send(t, "a", "1")
		st.Send(t, "a", "2")
		want("", "GET", list, 200, "1")
		want("", "GET", "destination=queue://a", 200, "2")
	})
}

func TestListHoldsNoQueueMessageBetweenRequests(t *testing.T) {
	for _, list := range []string{"destination=queue://a,topic://news", "destination=topic://news,queue://a"} {
		for _, method := range []string{"ABORT", "GET"} {
			t.Run(method+" "+list, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					st := station.New(t, master.Config{})
					want := topicClient(t, st)
					want("", method, list, 204, "")
					st.Send(t, "a", "1")
					want("", "GET", "destination=queue://a", 200, "1")
					want("", method, list, 204, "")
					want("", "POST", "body=2", 200, "")
					want("", "GET", list, 200, "2")
				})
			})
		}
	}
}

// The application could forward the path with any protocol.
func TestResponseOmitsTheBrokerPath(t *testing.T) {
	w, m := httptest.NewRecorder(), new(message.Message).With(message.BrokerPath, "[east]")
	responseOf(w, httptest.NewRequest("GET", messagesPath, nil), &broker.Delivery{Message: m}, m)
	if path, ok := map[string][]string(w.Header())[message.BrokerPath]; ok {
		t.Errorf("the response has the path %s", path)
	}
}

func TestDecodedTextsShareOneLimit(t *testing.T) {
	const contentType = "text/plain; charset=windows-1252"
	allowance := int64(8)
	if text, err := toUTF8([]byte("\x80\x80"), contentType, &allowance); err != nil || string(text) != "€€" {
		t.Errorf("got %q, %v", text, err)
	}
	if text, err := toUTF8([]byte("\x80"), contentType, &allowance); err == nil {
		t.Errorf("got %q beyond the limit", text)
	}
}

func TestUndecodableTextNeedsNoAllowance(t *testing.T) {
	const binary = "\xff\xff\xff"
	for _, charset := range []string{"UTF-8", "binary"} {
		allowance := int64(len(binary))
		if text, err := toUTF8([]byte(binary), "text/plain; charset="+charset, &allowance); err != nil || string(text) != binary {
			t.Errorf("%s: got %q, %v", charset, text, err)
		}
	}
}

func TestResponseHasTheRedeliveredFlag(t *testing.T) {
	for _, flag := range []bool{false, true} {
		w, m := httptest.NewRecorder(), new(message.Message)
		responseOf(w, httptest.NewRequest("GET", messagesPath, nil), &broker.Delivery{Message: m, Redelivered: flag}, m)
		if _, ok := map[string][]string(w.Header())["JMSRedelivered"]; ok != flag {
			t.Errorf("redelivered %t: the headers are %v", flag, w.Header())
		}
	}
}

func TestResponseIsCompleteBeforeItsAcknowledgement(t *testing.T) {
	for _, client := range []string{"", "c"} {
		synctest.Test(t, func(t *testing.T) {
			p := policy.Default()
			p.AllExclusive = true
			st := station.New(t, master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: p}}})
			g := newGateway(func() []webaccess.PathSpec { return nil }, nil)
			st.Send(t, "q", "1")
			st.Send(t, "q", "2")
			st.Hold(true, false)
			first, second := httptest.NewRecorder(), httptest.NewRecorder()
			for _, w := range []*httptest.ResponseRecorder{first, second} {
				ctx := st.Model.With(model.User{Name: "ann", Client: true}).Into(t.Context())
				go serveInSession(g, w, httptest.NewRequestWithContext(ctx, "GET", messagesPath+"/q?type=queue&readTimeout=0&clientId="+client, nil))
				if synctest.Wait(); w == first && !st.CommitMarks() {
					t.Fatal("the first delivery has proposed no marks")
				}
				synctest.Wait()
			}
			if length := first.Header().Get("Content-Length"); length != "1" || first.Body.String() != "1" {
				t.Errorf("the first response has the length %q and the body %q", length, first.Body)
			}
			st.Hold(false, false)
			if synctest.Wait(); second.Body.String() != "2" {
				t.Errorf("with the client id %q, the next request got %d %q", client, second.Code, second.Body)
			}
		})
	}
}

func TestStalledAnswerDelaysOtherRequestsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rs readers
		end := rs.beginAnswer(readerKey{})
		rs.awaitAnswers(readerKey{})
		began := time.Now()
		if rs.awaitAnswers(readerKey{}); time.Since(began) > 0 {
			t.Errorf("the second request has waited for %v", time.Since(began))
		}
		if end(); len(rs.answers) > 0 {
			t.Error("the ended answer is still recorded")
		}
	})
}

func TestTopicReaderHasThePrefetchOfItsPolicy(t *testing.T) {
	for name, change := range map[string]func(*policy.Policy){
		"constant": func(p *policy.Policy) { p.PendingLimit = 2 },
		"rate":     func(p *policy.Policy) { p.PendingRate = 2 },
		"abort": func(p *policy.Policy) {
			p.Slow.Abort, p.Slow.CheckPeriod, p.Slow.MaxDuration = true, time.Second, time.Second
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := policy.Default()
			change(&p)
			t.Log(name)
			want := topicClient(t, station.New(t, master.Config{Policies: policy.Set{Default: &policy.Entry{Policy: p}}}))
			want("", "GET", "", 204, "")
			for i := range 10 {
				want("", "POST", fmt.Sprint("body=", i), 200, "")
			}
			time.Sleep(time.Minute)
			for i := range 10 {
				want("", "GET", "", 200, fmt.Sprint(i))
			}
		})
	}
}

func TestDestinationOptionsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := station.New(t, master.Config{})
		topicClient(t, st)("", "POST", "body=1&destination=queue://q%3Fconsumer.exclusive%3Dtrue", 400, "")
		if err := st.Broker.CreateDurable(t.Context(), store.Subscription{Client: "c", Name: "n", Topic: "t?consumer.retroactive=true"}); err == nil {
			t.Error("the options have become a part of the subscription's topic")
		}
	})
}
