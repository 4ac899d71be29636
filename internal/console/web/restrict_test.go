package web_test

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/station"
)

const queueMBean = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders"

// restricted is a console whose restrictions come from configuration files.
type restricted struct {
	*station.Station
	t       *testing.T
	servers [2]*web.Server // of the master and of a slave

	slaveConfig web.Config
	latest      atomic.Pointer[webaccess.Policy]
}

// mapping returns a constraint for some paths. settings are further properties of the mapping.
func mapping(paths, roles, authenticate, settings string) string {
	return fmt.Sprintf(`<bean class="org.eclipse.jetty.security.ConstraintMapping"><property name="pathSpec" value=%q/>%s<property name="constraint">
		<bean class="org.eclipse.jetty.util.security.Constraint"><property name="roles" value=%q/><property name="authenticate" value=%q/></bean></property></bean>`,
		paths, settings, roles, authenticate)
}

// restrictedBy serves a console. Its users have the password "pw". The broker's user "outsider" is in the group admin.
func restrictedBy(t *testing.T, beans, jolokia string) *restricted {
	t.Helper()
	dir := t.TempDir()
	ca.File(t, dir, "realm", []byte("root: pw, admin\nop: pw, operator, user\nviewer: pw, user\nmon: pw, monitor\n"))
	ca.File(t, dir, "jetty.xml", []byte(`<beans><bean class="org.eclipse.jetty.security.HashLoginService"><property name="config" value="${activemq.conf}/realm"/></bean>`+beans+`</beans>`))
	ca.File(t, dir, "jolokia-access.xml", []byte("<restrict>"+jolokia+"</restrict>"))
	cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", []byte(`<beans><broker/><import resource="jetty.xml"/></beans>`))})
	if err != nil {
		t.Fatal(err)
	}
	users := access.NewUsers()
	users.Add("outsider", "pw", "admin")
	guard := &access.Guard{Login: users}
	s := &restricted{Station: station.New(t, master.Config{Name: "localhost"}), t: t}
	s.Send(t, "orders", "text")
	master := web.Config{Model: s.Model, Scheme: "http", Logger: slog.New(slog.DiscardHandler), Policy: cfg.Console.Policy, LatestPolicy: s.latest.Load,
		Realm: func() *access.Guard { return cfg.Console.Users }, Guard: func() *access.Guard { return guard }}
	s.slaveConfig = slaveOf(t, master, console.EdgeAccepting)
	s.servers = [2]*web.Server{web.New(master), web.New(s.slaveConfig)}
	var running sync.WaitGroup
	for _, server := range s.servers {
		running.Go(func() { server.Run(t.Context()) })
	}
	t.Cleanup(running.Wait)
	return s
}

// A pipeFrom is an in-memory connection that has a peer address.
type pipeFrom struct {
	net.Conn
	from string
}

func (c pipeFrom) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(c.from), 40000))
}

// An exchange is a request with the expected status. The status in a response of Jolokia takes precedence.
type exchange struct {
	user, request string // "NAME" or "NAME:PASSWORD"; "METHOD PATH" or a JSON request for Jolokia
	want          int
	from, header  string
	version, body string
	node          int // index of restricted.servers
}

