package consoles

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const (
	broker = "org.apache.activemq:type=Broker,brokerName=localhost"
	queue  = broker + ",destinationType=Queue,destinationName=q"
)

// A request is sent to both brokers. If ActiveMQ refuses the request because of the client's
// address or user, Quorate must also refuse its own route, which the field own names.
type request struct{ method, path, body, own string }

func post(format string, args ...any) request {
	return request{method: "POST", path: "/api/jolokia/", body: fmt.Sprintf(format, args...)}
}

var requests = []request{
	{method: "GET", path: "/"},
	{method: "GET", path: "/admin/"},
	{method: "GET", path: "/admin/xml/queues.jsp"},
	{method: "GET", path: "/admin/queues.jsp", own: "GET /api/v1/queues"},
	{method: "POST", path: "/admin/purgeDestination.action", own: "POST /api/v1/queues/q/purge"},
	{method: "POST", path: "/api/message/q?type=queue&body=text"},
	{method: "GET", path: "/api/message/q?type=queue&readTimeout=1&oneShot=true"},
	{method: "GET", path: "/api/jolokia/version", own: "GET /metrics"},
	{method: "GET", path: "/api/jolokia/read/" + broker + "/BrokerName"},
	post(`{"type":"version"}`),
	post(`{"type":"search","mbean":%q}`, broker),
	post(`{"type":"read","mbean":%q,"attribute":"BrokerName"}`, broker),
	post(`{"type":"read","mbean":"java.lang:type=Memory","attribute":"HeapMemoryUsage"}`),
	post(`{"type":"exec","mbean":"java.lang:type=Memory","operation":"gc"}`),
	post(`{"type":"exec","mbean":%q,"operation":"addQueue","arguments":["q"]}`, broker),
	post(`{"type":"exec","mbean":%q,"operation":"purge"}`, queue),
	post(`{"type":"exec","mbean":%q,"operation":"browse()"}`, queue),
}

// A probe is a request together with the address, user and origin from which it is sent.
type probe struct {
	request
	from, user, origin string
}

func probes() (all []probe) {
	for _, r := range requests {
		for _, from := range []string{"127.0.0.1", "127.0.0.2"} {
			for _, user := range []string{"admin", "user", ""} {
				for _, origin := range []string{"http://localhost", ""} {
					all = append(all, probe{r, from, user, origin})
				}
			}
		}
	}
	return all
}

// send sends the request. It returns the HTTP status and, for a Jolokia response, the status in the
// body.
func (p probe) send(ctx context.Context) (status, inner int, err error) {
	r, err := http.NewRequestWithContext(ctx, p.method, "http://127.0.0.1:8161"+p.path, strings.NewReader(p.body))
	if err != nil {
		return 0, 0, err
	}
	if p.user != "" {
		r.SetBasicAuth(p.user, p.user)
	}
	if p.origin != "" {
		r.Header.Set("Origin", p.origin)
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(p.from)}}
	response, err := (&http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return 0, 0, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	var answer struct{ Status int }
	_ = json.Unmarshal(body, &answer) // other routes do not answer with JSON
	return response.StatusCode, answer.Status, err
}

func isRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// serve runs a broker until the test ends, and returns when ready succeeds.
func serve(t *testing.T, home string, ready probe, program string, args ...string) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = home, log, log, 20*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }() // a signal ends the process
	t.Cleanup(func() { <-ended })
	for tick := time.Tick(200 * time.Millisecond); ; {
		if _, inner, _ := ready.send(t.Context()); inner == http.StatusOK {
			return
		}
		select {
		case <-tick:
		case <-ended:
			text, _ := os.ReadFile(log.Name())
			t.Fatalf("%s has ended:\n%.6000s", program, text)
		}
	}
}

