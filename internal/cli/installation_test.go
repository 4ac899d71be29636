package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// An amq is an ActiveMQ installation whose bin/activemq is this program.
type amq struct {
	*testing.T
	root, workDir string
}

// newAMQ creates an installation of a single node that uses a free port.
func newAMQ(t *testing.T) *amq {
	a := &amq{t, t.TempDir(), t.TempDir()}
	bin, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	a.write("conf/activemq.xml", fmt.Sprintf(`<broker brokerName="${name}"><persistenceAdapter><kahaDB directory="${activemq.data}/kahadb"/></persistenceAdapter>
		<transportConnectors><transportConnector name="openwire" uri="tcp://127.0.0.1:%d"/></transportConnectors></broker>`, freePort(t)))
	a.write("bin/env", "ACTIVEMQ_OPTS=\"-Dname=orders -javaagent:/opt/agent.jar\"\n")
	for _, name := range []string{"activemq", "quorate"} {
		if err := os.Symlink(bin, filepath.Join(a.root, "bin", name)); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { a.run("bin/activemq", "stop") })
	return a
}

func freePort(t *testing.T) int {
	t.Helper()
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	return ports[0]
}

func (a *amq) write(name, text string) {
	a.Helper()
	path := filepath.Join(a.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		a.Fatal(err)
	}
}

// run runs a program of the installation from another directory, as cron does.
func (a *amq) run(program string, args ...string) (string, int) {
	a.Helper()
	var out bytes.Buffer
	cmd := exec.Command(filepath.Join(a.root, program), args...)
	cmd.Dir = a.workDir
	cmd.Env = []string{"PATH=/usr/bin:/bin", asBinary + "=1", "GORACE=" + os.Getenv("GORACE")}
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		a.Fatal(err)
	}
	return out.String(), cmd.ProcessState.ExitCode()
}

func (a *amq) want(code int, text string, program string, args ...string) {
	a.Helper()
	if out, got := a.run(program, args...); got != code || !strings.Contains(out, text) {
		a.Errorf("%s %v: want code %d and %q, got code %d and\n%s", program, args, code, text, got, out)
	}
}

// TestTasks runs ActiveMQ's tasks. The expected exit statuses are those of the start script of
// ActiveMQ 5.15.3.
func TestTasks(t *testing.T) {
	a := newAMQ(t)
	a.want(1, "ActiveMQ not running", "bin/activemq", "status")
	a.want(0, "ActiveMQ not running", "bin/activemq", "stop")
	a.want(0, "store in "+a.root+"/data/kahadb", "bin/activemq", "start", "--wait", "2m")
	a.want(0, "already running", "bin/activemq", "start")
	a.want(0, "ActiveMQ is running (pid '", "bin/activemq", "status")
	a.want(0, "master, serving clients", "bin/quorate", "status")
	a.want(0, "-javaagent:/opt/agent.jar: Java agents cannot be loaded", "bin/activemq", "restart", "--wait", "2m")
	for _, file := range []string{"data/activemq.log", "data/activemq.pid"} {
		if _, err := os.Stat(filepath.Join(a.root, file)); err != nil {
			t.Error(err)
		}
	}
	a.want(0, "brokerName = ", "bin/activemq", "list")
	pid, _ := os.ReadFile(a.root + "/data/activemq.pid")
	a.want(0, "brokerName = ", "bin/activemq", "list", "--pid", string(bytes.TrimSpace(pid)))
	a.want(0, "ID:", "bin/quorate", "message", "send", "orders", "hello")
	a.want(0, "\norders                                                       1  ", "bin/activemq", "dstat")
	a.want(0, "QueueSize = 1", "bin/activemq", "query", "-QQueue=ord*", "--view", "QueueSize")
	a.want(0, "JMS_BODY_FIELD:JMSText = hello", "bin/activemq", "browse", "--amqurl", "tcp://localhost:61616", "orders")
	a.want(0, "Removed: 1 messages", "bin/activemq", "purge", "--msgsel", "JMSMessageID='ID:*',JMSPriority=4", "orders")
	a.want(0, "destinationType=Queue,type=Broker].pause = null", "bin/activemq", "query", "-QQueue=orders", "--invoke", "pause")
	a.want(0, "backed up the state", "bin/activemq", "export", "--file", a.root+"/data/orders.tar")
	a.want(2, "run the task on old.example", "bin/activemq", "query", "--jmxurl", "service:jmx:rmi:///jndi/rmi://old.example:1099/jmxrmi")
	a.want(1, "there is no queue://nosuch", "bin/activemq", "purge", "nosuch")
	a.want(0, "sending SIGKILL", "bin/activemq", "kill")
	over := func() bool { // the process may take some time to exit
		out, code := a.run("bin/activemq", "dstat")
		return code == 1 && strings.Contains(out, "no node is running here")
	}
	if !waitUntil(t.Context(), 2*time.Minute, over) {
		t.Error("the node is still running")
	}
	a.want(2, "quorate store dump", "bin/activemq", "journal")
	a.want(0, "Encrypted text: ", "bin/activemq", "encrypt", "--password", "p", "--input", "secret")
	a.want(2, "unknown command", "bin/activemq", "strat")
}

