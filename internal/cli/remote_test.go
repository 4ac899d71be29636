package cli

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

const remotePassword = "kept-secret"

func writeTemp(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// startRemoteNode starts a node with the administrator ann and the monitor max, and returns its status.
func startRemoteNode(t *testing.T) console.Status {
	t.Helper()
	data := t.TempDir()
	file := writeTemp(t, "activemq.xml", fmt.Sprintf(`<broker xmlns="http://activemq.apache.org/schema/core" brokerName="far"><plugins><simpleAuthenticationPlugin><users>
		<authenticationUser username="ann" password="%s" groups="admins"/><authenticationUser username="max" password="%[1]s" groups="monitors"/>
		</users></simpleAuthenticationPlugin></plugins>
		<transportConnectors><transportConnector name="openwire" uri="tcp://127.0.0.1:0"/></transportConnectors></broker>`, remotePassword))
	must(t, "start", "--config", file, "--data", data, "--console", "127.0.0.1:0", "--ready", "--wait", "2m")
	socket := console.NewClient(filepath.Join(data, "quorate.sock"))
	t.Cleanup(func() {
		if out, code := runWithoutTestContext("stop", "--data", data); code != 0 {
			t.Errorf("stop: %s", out)
		}
	})
	st, err := socket.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return st
}

func runWithoutTestContext(args ...string) (output string, code int) {
	var out strings.Builder
	code = Main(context.Background(), args, &out, &out)
	return out.String(), code
}

// closedURL returns the URL of a port on which nothing listens.
func closedURL(t *testing.T) string {
	t.Helper()
	s := httptest.NewServer(nil)
	s.Close()
	return s.URL
}

func TestCommandsByURL(t *testing.T) {
	for name, value := range map[string]string{config.URLVariable: closedURL(t), config.URLUserVariable: "ann", config.URLPasswordVariable: remotePassword} {
		t.Setenv(name, value) // the node must start with them
	}
	st := startRemoteNode(t)
	plain, err := url.Parse(st.Console)
	if err != nil {
		t.Fatal(err)
	}
	plain.Path = ""
	var logins atomic.Int32
	proxy := httptest.NewUnstartedServer(http.StripPrefix("/mq", httputil.NewSingleHostReverseProxy(plain)))
	proxy.Config.ErrorLog = log.New(io.Discard, "", 0)
	proxy.StartTLS()
	defer proxy.Close()
	ca := writeTemp(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})))
	redirecting := httptest.NewServer(http.RedirectHandler(plain.String(), http.StatusTemporaryRedirect))
	defer redirecting.Close()
	expectingTLS := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		logins.Add(int32(len(r.Header["Authorization"])))
		w.WriteHeader(http.StatusBadRequest)
	}))
	defer expectingTLS.Close()
	t.Setenv(config.URLVariable, closedURL(t)+","+plain.String()+"/admin/queues")
	t.Setenv("QUORATE_DATA", t.TempDir())

	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"message send orders hello", 0, ""},
		{"queue list", 0, "queue://orders"},
		{"message list orders", 0, "hello"},
		{"dstat", 0, "orders"},
		{"cluster status", 0, "broker far"},
		{"cluster verify", 0, "intact"},
		{"explain queue orders", 0, "activemq.xml"},
		{"config diff --url " + plain.String(), 0, "no changes"},
		{"config reload --all", 0, "no changes"},
		{"cluster restart --dry-run", 0, "every node can restart"},
		{"backup " + t.TempDir(), 0, "1 messages"},
		{"queue list --user max --password-file " + writeTemp(t, "password", remotePassword+"\n"), 0, "orders"},
		{"queue list --url " + proxy.URL + "/mq --ca-file " + ca, 0, "orders"},

		{"queue purge orders --user max", 1, "requires the role operator"},
		{"backup " + t.TempDir() + " --user max", 1, "requires the role admin"},
		{"cluster restart --user max", 1, "requires the role admin"},
		{"queue list --password wrong-" + remotePassword, 1, "the login of ann is refused"},
		{"queue list --url " + closedURL(t), 1, "unreachable"},
		{"queue list --url " + proxy.URL + "/mq", 1, "unknown authority: specify the certificate of its CA with --ca-file"},
		{"queue list --url " + proxy.URL + " --ca-file " + ca, 1, "no API at this URL"},
		{"queue list --url http://" + proxy.Listener.Addr().String(), 1, "expects TLS"},
		{"queue list --url https://" + plain.Host, 1, "does not use TLS"},
		{"queue list --url " + expectingTLS.URL, 1, "does not answer like a console"},
		{"queue list --url http://" + st.Connectors[0].Address, 1, "does not answer like a console"},
		{"queue list --url " + redirecting.URL, 1, "redirects"},
		{"queue list --url failover:(tcp://127.0.0.1:1,tcp://127.0.0.1:2)", 2, "messaging client"},
		{"queue list --url http://ann:" + remotePassword + "@" + plain.Host, 2, "must not contain a login"},
		{"queue list --url=", 2, "is empty"},

		{"queue list --data " + t.TempDir(), 1, "no node is running here"},
		{"queue list --user ann --data " + t.TempDir(), 2, "--user needs --url"},
		{"queue list --url " + plain.String() + " --data " + t.TempDir(), 2, "cannot be combined"},
		{"password show --url " + plain.String(), 2, "works only with the node and the files of the machine"},
		{"password show", 2, "QUORATE_URL is set"},
		{"cluster replace a --yes", 2, "QUORATE_URL is set"},
		{"stop", 2, "QUORATE_URL is set"},
		{"producer", 2, "specify --broker-url"},
		{"purge --pid 1 orders", 2, "name a node of this machine"},
	} {
		out, code := runHere(t, strings.Fields(c.line)...)
		if code != c.code || !strings.Contains(out, c.want) || strings.Contains(out, remotePassword) {
			t.Errorf("quorate %s: exit status %d, want %d and %q without the password:\n%s", c.line, code, c.code, c.want, out)
		}
	}
	if n := logins.Load(); n > 0 {
		t.Errorf("a port that refuses plain HTTP has received %d logins", n)
	}
}

func TestChangeWithoutAnswerIsNotRepeated(t *testing.T) {
	var changes atomic.Int32
	node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			changes.Add(1)
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, `{"role": "master"}`)
	})
	a, b := httptest.NewServer(node), httptest.NewServer(node)
	defer a.Close()
	defer b.Close()
	out, code := runHere(t, "queue", "create", "q", "--url", a.URL+","+b.URL, "--user", "ann", "--password", "x")
	if code != 1 || changes.Load() != 1 || !strings.Contains(out, "the outcome is unknown") {
		t.Errorf("exit status %d after %d requests: %s", code, changes.Load(), out)
	}
}

func TestOnlyPlainHTTPToOtherMachinesIsExposed(t *testing.T) {
	for text, want := range map[string]bool{"http://mq1:8161": true, "http://192.0.2.1": true, "mq1:8162": false, "http://localhost": false, "http://[::1]:8161": false} {
		if urls, err := parseConsoleURLs(text); err != nil || isExposed(urls[0]) != want {
			t.Errorf("%s: %v, %v; want exposed = %v", text, urls, err, want)
		}
	}
}
