package zookeeper

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
)

// returnsEmpty empties ZooKeeper under sessions that the members would not abandon within waitTimeout.
func returnsEmpty(t *testing.T, e testEnsemble) {
	members := startCluster(t, e, func(c *Config) { c.SessionTimeout = waitTimeout / (abandonAfterTimeouts - 1) })
	c := observer(t, e)
	for range 100 { // more transactions than the empty server will reach
		if _, err := c.Set(e.path, nil, -1); err != nil {
			t.Fatal(err)
		}
	}
	c.Close()
	extra := start(t, e, 4, nil)
	for _, m := range members {
		await(t, "the member has seen the transactions", waitTimeout, func() bool { return len(m.Members()) == 4 })
	}
	extra.stop()
	e.Wipe(0)
	e.StartAll()
	spare := start(t, e, 5, nil)
	await(t, "the empty node finds the restored record", waitTimeout, func() bool { return spare.log.count("The cluster already exists") > 0 })
}

// unregisteredSurvivor connects a survivor to an empty node other than the one that would bootstrap.
func unregisteredSurvivor(t *testing.T, e testEnsemble) {
	first := start(t, e, 1, nil)
	await(t, "the first node is registered", waitTimeout, func() bool { return len(first.Members()) == 1 })
	second := start(t, e, 2, func(c *Config) {
		c.Replica.(*fakeReplica).st.Peers = []replica.PeerStatus{{ID: 9, MemberName: "old", Founded: true}}
	})
	start(t, e, 3, nil)
	bootstrapped := func() bool { return first.r.Status().Founded }
	await(t, "the first node decides", waitTimeout, func() bool { return bootstrapped() || first.log.count("old belongs to a cluster") > 0 })
	if bootstrapped() {
		t.Fatal("the empty nodes have bootstrapped a second cluster")
	}
	second.r.set(func(st *replica.Status) { st.Peers[0].Heard = time.Hour })
	await(t, "a bootstrap after the survivor has stopped", waitTimeout, bootstrapped)
}