// TestStockFiles checks that Quorate starts with each stock conf directory, and refuses every request
// that ActiveMQ refuses with it.
func TestStockFiles(t *testing.T) {
	root := os.Getenv("TEST_CONSOLES")
	if root == "" {
		t.Skip("make suite NAME=consoles downloads ActiveMQ and runs this test")
	}
	homes, err := filepath.Glob(filepath.Join(root, "[0-9]*"))
	if err != nil || len(homes) == 0 {
		t.Fatalf("no installations in %s: %v", root, err)
	}
	for _, home := range homes {
		t.Run(filepath.Base(home), func(t *testing.T) { compare(t, home) })
	}
}

func compare(t *testing.T, home string) {
	conf := filepath.Join(home, "conf")
	ready := probe{post(`{"type":"read","mbean":%q,"attribute":"BrokerName"}`, broker), "127.0.0.1", "admin", "http://localhost"}
	type result struct{ status, inner int }
	theirs := map[probe]result{}
	started := t.Run("activemq", func(t *testing.T) {
		serve(t, home, ready, "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", conf+":"+home+"/lib/*",
			"-Dactivemq.home="+home, "-Dactivemq.base="+home, "-Dactivemq.conf="+conf, "-Dactivemq.data="+t.TempDir(),
			"-Djava.security.auth.login.config="+conf+"/login.config", "-Djolokia.conf=file:"+conf+"/jolokia-access.xml",
			"org.apache.activemq.console.command.ShellCommand", "start", "xbean:file:"+conf+"/activemq.xml")
		for _, p := range probes() {
			status, inner, err := p.send(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			theirs[p] = result{status, inner}
		}
	})
	bin, err := proc.Binary()
	if err != nil || !started {
		t.Fatal("no comparison is possible: ", err)
	}
	choosePasswords(t, conf)
	serve(t, home, ready, bin, "console", "--config", conf+"/activemq.xml", "--data", t.TempDir())
	refused, stricter := 0, map[string]bool{}
	for _, p := range probes() {
		status, inner, err := p.send(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		want, ours := theirs[p], isRefusal(status) || isRefusal(inner)
		switch {
		case isRefusal(want.status) || isRefusal(want.inner):
			if refused++; !ours {
				t.Errorf("%+v: ActiveMQ answers %v, and Quorate %d and %d", p, want, status, inner)
			}
		case ours && p.user == "admin":
			stricter[fmt.Sprintf("%s %s %s (ActiveMQ: %v)", p.method, p.path, p.body, want)] = true
		}
		if own := p; p.own != "" && isRefusal(want.status) && want.inner == 0 {
			own.method, own.path, _ = strings.Cut(p.own, " ")
			if status, _, err := own.send(t.Context()); err != nil || !isRefusal(status) {
				t.Errorf("%+v: ActiveMQ answers %d, and Quorate's own route %d, %v", p, want.status, status, err)
			}
		}
	}
	t.Logf("ActiveMQ refuses %d of %d requests. For admin, only Quorate refuses:\n%s", refused, len(theirs), strings.Join(slices.Sorted(maps.Keys(stricter)), "\n"))
}

// choosePasswords replaces the stock passwords with their hashes until the test ends. Quorate would otherwise refuse
// every login, and so pass without applying any restriction.
func choosePasswords(t *testing.T, conf string) {
	for _, name := range []string{"jetty-realm.properties", "users.properties"} {
		path := filepath.Join(conf, name)
		stock, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		text := string(stock)
		for _, user := range []string{"admin", "user"} {
			hash, hashErr := access.Hash(user, access.LeastCost)
			err = errors.Join(err, hashErr)
			text = strings.NewReplacer("\n"+user+": "+user, "\n"+user+": "+hash, "\n"+user+"="+user, "\n"+user+"="+hash).Replace(text)
		}
		if err != nil {
			t.Fatal(err)
		}
		write := func(content []byte) {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Error(err)
			}
		}
		write([]byte(text))
		t.Cleanup(func() { write(stock) })
	}
}
