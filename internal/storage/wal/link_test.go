package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	testseed "github.com/quorate/quorate/internal/testkit/seed"
)

const linkDir = "links"

// linkedFiles holds the contents of linked segments by name.
type linkedFiles map[string][]byte

func readLink(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(fs.PathJoin(linkDir, name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// add reads the given links. It checks that Locate finds each of the entries in them.
func (files linkedFiles) add(fs vfs.FS, l *Log, links []LinkedSegment, entries []Entry) error {
	for _, s := range links {
		b, err := readLink(fs, s.Name)
		if err != nil {
			return err
		}
		if old, ok := files[s.Name]; ok && !bytes.Equal(old, b) || int64(len(b)) != s.Size {
			return fmt.Errorf("%s has changed, or has %d bytes instead of %d", s.Name, len(b), s.Size)
		}
		files[s.Name] = b
	}
	for _, e := range entries {
		data, offset, err := l.Locate(e.Index)
		if err != nil {
			return err
		}
		var file []byte
		for _, s := range links {
			if s.First <= e.Index {
				file = files[s.Name]
			}
		}
		if !bytes.Equal(data, e.Data) || offset > int64(len(file)) || !bytes.HasPrefix(file[offset:], e.Data) {
			return fmt.Errorf("entry %d is not at offset %d of its segment in %v", e.Index, offset, links)
		}
	}
	return nil
}

// link durably links the segments of consecutive entries and adds them.
func (files linkedFiles) link(fs vfs.FS, l *Log, entries []Entry) error {
	if err := disk.MakeDir(fs, linkDir, 0o750); err != nil {
		return err
	}
	links, err := l.Link(entries[0].Index, entries[len(entries)-1].Index, linkDir)
	if err != nil {
		return err
	}
	if err := disk.SyncDir(fs, linkDir); err != nil {
		return err
	}
	return files.add(fs, l, links, entries)
}

func (files linkedFiles) checkUnchanged(fs vfs.FS) error {
	for name, want := range files {
		if got, err := readLink(fs, name); err != nil || !bytes.Equal(got, want) {
			return fmt.Errorf("the linked segment %s has changed: %d bytes, it had %d, %v", name, len(got), len(want), err)
		}
	}
	return nil
}

// TestLinkAndLocate links ranges of a log with rotations and tail truncations. Three consecutive
// seeds link every range. The entries come from the cache, from the disk, and from the disk after a
// restart.
func TestLinkAndLocate(t *testing.T) { testseed.Each(t, 1, linkAndLocate) }

func linkAndLocate(t *testing.T, n uint64) {
	for _, o := range []Options{{SegmentSize: 1000, CacheBytes: 1}, {SegmentSize: 1000}, {CacheBytes: 1, FillAhead: 5000}, {FillAhead: -1}} {
		t.Run(fmt.Sprintf("segment=%d,cache=%d", o.SegmentSize, o.CacheBytes), func(t *testing.T) {
			disk := memdisk.New()
			l := open(t, disk, o)
			var all []Entry
			for k, first := range []Index{1, 9, 12, 12, 20} {
				es := makeEntries(first, 8, uint64(k+1), 97+k)
				all = append(all[:first-1], es...)
				must(t, l.Append(&State{Term: uint64(k + 1)}, es))
			}
			must(t, l.Append(&State{Term: 5, Commit: 27}, nil))
			files := linkedFiles{}
			for range 2 {
				for lo := range all {
					for hi := lo + (lo+int(n%3))%3; hi < len(all); hi += 3 {
						must(t, files.link(disk, l, all[lo:hi+1]))
					}
				}
				checkEntries(t, l, all)
				disk = disk.Cut(memdisk.Loss{}) // nothing was synced, except by Link
				must(t, files.checkUnchanged(disk))
				l = open(t, disk, o)
			}
		})
	}
}

func TestLinkOnlyNeededSegments(t *testing.T) {
	disk := memdisk.New()
	l := open(t, disk, Options{SegmentSize: 500})
	must(t, l.Append(&State{Term: 1, Commit: 20}, makeEntries(1, 20, 1, 100)))
	must(t, disk.MkdirAll(linkDir, 0o750))
	before := l.Files()
	links, err := l.Link(before[1], before[3]-1, linkDir)
	must(t, err)
	if len(links) != 2 || links[0].First != before[1] || links[1].First != before[2] || !slices.Equal(l.Files(), before) {
		t.Errorf("linked %v of the segments %v, which are now %v", links, before, l.Files())
	}
	for range 2 { // only the first call starts a segment
		_, err = l.Link(20, 20, linkDir)
		must(t, err)
		if want := append(slices.Clone(before), 21); !slices.Equal(l.Files(), want) {
			t.Errorf("segments %v, want %v", l.Files(), want)
		}
	}
}

// A linked segment keeps its contents while the log recycles the files of other segments.
func TestLinkedSegmentIsNotRecycled(t *testing.T) {
	o := Options{SegmentSize: 1000, Recycle: true}
	for _, event := range []string{"nothing", "restart", "kill", "power cut", "reset"} {
		t.Run(event, func(t *testing.T) {
			disk := memdisk.New()
			l := open(t, disk, o)
			es := makeEntries(1, 30, 1, 100)
			must(t, l.Append(&State{Term: 1, Commit: 30}, es))
			files := linkedFiles{}
			must(t, files.link(disk, l, es))
			switch event {
			case "restart":
				must(t, l.Close())
				l = open(t, disk, o)
			case "kill":
				disk = disk.Kill()
				l = open(t, disk, o)
			case "power cut":
				disk = disk.Cut(memdisk.Loss{})
				l = open(t, disk, o)
			case "reset":
				must(t, l.Reset(100, 1))
			}
			recycled := false
			for range 20 {
				last := l.LastIndex()
				must(t, l.TruncateFront(last))
				recycled = recycled || l.w.spare.ready
				must(t, l.Append(&State{Term: 1, Commit: last + 5}, makeEntries(last+1, 5, 1, 100)))
			}
			must(t, l.Close())
			must(t, files.checkUnchanged(disk))
			if !recycled {
				t.Error("no file was recycled")
			}
		})
	}
}

// Logs with the same entries give their links different names, because their files differ.
func TestLinkNamesDifferBetweenLogs(t *testing.T) {
	files := linkedFiles{}
	for range 2 {
		disk := memdisk.New()
		l := open(t, disk, Options{FillAhead: -1})
		es := makeEntries(1, 3, 1, 100)
		must(t, l.Append(&State{Term: 1, Commit: 3}, es))
		must(t, files.link(disk, l, es))
	}
	if len(files) != 2 {
		t.Errorf("%d names for the segments of 2 logs", len(files))
	}
}

func TestLinkErrors(t *testing.T) {
	disk, failing := memdisk.New(), false
	l := open(t, disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing && op.Kind == errorfs.OpLink {
			return errorfs.ErrInjected
		}
		return nil
	})), Options{SegmentSize: 500})
	es := makeEntries(1, 20, 1, 100)
	must(t, l.Append(&State{Term: 1, Commit: 20}, es))
	must(t, l.TruncateFront(10))
	for i, want := range map[Index]error{1: ErrCompacted, 21: ErrUnavailable} {
		if _, err := l.Link(min(i, 20), max(i, 20), linkDir); !errors.Is(err, want) {
			t.Errorf("Link of entry %d: %v, want %v", i, err, want)
		}
		if _, _, err := l.Locate(i); !errors.Is(err, want) {
			t.Errorf("Locate(%d): %v, want %v", i, err, want)
		}
	}
	failing = true
	if err := (linkedFiles{}).link(disk, l, es[10:]); !errors.Is(err, errorfs.ErrInjected) {
		t.Errorf("Link on a disk without links: %v", err)
	}
	failing = false
	must(t, l.Append(nil, makeEntries(21, 1, 1, 100))) // the log has not failed
	must(t, linkedFiles{}.link(disk, l, es[10:]))
	must(t, l.Close())
	if _, err := l.Link(20, 20, linkDir); !errors.Is(err, ErrClosed) {
		t.Errorf("Link after Close: %v", err)
	}
}

