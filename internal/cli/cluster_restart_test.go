package cli

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// A scriptedCluster answers for the members a, b and c at one console port. a is the first master.
type scriptedCluster struct {
	afterRestart func(c *scriptedCluster, member string) // may be nil
	checkStatus  int                                     // the answer to each check; 0 accepts

	mu       sync.Mutex
	master   string
	broken   string // the member that has a lasting fault
	restarts map[string]int64
	changes  []string
}

func (c *scriptedCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	member := cmp.Or(r.FormValue("on"), c.master)
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path {
	case "/api/v1/cluster/restart/check":
		w.WriteHeader(cmp.Or(c.checkStatus, http.StatusNoContent))
		_, _ = w.Write([]byte(`{"error": "refused"}`)) // fails for a status without a body
		return
	case "/api/v1/cluster/restart":
		c.restarts[member]++
		if c.changes = append(c.changes, member); c.afterRestart != nil {
			c.afterRestart(c, member)
		}
		panic(http.ErrAbortHandler) // the node has stopped before its answer
	case "/api/v1/cluster/transfer":
		c.master, c.changes = "b", append(c.changes, "transfer")
	}
	st := console.Status{Node: member, Master: c.master, Role: console.Slave, Ready: member != c.broken, Quorum: 2, Started: time.Unix(c.restarts[member], 0),
		Members: []console.Member{{MemberName: "a", Up: true}, {MemberName: "b", Up: true}, {MemberName: "c", Up: true}}}
	if member == c.master {
		st.Role = console.Master
	}
	if member == c.broken {
		st.Lasting, st.Reason = true, "the disk has failed"
	}
	_ = json.NewEncoder(w).Encode(st) // the command reports a broken answer
}

func TestClusterRestartHaltsAtTheFirstProblem(t *testing.T) {
	for name, c := range map[string]struct {
		cluster       *scriptedCluster
		code          int
		changes, want string
	}{
		"no problem":    {&scriptedCluster{}, 0, "b c transfer a", "restarted 3 nodes; the master is b"},
		"a check fails": {&scriptedCluster{checkStatus: http.StatusConflict}, 1, "", "no node was restarted: a: refused"},
		"a node fails": {&scriptedCluster{afterRestart: func(c *scriptedCluster, member string) { c.broken = member }},
			1, "b", "b is not back: the disk has failed"},
		"a failover": {&scriptedCluster{afterRestart: func(c *scriptedCluster, _ string) { c.master = "c" }},
			1, "b", "the master has changed unexpectedly from a to c"},
	} {
		t.Run(name, func(t *testing.T) {
			c.cluster.master, c.cluster.restarts = "a", map[string]int64{}
			server := httptest.NewServer(c.cluster)
			out, code := runHere(t, "cluster", "restart", "--url", server.URL, "--user", "ann", "--password", "x")
			server.Close()
			if changes := strings.Join(c.cluster.changes, " "); code != c.code || changes != c.changes || !strings.Contains(out, c.want) {
				t.Errorf("exit status %d after %q, want %d after %q, and %q:\n%s", code, changes, c.code, c.changes, c.want, out)
			}
		})
	}
}
