package replica

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// refusesDowngrade reports whether PEERS has guardVersion.
func (h *host) refusesDowngrade() bool {
	b, _ := readAll(h.mem, "/node/"+filePeers)
	return b[4] > 1
}

func TestDamagePreventsDowngrade(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for _, do := range []func(batches []string){
			func(b []string) { l.harmLog(b[1], flipBit) },
			func([]string) { l.harmFile(fileWatermark, removeFile) },
		} {
			batches := c.confirmInLog()
			c.converge()
			c.closeAll()
			do(batches)
			if l.start(); !l.refusesDowngrade() {
				t.Error("the damaged store has no guard")
			}
			for _, h := range others(c, l) {
				h.start()
			}
			if c.healed(); l.refusesDowngrade() {
				t.Error("the repaired store keeps its guard")
			}
		}
	})
}

// No combination of lost files makes a member look like an old store, which has no watermark.
func TestLostWatermarkIsNoticed(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		for i := range 4 {
			harms := []func([]byte, int) []byte{flipBit, removeFile}
			c.converge()
			c.closeAll()
			l.harmFile(fileWatermark, harms[i%2])
			l.harmFile(filePeers, harms[i/2])
			if l.start(); !l.node.mark.get().Unknown {
				t.Errorf("combination %d: the node trusts the end of its log", i)
			}
			for _, h := range others(c, l) {
				h.start()
			}
			c.healed()
		}
	})
}

// The membership in the state and the configured size can each say that a member has no peers.
func TestLostWatermarkDuringResize(t *testing.T) {
	for name, grown := range map[string]bool{"grown": true, "shrinking": false} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				h := c.hosts[0]
				if grown {
					c.runStandalone(h)
					for _, h := range c.hosts {
						h.start()
					}
					c.eventually("three members", func() bool { return memberCount(h) == 3 && h.node.Status().Joining == 0 })
				} else {
					c.bootstrap()
					h.tweak = func(cfg *Config) { cfg.Replicas = 1 }
				}
				c.converge()
				<-time.After(time.Second)
				lagging, intact := c.hosts[1], c.hosts[2]
				lagging.kill(0)
				batches := c.confirm(1)
				intact.kill(0)
				h.kill(0)
				h.harmLog(batches[0], cutOff)
				for _, name := range []string{fileWatermark, filePeers, fileTerms} {
					h.harmFile(name, removeFile)
				}
				h.start()
				lagging.start()
				c.noLeader()
				intact.start()
				c.confirm(1)
				c.converge()
			})
		})
	}
}

func TestVerifyNoticesLostWatermark(t *testing.T) {
	for _, test := range []struct {
		nodes     int
		lost      []string
		recovered bool
		want      bool
	}{
		{1, []string{fileWatermark, filePeers}, false, true},
		{3, []string{fileWatermark, filePeers, fileTerms}, false, true},
		{3, []string{fileWatermark, filePeers, fileBootstrap}, false, true},
		{1, []string{fileWatermark, filePeers, fileTerms}, false, false}, // like an old store without a watermark
		{3, []string{fileWatermark, filePeers}, true, false},
	} {
		inCluster(t, test.nodes, func(t *testing.T, c *cluster) {
			c.bootstrap()
			l := c.leader()
			c.closeAll()
			for _, name := range test.lost {
				l.harmFile(name, removeFile)
			}
			if test.recovered {
				c.forceRecover(l)
			}
			_, err := VerifyLog(l.mem, "/node")
			if problems := VerifyFiles(l.mem, "/node"); errors.Is(err, wal.ErrCorrupt) != test.want || (problems != nil) != test.want {
				t.Errorf("%+v: %v, %v", test, err, problems)
			}
		})
	}
}

// A cluster heals the segment. A standalone node keeps its store as it is, because the error may pass.
func TestSegmentCannotBeOpened(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		inCluster(t, nodes, func(t *testing.T, c *cluster) {
			c.bootstrap()
			l, batches := c.leader(), c.confirmInLog()
			c.converge()
			l.close()
			path := l.harmLog(batches[0], func(b []byte, _ int) []byte { return b })
			l.tweak = func(cfg *Config) { cfg.FS = badInode(cfg.FS, path) }
			if nodes == 1 {
				if err := l.open(); !errors.Is(err, syscall.EIO) {
					t.Fatalf("Open = %v", err)
				}
				l.tweak = nil
			}
			l.start()
			c.healed()
		})
	}
}

// badInode cannot open one log segment until the log has been replaced.
func badInode(disk vfs.FS, path string) vfs.FS {
	return faultfs.Before(faultfs.Failing(disk, errorfs.OpStat, path, syscall.EIO), errorfs.OpOpen, func(name string) error {
		if _, err := disk.Stat("/node/" + dirDamaged); err != nil && name == path {
			return syscall.EIO
		}
		return nil
	})
}

func TestFenceOnFullDisk(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		var full atomic.Bool
		c.closeAll()
		l.tweak = func(cfg *Config) {
			cfg.FS = faultfs.Before(cfg.FS, errorfs.OpCreate, func(string) error {
				if full.Load() {
					return syscall.ENOSPC
				}
				return nil
			})
		}
		l.start()
		full.Store(true)
		l.node.Fence(membership.Successor(l.node.Table().Cluster, time.Now()))
		l.kill(0)
		full.Store(false)
		if l.start(); !l.node.Status().Succeeded {
			t.Error("the node has forgotten the fence")
		}
	})
}

