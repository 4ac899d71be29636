package beside

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/testkit/proc"
)

func TestMain(m *testing.M) {
	timing.Extend() // otherwise a client disconnects when ActiveMQ pauses for a second
	os.Exit(m.Run())
}

// classes prepares ActiveMQ and returns its class path.
func classes(t *testing.T) string {
	t.Helper()
	if os.Getenv("QUORATE_BESIDE") == "" {
		t.Skip("make suite NAME=activemq runs this test against a real ActiveMQ")
	}
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), filepath.Join(root, "scripts", "beside.sh")).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func java(ctx context.Context, classes string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "java", append([]string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", classes}, args...)...)
}

// brokers starts ActiveMQ and Quorate with the same configuration and returns their addresses in
// that order.
func brokers(t *testing.T) [2]string {
	t.Helper()
	both := pair(t, "broker.xml", "port")
	return [2]string{both[0]["port"], both[1]["port"]}
}

// pair is like brokers for a file with several ports. It returns the addresses by the names of the
// file's port variables.
func pair(t *testing.T, file string, names ...string) (both [2]map[string]string) {
	t.Helper()
	path := classes(t)
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	ports, err := proc.Ports(2 * len(names))
	if err != nil {
		t.Fatal(err)
	}
	defines := func(i int) []string {
		both[i] = map[string]string{}
		all := []string{"-Ddata=" + t.TempDir()}
		for n, name := range names {
			port := ports[i*len(names)+n]
			both[i][name] = fmt.Sprintf("127.0.0.1:%d", port)
			all = append(all, fmt.Sprintf("-D%s=%d", name, port))
		}
		return all
	}
	theirs := java(t.Context(), path, "Beside", "serve", file)
	theirs.Args = append(theirs.Args[:1:1], append(defines(0), theirs.Args[1:]...)...)
	out, err := theirs.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	run(t, theirs)
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "started\n" {
		t.Fatalf("ActiveMQ printed %q, %v", line, err)
	}
	ours := exec.CommandContext(t.Context(), bin, append([]string{"console", "--config", file}, defines(1)...)...)
	log, err := ours.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	run(t, ours)
	go func() { _, _ = io.Copy(io.Discard, log) }()
	for _, addresses := range both {
		for _, address := range addresses {
			awaitPort(t, address)
		}
	}
	return both
}

// run starts a process that ends with the test.
func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 20 * time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context of the test has ended
}

func awaitPort(t *testing.T, address string) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for range 1200 {
		if c, err := net.Dial("tcp", address); err == nil {
			c.Close()
			return
		}
		<-tick.C
	}
	t.Fatalf("no process is listening on %s", address)
}
