package standby

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/lone"
)

func TestMain(m *testing.M) {
	timing.Extend()
	m.Run()
}

// A testLink is a connection to a primary site. It can simulate a network failure and a truncated
// log.
type testLink struct {
	backup.Source
	broken, cut, isolated atomic.Bool
	breakOnCheckpoint     atomic.Bool  // the link breaks when the next checkpoint starts
	checkpoints           atomic.Int32 // those whose transfer has started
	unread                atomic.Bool
	last                  func() wal.Index
}

var errBroken = errors.New("the network link is down")

func (l *testLink) Begin(ctx context.Context) (backup.Shot, error) {
	if l.broken.Load() {
		return backup.Shot{}, errBroken
	}
	l.unread.Store(true)
	l.cut.Store(false)
	if l.breakOnCheckpoint.Load() {
		l.broken.Store(true)
	}
	return l.Source.Begin(ctx)
}

func (l *testLink) Read(ctx context.Context, shot, file string) (io.ReadCloser, error) {
	if l.broken.Load() {
		return nil, errBroken
	}
	if l.unread.Swap(false) {
		l.checkpoints.Add(1)
	}
	return l.Source.Read(ctx, shot, file)
}

func (l *testLink) Log(ctx context.Context, from wal.Index, reader string) (backup.Part, error) {
	switch {
	case l.broken.Load():
		return backup.Part{}, errBroken
	case l.cut.Load() && from <= l.last():
		return backup.Part{}, backup.ErrCut
	}
	return l.Source.Log(ctx, from, reader)
}

func linkTo(h *lone.Host) *testLink {
	l := &testLink{last: func() wal.Index { at, _, _ := h.Store.Applied(); return at }}
	l.Source = backup.NewKeeper(backup.KeeperConfig{FS: h.FS, Dir: lone.Dir + "/copies", State: h.Store, Log: h.Replica, Near: func() bool { return !l.isolated.Load() }, Now: time.Now,
		About: func() backup.Shot { return backup.Shot{Cluster: h.Cluster()} }, Logger: slog.New(slog.DiscardHandler)})
	return l
}

// A standby is a running Follower under test.
type standby struct {
	*Follower
	t    *testing.T
	stop func()
}

func follow(t *testing.T, fs *vfs.MemFS, links ...*testLink) *standby {
	t.Helper()
	var leaders []Leader
	for i, l := range links {
		leaders = append(leaders, Leader{fmt.Sprint("node ", i), l})
	}
	f, err := Open(Config{FS: fs, Dir: lone.Dir, Leaders: leaders, Store: store.Options{FS: fs, GenerationLog: 64 << 10, Table: 1 << 10}, Log: wal.Options{FS: fs, SegmentSize: 64 << 10}, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	s := &standby{Follower: f, t: t}
	s.stop = func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("run: %v", err)
		}
		s.stop = func() {}
	}
	t.Cleanup(func() { s.stop() })
	return s
}

// until waits until the status satisfies ok.
func (s *standby) until(condition string, ok func(Status) bool) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(s.Status()); {
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: %+v", condition, s.Status())
		}
		<-time.After(5 * time.Millisecond)
	}
}

// expectSameState checks that both sites have the same state at the same entry, and then stops the
// standby.
func (s *standby) expectSameState(h *lone.Host) {
	s.t.Helper()
	s.until("first response from the primary site", func(st Status) bool { return !st.Heard.IsZero() })
	for {
		at, sum := h.Digest()
		s.until("caught up", func(st Status) bool { return st.Position >= at })
		s.mu.Lock()
		own := s.store
		s.mu.Unlock()
		got, other, err := own.Digest()
		if err != nil {
			s.t.Fatal(err)
		}
		if got != at {
			continue // a node that has just started still commits membership changes
		}
		if hex.EncodeToString(other[:]) != sum {
			s.t.Errorf("at entry %d the primary site has digest %s, the standby %x", at, sum, other)
		}
		break
	}
	s.stop()
	if err := s.Close(); err != nil {
		s.t.Error(err)
	}
}