func (s *restricted) send(e exchange) (status int, body string) {
	s.t.Helper()
	client, server := net.Pipe()
	var running sync.WaitGroup
	defer running.Wait()
	defer client.Close()
	running.Go(func() { s.servers[e.node].Serve(s.t.Context(), pipeFrom{server, cmp.Or(e.from, "127.0.0.1")}) })
	line, content := e.request, cmp.Or(e.body, "{}")
	if strings.HasPrefix(line, "{") {
		line, content = "POST /api/jolokia", e.request
	}
	header := "Host: localhost\r\nContent-Type: application/json\r\n"
	if name, password, _ := strings.Cut(e.user, ":"); name != "" {
		header += "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+cmp.Or(password, "pw"))) + "\r\n"
	}
	if e.header != "" {
		header += e.header + "\r\n"
	}
	running.Go(func() {
		fmt.Fprintf(client, "%s HTTP/%s\r\n%sContent-Length: %d\r\n\r\n%s", line, cmp.Or(e.version, "1.1"), header, len(content), content)
	})
	response, err := http.ReadResponse(bufio.NewReader(client), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	if strings.HasSuffix(string(text), `"status":403}`) {
		return http.StatusForbidden, string(text)
	}
	return response.StatusCode, string(text)
}

func (s *restricted) expect(all ...exchange) {
	s.t.Helper()
	for _, e := range all {
		for e.node = range s.servers {
			if e.node > 0 && e.want < 300 && strings.Contains(e.request, "/api/message") {
				e.want = 503 // clients are not forwarded
			}
			if got, body := s.send(e); got != e.want {
				s.t.Errorf("%+v: got %d: %.300s", e, got, body)
			}
		}
	}
}

func by(user, request string, want int) exchange {
	return exchange{user: user, request: request, want: want}
}

func exec(operation string) string {
	return fmt.Sprintf(`{"type":"exec","mbean":%q,"operation":%q}`, queueMBean, operation)
}

func TestRoleConstraints(t *testing.T) {
	restrictedBy(t, mapping("/,/api/*,*.jsp", "user,admin", "true", "")+mapping("*.action", "admin", "true", ""), "").expect(
		by("viewer", "GET /api/v1/queues", 200), by("viewer", "GET /metrics", 200), by("", "GET /metrics", 401), by("", "GET /livez", 200),
		by("mon", "GET /api/jolokia/version", 403), by("mon", "GET /metrics", 403), by("outsider", "GET /api/v1/queues", 403),
		by("op", "POST /api/v1/queues/orders/pause", 403), by("op", exec("pause"), 200), by("root", "POST /api/v1/queues/orders/resume", 204))
	restrictedBy(t, mapping("/api/jolokia/*", "admin", "true", ""), "").expect(
		by("viewer", "GET /api/jolokia", 403), by("viewer", "GET /api/%6aolokia/version", 403), by("viewer", "GET /api/v1/queues", 403), by("viewer", "GET /metrics", 403),
		by("viewer", "POST /api/message/a", 200), by("root", "GET /api/v1/queues", 200))
	restrictedBy(t, mapping("/admin/*", "admin", "true", ""), "").expect(
		by("viewer", "GET /admin/", 403), by("viewer", "GET /api/v1/queues/orders/messages", 403), by("viewer", "GET /metrics", 200))
	restrictedBy(t, mapping("/admin/message.jsp", "admin", "true", ""), "").expect(
		by("viewer", "GET /api/v1/queues", 200), by("viewer", "GET /api/v1/queues/orders/messages", 403), by("viewer", "GET /api/v1/messages?queues=orders", 403))
	restrictedBy(t, mapping("/admin/topics.jsp", "admin", "true", ""), "").expect(by("viewer", "GET /api/v1/queues", 200), by("viewer", "GET /api/v1/destinations", 403))
	restrictedBy(t, mapping("/api/message/*", "admin", "true", `<property name="method" value="POST"/>`)+mapping("/admin/xml/*", "", "true", ""), "").expect(
		by("viewer", "POST /api/message/a", 403), by("viewer", "PUT /api/message/a", 403), by("op", "POST /api/v1/queues/a/messages", 403),
		by("viewer", "GET /api/message/a?readTimeout=0", 204), by("root", "GET /admin/xml/queues.jsp", 403))
}

func TestConstraintOnADestinationCoversEverySpelling(t *testing.T) {
	const now = "type=queue&readTimeout=0"
	restrictedBy(t, mapping("/", "admin", "true", "")+mapping("/api/message/in/*", "user", "true", ""), "").expect(
		by("viewer", "GET /api/message/in/a?"+now, 204), by("viewer", "GET /api/message/in/a?destination=orders&"+now, 403),
		by("viewer", "GET /api/message/in/a,orders?"+now, 403))
	restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("/api/message/pay/*", "admin", "true", "")+mapping("/api/message/pay.public", "user", "true", ""), "").expect(
		by("viewer", "GET /api/message/pay.public?"+now, 204),
		by("viewer", "GET /api/message/payer?"+now, 204), by("root", "GET /api/message/pay.out?"+now, 204), by("viewer", "GET /api/message/pay.out?"+now, 403),
		by("viewer", "GET /api/message/%20pay?"+now, 403), by("viewer", "GET /api/message/*.out?"+now, 403), by("viewer", "GET /api/message?destination=pay&"+now, 403))
}

