package cli

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// The response to a leadership transfer may name no new master, and there may never be one.
// The command must print the actual new master, or fail.
func TestTransferNamesTheNextMaster(t *testing.T) {
	for name, next := range map[string]string{"new master": "h2:1", "no new master": ""} {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Int64
			mux := http.NewServeMux()
			say := func(w http.ResponseWriter, st console.Status) { _ = json.NewEncoder(w).Encode(st) }
			mux.HandleFunc("POST /api/v1/cluster/transfer", func(w http.ResponseWriter, _ *http.Request) {
				say(w, console.Status{Node: "h1:1", Master: "h1:1"})
			})
			mux.HandleFunc("GET /api/v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
				if asked.Add(1) == 1 {
					say(w, console.Status{Node: "h1:1", Role: console.Master, Master: "h1:1"})
					return
				}
				say(w, console.Status{Node: "h1:1", Role: console.Electing, Master: next})
			})
			socket := filepath.Join(t.TempDir(), "s")
			ln, err := net.Listen("unix", socket)
			if err != nil {
				t.Fatal(err)
			}
			srv := &http.Server{Handler: mux}
			go func() { _ = srv.Serve(ln) }()
			defer srv.Close()

			ctx, cancel := context.WithTimeout(t.Context(), 3*pollInterval)
			defer cancel()
			if next != "" {
				ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
			}
			var out strings.Builder
			err = transfer(ctx, &out, []*console.Client{console.NewClient(socket)}, "", false)
			if (err == nil) != (next != "") || !strings.Contains(out.String(), next) {
				t.Errorf("%v; %s", err, out.String())
			}
		})
	}
}

// The exit status of cluster status shows whether there is a master. With --complete it also shows
// whether the cluster has its full redundancy. The output format does not affect it.
func TestClusterStatusCode(t *testing.T) {
	up := console.Member{MemberName: "a", Up: true}
	for name, c := range map[string]struct {
		master   string
		members  []console.Member
		serves   bool
		complete bool
	}{
		"whole":               {"a", []console.Member{up, up, up}, true, true},
		"member missing":      {"a", []console.Member{up, up, {MemberName: "c"}}, true, false},
		"member catching up":  {"a", []console.Member{up, up, {Up: true, Learning: true}}, true, false},
		"member not eligible": {"a", []console.Member{up, up, {Up: true, Unfit: "its disk is slow"}}, true, false},
		"member vacant":       {"a", []console.Member{up, up, {Vacant: true}}, true, false},
		"no master":           {"", []console.Member{up, up, up}, false, false},
		"no members":          {"", nil, false, false},
	} {
		st := console.Status{Master: c.master, Members: c.members}
		if clusterExitStatus(st, false) == nil != c.serves || clusterExitStatus(st, true) == nil != c.complete {
			t.Errorf("%s: %v, with --complete %v", name, clusterExitStatus(st, false), clusterExitStatus(st, true))
		}
	}
}

// A node that is elected but does not serve yet must not refer the operator to itself.
func TestTransferDuringPromotion(t *testing.T) {
	dir, _ := serve(t, console.Status{Node: "h1:1", Role: console.Electing, Master: "h1:1", Reason: "elected, not serving yet"})
	_, err := requestTransfer(t.Context(), []*console.Client{console.NewClient(filepath.Join(dir, "quorate.sock"))}, "", false)
	const want = "cannot transfer leadership: h1:1 is not serving as the master: elected, not serving yet"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestStatusShowsWhetherDamageIsRepaired(t *testing.T) {
	for problem, want := range map[string]string{"": "1.wal (repaired)", "in progress": "1.wal (not repaired yet)"} {
		var out strings.Builder
		printIntegrity(&out, &console.Status{Damage: console.Damage{Problem: problem},
			Integrity: console.Integrity{Since: time.Now(), Scrubbed: time.Now(), ScrubDamaged: []string{"1.wal"}}})
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q", &out, want)
		}
	}
}

// The backlog of a temporary queue or a non-durable subscription can be persistent.
func TestDiscardedMessagesMayBePersistent(t *testing.T) {
	var out strings.Builder
	printHandover(&out, &console.Handover{Discarded: 2})
	if !strings.Contains(out.String(), "discarded: 2 messages") {
		t.Error(out.String())
	}
}

// Only the master knows whether a slave is catching up.
func TestSlaveNeedsTheMastersAnswer(t *testing.T) {
	dir, _ := serve(t, console.Status{Node: "b", Role: console.Slave, Ready: true, Master: "a",
		Members: []console.Member{{MemberName: "a", Up: true, Version: "1"}, {MemberName: "b", Up: true, Version: "1"}}})
	must(t, "cluster", "status", "--data", dir)
	if _, errs, code := quorate(t, "cluster", "status", "--complete", "--data", dir); code != 1 {
		t.Errorf("exit status %d: %s", code, errs)
	}
}

func TestMissingNodeHasHint(t *testing.T) {
	for _, command := range []string{"cluster status", "queue list", "stop", "backup -"} {
		if _, errs, code := quorate(t, append(strings.Fields(command), "--data", t.TempDir())...); code != 1 || strings.Count(errs, "--config") != 1 {
			t.Errorf("%s: exit status %d: %s", command, code, errs)
		}
	}
}

func TestLaggingMemberIsUnhealthy(t *testing.T) {
	got := unhealthyMembers(console.Status{Members: []console.Member{{MemberName: "a", Up: true, Late: 100}, {MemberName: "b", Up: true, Late: time.Hour.Milliseconds()}}})
	if len(got) != 1 || got[0] != "b is catching up" {
		t.Errorf("got %q, want only b", got)
	}
}

func TestHandoverWithoutAQuorumPromisesNothing(t *testing.T) {
	var out strings.Builder
	printHandover(&out, &console.Handover{Messages: 2, NoQuorum: true})
	if strings.Contains(out.String(), "discarded: nothing") || !strings.Contains(out.String(), "no quorum") {
		t.Error(out.String())
	}
}
