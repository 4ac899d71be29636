package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// forceRecover starts a new cluster from a stopped host's store, as an operator would.
func (c *cluster) forceRecover(h *host) {
	c.t.Helper()
	ident, err := membership.LoadIdentity(h.mem, "/node")
	if err == nil {
		err = h.mem.Remove("/node/IDENTITY")
	}
	if err == nil {
		err = Refound(h.mem, "/node", ident.Cluster)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (h *host) serves() bool {
	st := h.node.Status()
	return st.Role == Leader && !st.Alone && h.node.Leased()
}

// Two of three disks are lost. The third store has all data but does not serve until an operator
// forces a recovery. It then serves at once and adds the other nodes as they start.
func TestRefoundAfterLostMajority(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 30 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		c.converge()
		kept := others(c, l)[0]
		lost := others(c, kept)
		for _, h := range c.hosts {
			h.kill(0)
			if h != kept {
				h.wipe()
			}
		}
		for _, h := range c.hosts {
			h.start()
		}
		<-time.After(20 * time.Second)
		if kept.node.Leased() {
			t.Error("a minority serves")
		}
		for _, h := range c.hosts {
			h.close()
		}
		for range 2 { // the operator repeats the command
			c.forceRecover(kept)
		}
		for range 3 { // the recovery survives a crash at any point
			kept.start()
			c.eventually("the recovered node serves alone", kept.serves)
			kept.kill(c.rng.IntN(101))
		}
		kept.start()
		lost[0].start()
		c.eventually("the first empty node is a learner", func() bool { return len(kept.node.Status().Learners) == 1 })
		lost[1].start()
		c.eventually("three members", func() bool { return memberCount(kept) == 3 && kept.node.Status().Joining == 0 })
		c.converge()
	})
}

// Two members of a replaced cluster come back with their disks. They are a majority of that cluster
// but must not serve its data, whether the new cluster is up or down.
func TestFormerMembersAreFenced(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		kept := others(c, l)[0]
		former := others(c, kept)
		for _, h := range c.hosts {
			h.close()
		}
		c.forceRecover(kept)
		kept.start()
		c.eventually("the recovered node serves alone", kept.serves)
		kept.node.SetAddresses(nil) // the former members' own dials must be enough
		for _, h := range former {
			h.start()
		}
		<-time.After(100 * time.Millisecond)
		kept.close()
		for _, h := range former {
			h.kill(0)
		}
		for _, h := range former {
			h.start()
		}
		<-time.After(20 * time.Second)
		for _, h := range former {
			if h.node.Leased() {
				t.Errorf("%s serves the replaced cluster", h.name)
			}
		}
		kept.start()
		c.eventually("the recovered node serves although the former members are up", kept.serves)
		for _, h := range former {
			h.close()
			h.wipe()
			h.start()
		}
		c.eventually("three members", func() bool { return memberCount(kept) == 3 && kept.node.Status().Joining == 0 })
		c.converge()
	})
}

// Former members must not elect a leader while their first dial to the successor is under way.
func TestFormerMembersWaitForFirstDial(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, kept *host) {
		c.converge()
		c.closeAll()
		c.forceRecover(kept)
		kept.start()
		c.eventually("the recovered node serves alone", kept.serves)
		kept.node.SetAddresses(nil)
		for _, h := range others(c, kept) {
			h.lines = &lines{}
			h.tweak = func(cfg *Config) { cfg.Network = slowDial{cfg.Network, kept.name + ":1"} }
			h.start()
		}
		for _, h := range others(c, kept) {
			c.eventually("the former member is fenced", func() bool { return h.node.Status().Succeeded })
			if h.lines.has("Became raft leader") {
				t.Errorf("%s was elected", h.name)
			}
		}
	})
}

// slowDial delays the connections to one address.
type slowDial struct {
	link.Network
	addr string
}

func (s slowDial) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == s.addr {
		<-time.After(1500 * time.Millisecond)
	}
	return s.Network.Dial(ctx, addr)
}

