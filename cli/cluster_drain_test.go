package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/console"
)

// The column CLIENTS appears only if a member accepts clients as a slave.
func TestClusterStatusShowsClients(t *testing.T) {
	st := console.Status{Node: "a", Master: "a", Role: console.Master, Members: []console.Member{{Seat: "a", Up: true, Role: console.Master, Connections: 7}}}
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
		st.Members = append(st.Members, console.Member{Seat: name, Up: true, Role: console.Slave, Edge: edge, Connections: 12})
	}
	for _, row := range []string{`NODE .* CLIENTS +STATE`, `a .* 7 +up`, `b .* 12 +up`, `c .* 12, draining +up`, `d .* drained +up`, `e .* - +up`} {
		if out := show(); !regexp.MustCompile(`(?m)^` + row).MatchString(out) {
			t.Errorf("no row matches %q:\n%s", row, out)
		}
	}
}
