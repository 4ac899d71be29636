package effects

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// canary is the prefix of every secret. The rest of a secret names its place in the configuration,
// so that a leak reveals its source.
const canary = "Tweety"

var (
	// place matches {name.of.place} in the files of testdata/canary, but not ${property}.
	place = regexp.MustCompile(`([^$])\{([a-zA-Z]+\.[a-zA-Z]+)\}`)
	leak  = regexp.MustCompile(`(?i).{0,120}` + canary + `.{0,60}`)
)

func secret(place string) string { return canary + "-" + place }

var javaOptions = strings.Join([]string{
	"-DfromJava=" + secret("users.password"), "-Dunused.password=" + secret("java.unused"), "-Dunused=" + secret("java.unnamed"),
	"-Djavax.net.ssl.keyStorePassword=" + secret("java.keyStorePassword"), "-Djavax.net.ssl.trustStorePassword=" + secret("java.trustStorePassword"),
	"-Dzookeeper.ssl.keyStore.password=" + secret("java.zookeeper"), "-Dcom.sun.management.jmxremote.password=" + secret("java.jmx"),
	"-javaagent:agent.jar=port=1,password=" + secret("java.agent"),
}, " ")

// A canaryNode is a process that runs one of the files in testdata/canary.
type canaryNode struct {
	*running
	name, file string
	web        string // address of the console
	environ    []string
}

// TestNoOutputShowsASecret runs nodes that have a secret in every place of the configuration that
// can hold one. Errors tend to quote their input, so only some secrets are valid. The others are
// refused, or are sent to a server that fails.
func TestNoOutputShowsASecret(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	r := &run{ctx: ctx, fixtures: newFixtures(t), protocol: "stomp", nodes: map[string]*running{}, clients: map[string]*client{}, subs: map[string]*subscription{}}
	var err error
	if r.dir, err = os.MkdirTemp("", "canary"); err != nil { // a short name, because the length of a socket path is limited
		t.Fatal(err)
	}
	defer func() {
		if err := r.close(); err != nil {
			t.Error(err)
		}
	}()
	r.variables = map[string]string{"dir": r.dir, "closing": closingServer(t)}
	r.variables["mainconsole"] = r.expand("127.0.0.1:$portmain")
	writeCanaryFiles(t, r)
	var nodes []*canaryNode
	for _, name := range []string{"remote", "main", "waiting", "follower"} {
		nodes = append(nodes, startCanaryNode(t, r, name))
	}
	for _, step := range []string{
		"send q 1 at=main user=ann password=" + secret("users.password"),
		"sub s q at=remote via=openwire user=far password=" + secret("user.password"),
		"get s 1",
		"send kept 1 at=main",
		"fail connect stranger at=main user=bob password=" + secret("client.password"),
		"log at=main ~ DEBUG",
		"log at=main ~ $closing",
		"log at=remote ~ password is invalid|[Ll]ogin",
		"log at=waiting ~ $closing",
		"log at=follower ~ $mainconsole",
	} {
		if err := r.step(r.expand(step)); err != nil {
			t.Fatalf("%s: %v", step, err)
		}
	}
	for _, n := range nodes {
		check := func(source, text, want string) {
			t.Helper()
			for _, found := range leak.FindAllString(text, 3) {
				t.Errorf("%s: %s shows a secret: %s", n.name, source, found)
			}
			if !strings.Contains(text, want) {
				t.Errorf("%s: %s lacks %q, so it proves nothing: %.600s", n.name, source, want, text)
			}
		}
		n.readCommands(check)
		n.readRoutes(t, r, check)
		check("the log", n.log.String(), n.name)
		audit, err := os.ReadFile(filepath.Join(r.dir, n.name+".audit"))
		if err != nil && n.name == "main" {
			t.Error(err)
		}
		check("the audit log", string(audit), map[string]string{"main": `"bob"`}[n.name])
	}
}

// closingServer returns the address of a server that closes each connection.
func closingServer(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	}()
	t.Cleanup(func() { listener.Close(); <-ended })
	return listener.Addr().String()
}

// writeCanaryFiles writes the configuration files with their secrets. It fails the test if the
// files omit a configuration key that holds a secret.
func writeCanaryFiles(t *testing.T, r *run) {
	files, err := filepath.Glob("testdata/canary/*")
	if err != nil {
		t.Fatal(err)
	}
	var all string
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text := r.expand(place.ReplaceAllString(string(data), "${1}"+secret("$2")))
		ca.File(t, r.dir, filepath.Base(file), []byte(text))
		all += text
	}
	if r.expandErr != nil {
		t.Fatal(r.expandErr)
	}
	for _, k := range config.Keys() {
		if k.Secret && !regexp.MustCompile(`(`+spelling(k).String()+`)"`+secret(k.Name)+`"`).MatchString(all) {
			t.Errorf("%s is a secret: set it to {%[1]s} in a file of testdata/canary", k.Name)
		}
	}
	ca.File(t, r.dir, "broker.jks", javaKeyStore(t, r.fixtures.pairs["broker"], secret("ssl.keyStorePassword"), secret("ssl.keyStoreKeyPassword")))
	ca.File(t, r.dir, "trust.p12", r.fixtures.root.TrustStore(t, secret("ssl.trustStorePassword")))
}

