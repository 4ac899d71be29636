package zookeeper

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// startCluster bootstraps a cluster of three fake replicas.
func startCluster(t *testing.T, e testEnsemble, change func(*Config)) []*testNode {
	t.Helper()
	var g []*testNode
	for id := range replica.ID(3) {
		g = append(g, start(t, e, id+1, change))
	}
	for _, r := range g {
		await(t, "bootstrap", waitTimeout, func() bool { return r.r.Status().Founded })
	}
	return g
}

func bootstrapRace(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, nil)
	first := g[0].r.Status().Table
	for _, r := range g {
		st := r.r.Status()
		if st.Table.Cluster != first.Cluster || len(st.Table.Members) != 3 {
			t.Errorf("node %d is in cluster %x of %v", st.ID, st.Table.Cluster, st.Table.Members)
		}
	}
	// Each node has the addresses of the other two.
	for _, r := range g {
		await(t, "two addresses", waitTimeout, func() bool { _, _, a := r.r.calls(); return len(a) == 2 })
	}
	// A fourth, empty node does not bootstrap. It waits to be added.
	late := start(t, e, 4, nil)
	await(t, "the late node logs that it waits", waitTimeout, func() bool { return late.log.count("waiting for its master") == 1 })
	if late.r.Status().Founded {
		t.Error("the late node bootstrapped")
	}
	await(t, "too many", waitTimeout, func() bool {
		return g[0].log.count("Too many cluster members are connected.  Expected at most 3 members but there are 4 connected.") > 0
	})
}

func threeMembers() *membership.Table {
	return &membership.Table{Cluster: [16]byte{2}, Replicas: 3, Version: 1, Members: []membership.Member{
		{Name: "a", ID: 1, Address: "10.0.0.1:1"}, {Name: "b", ID: 2, Address: "10.0.0.2:1"}, {Name: "c", ID: 3, Vacant: true},
	}}
}

// A master may send a snapshot to an initial member before that member has read the cluster record
// from ZooKeeper. This is not an error.
func snapshotBeforeRecord(t *testing.T, e testEnsemble) {
	start(t, e, 1, nil)
	start(t, e, 2, nil)
	late := start(t, e, 3, func(c *Config) { c.Replica.(*fakeReplica).alreadyJoined = 2 })
	await(t, "bootstrap", waitTimeout, func() bool { return late.r.Status().Founded })
	if late.log.count("ERROR") > 0 {
		t.Error("an error was logged")
	}
}

func bootstrapWithTwoNodes(t *testing.T, e testEnsemble) {
	a, b := start(t, e, 1, nil), start(t, e, 2, nil)
	await(t, "two nodes bootstrap after waiting for the third", waitTimeout, func() bool { return a.r.Status().Founded && b.r.Status().Founded })
	vacant := 0
	for _, s := range a.r.Status().Table.Members {
		if s.Vacant {
			vacant++
		}
	}
	if vacant != 1 {
		t.Errorf("%d member slots are vacant", vacant)
	}
	if n := a.log.count("The new cluster is empty") + b.log.count("The new cluster is empty"); n != 1 {
		t.Errorf("%d warnings about the missing node, want 1", n)
	}
}

func gateAndMembers(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, func(c *Config) { c.SessionTimeout = 15 * time.Second })
	connect(g[0].r, g[1].r, g[2].r)
	await(t, "a node starts an election", waitTimeout, func() bool { n, _, _ := g[0].r.calls(); return n > 0 })
	// Once there is a master, it publishes its address, and every node publishes the master's
	// sequence number.
	for _, r := range g {
		r.r.set(func(st *replica.Status) {
			st.Leader, st.Role = 1, replica.Follower
			if st.ID == 1 {
				st.Role = replica.Leader
			}
		})
	}
	g[0].Announce("tcp://127.0.0.1:61619", true)
	c := observer(t, e)
	await(t, "elected in every node's data", waitTimeout, func() bool {
		m := g[0].Members()
		i := slices.IndexFunc(m, func(m Member) bool { return m.node() == 1 })
		n := 0
		for name, data := range children(t, c, e.path) {
			if isMember(name) && i >= 0 && strings.Contains(data, `"position":-1`) && strings.Contains(data, `"elected":"`+m[i].sequence+`"`) {
				n++
			}
		}
		return n == 3
	})
	await(t, "the master's address", waitTimeout, func() bool {
		n := 0
		for _, data := range children(t, c, e.path) {
			if strings.Contains(data, `"address":"tcp://127.0.0.1:61619"`) {
				n++
			}
		}
		return n == 1
	})
	// A clean stop removes a node from ZooKeeper immediately. With too few members left, the third
	// node's election gate closes.
	g[0].stop()
	g[1].stop()
	await(t, "one member is left", beforeExpiry, func() bool { return len(g[2].Members()) == 1 })
	await(t, "the gate is closed", waitTimeout, func() bool { reason := g[2].Gate().BlockReason; return reason != "" })
	reason, noQuorum := g[2].Gate().BlockReason, g[2].Gate().NoQuorum
	if !noQuorum || !strings.Contains(reason, "; missing: ") || !strings.Contains(reason, "member-1") || !strings.Contains(reason, "member-2") {
		t.Errorf("gate reason %q", reason)
	}
	if !g[2].Unregistered(1) || g[2].Unregistered(3) {
		t.Error("Unregistered does not identify the node that left")
	}
	// The replication connections are still up, so the node must not drop its master [M1].
	if _, forgets, _ := g[2].r.calls(); forgets != 0 {
		t.Errorf("a live master was dropped %d times", forgets)
	}
	g[2].r.set(func(st *replica.Status) { st.Leader = 0 })
	await(t, "the lack of members is logged", waitTimeout, func() bool {
		return g[2].log.count("Not enough cluster members connected to elect a master.") > 0
	})
}

