package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

// A testConsole is a running console with its node.
type testConsole struct {
	*station.Station
	t   testing.TB
	url string
	cfg web.Config
}

// open starts a console. If realm is set, the realm has one user for each role. Each password is
// the user name followed by "s".
func open(t testing.TB, realm bool) *testConsole {
	t.Helper()
	var users *access.Users
	if realm {
		users = access.NewUsers()
		for _, role := range []string{"admin", "operator", "monitor", "user", "stranger"} {
			users.Add(role, role+"s", role)
		}
	}
	return openFor(t, users, nil)
}

// openFor starts a console with the given realm users and broker users.
func openFor(t testing.TB, realm *access.Users, guard *access.Guard, changes ...func(*master.Config)) *testConsole {
	t.Helper()
	var own *access.Guard
	if realm != nil {
		own = &access.Guard{Login: realm}
	}
	cfg := web.Config{Scheme: "http", Logger: slog.New(slog.DiscardHandler), Realm: func() *access.Guard { return own },
		Generated: func(password string) bool { return realm == nil && password == "admin" }} // the browser's login
	var serving master.Config
	for _, change := range changes {
		change(&serving)
	}
	if guard != nil {
		cfg.Guard = func() *access.Guard { return guard }
		serving.Access = cfg.Guard
	}
	s := &testConsole{Station: station.New(t, serving), t: t}
	cfg.Model = s.Model
	return s.listen(cfg)
}

// listen starts a server, which receives the following requests.
func (s *testConsole) listen(cfg web.Config) *testConsole {
	t, server := s.t, web.New(cfg)
	s.cfg = cfg
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { server.Run(ctx) })
	running.Go(func() {
		for {
			c, err := port.Accept()
			if err != nil {
				return
			}
			running.Go(func() { server.Serve(ctx, c) })
		}
	})
	t.Cleanup(func() {
		port.Close()
		cancel()
		running.Wait()
	})
	s.url = "http://" + port.Addr().String()
	return s
}

// A request describes an HTTP request of a test.
type request struct {
	method, path, user string // an empty user sends no credentials
	body, contentType  string
	header             map[string]string
	host               string
}