func TestReplyDoesNotReachAConstrainedDestination(t *testing.T) {
	s := restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("/api/message/pay", "admin", "true", ""), "")
	if got, body := s.send(by("viewer", "POST /api/message/ActiveMQ.Scheduler.Management?AMQ_SCHEDULER_ACTION=BROWSE&JMSReplyTo=queue://pay", 0)); got != 403 {
		t.Errorf("got %d: %s", got, body)
	}
}

func TestRestrictionsOfReloadedFilesApplyToo(t *testing.T) {
	s := restrictedBy(t, mapping("/api/*", "user,admin", "true", ""), "")
	s.latest.Store(restrictedBy(t, mapping("/api/*", "monitor,admin", "true", ""), "").slaveConfig.Policy)
	s.expect(by("viewer", "GET /api/v1/queues", 403), by("mon", "GET /api/v1/queues", 403), by("root", "GET /api/v1/queues", 200))

	deny := func(operation string) string {
		return `<deny><mbean><name>org.apache.activemq:*</name><operation>` + operation + `</operation></mbean></deny>`
	}
	s = restrictedBy(t, "", deny("pause"))
	s.latest.Store(restrictedBy(t, "", deny("purge")).slaveConfig.Policy)
	s.expect(by("root", exec("pause"), 200), by("root", exec("purge"), 403))
}

func TestLoginTurnedOff(t *testing.T) {
	restrictedBy(t, mapping("/,/api/*", "user,admin", "false", "")+mapping("*.action", "admin", "true", ""), "").expect(
		by("", "GET /admin/xml/queues.jsp", 200), by("", "GET /api/v1/queues", 200), by("", "GET /metrics", 200), by("", exec("pause"), 200),
		by("", "POST /api/v1/queues/orders/purge", 401), by("root", "POST /api/v1/queues/orders/resume", 204),
		exchange{request: exec("purge"), header: "Sec-Fetch-Site: cross-site", want: 403})
	restrictedBy(t, mapping("/", "", "false", ""), "").expect(by("", "POST /api/v1/queues/orders/pause", 204), by("", "GET /api/v1/log", 401), by("", "POST /api/v1/cluster/transfer", 401))
	restrictedBy(t, mapping("/admin/xml/*", "", "false", ""), "").expect(by("", "GET /admin/xml/queues.jsp", 200), by("", "GET /api/v1/queues", 401), by("", "GET /metrics", 401))
}

func TestAddressList(t *testing.T) {
	s := restrictedBy(t, `<bean class="org.eclipse.jetty.server.ForwardedRequestCustomizer"/><bean class="org.eclipse.jetty.server.handler.IPAccessHandler">
		<property name="white" value="127.0.0.1,192.0.2."/><property name="black" value="192.0.2.9|/admin/*"/></bean>`, "")
	for _, request := range []string{"GET /", "GET /admin/", "GET /metrics", "GET /api/v1/me", "GET /api/jolokia", "POST /api/message/a"} {
		s.expect(exchange{user: "root", request: request, from: "192.0.2.1", want: 200}, exchange{user: "root", request: request, from: "198.51.100.1", want: 403},
			exchange{user: "root", request: request, header: "X-Forwarded-For: 198.51.100.1", want: 403},
			exchange{user: "root", request: request, header: "Forwarded: for=192.0.2.1,\tfor=198.51.100.1", want: 403},
			exchange{user: "root", request: request, from: "198.51.100.1", header: "X-Forwarded-For: 127.0.0.1", want: 403})
	}
	s.expect(exchange{user: "root", request: "GET /api/v1/me", from: "192.0.2.9", want: 403}, exchange{user: "root", request: "GET /api/jolokia", from: "192.0.2.9", want: 200})
	if status, body := s.send(exchange{request: "GET /leaderz", from: "198.51.100.1"}); status != 200 || body != "" {
		t.Errorf("a health check from another address gets %d and %q", status, body)
	}
}

