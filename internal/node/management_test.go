package node

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

func TestManagementThroughSlaves(t *testing.T) {
	t.Parallel()
	var all []*testNode
	names := freeAddresses(t, 3)
	for _, name := range names {
		all = append(all, runPeer(t, World{}, name, names, nil, "QUORATE_SECURITY_TOKEN=a-token-for-this-test-only"))
	}
	all = byRole(all)
	first, second, third := all[0], all[1], all[2]
	ask := func(n *testNode, method, path string, in, out any) {
		t.Helper()
		if err := n.admin.Ask(t.Context(), method, "/api/v1"+path, in, out); err != nil {
			t.Fatalf("%s %s: %v", method, path, err)
		}
	}
	for _, n := range all {
		n.await("it knows all members", func(st console.Status) bool {
			known := 0
			for _, m := range st.Members {
				if m.Version == "test" && (m.MemberName != first.name || strings.Contains(m.ClientURLs, first.sources.Flags["stomp"])) {
					known++
				}
			}
			return known == 3
		})
	}
	var sent api.Sent
	ask(third, "POST", "/queues/q/messages", api.NewMessage{}, &sent)
	var records api.AuditRecords
	eventually(t, "the master has written the audit record", func() bool {
		ask(second, "GET", "/audit?search=send&on=master", nil, &records)
		return len(records.Items) > 0
	})
	if len(records.Items) != 1 || !strings.HasSuffix(records.Items[0].Source, " via "+third.name) {
		t.Errorf("the master's records: %+v", records)
	}
	if ask(second, "GET", "/audit?search=send&on="+third.name, nil, &records); len(records.Items) > 0 {
		t.Errorf("the slave's records: %+v", records)
	}
	var shot backup.Shot
	ask(second, "POST", "/copies", nil, &shot)
	ask(third, "POST", "/copies/"+shot.ID+"/verify", nil, nil)

	wantTrace := func(events, missing string) {
		t.Helper()
		var trace api.Trace
		ask(third, "GET", "/trace?id="+url.QueryEscape(sent.ID), nil, &trace)
		var got []string
		for _, e := range trace.Events {
			got = append(got, e.Kind)
		}
		if strings.Join(got, " ") != events || trace.HistoryMissing != (missing != "") || !strings.Contains(strings.Join(trace.Notes, " "), missing) {
			t.Errorf("got %+v, want %q and %q", trace, events, missing)
		}
	}
	// A rival candidate can end the first term before its broker starts. Such a term has no history.
	var earlier string
	if first.store.PreviousTermIndex() != 0 {
		earlier = "non-persistent messages before"
	}
	if st, err := third.admin.Transfer(t.Context(), second.name); err != nil || st.Node != first.name {
		t.Fatalf("%s answers the transfer: %v", st.Node, err)
	}
	ask(third, "POST", "/queues/q/purge", nil, nil) // waits for the new master
	wantTrace("enqueued left", earlier)
	first.crash()
	wantTrace("enqueued left", first.name)

	second.crash()
	if err := third.admin.Ask(t.Context(), "GET", "/api/v1/destinations", nil, nil); err == nil || !strings.Contains(err.Error(), "not executed") {
		t.Errorf("without a master: %v", err)
	}
}

// A cluster without a token forwards every request, because it has pinned its keys. Only an open one does not.
func TestTokenlessForwarding(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 2, World{}, nil)
	master, slave := all[0], all[1]
	h := tokenless(func() string { return "a" }, http.NotFoundHandler())
	for _, route := range []string{"GET /v1/configuration", "GET /v1/inspection", "GET /v1/audit", "GET /v1/backups", "GET /v1/bridges", "GET /jolokia/version"} {
		method, path, _ := strings.Cut(route, " ")
		if err := slave.admin.Ask(t.Context(), method, "/api"+path+"?on=master", nil, nil); err != nil {
			t.Errorf("%s: %v", route, err)
		}
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequest(method, "/api"+path, nil)); w.Code != http.StatusForbidden {
			t.Errorf("%s in an open cluster: status %d", route, w.Code)
		}
	}
	for path, want := range map[string]int{"/members": http.StatusNotFound, memberPasswordPath: http.StatusForbidden} {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil)); w.Code != want {
			t.Errorf("%s in an open cluster: status %d, want %d", path, w.Code, want)
		}
	}
	var document struct{ Paths map[string]map[string]any }
	if err := slave.admin.Ask(t.Context(), "GET", "/api/v1/openapi.json", nil, &document); err != nil || len(document.Paths) == 0 {
		t.Fatal("no routes:", err)
	}
	for path, methods := range document.Paths {
		path = strings.TrimPrefix(path, "/api/v1")
		for method := range methods {
			w, r := httptest.NewRecorder(), httptest.NewRequest(strings.ToUpper(method), "/api/v1"+path, nil)
			if h.ServeHTTP(w, r); api.Responder(r) == "master" && path != "/bridges" && w.Code != http.StatusNotFound {
				t.Errorf("%s %s needs the master, but is not forwarded", method, path)
			}
		}
	}
	if st, err := slave.admin.Transfer(t.Context(), slave.name); err != nil || st.Node != master.name {
		t.Errorf("transfer: %v %+v", err, st)
	}
}

func TestTokenlessDiagnostics(t *testing.T) {
	st := console.Status{Reason: `open C:\private: denied`, Notes: []string{"/private/key.pem expires"}, Bridges: []console.Bridge{{URL: "tcp://private:1", Trouble: "dial private"}}}
	redactStatus(&st)
	if text, _ := json.Marshal(st); strings.Contains(string(text), "private") || !strings.HasSuffix(st.Notes[0], " expires") {
		t.Error(string(text))
	}
}

func TestRejoinedMemberKeepsItsStore(t *testing.T) {
	st := replica.Status{Peers: []replica.PeerStatus{{MemberName: "a", Address: "a:2", Up: true}, {MemberName: "b", Address: "b:1"}}}
	if !rejoined(&st, "a", "a:1") || !rejoined(&st, "old", "a:2") || rejoined(&st, "b", "b:1") {
		t.Error("only a connected member has rejoined")
	}
}
