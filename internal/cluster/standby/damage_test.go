package standby

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
)

// Damaged data is replaced, but never with the data of an unrelated cluster.
func TestDamagedStandby(t *testing.T) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(20)
	follow(t, fs, linkTo(h)).expectSameState(h)
	if err := fs.Remove(lone.Dir + "/store/CURRENT"); err != nil {
		t.Fatal(err)
	}

	s := follow(t, fs, linkTo(lone.Start(t, vfs.NewMem())))
	s.until("the other cluster is refused", func(st Status) bool {
		return strings.Contains(st.Damage, "CURRENT") && strings.Contains(st.Problem, "another cluster")
	})
	s.stop()

	s.cfg.Leaders[0].Source = linkTo(h)
	if err := errors.Join(s.Run(t.Context()), s.Close()); !errors.Is(err, ErrRepaired) {
		t.Fatal(err)
	}
	follow(t, fs, linkTo(h)).expectSameState(h)
}

// If the directory of a new standby is the data directory of a former node, "store" is that node's whole store.
func TestStandbyKeepsOtherFiles(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(1)
	for _, other := range []string{lone.Dir + "/store/log", lone.Dir + "/log/audit"} {
		fs := vfs.NewMem()
		if err := fs.MkdirAll(other, 0o750); err != nil {
			t.Fatal(err)
		}
		s := follow(t, fs, linkTo(h))
		s.until("a response", func(st Status) bool { return st.Problem != "" || !st.Heard.IsZero() })
		s.stop()
		if _, err := fs.Stat(other); err != nil {
			t.Error(err)
		}
	}
}

// Data that cannot be opened cannot be compared with the primary site, which may have lost entries.
func TestRepairKeepsUncomparedData(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		disk, fs := vfs.NewCrashableMem(), vfs.NewMem()
		h := lone.Start(t, disk)
		h.Send(10)
		snapshot := disk.CrashClone(vfs.CrashCloneCfg{})
		h.Send(10)
		s := follow(t, fs, linkTo(h))
		s.expectSameState(h)
		h.Stop()
		h = lone.Start(t, snapshot)
		if err := fs.Rename(lone.Dir+"/store/CURRENT", "/CURRENT"); err != nil {
			t.Fatal(err)
		}

		cfg, want := s.cfg, ErrRepaired
		if cfg.Leaders[0].Source = linkTo(h); interrupted {
			cfg.FS, want = stuckFile{fs, lone.Dir + "/store"}, syscall.EBUSY
		}
		f, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Promote(); err == nil || !strings.Contains(err.Error(), "CURRENT") {
			t.Errorf("promotion: got %v, want an error that names the damage", err)
		}
		if err := errors.Join(f.Run(t.Context()), f.Close()); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
		follow(t, fs, linkTo(h)).expectSameState(h)

		s.cfg.Dir += "/former-1"
		if err := fs.Rename("/CURRENT", s.cfg.Dir+"/store/CURRENT"); err != nil {
			t.Fatalf("the former data is lost: %v", err)
		}
		if f, err = Open(s.cfg); err != nil {
			t.Fatal(err)
		}
		n := f.Status().Messages
		if err := f.Close(); err != nil || n != 20 {
			t.Errorf("interrupted=%v: %d messages were kept, want 20: %v", interrupted, n, err)
		}
	}
}

