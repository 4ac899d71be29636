package zookeeper

import (
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// nodesThatRanAlone starts two nodes that each have the store of a single-node cluster. The node
// that sees only empty peers writes the cluster record to ZooKeeper, and the second node must wait.
func nodesThatRanAlone(t *testing.T, e testEnsemble) {
	alone := func(id replica.ID) *testNode {
		return start(t, e, id, func(c *Config) {
			c.Replica.(*fakeReplica).set(func(st *replica.Status) {
				st.Founded, st.Empty, st.Role, st.Leader, st.Alone = true, false, replica.Leader, id, true
				st.Table = &membership.Table{Cluster: [16]byte{byte(id)}, Replicas: 1, Version: 1, Members: []membership.Member{{Name: "x", ID: uint64(id)}}}
			})
		})
	}
	a, b := alone(1), alone(2)
	c, record := observer(t, e), e.path+"/"+recordName("ganinfo_mq")
	await(t, "both nodes are registered", waitTimeout, func() bool { return len(a.Members()) == 2 && len(b.Members()) == 2 })
	if present, _, err := c.Exists(record); present || err != nil {
		t.Fatalf("one of two unrelated stores wrote the record: %v", err)
	}
	if a.r.held() == "" || b.r.held() == "" {
		t.Error("a node may add members before it owns the record")
	}
	b.r.set(func(st *replica.Status) { st.Held = true })
	await(t, "the node that may add members owns the record", waitTimeout, func() bool { return b.r.held() == "" })
	a.r.set(func(st *replica.Status) { st.Held = true })
	await(t, "the other node logs the foreign record", waitTimeout, func() bool { return a.log.count("belongs to another cluster") > 0 })
	if a.log.count("delete the znode "+record) == 0 {
		t.Error("the log does not name the znode")
	}
	if a.r.held() == "" {
		t.Error("both nodes may add members")
	}
}
