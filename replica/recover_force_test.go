package replica

import (
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/replica/seat"
)

// refound gives a stopped host's store a new cluster, as a person decides.
func (c *cluster) forceRecover(h *host) {
	c.t.Helper()
	ident, err := seat.LoadIdentity(h.mem, "/node")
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

// Two of three disks are lost. The third store has everything, and serves nobody
// until a person decides that it goes on. Then it serves at once, and feeds the
// others as they come.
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
			t.Error("one of three serves")
		}
		for _, h := range c.hosts {
			h.close()
		}
		for range 2 { // a person repeats it
			c.forceRecover(kept)
		}
		for range 3 { // the decision holds wherever it was interrupted
			kept.start()
			c.eventually("it serves alone", kept.serves)
			kept.kill(c.rng.IntN(101))
		}
		kept.start()
		lost[0].start()
		c.eventually("it feeds the first that comes", func() bool { return len(kept.node.Status().Learners) == 1 })
		lost[1].start()
		c.eventually("three seats", func() bool { return seatsOf(kept) == 3 && kept.node.Status().Joining == 0 })
		c.converge()
	})
}

// Two members of a cluster that was given up come back with their disks. They are a
// majority of it, and yet they must not serve what was given up: not beside the new
// cluster, and not when that is away.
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
		c.eventually("it serves alone", kept.serves)
		separate := newChecker() // they may elect one of them before they see the successor
		for _, h := range former {
			h.ownChecker = separate
			h.start()
		}
		for _, h := range former {
			c.eventually("it gives up", func() bool { return errors.Is(h.node.Status().Failed, ErrSucceeded) })
		}
		kept.close()
		for _, h := range former {
			h.restart()
		}
		<-time.After(20 * time.Second)
		for _, h := range former {
			if h.node.Leased() {
				t.Errorf("%s serves what was given up", h.name)
			}
		}
		kept.start()
		c.eventually("it serves again, though they are there", kept.serves)
		for _, h := range former {
			h.close()
			h.wipe()
			h.ownChecker = nil
			h.start()
		}
		c.eventually("three seats", func() bool { return seatsOf(kept) == 3 && kept.node.Status().Joining == 0 })
		c.converge()
	})
}

// A person gives up a cluster that lives. The node that was to go on alone finds the
// others and does not serve, and they do not care.
func TestRecoveryWhileClusterRuns(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		recovered := others(c, l)[0]
		<-time.After(2 * settledAfter)
		recovered.close()
		c.forceRecover(recovered)
		recovered.ownChecker = newChecker()
		recovered.start()
		c.eventually("it leads its own log", func() bool { return recovered.node.Status().Role == Leader })
		<-time.After(20 * time.Second)
		if recovered.serves() {
			t.Error("two clusters serve")
		}
		l.restart()
		c.hosts = others(c, recovered)
		defer recovered.close()
		l = c.leader()
		if _, err := l.put(c.batch()); err != nil {
			t.Errorf("the cluster that lives: %v", err)
		}
	})
}

// The same, but the line to the others is cut, and two clusters serve until it is whole again.
// A member of the one that lives may restart then, and is not lost to it.
func TestRunningClusterIsNotFenced(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		<-time.After(2 * settledAfter)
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
		c.eventually("it serves alone", recovered.serves)
		for _, h := range c.hosts {
			c.net.Cut(h.name, recovered.name, false)
		}
		slave := others(c, l)[0]
		slave.restart()
		c.eventually("it sees the successor", func() bool { return len(slave.node.Status().Strangers) > 0 })
		<-time.After(2 * fenceAfter)
		if err := slave.node.Status().Failed; err != nil {
			t.Error(err)
		}
		if _, err := c.leader().put(c.batch()); err != nil {
			t.Errorf("the cluster that lives: %v", err)
		}
	})
}

// A person takes one store, and later, while its node is away, another one. When the first
// is back there are two clusters that serve alone, and the later decision holds.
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
		c.eventually("the first gives up", func() bool { return errors.Is(first.node.Status().Failed, ErrSucceeded) })
		if !second.serves() {
			t.Error("the second does not serve any more")
		}
	})
}

// A second node is restored by mistake while the first one serves. It does not take over when the first
// one is away, even after its own restart, until a person chooses it.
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
		for range 2 {
			<-time.After(time.Minute)
			if second.serves() {
				t.Fatal("the second serves without the messages of the first")
			}
			second.close()
			second.start()
		}
		c.eventually("the second waits", func() bool { return second.node.Status().Yielded })
		if err := second.node.Choose(); err != nil {
			t.Fatal(err)
		}
		c.eventually("the second serves", second.serves)
	})
}

// A node dies while it installs a snapshot, and its store is the one that is left.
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
		c.eventually("it serves alone", kept.serves)
	})
}

// One of two disks is lost. The other has all that was confirmed, and goes on when a
// person says that the first is not to be waited for.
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
		c.eventually("it stands still", func() bool { return !kept.node.Leased() })
		if err := kept.node.GoOn(); err != nil {
			t.Fatal(err)
		}
		kept.restart()
		c.eventually("it serves alone", kept.serves)
		lost.mem = old
		lost.start()
		c.eventually("the old disk is no member", func() bool { return errors.Is(lost.node.Status().Failed, ErrSucceeded) })
		lost.close()
		lost.wipe()
		lost.start()
		c.eventually("two seats", func() bool { return seatsOf(kept) == 2 && kept.node.Status().Joining == 0 })
		c.converge()
	})
}

// Three nodes may have confirmed what one of them does not have.
func TestGoOnOfThreeIsRefused(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		if err := l.node.GoOn(); !errors.Is(err, ErrNoSurvivor) {
			t.Error(err)
		}
	})
}