// A log that has lost its end is valid, and so is the state that precedes it.
func TestShortenedLogIsNotPromoted(t *testing.T) {
	for _, repaired := range []bool{true, false} {
		h, fs := lone.Start(t, vfs.NewMem()), vfs.NewCrashableMem()
		s, short := followEleven(t, h, fs)
		disk := fs.CrashClone(vfs.CrashCloneCfg{})
		s.expectSameState(h)
		revertLog(t, short, disk)
		if _, err := replica.VerifyLog(disk, lone.Dir); !errors.Is(err, wal.ErrCorrupt) {
			t.Errorf("verification: %v", err)
		}

		cfg := s.cfg
		cfg.FS, cfg.Store.FS, cfg.Log.FS = disk, disk, disk
		open := func() *Follower {
			f, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			return f
		}
		for range 2 { // a restart does not forget the loss
			f := open()
			if err := errors.Join(f.CanPromote(), f.Close()); err == nil || !strings.Contains(err.Error(), "WATERMARK") {
				t.Fatalf("promotion: got %v, want a refusal", err)
			}
		}
		want := uint64(10)
		if repaired {
			f := open()
			if err := errors.Join(f.Run(t.Context()), f.Close()); !errors.Is(err, ErrRepaired) {
				t.Fatal(err)
			}
			if _, err := replica.VerifyLog(disk, lone.Dir+"/former-1"); !errors.Is(err, wal.ErrCorrupt) {
				t.Errorf("verification of the former data: %v", err)
			}
			want = 11
		} else if err := disk.Remove(lone.Dir + "/WATERMARK"); err != nil {
			t.Fatal(err)
		}
		f := open()
		if _, err := replica.VerifyLog(disk, lone.Dir); err != nil || f.Status().Messages != want {
			t.Errorf("got %d messages, want %d: %v", f.Status().Messages, want, err)
		}
		_, err := f.Promote()
		if err = errors.Join(err, f.Close()); err != nil {
			t.Error(err)
		}
	}
}

// The watermark holds no messages, so its damage must not obstruct a promotion.
func TestDamagedWatermark(t *testing.T) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(1)
	s := follow(t, fs, linkTo(h))
	s.expectSameState(h)
	damage := func() error { return disk.ReplaceFile(fs, lone.Dir, "WATERMARK", []byte("damaged"), "") }
	if err := damage(); err != nil {
		t.Fatal(err)
	}
	f, err := Open(s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(append(replica.VerifyFiles(fs, lone.Dir), damage())...); err != nil {
		t.Errorf("after the start: %v", err)
	}
	_, err = f.Promote()
	if err = errors.Join(append(replica.VerifyFiles(fs, lone.Dir), err, f.Close())...); err != nil {
		t.Errorf("after the promotion: %v", err)
	}
}

// The promoted node replays the log on disk, whatever the standby had in memory.
func TestLogIsShortenedAroundPromotion(t *testing.T) {
	for _, before := range []bool{true, false} {
		h, fs := lone.Start(t, vfs.NewMem()), vfs.NewCrashableMem()
		s, short := followEleven(t, h, fs)
		s.stop()
		if before {
			revertLog(t, short, fs)
		}
		_, refusal := s.Promote()
		if err := s.Close(); err != nil || (refusal != nil) != before {
			t.Fatalf("before=%v: promotion: %v; close: %v", before, refusal, err)
		}
		if !before {
			revertLog(t, short, fs)
		}
		if _, err := replica.VerifyLog(fs, lone.Dir); !errors.Is(err, wal.ErrCorrupt) {
			t.Errorf("before=%v: the log passes the check: %v", before, err)
		}
	}
}

