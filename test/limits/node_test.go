//go:build linux

package limits

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// memoryCap is the resident memory that a node may reach, in bytes. Each test fails if the kernel's record of the
// node's peak is higher. Only TestContainer and TestMixedLoads make the kernel enforce a cap: a control group needs
// privileges, and RLIMIT_DATA also counts memory that the node has returned.
const memoryCap = 512 << 20

// A node is a process with the default limits and one connector for all protocols.
type node struct {
	t            *testing.T
	pid          int
	address, web string
	log          string // path
	args         []string
	cmd          *exec.Cmd

	dialing sync.Mutex // lets several goroutines call dial
	conns   []io.Closer
}

func start(t *testing.T) *node {
	return startWith(t, func(args []string) []string { return append(args, "--memory", "320mb") }, "")
}

// startWith starts a node whose command line wrap has completed. query has the options of its connector.
func startWith(t *testing.T, wrap func(args []string) []string, query string) *node {
	binary := os.Getenv("QUORATE_LIMITS")
	if binary == "" {
		t.Skip("run by `make suite NAME=limits`")
	}
	dir := t.TempDir()
	ports, err := proc.Ports(2)
	check(t, err)
	n := &node{t: t, address: fmt.Sprint("127.0.0.1:", ports[0]), web: fmt.Sprint("127.0.0.1:", ports[1]), log: filepath.Join(dir, "log")}
	file := filepath.Join(dir, "activemq.xml")
	check(t, os.WriteFile(file, fmt.Appendf(nil, `<beans xmlns="http://www.springframework.org/schema/beans"><broker xmlns="http://activemq.apache.org/schema/core">
<transportConnectors><transportConnector name="all" uri="auto://%s"/></transportConnectors></broker></beans>`, n.address+query), 0o600))
	n.args = wrap([]string{binary, "console", "-c", file, "--data", filepath.Join(dir, "data"), "--console", n.web})
	n.run()
	t.Cleanup(func() {
		n.kill()
		n.reportCrash()
	})
	t.Cleanup(func() { // runs before the node is killed
		if peak := n.peakMemory(); peak > memoryCap {
			t.Errorf("the node has used %d MB, want at most %d MB", peak>>20, memoryCap>>20)
		}
	})
	n.awaitService()
	return n
}

func (n *node) run() {
	log, err := os.OpenFile(n.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	check(n.t, err)
	defer log.Close()
	n.cmd = exec.Command(n.args[0], n.args[1:]...)
	n.cmd.Env, n.cmd.Stdout, n.cmd.Stderr = append(os.Environ(), proc.ConsoleLogin...), log, log
	check(n.t, n.cmd.Start())
	n.pid = n.cmd.Process.Pid
}

func (n *node) awaitService() {
	n.until("the node serves", func() bool { _, err := n.request("/leaderz", ""); return err == nil })
}

func (n *node) kill() {
	_, _ = n.cmd.Process.Kill(), n.cmd.Wait() // the exit status is that of the signal
	n.disconnect()
}

// stopAndStart is restart with a clean stop, which writes the recent changes to the index.
func (n *node) stopAndStart() {
	n.disconnect()
	check(n.t, n.cmd.Process.Signal(unix.SIGTERM))
	check(n.t, n.cmd.Wait())
	n.run()
	n.awaitService()
}

// command runs a command of the program against the node, and returns its output.
func (n *node) command(args ...string) string {
	data := filepath.Join(filepath.Dir(n.log), "data")
	out, err := exec.CommandContext(n.t.Context(), n.cmd.Path, append(args, "--data", data)...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%v: %.300s", err, out)
	}
	return string(out)
}

// restart kills the node, and starts it again with its data.
func (n *node) restart() {
	n.kill()
	n.run()
	n.awaitService()
}

var crashLine = regexp.MustCompile(`(?m)^(fatal error|panic):.*`)

// reportCrash fails the test if the node has crashed.
func (n *node) reportCrash() {
	text, err := os.ReadFile(n.log)
	check(n.t, err)
	if line := crashLine.Find(text); line != nil {
		n.t.Errorf("the node has crashed: %s", line)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) until(label string, done func() bool) {
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Minute)
	defer cancel()
	for tick := time.Tick(50 * time.Millisecond); !done(); {
		select {
		case <-tick:
		case <-ctx.Done():
			text, _ := os.ReadFile(n.log) // reportCrash reports an unreadable log
			n.t.Fatalf("timed out waiting until %s; the log ends with:\n%s", label, text[max(len(text)-2000, 0):])
		}
	}
}

func (n *node) dial() net.Conn {
	conn, err := net.Dial("tcp", n.address)
	check(n.t, err)
	check(n.t, conn.SetDeadline(time.Now().Add(10*time.Minute)))
	n.dialing.Lock()
	defer n.dialing.Unlock()
	n.conns = append(n.conns, conn)
	return conn
}

func (n *node) disconnect() {
	for _, c := range n.conns {
		c.Close()
	}
	n.conns = nil
}

// request sends a GET, or a POST if there is a body. A status from 300 on is an error.
func (n *node) request(path, body string) (string, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.web+path, strings.NewReader(body))
	check(n.t, err)
	req.SetBasicAuth("admin", "admin")
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("status %d: %.300s", res.StatusCode, text)
	}
	return string(text), err
}

// answer is request for one that must succeed.
func (n *node) answer(path, body string) string {
	text, err := n.request(path, body)
	check(n.t, err)
	return text
}

// processorTime returns the time that all threads of the node have run.
func (n *node) processorTime() time.Duration {
	var ran unix.Timespec
	check(n.t, unix.ClockGettime(int32(^n.pid<<3|2), &ran)) // the clock ID that clock_getcpuclockid(3) returns
	return time.Duration(ran.Nano())
}

// awaitIdle waits until the node has finished its work, and returns its processor time.
func (n *node) awaitIdle() time.Duration {
	last, quiet := n.processorTime(), 0
	n.until("the node is idle", func() bool {
		now := n.processorTime()
		if quiet++; now-last > 3*time.Millisecond {
			quiet = 0
		}
		last = now
		return quiet > 3
	})
	return last
}

// peakMemory returns the highest resident memory so far, in bytes.
func (n *node) peakMemory() int {
	m, err := residentMemory(n.pid)
	check(n.t, err)
	return m.peak
}

// A residence is the resident memory of a process, in bytes.
type residence struct {
	peak, now int
	files     int // the part of now that is mapped from files, such as the program
}

var residentLines = regexp.MustCompile(`(?s)VmHWM:\s*(\d+) kB.*VmRSS:\s*(\d+) kB.*RssFile:\s*(\d+) kB`)

func residentMemory(pid int) (r residence, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return r, err
	}
	m := residentLines.FindStringSubmatch(string(text))
	if m == nil {
		return r, errors.New("the node has ended")
	}
	_, err = fmt.Sscan(strings.Join(m[1:], " "), &r.peak, &r.now, &r.files)
	return residence{r.peak << 10, r.now << 10, r.files << 10}, err
}
