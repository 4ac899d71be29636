package node

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/config"
)

// An outage that lasts longer than an election is logged as a warning, with the missing nodes and
// advice. Its end is logged too.
func TestOutage(t *testing.T) {
	table := &membership.Table{Replicas: 3, Members: []membership.Member{{Name: "a:1", ID: 1}, {Name: "b:1", ID: 2}, {Name: "c:1", ID: 3}}}
	up := func(id replica.ID, name string, founded bool) replica.PeerStatus {
		return replica.PeerStatus{ID: id, MemberName: name, Up: true, Reported: true, Founded: founded}
	}
	for name, c := range map[string]struct {
		status replica.Status
		want   []string
	}{
		"this node has failed": {replica.Status{ID: 1, Founded: true, Table: table, Failed: errDiskShortage},
			[]string{"This node cannot serve clients: this node has failed"}},
		"the master refuses this node": {replica.Status{ID: 20, Refused: "no member is vacant"},
			[]string{"This node cannot serve clients: the master refuses"}},
		"two nodes are down": {replica.Status{ID: 1, Founded: true, Table: table},
			[]string{"2 of 3 nodes are needed, missing: b:1, c:1"}},
		"two nodes restarted without their disks": {
			replica.Status{ID: 1, Founded: true, Table: table, Peers: []replica.PeerStatus{up(20, "b:1", false), up(30, "c:1", false)}},
			[]string{"b:1 and c:1 started without the previous store", "do not delete another node's store"}},
		"this node restarted without its disk": {
			replica.Status{ID: 20, Peers: []replica.PeerStatus{up(1, "a:1", true), up(30, "c:1", false)}},
			[]string{"a:1 has the messages", "check that its disk is mounted"}},
		"a node with a store has not reported its role": {
			replica.Status{ID: 20, Peers: []replica.PeerStatus{{ID: 1, MemberName: "a:1", Up: true, Founded: true}}},
			[]string{"this node has no store yet"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var warned []string
				n := &Node{cfg: &config.Config{}, log: slog.New(logFunc(func(text string) { warned = append(warned, text) }))}
				var o outage
				o.observe(n, &c.status)
				if <-o.due(); len(warned) > 0 {
					t.Errorf("warned immediately: %s", warned)
				}
				for range 3 {
					o.observe(n, &c.status)
				}
				if len(warned) != 1 {
					t.Fatalf("%d warnings: %s", len(warned), warned)
				}
				for _, part := range c.want {
					if !strings.Contains(warned[0], part) {
						t.Errorf("want %q in %q", part, warned[0])
					}
				}
				c.status.Leader = 2
				o.observe(n, &c.status)
				if len(warned) != 2 || o.due() != nil {
					t.Errorf("after the outage: %s", warned)
				}
				o.observe(n, &replica.Status{Founded: true, Table: table}) // an election
				time.Sleep(outageWarnDelay / 2)
				o.observe(n, &c.status)
				if len(warned) != 2 {
					t.Errorf("a short election was logged: %s", warned[2:])
				}
			})
		})
	}
}

func TestStandaloneNodeWaitsForNoOtherNode(t *testing.T) {
	n := &Node{cfg: &config.Config{Store: config.Store{Election: config.Alone}}}
	if why := n.whyNoMaster(&replica.Status{Empty: true}); why != "this node is creating its store" {
		t.Error(why)
	}
}