// A promotion cannot be undone, so damage refuses it if the promoted node could not start.
func TestPromotionWithDamage(t *testing.T) {
	const segment = "log/0000000000000002.wal"
	for _, c := range []struct {
		file             string
		flushed, refused bool // a flushed state has the damaged entry
	}{
		{file: segment, refused: true},
		{file: segment, flushed: true},
		{file: "store/CURRENT", refused: true},
	} {
		for _, known := range []bool{false, true} {
			t.Run(fmt.Sprintf("%+v known=%v", c, known), func(t *testing.T) {
				h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
				s := followTen(t, h, fs)
				if c.flushed {
					if _, _, _, err := s.store.Checkpoint("/flushed"); err != nil {
						t.Fatal(err)
					}
				}
				h.Send(1)
				s.until("11 messages", func(st Status) bool { return st.Messages == 11 })
				s.stop()
				file, err := fs.OpenReadWrite(lone.Dir+"/"+c.file, vfs.WriteCategoryUnspecified)
				if err != nil {
					t.Fatal(err)
				}
				_, err = file.WriteAt([]byte("damage"), 5000)
				var found error
				pass := scrub.NewPass(t.Context(), 1<<40, func(_ string, err error) { found = err })
				if err = errors.Join(err, file.Close(), s.Scrub(t.Context(), pass)); err != nil || found == nil {
					t.Fatalf("the file is not damaged: %v", err)
				}
				if known {
					s.Damaged(found)
				}
				if err := s.CheckMessages(t.Context()); err != nil && c.flushed {
					t.Errorf("the promotion would need force: %v", err)
				}
				_, refusal := s.Promote()
				if err := s.Close(); err != nil || (refusal != nil) != c.refused {
					t.Fatalf("promotion: %v; close: %v", refusal, err)
				}
				if c.refused {
					if s.Status().Damage == "" {
						t.Error("no repair follows the refusal")
					}
					return
				}
				promoted := lone.Start(t, fs)
				if promoted.Send(1); promoted.Store.Usage().Messages != 12 {
					t.Errorf("got %d messages, want 12", promoted.Store.Usage().Messages)
				}
			})
		}
	}
}

// The log grows and is truncated during the check, and the store writes tables.
func TestBusyStandbyCanBePromoted(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	s := followTen(t, h, vfs.NewMem())
	h.Send(2000)
	s.until("all messages", func(st Status) bool {
		if err := s.CanPromote(); err != nil {
			t.Fatal(err)
		}
		return st.Messages == 2010
	})
	s.expectSameState(h)
}

// Damage in a table refuses the promotion exactly if the store would not open again without peers.
func TestPromotionWithDamagedTable(t *testing.T) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	s := followTen(t, h, fs)
	s.stop()
	_, _, _, err := s.store.Checkpoint("/flushed")
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	const index = lone.Dir + "/store/index-000001"
	names, err := fs.List(index)
	if err != nil {
		t.Fatal(err)
	}
	outcomes := map[bool]bool{}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") }) {
		for _, c := range []struct{ remove, restart bool }{{false, false}, {true, false}, {true, true}} {
			disk := vfs.NewMem()
			if _, err := vfs.Clone(fs, disk, lone.Dir, lone.Dir); err != nil {
				t.Fatal(err)
			}
			cfg := s.cfg
			cfg.FS, cfg.Store.FS, cfg.Log.FS = disk, disk, disk
			f, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			file, err := disk.OpenReadWrite(index+"/"+name, vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			_, err = file.WriteAt([]byte("damage"), 10)
			if err = errors.Join(err, file.Close()); err == nil && c.remove {
				err = disk.Remove(index + "/" + name)
			}
			if err != nil {
				t.Fatal(err)
			}
			refusal := f.CanPromote()
			if refusal == nil && c.restart {
				if err := f.Close(); err != nil {
					t.Fatal(err)
				}
				if f, err = Open(cfg); err != nil {
					t.Fatal(err)
				}
			}
			if refusal == nil {
				if _, err := f.Promote(); err != nil {
					t.Errorf("%s, %+v: %v", name, c, err)
				}
			}
			_ = f.Close() // it may report the damage
			again, err := store.Open(lone.Dir+"/store", store.Options{FS: disk, Peers: func() []store.Peer { return nil }})
			if outcomes[err == nil] = true; err == nil {
				if d := again.Damage(); c.remove && (d.Files > 0 || again.Usage().Messages != 10) {
					t.Errorf("%s, %+v: %+v, %d messages", name, c, d, again.Usage().Messages)
				}
				_ = again.Close()
			}
			if (refusal == nil) != (err == nil) {
				t.Errorf("%s, %+v: promotion: %v; open: %v", name, c, refusal, err)
			}
		}
	}
	if len(outcomes) != 2 {
		t.Errorf("all tables have the same effect: %v", outcomes)
	}
}