func TestRemovedWebApplication(t *testing.T) {
	const context = `<bean class="org.eclipse.jetty.webapp.WebAppContext"><property name="contextPath" value=%q/></bean>`
	restrictedBy(t, fmt.Sprintf(context, "/admin"), "").expect(
		by("root", "GET /api/jolokia", 403), by("root", "GET /metrics", 403), by("root", "POST /api/message/a", 403), by("root", "GET /api/v1/me", 200),
		by("root", "DELETE /api/v1/queues/orders/groups", 403), by("root", "POST /api/v1/queues/orders/purge", 200))
	restrictedBy(t, fmt.Sprintf(context, "/api"), "").expect(by("root", "GET /admin/", 403), by("root", "GET /api/v1/me", 403), by("root", "GET /api/jolokia", 200))
}

// The expected values follow Jolokia's MBeanAccessChecker.
func TestJolokiaEntryReplacesOthers(t *testing.T) {
	entry := func(section, name, operation string) string {
		return fmt.Sprintf(`<%s><mbean><name>%s</name><operation>%s</operation></mbean></%[1]s>`, section, name, operation)
	}
	const all = "org.apache.activemq:*"
	for _, entries := range []string{
		entry("allow", queueMBean, "pause") + entry("allow", all, "*"),
		entry("allow", all, "*") + entry("allow", all, "pause"),
		entry("mbeans", all, "pause") + entry("allow", all, "*"),
		entry("allow", queueMBean, "purge") + entry("allow", queueMBean, "pause"),
	} {
		restrictedBy(t, "", "<commands/>"+entries).expect(
			by("root", exec("purge"), 403), by("root", exec("pause"), 200), by("root", "DELETE /api/v1/queues/orders/groups", 403))
	}
}

func TestJolokiaPolicy(t *testing.T) {
	read := func(mbean, attribute string) string {
		return fmt.Sprintf(`{"type":"read","mbean":%q,"attribute":%s}`, mbean, attribute)
	}
	restrictedBy(t, "", `<commands><command>read</command></commands><allow><mbean><name>org.apache.activemq:*</name><operation>pau*</operation></mbean></allow>`).expect(
		by("root", exec("purge"), 403), by("root", exec("pause"), 200), by("root", read(queueMBean, `"Name"`), 200), by("root", "GET /api/jolokia/list", 403),
		by("root", "GET /metrics", 200), by("root", "DELETE /api/v1/queues/orders/groups", 403), by("root", "DELETE /api/v1/connections/x", 403),
		by("root", "POST /api/v1/queues/orders/purge", 200)) // as in ActiveMQ's web console

	s := restrictedBy(t, "", `<deny><mbean><name>org.apache.activemq:destinationName=ord*,*</name><attribute>QueueSize</attribute><operation>purge</operation></mbean></deny>`)
	s.expect(by("root", exec("purge"), 403), by("root", exec("purge( )"), 403), by("root", exec("pause"), 200), by("root", read(queueMBean, `"QueueSize"`), 403),
		by("root", read(queueMBean, `["Name","QueueSize"]`), 403), by("root", "GET /metrics?per_object=true", 403), by("root", "GET /metrics", 200))
	for _, request := range []string{read(queueMBean, "null"), read("org.apache.activemq:destinationName=orders,*", "null")} {
		if _, body := s.send(by("root", request, 0)); strings.Contains(body, `"QueueSize"`) || !strings.Contains(body, `"ConsumerCount"`) {
			t.Errorf("%s: %.300s", request, body)
		}
	}

	for mbean, attribute := range map[string]string{"endpoint=Consumer": "*", "destinationName=orders": "EnqueueCount"} {
		restrictedBy(t, "", `<deny><mbean><name>org.apache.activemq:`+mbean+`,*</name><attribute>`+attribute+`</attribute></mbean></deny>`).expect(
			by("root", "GET /metrics?per_object=true", 403), by("root", "GET /metrics", 200))
	}

	const version, origin = `{"type":"version"}`, "Origin: http://a.example.org"
	restrictedBy(t, "", `<remote><host>127.0.0.1</host></remote><http><method>post</method></http><cors><allow-origin>*://*.example.org</allow-origin><strict-checking/></cors>`).expect(
		exchange{user: "root", request: version, header: origin, want: 200}, by("root", version, 403),
		exchange{user: "root", request: version, header: "Origin: http://example.com", want: 403},
		exchange{user: "root", request: version, header: "Origin: https://a.example.org", want: 403},
		exchange{user: "root", request: "GET /api/jolokia/version", header: origin, want: 403},
		exchange{user: "root", request: version, header: origin, from: "192.0.2.1", want: 403},
		exchange{user: "root", request: "GET /metrics", from: "192.0.2.1", want: 403}, by("root", "GET /metrics", 200))
}

