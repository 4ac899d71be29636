package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/memnet"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// TestMain makes link.Now follow virtual time.
func TestMain(m *testing.M) {
	link.SetClock(func() time.Duration { return time.Duration(time.Now().UnixNano()) })
	m.Run()
}

// counter is a Machine that only counts applied entries. It persists nothing, so the whole log is
// replayed into it.
type counter struct {
	initialIndex wal.Index // applied index of a state left by an earlier run
	mu           sync.Mutex
	index        wal.Index
	term         uint64
	table        []byte
	n            int
}

func (c *counter) Applied() (wal.Index, uint64, []byte) { return c.initialIndex, 1, nil }

func (c *counter) Apply(i wal.Index, term uint64, _ int, _ []byte) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n++
	return c.n
}

func (c *counter) Settle(i wal.Index, term uint64, table []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index, c.term = i, term
	if table != nil {
		c.table = table
	}
}

func (c *counter) Low() wal.Index { return 0 }

func (c *counter) Checkpoint(string) (wal.Index, uint64, []byte, error) {
	return 0, 0, nil, errors.New("a counter has no checkpoints")
}

func (c *counter) Restore(string) error { return errors.New("a counter cannot be restored") }

// logBuffer collects log output.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// member is a node with an in-memory network and disk.
type member struct {
	t            *testing.T
	addr         string
	list         []string
	disk         *memdisk.FS
	network      link.Network
	initialIndex wal.Index // applied index of a state that survived the loss of the log and the node ID
	log          *logBuffer
	node         *replica.Node
	kill         context.CancelFunc
	ended        sync.WaitGroup
}

// members returns a list of n nodes that are not started.
func members(t *testing.T, n int) []*member {
	t.Helper()
	network := memnet.New(seed.Of(t))
	var list []string
	for i := range n {
		list = append(list, fmt.Sprintf("h%d:1", i))
	}
	var all []*member
	for _, addr := range list {
		m := &member{t: t, addr: addr, list: list, network: network.Host(strings.TrimSuffix(addr, ":1")), disk: memdisk.New(), log: &logBuffer{}}
		all = append(all, m)
		t.Cleanup(func() {
			m.stop()
			if t.Failed() {
				t.Logf("log of %s:\n%s", m.addr, m.log)
			}
		})
	}
	return all
}

func (m *member) start() {
	m.t.Helper()
	log := slog.New(slog.NewTextHandler(m.log, nil))
	node, err := replica.Open(replica.Config{
		Dir: "node", FS: m.disk, MemberName: m.addr, Replicas: len(m.list), Bind: m.addr, Advertise: m.addr,
		Network: m.network, Machine: &counter{initialIndex: m.initialIndex}, Logger: log,
	})
	if err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.node, m.kill = node, cancel
	d := New(Config{Replica: node, Peers: m.list, Self: m.addr, Replicas: len(m.list), Logger: log})
	m.ended.Go(func() { _ = node.Run(ctx) })
	m.ended.Go(func() { _ = d.Run(ctx) })
}

// stop drops the node's connections abruptly and waits for it to exit.
func (m *member) stop() {
	if m.kill != nil {
		m.kill()
		m.ended.Wait()
		m.kill = nil
	}
}

// waitFor waits until the node's status satisfies ok.
func (m *member) waitFor(condition string, ok func(replica.Status) bool) {
	m.t.Helper()
	limit := time.NewTimer(3 * time.Minute)
	defer limit.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		changed := m.node.Changed()
		if ok(m.node.Status()) {
			return
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-limit.C:
			m.t.Fatalf("%s: timed out waiting for: %s", m.addr, condition)
		}
	}
}

// waitForLeader waits until all nodes have the same leader, and returns the leader.
func waitForLeader(all ...*member) *member {
	var id replica.ID
	all[0].waitFor("a common leader", func(st replica.Status) bool {
		id = st.Leader
		return id != 0 && !slices.ContainsFunc(all, func(m *member) bool { return m.node.Status().Leader != id })
	})
	return all[slices.IndexFunc(all, func(m *member) bool { return m.node.Status().ID == id })]
}

func TestBootstrapNeedsAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := members(t, 3)
		all[0].start()
		all[1].start()
		want := "Waiting for 1 of 3 nodes to bootstrap the cluster: " + all[2].addr
		all[0].waitFor("the missing node is logged", func(replica.Status) bool { return strings.Contains(all[0].log.String(), want) })
		if all[0].node.Status().Founded || all[1].node.Status().Founded {
			t.Fatal("bootstrapped without the third node")
		}
		all[2].start()
		for _, m := range all {
			m.waitFor("bootstrap", func(st replica.Status) bool { return st.Founded })
		}
		cluster := all[0].node.Status().Table.Cluster
		for _, m := range all {
			if got := m.node.Status().Table.Cluster; got != cluster {
				t.Errorf("%s is in cluster %x, not %x", m.addr, got, cluster)
			}
		}
		waitForLeader(all...)
	})
}

// TestEachListsItselfFirst gives every node the same list in a different order.
func TestEachListsItselfFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := members(t, 3)
		for i, m := range all {
			m.list = append(slices.Clone(m.list[i:]), m.list[:i]...)
			m.start()
		}
		clusters := map[[16]byte]bool{}
		for _, m := range all {
			m.waitFor("bootstrap", func(st replica.Status) bool { return st.Founded && st.Table != nil })
			clusters[m.node.Status().Table.Cluster] = true
		}
		if len(clusters) != 1 {
			t.Errorf("%d clusters were bootstrapped", len(clusters))
		}
		waitForLeader(all...)
	})
}

// TestOrphanIsNotEmpty starts a cluster in which one node has lost its log but kept its state.
// Bootstrapping would erase that state.
func TestOrphanIsNotEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := members(t, 3)
		all[1].initialIndex = 7
		for _, m := range all {
			m.start()
		}
		want := all[1].addr + " has a store but belongs to no cluster: an operator must inspect it"
		all[0].waitFor("the orphaned store is logged", func(st replica.Status) bool {
			return st.Founded || strings.Contains(all[0].log.String(), want)
		})
		for _, m := range all {
			if m.node.Status().Founded {
				t.Errorf("%s bootstrapped although a node has an orphaned store", m.addr)
			}
		}
	})
}

// TestFailover kills the leader. The other nodes must not wait for the leader timeout of one second.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := members(t, 3)
		for _, m := range all {
			m.start()
		}
		for range 5 {
			old := waitForLeader(all...)
			rest := slices.DeleteFunc(slices.Clone(all), func(m *member) bool { return m == old })
			began := time.Now()
			old.kill()
			for _, m := range rest {
				id := old.node.Status().ID
				m.waitFor("another leader", func(st replica.Status) bool { return st.Leader != 0 && st.Leader != id })
			}
			if took := time.Since(began); took >= time.Second {
				t.Errorf("a failover takes %v", took)
			}
			old.stop()
			old.start()
		}
	})
}

// TestAlone runs a node whose list contains only itself.
func TestAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := members(t, 1)[0]
		m.start()
		m.waitFor("leadership", func(st replica.Status) bool { return st.Role == replica.Leader })
	})
}

// TestAllNodesUnfit marks all three nodes as unfit to be master, as happens after a shared disk
// hangs. One node must still become master soon. Waiting for the mark to expire would take half a
// minute in production.
func TestAllNodesUnfit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := members(t, 3)
		for _, m := range all {
			m.start()
		}
		old := waitForLeader(all...)
		for _, m := range all {
			m.node.SetUnfit("its disk was slow", time.Hour)
		}
		old.waitFor("the leader sees that all peers are unfit", func(st replica.Status) bool {
			return !slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool { return !p.Unfit })
		})
		term := old.node.Status().Term
		if err := old.node.Resign(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, m := range all {
			m.waitFor("a leader although all nodes are unfit", func(st replica.Status) bool { return st.Leader != 0 && st.Term > term })
		}
	})
}

// After Init, a majority bootstraps the cluster, and the log names the missing nodes.
func TestBootstrapLogNamesMissingNodes(t *testing.T) {
	var log logBuffer
	d := New(Config{Peers: []string{"a", "b", "c"}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	d.logProgress(&membership.Table{}, "", &membership.Founding{Self: membership.Participant{MemberName: "a"}, Others: []membership.Participant{{MemberName: "b"}}})
	if want := "2 of 3 nodes are connected: bootstrapping the cluster without c"; !strings.Contains(log.String(), want) {
		t.Errorf("the log is %q, want %q", log.String(), want)
	}
}
