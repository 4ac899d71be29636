package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// awaitHistory waits until the cluster-wide history of a node meets a condition.
func awaitHistory(t *testing.T, n *Node, want string, ok func(*model.History) bool) {
	t.Helper()
	var h model.History
	var err error
	if !poll(t, func() bool {
		h, err = n.model.ClusterHistory("1h")
		return err == nil && ok(&h)
	}) {
		t.Fatalf("the history has no %s: %d series, failovers %+v, %v", want, len(h.Series), h.Failovers, err)
	}
}

// The slaves receive the master's samples, and keep them when the master is gone. A node that
// starts later receives the samples and the failover that it has missed.
func TestHistorySurvivesTheMaster(t *testing.T) {
	t.Parallel()
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	nodes, clients, flags := map[string]*Node{}, map[string]*console.Client{}, map[string]map[string]string{}
	var names []string
	for _, p := range ports {
		names = append(names, fmt.Sprintf("127.0.0.1:%d", p))
	}
	for _, name := range names {
		flags[name] = map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "bind": name, "peers": strings.Join(names, ","), "replicas": "3"}
		nodes[name], clients[name] = runFlags(t, World{}, flags[name])
	}
	for name, c := range clients { // wait until each node has opened its log
		eventually(t, "the node is ready", func() bool { st, err := c.Status(t.Context()); return err == nil && st.Ready })
		awaitHistory(t, nodes[name], "sample", func(h *model.History) bool { return len(h.Series) > 0 })
	}
	master := awaitRole(t, clients, console.Master)
	var first time.Time // the start of the first point
	firstPoint := func(h *model.History) time.Time {
		for _, s := range h.Series {
			if i := slices.IndexFunc(s.Points, func(p *float64) bool { return p != nil }); s.Name == "diskFree" && s.Label == master && i >= 0 {
				return h.Start.Add(time.Duration(i) * time.Minute)
			}
		}
		return time.Time{}
	}
	awaitHistory(t, nodes[master], "first sample that all nodes have", func(own *model.History) bool { // a stop does not wait for the samples in transit
		first = firstPoint(own)
		for _, n := range nodes {
			if h, err := n.model.ClusterHistory("1h"); err != nil || !firstPoint(&h).Equal(first) {
				return false
			}
		}
		return !first.IsZero()
	})
	nodes[master].Stop()
	<-nodes[master].Done()
	delete(clients, master)
	complete := func(h *model.History) bool {
		return firstPoint(h).Equal(first) && len(h.Failovers) > 0
	}
	for name := range clients {
		awaitHistory(t, nodes[name], "first sample or no failover", complete)
	}
	nodes[master], clients[master] = runFlags(t, World{}, flags[master])
	eventually(t, "the restarted node is ready", func() bool { // in any role, because a busy machine may elect it
		st, err := clients[master].Status(t.Context())
		return err == nil && st.Ready
	})
	awaitHistory(t, nodes[master], "first sample or no failover after the restart", complete)
}