func (s *testConsole) do(a request) (int, string) {
	s.t.Helper()
	if a.method == "" {
		a.method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(s.t.Context(), a.method, s.url+a.path, strings.NewReader(a.body))
	if err != nil {
		s.t.Fatal(err)
	}
	if name, password, ok := strings.Cut(a.user, ":"); ok {
		r.SetBasicAuth(name, password)
	} else if a.user != "" {
		r.SetBasicAuth(a.user, a.user+"s")
	}
	if a.contentType != "" {
		r.Header.Set("Content-Type", a.contentType)
	}
	for k, v := range a.header {
		r.Header.Set(k, v)
	}
	r.Host = a.host
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// routes returns a request for each route in the OpenAPI document, grouped by the required role.
func (s *testConsole) routes() map[string][]request {
	s.t.Helper()
	_, text := s.do(request{path: "/api/v1/openapi.json", user: "monitor"})
	var doc struct {
		Paths map[string]map[string]struct{ Description string }
	}
	if err := json.Unmarshal([]byte(text), &doc); err != nil {
		s.t.Fatal(err)
	}
	all := map[string][]request{}
	for path, methods := range doc.Paths {
		for method, o := range methods {
			role := strings.TrimSuffix(strings.TrimPrefix(o.Description, "Requires the role "), ".")
			path := strings.NewReplacer("{name}", "orders", "{id}", "x", "{place}", "0-1-0").Replace(path)
			all[role] = append(all[role], request{method: strings.ToUpper(method), path: "/api/v1" + path, contentType: "application/json", body: "{}"})
		}
	}
	return all
}

// TestLoginAndRoleAreRequired requests every route without a login, without a role, and with an
// insufficient role.
func TestLoginAndRoleAreRequired(t *testing.T) { directAndThroughSlave(t, testLoginAndRoleAreRequired) }

func testLoginAndRoleAreRequired(t *testing.T, s *testConsole) {
	s.Send(t, "orders", "1")
	byRole := s.routes()
	if len(byRole["monitor"]) < 10 || len(byRole["operator"]) < 10 || len(byRole["admin"]) < 8 {
		t.Fatalf("the document has %d, %d and %d routes", len(byRole["monitor"]), len(byRole["operator"]), len(byRole["admin"]))
	}
	const queue = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders"
	byRole["monitor"] = append(byRole["monitor"], request{path: "/metrics"}, request{path: "/api/jolokia/read/" + queue}, request{path: "/admin/xml/queues.jsp"}, request{path: "/admin/xml/topics.jsp"}, request{path: "/admin/xml/subscribers.jsp"}, request{path: "/admin/queueBrowse/orders"},
		request{path: "/api/jolokia/list"}, request{path: "/api/jolokia/search/*:*"}, request{path: "/api/jolokia/exec/" + queue + "/browse()"})
	byRole["operator"] = append(byRole["operator"], request{path: "/api/message/orders?type=queue&readTimeout=0"}, request{method: "POST", path: "/api/message/orders?type=queue", body: "x"})
	refused := func(code int, body string) bool {
		return code == http.StatusForbidden || strings.Contains(body, `"status":403`)
	}
	for role, all := range byRole {
		for _, a := range all {
			if code, body := s.do(a); code != http.StatusUnauthorized {
				t.Errorf("%s %s without a login: %d %s", a.method, a.path, code, body)
			}
			a.user = "stranger"
			if code, body := s.do(a); !refused(code, body) {
				t.Errorf("%s %s without a role: %d %s", a.method, a.path, code, body)
			}
			if role == "monitor" {
				continue
			}
			a.user = "monitor"
			if code, body := s.do(a); !refused(code, body) {
				t.Errorf("%s %s by a monitor: %d %s", a.method, a.path, code, body)
			}
		}
	}
	for _, op := range []string{"purge", "pause", "removeMatchingMessages/TRUE", "sendTextMessage/x", "resetStatistics", "retryMessages"} {
		if code, body := s.do(request{path: "/api/jolokia/exec/" + queue + "/" + op, user: "monitor"}); !refused(code, body) {
			t.Errorf("%s by a monitor: %d %s", op, code, body)
		}
	}
	if d, _ := s.Broker.Destination(destination("orders")); d.Pending != 1 || d.Paused {
		t.Errorf("the queue has changed: %+v", d)
	}
	for _, c := range s.Changes() {
		if c.Err == nil && !strings.HasPrefix(c.Do, "login") {
			t.Errorf("%+v succeeded", c)
		}
	}
}

// TestCrossSiteRequestsChangeNothing sends the headers that a browser sends for pages of other
// sites and for the console's own pages.
func TestCrossSiteRequestsChangeNothing(t *testing.T) {
	directAndThroughSlave(t, testCrossSiteRequestsChangeNothing)
}

func testCrossSiteRequestsChangeNothing(t *testing.T, s *testConsole) {
	s.Send(t, "orders", "1")
	own, _ := url.Parse(s.url)
	const browser = "Mozilla/5.0 (X11; Linux x86_64)"
	const purge = "/api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders/resetStatistics"
	for _, c := range []struct {
		name   string
		method string
		header map[string]string
		ok     bool
	}{
		{"an image of another site", "GET", map[string]string{"User-Agent": browser, "Referer": "http://evil.example/"}, false},
		{"an image of a site that sends no Referer", "GET", map[string]string{"User-Agent": browser}, false},
		{"a link in a mail", "GET", map[string]string{"User-Agent": browser, "Sec-Fetch-Site": "none"}, false},
		{"a form of another site", "POST", map[string]string{"User-Agent": browser, "Origin": "http://evil.example"}, false},
		{"a page in a sandbox", "POST", map[string]string{"User-Agent": browser, "Origin": "null"}, false},
		{"another port of this host", "POST", map[string]string{"User-Agent": browser, "Origin": "http://" + own.Hostname() + ":1", "Sec-Fetch-Site": "same-site"}, false},
		{"a page on another port of localhost", "GET", map[string]string{"User-Agent": browser, "Referer": "http://localhost:3000/"}, false},
		{"a page on localhost", "POST", map[string]string{"User-Agent": browser, "Origin": "http://localhost"}, false},
		{"an image of another site, through a proxy", "GET", map[string]string{"User-Agent": browser, "X-Forwarded-For": "192.0.2.1", "Referer": "http://evil.example/"}, false},
		{"a script with any Origin", "POST", map[string]string{"Origin": "localhost"}, true},
		{"Node's fetch", "POST", map[string]string{"User-Agent": "node", "Sec-Fetch-Mode": "cors"}, true},
		{"PowerShell", "GET", map[string]string{"User-Agent": "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1"}, true},
		{"our own page", "POST", map[string]string{"User-Agent": browser, "Origin": s.url, "Sec-Fetch-Site": "same-origin"}, true},
		{"our own page in an old browser", "POST", map[string]string{"User-Agent": browser, "Origin": s.url}, true},
		{"a script", "GET", nil, true},
		{"a script for ActiveMQ", "GET", map[string]string{"Origin": "http://localhost"}, true},
	} {
		before := len(s.Changes())
		a := request{path: purge, user: "admin", header: c.header}
		if c.method == "POST" {
			a = request{method: "POST", path: "/api/v1/queues/orders/pause", user: "admin", header: c.header}
		}
		code, body := s.do(a)
		done := code/100 == 2 && !strings.Contains(body, `"status":403`)
		if done != c.ok {
			t.Errorf("%s: %d %s", c.name, code, body)
		}
		for _, change := range s.Changes()[before:] {
			if (change.Err == nil) != c.ok && change.Do != "login" {
				t.Errorf("%s: %+v", c.name, change)
			}
		}
	}
	if code, body := s.do(request{path: "/api/message/orders?type=queue", user: "user", header: map[string]string{"User-Agent": browser}}); code != 403 {
		t.Errorf("a cross-site image request consumed a message: %d %s", code, body)
	}
}

// TestHealth requests the health checks without a login, as a load balancer does.
func TestHealth(t *testing.T) {
	s := open(t, true)
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/leaderz": 200} {
		if code, body := s.do(request{path: path}); code != want || body != "master\n" {
			t.Errorf("%s of a master: %d %q", path, code, body)
		}
	}
	s.Demote()
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/leaderz": 503} {
		if code, body := s.do(request{path: path}); code != want || body != "slave\n" {
			t.Errorf("%s of a slave: %d %q", path, code, body)
		}
	}
	if code, body := s.do(request{path: "/api/v1/queues", user: "monitor"}); code != 503 || !strings.Contains(body, "the master is node1:61619") {
		t.Errorf("the slave's response does not name the master: %d %s", code, body)
	}
}

