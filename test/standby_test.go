package test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestSite runs a standby node, promotes it after the primary is lost, and makes the former primary
// a standby with "site follow". That command must list the messages that were never replicated.
func TestSite(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	first, second := newSites(t)
	first.start(ctx)
	if err := send(first.stomp, "/queue/q", 0, 500, 100); err != nil {
		t.Fatal(err)
	}
	second.start(ctx, "--follow", "http://"+first.console)
	if err := send(first.stomp, "/queue/q", 500, 1000, 100); err != nil {
		t.Fatal(err)
	}
	second.waitCaughtUp(ctx, first)
	if out, err := quorate(ctx, "site", "promote", "--data", second.dir); err == nil || !strings.Contains(out, "still serves") {
		t.Errorf("promote while the primary serves: %v\n%s", err, out)
	}
	second.command(ctx, "stop")
	t.Setenv("QUORATE_FOLLOW_PASSWORD", "former")
	second.start(ctx, "--follow", "http://"+first.console, "--wait", "100ms")
	if out, err := quorate(ctx, "site", "promote", "--data", second.dir); err == nil || !strings.Contains(out, "it is unknown whether it serves") {
		t.Errorf("promote while the primary rejects the login: %v\n%s", err, out)
	}
	second.command(ctx, "stop")
	t.Setenv("QUORATE_FOLLOW_PASSWORD", "admin")
	if err := send(first.stomp, "/queue/late", 0, 7, 100); err != nil {
		t.Fatal(err)
	}
	first.command(ctx, "stop")
	second.start(ctx, "--follow", "http://"+first.console, "--wait", "100ms") // the primary is down, so the node cannot become ready
	second.command(ctx, "site", "promote")
	if err := receive(second.stomp, "/queue/q", 0, 1000); err != nil {
		t.Fatal(err)
	}
	t.Setenv("QUORATE_FOLLOW", "http://"+second.console)                                                                   // the promoted node reports itself as a member
	_, _ = quorate(ctx, "start", "--wait", "1ms", "--stomp", first.stomp, "--console", first.console, "--data", first.dir) // fails if the node is already fenced
	for out := ""; !strings.Contains(out, "replaced this node's cluster"); out, _ = quorate(ctx, "status", "--data", first.dir) {
		if ctx.Err() != nil {
			t.Fatalf("the former primary is not fenced: %s", out)
		}
	}
	first.command(ctx, "stop")
	if out := first.command(ctx, "site", "follow"); !strings.Contains(out, "7 pending messages in late") {
		t.Errorf("the unreplicated messages are not listed: %s", out)
	}
	first.start(ctx)
	first.waitCaughtUp(ctx, second)
}

// A standby node sends no login to a node that has taken the address of its primary site, until an operator approves the key.
func TestSiteWithUnknownKey(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	first, second := newSites(t)
	first.start(ctx)
	second.start(ctx, "--follow", "http://"+first.console)
	second.waitCaughtUp(ctx, first)
	backups := t.TempDir()
	second.command(ctx, "stop")
	first.command(ctx, "backup", backups)
	first.command(ctx, "stop")

	moved := &siteNode{t, t.TempDir(), first.stomp, first.console} // a new machine at the same address
	moved.command(ctx, "restore", backups, "--store", filepath.Join(moved.dir, "store"))
	moved.start(ctx)
	moved.command(ctx, "message", "send", "q", "text")
	second.start(ctx, "--follow", "http://"+moved.console, "--wait", "100ms")
	var key []string
	for unknown := regexp.MustCompile(`unknown key, (\w+)`); key == nil; {
		out, _ := quorate(ctx, "status", "--data", second.dir) // fails, because the node is not ready
		if key = unknown.FindStringSubmatch(out); ctx.Err() != nil {
			t.Fatalf("the key is not refused: %s", out)
		}
	}
	if out := moved.command(ctx, "cluster", "status", "--json"); !strings.Contains(out, key[1]) {
		t.Errorf("an operator cannot compare the key %s: %s", key[1], out)
	}
	if out, err := quorate(ctx, "site", "promote", "--data", second.dir); err == nil || !strings.Contains(out, "it is unknown whether it serves") {
		t.Errorf("promote beside a node with an unknown key: %v\n%s", err, out)
	}
	second.command(ctx, "stop")
	t.Setenv("QUORATE_FOLLOW_KEYS", key[1])
	second.start(ctx, "--follow", "http://"+moved.console)
	second.waitCaughtUp(ctx, moved)
}