// An operator forces a recovery although the cluster is still running. The recovered node finds the
// other nodes and does not serve, and they are unaffected.
func TestRecoveryWhileClusterRuns(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		recovered := others(c, l)[0]
		recovered.close()
		c.forceRecover(recovered)
		recovered.ownChecker = newChecker()
		recovered.start()
		c.eventually("the recovered node leads its own log", func() bool { return recovered.node.Status().Role == Leader })
		<-time.After(20 * time.Second)
		if recovered.serves() {
			t.Error("two clusters serve")
		}
		l.restart()
		c.hosts = others(c, recovered)
		defer recovered.close()
		l = c.leader()
		if _, err := l.put(c.batch()); err != nil {
			t.Errorf("put on the running cluster: %v", err)
		}
	})
}

// An operator forces a recovery during a network partition, so two clusters serve. After the
// partition heals, the original cluster stops, even if only one of its members has contact.
func TestRunningClusterIsFenced(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		<-time.After(time.Minute)
		recovered := others(c, l)[0]
		recovered.close()
		c.forceRecover(recovered)
		recovered.ownChecker = newChecker()
		c.hosts = others(c, recovered)
		for _, h := range c.hosts {
			c.net.Cut(h.name, recovered.name, true)
		}
		recovered.start()
		defer recovered.close()
		c.eventually("the recovered node serves alone", recovered.serves)
		c.net.Cut(others(c, l)[0].name, recovered.name, false)
		for _, h := range c.hosts {
			c.eventually("the former member is fenced", func() bool { return errors.Is(h.node.Status().Failed, ErrSucceeded) })
		}
	})
}

// An operator recovers from one store, and later from another while the first node is down. When
// the first node returns, there are two single-node clusters, and the later recovery wins.
func TestLaterRecoveryWins(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		first, second := others(c, l)[0], others(c, l)[1]
		for _, h := range c.hosts {
			h.close()
		}
		c.forceRecover(first)
		first.ownChecker = newChecker()
		first.start()
		c.eventually("the first serves alone", first.serves)
		first.close()
		<-time.After(time.Minute)
		c.forceRecover(second)
		second.start()
		c.eventually("the second serves alone", second.serves)
		first.start()
		c.eventually("the first is fenced", func() bool { return errors.Is(first.node.Status().Failed, ErrSucceeded) })
		if !second.serves() {
			t.Error("the second does not serve any more")
		}
	})
}

// A second node is restored by mistake while the first restored node serves. Until an operator
// chooses the second node, it does not take over, even if the first node is down and the second
// node restarts or loses its recovery record.
func TestSecondRestoreYields(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		first, second := others(c, l)[0], others(c, l)[1]
		for _, h := range c.hosts {
			h.close()
		}
		c.forceRecover(first)
		first.ownChecker = newChecker()
		first.start()
		c.eventually("the first serves alone", first.serves)
		c.forceRecover(second)
		second.start()
		c.eventually("the second yields", func() bool { return second.node.Status().Yielded })
		first.close()
		waits := func(when string) {
			<-time.After(time.Minute)
			if second.serves() {
				t.Fatalf("%s, the second serves without the messages of the first", when)
			}
		}
		waits("before a restart")
		for _, record := range []struct {
			state string
			edit  func([]byte) []byte
		}{
			{"intact", func(b []byte) []byte { return b }},
			{"damaged", func(b []byte) []byte { return b[1:] }},
			{"missing", func([]byte) []byte { return nil }},
		} {
			second.close()
			second.edit("/node/RESCUE", record.edit)
			second.start()
			waits("with the record " + record.state)
		}
		c.eventually("the second waits", func() bool { return second.node.Status().Yielded })
		if err := second.node.Choose(); err != nil {
			t.Fatal(err)
		}
		c.eventually("the second serves", second.serves)
	})
}

// The only surviving store belongs to a node that crashed while installing a snapshot.
func TestRefoundWhileInstalling(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for range 30 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		c.converge()
		kept := others(c, l)[0]
		for _, h := range c.hosts {
			h.close()
		}
		state, err := readToy(kept.mem, "/store/STATE")
		if err != nil {
			t.Fatal(err)
		}
		mark := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(state.Index)), state.Term)
		if err := (&Node{cfg: Config{Dir: "/node"}, fs: kept.mem}).writeMeta(fileInstall, mark); err != nil {
			t.Fatal(err)
		}
		c.forceRecover(kept)
		kept.start()
		c.eventually("the recovered node serves alone", kept.serves)
	})
}

