package test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestThreeHistories runs three nodes standalone, each with its own messages, and then configures
// them as one cluster. No node may serve clients. Each node prints the commands that keep the
// messages of one node, and the test runs those commands verbatim.
func TestThreeHistories(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 2*time.Minute)
	ports, err := proc.Ports(6)
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	var peers, stomps []string
	for i := range 3 {
		stomps = append(stomps, fmt.Sprintf("stomp://127.0.0.1:%d", ports[i]))
		peers = append(peers, fmt.Sprintf("127.0.0.1:%d", ports[3+i]))
	}
	data := func(i int) string { return filepath.Join(root, fmt.Sprintf("node %d", i)) }
	do := func(want string, args ...string) string {
		t.Helper()
		out, err := quorate(ctx, args...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("quorate %s: %v, want %q in\n%s", strings.Join(args, " "), err, want, out)
		}
		return out
	}
	start := func(i int) {
		t.Helper()
		do("not ready yet", "start", "--data", data(i), "--stomp", stomps[i], "--peers", strings.Join(peers, ","), "--self", peers[i], "--wait", "0s")
	}
	for i := range 3 {
		t.Cleanup(func() { _, _ = quorate(context.Background(), "stop", "--data", data(i)) })
		do("ready", "start", "--wait", "2m", "--data", data(i), "--stomp", stomps[i])
		do("messages confirmed", "producer", "--broker-url", stomps[i], "--destination", "/queue/a", "--count", fmt.Sprint(10*(i+1)))
		do("stopped", "stop", "--data", data(i))
	}
	for i := range 3 {
		start(i)
	}
	for _, i := range []int{0, 2} {
		// The status also names a node that is still starting, so the name alone does not show the conflict.
		conflict := regexp.MustCompile(fmt.Sprintf(`%s.* each have their own messages.* This node has %d messages`, regexp.QuoteMeta(peers[1]), 10*(i+1)))
		var output string
		eventually(ctx, t, "the status reports the conflict", func() error {
			output, _ = quorate(ctx, "status", "--data", data(i)) // the socket may not exist yet
			if !conflict.MatchString(output) {
				return fmt.Errorf("want %q in %s", conflict, output)
			}
			return nil
		})
		if err := runSuggestedCommands(ctx, output); err != nil {
			t.Fatal(err)
		}
		start(i)
		var key []string
		eventually(ctx, t, "the emptied node asks for an approval", func() error {
			output, _ = quorate(ctx, "status", "--data", data(i))
			if key = regexp.MustCompile(`run on a member: quorate cluster approve (\w+)`).FindStringSubmatch(output); key == nil {
				return errors.New(output)
			}
			return nil
		})
		do("approved the key", "cluster", "approve", key[1], "--data", data(1))
	}
	do("20 messages received", "consumer", "--broker-url", "failover:("+strings.Join(stomps, ",")+")", "--destination", "/queue/a", "--count", "20")
	eventually(ctx, t, "the cluster has three members", func() error {
		if out := do("master "+peers[1], "cluster", "status", "--data", data(1)); !strings.Contains(out, "quorum 2 of 3") {
			return errors.New(out)
		}
		return nil
	})
}

// runSuggestedCommands runs the shell commands that a node's status output suggests.
func runSuggestedCommands(ctx context.Context, output string) error {
	commands := regexp.MustCompile(`running: (.*); then start it as before`).FindStringSubmatch(output)
	if commands == nil {
		return fmt.Errorf("no commands in %s", output)
	}
	bin, err := proc.Binary()
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, "sh", "-ec", `quorate() { "$0" "$@"; }; `+commands[1], bin).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", commands[1], err, out)
	}
	return nil
}
