package replica

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// [S8] Peers reject a node that was started from a copy of a running node's directory. Otherwise
// the copy would vote under the original's ID.
func TestCloneIsRefused(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		original := others(c, l)[0]
		p := link.Hello{ID: original.node.Status().ID, Cluster: l.node.self.get().Cluster, Replicas: 3, Incarnation: 2, Address: "elsewhere:1"}
		p.Proof.Key = original.node.Key().Public()
		if err := (*handler)(l.node).Admit(p); err == nil {
			t.Error("a second running node with the same ID was admitted")
		}
		p.Address, p.Incarnation = original.node.Address(), 9
		if err := (*handler)(l.node).Admit(p); err == nil {
			t.Error("a second running node with the same ID and address was admitted")
		}
		original.close()
		original.start()
		c.eventually("the restarted node has reconnected", func() bool { return l.node.up()[p.ID] })
		original.close()
		c.eventually("the link is down", func() bool { return !l.node.up()[p.ID] })
		p.Incarnation = 1
		if err := (*handler)(l.node).Admit(p); err == nil {
			t.Error("a restored copy is admitted")
		}
		p.Cluster[0]++
		p.Incarnation = 9
		if err := (*handler)(l.node).Admit(p); err == nil {
			t.Error("a node of another cluster was admitted")
		}
	})
}

// [S8] Peers reject a copy of a node's directory even if the original is down and the copy has been
// started at least as often as the original. Otherwise the leader would assume that the copy has
// entries that only the original acknowledged. The test fails if peers check only that the
// incarnation number has increased.
func TestCopyIsRefusedWithoutTheOriginal(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		original := others(c, l)[0]
		original.close()
		twin, err := membership.LoadIdentity(original.mem, "/node")
		if err != nil {
			t.Fatal(err)
		}
		id := ID(twin.ID)
		c.eventually("the first link is down", func() bool { return !l.node.up()[id] })
		original.start()
		c.eventually("the original is back", func() bool { return l.node.up()[id] })
		hello := original.node.hello()
		hello.Proof.Key = original.node.Key().Public()
		original.close()
		c.eventually("the link is down", func() bool { return !l.node.up()[id] })
		if err := (*handler)(l.node).Admit(hello); err != nil {
			t.Errorf("the original is not admitted: %v", err)
		}
		for range 5 {
			twin.Begin()
			hello.Incarnation, hello.Before = twin.Incarnation, link.Starts(twin.Before)
			if err := (*handler)(l.node).Admit(hello); err == nil {
				t.Errorf("a copy was admitted with incarnation %d", twin.Incarnation)
			}
		}
	})
}

// [S9] If the configured port is 0, the chosen port is kept across restarts.
func TestPortIsKept(t *testing.T) {
	cfg := Config{
		Dir: "/node", FS: vfs.NewMem(), MemberName: "s", Replicas: 1, Token: "t",
		Bind: "127.0.0.1:0", Network: loopback{}, Machine: &nullMachine{},
	}
	var last string
	for range 2 {
		n, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if last != "" && n.Address() != last {
			t.Errorf("at %s, was at %s", n.Address(), last)
		}
		last = n.Address()
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// [S8] A node is restarted from a copy of its directory that was made while it was running, so the
// peers accept its incarnation number. The node detects the rollback from the leader's heartbeat,
// which refers to entries that the node had acknowledged and no longer has. Without this check,
// raft would panic at every start.
func TestRestoredDirectoryHeals(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		slave := others(c, l)[0]
		c.converge()
		copied := slave.mem.Cut(memdisk.Loss{})
		for range 5 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		c.converge()
		slave.kill(0)
		slave.mem = copied
		slave.start()
		c.eventually("the node has noticed", func() bool { return slave.lines.has("restored from a copy") })
		c.healed()
	})
}
