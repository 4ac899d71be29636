package node

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// A cluster of three or five nodes counts as full when the disk with the least free space is full,
// unless a quorum of nodes has ample space (here, more than 100 bytes).
func TestLimitingDisk(t *testing.T) {
	const unknown = math.MaxInt64
	for _, c := range []struct {
		own    int64
		others []int64
		quorum int
		of     string
		left   int64
	}{
		{own: 7, quorum: 1, of: "own", left: 7},
		{own: 50, others: []int64{60, 40}, quorum: 2, of: "b", left: 40},
		{own: 50, others: []int64{0, 60}, quorum: 2, of: "a", left: 0},
		{own: 500, others: []int64{0, 600}, quorum: 2, of: "own", left: 500},
		{own: 500, others: []int64{0, 400}, quorum: 2, of: "b", left: 400},
		{own: 500, others: []int64{0, 90}, quorum: 2, of: "a", left: 0},
		{own: 500, others: []int64{0, 0}, quorum: 2, of: "a", left: 0},
		{own: 0, others: []int64{500, 600}, quorum: 2, of: "own", left: 0},
		{own: 500, others: []int64{unknown, unknown}, quorum: 2, of: "own", left: 500}, // the other nodes have not reported their space yet
		{own: 500, others: []int64{300}, quorum: 2, of: "a", left: 300},
		{own: 500, others: []int64{0, 0, 300, 400}, quorum: 3, of: "c", left: 300},
		{own: 500, others: []int64{0, 0, 0, 400}, quorum: 3, of: "a", left: 0},
		{own: 50, others: []int64{0, 300, 400, 500}, quorum: 3, of: "own", left: 50},
		{own: 50, others: []int64{0, 90, 400, 500}, quorum: 3, of: "a", left: 0},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			var others []nodeDisk
			for i, left := range c.others {
				others = append(others, nodeDisk{string(rune('a' + i)), left})
			}
			if d := limitingDisk(nodeDisk{"own", c.own}, others, c.quorum, 100); d.available != c.left || d.node != c.of {
				t.Errorf("%+v", d)
			}
		})
	}
}

// On a full disk, FreeDiskSpace deletes the expendable files and nothing else. It leaves a running node alone.
func TestFreeDiskSpace(t *testing.T) {
	kept := []string{"IDENTITY", "store/CURRENT", "log/1.wal"}
	spare := []string{reserveFile, "spill/0/1.sst", "snapshot/7/1.sst", "staging/1.sst", "copies/7/1.sst", "log/spare.tmp", "log/9.tmp"}
	for state, free := range map[string]uint64{"full": 0, "running": 0, "empty": 1 << 30} {
		t.Run(state, func(t *testing.T) {
			fs := vfs.NewMem()
			fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free, TotalBytes: 1 << 30})
			for _, name := range append(kept, spare...) {
				path := fs.PathJoin("data", name)
				if err := fs.MkdirAll(fs.PathDir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
				if err != nil {
					t.Fatal(err)
				}
				f.Close()
			}
			if state == "running" {
				lock, err := fs.Lock("data/LOCK")
				if err != nil {
					t.Fatal(err)
				}
				defer lock.Close()
			}
			if err := FreeDiskSpace(World{FS: fs}, &config.Store{Dir: "data", SegmentSize: 4 << 20, GenerationSize: 4 << 20}); err != nil {
				t.Fatal(err)
			}
			exists := func(name string) bool {
				_, err := fs.Stat(fs.PathJoin("data", name))
				return err == nil
			}
			for _, name := range kept {
				if !exists(name) {
					t.Errorf("%s was deleted", name)
				}
			}
			for _, name := range spare {
				if exists(name) != (state != "full") {
					t.Errorf("%s: exists = %v", name, exists(name))
				}
			}
		})
	}
}

// An interrupted command leaves a clone, whose links would keep the space of consumed messages.
func TestLeftoverCloneIsRemoved(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	clone, other := filepath.Join(data, "store", "compare-QVC5XNVTNE"), filepath.Join(data, "store", "compare-notes")
	if err := errors.Join(os.MkdirAll(filepath.Join(clone, "log"), 0o750), os.Mkdir(other, 0o750)); err != nil {
		t.Fatal(err)
	}
	runNode(t, World{}, config.Sources{Flags: map[string]string{"data": data, "stomp": "127.0.0.1:0", "console": "off"}}).awaitReady()
	if left, _ := filepath.Glob(filepath.Join(data, "store", "compare-*")); len(left) != 1 || left[0] != other {
		t.Errorf("left %v, want only %s", left, other)
	}
}