// A standby site reaches the state of the primary site despite restarts, network failures and a
// truncated log. After promotion it continues from that state.
func TestFollow(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	l, fs := linkTo(h), vfs.NewMem()
	h.Send(200)
	s := follow(t, fs, l)
	s.until("checkpoint received", func(st Status) bool { return st.Position > 0 })
	h.Send(100)
	s.expectSameState(h)

	h.Send(100) // while the standby is down
	s = follow(t, fs, l)
	s.until("standby connected", func(st Status) bool { return !st.Heard.IsZero() })
	l.broken.Store(true)
	h.Send(100)
	s.until("problem reported", func(st Status) bool { return st.Problem != "" })
	l.broken.Store(false)
	s.expectSameState(h)
	if n := l.checkpoints.Load(); n != 1 {
		t.Errorf("%d checkpoints were sent, want 1: the log had everything", n)
	}

	h.Send(100)
	l.cut.Store(true)
	s = follow(t, fs, l)
	s.expectSameState(h)
	if n := l.checkpoints.Load(); n != 2 {
		t.Errorf("%d checkpoints were sent, want 2: the log was truncated", n)
	}

	s = follow(t, fs, l)
	s.stop()
	at, _ := h.Digest()
	old := h.Cluster()
	h.Stop()
	succession, err := s.Promote()
	if err = errors.Join(err, s.Close()); err != nil || succession.Position != at || hex.EncodeToString(succession.Cluster[:]) != old {
		t.Fatalf("%+v, %v", succession, err)
	}
	if member, err := Member(fs, lone.Dir); !member || err != nil {
		t.Errorf("after the promotion: member %v, %v", member, err)
	}
	now := lone.Start(t, fs)
	now.Send(1)
	if q, _ := now.Store.Lookup(store.KindQueue, "q"); q.Depth != 601 || now.Cluster() == old {
		t.Errorf("%d messages in cluster %s", q.Depth, now.Cluster())
	}
	if again, err := Succeeded(fs, lone.Dir); err != nil || again == nil || again.Position != at {
		t.Errorf("%+v, %v", again, err)
	}
}

