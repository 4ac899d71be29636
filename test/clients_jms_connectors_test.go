package test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// java returns the command that runs a program in test/clients/java.
func java(ctx context.Context, t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	return jmsProgram(ctx, activemq(t), append([]string{"-Xmx256m", program}, args...)...)
}

// TestJMSAdvisories consumes advisories with the advisory classes of ActiveMQ's client. The output
// must equal the output with ActiveMQ 5.15.3.
func TestJMSAdvisories(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c, url := jms(t, 1)
	c.Master(ctx)
	out, err := java(ctx, t, "Advisories", url).Output()
	if err != nil {
		t.Errorf("the client: %v", err)
	}
	want, err := os.ReadFile("clients/java/advisories.txt")
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Split(string(out), "\n")
	for i, line := range strings.Split(string(want), "\n") {
		if i >= len(got) || got[i] != line {
			t.Fatalf("line %d is not %q:\n%s", i+1, line, out)
		}
	}
}

// TestClientsLearnTheNodes transfers leadership while a Java client sends. The client's URL
// contains only the master, so the client must find the next master from the addresses that the
// broker advertised.
func TestClientsLearnTheNodes(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
	ports, err := proc.Ports(len(c.Nodes))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for i := range c.Nodes {
		all = append(all, fmt.Sprintf("127.0.0.1:%d", ports[i]))
	}
	for i, n := range c.Nodes {
		n.Args = append(n.Args, "--openwire", all[i], "--openwire-addresses", strings.Join(all, ","))
	}
	master := startComplete(ctx, t, c)
	cmd := java(ctx, t, "Sender", "failover:(tcp://"+all[slices.Index(c.Nodes, master)]+")")
	in, out := startPiped(t, cmd)
	const before, after = 50, 300
	handed := make(chan error, 1)
	longest := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var n, took int
		if _, err := fmt.Sscan(lines.Text(), &n, &took); err != nil {
			t.Fatalf("unexpected client output %q", lines.Text())
		}
		switch n {
		case before:
			go func() {
				output, err := quorate(ctx, "cluster", "transfer", "--data", master.Dir)
				if err != nil {
					err = fmt.Errorf("%w: %s", err, output)
				}
				handed <- err
			}()
		case after:
			if err := <-handed; err != nil {
				t.Error(err)
			}
		case 2 * after:
			if _, err := io.WriteString(in, "\n"); err != nil {
				t.Error(err)
			}
		}
		if n > before {
			longest = max(longest, took)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the client: %v", err)
	}
	if now := c.Master(ctx); now == master {
		t.Error("leadership was not transferred")
	}
	t.Logf("the longest send took %d ms", longest)
}

// TestBridge kills the master while an ActiveMQ broker forwards its queues to the cluster. Every
// message must arrive, and any duplicate must have the redelivered flag.
func TestBridge(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c, url := jms(t, 3)
	master := c.Master(ctx)
	addresses := url[strings.Index(url, "(")+1 : strings.Index(url, ")")]
	const count = 300
	network := "static:(" + addresses + ")?initialReconnectDelay=100&useExponentialBackOff=false&minConnectTime=100"
	cmd := java(ctx, t, "Bridge", network, url, t.TempDir(), fmt.Sprint(count))
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		text, again := strings.CutSuffix(lines.Text(), " again")
		if got[text]++; got[text] > 1 && !again {
			t.Errorf("%s was received twice", text)
		}
		if len(got) == count/3 && master.Running() {
			kill(t, master)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the broker: %v", err)
	}
	for _, queue := range []string{"wanted", "static"} {
		for i := range count {
			if got[fmt.Sprint(queue, " ", i+1)] == 0 {
				t.Errorf("%s %d is lost", queue, i+1)
			}
		}
	}
}
