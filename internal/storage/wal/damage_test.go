package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	testseed "github.com/quorate/quorate/internal/testkit/seed"
)

// segmentFiles returns the bytes of each segment of the log.
func segmentFiles(t testing.TB, fs *vfs.MemFS) map[string][]byte {
	t.Helper()
	names, err := fs.List("wal")
	must(t, err)
	out := map[string][]byte{}
	for _, name := range names {
		if _, ok := parseName(name); ok {
			b, err := fs.UnsafeGetFileDataBuffer("wal/" + name)
			must(t, err)
			out[name] = bytes.Clone(b)
		}
	}
	return out
}

// newDisk returns a file system that contains the given segments.
func newDisk(t testing.TB, segments map[string][]byte) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewMem()
	must(t, fs.MkdirAll("wal", 0o755))
	for name, b := range segments {
		f, err := fs.Create("wal/"+name, vfs.WriteCategoryUnspecified)
		must(t, err)
		_, err = f.Write(bytes.Clone(b))
		must(t, err)
		must(t, f.Close())
	}
	return fs
}

// buildSampleLog builds a log with several segments and one tail truncation. Unless closed is set,
// the log is left as after a kill. It returns the files, the entries, and the last index that the
// final mark declares durable.
func buildSampleLog(t *testing.T, closed bool) (files map[string][]byte, all []Entry, durable Index) {
	fs := vfs.NewCrashableMem()
	l := open(t, fs, Options{SegmentSize: 700, FillAhead: 200})
	st := State{Term: 1, Vote: 2}
	step := func(es []Entry) {
		st.Commit = es[0].Index - 1
		st.Term = es[0].Term
		must(t, l.Append(&st, es))
		must(t, l.Sync())
		all = append(all[:es[0].Index-1:es[0].Index-1], es...)
	}
	step(makeEntries(1, 9, 1, 60))
	step(makeEntries(10, 9, 1, 60))
	step(makeEntries(15, 8, 2, 60)) // truncates the tail
	step(makeEntries(23, 3, 2, 60))
	durable = 25
	step(makeEntries(26, 2, 2, 40))
	if closed {
		must(t, l.Close())
		durable = l.LastIndex()
	}
	return segmentFiles(t, fs), all, durable
}

// TestFlippedBits flips one bit of every third byte in turn, so three consecutive seeds reach every
// byte. Open must report corruption of durable data with its location, discard a corrupt unsynced
// tail, and never return data that was not written.
func TestFlippedBits(t *testing.T) { testseed.Each(t, 1, flippedBits) }

func flippedBits(t *testing.T, n uint64) {
	for _, closed := range []bool{false, true} {
		t.Run(fmt.Sprintf("closed=%v", closed), func(t *testing.T) {
			files, all, durable := buildSampleLog(t, closed)
			reported, cut, harmless := 0, 0, 0
			for name, b := range files {
				for at := int(n % 3); at < len(b); at += 3 {
					b[at] ^= 1 << (at % 8)
					l, err := Open("wal", Options{FS: newDisk(t, files), SegmentSize: 700, FillAhead: -1})
					b[at] ^= 1 << (at % 8)
					if corruptErr, ok := errors.AsType[*CorruptError](err); ok {
						if reported++; corruptErr.Offset > int64(at) || corruptErr.Segment != name {
							t.Fatalf("flip at %d of %s reported as %v", at, name, err)
						}
						continue
					}
					if err != nil {
						t.Fatalf("flip at %d of %s: %v", at, name, err)
					}
					got, err := l.Entries(1, l.LastIndex()+1, math.MaxInt)
					must(t, err)
					if l.LastIndex() < durable || !equal(got, all[:l.LastIndex()]) {
						t.Fatalf("flip at %d of %s leaves %d entries, %d were durable", at, name, l.LastIndex(), durable)
					}
					if l.LastIndex() == all[len(all)-1].Index {
						harmless++
					} else {
						cut++
					}
					l.Close()
				}
			}
			t.Logf("%d segments: %d flips reported, %d cut, %d harmless", len(files), reported, cut, harmless)
			if reported == 0 || harmless == 0 || (cut == 0) != closed {
				t.Fatal("the flips did not cover every case")
			}
		})
	}
}

func TestMissingSegment(t *testing.T) {
	files, _, _ := buildSampleLog(t, false)
	var newest string
	for name := range files {
		newest = max(newest, name)
	}
	for name := range files {
		if name == newest {
			continue // without this segment the files form a valid older log, so its loss is undetectable
		}
		b := files[name]
		delete(files, name)
		_, err := Open("wal", Options{FS: newDisk(t, files)})
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), name) {
			t.Fatalf("without %s: %v", name, err)
		}
		files[name] = b
	}
}

