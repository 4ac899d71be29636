package zookeeper

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
)

// storeOfOne is the status of a node that a person made a new cluster of.
func singleNodeStatus(c [16]byte, id replica.ID) func(*replica.Status) {
	return func(st *replica.Status) {
		st.Founded, st.Empty, st.Role, st.Leader = true, false, replica.Leader, id
		st.Table = &seat.Table{Cluster: c, Replicas: 1, Version: 2, Seats: []seat.Seat{{Name: "x", ID: uint64(id)}}}
	}
}

// succession has a node that goes on alone find the record of the former cluster. It waits
// while a former member is there. When it serves, the record is its own, and former members
// do not stand any more.
func succession(t *testing.T, e testEnsemble) {
	former := seat.NewCluster()
	next := seat.Successor(former, time.Now())
	old := start(t, e, 1, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(former, 1)) })
	await(t, "the former cluster has the record", waitTimeout, func() bool { return old.r.held() == "" })
	kept := start(t, e, 2, func(c *Config) {
		c.Replica.(*fakeReplica).set(singleNodeStatus(next, 2))
		c.Replica.(*fakeReplica).set(func(st *replica.Status) { st.Alone, st.Chosen = true, true })
	})
	await(t, "it waits for the former member to go", waitTimeout, func() bool { return strings.Contains(kept.r.held(), "former cluster") })
	kept.r.set(func(st *replica.Status) { st.Alone = false })
	await(t, "the record is its own", waitTimeout, func() bool { return kept.log.count("and is replaced") > 0 })
	await(t, "the former member does not stand", waitTimeout, func() bool { return old.Gate().Shut != "" })
}

// outlived has a node that goes on alone find the record of a cluster which empty nodes have founded
// after the loss. It replaces that when their nodes are gone, and not while one is there.
func abandonedRecord(t *testing.T, e testEnsemble) {
	next := seat.Successor(seat.NewCluster(), time.Now())
	fresh := start(t, e, 1, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(seat.NewCluster(), 1)) })
	await(t, "the fresh cluster has the record", waitTimeout, func() bool { return fresh.log.count("is written again") > 0 })
	kept := start(t, e, 2, func(c *Config) { c.Replica.(*fakeReplica).set(singleNodeStatus(next, 2)) })
	await(t, "the record is of a cluster that lives", waitTimeout, func() bool { return kept.log.count("of another cluster than") > 0 })
	fresh.stop()
	await(t, "the record is its own", waitTimeout, func() bool { return kept.log.count("and is replaced") > 0 })
}
