package zookeeper

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// singleNodeStatus returns a function that sets the status of the leader of a single-node cluster,
// as after a recovery.
func singleNodeStatus(c [16]byte, id replica.ID) func(*replica.Status) {
	return func(st *replica.Status) {
		st.Founded, st.Empty, st.Role, st.Leader = true, false, replica.Leader, id
		st.Table = &membership.Table{Cluster: c, Replicas: 1, Version: 2, Members: []membership.Member{{Name: "x", ID: uint64(id)}}}
	}
}

// succession starts a recovered node that finds the former cluster's record in ZooKeeper. The node
// waits while a former member is registered. Once the node serves clients, it replaces the record,
// and former members cannot start elections.
func succession(t *testing.T, e testEnsemble) {
	former := membership.NewCluster()
	next := membership.Successor(former, time.Now())
	old := start(t, e, 1, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(former, 1)) })
	await(t, "the former cluster has the record", waitTimeout, func() bool { return old.r.held() == "" })
	kept := start(t, e, 2, func(c *Config) {
		c.Replica.(*fakeReplica).set(singleNodeStatus(next, 2))
		c.Replica.(*fakeReplica).set(func(st *replica.Status) { st.Alone, st.Chosen = true, true })
	})
	await(t, "the node waits for the former member to leave", waitTimeout, func() bool { return strings.Contains(kept.r.held(), "former cluster") })
	kept.r.set(func(st *replica.Status) { st.Alone = false })
	await(t, "the record is replaced", waitTimeout, func() bool { return kept.log.count("Replaced the cluster record") > 0 })
	await(t, "the former member's gate is closed", waitTimeout, func() bool { return old.Gate().BlockReason != "" })
}

// unregisteredFormerMember starts a former member that can read the successor's record, but cannot register.
func unregisteredFormerMember(t *testing.T, e testEnsemble) {
	former := membership.NewCluster()
	kept := start(t, e, 1, func(c *Config) {
		c.Password = "secret"
		c.Replica.(*fakeReplica).set(singleNodeStatus(membership.Successor(former, time.Now()), 1))
	})
	await(t, "the successor has the record", waitTimeout, func() bool { return kept.log.count("has been restored") > 0 })
	old := start(t, e, 2, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(former, 2)) })
	await(t, "the former member sees the successor", waitTimeout, func() bool { return strings.Contains(old.Gate().BlockReason, "recovered") })
}

// abandonedRecord covers a data loss after which empty nodes bootstrapped a new cluster. A
// recovered node finds that cluster's record in ZooKeeper, and replaces the record only after all
// members of that cluster have left.
func abandonedRecord(t *testing.T, e testEnsemble) {
	next := membership.Successor(membership.NewCluster(), time.Now())
	fresh := start(t, e, 1, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(membership.NewCluster(), 1)) })
	await(t, "the fresh cluster has the record", waitTimeout, func() bool { return fresh.log.count("has been restored") > 0 })
	kept := start(t, e, 2, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(next, 2)) })
	await(t, "the record of the running cluster is reported", waitTimeout, func() bool { return kept.log.count("belongs to another cluster: give each") > 0 })
	fresh.stop()
	await(t, "the record is replaced", waitTimeout, func() bool { return kept.log.count("Replaced the cluster record") > 0 })
}