// A standby site truncates its log as the store makes entries durable.
func TestLogOfFollower(t *testing.T) {
	h, fs := lone.Start(t, vfs.NewMem()), vfs.NewMem()
	h.Send(10)
	s := follow(t, fs, linkTo(h))
	s.until("checkpoint received", func(st Status) bool { return st.Position > 0 })
	h.Send(1000)
	s.until("log truncated", func(Status) bool {
		h.Send(1)
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.log.FirstIndex() > 50
	})
	s.stop()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// A primary site that was restored to an earlier state reuses log indexes and terms. The standby
// site adopts the restored state, does not mix the two histories, and keeps its former data.
func TestFollowRestored(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(100)
	fsys := vfs.NewMem()
	r, err := backup.Open(fsys, "/backup")
	if err != nil {
		t.Fatal(err)
	}
	made, err := r.Make(t.Context(), linkTo(h), backup.Options{})
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	h.Stop()
	h = lone.Start(t, h.FS) // starts a new term, which the restored cluster will also use
	h.Send(100)
	fs := vfs.NewMem()
	s := follow(t, fs, linkTo(h))
	s.expectSameState(h)
	end, sum := h.Digest()
	h.Stop()

	if err := made.Restore(t.Context(), fsys, lone.Dir, made.Position); err != nil {
		t.Fatal(err)
	}
	again := lone.Start(t, fsys)
	l := linkTo(again)
	for _, name := range []string{disk.StateDir, primaryFile} { // interrupt the move before each later step
		cfg := s.cfg
		cfg.FS, cfg.Leaders = stuckFile{fs, lone.Dir + "/" + name}, []Leader{{Source: l}}
		f, err := Open(cfg)
		if err == nil {
			_, err = f.step(t.Context(), &cfg.Leaders[0])
			err = errors.Join(err, f.Close())
		}
		if err == nil || !strings.Contains(err.Error(), syscall.EBUSY.Error()) {
			t.Errorf("%s cannot be moved, but the error is %v", name, err)
		}
	}
	s = follow(t, fs, l)
	s.expectSameState(again) // even though the restored cluster has fewer entries
	again.Send(200)
	if at, _ := again.Digest(); at <= end {
		t.Fatalf("the restored cluster is at entry %d, want more than %d", at, end)
	}
	follow(t, fs, l).expectSameState(again)
	again.Send(1)
	l.cut.Store(true)
	follow(t, fs, l).expectSameState(again)
	if _, err := fs.Stat(lone.Dir + "/former-2"); err == nil {
		t.Error("a checkpoint of the same cluster has left a copy")
	}

	s.cfg.Dir += "/former-1"
	former, err := Open(s.cfg)
	if err != nil || former.store == nil {
		t.Fatalf("the former data is lost: %v", err)
	}
	defer former.Close()
	if at, got, err := former.store.Digest(); err != nil || at != end || hex.EncodeToString(got[:]) != sum {
		t.Errorf("the former data has digest %x at entry %d, want %s at %d: %v", got, at, sum, end, err)
	}
}

// A stuckFile is a file system in which one file cannot be renamed.
type stuckFile struct {
	vfs.FS
	path string
}

func (s stuckFile) Rename(from, to string) error {
	if from == s.path {
		return syscall.EBUSY
	}
	return s.FS.Rename(from, to)
}

// If the primary site returns to a disk snapshot, the standby site has the only copy of some entries.
func TestFollowReverted(t *testing.T) {
	t.Run("new term", func(t *testing.T) { followReverted(t, false) })
	t.Run("repeated term", func(t *testing.T) { followReverted(t, true) })
}

func followReverted(t *testing.T, repeatTerm bool) {
	disk := vfs.NewCrashableMem()
	h := lone.Start(t, disk)
	h.Send(10)
	common, _ := h.Digest()
	snapshot, fs := disk.CrashClone(vfs.CrashCloneCfg{}), vfs.NewMem()
	follow(t, fs, linkTo(h)).expectSameState(h)
	if repeatTerm {
		h.Stop()
		h = lone.Start(t, disk)
	}
	h.Send(10)
	follow(t, fs, linkTo(h)).expectSameState(h)
	end, _ := h.Digest()
	h.Stop()
	h = lone.Start(t, snapshot)
	for at := common; at <= end; at, _ = h.Digest() {
		h.Send(10)
	}
	for _, truncated := range []bool{false, true} {
		l := linkTo(h)
		l.cut.Store(truncated)
		s := follow(t, fs, l)
		s.until("a response", func(st Status) bool { return st.Problem != "" || !st.Heard.IsZero() })
		s.stop()
		want := common
		if repeatTerm && !truncated {
			want++ // both leaders began the term with an empty entry
		}
		if st := s.Status(); st.Position != end || !strings.Contains(st.Problem, fmt.Sprintf("--after %d-", want)) {
			t.Errorf("truncated=%v: %+v, want position %d and the common entry %d", truncated, st, end, want)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A standby site that has only a checkpoint has no entry to compare.
func TestRevertedBeforeFirstEntry(t *testing.T) {
	for _, sent := range []int{0, 10} { // in the repeated term
		disk := vfs.NewCrashableMem()
		h := lone.Start(t, disk)
		h.Send(10)
		common, _ := h.Digest()
		snapshot := disk.CrashClone(vfs.CrashCloneCfg{})
		h.Send(10 - sent)
		h.Stop()
		if h = lone.Start(t, disk); sent > 0 {
			h.Send(sent)
		}
		fs := vfs.NewCrashableMem()
		step := func(fs vfs.FS, l *testLink) error {
			f, err := Open(Config{FS: fs, Dir: lone.Dir, Store: store.Options{FS: fs}, Log: wal.Options{FS: fs, SegmentSize: 64 << 10}, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.step(t.Context(), &Leader{Source: l})
			return errors.Join(err, f.Close())
		}
		if err := step(fs, linkTo(h)); err != nil {
			t.Fatal(err)
		}
		for _, next := range []*vfs.MemFS{disk, snapshot} {
			h.Stop()
			h = lone.Start(t, next)
			h.Send(200)
			for _, truncated := range []bool{false, true} {
				l := linkTo(h)
				l.cut.Store(truncated)
				err := step(fs.CrashClone(vfs.CrashCloneCfg{}), l)
				if next == disk && err != nil || next == snapshot && !strings.Contains(fmt.Sprint(err), fmt.Sprintf("--after %d-", common)) {
					t.Errorf("sent=%d reverted=%v truncated=%v: %v; the common entry is %d", sent, next == snapshot, truncated, err, common)
				}
			}
		}
	}
}

// If the primary site loses its disks and is bootstrapped again, the standby site keeps its data
// and can be promoted.
func TestFollowRebootstrapped(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(100)
	fs := vfs.NewMem()
	follow(t, fs, linkTo(h)).expectSameState(h)
	h.Stop()
	for _, c := range []struct {
		sent int
		cut  bool
	}{{1, false}, {300, false}, {300, true}} { // the new cluster has fewer entries, more entries, and finally a truncated log
		empty := lone.Start(t, vfs.NewMem())
		empty.Send(c.sent)
		l := linkTo(empty)
		l.cut.Store(c.cut)
		s := follow(t, fs, l)
		s.until("problem reported", func(st Status) bool { return strings.Contains(st.Problem, errOther.Error()) })
		s.stop()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	s := follow(t, fs, linkTo(h))
	s.stop()
	if _, err := s.Promote(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	now := lone.Start(t, fs)
	if q, _ := now.Store.Lookup(store.KindQueue, "q"); q.Depth != 100 {
		t.Errorf("%d messages, want 100", q.Depth)
	}
}

// The standby site switches away from a primary node that is cut off from its master. If one
// primary node has truncated its log, the standby does not fetch a checkpoint as long as another
// node still has the missing entries.
func TestOtherLeaders(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	a, b, fs := linkTo(h), linkTo(h), vfs.NewMem()
	h.Send(10)
	s := follow(t, fs, a, b)
	s.until("replicating", func(st Status) bool { return !st.Heard.IsZero() && st.Leader == "node 0" })
	a.isolated.Store(true)
	s.until("switched to the other node", func(st Status) bool { return st.Leader == "node 1" && st.Problem == "" })
	b.broken.Store(true)
	s.until("missing master reported", func(st Status) bool { return st.Problem != "" })
	s.stop()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	h.Send(10)
	s = follow(t, fs, a)
	s.until("entries from the isolated node", func(st Status) bool { return !st.Heard.IsZero() })
	if st := s.Status(); st.Dated() {
		t.Errorf("the data counts as complete until %v", st.Same)
	}
	a.isolated.Store(false)
	s.until("dated by a current node", func(st Status) bool { return st.Dated() })
	s.expectSameState(h)

	b.broken.Store(false)
	a.cut.Store(true)
	h.Send(10)
	follow(t, fs, a, b).expectSameState(h)
	if n := a.checkpoints.Load() + b.checkpoints.Load(); n != 1 {
		t.Errorf("%d checkpoints were sent, want 1", n)
	}
}

// If the primary site is lost during a checkpoint transfer, the status reports the problem, and
// promotion removes the partial checkpoint.
func TestLostWhileFetching(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	l, fs := linkTo(h), vfs.NewMem()
	h.Send(10)
	follow(t, fs, l).expectSameState(h)
	h.Send(1) // the follower needs a checkpoint only if it lacks an entry
	l.cut.Store(true)
	l.breakOnCheckpoint.Store(true)
	s := follow(t, fs, l)
	s.until("problem reported", func(st Status) bool { return st.Problem != "" && !st.Fetching })
	s.stop()
	if _, err := s.Promote(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if names, err := fs.List(lone.Dir); err != nil || slices.Contains(names, arrivingDir) {
		t.Errorf("%v, %v", names, err)
	}
}

// A node that was killed while it replaced its store with a checkpoint installs the checkpoint at
// the next start, even if the primary site is lost by then.
func TestKilledBetweenStores(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	l, fs := linkTo(h), vfs.NewMem()
	h.Send(10)
	r, err := backup.Open(fs, lone.Dir+"/"+arrivingDir)
	if err != nil {
		t.Fatal(err)
	}
	made, err := r.Make(t.Context(), l, backup.Options{})
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	l.broken.Store(true)
	s := follow(t, fs, l)
	s.stop()
	if succession, err := s.Promote(); err != nil || succession.Position != made.End().Position {
		t.Errorf("promoted at entry %d, want %d: %v", succession.Position, made.End().Position, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// A partly transferred checkpoint is removed when the standby site can catch up from the log of
// another node instead.
func TestPartialCheckpointRemoved(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	a, b, fs := linkTo(h), linkTo(h), vfs.NewMem()
	h.Send(10)
	follow(t, fs, a, b).expectSameState(h)
	h.Send(1) // the standby needs an entry that the first node no longer has
	a.cut.Store(true)
	a.breakOnCheckpoint.Store(true)
	b.broken.Store(true)
	s := follow(t, fs, a, b)
	s.until("checkpoint transfer interrupted", func(st Status) bool { return a.broken.Load() && st.Problem != "" })
	b.broken.Store(false)
	s.expectSameState(h)
	if names, err := fs.List(lone.Dir); err != nil || slices.Contains(names, arrivingDir) {
		t.Errorf("%v, %v", names, err)
	}
}

// Promotion succeeds even if a partial checkpoint has filled the disk of the standby site.
func TestPromoteOnFullDisk(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	fs := vfs.NewMem()
	h.Send(10)
	s := follow(t, fs, linkTo(h))
	s.until("replicating", func(st Status) bool { return !st.Heard.IsZero() })
	s.stop()
	if err := fs.MkdirAll(lone.Dir+"/"+arrivingDir, 0o750); err != nil {
		t.Fatal(err)
	}
	s.cfg.FS = faultfs.Before(fs, errorfs.OpCreate, func(string) error {
		if _, err := fs.Stat(lone.Dir + "/" + arrivingDir); err == nil {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := s.Promote(); err != nil {
		t.Error(err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// A standby site that has received no data cannot be promoted.
func TestPromoteNothing(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	l, fs := linkTo(h), vfs.NewMem()
	l.broken.Store(true)
	s := follow(t, fs, l)
	s.until("problem reported", func(st Status) bool { return st.Problem != "" })
	s.stop()
	if _, err := s.Promote(); err == nil {
		t.Error("an empty standby site was promoted")
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestBehind(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := Status{Position: 10, Last: 30, Same: now.Add(3 * time.Second), Ahead: 5 * time.Second}
	if late, entries := s.Behind(now); late != 2*time.Second || entries != 20 {
		t.Errorf("%v, %d", late, entries)
	}
}

// A node that was killed while it deleted its old log can still be promoted.
func TestKilledWhileDeletingLog(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	l, fs := linkTo(h), vfs.NewMem()
	h.Send(10)
	s := follow(t, fs, l)
	s.expectSameState(h)
	h.Send(1)
	end := l.last()
	l.cut.Store(true)
	cfg := s.cfg
	cfg.FS = partialRemoval{fs}
	f, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.step(t.Context(), &cfg.Leaders[0])
	if err = errors.Join(err, f.Close()); err == nil {
		t.Fatal("the deletion was not interrupted")
	}
	if f, err = Open(s.cfg); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if succession, err := f.Promote(); err != nil || succession.Position < end {
		t.Errorf("promoted at entry %d, want %d: %v", succession.Position, end, err)
	}
	if _, err := fs.Stat(lone.Dir + "/former-1"); err == nil {
		t.Error("the rest of the replaced store was kept")
	}
}

// An interrupted installation has hard links to all tables of its checkpoint.
func TestInterruptedInstallationRemoved(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	for _, promote := range []bool{false, true} {
		l, fs := linkTo(h), vfs.NewMem()
		s := follow(t, fs, l)
		s.expectSameState(h)
		h.Send(1)
		l.cut.Store(true)
		s.cfg.FS = stuckFile{fs, lone.Dir + "/" + disk.LogDir}
		f, err := Open(s.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Run(t.Context()), f.Close()); !errors.Is(err, syscall.EBUSY) {
			t.Fatalf("the installation was not interrupted: %v", err)
		}
		if f, err = Open(s.cfg); err != nil {
			t.Fatal(err)
		}
		if promote {
			_, err = f.Promote()
		} else {
			_, err = f.step(t.Context(), &s.cfg.Leaders[0])
		}
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := fs.Stat(f.path(replica.Restoring)); err == nil {
			t.Errorf("promote=%v: the files of the installation were kept", promote)
		}
	}
}

// A partialRemoval is a file system that deletes the files of a log, but not its directory.
type partialRemoval struct{ vfs.FS }

func (p partialRemoval) RemoveAll(path string) error {
	if err := p.FS.RemoveAll(path); err != nil || !strings.HasSuffix(path, disk.LogDir) {
		return err
	}
	return errors.Join(syscall.EINTR, p.MkdirAll(path, 0o750))
}

// A balancer passes the first two requests for the log to one node, and all other requests to another.
type balancer struct {
	backup.Source
	first    backup.Source
	requests atomic.Int32
}

func (b *balancer) Log(ctx context.Context, from wal.Index, reader string) (backup.Part, error) {
	if b.requests.Add(1) <= 2 {
		return b.first.Log(ctx, from, reader)
	}
	return b.Source.Log(ctx, from, reader)
}

// Behind a load balancer, the checkpoint can come from another node than the one whose log was checked.
func TestCheckpointOfOtherNode(t *testing.T) {
	disk := vfs.NewCrashableMem()
	h := lone.Start(t, disk)
	h.Send(10)
	lagging, err := backup.OpenStopped(disk.CrashClone(vfs.CrashCloneCfg{}), lone.Dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer lagging.Close()
	for name, other := range map[string]backup.Source{"lagging": lagging, "unrelated": linkTo(lone.Start(t, vfs.NewMem()))} {
		h.Send(10)
		l := linkTo(h)
		s := follow(t, vfs.NewMem(), l)
		s.expectSameState(h)
		end := l.last()
		h.Send(1)
		l.cut.Store(true)
		f, err := Open(s.cfg)
		if err != nil {
			t.Fatal(err)
		}
		_, refusal := f.step(t.Context(), &Leader{Source: &balancer{Source: other, first: l}})
		succession, err := f.Promote()
		if err = errors.Join(err, f.Close()); err != nil || refusal == nil || succession.Position != end {
			t.Errorf("%s: promoted at entry %d, want %d: %v, %v", name, succession.Position, end, refusal, err)
		}
	}
}

// A slowSource advances the clock of both sites while a response is in transit.
type slowSource struct {
	backup.Source
	now time.Time
}

func (s *slowSource) Log(ctx context.Context, from wal.Index, reader string) (backup.Part, error) {
	part, err := s.Source.Log(ctx, from, reader)
	part.Time, s.now = s.now, s.now.Add(time.Minute)
	return part, err
}

func TestSlowSources(t *testing.T) {
	h := lone.Start(t, vfs.NewMem())
	h.Send(10)
	s := follow(t, vfs.NewMem(), linkTo(h))
	s.until("replicating", func(st Status) bool { return st.Dated() })
	s.stop()
	defer s.Close()
	slow := &slowSource{linkTo(h), time.Now()}
	s.cfg.Now = func() time.Time { return slow.now }
	_, err := s.step(t.Context(), &Leader{Source: slow})
	st := s.Status()
	if lag, _ := st.Behind(slow.now); err != nil || lag < time.Minute {
		t.Errorf("the lag is %v, want at least a minute: %v", lag, err)
	}

	lagging := linkTo(h)
	lagging.isolated.Store(true)
	h.Send(1)
	if _, err := s.step(t.Context(), &Leader{Source: lagging}); !errors.Is(err, errStale) {
		t.Errorf("the follower stays with a lagging node: %v", err)
	}
}
