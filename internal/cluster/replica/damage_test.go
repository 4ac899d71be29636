package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// confirm commits count batches, one entry each, and returns them.
func (c *cluster) confirm(count int) (batches []string) {
	c.t.Helper()
	for range count {
		batches = append(batches, c.batch()+"-confirmed")
		if _, err := c.leader().put(batches[len(batches)-1]); err != nil {
			c.t.Fatal(err)
		}
	}
	return batches
}

// confirmInLog commits batches that no node has in its durable state.
func (c *cluster) confirmInLog() []string {
	for l := c.leader(); l.toy.Low() != l.toy.snapshot().Index; {
		c.confirm(1)
	}
	return c.confirm(5)
}

// edit replaces the content of a file. It removes the file if change returns nil.
func (h *host) edit(path string, change func([]byte) []byte) {
	h.c.t.Helper()
	b, err := readAll(h.mem, path)
	if err = errors.Join(err, h.mem.Remove(path)); err != nil {
		h.c.t.Fatal(err)
	}
	if b = change(b); b == nil {
		return
	}
	f, err := h.mem.Create(path, diskCategory)
	if err == nil {
		_, err = f.Write(b)
		err = errors.Join(err, f.Sync(), f.Close(), disk.SyncDir(h.mem, h.mem.PathDir(path))) // a crash must not undo the change
	}
	if err != nil {
		h.c.t.Fatal(err)
	}
}

// A harm damages the content of a file at an offset.
type harm func(b []byte, at int) []byte

func flipBit(b []byte, at int) []byte  { b[at] ^= 4; return b }
func cutOff(b []byte, at int) []byte   { return b[:at] }
func zeroRest(b []byte, at int) []byte { clear(b[at:]); return b }
func removeFile([]byte, int) []byte    { return nil }

var harms = map[string]harm{"flipped": flipBit, "truncated": cutOff, "zeroed": zeroRest, "missing": removeFile}

// harmLog damages the segment that contains a batch, and returns its path.
func (h *host) harmLog(batch string, do harm) string {
	h.c.t.Helper()
	names, _ := h.mem.List("/node/log")
	for _, name := range names {
		path := "/node/log/" + name
		if b, _ := readAll(h.mem, path); bytes.Contains(b, []byte(batch)) {
			h.edit(path, func(b []byte) []byte { return do(b, bytes.Index(b, []byte(batch))) })
			return path
		}
	}
	h.c.t.Fatalf("the log of %s lacks %s", h.name, batch)
	return ""
}

func (h *host) harmFile(name string, do harm) {
	h.edit("/node/"+name, func(b []byte) []byte { return do(b, len(b)/2) })
}

func (c *cluster) noLeader() {
	c.t.Helper()
	<-time.After(6 * time.Second)
	for _, h := range c.hosts {
		if h.node != nil && h.node.Status().Leader != 0 {
			c.t.Fatalf("%s has a leader", h.name)
		}
	}
}

// healed waits until the running nodes are intact and equal, without a change of the members.
func (c *cluster) healed() {
	c.t.Helper()
	c.eventually("all nodes are intact", func() bool {
		return !slices.ContainsFunc(c.hosts, func(h *host) bool {
			_, err := h.mem.Stat("/node/" + dirDamaged)
			return h.node != nil && (h.node.Status().Unfit != "" || err == nil)
		})
	})
	c.confirm(1)
	c.converge()
	if v := c.leader().node.Table().Version; v != 1 {
		c.t.Errorf("the membership has version %d", v)
	}
}

