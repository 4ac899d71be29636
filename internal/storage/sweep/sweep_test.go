package sweep

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A node appends one entry each minute, and then polls its schedule.
type node struct {
	t             *testing.T
	fs            *memdisk.FS
	usage         vfs.DiskUsage
	schedule      *Schedule
	restarts      bool // before each poll
	now           time.Time
	last, erasure wal.Index
	cuts          int
	plan          Plan
}

// eachNode runs a test on a node that keeps running, and on one that loses power every minute.
func eachNode(t *testing.T, test func(*testing.T, *node)) {
	for name, restarts := range map[string]bool{"running": false, "restarting": true} {
		t.Run(name, func(t *testing.T) {
			n := &node{t: t, fs: memdisk.New(), restarts: restarts, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
			if err := disk.MakeDir(n.fs, "store", 0o750); err != nil {
				t.Fatal(err)
			}
			n.run(time.Minute)
			test(t, n)
		})
	}
}

func (n *node) run(d time.Duration) {
	for range d / time.Minute {
		if n.schedule == nil || n.restarts {
			n.fs = n.fs.Cut(memdisk.Loss{})
			n.schedule = &Schedule{FS: n.fs, Dir: "store", Logger: slog.New(slog.DiscardHandler)}
		}
		n.fs.TestingSetDiskUsage(n.usage)
		n.now, n.last = n.now.Add(time.Minute), n.last+1
		var err error
		if n.plan, err = n.schedule.Poll(n.now, n.erasure, n.last, func() (wal.Index, error) { n.cuts++; return n.last, nil }); err != nil {
			n.t.Fatal(err)
		}
	}
}

// kept returns the age of the oldest entry that the log may keep for other nodes.
func (n *node) kept() time.Duration { return time.Duration(n.last-n.plan.Expired) * time.Minute }

func TestLogIsKeptForEightToTwelveHours(t *testing.T) {
	eachNode(t, func(t *testing.T, n *node) {
		n.run(8 * time.Hour)
		for range 16 * 60 {
			if n.run(time.Minute); n.kept() < 8*time.Hour || n.kept() > 12*time.Hour {
				t.Fatalf("at entry %d, the log is kept for %v", n.last, n.kept())
			}
		}
		if n.cuts != 6 || len(n.schedule.record.Cuts) > 3 {
			t.Errorf("%d sweeps in a day, and the record %+v", n.cuts, n.schedule.record)
		}
	})
}

func TestErasuresShareSweeps(t *testing.T) {
	eachNode(t, func(t *testing.T, n *node) {
		n.erasure = n.last
		if n.run(time.Minute); n.plan.Through < n.erasure || n.plan.Expired != 0 {
			t.Fatalf("the plan after the first erasure is %+v", n.plan)
		}
		for range 60 {
			n.erasure = n.last
			if n.run(time.Minute); n.kept() < min(10*time.Minute, time.Duration(n.last)*time.Minute) || n.kept() > 15*time.Minute {
				t.Fatalf("at entry %d, the log is kept for %v", n.last, n.kept())
			}
		}
		if n.run(time.Hour); n.cuts != 13 || n.plan.Expired < n.erasure {
			t.Errorf("%d sweeps, and the plan %+v after the erasure at %d", n.cuts, n.plan, n.erasure)
		}
	})
}

func TestSweepDespiteFaults(t *testing.T) {
	for name, fault := range map[string]func(*node){
		"clock set back": func(n *node) { n.now = n.now.AddDate(-1, 0, 0) },
		"shorter log":    func(n *node) { n.last -= 100 },
		"damaged record": func(n *node) {
			if err := disk.ReplaceFile(n.fs, "store", recordFile, []byte("{}"), vfs.WriteCategoryUnspecified); err != nil {
				n.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachNode(t, func(t *testing.T, n *node) {
				n.run(3 * time.Hour)
				n.erasure = 10
				n.run(time.Minute)
				fault(n)
				n.erasure = n.last
				if n.run(time.Minute); n.plan.Through > n.last {
					t.Errorf("the plan %+v exceeds the log, which ends at %d", n.plan, n.last)
				}
				if n.run(15 * time.Minute); n.plan.Expired < n.erasure {
					t.Errorf("the plan is %+v after the erasure at %d", n.plan, n.erasure)
				}
			})
		})
	}
}

func TestCutWaitsForSpace(t *testing.T) {
	eachNode(t, func(t *testing.T, n *node) {
		n.erasure = n.last
		for cuts, free := range []uint64{4 << 10, 4 << 20} {
			n.usage = vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: free}
			if n.run(time.Minute); n.cuts != cuts {
				t.Errorf("%d cuts with %d free bytes", n.cuts, free)
			}
		}
	})
}
