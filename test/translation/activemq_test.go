package translation

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

var recording = flag.Bool("record", false, "record the behaviour of a real ActiveMQ and real clients")

// startActiveMQ starts a real ActiveMQ with connectors for all protocols.
func startActiveMQ(t *testing.T) []protocol {
	t.Helper()
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	classes, err := exec.Command(filepath.Join(root, "scripts", "beside.sh")).Output()
	if err != nil {
		t.Fatalf("cannot download ActiveMQ: %v", err)
	}
	ports, err := proc.Ports(4)
	if err != nil {
		t.Fatal(err)
	}
	var args, at []string
	for i, name := range []string{"openwire", "stomp", "amqp", "mqtt"} {
		args = append(args, fmt.Sprintf("-D%s=%d", name, ports[i]))
		at = append(at, fmt.Sprintf("127.0.0.1:%d", ports[i]))
	}
	cmd := exec.CommandContext(t.Context(), "java", append(args, "-Xmx512m", "-cp", strings.TrimSpace(string(classes)), "Beside", "serve", "broker.xml")...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 20 * time.Second
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context of the test has ended
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "started\n" {
		t.Fatalf("ActiveMQ printed %q, %v", line, err)
	}
	return []protocol{openwire(at[0]), stomp(at[1]), amqp(at[2]), mqtt(at[3])}
}