// followMove returns a stopped standby with 11 messages, whose log moves a message that is in its tables.
func followMove(t *testing.T, h *lone.Host, fs *vfs.MemFS) *standby {
	t.Helper()
	s := followTen(t, h, fs)
	if _, _, _, err := s.store.Checkpoint("/flushed"); err != nil {
		t.Fatal(err)
	}
	q, _ := h.Store.Lookup(store.KindQueue, "q")
	var b store.Batch
	b.Move(q.ID, store.Pos{Seq: 1}, q.ID, 0, []byte("h"))
	h.Store.Propose(&b, func(store.Result, error) {})
	h.Send(1)
	s.until("11 messages", func(st Status) bool { return st.Messages == 11 })
	s.stop()
	return s
}

// The log moves a message whose body is in a missing file.
func TestMoveFromMissingFile(t *testing.T) {
	for _, primaryLost := range []bool{true, false} {
		h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
		s := followMove(t, h, fs)
		last := s.log.LastIndex()
		const index = lone.Dir + "/store/index-000001"
		closeErr := s.Close() // first, because a compaction can replace a table
		names, err := fs.List(index)
		bodies := slices.Min(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") }))
		if err := errors.Join(closeErr, err, fs.Remove(index+"/"+bodies)); err != nil {
			t.Fatal(err)
		}
		cfg := s.cfg
		cfg.Store.Fatal = func(err error) { t.Error(err) }
		f, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if st := f.Status(); st.Damage == "" || st.Position != last {
			t.Errorf("%+v, want damage and position %d", st, last)
		}
		if !primaryLost {
			if err := f.Run(t.Context()); !errors.Is(err, ErrRepaired) || f.hasFiles("former-1") || f.Close() != nil {
				t.Errorf("repair: %v; former data kept: %v", err, f.hasFiles("former-1"))
			}
			continue
		}
		succession, err := f.Promote()
		if err = errors.Join(err, f.Close()); err != nil || succession.Position != last {
			t.Fatalf("promotion at entry %d, want %d: %v", succession.Position, last, err)
		}
		if n := lone.Start(t, fs).Store.Usage().Messages; n != 11 {
			t.Errorf("the promoted node has %d messages, want 11", n)
		}
	}
}

// followPurge returns a stopped standby with 11 messages, whose log purges a shared message that is in its tables.
func followPurge(t *testing.T, h *lone.Host, fs *vfs.MemFS) *standby {
	t.Helper()
	s := followTen(t, h, fs)
	q, _ := h.Store.Lookup(store.KindQueue, "q")
	var send, purge store.Batch
	send.CreateQueue(store.KindQueue, "other", nil)
	send.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: q.ID}, {Queue: q.ID + 1}}, Header: []byte("h"), Body: []byte("shared")})
	h.Store.Propose(&send, func(store.Result, error) {})
	s.until("12 messages", func(st Status) bool { return st.Messages == 12 })
	if _, _, _, err := s.store.Checkpoint("/flushed"); err != nil {
		t.Fatal(err)
	}
	purge.PurgeQueue(q.ID + 1)
	h.Store.Propose(&purge, func(store.Result, error) {})
	s.until("11 messages", func(st Status) bool { return st.Messages == 11 })
	s.stop()
	return s
}

// An entry of the log or the store's writer is the first to read a damaged table, and then the primary site is lost.
func TestStoreFailsOnDamage(t *testing.T) {
	t.Run("entry", func(t *testing.T) { testStoreFailsOnDamage(t, followMove, "apply entry") })
	t.Run("writer", func(t *testing.T) { testStoreFailsOnDamage(t, followPurge, "clean the index") })
}

