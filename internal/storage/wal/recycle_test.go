package wal

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/testkit/residue"
)

// eachFileSystem runs a test with files that can be truncated, and with files that cannot.
func eachFileSystem(t *testing.T, test func(t *testing.T, fs vfs.FS)) {
	t.Run("disk", func(t *testing.T) {
		t.Chdir(t.TempDir())
		test(t, vfs.Default)
	})
	t.Run("memory", func(t *testing.T) { test(t, vfs.NewMem()) })
}

// recyclingLog returns a log with the committed entries up to 105. Its active segment is a recycled file,
// which still has the dropped entry 15.
func recyclingLog(t *testing.T, fs vfs.FS) *Log {
	l := open(t, fs, Options{SegmentSize: 20_000, Recycle: true})
	must(t, l.Append(&State{Term: 1, Commit: 95}, makeEntries(1, 95, 1, 1000)))
	must(t, l.TruncateFront(30))
	must(t, l.Append(&State{Term: 1, Commit: 105}, makeEntries(96, 10, 1, 1000)))
	if got := filesWith(t, fs, "wal", 15); !slices.Equal(got, []string{l.path(l.w.active.seg.name)}) {
		t.Fatalf("the dropped entry is in %q, want the active segment", got)
	}
	return l
}

func filesWith(t *testing.T, fs vfs.FS, dir string, i Index) []string {
	t.Helper()
	paths, err := residue.Find(fs, dir, fmt.Sprintf("entry %d of", i))
	must(t, err)
	return paths
}

func TestCutLeavesNoBytes(t *testing.T) {
	eachFileSystem(t, func(t *testing.T, fs vfs.FS) {
		l := recyclingLog(t, fs)
		must(t, l.TruncateFront(50)) // makes a spare
		must(t, fs.MkdirAll("lent", 0o750))
		lent, err := l.Lender().Lend(50, "lent")
		must(t, err)
		must(t, l.TruncateFront(70))
		last, err := l.Cut()
		must(t, err)
		later := makeEntries(last+1, 3, 1, 1000)
		must(t, l.Append(nil, later))
		must(t, l.TruncateFront(last+1))
		must(t, l.Lender().Return(lent[0], "lent", true))
		for i := range last {
			if paths := filesWith(t, fs, "wal", i+1); paths != nil {
				t.Errorf("entry %d is in %q", i+1, paths)
			}
		}
		checkEntries(t, l, later)
	})
}

func TestEndedSegmentHasOnlyItsOwnEntries(t *testing.T) {
	eachFileSystem(t, func(t *testing.T, fs vfs.FS) {
		l := recyclingLog(t, fs)
		must(t, fs.MkdirAll("links", 0o750))
		links, err := l.Link(105, 105, "links")
		must(t, err)
		if paths := filesWith(t, fs, "links", 15); paths != nil {
			t.Errorf("the dropped entry is in %q", paths)
		}
		if info, err := fs.Stat("links/" + links[0].Name); err != nil || info.Size() != links[0].Size {
			t.Errorf("the link does not have %d bytes: %v", links[0].Size, err)
		}
		first := l.FirstIndex()
		must(t, l.Close())
		checkEntries(t, open(t, fs, Options{}), makeEntries(first, int(106-first), 1, 1000))
	})
}

func TestCutKeepsAnEmptySegment(t *testing.T) {
	l := recyclingLog(t, vfs.NewMem())
	_, err := l.Cut()
	must(t, err)
	active := l.w.active.seg
	if last, err := l.Cut(); err != nil || last != 105 || l.w.active.seg != active {
		t.Errorf("the second cut ends at %d, and has replaced segment %d by %d: %v", last, active.seq, l.w.active.seg.seq, err)
	}
}
