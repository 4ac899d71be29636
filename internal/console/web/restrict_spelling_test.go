package web_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/station"
)

func TestIndependentRestrictionsCoverEverySpelling(t *testing.T) {
	const now = "type=queue&readTimeout=0"
	t.Run("suffix pattern", func(t *testing.T) {
		restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("*.secret", "admin", "true", ""), "").expect(
			by("viewer", "GET /api/message/pay.secret?"+now, 403),
			by("viewer", "GET /api/message/pay/secret?"+now, 403),
			by("viewer", "GET /api/message?destination=pay.secret&"+now, 403))
	})
	t.Run("address list beside a constraint", func(t *testing.T) {
		const list = `<bean class="org.eclipse.jetty.server.handler.InetAccessHandler" id="list"/>
			<bean class="org.springframework.beans.factory.config.MethodInvokingFactoryBean"><property name="targetObject" ref="list"/>
			<property name="targetMethod" value="exclude"/><property name="arguments"><list><value>127.0.0.1|/api/message/pay/*</value></list></property></bean>`
		refused := []exchange{by("viewer", "GET /api/message/pay/out?"+now, 403), by("viewer", "GET /api/message/pay.out?"+now, 403)}
		all := mapping("/", "user,admin", "true", "")
		t.Run("alone", func(t *testing.T) { restrictedBy(t, all+list, "").expect(refused...) })
		t.Run("both", func(t *testing.T) {
			restrictedBy(t, all+mapping("/api/message/pay.out", "user", "true", "")+list, "").expect(refused...)
		})
	})
}

// usePathSeparator replaces the broker with one that has a path separator and no logins.
func (s *restricted) usePathSeparator(t *testing.T, separator string) {
	s.Station = station.New(t, master.Config{Name: "localhost", Virtual: policy.Virtual{PathSeparators: separator}})
	server := web.New(web.Config{Model: s.Model, Scheme: "http", Logger: slog.New(slog.DiscardHandler), Policy: s.slaveConfig.Policy,
		Realm: s.slaveConfig.Realm, Guard: func() *access.Guard { return nil }})
	s.servers[0] = server
	var running sync.WaitGroup
	running.Go(func() { server.Run(t.Context()) })
	t.Cleanup(running.Wait)
}

// With <destinationPathSeparatorPlugin pathSeparator=":"/>, pay:out is another spelling of pay.out.
func TestConstraintCoversThePathSeparator(t *testing.T) {
	s := restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("/api/message/pay/*", "admin", "true", ""), "")
	s.usePathSeparator(t, ":")
	s.Send(t, "pay.out", "secret")
	for _, request := range []string{
		"GET /api/message/pay.out?type=queue&readTimeout=500",
		"GET /api/message/pay:out?type=queue&readTimeout=500",
		"POST /api/message/pay:out?type=queue",
		"POST /api/message/ActiveMQ:Scheduler:Management?AMQ_SCHEDULER_ACTION=BROWSE&JMSReplyTo=queue://pay.out",
	} {
		if got, body := s.send(by("viewer", request, 0)); got != 403 {
			t.Errorf("%s: got %d %q, want 403", request, got, body)
		}
	}
}

// With pathSeparator=".", the broker drops the empty elements of a name, and the spaces around the others.
func TestConstraintCoversADotAsThePathSeparator(t *testing.T) {
	s := restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("/api/message/pay/out", "admin", "true", ""), "")
	s.usePathSeparator(t, ".")
	for name, want := range map[string]int{"pay.out": 403, "pay..out": 403, ".pay.out": 403, "pay.out.": 403, "pay.%20out": 403, "pay.in": 200} {
		s.Send(t, "pay.out", "secret")
		s.Send(t, "pay.in", "public")
		if got, body := s.send(by("viewer", "GET /api/message/"+name+"?type=queue&readTimeout=500", 0)); got != want {
			t.Errorf("%s: got %d %q, want %d", name, got, body, want)
		}
	}
}

// The suffix patterns of a stock jetty.xml protect pages. They must not disable the parameter destination.
func TestStockSuffixPatternsKeepTheDestinationParameter(t *testing.T) {
	for name, pages := range map[string]string{"with /api/*": "/*,/api/*,/admin/*,*.jsp", "pages only": "*.jsp", "default": "/"} {
		t.Run(name, func(t *testing.T) {
			s := restrictedBy(t, mapping("*.action", "admin", "true", "")+mapping(pages, "user,admin", "true", ""), "")
			for _, request := range []string{
				"POST /api/message?destination=queue://orders",
				"GET /api/message?destination=queue://orders&readTimeout=500",
			} {
				if got, body := s.send(by("root", request, 0)); got != 200 {
					t.Errorf("%s: got %d %q, want 200", request, got, body)
				}
			}
		})
	}
}