func testStoreFailsOnDamage(t *testing.T, prepare func(*testing.T, *lone.Host, *vfs.MemFS) *standby, failure string) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	s := prepare(t, h, fs)
	const index = lone.Dir + "/store/index-000001/"
	err := s.Close()
	names, _ := fs.List(index)
	if err != nil {
		t.Fatal(err)
	}
	promoted := false
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".sst") }) {
		disk := vfs.NewMem()
		_, err := vfs.Clone(fs, disk, lone.Dir, lone.Dir)
		file, openErr := disk.OpenReadWrite(index+name, vfs.WriteCategoryUnspecified)
		if err = errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		_, err = file.WriteAt([]byte("damage"), 10)
		if err = errors.Join(err, file.Close()); err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			cfg := s.cfg
			cfg.FS, cfg.Store.FS, cfg.Log.FS = disk, disk, disk
			cfg.Store.Fatal = func(err error) { t.Errorf("%s: the node would refuse a promotion: %v", name, err) }
			f, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close() // it may report the damage
			if f.Status().Damage == "" {
				_, _, _, _ = f.store.Checkpoint("/written") // its error is the damage
				synctest.Wait()
			}
			if !strings.Contains(f.Status().Damage, failure) {
				return
			}
			if err := f.CheckMessages(t.Context()); err == nil {
				t.Errorf("%s: the promotion needs no force", name)
			}
			if _, err := f.Promote(); err != nil { // only a peer can supply a table of references
				t.Logf("%s: %v", name, err)
			}
		})
		if member, _ := Member(disk, lone.Dir); !member {
			continue
		}
		promoted = true
		member := lone.Start(t, disk)
		if _, _, _, err := member.Store.Checkpoint("/promoted"); err != nil || member.Store.Usage().Messages != 11 {
			t.Errorf("%s: the promoted node has %d messages, want 11: %v", name, member.Store.Usage().Messages, err)
		}
	}
	if !promoted {
		t.Error("no failed store was promoted")
	}
}

func revertLog(t *testing.T, earlier, disk vfs.FS) {
	t.Helper()
	const log = lone.Dir + "/log"
	if err := disk.RemoveAll(log); err != nil {
		t.Fatal(err)
	}
	if _, err := vfs.Clone(earlier, disk, log, log); err != nil {
		t.Fatal(err)
	}
}

// followTen returns a running standby that has received 10 messages through its log.
func followTen(t *testing.T, h *lone.Host, fs *vfs.MemFS) *standby {
	s := follow(t, fs, linkTo(h))
	s.until("a response", func(st Status) bool { return !st.Heard.IsZero() })
	h.Send(10)
	s.until("10 messages", func(st Status) bool { return st.Messages == 10 })
	return s
}

// followEleven returns a running standby with 11 messages, and a copy of its disk with only 10.
func followEleven(t *testing.T, h *lone.Host, fs *vfs.MemFS) (*standby, vfs.FS) {
	h.Send(10)
	s := follow(t, fs, linkTo(h))
	s.until("10 messages", func(st Status) bool { return st.Messages == 10 })
	short := fs.CrashClone(vfs.CrashCloneCfg{})
	h.Send(1)
	s.until("11 messages", func(st Status) bool { return st.Messages == 11 })
	return s, short
}

// Each repair of a store that cannot be opened keeps the former data. Any of those stores may have a last copy.
func TestFormerDataIsBounded(t *testing.T) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	s := followTen(t, h, fs)
	s.expectSameState(h)
	l := linkTo(h)
	repair := func() error {
		f, err := Open(s.cfg)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.step(t.Context(), &Leader{Source: l})
		if local, ok := errors.AsType[*localError](err); ok {
			err = local.error
		}
		return errors.Join(err, f.Close())
	}
	for i := range 5 {
		if err := errors.Join(fs.Remove(lone.Dir+"/store/CURRENT"), repair()); errors.Is(err, ErrRepaired) != (i < 4) {
			t.Fatalf("repair %d: %v", i+1, err)
		}
		if i < 4 {
			follow(t, fs, l).expectSameState(h)
		}
	}
	s = follow(t, fs, l)
	s.until("the refusal names the directories", func(st Status) bool { return strings.Contains(st.Problem, "former-4") })
	s.stop()
	if err := errors.Join(s.Close(), fs.Rename(lone.Dir+"/former-2", "/away")); err != nil {
		t.Fatal(err)
	}
	if err := repair(); !errors.Is(err, ErrRepaired) {
		t.Fatal(err)
	}
	follow(t, fs, l).expectSameState(h)
}