func TestTornTail(t *testing.T) {
	files, all, _ := buildSampleLog(t, false)
	var newest string
	for name := range files {
		newest = max(newest, name)
	}
	whole := files[newest]
	for n := headerLen; n < len(whole); n++ {
		files[newest] = whole[:n]
		l, err := Open("wal", Options{FS: newDisk(t, files), FillAhead: -1})
		if err != nil {
			// The truncation removed all later marks, but the commit index in the header can still
			// reveal the loss.
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			continue
		}
		got, err := l.Entries(1, l.LastIndex()+1, math.MaxInt)
		must(t, err)
		if !equal(got, all[:l.LastIndex()]) {
			t.Fatalf("truncation at %d yields entries that were not written", n)
		}
		l.Close()
	}
}

func TestVersion(t *testing.T) {
	h := header{seq: 1, first: 1, oldestSeq: 1}
	b := h.encode()
	b[8] = 2
	putHeaderChecksum(b)
	_, err := Open("wal", Options{FS: newDisk(t, map[string][]byte{segmentName(1): b})})
	if !errors.Is(err, ErrVersion) {
		t.Fatal(err)
	}
	if errors.Is(err, ErrCorrupt) {
		t.Fatal("a newer version was reported as corruption")
	}
}

// TestForgedMark appends an entry whose data imitates a mark record, which declares how much of the
// log is durable.
func TestForgedMark(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := open(t, fs, Options{})
	at := l.w.active.end
	forged := appendMark(nil, seed(0), mark{offset: at + 32, durableEnd: at + 32})
	must(t, l.Append(nil, []Entry{{Index: 1, Term: 1, Data: append(make([]byte, 6), forged...)}}))
	b := segmentFiles(t, fs)[segmentName(1)]
	b[at] ^= 1
	l2, err := Open("wal", Options{FS: newDisk(t, map[string][]byte{segmentName(1): b})})
	must(t, err)
	defer l2.Close()
	if l2.LastIndex() != 0 {
		t.Fatal("a damaged entry was read")
	}
}

// TestStaleBlock places a record of another segment at the offset of the next record. A disk can
// expose such stale data in a block that was never written.
func TestStaleBlock(t *testing.T) {
	var files [2][]byte
	var ends [2]int64
	for k := range files {
		fs := vfs.NewMem()
		l := open(t, fs, Options{FillAhead: 4096})
		must(t, l.Append(nil, makeEntries(1, 2, 1, 50)))
		ends[k] = l.w.active.end
		must(t, l.Append(nil, makeEntries(3, 1, 1, 50)))
		files[k] = segmentFiles(t, fs)[segmentName(1)]
	}
	copy(files[0][ends[0]:], files[1][ends[1]:])
	l := open(t, newDisk(t, map[string][]byte{segmentName(1): files[0]}), Options{})
	if l.LastIndex() != 2 {
		t.Fatalf("the log ends with %d", l.LastIndex())
	}
}

func TestVerifyAndDump(t *testing.T) {
	files, all, _ := buildSampleLog(t, false)
	fs := newDisk(t, files)
	r, err := Verify(fs, "wal")
	must(t, err)
	if r.Last != Index(len(all)) || r.First != 1 || r.Entries != uint64(len(all)) || r.Clean || r.Segments != len(files) {
		t.Fatalf("%+v", r)
	}
	var out bytes.Buffer
	must(t, Dump(fs, "wal", &out, DumpOptions{Records: true, Data: 16}))
	for _, want := range []string{"segment 0000000000000001.wal", "begins the log", "follows segment", `entry 27 term 2 type 0, 40 bytes "entry 27 of term`, "mark durable up to", "state term 2 vote 2 commit 25", "end of the segment"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("dump lacks %q:\n%s", want, out.String())
		}
	}
	files[segmentName(1)][200] ^= 4
	fs = newDisk(t, files)
	if _, err = Verify(fs, "wal"); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	out.Reset()
	must(t, Dump(fs, "wal", &out, DumpOptions{}))
	if !strings.Contains(out.String(), "DAMAGED") {
		t.Errorf("dump does not show the damage:\n%s", out.String())
	}
}

func TestDamagedHeaderIsNoOtherVersion(t *testing.T) {
	h := header{seq: 1, first: 1, oldestSeq: 1}
	for _, fill := range []byte{0, 2, 0xff} {
		for from := range 16 {
			b := h.encode()
			for i := from; i < len(b); i++ {
				b[i] = fill
			}
			if _, err := decodeHeader("segment", b); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%#x from offset %d: %v", fill, from, err)
			}
		}
	}
}