// TestFeeds checks the XML feeds that Telegraf, Datadog and shell scripts read.
func TestFeeds(t *testing.T) {
	s := open(t, true)
	s.Send(t, `a<b>&"c"`, "1")
	_, body := s.do(request{path: "/admin/xml/queues.jsp", user: "monitor"})
	for _, want := range []string{"<queues>", `<queue name="a&lt;b&gt;&amp;&#34;c&#34;">`, `<stats size="1" consumerCount="0" enqueueCount="1" dequeueCount="0">`} {
		if !strings.Contains(body, want) {
			t.Errorf("%s is not in %s", want, body)
		}
	}
	if err := s.Broker.CreateDurable(t.Context(), store.Subscription{Client: "app", Name: "sub", Topic: "news"}); err != nil {
		t.Fatal(err)
	}
	if _, body := s.do(request{path: "/admin/xml/topics.jsp", user: "monitor"}); !strings.Contains(body, `consumerCount="1"`) { // as in ActiveMQ, an inactive subscriber counts too
		t.Errorf("a durable subscriber is not among the consumers: %s", body)
	}
}

// TestBinaryMessageByHTTP checks that the response to a binary body has its raw bytes, because
// the request consumes the message.
func TestBinaryMessageByHTTP(t *testing.T) {
	s := open(t, true)
	for _, m := range []message.Message{{Format: message.Text}, {Format: message.Bytes}, {Format: message.Object, Encoding: message.OpenWire}} {
		m.Destination, m.Body = destination("binary"), []byte("<?\xff?>\x00")
		if _, err := s.Broker.Post(t.Context(), &m); err != nil {
			t.Fatal(err)
		}
		if code, body := s.do(request{path: "/api/message/binary?type=queue&readTimeout=20000", user: "user"}); code != 200 || body != string(m.Body) {
			t.Errorf("format %d: %d %q, want %q", m.Format, code, body, m.Body)
		}
	}
}