// Space that the file system cannot preallocate does not count as reserved.
func TestReserveFileWithoutPreallocation(t *testing.T) {
	const gb = 1 << 30
	for _, fs := range []vfs.FS{vfs.NewMem(), faultfs.Failing(vfs.NewMem(), errorfs.OpFilePreallocate, "", syscall.EOPNOTSUPP)} {
		if err := fs.MkdirAll("data", 0o755); err != nil {
			t.Fatal(err)
		}
		n := &Node{env: World{FS: fs}, log: slog.New(slog.DiscardHandler),
			cfg: &config.Config{Store: config.Store{Dir: "data", SegmentSize: 4 << 20, GenerationSize: 4 << 20}}}
		want := reserveFileSize(&n.cfg.Store, gb)
		if _, ok := fs.(*errorfs.FS); ok {
			want = 0
		}
		for range 3 {
			if held := n.updateReserveFile(gb, gb); held != want {
				t.Errorf("%d bytes are reserved, want %d", held, want)
			}
		}
	}
}

// A copy of the reserve file has no space, so each run allocates the file once.
func TestCopiedReserveFileIsAllocated(t *testing.T) {
	mem, allocations := vfs.NewMem(), 0
	f, err := mem.Create(reserveFile, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fs := faultfs.Before(mem, errorfs.OpFilePreallocate, func(string) error { allocations++; return nil })
	n := &Node{env: World{FS: fs}, cfg: &config.Config{Store: config.Store{SegmentSize: 4 << 20, GenerationSize: 4 << 20}}}
	for range 3 {
		if held := n.updateReserveFile(1<<30, 1<<30); held != 12<<20 || allocations != 1 {
			t.Errorf("%d bytes are reserved after %d allocations", held, allocations)
		}
	}
}

// The cluster continues without a master whose disk is full, so it does not need the space of the bin.
func TestFullDiskOfMasterKeepsTheBin(t *testing.T) {
	t.Parallel()
	disk := unequalDisks{vfs.Default, new(sync.Map)}
	all := startEdgesIn(t, World{FS: disk}, nil, config.ClientsAll, config.ClientsAll, config.ClientsAll)
	all[1].dial("stomp").send("/queue/q", "1")
	b, err := all[0].masterBroker()
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Purge(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	disk.free.Store(all[0].cfg.Store.Dir, int64(0))
	eventually(t, "another node is the master", func() bool {
		return slices.ContainsFunc(all[1:], func(m *edgeMember) bool { b, err = m.masterBroker(); return err == nil })
	})
	if bin := b.InBin(); len(bin) != 1 {
		t.Errorf("the bin has %v, want one entry", bin)
	}
}

// A full disk must not block producers while the other nodes have gigabytes free, even if that is a
// small share of their disks.
func TestFullDiskBesideLargeDisks(t *testing.T) {
	const gb = 1 << 30
	for _, c := range []struct {
		total, used, free int64
		blocked           bool
	}{
		{total: 250 * gb, used: 0, free: 20 * gb},
		{total: 250 * gb, used: 10 * gb, free: 7 * gb},
		{total: 250 * gb, used: 200 * gb, free: 20 * gb, blocked: true}, // the messages are filling all disks
		{total: 250 * gb, used: 0, free: gb / 2, blocked: true},
		{total: gb, used: 0, free: gb / 2},
	} {
		d := limitingDisk(nodeDisk{"own", c.free}, []nodeDisk{{"a", c.free}, {"full", 0}}, 2, ampleSpace(c.total, c.used))
		if blocked := d.available == 0; blocked != c.blocked {
			t.Errorf("%+v: the limiting disk is %+v", c, d)
		}
	}
}

// Flow control stops producers before the free space reaches zero.
func TestMasterWithoutSpaceForOneMessageWithdraws(t *testing.T) {
	t.Parallel()
	const left = 256 << 10
	disk := unequalDisks{vfs.Default, new(sync.Map)}
	all := startEdgesIn(t, World{FS: disk}, nil, config.ClientsAll, config.ClientsAll, config.ClientsAll)
	n, producer := all[0].Node, all[1].dial("stomp")
	producer.send("/queue/q", "1")
	disk.free.Store(all[0].cfg.Store.Dir, 50<<30-n.space.available.Load()+left)
	eventually(t, "the disk is nearly full", func() bool { return n.space.available.Load() < 2*left })
	b, err := n.masterBroker()
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "flow control knows the free space", func() bool { return b.Usage().StoreLimit < 2*left })
	producer.send("/queue/q", strings.Repeat("x", 4*left))
	if _, err := all[0].masterBroker(); err == nil {
		t.Error("the node is still the master")
	}
}

// unequalDisks has ample space, except in the directories of the map.
type unequalDisks struct {
	vfs.FS
	free *sync.Map
}

func (d unequalDisks) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	free, _ := d.free.LoadOrStore(path, int64(50<<30))
	return vfs.DiskUsage{TotalBytes: 100 << 30, AvailBytes: uint64(free.(int64))}, nil
}