// In a cluster of two, one node loses its disk. The other node has all confirmed data and continues
// alone at an operator's request.
func TestGoOn(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.bootstrap()
		l := c.leader()
		for range 30 {
			if _, err := l.put(c.batch()); err != nil {
				t.Fatal(err)
			}
		}
		c.converge()
		lost, kept := c.hosts[0], c.hosts[1]
		old := lost.mem.Cut(memdisk.Loss{})
		lost.kill(0)
		lost.wipe()
		c.eventually("the survivor has lost its lease", func() bool { return !kept.node.Leased() })
		if err := kept.node.ContinueAlone(); err != nil {
			t.Fatal(err)
		}
		kept.restart()
		c.eventually("the survivor serves alone", kept.serves)
		lost.mem = old
		lost.start()
		c.eventually("the node with the old disk is fenced", func() bool { return errors.Is(lost.node.Status().Failed, ErrSucceeded) })
		lost.close()
		lost.wipe()
		lost.start()
		c.eventually("two members", func() bool { return memberCount(kept) == 2 && kept.node.Status().Joining == 0 })
		c.converge()
	})
}

// In a cluster of three, one node may lack confirmed data, so ContinueAlone is refused.
func TestGoOnOfThreeIsRefused(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		if err := l.node.ContinueAlone(); !errors.Is(err, ErrNoSurvivor) {
			t.Error(err)
		}
	})
}

// A recovered node that loses its state replays its log from the former cluster's bootstrap. It must
// arrive at the current membership, or it would serve alone next to the master.
func TestRecoveredNodeReplaysMembership(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, kept *host) {
		lost := others(c, kept)
		lost[0].close()
		lost[0].wipe()
		lost[0].start()
		c.eventually("the member is replaced", func() bool { return c.isVoter(lost[0]) })
		c.converge()
		c.closeAll()
		c.forceRecover(kept)
		kept.start()
		c.eventually("the recovered node serves alone", kept.serves)
		for _, h := range lost {
			h.wipe()
			h.start()
		}
		c.eventually("three members", func() bool { return memberCount(kept) == 3 && kept.node.Status().Joining == 0 })
		c.converge()
		kept.close()
		c.confirm(5)

		if err := kept.mem.Remove("/store/STATE"); err != nil {
			t.Fatal(err)
		}
		for _, h := range lost {
			c.net.Cut(kept.name, h.name, true)
		}
		kept.start()
		<-time.After(5 * time.Second)
		if kept.serves() {
			_, err := kept.put(c.batch())
			t.Fatalf("the node is a second master, and a proposal returns %v", err)
		}
		for _, h := range lost {
			c.net.Cut(kept.name, h.name, false)
		}
		c.converge()
	})
}

// A cluster of two loses a disk for the second time. The survivor's durable state predates the first recovery.
func TestContinueAloneAfterReplay(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.bootstrap()
		c.confirm(3)
		c.closeAll()
		lost, kept := c.hosts[0], c.hosts[1]
		c.forceRecover(kept)
		kept.start()
		c.eventually("the recovered node serves alone", kept.serves)
		lost.wipe()
		lost.start()
		grown := func() bool { return memberCount(kept) == 2 && kept.node.Status().Joining == 0 }
		c.eventually("two members", grown)
		c.confirm(3)
		c.closeAll()
		kept.edit("/store/STATE", func([]byte) []byte { return nil })
		kept.start()
		c.eventually("the log is replayed", func() bool {
			st := kept.node.Status()
			return grown() && st.Applied >= st.Commit
		})

		if err := kept.node.ContinueAlone(); err != nil {
			t.Fatal(err)
		}
		kept.restart()
		c.eventually("the survivor serves alone", kept.serves)
		c.converge()
	})
}