// TestTextByHTTP checks that a response omits only an XML declaration.
func TestTextByHTTP(t *testing.T) {
	s := open(t, true)
	for _, c := range []struct{ declaration, text string }{
		{`<?xml version="1.0" encoding="UTF-16"?>`, "<a/>"},
		{"", `<?xml-stylesheet href="a.xsl"?><a/>`},
		{"", "<?php echo 1; ?> text"},
		{"", "<?php echo 1;"},
		{"", `<?xml version="1.0"`},
	} {
		s.Send(t, "texts", c.declaration+c.text)
		if code, body := s.do(request{path: "/api/message/texts?type=queue", user: "user"}); code != 200 || body != c.text {
			t.Errorf("%d %q, want %q", code, body, c.text)
		}
	}
}

// TestUploadedBody sends a message as curl -F body=@order.json does.
func TestUploadedBody(t *testing.T) {
	s := open(t, true)
	const path, text = "/api/message/orders?type=queue", `{"order": 17}`
	form := "--b\r\nContent-Disposition: form-data; name=body; filename=order.json\r\n\r\n" + text + "\r\n--b--\r\n"
	if code, body := s.do(request{method: "POST", path: path, body: form, contentType: "multipart/form-data; boundary=b", user: "user"}); code != 200 {
		t.Fatalf("%d %s", code, body)
	}
	if code, body := s.do(request{path: path, user: "user"}); code != 200 || body != text {
		t.Errorf("%d %q, want %q", code, body, text)
	}
}

// TestMessages sends and receives as shell scripts do.
func TestMessages(t *testing.T) {
	s := open(t, true)
	form := "application/x-www-form-urlencoded"
	if code, body := s.do(request{method: "POST", path: "/api/message/orders?type=queue&JMSPriority=7&colour=red", body: "body=hello", contentType: form, user: "user"}); code != 200 || body != "Message sent" {
		t.Fatalf("%d %s", code, body)
	}
	if code, body := s.do(request{method: "POST", path: "/api/message?destination=queue://orders", body: "<a/>", contentType: "text/xml", user: "admin"}); code != 200 {
		t.Fatalf("%d %s", code, body)
	}
	for _, want := range []string{"hello", "<a/>"} {
		if code, body := s.do(request{path: "/api/message/orders?type=queue&readTimeout=20000", user: "user"}); code != 200 || body != want {
			t.Errorf("%d %q, want %q", code, body, want)
		}
	}
	if code, _ := s.do(request{path: "/api/message/orders?type=queue&readTimeout=1", user: "user"}); code != 204 {
		t.Errorf("an empty queue: %d", code)
	}
	if d, _ := s.Broker.Destination(destination("orders")); d.Pending != 0 {
		t.Errorf("%d messages are left", d.Pending)
	}
	for _, wrong := range []string{"/api/message", "/api/message/orders?type=queue&JMSPriority=x", "/api/message?destination=ftp://x"} {
		if code, body := s.do(request{method: "POST", path: wrong, user: "user"}); code != 400 {
			t.Errorf("%s: %d %s", wrong, code, body)
		}
	}
}

