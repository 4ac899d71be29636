package test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/load"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestClusterRestart restarts a cluster under load, through the console port of its master.
func TestClusterRestart(t *testing.T) {
	t.Parallel()
	testClusterRestart(t, proc.Setup{Nodes: 3, LongTimeouts: true})
}

func TestClusterRestartWithClientsOnAllNodes(t *testing.T) {
	proc.OnlyIfLong(t)
	t.Parallel()
	testClusterRestart(t, proc.Setup{Nodes: 3, LongTimeouts: true, AllClients: true})
}

func testClusterRestart(t *testing.T, setup proc.Setup) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	c := proc.New(t, setup)
	ports, err := proc.Ports(len(c.Nodes))
	if err != nil {
		t.Fatal(err)
	}
	urls := map[*proc.Node]string{}
	for i, n := range c.Nodes {
		urls[n] = fmt.Sprint("http://127.0.0.1:", ports[i])
		n.Args = append(n.Args, "--console", strings.TrimPrefix(urls[n], "http://"))
	}
	startInMemory(ctx, t, c)
	master := c.Master(ctx)
	slave := c.Others(master)[1]
	login := []string{"--user", "admin", "--password", "admin"}
	refused := func(want string, args ...string) {
		t.Helper()
		if err := succeeds(ctx, args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want a refusal with %q", err, want)
		}
	}
	edit := func(n *proc.Node, old, next string) {
		t.Helper()
		text, err := os.ReadFile(n.Dir + ".xml")
		if err == nil {
			err = os.WriteFile(n.Dir+".xml", []byte(strings.Replace(string(text), old, next, 1)), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	before := statusOf(ctx, t, master)

	// An invalid file on one node keeps both commands from changing any node.
	const valid, invalid, limited = "<persistenceAdapter>", "<unclosed><persistenceAdapter>",
		`<destinationPolicy><policyMap><policyEntries><policyEntry queue="other" maxQueueMessages="7"/></policyEntries></policyMap></destinationPolicy><persistenceAdapter>`
	for _, n := range c.Nodes {
		edit(n, valid, limited)
	}
	edit(slave, valid, invalid)
	refused("no node was restarted: "+slave.Link, "cluster", "restart", "--data", master.Dir)
	refused("no node was reloaded: "+slave.Link, "config", "reload", "--all", "--data", master.Dir)
	edit(slave, invalid, valid)
	if out, err := quorate(ctx, append([]string{"config", "reload", "--all", "--url", urls[slave]}, login...)...); err != nil || strings.Count(out, ": reloaded") != len(c.Nodes) {
		t.Fatalf("config reload --all: %v\n%s", err, out)
	}

	run := startPaced(ctx, c, load.Plan{Queues: []string{"/queue/restart"}, Producers: 2, Consumers: 1, Prefetch: 100, Window: 10, Size: 100})
	defer run.Stop()
	waitConfirmed(ctx, t, run, 200)
	for _, n := range c.Nodes {
		edit(n, `name="stomp"`, `name="renamed"`) // a reload cannot apply this
	}
	out, err := quorate(ctx, append([]string{"cluster", "restart", "--json", "--url", urls[master]}, login...)...)
	var result struct{ Restarted []struct{ Node string } }
	if _, text, _ := strings.Cut(out, "\n{"); err != nil || json.Unmarshal([]byte("{"+text), &result) != nil {
		t.Fatalf("cluster restart: %v\n%s", err, out)
	}
	t.Log(out)
	if len(result.Restarted) != len(c.Nodes) || result.Restarted[len(c.Nodes)-1].Node != master.Link {
		t.Errorf("restarted %v, want all nodes with %s last", result.Restarted, master.Link)
	}
	for _, n := range c.Nodes {
		st := statusOf(ctx, t, n)
		if !st.Ready || st.Connectors[0].Name != "renamed" || st.Term != before.Term+1 || st.Master == master.Link {
			t.Errorf("%s after the term %d of %s: %+v", n.Name, before.Term, master.Link, st)
		}
		if audit, err := os.ReadFile(filepath.Join(n.Dir, "audit.log")); err != nil || !strings.Contains(string(audit), `"restart"`) {
			t.Errorf("the audit log of %s: %v\n%s", n.Name, err, audit)
		}
	}
	waitConfirmed(ctx, t, run, 200)
	drainAndCheck(ctx, t, run)

	// The first URL leads to the missing node.
	if err := master.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	both := append(login, "--url", urls[master]+","+urls[slave])
	refused("no node was restarted: the cluster is not complete: "+master.Link+" is missing", append([]string{"cluster", "restart"}, both...)...)
	refused("no node was reloaded: "+master.Link, append([]string{"config", "reload", "--all"}, both...)...)
}
