package web_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/slapd"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A slaveNode writes to the audit log of its master, so that a test sees the records of both.
type slaveNode struct {
	model.Node
	edge console.EdgeState
}

func (slaveNode) Serving() (*master.Broker, error) { return nil, console.ErrNotMaster }

func (n slaveNode) Status() console.Status {
	st := n.Node.Status()
	st.Node, st.Role, st.Edge = "node2", console.Slave, n.edge
	return st
}

// slaveOf returns the configuration of a slave that forwards to a master.
func slaveOf(t testing.TB, master web.Config, edge console.EdgeState) web.Config {
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	handler, slave := web.Forwarded(master, http.NotFoundHandler()), master
	slave.Model = model.New(slaveNode{master.Model.Node, edge}, time.Now)
	slave.Model.Dial = func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		serving.Go(func() { forward.Serve(t.Context(), "node2", far, handler) })
		return near, nil
	}
	return slave
}

func directAndThroughSlave(t *testing.T, test func(*testing.T, *testConsole)) {
	t.Run("master", func(t *testing.T) { test(t, open(t, true)) })
	t.Run("slave", func(t *testing.T) {
		s := open(t, true)
		test(t, s.listen(slaveOf(t, s.cfg, console.EdgeAccepting)))
	})
}

func TestNoRouteNeedsTheMastersConsole(t *testing.T) {
	s := open(t, true)
	s.listen(slaveOf(t, s.cfg, ""))
	for role, all := range s.routes() {
		for _, a := range all {
			if a.user = role; strings.HasSuffix(a.path, "/transfer") || strings.HasSuffix(a.path, "/tap") { // a tap never ends
				continue
			}
			if code, body := s.do(a); code == 503 || code == 401 || code == 403 {
				t.Errorf("%s %s: %d %s", a.method, a.path, code, body)
			}
		}
	}
}

func TestMonitorsOnASlave(t *testing.T) {
	s := open(t, true)
	master := s.cfg
	for edge, want := range map[console.EdgeState][2]string{"": {`"value":true`, "not the master"}, console.EdgeAccepting: {`"value":false`, "<queues>"}} {
		s.listen(slaveOf(t, master, edge))
		for path, want := range map[string]string{"/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=localhost/Slave": want[0], "/admin/xml/queues.jsp": want[1], "/leaderz": "slave"} {
			if _, body := s.do(request{path: path, user: "monitor"}); !strings.Contains(body, want) {
				t.Errorf("edge %q, %s: got %s, want %s", edge, path, body, want)
			}
		}
	}
}

// The slave grants everything, but the master's users and restrictions apply.
func TestMasterDecides(t *testing.T) {
	master := restrictedBy(t, mapping("*.action", "admin", "true", ""), "")
	users := access.NewUsers()
	for _, name := range []string{"root", "op", "viewer", "gone"} {
		users.Add(name, "pw", "admin")
	}
	for login, want := range map[string]int{"root:pw": 204, "op:pw": 403, "viewer:pw": 403, "gone:pw": 403} {
		cfg, realm := master.slaveConfig, &access.Guard{Login: users}
		cfg.Policy, cfg.Guard, cfg.Realm = nil, nil, func() *access.Guard { return realm }
		before := len(master.Changes())
		code, body := (&testConsole{t: t}).listen(cfg).do(request{method: "POST", path: "/api/v1/queues/orders/pause", user: login})
		records := slices.DeleteFunc(master.Changes()[before:], func(c console.Change) bool { return c.Do == "login" })
		if code != want || len(records) != 1 || !strings.HasPrefix(login, records[0].User+":") || !strings.HasSuffix(records[0].Source, " via node2") {
			t.Errorf("%s: %d %s, records %+v", login, code, body, records)
		}
	}
}

func TestRepeatedRequestIsRefused(t *testing.T) {
	s := open(t, true)
	s.listen(slaveOf(t, s.cfg, ""))
	for _, c := range []struct {
		id   string
		want int
	}{{"3-a", 200}, {"3-a", 409}, {"2-b", 409}, {"c", 400}, {"3-d", 200}} {
		if code, body := s.do(request{method: "POST", path: "/api/v1/queues/q/messages", user: "admin", contentType: "application/json", header: map[string]string{"Quorate-Request": c.id}}); code != c.want {
			t.Errorf("%+v: %d %s", c, code, body)
		}
	}
	if d, _ := s.Broker.Destination(destination("q")); d.Pending != 2 {
		t.Errorf("%d messages were sent, want 2", d.Pending)
	}
}