// A cluster has grown from two nodes to three. A node that replays its log still has the table of two,
// although the others have confirmed entries without it.
func TestContinueAloneDuringReplayIsRefused(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		all, behind := c.hosts, c.hosts[0]
		c.hosts, c.size = all[:2], 2
		c.bootstrap()
		c.converge()
		ofTwo := behind.toy.snapshot()
		c.closeAll()
		c.hosts, c.size = all, 3
		for _, h := range all {
			h.start()
		}
		c.eventually("three members", func() bool { return memberCount(behind) == 3 && behind.node.Status().Joining == 0 })
		c.converge()
		behind.close()
		c.confirm(3)

		if err := errors.Join(writeToy(behind.mem, "/store", ofTwo), behind.open()); err != nil {
			t.Fatal(err)
		}
		if behind.node.ContinueAlone() == nil {
			t.Error("the node continues alone without all confirmed entries")
		}
		_ = behind.node.Close()
		behind.start()
		c.converge()
	})
}

// A recovered node that has not served must not fence the running cluster, even without its recovery record.
func TestProbationOutlastsRecoveryRecord(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		recovered := others(c, l)[0]
		recovered.close()
		c.forceRecover(recovered)
		recovered.ownChecker = newChecker()
		recovered.start()
		<-time.After(5 * time.Second)
		recovered.close()
		if err := errors.Join(writeToy(recovered.mem, "/store", recovered.toy.snapshot()), recovered.mem.Remove("/node/RESCUE")); err != nil {
			t.Fatal(err)
		}

		recovered.start()
		<-time.After(5 * time.Second)
		if err := l.node.Status().Failed; err != nil || recovered.serves() {
			t.Fatalf("the recovered node has displaced the running cluster: %v", err)
		}
		for _, h := range others(c, recovered) {
			h.close()
		}
		if err := recovered.node.Choose(); err != nil {
			t.Fatal(err)
		}
		c.eventually("the recovered node serves alone", recovered.serves)
	})
}

// A recovered cluster has grown, and then shrinks. It needs no operator if the recovered node loses its
// recovery record and replays the log from a state with one member.
func TestResizedClusterNeedsNoRecoveryRecord(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, kept *host) {
		c.confirm(3)
		c.closeAll()
		c.forceRecover(kept)
		kept.start()
		c.eventually("the recovered node serves alone", kept.serves)
		alone, joined := kept.toy.snapshot(), others(c, kept)
		for _, h := range joined {
			h.wipe()
			h.start()
		}
		c.eventually("three members", func() bool { return memberCount(kept) == 3 && kept.node.Status().Joining == 0 })
		c.converge()
		c.closeAll()
		c.hosts, c.size = []*host{kept, joined[0]}, 2
		kept.start()
		joined[0].start()
		c.within(2*time.Minute, "two members", func() bool { return memberCount(kept) == 2 })
		c.converge()
		c.closeAll()

		if err := errors.Join(writeToy(kept.mem, "/store", alone), kept.mem.Remove("/node/RESCUE")); err != nil {
			t.Fatal(err)
		}
		joined[0].lazy = true
		kept.start()
		joined[0].start()
		c.eventually("the recovered node serves", kept.serves)
		c.confirm(3)
		c.converge()
	})
}

// The other node can commit a change of the size without telling this one, and then no longer needs it.
func TestContinueAloneDuringResizeIsRefused(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.bootstrap()
		c.converge()
		master := c.leader()
		removed := others(c, master)[0]
		before := removed.node.Status()
		_ = master.node.do(func(l *loop) error {
			table, changes := applyAction(l.table, membership.Action{Kind: membership.Resize, Members: []membership.Member{*l.table.Member(uint64(l.id))}}, nil)
			l.reconfigure(table, changes...)
			return nil
		})
		for memberCount(master) == 2 {
			<-time.After(commitNotifyDelay / 100)
		}
		removed.kill(100)
		master.close()
		removed.start()
		c.eventually("the log is replayed", func() bool { return removed.node.Status().Applied == before.Commit })
		if err := removed.node.ContinueAlone(); !errors.Is(err, ErrNoSurvivor) {
			t.Errorf("the node continues alone: %v", err)
		}
	})
}