// awaitTooFew waits until a lack of members closes the election gate. The gate reopens after a few
// seconds, which a stalled test could miss, so each poll restarts that period.
func (g *testNode) awaitTooFew(t *testing.T) {
	t.Helper()
	await(t, "the gate is closed", waitTimeout, func() bool {
		g.mu.Lock()
		if g.mu.tooFewSince != 0 {
			g.mu.tooFewSince = link.Now()
		}
		g.mu.Unlock()
		return g.Gate().NoQuorum
	})
}

func ensembleDown(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, nil)
	g[1].stop()
	g[2].stop()
	connect(g[0].r, g[1].r)
	g[0].awaitTooFew(t)
	before, _, _ := g[0].r.calls()
	e.StopAll()
	took := await(t, "a node connected to a quorum starts an election", waitTimeout, func() bool { n, _, _ := g[0].r.calls(); return n > before })
	t.Logf("election started %v after the ensemble stopped", took)
	e.StartAll()
	// The test does not require the election gate to close again, because the other nodes get a
	// grace period and a lack of members closes the gate only temporarily.
	back := link.Now()
	await(t, "a member again", waitTimeout, func() bool {
		g[0].mu.Lock()
		fresh := g[0].mu.known && g[0].mu.lastRefresh > back
		g[0].mu.Unlock()
		return fresh && len(g[0].Members()) == 1
	})
}

// The node with the longest log is registered in ZooKeeper, and has a replication connection to a
// node that has lost its ZooKeeper session. Only the registered node can win an election, so its
// election gate must not stay closed.
func connectedButNoMember(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, nil)
	g[1].stop()
	g[2].stop()
	g[0].awaitTooFew(t)
	before, _, _ := g[0].r.calls()
	connect(g[0].r, g[1].r)
	took := await(t, "the connected node starts an election", waitTimeout, func() bool { n, _, _ := g[0].r.calls(); return n > before })
	t.Logf("election started after %v", took)
}

func expiry(t *testing.T, e testEnsemble) {
	g := start(t, e, 1, nil)
	await(t, "member", waitTimeout, func() bool { return len(g.Members()) == 1 })
	old := g.Members()[0].sequence
	e.PauseAll()
	await(t, "silence", waitTimeout, func() bool { return g.contact.age() > 6*time.Second })
	e.ResumeAll()
	c := observer(t, e)
	await(t, "exactly one member, a new one", waitTimeout, func() bool {
		var names []string
		for name := range children(t, c, e.path) {
			if isMember(name) {
				names = append(names, name)
			}
		}
		m := g.Members()
		return len(names) == 1 && len(m) == 1 && m[0].sequence == names[0][1:] && (g.log.count("Expiration detected") == 0 || m[0].sequence != old)
	})
}

func memberRemoved(t *testing.T, e testEnsemble) {
	g := start(t, e, 1, nil)
	await(t, "member", waitTimeout, func() bool { return len(g.Members()) == 1 })
	old := g.Members()[0].sequence
	c := observer(t, e)
	if err := c.Delete(e.path+"/0"+old, -1); err != nil {
		t.Fatal(err)
	}
	await(t, "joined again", waitTimeout, func() bool { m := g.Members(); return len(m) == 1 && m[0].sequence != old })
}