// A former node has lost its identity and its state, but not its fence.
func TestLeftoverFenceDoesNotSpread(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		s.close()
		s.wipe()
		if err := errors.Join(s.mem.MkdirAll("/node", 0o750), (&Node{cfg: Config{Dir: "/node"}, fs: s.mem}).writeMeta(fileSucceeded, nil)); err != nil {
			t.Fatal(err)
		}
		s.start()
		<-time.After(5 * time.Second)
		if err := l.node.Status().Failed; err != nil {
			t.Error(err)
		}
	})
}

// A recovery was a mistake, and the recovered node loses its state before it has ever served.
func TestDamagedRecoveryDoesNotFence(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		c.confirmInLog()
		c.converge()
		s.close()
		s.lazy = true
		c.forceRecover(s)
		s.start()
		s.close()
		if err := errors.Join(s.mem.RemoveAll("/store"), s.mem.Remove("/node/"+fileBootstrap)); err != nil {
			t.Fatal(err)
		}
		s.start()
		<-time.After(5 * time.Second)
		if err := l.node.Status().Failed; err != nil {
			t.Error(err)
		}
	})
}

func TestReadErrorIsNoDivergence(t *testing.T) {
	if _, diverged, err := Diverged(badLookup(vfs.NewMem(), "/node/"+fileDiverged), "/node"); diverged || !errors.Is(err, syscall.EIO) {
		t.Errorf("Diverged = %t, %v", diverged, err)
	}
}

// A node with a new identity has forgotten its term, but its state proves that a leader is outdated.
func TestDeposedLeaderCausesNoDivergence(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		h := c.hosts[0]
		h.start()
		h.node.history.add(spanAt(Position{3, 10}))
		_ = h.node.do(func(l *loop) error {
			l.handleClaim(7, claim{2, 7, history{{2, 0, 2, 5}}, history{{2, 0, 2, 12}}})
			return nil
		})
		if err := h.node.Status().Failed; err != nil {
			t.Error(err)
		}
	})
}

// A standalone node is interrupted while it replaces a log that has only harmless damage.
func TestInterruptedRebuildKeepsEntries(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.bootstrap()
		l, applied := c.leader(), c.confirm(2)
		c.confirmInLog()
		l.close()
		l.harmLog(applied[0], flipBit)
		l.tweak = func(cfg *Config) { cfg.FS = faultfs.Failing(cfg.FS, errorfs.OpRename, dirRebuilt, syscall.ENOSPC) }
		if err := l.open(); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("Open = %v", err)
		}
		l.tweak = nil
		l.start()
		c.healed()
	})
}

// A start that fails acknowledges nothing, so the end of the log is still known.
func TestFailedStartKeepsCleanStop(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		c.bootstrap()
		l, applied := c.leader(), c.confirm(2)
		c.confirmInLog()
		l.close()
		l.harmLog(applied[0], flipBit)
		for _, name := range []string{dirRebuilt, dirDamaged} { // before and after the damage is recorded
			l.tweak = func(cfg *Config) { cfg.FS = faultfs.Failing(cfg.FS, errorfs.OpMkdirAll, name, syscall.ENOSPC) }
			if err := l.open(); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("%s: Open = %v", name, err)
			}
		}
		l.tweak = nil
		l.start()
		c.healed()
	})
}

// The log can replace a state that has gone back in time. The operator must still hear of the disk.
func TestRevertedStateIsReported(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		const warning = "has lost flushed data"
		h := others(c, l)[0]
		c.confirm(3)
		c.converge()
		earlier, dir := h.toy.snapshot(), h.toy.dir
		c.confirm(40)
		<-time.After(time.Second)
		if h.restart(); h.lines.has(warning) {
			t.Error("an intact state is reported")
		}
		h.close()
		if err := writeToy(h.mem, dir, earlier); err != nil {
			t.Fatal(err)
		}
		if h.start(); !h.lines.has(warning) {
			t.Error("the loss is not reported")
		}
		c.converge()
	})
}

// A standby and a directory in store.replaced have no identity, but their log always has a position.
func TestVerifyEmptyLogWithoutIdentity(t *testing.T) {
	fs := vfs.NewMem()
	log, err := wal.Open("/node/log", wal.Options{FS: fs}) // as after a start without the segments
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := VerifyLog(fs, "/node"); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}

// Before the first flush of the state, the log has the only copy of the confirmed entries.
func TestLogLostBeforeFirstFlush(t *testing.T) {
	for _, lost := range [][]string{{"log"}, {"log", fileBootstrap}, {"log", fileWatermark}, {"log", fileWatermark, fileIdentity}} {
		for _, crash := range []bool{false, true} {
			inCluster(t, 1, func(t *testing.T, c *cluster) {
				h := c.hosts[0]
				c.bootstrap()
				c.confirm(1)
				if crash {
					h.kill(0)
				}
				h.close()
				err := h.mem.RemoveAll("/store") // as if the Machine had never flushed
				for _, name := range lost {
					err = errors.Join(err, h.mem.RemoveAll("/node/"+name))
				}
				if err != nil {
					t.Fatal(err)
				}
				for start := range 2 {
					h.start()
					if err := h.node.Found(c.table(h)); !errors.Is(err, ErrFounded) || !h.node.Status().Remains {
						t.Fatalf("without %v, crash %t, start %d: Found = %v", lost, crash, start, err)
					}
					h.close()
					if _, err := VerifyLog(h.mem, "/node"); !errors.Is(err, wal.ErrCorrupt) {
						t.Errorf("without %v, crash %t: VerifyLog = %v", lost, crash, err)
					}
				}
			})
		}
	}
}
