// Package install tests the layouts of the packages and of the container image with plain processes.
package install

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// startedLine is the pattern that the ActiveMQ module of Testcontainers for Java waits for.
var startedLine = regexp.MustCompile(`.*Apache ActiveMQ.*started.*`)

const timeout = 2 * time.Minute

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func read(path string) string { return string(must(os.ReadFile(path))) }

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
		t.Fatal(err)
	}
}

func freeAddress() string { return fmt.Sprint("127.0.0.1:", must(proc.Ports(1))[0]) }

// retryingURL returns a failover URL, so that the client retries a login that exceeds the client's
// timeout of one second. A refused login still fails immediately.
func retryingURL(address string) string { return "failover:(tcp://" + address + ")" }

// awaitPort waits until an address accepts connections.
func awaitPort(t *testing.T, address string) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(timeout); ; <-tick.C {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// A program is the quorate binary with a fixed environment and working directory.
type program struct {
	t         *testing.T
	path, dir string
	env       []string
}

func (p program) command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.path, args...)
	cmd.Dir, cmd.Env = p.dir, append([]string{"HOME=" + p.dir}, p.env...)
	return cmd
}

// expect runs a command and checks its exit code and a part of its output.
func (p program) expect(code int, part string, args ...string) string {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	cmd := p.command(ctx, args)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), part) {
		p.t.Fatalf("%v: %v, want exit code %d and %q in:\n%s", args, err, code, part, out)
	}
	return string(out)
}

// start runs a node and sends value to started when the node logs startedLine. The returned
// function kills the node and returns its log.
func (p program) start(started chan<- int, value int, args ...string) (kill func() string) {
	ctx, cancel := context.WithCancel(p.t.Context())
	cmd := p.command(ctx, args)
	out := must(cmd.StdoutPipe())
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	var log strings.Builder
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			fmt.Fprintln(&log, lines.Text())
			if startedLine.MatchString(lines.Text()) {
				select {
				case started <- value:
				case <-ctx.Done():
				}
			}
		}
	})
	kill = sync.OnceValue(func() string {
		cancel()
		reading.Wait()
		_ = cmd.Wait() // the error only reports the kill
		return log.String()
	})
	p.t.Cleanup(func() {
		if text := kill(); p.t.Failed() {
			p.t.Log(text)
		}
	})
	return kill
}

func await(t *testing.T, started <-chan int) int {
	t.Helper()
	select {
	case value := <-started:
		return value
	case <-time.After(timeout):
		t.Fatal("no node logged that it started")
		return 0
	}
}

// serve starts a single node and waits until it serves clients.
func (p program) serve(args ...string) (kill func() string) {
	started := make(chan int, 1)
	kill = p.start(started, 0, args...)
	await(p.t, started)
	return kill
}