func staleSelf(t *testing.T, e testEnsemble) {
	g := start(t, e, 1, nil)
	await(t, "member", waitTimeout, func() bool { return len(g.Members()) == 1 })
	c := observer(t, e)
	data := children(t, c, e.path)["0"+g.Members()[0].sequence]
	g.stop()
	// As after kill -9, the member belongs to a session that is still open but does nothing.
	stale, err := c.Create(e.path+"/0", []byte(data), zk.FlagEphemeral|zk.FlagSequence, zk.WorldACL(zk.PermAll))
	if err != nil {
		t.Fatal(err)
	}
	restarted := start(t, e, 1, nil)
	await(t, "the new session has replaced the member", waitTimeout, func() bool {
		m := restarted.Members()
		exists, _, err := c.Exists(stale)
		return err == nil && !exists && len(m) == 1 && e.path+"/0"+m[0].sequence != stale
	})
}

func activeMQBrokerBlocksCluster(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	for _, p := range []string{"/activemq", e.path} {
		if _, err := c.Create(p, nil, 0, zk.WorldACL(zk.PermAll)); err != nil && err != zk.ErrNodeExists {
			t.Fatal(err)
		}
	}
	name, err := c.Create(e.path+"/0", []byte(`{"id":"ganinfo_mq","container":null,"address":null,"position":0,"weight":1,"elected":null}`),
		zk.FlagEphemeral|zk.FlagSequence, zk.WorldACL(zk.PermAll))
	if err != nil {
		t.Fatal(err)
	}
	var g []*testNode
	for id := range replica.ID(3) {
		g = append(g, start(t, e, id+1, nil))
	}
	for _, r := range g {
		await(t, "the log line", waitTimeout, func() bool { return r.log.count("level=ERROR") > 0 && len(r.Members()) == 3 })
		if reason := r.Gate().BlockReason; r.r.Status().Founded || !strings.Contains(reason, "ActiveMQ") {
			t.Errorf("founded=%v, gate %q", r.r.Status().Founded, reason)
		}
	}
	if err := c.Delete(name, -1); err != nil {
		t.Fatal(err)
	}
	for _, r := range g {
		await(t, "bootstrap after the ActiveMQ broker has left", waitTimeout, func() bool { return r.r.Status().Founded })
	}
}

func password(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, func(c *Config) { c.Password = "secret" })
	c := observer(t, e)
	if _, err := c.Create(e.path+"/0", nil, zk.FlagEphemeral|zk.FlagSequence, zk.WorldACL(zk.PermAll)); err != zk.ErrNoAuth {
		t.Errorf("register without the password: %v", err)
	}
	if _, err := c.Set(e.path+"/0"+g[0].Members()[0].sequence, []byte("{}"), -1); err != zk.ErrNoAuth {
		t.Errorf("write a member without the password: %v", err)
	}
	if len(children(t, c, e.path)) != 4 {
		t.Errorf("a client without the password reads %v", children(t, c, e.path))
	}
	wrong := start(t, e, 4, func(c *Config) { c.Password = "other" })
	await(t, "the rejection is logged", waitTimeout, func() bool { return wrong.log.count("not authenticated") > 0 })
	if n := len(wrong.Members()); n != 3 {
		t.Errorf("a node with read-only access sees %d members", n)
	}
}

// unreadablePath changes the ACL so that ZooKeeper responds but no node can read the path. The
// nodes must then elect without ZooKeeper.
func unreadablePath(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	if _, err := c.SetACL(e.path, zk.DigestACL(zk.PermAll, "somebody", "else"), -1); err != nil {
		t.Fatal(err)
	}
	// The gate opens after two session timeouts: soon for a, and not during this test for b.
	a, b := start(t, e, 1, nil), start(t, e, 2, func(c *Config) { c.SessionTimeout = waitTimeout })
	await(t, "the log line", waitTimeout, func() bool { return b.log.count("not authenticated") > 0 })
	connect(a.r, b.r)
	for _, g := range []*testNode{a, b} {
		g.r.set(func(st *replica.Status) {
			st.Founded, st.Empty, st.Role, st.Table = true, false, replica.Follower, threeMembers()
		})
	}
	if b.Gate().BlockReason == "" {
		t.Error("the gate is open before the members are known")
	}
	await(t, "a node starts an election", waitTimeout, func() bool { n, _, _ := a.r.calls(); return n > 0 })
}

// pathIsDeleted deletes the path and all its children while the nodes are running.
func pathIsDeleted(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, nil)
	g[0].r.set(func(st *replica.Status) { st.Role, st.Leader = replica.Leader, 1 })
	c := observer(t, e)
	for deleted := false; !deleted; { // the nodes keep registering again
		for name := range children(t, c, e.path) {
			_ = c.Delete(e.path+"/"+name, -1)
		}
		deleted = c.Delete(e.path, -1) == nil
	}
	await(t, "three members and the record", waitTimeout, func() bool { return len(children(t, c, e.path)) == 4 })
}