// The primary site pins the key of its standby node, and must recognize that node after the promotion.
func TestFormerPrimaryKnowsPromotedNode(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	first, second := newSites(t)
	first.start(ctx)
	second.start(ctx, "--follow", "http://"+first.console)
	second.waitCaughtUp(ctx, first)
	first.command(ctx, "stop")
	first.start(ctx, "--follow", "http://"+second.console) // asks the other site before its election
	if _, err := os.Stat(filepath.Join(first.dir, "store", sitelink.PinsFile)); err != nil {
		t.Fatalf("the key of the standby node is not pinned: %v", err)
	}
	second.command(ctx, "site", "promote", "--force")
	for out := ""; !strings.Contains(out, "replaced this node's cluster"); out, _ = quorate(ctx, "status", "--data", first.dir) {
		if ctx.Err() != nil {
			t.Fatalf("the former primary is not fenced: %s", out)
		}
	}
}

// A promotion ends the repairs from the primary site, so it must find damage that no reader has met yet.
func TestPromotionFindsDamage(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	first, second := newSites(t)
	body := rand.Text() // cannot be compressed
	first.start(ctx)
	first.command(ctx, "message", "send", "q", body)
	first.command(ctx, "cluster", "verify") // writes the message to a table, which the standby node then copies
	second.start(ctx, "--follow", "http://"+first.console)
	second.waitCaughtUp(ctx, first)
	first.command(ctx, "stop")
	tables, err := filepath.Glob(filepath.Join(second.dir, "store", "store", "*", "*.sst"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range tables {
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, []byte(body)); err == nil && at >= 0 {
			data[at] ^= 1
			err = os.WriteFile(path, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// The store may already have rewritten the file without the damaged body.
	out, err := quorate(ctx, "site", "promote", "--data", second.dir)
	if err == nil || !strings.Contains(out, ".sst is damaged") && !strings.Contains(out, "1 damaged message bodies await") {
		t.Fatalf("promote with a damaged message: %v\n%s", err, out)
	}
	second.command(ctx, "site", "promote", "--force")
}

// newSites returns two sites that are not started yet.
func newSites(t *testing.T) (first, second *siteNode) {
	t.Helper()
	ports, err := proc.Ports(4)
	if err != nil {
		t.Fatal(err)
	}
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	t.Setenv("QUORATE_FOLLOW_PASSWORD", "admin")
	chooseConsoleLogin(t)
	return &siteNode{t, t.TempDir(), at(0), at(1)}, &siteNode{t, t.TempDir(), at(2), at(3)}
}

// chooseConsoleLogin gives the login admin/admin to the nodes that the test starts with a command.
func chooseConsoleLogin(t *testing.T) {
	for _, variable := range proc.ConsoleLogin {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

// A siteNode is a site with a single node that runs in the background.
type siteNode struct {
	t                   *testing.T
	dir, stomp, console string
}

// start starts the node and waits for its console, which opens even if the node cannot become ready.
func (p *siteNode) start(ctx context.Context, args ...string) {
	p.t.Helper()
	p.command(ctx, append([]string{"start", "--wait", "2m", "--stomp", p.stomp, "--console", p.console}, args...)...)
	p.t.Cleanup(func() { _, _ = quorate(context.Background(), "stop", "--data", p.dir) }) // the node may have stopped
	awaitConsole(ctx, p.t, &proc.Node{Name: p.console, Dir: p.dir})
}

func (p *siteNode) command(ctx context.Context, args ...string) string {
	p.t.Helper()
	out, err := quorate(ctx, append(args, "--data", p.dir)...)
	if err != nil {
		p.t.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// waitCaughtUp waits until this node has reached the current log position of another node.
func (p *siteNode) waitCaughtUp(ctx context.Context, of *siteNode) {
	p.t.Helper()
	status := func(p *siteNode) (st console.Status) {
		st, err := console.NewClient(filepath.Join(p.dir, "quorate.sock")).Status(ctx)
		if err != nil && ctx.Err() != nil {
			p.t.Fatal(err)
		}
		return st
	}
	for last := status(of).Position; ; {
		st := status(p)
		if st.Site != nil && st.Ready && st.Position >= last {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			p.t.Fatalf("did not reach position %d: %+v", last, st)
		}
	}
}