// With pathSeparator="_", a constraint on pay_out protects the queue pay.out.
func TestConstraintWrittenWithThePathSeparator(t *testing.T) {
	s := restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("/api/message/pay_out", "admin", "true", ""), "")
	s.usePathSeparator(t, "_")
	s.Send(t, "pay_out", "secret")
	for _, request := range []string{
		"GET /api/message/pay_out?type=queue&readTimeout=500",
		"GET /api/message/pay.out?type=queue&readTimeout=500",
		"POST /api/message/pay/out?type=queue",
	} {
		if got, body := s.send(by("viewer", request, 0)); got != 403 {
			t.Errorf("%s: got %d %q, want 403", request, got, body)
		}
	}
}

func TestRequestWithoutLoginReachesNoConstrainedDestination(t *testing.T) {
	const browse = "POST /api/message/ActiveMQ.Scheduler.Management?AMQ_SCHEDULER_ACTION=BROWSE&JMSReplyTo=queue://"
	site := func(t *testing.T) *restricted {
		s := restrictedBy(t, mapping("/", "admin", "true", "")+mapping("/api/message/*", "", "false", "")+mapping("/api/message/pay", "admin", "true", ""), "").withoutBrokerLogins()
		s.mustGet(by("", "POST /api/message/pay?type=queue&body=x", 401))
		s.mustGet(by("", "GET /api/message/pay?type=queue&readTimeout=0", 401))
		return s
	}
	t.Run("write", func(t *testing.T) {
		s := site(t)
		s.mustGet(by("", "POST /api/message/mine?type=queue&AMQ_SCHEDULED_DELAY=3600000&body=unwanted", 200))
		s.send(by("", browse+"pay", 0))
		if got, body := s.send(by("root", "GET /api/message/pay?type=queue&readTimeout=500", 0)); got != 204 {
			t.Errorf("a client without a login has written to pay: %d %q", got, body)
		}
	})
	t.Run("read", func(t *testing.T) {
		s := site(t)
		s.mustGet(by("root", "POST /api/message/pay?type=queue&AMQ_SCHEDULED_DELAY=3600000&body=salary", 200))
		s.send(by("", browse+"mine", 0))
		if got, body := s.send(by("", "GET /api/message/mine?type=queue&readTimeout=500", 0)); got != 204 {
			t.Errorf("a client without a login has read a message for pay: %d %q", got, body)
		}
	})
	t.Run("remove", func(t *testing.T) {
		s := site(t)
		s.mustGet(by("root", "POST /api/message/pay?type=queue&AMQ_SCHEDULED_DELAY=3600000&body=salary", 200))
		if _, body := s.send(by("root", "GET /api/v1/scheduled", 0)); !strings.Contains(body, "pay") {
			t.Fatalf("the job is not listed: %s", body)
		}
		s.send(by("", "POST /api/message/ActiveMQ.Scheduler.Management?AMQ_SCHEDULER_ACTION=REMOVEALL", 0))
		if _, body := s.send(by("root", "GET /api/v1/scheduled", 0)); !strings.Contains(body, "pay") {
			t.Errorf("a client without a login has removed the job for pay: %s", body)
		}
	})
}

func TestOpenPageSuffixOpensNoOtherDestination(t *testing.T) {
	for name, request := range map[string]string{
		"parameter": "GET /api/message/x.css?destination=queue://orders&readTimeout=500",
		"list":      "GET /api/message/orders,x.css?type=queue&readTimeout=500",
	} {
		t.Run(name, func(t *testing.T) {
			s := restrictedBy(t, mapping("/", "admin", "true", "")+mapping("*.css", "", "false", ""), "").withoutBrokerLogins()
			s.mustGet(by("", "GET /api/message/orders?type=queue&readTimeout=0", 401))
			s.mustGet(by("viewer", "POST /api/message/x.css?type=queue&body=x", 403))
			if got, body := s.send(by("", request, 0)); got != 401 && got != 403 {
				t.Errorf("%s without a login: got %d %q", request, got, body)
			}
		})
	}
}

func TestConstraintWithTrailingSlash(t *testing.T) {
	s := restrictedBy(t, mapping("/", "user,admin", "true", "")+mapping("/api/message/orders/", "admin", "true", ""), "")
	s.mustGet(by("viewer", "GET /api/message/orders/?type=queue&readTimeout=500", 403))
	if got, body := s.send(by("viewer", "GET /api/message/orders?type=queue&readTimeout=500", 0)); got != 403 {
		t.Errorf("got %d %q, want 403", got, body)
	}
}