// Three of five nodes are a quorum, so two nearly full disks neither block producers nor cost the bin.
func TestTwoFullDisksOfFiveKeepTheBin(t *testing.T) {
	t.Parallel()
	disks := unequalDisks{vfs.Default, new(sync.Map)}
	all := startEdgesIn(t, World{FS: disks}, nil, slices.Repeat([]string{config.ClientsAll}, 5)...)
	producer := all[2].dial("stomp")
	producer.send("/queue/q", "1")
	b, err := all[0].masterBroker()
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Purge(t.Context(), "q"); err != nil {
		t.Fatal(err)
	}
	for i, left := range []int64{500 << 20, 0} {
		disks.free.Store(all[i].cfg.Store.Dir, 50<<30-all[i].space.available.Load()+left)
	}
	eventually(t, "the master knows both disks", func() bool {
		return all[0].space.available.Load() < 1<<30 &&
			slices.ContainsFunc(peerDisks(all[0].replica.Status()), func(d nodeDisk) bool { return d.available < 1<<20 })
	})
	if free := all[0].spaceForClients(); !free.Elsewhere || free.Store < 400<<20 {
		t.Errorf("the space for clients is %+v, want that of the master", free)
	}
}

// A refusal from an earlier shortage must not make the master withdraw while the current sends fit on its disk.
func TestRefusalEndsWithTheShortage(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	disks := unequalDisks{vfs.Default, new(sync.Map)}
	all := startEdgesIn(t, World{FS: disks}, nil, slices.Repeat([]string{config.ClientsAll}, 3)...)
	master, producer := all[0], all[0].dial("stomp")
	b, err := master.masterBroker()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range all[1:] {
		disks.free.Store(m.cfg.Store.Dir, 50<<30-m.space.available.Load()+size/2)
	}
	eventually(t, "flow control knows the free space", func() bool { return b.Usage().StoreLimit < size })
	sent := make(chan error, 1)
	go func() {
		sent <- producer.Send(t.Context(), &client.Message{Destination: "/queue/q", Body: make([]byte, size), Persistent: true})
	}()
	eventually(t, "the send is blocked", func() bool { return b.RefusedSize() >= size })
	disks.free.Clear()
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	eventually(t, "the master has forgotten the refusal", func() bool { return b.RefusedSize() == 0 })
}

// watchedDisk calls a function before each measurement, once that function is set.
type watchedDisk struct {
	unequalDisks
	before atomic.Pointer[func()]
}

func (d *watchedDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if before := d.before.Load(); before != nil {
		(*before)()
	}
	return d.unequalDisks.GetDiskUsage(path)
}

// The history blocks no non-persistent producer. Its removal may free nothing, because the store links the same segments.
func TestHistoryCountsAsSpaceOnlyUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	disk := &watchedDisk{unequalDisks: unequalDisks{vfs.Default, new(sync.Map)}}
	n := runNode(t, World{FS: disk}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "console": "off"}})
	n.awaitReady()
	if _, _, err := n.store.Digest(); err != nil { // ends a file of the history
		t.Fatal(err)
	}
	kept := n.history.Status().Bytes
	eventually(t, "the history counts as space for non-persistent messages", func() bool {
		return n.spaceForClients().Temp == n.space.available.Load()-100<<30/16+kept
	})

	const left = 100 << 20
	var first atomic.Int64
	disk.before.Store(new(func() {
		if available := n.space.available.Load(); available < 2*left {
			first.CompareAndSwap(0, available)
		}
	}))
	disk.free.Store(n.cfg.Store.Dir, 50<<30-n.space.available.Load()+left)
	eventually(t, "the history has given way", func() bool { return first.Load() != 0 && n.history.Status().Bytes < kept })
	if first.Load() != left {
		t.Errorf("clients were offered %d bytes, want %d", first.Load(), left)
	}
}