// The master has the only intact copy of some entries. All other nodes together must wait for it.
func TestDamagedNodeWaitsForIntactNode(t *testing.T) {
	run := func(name string, nodes int, lag time.Duration, do func(h *host, batches []string)) {
		t.Run(name, func(t *testing.T) {
			inCluster(t, nodes, func(t *testing.T, c *cluster) {
				c.bootstrap()
				c.converge()
				l := c.leader()
				slaves := others(c, l)
				for _, h := range slaves[nodes/2:] {
					h.close()
				}
				batches := c.confirmInLog()
				<-time.After(lag)
				l.kill(0)
				for _, h := range slaves[:nodes/2] {
					h.kill(0)
					do(h, batches)
					for range 2 {
						if _, err := VerifyLog(h.mem, "/node"); !errors.Is(err, wal.ErrCorrupt) {
							t.Errorf("the verification finds no damage: %v", err)
						}
						h.start()
						h.kill(0) // the node must remember the damage
					}
				}
				for _, h := range slaves {
					h.start()
				}
				c.noLeader()
				l.start()
				c.healed()
			})
		})
	}
	const lag = 500 * time.Millisecond
	for name, do := range harms {
		run(name+" log", 3, lag, func(h *host, b []string) { h.harmLog(b[2], do) })
		run(name+" watermark", 3, lag, func(h *host, b []string) { h.harmLog(b[2], cutOff); h.harmFile(fileWatermark, do) })
	}
	run("five nodes", 5, lag, func(h *host, b []string) { h.harmLog(b[2], cutOff) })
	run("above the watermark", 3, 0, func(h *host, b []string) { h.harmLog(b[2], flipBit) })
}

func TestDamagedSlaveHealsInSameTerm(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s, term := others(c, l)[0], l.node.Status().Term
		heal := func(do func(batches []string)) {
			t.Helper()
			batches := c.confirmInLog()
			c.converge()
			s.close()
			do(batches)
			s.start()
			c.healed()
			if m, err := (&Node{cfg: s.node.cfg, fs: s.mem.Cut(memdisk.Loss{})}).readWatermark(); m.Damaged || err != nil {
				t.Errorf("the reported repair is not durable: %v", err)
			}
		}
		for _, do := range harms {
			heal(func(b []string) { s.harmLog(b[1], do) })
			heal(func([]string) { s.harmFile(fileIdentity, do) })
		}
		for _, name := range []string{fileWatermark, fileTerms, filePeers, fileBootstrap} {
			heal(func([]string) { s.harmFile(name, flipBit) })
		}
		for _, dir := range []string{"/node/log", "/store"} {
			heal(func([]string) { _ = s.mem.RemoveAll(dir) })
		}
		if now := l.node.Status().Term; now != term {
			t.Errorf("the term went from %d to %d", term, now)
		}
	})
}

// A node that was stopped cleanly knows what it has lost, so one intact node is enough.
func TestDamagedNodeCompletesQuorum(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		others(c, l)[1].close()
		batches := c.confirmInLog()
		s.close()
		s.harmLog(batches[0], removeFile)
		_ = s.mem.RemoveAll("/store")
		s.start()
		c.healed()
	})
}

func TestDamageOnMajority(t *testing.T) {
	for _, damaged := range [][]int{{1, 1}, {0, 1, 2}, {1, 1, 1}} { // the damaged entry of each node
		t.Run(fmt.Sprint(damaged), func(t *testing.T) {
			withLeader(t, func(t *testing.T, c *cluster, l *host) {
				batches := c.confirmInLog()
				c.converge()
				<-time.After(time.Second)
				for _, h := range c.hosts {
					h.kill(0)
				}
				for i, h := range c.hosts {
					if i < len(damaged) {
						h.harmLog(batches[damaged[i]], flipBit)
					}
					h.start()
				}
				if !slices.Equal(damaged, []int{1, 1, 1}) {
					c.healed()
					return
				}
				c.noLeader()
				if text := l.node.Status().Damage; !strings.Contains(text, "cluster recover") {
					t.Errorf("the status names no remedy: %q", text)
				}
			})
		})
	}
}

// The only good copy of the last entries is behind a gap in one damaged log. The other damaged node has
// lost them above its watermark, and must not elect the lagging node.
func TestEntriesBehindGapSurvive(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		lagging, short := others(c, l)[0], others(c, l)[1]
		for l.toy.Low() != l.toy.snapshot().Index {
			c.confirm(1)
		}
		shared := c.confirm(2)
		c.converge()
		<-time.After(time.Second)
		lagging.kill(0)
		mark, _ := readAll(short.mem, "/node/"+fileWatermark)
		c.confirm(3)
		l.kill(0)
		short.kill(0)
		short.edit("/node/"+fileWatermark, func([]byte) []byte { return mark })
		short.harmLog(shared[1], cutOff)
		l.harmLog(shared[0], flipBit)
		for _, h := range c.hosts {
			h.start()
		}
		c.healed()
	})
}

