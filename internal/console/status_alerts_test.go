package console_test

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console"
)

func TestAssess(t *testing.T) {
	// cluster has a letter for each member: the master, a slave, or one that is learning, failed or down.
	cluster := func(members string, bridges ...console.Bridge) console.Status {
		s := console.Status{Node: "a", Role: console.Electing, Replicas: len(members), Quorum: len(members)/2 + 1, Bridges: bridges}
		if members[0] == 'M' {
			s.Role, s.Master, s.Ready = console.Master, "a", true
		}
		for i, state := range members {
			m := console.Member{MemberName: string(rune('a' + i)), Up: state != 'd', Learning: state == 'l'}
			if state == 'f' {
				m.Role = console.Failed
			}
			s.Members = append(s.Members, m)
		}
		return s
	}
	up, down := console.Bridge{Connected: true}, console.Bridge{}
	for _, c := range []struct {
		status      console.Status
		codes, text string
	}{
		{cluster("M"), "", ""},
		{cluster("Mss", up), "", ""},
		{cluster("Msd"), "fragile", "Not replicating: c."},
		{cluster("Mls"), "fragile", "Not replicating: b."},
		{cluster("Mfs"), "fragile", "one more failure"},
		{cluster("Msssd"), "degraded", "needs 3 of its 5"},
		{cluster("Mssdd", down, down), "fragile bridges", "All network bridges"},
		{cluster("Mss", up, down), "bridges", "1 of 2"},
		{cluster("sdd"), "outage", "Start or reconnect 1 of these nodes: b, c."},
		{cluster("ssd"), "outage", "when a master is elected"},
		{console.Status{Node: "a", Role: console.Failed, Master: "b", Reason: "the disk is gone"}, "failed", "the disk is gone"},
		{console.Status{Site: &console.Site{}, Ready: true}, "standby", "serves no clients"},
		{console.Status{Site: &console.Site{}}, "standby", "not replicating"},
	} {
		var codes, texts []string
		for _, a := range c.status.Assess() {
			codes, texts = append(codes, a.Code), append(texts, a.Effect, a.Cause, a.Remedy)
		}
		if strings.Join(codes, " ") != c.codes || !strings.Contains(strings.Join(texts, " "), c.text) {
			t.Errorf("%+v: got %q with %q, want %q with %q", c.status.Members, codes, texts, c.codes, c.text)
		}
	}
}