// The master grants everything, but the port that received the request does not.
func TestSlavesRestrictionsApply(t *testing.T) {
	master := restrictedBy(t, "", "")
	readOnly, demoted := master.slaveConfig, master.slaveConfig
	readOnly.Policy = &webaccess.Policy{Jolokia: &webaccess.Jolokia{Commands: []string{"read"}}}
	users := access.NewUsers()
	users.Add("root", "weak", "monitor")
	demoted.Realm = func() *access.Guard { return &access.Guard{Login: users} }
	for _, c := range []struct {
		slave web.Config
		request
	}{
		{readOnly, request{path: "/api/jolokia/exec/" + queueMBean + "/pause", user: "root:pw"}},
		{demoted, request{method: "POST", path: "/api/v1/queues/orders/pause", user: "root:weak"}},
	} {
		before := len(master.Changes())
		code, body := (&testConsole{t: t}).listen(c.slave).do(c.request)
		records := slices.DeleteFunc(master.Changes()[before:], func(c console.Change) bool { return c.Do == "login" })
		if code != 403 || len(records) != 1 || records[0].Err == nil {
			t.Errorf("%s: %d %s, records %+v", c.path, code, body, records)
		}
	}
}

// A load balancer would pass the repetition to another node, which has not seen the id.
func TestRequestIDNeedsOneResponder(t *testing.T) {
	code, body := open(t, true).do(request{method: "POST", path: "/api/v1/cluster/drain", user: "admin", contentType: "application/json", header: map[string]string{"Quorate-Request": "3-a"}})
	if code != 400 || !strings.Contains(body, "on=") {
		t.Errorf("%d %s", code, body)
	}
}

func TestPeersReachOnlyForwardedSocketPaths(t *testing.T) {
	handler := web.Forwarded(open(t, false).cfg, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for path, want := range map[string]int{"/stop": 403, "/debug/pprof/heap": 403, "/api/v1/cluster/transfer": 200, "/members": 200, "/api/v1/queues": 200} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, forward.WithCaller(httptest.NewRequest("POST", path, nil), forward.Caller{Port: forward.Socket, Via: "node2"}))
		if w.Code != want {
			t.Errorf("%s: got %d, want %d", path, w.Code, want)
		}
	}
}

// The master asks the other nodes with POST, which a read-only console forbids its users.
func TestTraceOnReadOnlyConsole(t *testing.T) {
	s := restrictedBy(t, mapping("/*", "admin", "true", `<property name="method" value="POST"/>`), "")
	former, ms := s.slaveConfig, s.slaveConfig
	former.Model, ms.Model = s.Model, model.New(s.Model.Node, time.Now)
	station.New(t, master.Config{TraceTerm: former.Model.Traces.Term(1, 0)})
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	var asked atomic.Bool
	ms.Model.Dial = func(_ context.Context, member string) (net.Conn, error) {
		if member == forward.Master || asked.Swap(true) {
			return nil, nil
		}
		near, far := net.Pipe()
		serving.Go(func() { forward.Serve(t.Context(), "node1", far, web.Forwarded(former, web.Local(former.Model))) })
		return near, nil
	}
	station.New(t, master.Config{TraceTerm: ms.Model.Traces.Term(2, 1)})
	ms.Model.Node = twoMembers{s.Model.Node}
	if _, body := (&testConsole{t: t}).listen(ms).do(request{path: "/api/v1/trace?id=x", user: "mon:pw"}); !strings.Contains(body, `"historyMissing":false`) {
		t.Error(body)
	}
}

type twoMembers struct{ model.Node }

func (n twoMembers) Status() console.Status {
	st := n.Node.Status()
	st.Members = []console.Member{{MemberName: "node1", Up: true, Version: "test"}, {MemberName: "node2", Up: true, Version: "test"}}
	return st
}

// A lost term no longer matters when later events have reached the limit of the history.
func TestLostHistoryAgesOut(t *testing.T) {
	s := open(t, true)
	s.Model.Dial = func(_ context.Context, member string) (net.Conn, error) {
		if member == "node2" {
			return nil, model.ErrUnavailable
		}
		return nil, nil
	}
	s.Model.Node = twoMembers{s.Model.Node}
	for i, want := range []string{"true", "true", "false"} { // each term takes a chunk, and two are kept
		term := station.New(t, master.Config{TraceBytes: 1, TraceTerm: s.Model.Traces.Term(uint64(i+2), uint64(i+1))})
		if _, err := term.Broker.Post(t.Context(), &message.Message{Destination: message.Topics("t")}); err != nil {
			t.Fatal(err)
		}
		if _, body := s.do(request{path: "/api/v1/trace?id=x", user: "monitor"}); !strings.Contains(body, `"historyMissing":true,"historyLost":`+want) {
			t.Errorf("term %d: %s", i+2, body)
		}
	}
}