// TestUnreadableParametersAreRefused checks that a request does not run without one of its parameters.
func TestUnreadableParametersAreRefused(t *testing.T) {
	s := open(t, true)
	s.Send(t, "orders", "1")
	const form, orders = "application/x-www-form-urlencoded", "/api/message/orders?type=queue"
	for _, r := range []request{
		{method: "POST", path: orders, body: "body=100%", contentType: form},
		{method: "POST", path: orders + "&body=100%"},
		{method: "GET", path: orders + "&destination=a%"},
		{method: "DELETE", path: "/api/v1/queues/orders/groups?group=a%"},
		{method: "DELETE", path: "/api/v1/queues/orders/selectors?selector=a+LIKE+'b%'"},
	} {
		r.user = "admin"
		if code, body := s.do(r); code != 400 || !strings.Contains(body, "%25") {
			t.Errorf("%s %s %s: %d %s", r.method, r.path, r.body, code, body)
		}
	}
}

// TestUnsubscribeKeepsNextMessage checks that a client that unsubscribes does not consume a message
// it never received.
func TestUnsubscribeKeepsNextMessage(t *testing.T) {
	s := open(t, true)
	s.Send(t, "orders", "1")
	s.Send(t, "orders", "2")
	if code, body := s.do(request{path: "/api/message/orders?type=queue&clientId=c", user: "user"}); code != 200 || body != "1" {
		t.Fatalf("%d %s", code, body)
	}
	if code, _ := s.do(request{method: "POST", path: "/api/message?action=unsubscribe&clientId=c", user: "user"}); code != 200 {
		t.Fatalf("unsubscribe: %d", code)
	}
	deadline := time.Now().Add(5 * time.Minute)
	for {
		if code, body := s.do(request{path: "/api/message/orders?type=queue&readTimeout=1000", user: "user"}); code == 200 {
			if body != "2" {
				t.Errorf("got %q", body)
			}
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for the second message")
		}
	}
}

// TestTopicsOfOneClient checks that each topic subscription of a client id keeps its message until
// the next request for that topic.
func TestTopicsOfOneClient(t *testing.T) {
	s := open(t, true)
	from := func(topic string, wait time.Duration) request {
		return request{path: fmt.Sprintf("/api/message/%s?clientId=c&readTimeout=%d", topic, wait.Milliseconds()), user: "user"}
	}
	topics := []string{"a", "b", "c"}
	for _, topic := range topics {
		if code, body := s.do(from(topic, 0)); code != 204 {
			t.Fatalf("nothing was sent to %s yet: %d %s", topic, code, body)
		}
	}
	for _, topic := range topics {
		m := &message.Message{Destination: message.Destination{Kind: message.Topic, Name: topic}, Format: message.Text, Body: []byte("to " + topic)}
		if _, err := s.Broker.Post(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	for _, topic := range slices.Backward(topics) {
		if code, body := s.do(from(topic, 20*time.Second)); code != 200 || body != "to "+topic {
			t.Errorf("%s: %d %q", topic, code, body)
		}
	}
	if code, _ := s.do(request{method: "POST", path: "/api/message?action=unsubscribe&clientId=c", user: "user"}); code != 200 || s.Broker.ConnectionCount() != 0 {
		t.Errorf("unsubscribe: %d, and %d connections are left", code, s.Broker.ConnectionCount())
	}
}

// TestTopicOfAClientThatHangsUp checks that a client that cancels a request does not miss topic
// messages sent before its next request.
func TestTopicOfAClientThatHangsUp(t *testing.T) {
	s := open(t, true)
	ctx, hangUp := context.WithCancel(t.Context())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/api/message/news?clientId=c", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("user", "users")
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if resp, err := http.DefaultClient.Do(r); err == nil {
			resp.Body.Close()
			t.Errorf("got a response although no message was sent: %s", resp.Status)
		}
	}()
	until := func(event string, ready func() bool) {
		for deadline := time.Now().Add(5 * time.Minute); !ready(); runtime.Gosched() {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting for %s", event)
			}
		}
	}
	news := message.Destination{Kind: message.Topic, Name: "news"}
	until("the subscription", func() bool { d, _ := s.Broker.Destination(news); return d.Consumers == 1 })
	hangUp()
	<-ended
	until("the end of the request", func() bool { // after that, the client id can be used again
		code, _ := s.do(request{path: "/api/message/other?clientId=c&readTimeout=0", user: "user"})
		return code == http.StatusNoContent
	})
	if _, err := s.Broker.Post(t.Context(), &message.Message{Destination: news, Format: message.Text, Body: []byte("hello")}); err != nil {
		t.Fatal(err)
	}
	if code, body := s.do(request{path: "/api/message/news?clientId=c&readTimeout=5000", user: "user"}); code != 200 || body != "hello" {
		t.Errorf("%d %q", code, body)
	}
}

