package zookeeper

import (
	"slices"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// createOpenPath creates the path as ActiveMQ does, with full access for all clients.
func createOpenPath(t *testing.T, e testEnsemble, c *zk.Conn) {
	t.Helper()
	for _, p := range []string{"/activemq", e.path} {
		if _, err := c.Create(p, nil, 0, zk.WorldACL(zk.PermAll)); err != nil && err != zk.ErrNodeExists {
			t.Fatal(err)
		}
	}
}

func openPathIsClosed(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	g := start(t, e, 1, func(c *Config) { c.Password = "secret" })
	await(t, "the log line", waitTimeout, func() bool { return g.log.count("Restricting write access to the ZooKeeper path") == 1 })
	await(t, "a client without the password is rejected", waitTimeout, func() bool {
		_, err := c.Create(e.path+"/0", nil, zk.FlagEphemeral|zk.FlagSequence, zk.WorldACL(zk.PermAll))
		return err == zk.ErrNoAuth
	})
	if _, err := c.Create("/activemq/others", nil, 0, zk.WorldACL(zk.PermAll)); err != nil {
		t.Errorf("the parent path was restricted too: %v", err)
	}
}

// openRecordIsClosed adds a password to a cluster that was bootstrapped without one.
func openRecordIsClosed(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	data, err := encodeRecord(threeMembers())
	if err != nil {
		t.Fatal(err)
	}
	record, err := c.Create(e.path+"/"+recordName("ganinfo_mq"), data, 0, zk.WorldACL(zk.PermAll))
	if err != nil {
		t.Fatal(err)
	}
	g := start(t, e, 9, func(c *Config) { c.Password = "secret" })
	await(t, "the node has read the record", waitTimeout, func() bool { return g.log.count("The cluster already exists") == 1 })
	if _, err := c.Set(record, data, -1); err != zk.ErrNoAuth {
		t.Errorf("write the record without the password: %v", err)
	}
	if _, _, err := c.Get(record); err != nil {
		t.Errorf("read the record without the password: %v", err)
	}
}

func sharedPathStaysOpen(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	other := start(t, e, 9, func(c *Config) { c.BrokerName = "other" })
	await(t, "the other cluster's member", waitTimeout, func() bool { return len(other.Members()) == 1 })
	g := start(t, e, 1, func(c *Config) { c.Password = "secret" })
	await(t, "the log line", waitTimeout, func() bool { return g.log.count("The ZooKeeper path is writable by any client") == 1 })
	restarted := start(t, e, 10, func(c *Config) { c.BrokerName = "other" })
	await(t, "the other cluster's next member", waitTimeout, func() bool { return len(restarted.Members()) == 2 })
	if n := len(g.Members()); n != 1 {
		t.Errorf("a cluster of one member sees %d", n)
	}
	if _, err := c.Set(e.path+"/0"+g.Members()[0].sequence, nil, -1); err != zk.ErrNoAuth {
		t.Errorf("write a member without the password: %v", err)
	}
}

// stoppedClusterSharesPath adds a password to one cluster while another has only its record in the path.
func stoppedClusterSharesPath(t *testing.T, e testEnsemble) {
	c, open := observer(t, e), zk.WorldACL(zk.PermAll)
	createOpenPath(t, e, c)
	if _, err := c.Create(e.path+"/"+recordName("other"), nil, 0, open); err != nil {
		t.Fatal(err)
	}
	g := start(t, e, 1, func(c *Config) { c.Password = "secret" })
	await(t, "the node has checked the path", waitTimeout, func() bool { return g.log.count("This node has no cluster yet") > 0 })
	if _, err := c.Create(e.path+"/0", nil, zk.FlagEphemeral|zk.FlagSequence, open); err != nil {
		t.Errorf("register a node of the other cluster: %v", err)
	}
	if g.log.count(recordName("other")) == 0 {
		t.Error("no warning names the other cluster's record")
	}
}

// anotherClustersRecord checks a node that finds the cluster record of a different cluster in
// ZooKeeper.
func anotherClustersRecord(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	table := &membership.Table{Cluster: [16]byte{1}, Replicas: 3, Version: 1, Members: []membership.Member{
		{Name: "x", ID: 101}, {Name: "y", ID: 102}, {Name: "z", ID: 103},
	}}
	data, err := encodeRecord(table)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Create(e.path+"/"+recordName("ganinfo_mq"), data, 0, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	own := threeMembers()
	g := start(t, e, 1, nil)
	g.r.set(func(st *replica.Status) { st.Founded, st.Empty, st.Table, st.Role = true, false, own, replica.Follower })
	await(t, "the log line", waitTimeout, func() bool { return g.log.count("belongs to another cluster") == 1 })
	late := start(t, e, 2, nil)
	await(t, "an empty node waits", waitTimeout, func() bool { return late.log.count("The cluster already exists") == 1 })
	if len(late.r.founded) != 0 {
		t.Error("an empty node adopted a record that does not list it")
	}
}

// duplicateNodeID runs two nodes with the same ID. The displaced node logs a warning, and the nodes
// do not remove each other in a tight loop. If both register at the same moment, neither sees the
// other and both stay. Otherwise they take turns, with growing pauses.
func duplicateNodeID(t *testing.T, e testEnsemble) {
	a := start(t, e, 1, nil)
	await(t, "member", waitTimeout, func() bool { return len(a.Members()) == 1 })
	began := time.Now()
	b := start(t, e, 1, nil)
	await(t, "the first node logs its removal", waitTimeout, func() bool { return a.log.count("removed by another client") > 0 })
	c := observer(t, e)
	paused := func() bool { return a.log.count("after=2s") > 0 } // follows a pause of rejoinBackoff.Min
	await(t, "both nodes are registered, or they take turns", waitTimeout, func() bool { return paused() || len(children(t, c, e.path)) >= 2 })
	if paused() && time.Since(began) < rejoinBackoff.Min {
		t.Error("the first node registered again without a pause")
	}
	if n := a.log.count("removed by another client") + b.log.count("removed by another client"); n > 12 {
		t.Errorf("they removed each other %d times", n)
	}
}

func TestAddressBook(t *testing.T) {
	b := newAddressBook([]string{"old:1"}, 4)
	table := &membership.Table{Members: []membership.Member{
		{Name: "a", ID: 1, Address: "self:1"}, {Name: "b", ID: 2, Address: "b:1"}, {Name: "c", ID: 3, Vacant: true, Address: "none:1"},
	}}
	b.addMembers(table, 1)
	r := &roster{members: []Member{{Node: "0000000000000002", Link: "b:2"}, {Node: "0000000000000003", Link: "c:1"}}}
	if !b.update(r, 1, "self:1") {
		t.Error("no change")
	}
	if got, want := b.list(), []string{"b:1", "b:2", "c:1", "old:1"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if b.update(&roster{}, 1, "self:1") {
		t.Error("the addresses of nodes that left ZooKeeper were dropped")
	}
}
