package zookeeper

import (
	"testing"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
)

// nodesThatRanAlone has two nodes meet that each have a store with one seat. The
// record goes to the one that finds all others empty, and the second one is held.
func nodesThatRanAlone(t *testing.T, e testEnsemble) {
	alone := func(id replica.ID) *testNode {
		return start(t, e, id, func(c *Config) {
			c.Replica.(*fakeReplica).set(func(st *replica.Status) {
				st.Founded, st.Empty, st.Role, st.Leader, st.Alone = true, false, replica.Leader, id, true
				st.Table = &seat.Table{Cluster: [16]byte{byte(id)}, Replicas: 1, Version: 1, Seats: []seat.Seat{{Name: "x", ID: uint64(id)}}}
			})
		})
	}
	a, b := alone(1), alone(2)
	c, record := observer(t, e), e.path+"/"+recordName("ganinfo_mq")
	await(t, "both are members", waitTimeout, func() bool { return len(a.Members()) == 2 && len(b.Members()) == 2 })
	if present, _, err := c.Exists(record); present || err != nil {
		t.Fatalf("one of two histories has the record: %v", err)
	}
	if a.r.held() == "" || b.r.held() == "" {
		t.Error("a node may grow before the record is its own")
	}
	b.r.set(func(st *replica.Status) { st.Held = true })
	await(t, "the one that may go on has the record", waitTimeout, func() bool { return b.r.held() == "" })
	a.r.set(func(st *replica.Status) { st.Held = true })
	await(t, "the other one hears of it", waitTimeout, func() bool { return a.log.count("of another cluster") > 0 })
	if a.r.held() == "" {
		t.Error("two nodes may grow")
	}
}
