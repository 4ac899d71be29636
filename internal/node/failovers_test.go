package node

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/audit"
)

// awaitFailover waits until all nodes list a change of master as the latest, and returns the master first.
func awaitFailover(all []*testNode, cause console.FailoverCause, previous string) []*testNode {
	all = byRole(all)
	for _, n := range all {
		n.await("it lists the "+string(cause), func(st console.Status) bool {
			return len(st.Failovers) > 0 && st.Failovers[0].Cause == cause && st.Failovers[0].Master == all[0].name && st.Failovers[0].Previous == previous
		})
	}
	return all
}

func TestFailoversBelongToTheCluster(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	earlier, first := len(all[0].Status().Failovers), all[0]
	promote(all[1], all)
	all = awaitFailover(all, console.CauseTransfer, first.name)

	stopped := all[0]
	stopped.Stop()
	<-stopped.Done()
	awaitFailover(all[1:], console.CauseStop, stopped.name)
	stopped.start()
	all = awaitFailover(all, console.CauseStop, stopped.name)

	all[0].crash()
	last := awaitFailover(all[1:], console.CauseCrash, all[0].name)[0]
	if err := last.Transfer(t.Context(), all[0].name); err == nil || !strings.HasPrefix(err.Error(), all[0].name+" cannot take over") {
		t.Errorf("a transfer to the crashed node: %v", err)
	}

	for _, n := range all {
		n.crash()
	}
	for _, n := range all {
		n.start()
	}
	all = byRole(all)
	st := all[0].await("it lists the restart", func(st console.Status) bool { return len(st.Failovers) >= earlier+4 })
	var causes []console.FailoverCause
	for _, f := range slices.Backward(st.Failovers[:len(st.Failovers)-earlier]) {
		causes = append(causes, f.Cause)
	}
	if want := []console.FailoverCause{console.CauseTransfer, console.CauseStop, console.CauseCrash}; !slices.Equal(causes[:3], want) {
		t.Errorf("after a restart of all nodes, the causes are %v, want %v first", causes, want)
	}
}

// The downtime includes the terms of leaders that never served.
func TestLastServing(t *testing.T) {
	seen := []replica.Predecessor{{Term: 3}, {Term: 5}, {Term: 6}}
	for recorded, want := range map[uint64]uint64{5: 5, 6: 6, 4: 5, 7: 0} {
		if p, known := lastServing(seen, []console.Failover{{Term: recorded}}); p.Term != want || known != (want != 0) {
			t.Errorf("after the recorded term %d: got term %d, want %d", recorded, p.Term, want)
		}
	}
}

func TestAuditLogBelongsToTheCluster(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	ask := func(n *testNode, method, path string, in, out any) {
		t.Helper()
		if err := n.admin.Ask(t.Context(), method, "/api/v1"+path, in, out); err != nil {
			t.Fatalf("%s %s: %v", method, path, err)
		}
	}
	read := func(n *testNode, query string) (entries []audit.Entry, silent map[string]string) {
		for before := ""; ; {
			var page api.AuditRecords
			ask(n, "GET", "/audit?limit=1&"+query+"&before="+url.QueryEscape(before), nil, &page)
			if entries, before = append(entries, page.Items...), page.Next; before == "" {
				return entries, page.Silent
			}
		}
	}
	var want []string
	for i, queue := range []string{"made.1", "made.2", "made.3"} {
		master := all[i%2]
		if i > 0 {
			ask(all[2], "POST", "/cluster/transfer", api.Target{To: master.name}, nil)
			byRole(all)
		}
		ask(all[2], "POST", "/queues", api.Name{Name: queue}, nil)
		want = slices.Insert(want, 0, master.name+" queue://"+queue)
	}
	var entries []audit.Entry
	eventually(t, "all records are written", func() bool {
		entries, _ = read(all[2], "search=made")
		return len(entries) >= len(want)
	})
	var got []string
	for _, e := range entries {
		got = append(got, e.Node+" "+e.On)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	eventually(t, "both transfers have their results", func() bool {
		entries, _ = read(all[1], "search=no+message+was+discarded")
		return len(entries) == 2
	})

	all[1].crash()
	if entries, silent := read(all[2], "search=made"); len(entries) != 2 || len(silent) != 1 || silent[all[1].name] == "" {
		t.Errorf("without %s: %+v, and the silent nodes %v", all[1].name, entries, silent)
	}
}
