package test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// startXAClient starts Branches.java, a client that uses XA transactions.
func startXAClient(t *testing.T, args ...string) (*exec.Cmd, io.WriteCloser, *bufio.Scanner) {
	t.Helper()
	cmd := java(timeout(t, 2*time.Minute), t, "Branches", args...)
	in, out := startPiped(t, cmd)
	return cmd, in, bufio.NewScanner(out)
}

// TestXABranches takes XA branches through their life cycle with ActiveMQ's client. The output must
// equal the output with ActiveMQ 5.15.3, except where branches.txt notes a difference.
func TestXABranches(t *testing.T) {
	t.Parallel()
	activemq(t)
	c, url := jms(t, 1)
	c.Master(timeout(t, time.Minute))
	cmd, _, out := startXAClient(t, url)
	want, err := os.ReadFile("clients/java/branches.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(want)), "\n") {
		line, _, _ = strings.Cut(line, "  #")
		if !out.Scan() || out.Text() != line {
			t.Errorf("%q, want %q", out.Text(), line)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the client: %v", err)
	}
}

// TestXABranchesSurviveFailover kills the master while XA branches are prepared. The next master
// must have the branches and withhold their messages from other consumers until a new client
// commits or rolls them back. A branch whose acknowledgement was lost with the master must fail to
// prepare.
func TestXABranchesSurviveFailover(t *testing.T) {
	t.Parallel()
	activemq(t)
	ctx := timeout(t, time.Minute)
	c, url := jms(t, 3)
	master := c.Master(ctx)
	cmd, in, out := startXAClient(t, url, "survive")
	for _, line := range []string{
		"work: 1", "prepare: 0", "work: 2", "prepare: 0", "work: 3", "prepared",
		"prepare what has lost its acknowledgement: error 100",
		"recover: [commit, roll back]",
		"others see in the first queue: 3 again, nothing more",
		"others see in the second queue: nothing more",
		"commit: done",
		"roll back: done",
		"recover: []",
		"the first queue now: 2 again, nothing more",
		"the second queue now: sent by commit, nothing more",
	} {
		if !out.Scan() || out.Text() != line {
			t.Errorf("%q, want %q", out.Text(), line)
		}
		if line == "prepared" {
			kill(t, master)
			c.Master(ctx)
			if _, err := io.WriteString(in, "\n"); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the client: %v", err)
	}
}