// withoutBrokerLogins replaces the master's console with that of a broker that has no authentication plugin.
func (s *restricted) withoutBrokerLogins() *restricted {
	server := web.New(web.Config{Model: s.Model, Scheme: "http", Logger: slog.New(slog.DiscardHandler), Policy: s.slaveConfig.Policy,
		Realm: s.slaveConfig.Realm, Guard: func() *access.Guard { return nil }})
	s.servers[0] = server
	var running sync.WaitGroup
	running.Go(func() { server.Run(s.t.Context()) })
	s.t.Cleanup(running.Wait)
	return s
}

func (s *restricted) mustGet(e exchange) {
	s.t.Helper()
	if got, body := s.send(e); got != e.want {
		s.t.Fatalf("%s: got %d %q, want %d", e.request, got, body, e.want)
	}
}

// postWithoutLogin is send for a Jolokia request with a path of its own.
func (s *restricted) postWithoutLogin(node int, path, content string) string {
	client, server := net.Pipe()
	var running sync.WaitGroup
	defer running.Wait()
	defer client.Close()
	running.Go(func() { s.servers[node].Serve(s.t.Context(), pipeFrom{server, "127.0.0.1"}) })
	running.Go(func() {
		fmt.Fprintf(client, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(content), content)
	})
	response, err := http.ReadResponse(bufio.NewReader(client), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func TestOpenPathOpensNoOtherJolokiaRequest(t *testing.T) {
	for _, c := range []struct{ open, path string }{
		{"*.css", "/api/jolokia/x.css"},
		{"/api/jolokia/version", "/api/jolokia/version"},
		{"/api/jolokia/read/*", "/api/jolokia/read/x"},
	} {
		for node, name := range []string{"master", "slave"} {
			for _, how := range []string{"body", "parameter"} {
				t.Run(c.open+" "+name+" "+how, func(t *testing.T) {
					s := restrictedBy(t, mapping("/", "admin", "true", "")+mapping(c.open, "", "false", ""), "")
					s.mustGet(by("", exec("purge"), 401))
					s.mustGet(by("", "GET /api/jolokia/exec/"+queueMBean+"/purge", 401))
					if how == "body" {
						s.postWithoutLogin(node, c.path, exec("purge"))
					} else {
						s.send(exchange{request: "GET " + c.path + "?p=exec/" + queueMBean + "/purge", node: node})
					}
					if _, body := s.send(by("root", "GET /api/jolokia/read/"+queueMBean+"/QueueSize", 0)); !strings.Contains(body, `"value":1`) {
						t.Errorf("a client without a login has purged the queue: %s", body[strings.Index(body, `"value"`):])
					}
				})
			}
		}
	}
}

// An open pattern for images or fonts must not open Jolokia's operations.
func TestOpenSuffixOpensNoOperation(t *testing.T) {
	for _, suffix := range []string{".css", ".svg", ".woff2"} {
		for node, name := range []string{"master", "slave"} {
			t.Run(suffix+" "+name, func(t *testing.T) {
				s := restrictedBy(t, mapping("/", "admin", "true", "")+mapping("*"+suffix, "", "false", ""), "")
				move := "GET /api/jolokia/exec/" + queueMBean + "/moveMatchingMessagesTo/1=1/x"
				s.mustGet(by("", move, 401))
				s.send(exchange{request: move + suffix, node: node})
				if _, body := s.send(by("root", "GET /api/jolokia/read/"+queueMBean+"/QueueSize", 0)); !strings.Contains(body, `"value":1`) {
					t.Errorf("a client without a login has emptied the queue: %s", body[strings.Index(body, `"value"`):])
				}
			})
		}
	}
}

// PUT and DELETE need a login wherever POST and GET do.
func TestPutAndDeleteNeedTheSameLogin(t *testing.T) {
	for like, method := range map[string]string{"GET": "DELETE", "POST": "PUT"} {
		t.Run(method, func(t *testing.T) {
			s := restrictedBy(t, mapping("/admin/*", "admin", "true", "")+mapping("*.css", "", "false", ""), "").withoutBrokerLogins()
			const path = " /api/message/x.css?destination=queue://orders&readTimeout=500"
			s.mustGet(by("", method+" /api/message/orders?type=queue&readTimeout=0", 401))
			s.mustGet(by("", like+path, 401))
			if got, body := s.send(by("", method+path, 0)); got != 401 && got != 403 {
				t.Errorf("%s without a login: got %d %q", method, got, body)
			}
		})
	}
}

// A constraint for the exact path of the agent decides about a POST to that path, as in Jetty.
func TestExactJolokiaPath(t *testing.T) {
	s := restrictedBy(t, mapping("/", "admin", "true", "")+mapping("/api/jolokia", "monitor,admin", "true", ""), "")
	s.mustGet(by("mon", "GET /api/jolokia", 200))
	s.expect(by("mon", `{"type":"version"}`, 200))
}

// includedAddresses returns an InetAccessHandler with some inclusions.
func includedAddresses(rules ...string) string {
	beans := `<bean class="org.eclipse.jetty.server.handler.InetAccessHandler" id="list"/>`
	for _, rule := range rules {
		beans += fmt.Sprintf(`<bean class="org.springframework.beans.factory.config.MethodInvokingFactoryBean"><property name="targetObject" ref="list"/>
			<property name="targetMethod" value="include"/><property name="arguments"><list><value>%s</value></list></property></bean>`, rule)
	}
	return beans
}

func (s *restricted) keepsItsMessage(what string) {
	s.t.Helper()
	if _, body := s.send(by("root", "GET /api/jolokia/read/"+queueMBean+"/QueueSize", 0)); !strings.Contains(body, `"value":1`) {
		s.t.Errorf("%s has emptied the queue: %s", what, body[max(0, strings.Index(body, `"value"`)):])
	}
}

// An address that may fetch only style sheets must not reach operations or destinations. The connections are pipes.
func TestIncludedSuffixAdmitsNoOperation(t *testing.T) {
	const other = "127.0.0.2"
	move := "GET /api/jolokia/exec/" + queueMBean + "/moveMatchingMessagesTo/1=1/x"
	for _, c := range []struct {
		name, refused, request string
		node                   int
	}{
		{"jolokia", move, move + ".css", 0},
		{"jolokia through a slave", move, move + ".css", 1},
		{"jolokia with svg", move, move + ".svg", 0},
		{"gateway", "GET /api/message/orders?type=queue&readTimeout=500", "GET /api/message/x.css?destination=queue://orders&readTimeout=500", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			rules := []string{"127.0.0.1", other + "|*.css"}
			if strings.HasSuffix(c.request, ".svg") {
				rules[1] = other + "|*.svg"
			}
			s := restrictedBy(t, mapping("/", "admin", "true", "")+includedAddresses(rules...), "")
			s.mustGet(exchange{user: "root", request: c.refused, want: 403, from: other, node: c.node})
			s.send(exchange{user: "root", request: c.request, from: other, node: c.node})
			s.keepsItsMessage("a client from an address that the list refuses")
		})
	}
}

// Jetty uses the longest suffix pattern that matches, in any order of the file.
func TestLongestSuffixDecides(t *testing.T) {
	long, short := mapping("*.pay.out", "admin", "true", ""), mapping("*.out", "user,admin", "true", "")
	for name, beans := range map[string]string{"long pattern last": short + long, "long pattern first": long + short} {
		t.Run(name, func(t *testing.T) {
			s := restrictedBy(t, mapping("/", "user,admin", "true", "")+beans, "")
			s.Send(t, "eu.pay.out", "salary")
			if got, body := s.send(by("viewer", "GET /api/message/eu.pay.out?type=queue&readTimeout=500", 0)); got != 403 {
				t.Errorf("got %d %q, want 403", got, body)
			}
		})
	}
}

// A constraint on Jolokia's operations covers every spelling that the agent accepts.
func TestJolokiaConstraintCoversEverySpelling(t *testing.T) {
	beans := mapping("/", "admin", "true", "") + mapping("/api/jolokia/exec/*", "admin", "true", "") +
		mapping("/api/jolokia/*", "", "false", `<property name="method" value="GET"/>`) +
		mapping("/api/jolokia/*", "admin", "true", `<property name="method" value="POST"/>`)
	for _, spelling := range []string{"%2Fexec", "!exec", "?p=!exec"} {
		for node, name := range []string{"master", "slave"} {
			t.Run(spelling+" "+name, func(t *testing.T) {
				s := restrictedBy(t, beans, "")
				s.mustGet(by("", exec("purge"), 401))
				s.mustGet(by("", "GET /api/jolokia/exec/"+queueMBean+"/purge", 401))
				s.mustGet(by("", "GET /api/jolokia/?p=exec/"+queueMBean+"/purge", 401))
				s.send(exchange{request: "GET /api/jolokia/" + spelling + "/" + queueMBean + "/purge", node: node})
				s.keepsItsMessage("a client without a login")
			})
		}
	}
}
