package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestOutageWarning(t *testing.T) {
	for _, c := range []struct {
		second, third console.Member
		want          string
	}{
		{console.Member{Up: true}, console.Member{Up: true}, ""},
		{console.Member{Up: true}, console.Member{}, "can lose non-persistent messages"},
		{console.Member{Up: true}, console.Member{Up: true, Diverged: true}, "this ends the quorum"},
		{console.Member{Up: true}, console.Member{MemberName: "c", Up: true, Learning: true}, "may end the quorum: c is catching up"},
		{console.Member{}, console.Member{}, ""},
		{console.Member{Up: true, Edge: console.EdgeDrained}, console.Member{Up: true, Edge: console.EdgeDraining}, "the other nodes are drained"},
		{console.Member{Up: true, Edge: console.EdgeDrained}, console.Member{Up: true, Edge: console.EdgeAccepting}, ""},
	} {
		got := outageWarning(console.Status{Node: "a", Replicas: 3, Quorum: 2, Members: []console.Member{{MemberName: "a", Up: true, Edge: console.EdgeAccepting}, c.second, c.third}})
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestStatusShowsVersions(t *testing.T) {
	var out strings.Builder
	err := printReports(&out, console.Status{Master: "a", Members: []console.Member{
		{MemberName: "a", Up: true, Version: "1", ClientURLs: "tcp://a:1"}, {MemberName: "b", Up: true, Version: "2", ClientURLs: "tcp://b:2"}, {MemberName: "c", Up: true, Edge: console.EdgeAccepting}}})
	if wantLines(t, out.String(), "a 1 tcp://a:1", "b 2 closed", "c unknown unknown"); err != nil {
		t.Error(err)
	}
}

func TestStrictConfigCheck(t *testing.T) {
	const policy = `<destinationPolicy><policyMap><policyEntries><policyEntry queue="a" maxQueueMessages="1"/></policyEntries></policyMap></destinationPolicy>`
	for inside, want := range map[string]string{
		policy: "",
		strings.Replace(policy, "Messages", "Mesages", 1): "did you mean maxQueueMessages?",
		`<plugins><statisticBrokerPlugin/></plugins>`:     "did you mean statisticsBrokerPlugin?",
	} {
		file := ca.File(t, t.TempDir(), "activemq.xml", []byte(`<broker>`+inside+`<transportConnectors><transportConnector uri="tcp://127.0.0.1:1"/></transportConnectors></broker>`))
		if out, _, code := quorate(t, "config", "check", "--strict", file); (code == 0) != (want == "") || !strings.Contains(out, want) {
			t.Errorf("%s: exit status %d\n%s", inside, code, out)
		}
	}
}

func TestSearchCommands(t *testing.T) {
	_, run := startMaster(t)
	run("subscription", "create", "c", "s", "t")
	for _, to := range []string{"a.1", "a.2", "b", "topic://t"} {
		run("message", "send", to, "wanted", "--correlation-id", "7")
		run("message", "send", to, "other")
	}
	for command, want := range map[string]int{"message list a.*": 2, "message list >": 3, "message list b": 1, "subscription messages c s": 1} {
		if out := run(strings.Fields(command + " --correlation-id 7")...); strings.Count(out, "wanted") != want || strings.Contains(out, "other") {
			t.Errorf("%s:\n%s", command, out)
		}
	}
}

func TestSendRefusesATemporaryQueue(t *testing.T) {
	if _, errs, code := quorate(t, "message", "send", "temp-queue://q", "reply", "--data", t.TempDir()); code != 2 {
		t.Errorf("exit status %d: %s", code, errs)
	}
}

func TestStandbyStoreNeedsFollow(t *testing.T) {
	store := t.TempDir()
	ca.File(t, store, "PRIMARY", nil)
	start := []string{"start", "--dry-run", "--data", t.TempDir(), "--store", store}
	if err := os.Mkdir(filepath.Join(store, "log"), 0o750); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{start, {"cluster", "recover", store, "--yes"}, {"backup", t.TempDir(), "--store", store}} {
		if _, errs, code := quorate(t, args...); code != 1 || !strings.Contains(errs, "site promote") {
			t.Errorf("%v: exit status %d: %s", args, code, errs)
		}
	}
	must(t, append(start, "--follow", "http://127.0.0.1:1")...)
	ca.File(t, store, "IDENTITY", nil)
	must(t, start...)
}