func TestTaskChecksThePortOfItsURL(t *testing.T) {
	activeMQ, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer activeMQ.Close()
	a, jmx, own, other := newAMQ(t), strconv.Itoa(activeMQ.Addr().(*net.TCPAddr).Port), strconv.Itoa(freePort(t)), strconv.Itoa(freePort(t))
	a.write("bin/env", "ACTIVEMQ_OPTS=-Djmx="+jmx+"\n")
	a.write("conf/activemq.xml", `<broker><managementContext><managementContext connectorPort="${jmx:1099}"/></managementContext><!-- connectorPort="`+other+`" -->
		<transportConnectors><transportConnector uri="tcp://127.0.0.1:`+own+`"/></transportConnectors></broker>`)
	a.want(0, "", "bin/activemq", "start", "--wait", "2m")
	a.want(0, "ID:", "bin/quorate", "message", "send", "orders", "hello")
	const refusal, jmxURL, brokerURL = "not an address of the selected node", "--jmxurl=service:jmx:rmi:///jndi/rmi://127.0.0.1:", "--amqurl=tcp://127.0.0.1:"
	for _, url := range []string{jmxURL + other, jmxURL + jmx, brokerURL + other} {
		a.want(2, refusal, "bin/activemq", "purge", url, "orders")
	}
	a.want(2, "--jmxurl", "bin/activemq", "stop", jmxURL+other)
	a.want(0, refusal, "bin/activemq", "dstat", jmxURL+other)
	activeMQ.Close()
	for _, url := range []string{jmxURL + jmx, brokerURL + own} {
		a.want(0, "", "bin/activemq", "purge", url, "orders")
	}
}