// The only possible candidate is a term behind the damaged nodes, which do not answer it.
func TestIntactNodeLearnsTermOfDamagedNodes(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.confirm(1)
		c.converge()
		for _, h := range c.hosts {
			h.kill(0)
		}
		for _, h := range others(c, l) {
			n := &Node{cfg: Config{Dir: "/node"}, fs: h.mem}
			m, err := n.readWatermark()
			m.Term, m.Vote = m.Term+1, 0
			if err := errors.Join(err, n.writeMeta(fileWatermark, m.encode()), n.removeMeta(fileBootstrap), h.mem.RemoveAll("/node/log"), h.mem.RemoveAll("/store")); err != nil {
				t.Fatal(err)
			}
			h.start()
		}
		l.start()
		c.healed()
	})
}

// Restored entries may change the membership, so a node must examine them before it campaigns.
func TestNoCampaignWhileEntriesAreRestored(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, h *host) {
		c.closeAll()
		h.lazy = true
		h.start()
		<-time.After(2 * successorWait)
		h.disk.slow.Store(int64(time.Millisecond))
		_ = h.node.do(func(l *loop) error {
			last := lastPosition(l.n.wal)
			l.handleEntries(&pb.Message{LogTerm: &last.Term, Index: new(uint64(last.Index)), Entries: fromLog([]wal.Entry{{Index: last.Index + 1, Term: last.Term}})})
			if l.campaign(); l.rn.BasicStatus().RaftState != raft.StateFollower {
				t.Error("the node campaigns")
			}
			return nil
		})
	})
}

func TestVoteSurvivesLostLog(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		batches, want := c.confirm(1), l.node.wal.State()
		l.kill(0)
		l.harmLog(batches[0], removeFile)
		if err := l.open(); err != nil {
			t.Fatal(err)
		}
		if got := l.node.wal.State(); got.Term != want.Term || got.Vote != want.Vote {
			t.Errorf("got %+v, want the term and vote of %+v", got, want)
		}
		_ = l.node.Close()
		l.node = nil
	})
}

// Even a standalone node repairs its files while it runs, because it has their content in memory.
func TestRunningNodeRepairsFiles(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.bootstrap()
		l := c.leader()
		l.node.Damaged(l.harmLog(c.confirmInLog()[1], cutOff), errDamaged)
		for _, name := range []string{fileIdentity, filePeers, fileBootstrap, fileWatermark} {
			l.harmFile(name, flipBit)
			l.node.Damaged("/node/"+name, errDamaged)
		}
		<-time.After(10 * time.Second)
		l.kill(0)
		if _, err := VerifyLog(l.mem, "/node"); err != nil || VerifyFiles(l.mem, "/node") != nil {
			t.Fatal(err, VerifyFiles(l.mem, "/node"))
		}
		l.start()
		c.healed()
	})
}

// A member that runs without the bootstrap record cannot rewrite it, and does not need it.
func TestUnusedBootstrapRecordIsRemoved(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		l.node.inbox.call(func(l *loop) { l.record = nil })
		l.harmFile(fileBootstrap, flipBit)
		l.node.Damaged("/node/"+fileBootstrap, errDamaged)
		c.eventually("the files are intact", func() bool { _, err := l.node.readMeta(fileBootstrap); return err == nil })
	})
}

// The caller restarts a node that has failed with wal.ErrCorrupt.
func TestFileVanishesDuringRotation(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		s.tweak = func(cfg *Config) { cfg.Limits.SegmentBytes = 512 }
		s.restart()
		_ = s.mem.RemoveAll("/node/log")
		c.confirm(20)
		c.eventually("the node reports damage", func() bool { return errors.Is(s.node.Status().Failed, wal.ErrCorrupt) })
		s.restart()
		c.healed()
	})
}

func TestStandaloneNodeRefusesShortLog(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.bootstrap()
		l, batches := c.leader(), c.confirmInLog()
		l.close()
		l.harmLog(batches[3], cutOff)
		l.start()
		c.noLeader()
		if !l.node.Status().Remains || LostLog(l.mem, "/node") == "" {
			t.Error("the log was not kept for a recovery")
		}
	})
}

func FuzzWatermark(f *testing.F) {
	f.Add(watermark{ID: 1, Term: 2, Flushed: Position{2, 3}, Damaged: true}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeWatermark(b)
		if again, _ := decodeWatermark(m.encode()); err == nil && again != m {
			t.Errorf("%+v is not %+v", again, m)
		}
	})
}
