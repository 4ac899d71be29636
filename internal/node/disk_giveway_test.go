package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

func TestLogCeiling(t *testing.T) {
	for name, c := range map[string]struct{ limit, size, left, want int64 }{ // on a disk of 400, with a margin of 50
		"ample space":   {25, 25, 300, 275},
		"nearly tight":  {25, 180, 60, 190},
		"tight":         {25, 180, 10, 140},
		"reserved part": {25, 25, 0, 25},
		"full":          {25, 25, -10, 15},
		"large limit":   {200, 80, 0, 50},
	} {
		if got := logCeiling(c.limit, c.size, c.left, 400); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// addTable creates a sparse file of 64 MiB in dir, which stands for a table.
func addTable(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, "999999.sst")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 64<<20)); err != nil {
		t.Fatal(err)
	}
}

// A checkpoint gives way before the disk is full, but only if it has files that the store has deleted.
func TestCheckpointGivesWay(t *testing.T) {
	t.Parallel()
	disks := unequalDisks{vfs.Default, new(sync.Map)}
	n := runNode(t, World{FS: disks}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "console": "off"}})
	n.awaitReady()
	var dirs [2]string
	for i := range dirs {
		shot, err := n.backups.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		dirs[i] = filepath.Join(n.cfg.Store.Dir, checkpointDir, shot.ID)
	}
	addTable(t, dirs[0])
	if n.mustGiveWay(dirs[0]) || n.retainedLog() == 0 {
		t.Error("files give way on an empty disk")
	}
	disks.free.Store(n.cfg.Store.Dir, 50<<30-n.space.available.Load()+100<<20)
	eventually(t, "the checkpoint is removed", func() bool { _, err := os.Stat(dirs[0]); return errors.Is(err, fs.ErrNotExist) })
	if _, err := os.Stat(dirs[1]); err != nil || n.mustGiveWay(dirs[1]) {
		t.Errorf("a checkpoint that takes no space gives way: %v", err)
	}
	if limit := n.retainedLog(); limit != 0 {
		t.Errorf("the store may retain %d bytes of log", limit)
	}
}

// A slave keeps its outdated state unless that makes the snapshot fit, and every node shows why the slave waits.
func TestStateGivesWayToASnapshot(t *testing.T) {
	t.Parallel()
	var all []*testNode
	disks, names := unequalDisks{vfs.Default, new(sync.Map)}, freeAddresses(t, 3)
	for _, name := range names {
		n := newNode(t, World{FS: disks}, config.Sources{Flags: peerFlags(t, name, names, map[string]string{"generation-size": "1mb", "segment-size": "1mb"})})
		n.adjust = func(cfg *config.Config) { cfg.Store.LogLimit = 1 << 20 } // the flag has a higher minimum
		n.start()
		all = append(all, n)
	}
	all = byRole(all)
	master, slave, producer, sent := all[0], all[1], all[0].client(), 0
	send := func() {
		for range 8 {
			var body strings.Builder
			for i := range 100 {
				body.WriteString(blockBody(100*sent + i))
			}
			producer.send("/queue/a", body.String())
			sent++
		}
	}
	truncated := func(n *testNode) func() bool { return func() bool { return n.replica.LogSize() < 3<<20 } }
	send()
	byRole(all)
	eventually(t, "the slave cannot rebuild its state from its log", truncated(slave))
	slave.crash()
	send()
	eventually(t, "the slave needs a snapshot", truncated(master))

	disks.free.Store(slave.cfg.Store.Dir, int64(2<<20))
	slave.start()
	for _, n := range all {
		n.await("it shows why the slave waits", func(st console.Status) bool {
			return slices.ContainsFunc(st.Members, func(m console.Member) bool { return strings.Contains(m.Obstacle, "not enough disk space") })
		})
	}
	if n := slave.Node; n.stateBlocksSnapshot(new(n.replica.Status())) {
		t.Fatal("the slave would delete its state, although the snapshot would not fit then either")
	}

	slave.wantErr = errDiscardState
	indexes, _ := filepath.Glob(filepath.Join(slave.stateDir(), "*", "MANIFEST*"))
	addTable(t, filepath.Dir(indexes[0]))
	eventually(t, "the slave restarts", func() bool { return strings.Contains(slave.logged(), "deletes that state") })
	<-slave.Done()
	slave.crash()
	if left, _ := filepath.Glob(slave.stateDir() + "*"); len(left) > 0 {
		t.Errorf("the slave has kept %v", left)
	}
	disks.free.Clear()
	slave.wantErr = nil
	slave.start()
	byRole(all)
	if got := slave.store.Usage().Messages; got != uint64(sent) {
		t.Errorf("the slave has %d messages, want %d", got, sent)
	}
}

// The state of a slave may be needed while the master is damaged. That of a damaged slave may be part of a majority.
func TestDiscardNeedsAnIntactCopy(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	master, slave := all[0], all[1]
	all[2].crash()
	eventually(t, "the master needs the slave", func() bool { return master.spare(slave.name, false) != nil })
	if _, err := master.confirmDiscard(t.Context(), slave.name, nil); err != nil {
		t.Errorf("an intact slave: %v", err)
	}
	if _, err := master.confirmDiscard(t.Context(), slave.name, []byte{1}); err == nil {
		t.Error("a damaged slave may delete its state while the third node is down")
	}
	master.store.Damaged(filepath.Join(master.stateDir(), "MANIFEST"), errors.New("test"))
	if _, err := master.confirmDiscard(t.Context(), slave.name, nil); err == nil {
		t.Error("a slave may delete its state while the master is damaged")
	}
}