// A node that has run without the installation's file has its store in the working directory, where status
// must find it. A node that is configured by flags must not read the file.
func TestStoreInTheWorkingDirectory(t *testing.T) {
	a := newAMQ(t)
	for _, c := range []struct{ args, want string }{
		{"status --data " + a.workDir + "/new", a.workDir + "/new"},
		{"status", a.root + "/data"},
		{"status --stomp 127.0.0.1:1", a.workDir + "/data"},
	} {
		a.want(1, "quorate is not running ("+c.want+")", "bin/quorate", strings.Fields(c.args)...)
	}
	if err := errors.Join(os.MkdirAll(a.workDir+"/data/store", 0o755), os.WriteFile(a.workDir+"/data/store/IDENTITY", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	a.want(1, "quorate is not running ("+a.workDir+"/data)", "bin/quorate", "status")
	a.write("data/kahadb/IDENTITY", "")
	a.want(1, "quorate is not running ("+a.root+"/data)", "bin/quorate", "status")
}

func TestNodeLogsAnUnreadFile(t *testing.T) {
	a := newAMQ(t)
	stomp := fmt.Sprint("--stomp=127.0.0.1:", freePort(t))
	defer a.run("bin/quorate", "stop", stomp)
	a.want(0, "not read", "bin/quorate", "start", "--wait=2m", "--console=off", stomp, fmt.Sprint("--openwire=127.0.0.1:", freePort(t)))
	if log, err := os.ReadFile(a.workDir + "/data/quorate.log"); !bytes.Contains(log, []byte(a.root+"/conf/activemq.xml")) {
		t.Errorf("%v: %s", err, log)
	}
}

// TestMistyped checks that an unknown command or flag does nothing and exits with status 2.
func TestMistyped(t *testing.T) {
	for line, want := range map[string]string{
		"queue prge q": "did you mean purge?", "cluster sttus": "did you mean status?", "nix": "unknown command", "status --dta x": "unknown flag: --dta", "config chek": "did you mean check?",
	} {
		if out, errs, code := quorate(t, strings.Fields(line)...); code != 2 || !strings.Contains(errs, want) || out != "" {
			t.Errorf("%s: code %d, %s%s", line, code, out, errs)
		}
		if out, errs, code := quorate(t, append(strings.Fields(line), "--json")...); code != 2 || !strings.Contains(out, want) {
			t.Errorf("%s --json: code %d, %s%s", line, code, out, errs)
		}
	}
}

// A lineFunc is a writer that passes each write to a function.
type lineFunc func(string)

func (f lineFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// Scripts start the nodes of a cluster one after another.
func TestWaitingNodeFailsAStartOnlyOnRequest(t *testing.T) {
	t.Setenv("INVOCATION_ID", "")
	err := awaitReady(t.Context(), lineFunc(func(string) {}), &config.Config{AdminSocket: t.TempDir() + "/s"}, nil, time.Nanosecond, nil)
	if plain, ready := startResult(err, false), startResult(err, true); plain != nil || !errors.Is(ready, exit(1)) {
		t.Errorf("start returns %v, and %v with --ready", plain, ready)
	}
}

func TestStartPrintsWhyTheNodeCannotJoin(t *testing.T) {
	const note = "no replication connection to h1:61619: the certificate has expired"
	dir, _ := serve(t, console.Status{Role: console.Founding, Notes: []string{note}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	printed := ""
	out := lineFunc(func(line string) {
		printed += line
		cancel()
	})
	if err := awaitReady(ctx, out, &config.Config{AdminSocket: dir + "/quorate.sock"}, nil, time.Minute, nil); err == nil || !strings.Contains(printed, note) {
		t.Errorf("start returns %v, and prints:\n%s", err, printed)
	}
}

// A node that is opening its store listens, but does not answer.
func TestSilentStart(t *testing.T) {
	t.Setenv("INVOCATION_ID", "")
	over, cancel := context.WithCancel(t.Context())
	cancel()
	cfg := &config.Config{AdminSocket: t.TempDir() + "/s"}
	result := func() error {
		return startResult(awaitReady(over, lineFunc(func(string) {}), cfg, nil, startWait, func() {}), false)
	}
	if err := result(); !errors.Is(err, exit(1)) {
		t.Errorf("without a socket, start returns %v", err)
	}
	socket, err := console.Listen(cfg.AdminSocket)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if err := result(); err != nil {
		t.Errorf("with a socket, start returns %v", err)
	}
}

// TestPortInUse checks that start prints why the node cannot serve, and exits with status 1.
func TestPortInUse(t *testing.T) {
	a := newAMQ(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	a.write("conf/activemq.xml", fmt.Sprintf(`<broker><transportConnectors><transportConnector name="openwire" uri="tcp://%s"/></transportConnectors></broker>`, ln.Addr()))
	taken := fmt.Sprintf("connector openwire: port %d on 127.0.0.1 is in use by another process", ln.Addr().(*net.TCPAddr).Port)
	a.want(0, "is not ready yet", "bin/activemq", "start", "--wait", "1ms")
	// The test repeats the wait of start, so that the wait can end at the message instead of a deadline.
	t.Setenv("INVOCATION_ID", "")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	printed := errors.New("the reason was printed")
	out := lineFunc(func(line string) {
		if strings.Contains(line, taken) {
			cancel(printed)
		}
	})
	err = awaitReady(ctx, out, &config.Config{AdminSocket: a.root + "/data/quorate.sock"}, nil, 2*time.Minute, nil)
	if result := startResult(err, false); !errors.Is(result, exit(1)) || context.Cause(ctx) != printed {
		t.Errorf("start returns %v after %v, want exit status 1 and %q", result, err, taken)
	}
	a.want(0, taken, "bin/activemq", "status")
	a.want(1, taken, "bin/activemq", "status", "--ready")
	a.want(1, taken, "bin/activemq", "cluster", "status")
}