// A connection does not record its connector, so a rule for one connector covers all connections.
func TestDenyForAConnectorCoversItsConnections(t *testing.T) {
	const connectors = "org.apache.activemq:type=Broker,brokerName=localhost,connector=clientConnectors,connectorName=openwire"
	s := restrictedBy(t, "", `<deny><mbean><name>org.apache.activemq:connectorName=payments,*</name><attribute>*</attribute></mbean></deny>`)
	s.MoreConnectors = []console.Connector{{Name: "payments"}}
	c, err := s.Broker.Connect(broker.ConnInfo{Protocol: "openwire+12", ClientID: "app"}, solo.Idle{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s.expect(by("root", "GET /api/jolokia/read/"+connectors+",connectionViewType=clientId,connectionName=app/RemoteAddress", 403),
		by("root", "GET /api/jolokia/read/"+connectors, 200))
}

// ActiveMQ's web console has no page for these routes.
func TestRoutesOfMBeansFollowJolokiasRules(t *testing.T) {
	for request, rule := range map[string]string{
		"GET /api/v1/queues/orders/groups":                  "<attribute>MessageGroups</attribute>",
		"GET /api/v1/transactions":                          "<attribute>GlobalTransactionId</attribute>",
		"GET /api/v1/queues/orders/selectors":               "<operation>selectorsForDestination</operation>",
		"GET /api/v1/subscription/messages?client=a&name=b": "<operation>browse</operation>",
		"DELETE /api/v1/queues/orders/groups?group=a":       "<operation>removeMessageGroup(java.lang.String)</operation>",
		"DELETE /api/v1/queues/orders/selectors":            "<operation>deleteAllSelectorsForDestination</operation>",
	} {
		restrictedBy(t, "", "<deny><mbean><name>org.apache.activemq:*</name>"+rule+"</mbean></deny>").expect(by("root", request, 403), by("root", "GET /api/v1/queues", 200))
	}
}

func TestConstraintOnACommandCoversEveryWay(t *testing.T) {
	const read = `{"type":"read","mbean":"java.lang:type=Runtime"}`
	restrictedBy(t, mapping("/api/jolokia/exec/*", "admin", "true", ""), "").expect(
		by("op", exec("pause"), 403), by("op", "GET /api/jolokia/exec/java.lang:type=Memory/gc()", 403), by("op", "DELETE /api/v1/queues/orders/groups", 403),
		exchange{user: "op", request: "POST /api/jolokia", body: "[" + read + "," + strings.Replace(exec("pause"), "exec", "EXEC", 1) + "]", want: 403},
		by("op", read, 200), by("op", "GET /metrics", 200), by("root", exec("pause"), 200))
	s := restrictedBy(t, mapping("/api/jolokia/read/*", "admin", "true", ""), "")
	s.expect(by("op", read, 403), by("op", "GET /metrics", 403))
	for node := range s.servers {
		if _, body := s.send(exchange{user: "root", request: read, node: node}); !strings.Contains(body, "Uptime") {
			t.Errorf("the agent has not received the body: %s", body)
		}
	}
}

func TestAuditOmitsTheArgumentsOfARefusedOperation(t *testing.T) {
	for _, roles := range []string{"admin", ""} {
		s := restrictedBy(t, mapping("/api/jolokia/exec/*", roles, "true", ""), "")
		for _, path := range []string{"/api/jolokia/exec/", "/api/jolokia/?p=exec/"} {
			s.expect(by("op", "GET "+path+queueMBean+"/sendTextMessage/body/ann/secret", 403))
		}
		if all := fmt.Sprintf("%+v", s.Changes()); strings.Contains(all, "secret") || !strings.Contains(all, "sendTextMessage") {
			t.Errorf("the audit log has %s", all)
		}
	}
}

// TestEveryRefusedChangeIsAudited expects one record for each refusal, whichever check refuses.
func TestEveryRefusedChangeIsAudited(t *testing.T) {
	changes := []string{
		exec("purge"), "GET /api/jolokia/exec/" + queueMBean + "/purge", "GET /api/jolokia/exec/java.lang:type=Memory/gc", "GET /api/jolokia/write/" + queueMBean + "/Name/x",
		"POST /api/message/orders", "GET /api/message/orders",
	}
	byRole := open(t, true).routes()
	for _, a := range slices.Concat(byRole["operator"], byRole["admin"]) {
		if !strings.Contains(a.path, "/consumed") { // these routes only read
			changes = append(changes, a.method+" "+a.path)
		}
	}
	if len(changes) < 30 {
		t.Fatalf("only %d routes were found", len(changes))
	}
	for name, c := range map[string]struct {
		site *restricted
		by   exchange
	}{
		"role":         {restrictedBy(t, "", ""), exchange{user: "mon"}},
		"slave":        {restrictedBy(t, "", ""), exchange{user: "mon", node: 1}},
		"foreign page": {restrictedBy(t, "", ""), exchange{user: "root", header: "Sec-Fetch-Site: cross-site"}},
		"constraint":   {restrictedBy(t, mapping("/", "admin", "true", ""), ""), exchange{user: "op"}},
	} {
		for _, c.by.request = range changes {
			before := len(c.site.Changes())
			status, _ := c.site.send(c.by)
			records := slices.DeleteFunc(c.site.Changes()[before:], func(r console.Change) bool { return r.Do == "login" })
			if status != 403 || len(records) != 1 || records[0].User != c.by.user || records[0].Err == nil {
				t.Errorf("%s: %s: status %d, records %+v", name, c.by.request, status, records)
			}
		}
	}
}

func TestJSONValuesAreLimited(t *testing.T) {
	s := open(t, true)
	places := func(n int) string { return `{"places":[` + strings.Repeat(`"",`, n) + `""]}` }
	for _, c := range []struct{ path, body, want string }{
		{"/api/v1/queues/a/remove", places(100_000), "JSON values"},
		{"/api/v1/queues/a/messages", `{"properties":{"a":[` + strings.Repeat("0,", 100_000) + `0]}}`, "JSON values"},
		{"/api/v1/queues/a/messages", `{"text":"` + strings.Repeat(`\",[`, 200_000) + `"}`, `"id"`},
		{"/api/jolokia", "[" + strings.Repeat("{},", 60_000) + "{}]", "JSON values"},
		{"/api/jolokia", "[" + strings.Repeat("{},", 1000) + "{}]", "at most 1000"},
		{"/api/jolokia", `{"type":"read","mbean":"*:*","attribute":"` + strings.Repeat("Name,", 1000) + `"}`, "at most 1000"},
	} {
		if _, body := s.do(request{method: "POST", path: c.path, user: "admin", contentType: "application/json", body: c.body}); !strings.Contains(body, c.want) {
			t.Errorf("%s %.40s: got %.200s, want %s", c.path, c.body, body, c.want)
		}
	}
}