func startCanaryNode(t *testing.T, r *run, name string) *canaryNode {
	n := &canaryNode{running: &running{}, name: name, file: filepath.Join(r.dir, name+".xml"), web: r.expand("127.0.0.1:$port" + name)}
	n.environ = []string{"ACTIVEMQ_OPTS=" + javaOptions, "ACTIVEMQ_ENCRYPTION_PASSWORD=" + secret("variable.encryption"), "QUORATE_PASSCODE=" + secret("variable.unknown"),
		"QUORATE_CONSOLE=" + n.web, "QUORATE_LOG_LEVEL=debug", "QUORATE_AUDIT_FILE=" + filepath.Join(r.dir, name+".audit")}
	for _, k := range config.Keys() {
		if k.Secret && k.Env != "" && name == "follower" {
			n.environ = append(n.environ, k.Env+"="+secret(k.Env))
		}
	}
	cfg, _, err := config.Load(config.Sources{File: n.file, Environ: n.environ, Options: strings.Fields(javaOptions)})
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	n.cfg, n.admin = cfg, console.NewClient(cfg.AdminSocket)
	if err := n.startCommand(n.command("console")); err != nil {
		t.Fatal(err)
	}
	r.nodes[name] = n.running
	return n
}

func (n *canaryNode) command(line string) *exec.Cmd {
	if !strings.HasPrefix(line, "config check") { // config check takes the file as an argument
		line += " --config"
	}
	cmd := command(append(strings.Fields(line), n.file)...)
	cmd.Env = append(cmd.Env, n.environ...)
	return cmd
}

// readCommands checks the output of the commands that describe a node. Some fail on a node that is not a master.
func (n *canaryNode) readCommands(check func(source, text, want string)) {
	commands := map[string]string{"config check --all": "honoured", "config check --json": "honoured", "status": "", "status --json": `"role"`, "cluster status": "", "cluster status --json": "", "site status": ""}
	if n.name == "main" {
		for _, line := range []string{"bstat", "dstat", "query", "queue list", "explain queue kept"} {
			commands[line] = "kept"
		}
		commands["connection list"] = "ann"
	}
	for line, want := range commands {
		out, _ := n.command(line).CombinedOutput() // an error message is output too
		check("quorate "+line, string(out), want)
	}
}

// readRoutes checks each GET route of the API, Jolokia, the metrics and the other pages of the console.
func (n *canaryNode) readRoutes(t *testing.T, r *run, check func(source, text, want string)) {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	get := func(client *http.Client, path string) (text string) {
		err := r.poll(func() error {
			request, err := http.NewRequestWithContext(r.ctx, http.MethodGet, "http://"+n.web+path, nil)
			if err != nil {
				return err
			}
			if n.name == "main" {
				request.SetBasicAuth("admin", secret("realm.password"))
			}
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			var body []byte
			if endless := strings.HasSuffix(path, "/tap") && response.StatusCode == http.StatusOK; !endless {
				body, err = io.ReadAll(response.Body)
			}
			text = fmt.Sprintf("%s %v\n%s", response.Status, response.Header, body)
			return err
		})
		if err != nil {
			t.Fatalf("%s: GET %s: %v", n.name, path, err)
		}
		return text
	}
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := n.admin.Ask(r.ctx, http.MethodGet, "/api/v1/openapi.json", nil, &document); err != nil || len(document.Paths) < 20 {
		t.Fatalf("%s: the API has %d paths: %v", n.name, len(document.Paths), err)
	}
	// Each value is a text that the node "main" must return.
	paths := map[string]string{"/metrics": "quorate_", "/api/jolokia/read/*:*": "networkBridge=", "/api/jolokia/list": "BrokerName", "/api/jolokia/version": "", "/health": "",
		"/": "", "/readyz": "", "/leaderz": "", "/admin/xml/queues.jsp": "kept", "/api/v1/queues/kept": "200 OK"}
	parameter := regexp.MustCompile(`\{\w+\}`)
	for path, methods := range document.Paths {
		if path = "/api/v1" + parameter.ReplaceAllString(strings.TrimPrefix(path, "/api/v1"), "kept"); methods["get"] != nil && paths[path] == "" {
			paths[path] = ""
		}
	}
	for path, want := range paths {
		if n.name != "main" {
			want = ""
		}
		check("GET "+path, get(web, path), want)
		check("GET "+path+" on the socket", get(n.admin.HTTP(), path), "")
	}
}