func TestTokenThroughSlave(t *testing.T) {
	dir, tokens := t.TempDir(), issuer.New(t)
	ca.File(t, dir, "login.config", []byte(`activemq { org.apache.activemq.oauth2.OAuth2LoginModule required oauth2.issuer="`+tokens.URL+`" oauth2.audience="broker"; };`))
	cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", []byte(`<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`))})
	if err != nil {
		t.Fatal(err)
	}
	s := openFor(t, nil, cfg.Access)
	s.listen(slaveOf(t, s.cfg, ""))
	for want, claims := range map[int]issuer.Claims{200: {"groups": []string{"admins"}}, 403: {"groups": []string{"monitors"}}, 401: {"groups": []string{"admins"}, "exp": 1000}} {
		header := map[string]string{"Authorization": "Bearer " + tokens.Token("ann", claims)}
		if code, body := s.do(request{method: "POST", path: "/api/v1/queues/q/messages", contentType: "application/json", header: header}); code != want {
			t.Errorf("%v: got %d %s, want %d", claims, code, body, want)
		}
	}
}

// The master never sees the password, so the groups of an LDAP user must arrive with the request.
func TestLDAPThroughSlave(t *testing.T) {
	entries := strings.Replace(slapd.Permissions(""), "sn: B\n", "sn: B\nuserPassword: pw\n", 1)
	dir, server := t.TempDir(), slapd.New(t, entries+"dn: uid=admin,ou=people,dc=x\nobjectClass: inetOrgPerson\nuid: admin\ncn: A\nsn: A\nuserPassword: pw\n")
	ca.File(t, dir, "login.config", []byte(`activemq { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldap://`+server.Address+`"
		connectionUsername="cn=root,dc=x" connectionPassword=secret authentication=simple userBase="ou=people,dc=x" userSearchMatching="(uid={0})"
		roleBase="ou=groups,dc=x" roleName=cn roleSearchMatching="(member={0})"; };`))
	cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", []byte(`<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`))})
	if err != nil {
		t.Fatal(err)
	}
	s, namesake := openFor(t, nil, cfg.Access), access.NewUsers()
	namesake.Add("bob", "other", "admins")
	master := s.cfg
	for _, c := range []struct {
		login  string
		master *access.Guard
		want   int
	}{{"bob:pw", cfg.Access, 200}, {"bob:no", cfg.Access, 401}, {"admin:pw", cfg.Access, 403}, {"bob:pw", &access.Guard{Login: namesake}, 403}, {"bob:pw", nil, 403}} {
		master.Guard = func() *access.Guard { return c.master }
		slave := slaveOf(t, master, "")
		slave.Guard = func() *access.Guard { return cfg.Access }
		if code, body := s.listen(slave).do(request{method: "POST", path: "/api/v1/queues/q/messages", contentType: "application/json", user: c.login}); code != c.want {
			t.Errorf("%+v: %d %s", c, code, body)
		}
	}
}

type certifiedConn struct{ net.Conn }

func (certifiedConn) TLS() *tls.ConnectionState {
	return &tls.ConnectionState{Version: 1, CipherSuite: 2, PeerCertificates: []*x509.Certificate{{Raw: []byte{3}}}}
}

func TestMasterJudgesTheConnection(t *testing.T) {
	master, users := open(t, true).cfg, access.NewUsers()
	users.Add("root", "pw", "admin")
	master.Realm = func() *access.Guard { return &access.Guard{Login: users} }
	master.Accepts = func(c forward.Connection) error { return fmt.Errorf("saw %v", c) }
	slave := web.New(slaveOf(t, master, ""))
	near, far := net.Pipe()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { slave.Run(t.Context()) })
	running.Go(func() { slave.Serve(t.Context(), certifiedConn{far}) })
	r := httptest.NewRequest("GET", "http://localhost/api/v1/queues", nil)
	r.SetBasicAuth("root", "pw")
	r.Close = true
	if err := r.Write(near); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(near); !strings.HasPrefix(string(answer), "HTTP/1.1 403") || !strings.Contains(string(answer), "saw {false 1 2 [[3]]}") {
		t.Errorf("%v %s", err, answer)
	}
}