// TestLinkBesideWriter links entries while the writer appends, truncates and recycles.
func TestLinkBesideWriter(t *testing.T) {
	disk := memdisk.New()
	l := open(t, disk, Options{SegmentSize: 1000, CacheBytes: 2000, Recycle: true})
	const rounds, backlog = 300, 4
	committed := make(chan []Entry, backlog)
	files := linkedFiles{}
	var wg sync.WaitGroup
	wg.Go(func() {
		for es := range committed {
			if es[0].Term%20 < 10 { // leave some segments for recycling
				continue
			}
			if err := files.link(disk, l, es); err != nil {
				t.Error(err)
			}
		}
	})
	for k := range Index(rounds) {
		term := uint64(k + 1)
		es := makeEntries(3*k+1, 3+int(k%4/3), term, 100) // the next round replaces a fourth entry
		err := errors.Join(l.Append(&State{Term: term, Commit: 3*k + 3}, es), l.Sync(), l.TruncateFront(3*(k-min(k, backlog+1))+1))
		if err != nil {
			t.Error(err)
			break
		}
		committed <- es[:3]
	}
	close(committed)
	wg.Wait()
	must(t, files.checkUnchanged(disk))
	if len(files) == 0 {
		t.Error("nothing was linked")
	}
}

// A log that has lost its newest file continues in a copy of a linked segment. The old link lacks the
// later entries.
func TestLinkAfterLossOfNewestSegment(t *testing.T) {
	disk, files := memdisk.New(), linkedFiles{}
	for _, first := range []Index{1, 4} {
		l := open(t, disk, Options{})
		entries := makeEntries(first, 3, 1, 100)
		must(t, l.Append(&State{Term: 1, Commit: first + 2}, entries))
		must(t, files.link(disk, l, entries))
		must(t, errors.Join(l.Close(), disk.Remove(l.path(segmentName(2)))))
	}
	must(t, files.checkUnchanged(disk))
}

// A linked segment that was closed cleanly becomes the newest one again if its successor is lost.
func TestResumedLinkIsNotRecycled(t *testing.T) {
	disk, files, o := memdisk.New(), linkedFiles{}, Options{SegmentSize: 1000, Recycle: true}
	l, entries := open(t, disk, o), makeEntries(1, 3, 1, 100)
	must(t, errors.Join(l.Append(&State{Term: 1, Commit: 3}, entries), l.Close()))
	l = open(t, disk, o)
	must(t, errors.Join(files.link(disk, l, entries), l.Close(), disk.Remove(l.path(segmentName(2)))))
	l = open(t, disk, o)
	for range 20 {
		last := l.LastIndex()
		must(t, errors.Join(l.TruncateFront(last), l.Append(&State{Term: 1, Commit: last + 5}, makeEntries(last+1, 5, 1, 100))))
	}
	for name, want := range files {
		got, err := readLink(disk, name)
		must(t, err)
		if string(got[:400]) != string(want[:400]) {
			t.Errorf("the entries in %s were overwritten", name)
		}
	}
}
