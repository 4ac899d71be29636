package test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// drillScore has the fields of a drill's JSON report that the tests use.
type drillScore struct {
	OK           bool     `json:"ok"`
	Problems     []string `json:"problems"`
	Fault        string   `json:"fault"`
	MasterBefore string   `json:"master_before"`
	MasterAfter  string   `json:"master_after"`
	Gap          float64  `json:"longest_confirmation_gap_seconds"`
	Sent         int      `json:"sent_messages"`
	Confirmed    int      `json:"confirmed_messages"`
}

// runDrill runs a drill and returns its report and exit code.
func runDrill(t *testing.T, ctx context.Context, args ...string) (drillScore, int) {
	t.Helper()
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, bin, append([]string{"drill", "--json"}, args...)...)
	var progress strings.Builder
	cmd.Stderr = &progress
	out, err := cmd.Output()
	var exited *exec.ExitError
	if err != nil && !errors.As(err, &exited) {
		t.Fatal(err)
	}
	var s drillScore
	if err := json.Unmarshal(out, &s); err != nil {
		t.Fatalf("%v\n%s%s", err, out, progress.String())
	}
	t.Logf("%s%s", progress.String(), out)
	return s, cmd.ProcessState.ExitCode()
}

// TestDrill runs a drill with a leadership transfer and a drill that kills the master. The drills
// must leave nothing behind except their history entries.
func TestDrill(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})
	c.Start()
	waitAllReady(ctx, t, c)
	first := c.Master(ctx)
	history := filepath.Join(t.TempDir(), "drills")
	common := []string{"--history", history, "--max-gap", "30s", "--broker-url", "failover:(stomp://" + strings.Join(c.Addrs(), ",stomp://") + ")"}
	for _, n := range c.Nodes {
		common = append(common, "--data", n.Dir)
	}

	s, code := runDrill(t, ctx, common...)
	if code != 0 || !s.OK || s.Fault != "transfer" || s.MasterBefore != first.Link || s.MasterAfter == first.Link || s.Confirmed != s.Sent || s.Sent < 100 {
		t.Errorf("transfer drill: exit code %d, %+v", code, s)
	}
	waitAllReady(ctx, t, c)
	second := c.Master(ctx)
	s, code = runDrill(t, ctx, append(common, "--kill", second.Dir)...)
	if code != 0 || !s.OK || s.Fault != "kill" || s.MasterBefore != second.Link || s.MasterAfter == second.Link || s.Confirmed != s.Sent || s.Gap <= 0 {
		t.Errorf("kill drill: exit code %d, %+v", code, s)
	}

	third := c.Master(ctx)
	if out, err := quorate(ctx, "queue", "list", "quorate.>", "--data", third.Dir); err != nil || strings.Contains(out, "drill") {
		t.Errorf("left behind: %v\n%s", err, out)
	}
	if out, err := quorate(ctx, "drill", "history", "--history", history); err != nil || !strings.Contains(out, "transfer") || !strings.Contains(out, "kill") {
		t.Errorf("the history: %v\n%s", err, out)
	}
	out, err := quorate(ctx, append([]string{"drill"}, common...)...)
	if err == nil || !strings.Contains(out, second.Link+" is missing") {
		t.Errorf("a drill without a spare node: %v\n%s", err, out)
	}
}

// TestDrillIsInterrupted runs a drill in watch mode on a single node, which cannot transfer
// leadership. Ctrl-C must end the drill with a report and delete its queue.
func TestDrillIsInterrupted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true})
	c.Start()
	n := c.Master(ctx)
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, bin, "drill", "--data", n.Dir, "--watch", "10m")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	for lines := bufio.NewScanner(out); lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		if strings.HasPrefix(lines.Text(), "now: wait while you restart") {
			if err := cmd.Process.Signal(os.Interrupt); err != nil {
				t.Fatal(err)
			}
		}
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != 130 || !strings.Contains(output.String(), "passed: no message was lost") {
		t.Errorf("exit code %d\n%s", code, output.String())
	}
	if left, err := quorate(ctx, "queue", "list", "quorate.>", "--data", n.Dir); err != nil || strings.Contains(left, "drill") {
		t.Errorf("left behind: %v\n%s", err, left)
	}
	if _, err := os.Stat(filepath.Join(n.Dir, "drills.jsonl")); err == nil {
		t.Error("the interrupted drill was recorded in the history")
	}
}