// TestBrokerUserPermissions checks that a monitor without broker permissions cannot send or receive
// by any route. This includes a user with an empty password.
func TestBrokerUserPermissions(t *testing.T) {
	users := access.NewUsers()
	users.Add("ann", "secret", "monitors")
	users.Add("guest", "", "monitors")
	s := openFor(t, nil, &access.Guard{Login: users, Permissions: &access.Permissions{}})
	s.Send(t, "orders", "1")
	for _, user := range []string{"ann:secret", "guest:"} {
		if code, body := s.do(request{path: "/api/v1/queues/orders", user: user}); code != http.StatusNotFound {
			t.Errorf("%s sees the queue: %d %s", user, code, body)
		}
		for _, a := range []request{
			{method: "POST", path: "/api/message/orders?type=queue", body: "x"},
			{path: "/api/message/orders?type=queue&readTimeout=0"},
			{path: "/api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders/sendTextMessage/x"},
		} {
			a.user = user
			if code, body := s.do(a); code != http.StatusForbidden && !strings.Contains(body, `"status":404`) { // Jolokia has no MBean for the queue
				t.Errorf("%s %s by %s: %d %s", a.method, a.path, user, code, body)
			}
		}
	}
	if d, _ := s.Broker.Destination(destination("orders")); d.Pending != 1 {
		t.Errorf("the queue has %d messages, want 1", d.Pending)
	}
}

// As in ActiveMQ, timeToLive is an ordinary property at /api/message.
func TestTimeToLiveParameters(t *testing.T) {
	s := open(t, true)
	for name, expires := range map[string]bool{"JMSTimeToLive": true, "timeToLive": false} {
		if code, body := s.do(request{method: "POST", path: "/api/message/" + name + "?type=queue&body=x&" + name + "=86400000", user: "user"}); code != 200 {
			t.Fatalf("%s: %d %s", name, code, body)
		}
		_, body := s.do(request{path: "/api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=" + name + "/browse()", user: "user"})
		var answer struct {
			Value []struct {
				JMSExpiration  int64
				PropertiesText string
			}
		}
		if err := json.Unmarshal([]byte(body), &answer); err != nil || len(answer.Value) != 1 {
			t.Fatalf("%s: %v: %s", name, err, body)
		}
		if m := answer.Value[0]; (m.JMSExpiration != 0) != expires || strings.Contains(m.PropertiesText, name+"=86400000") == expires {
			t.Errorf("%s: got %+v", name, m)
		}
	}
}