// A node that starts while the ensemble is down uses the saved addresses of the other nodes [S9],
// and starts an election without ZooKeeper.
func startWithoutZooKeeper(t *testing.T, e testEnsemble) {
	var kept []string
	g := startCluster(t, e, func(c *Config) {
		if c.MemberName == "member-1" {
			c.SaveAddresses = func(a []string) error { kept = a; return nil }
		}
	})
	await(t, "two addresses", waitTimeout, func() bool { _, _, a := g[0].r.calls(); return len(a) == 2 })
	g[0].stop()
	table := g[0].r.Status().Table
	e.StopAll()
	restarted := start(t, e, 1, func(c *Config) { c.SavedAddresses = kept })
	restarted.r.set(func(st *replica.Status) {
		st.Founded, st.Empty, st.Role, st.Table, st.Term = true, false, replica.Follower, table, 1
	})
	connect(restarted.r, g[1].r)
	if _, _, a := restarted.r.calls(); len(kept) != 2 || len(a) > 0 && !slices.Equal(a, kept) {
		t.Errorf("saved %v, dials %v", kept, a)
	}
	await(t, "the node starts an election", waitTimeout, func() bool { n, _, _ := restarted.r.calls(); return n > 0 })
	if restarted.log.count("ZooKeeper cannot be reached") > 1 {
		t.Error("the ZooKeeper outage was logged more than once")
	}
}

// recordIsWrittenAgain checks that any node of a cluster restores a missing cluster record in
// ZooKeeper. Even a slave without a master does so, because it may be the only remaining node with
// the messages.
func recordIsWrittenAgain(t *testing.T, e testEnsemble) {
	g := start(t, e, 1, func(c *Config) {
		c.Replica.(*fakeReplica).set(func(st *replica.Status) {
			st.Founded, st.Empty, st.Role, st.Table = true, false, replica.Follower, threeMembers()
		})
	})
	c := observer(t, e)
	record := e.path + "/" + recordName("ganinfo_mq")
	for range 2 {
		await(t, "the record exists", waitTimeout, func() bool {
			data, _, err := c.Get(record)
			if err != nil {
				return false
			}
			table, _, err := decodeRecord(data)
			return err == nil && table.Cluster == g.r.Status().Table.Cluster
		})
		if err := c.Delete(record, -1); err != nil {
			t.Fatal(err)
		}
	}
}

// deletedRecordComesBack deletes the cluster record from ZooKeeper while the node with all the
// messages is down. The other nodes are empty because their disks are not mounted. They must not
// bootstrap a second cluster.
func deletedRecordComesBack(t *testing.T, e testEnsemble) {
	c := observer(t, e)
	createOpenPath(t, e, c)
	data, err := encodeRecord(threeMembers())
	if err != nil {
		t.Fatal(err)
	}
	record := e.path + "/" + recordName("ganinfo_mq")
	if _, err := c.Create(record, data, 0, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	kept := map[replica.ID][]byte{}
	begin := func(id replica.ID) *testNode {
		return start(t, e, id, func(c *Config) {
			mu.Lock()
			defer mu.Unlock()
			c.SavedRecord = kept[id]
			c.SaveRecord = func(b []byte) error {
				mu.Lock()
				defer mu.Unlock()
				kept[id] = b
				return nil
			}
		})
	}
	empty := []*testNode{begin(11), begin(12), begin(13)}
	for _, g := range empty {
		await(t, "the node waits", waitTimeout, func() bool { return g.log.count("The cluster already exists") == 1 })
	}
	back := func() bool {
		restarted, _, err := c.Get(record)
		return err == nil && string(restarted) == string(data)
	}
	if err := c.Delete(record, -1); err != nil {
		t.Fatal(err)
	}
	await(t, "the record is back", waitTimeout, back)
	for _, g := range empty {
		g.stop()
	}
	if err := c.Delete(record, -1); err != nil { // while no node is running
		t.Fatal(err)
	}
	empty = []*testNode{begin(11), begin(12), begin(13)}
	await(t, "the record is back after a restart", waitTimeout, back)
	for _, g := range empty {
		if len(g.r.founded) > 0 {
			t.Error("empty nodes bootstrapped another cluster")
		}
	}
}

// A single server that hangs or crashes does not affect the election.
func oneServerDown(t *testing.T, e testEnsemble) {
	g := startCluster(t, e, nil)
	e.Pause(0)
	e.Kill(1)
	e.Start(1)
	await(t, "all are members", waitTimeout, func() bool {
		n := 0
		for _, r := range g {
			if len(r.Members()) == 3 && !r.unresponsive() {
				n++
			}
		}
		return n == 3
	})
	e.Resume(0)
}
