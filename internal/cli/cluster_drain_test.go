package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// The column CLIENTS appears only if a member accepts clients as a slave.
func TestClusterStatusShowsClients(t *testing.T) {
	st := console.Status{Node: "a", Master: "a", Role: console.Master, Members: []console.Member{{MemberName: "a", Up: true, Role: console.Master, Connections: 7}}}
	show := func() string {
		var out strings.Builder
		if err := printCluster(&out, []console.Status{st}); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if out := show(); strings.Contains(out, "CLIENTS") {
		t.Errorf("without edges:\n%s", out)
	}
	for name, edge := range map[string]console.EdgeState{"b": console.EdgeAccepting, "c": console.EdgeDraining, "d": console.EdgeDrained, "e": ""} {
		st.Members = append(st.Members, console.Member{MemberName: name, Up: true, Role: console.Slave, Edge: edge, Connections: 12})
	}
	for _, row := range []string{`NODE .* CLIENTS +STATE`, `a .* 7 +up`, `b .* 12 +up`, `c .* 12, draining +up`, `d .* drained +up`, `e .* - +up`} {
		if out := show(); !regexp.MustCompile(`(?m)^` + row).MatchString(out) {
			t.Errorf("no row matches %q:\n%s", row, out)
		}
	}
}

func TestDrainReportsItsLoss(t *testing.T) {
	loss := &console.Handover{At: time.Unix(2, 0), Discarded: 20}
	st := console.Status{Node: "a", Members: []console.Member{{MemberName: "a", Up: true, Edge: console.EdgeDrained},
		{MemberName: "b", Up: true, Edge: console.EdgeDrained, DrainDiscarded: 3}, {MemberName: "c", Up: true, Edge: console.EdgeDrained}}, LastTransfer: loss}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(st) }))
	defer server.Close()
	node := console.NewClient("")
	node.HTTP().Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", server.Listener.Addr().String())
	}}
	for _, earlier := range []*console.Handover{nil, {At: time.Unix(1, 0)}, loss} {
		_, err := (&drainResult{Node: "a"}).drain(t.Context(), node, &console.Status{LastTransfer: earlier})
		if (err == nil) != (earlier == loss) || err != nil && !strings.Contains(err.Error(), "discarded 20") {
			t.Errorf("after the transfer %+v: %v", earlier, err)
		}
	}
	if _, err := (&drainResult{Node: "b"}).drain(t.Context(), node, new(console.Status)); err == nil || !strings.Contains(err.Error(), "discarded 3") {
		t.Errorf("through another node: %v", err)
	}
	if result, err := (&drainResult{Node: "b"}).drain(t.Context(), node, &st); err != nil || !strings.Contains(result, "discarded 3") {
		t.Errorf("a repeated drain: %q, %v", result, err)
	}
	if _, err := (&drainResult{Node: "c"}).drain(t.Context(), node, new(console.Status)); err != nil {
		t.Errorf("without a loss: %v", err)
	}
	for name, c := range map[string]struct {
		member, from, to string
		term             uint64
		fails            bool
	}{
		"same master":          {"c", "b", "b", 1, false},
		"own transfer":         {"c", "c", "b", 2, false},
		"successor not known":  {"c", "c", "", 2, false},
		"failover":             {"c", "b", "a", 2, true},
		"no master yet":        {"c", "b", "", 1, true},
		"successor has failed": {"c", "c", "a", 3, true},
		"deposed":              {"a", "a", "b", 2, true},
	} {
		st.Master, st.Term = c.to, c.term
		if _, err := (&drainResult{Node: c.member}).drain(t.Context(), node, &console.Status{Master: c.from, Term: 1, LastTransfer: loss}); (err != nil) != c.fails {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDrainReportsInterruptedSenders(t *testing.T) {
	node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		st := console.Status{Node: "a"}
		for _, name := range []string{"a", "b", "c"} {
			st.Members = append(st.Members, console.Member{MemberName: name, Up: true, Edge: console.EdgeDrained})
		}
		switch r.FormValue("on") {
		case "b":
			st.Node = "b"
			st.AddNote(console.NoteSlowDisk, "another note")
			st.AddNote(console.NoteDrain, "still sending")
		case "c":
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_ = json.NewEncoder(w).Encode(st)
	})
	data := serveConsole(t, node)
	for member, want := range map[string]string{"a": "a is drained", "b": "warning: still sending\nb is drained", "c": "warning: only c knows"} {
		if out := must(t, "cluster", "drain", member, "--data", data); !strings.HasPrefix(out, want) {
			t.Errorf("got %q, want %q", out, want)
		}
	}
}

// serveConsole returns a data directory whose socket leads to node.
func serveConsole(t *testing.T, node http.Handler) string {
	data := t.TempDir()
	socket, err := console.Listen(filepath.Join(data, "quorate.sock"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: node}
	go func() { _ = server.Serve(socket) }()
	t.Cleanup(func() { server.Close() })
	return data
}

// Only the drained master knows whether the new term is its own transfer.
func TestDrainOfTheMasterThroughAnotherNode(t *testing.T) {
	for name, transfer := range map[string]*console.Handover{"transfer": {At: time.Unix(1, 0)}, "failover": nil, "stall": nil} {
		var drained atomic.Bool
		data := serveConsole(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			st := console.Status{Node: cmp.Or(r.FormValue("on"), "a"), Master: "b", Term: 1, Members: []console.Member{{MemberName: "b", Up: true, Edge: console.EdgeDrained}}}
			if r.Method == http.MethodPost || name == "stall" && st.Node == "b" {
				drained.Store(true)
			}
			if drained.Load() {
				if st.Master, st.Term = "a", 2; st.Node == "b" {
					st.LastTransfer = transfer
				}
			}
			_ = json.NewEncoder(w).Encode(st)
		}))
		if out, stderr, code := quorate(t, "cluster", "drain", "b", "--data", data); (code == 0) != (transfer != nil) {
			t.Errorf("after a %s, the command exits with %d: %s%s", name, code, out, stderr)
		}
	}
}
