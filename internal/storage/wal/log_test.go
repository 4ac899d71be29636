package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func open(t testing.TB, fs vfs.FS, o Options) *Log {
	t.Helper()
	o.FS = fs
	l, err := Open("wal", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// makeEntries returns n entries starting at first. The data of each contains its index and term.
func makeEntries(first Index, n int, term uint64, size int) []Entry {
	es := make([]Entry, n)
	for k := range es {
		i := first + Index(k)
		data := fmt.Appendf(nil, "entry %d of term %d ", i, term)
		data = append(data, bytes.Repeat([]byte{byte(i)}, max(size-len(data), 0))...)
		es[k] = Entry{Index: i, Term: term, Kind: uint8(i % 3), Data: data}
	}
	return es
}

func equal(a, b []Entry) bool {
	return slices.EqualFunc(a, b, func(x, y Entry) bool {
		return x.Index == y.Index && x.Term == y.Term && x.Kind == y.Kind && bytes.Equal(x.Data, y.Data)
	})
}

// checkEntries checks that the log contains exactly the given entries.
func checkEntries(t testing.TB, l *Log, want []Entry) {
	t.Helper()
	got, err := l.Entries(l.FirstIndex(), l.LastIndex()+1, math.MaxInt)
	must(t, err)
	if !equal(got, want) {
		t.Fatalf("log holds %d entries [%d,%d], want %d", len(got), l.FirstIndex(), l.LastIndex(), len(want))
	}
	for _, e := range want {
		if term, err := l.Term(e.Index); err != nil || term != e.Term {
			t.Fatalf("Term(%d) = %d, %v, want %d", e.Index, term, err, e.Term)
		}
	}
}

func TestAppendReopen(t *testing.T) {
	fs := vfs.NewMem()
	l := open(t, fs, Options{SegmentSize: 2048})
	if l.FirstIndex() != 1 || l.LastIndex() != 0 {
		t.Fatalf("empty log is [%d,%d]", l.FirstIndex(), l.LastIndex())
	}
	var all []Entry
	for k := range 50 {
		es := makeEntries(Index(1+3*k), 3, uint64(1+k/10), 10*k)
		all = append(all, es...)
		must(t, l.Append(&State{Term: uint64(1 + k/10), Vote: 7, Commit: Index(3 * k)}, es))
		must(t, l.Sync())
	}
	checkEntries(t, l, all)
	st := l.State()
	must(t, l.Close())
	must(t, l.Close())
	l = open(t, fs, Options{SegmentSize: 2048})
	checkEntries(t, l, all)
	if l.State() != st || st.Commit != 147 {
		t.Fatalf("state %+v, want %+v", l.State(), st)
	}
}

func TestTruncateTail(t *testing.T) {
	for _, size := range []int64{256, 1 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			fs := vfs.NewMem()
			l := open(t, fs, Options{SegmentSize: size})
			all := makeEntries(1, 30, 1, 20)
			must(t, l.Append(&State{Term: 1}, all))
			for k, at := range []Index{25, 25, 12, 20, 3, 1} {
				es := makeEntries(at, 12, uint64(k+2), 20)
				all = append(slices.Clone(all[:at-1]), es...)
				must(t, l.Append(&State{Term: uint64(k + 2)}, es))
				checkEntries(t, l, all)
			}
			must(t, l.Append(&State{Term: 9, Commit: 5}, nil))
			if err := l.Append(nil, makeEntries(5, 1, 9, 0)); !errors.Is(err, ErrInvalid) {
				t.Fatalf("cut at the commit index: %v", err)
			}
			must(t, l.Close())
			l = open(t, fs, Options{SegmentSize: size})
			checkEntries(t, l, all)
		})
	}
}

func TestTruncateFront(t *testing.T) {
	fs := vfs.NewMem()
	l := open(t, fs, Options{SegmentSize: 512})
	all := makeEntries(1, 100, 4, 50)
	must(t, l.Append(&State{Term: 4, Commit: 60}, all))
	before := l.Size()
	must(t, l.TruncateFront(90))
	first := l.FirstIndex()
	if first > 61 || first < 50 || l.Size() >= before {
		t.Fatalf("first index %d, size %d after %d", first, l.Size(), before)
	}
	check := func() {
		t.Helper()
		checkEntries(t, l, all[first-1:])
		if term, err := l.Term(first - 1); term != 4 || err != nil {
			t.Fatalf("term before the first entry: %d, %v", term, err)
		}
		if _, err := l.Term(first - 2); !errors.Is(err, ErrCompacted) {
			t.Fatal(err)
		}
		if _, err := l.Entries(first-1, first+1, 10); !errors.Is(err, ErrCompacted) {
			t.Fatal(err)
		}
		if _, err := l.Entries(first, 102, 10); !errors.Is(err, ErrUnavailable) {
			t.Fatal(err)
		}
	}
	check()
	must(t, l.Close())
	l = open(t, fs, Options{SegmentSize: 512})
	check()
}

func TestReset(t *testing.T) {
	fs := vfs.NewMem()
	l := open(t, fs, Options{SegmentSize: 512})
	must(t, l.Append(&State{Term: 4, Vote: 2, Commit: 60}, makeEntries(1, 100, 4, 50)))
	if err := l.Reset(59, 4); !errors.Is(err, ErrInvalid) {
		t.Fatal(err)
	}
	must(t, l.Reset(500, 5))
	check := func() {
		t.Helper()
		if l.FirstIndex() != 501 || l.LastIndex() != 500 || l.State() != (State{Term: 5, Commit: 500}) {
			t.Fatalf("[%d,%d] %+v", l.FirstIndex(), l.LastIndex(), l.State())
		}
		if term, err := l.Term(500); term != 5 || err != nil {
			t.Fatalf("term %d, %v", term, err)
		}
	}
	check()
	must(t, l.Close())
	l = open(t, fs, Options{SegmentSize: 512})
	check()
	es := makeEntries(501, 3, 6, 0)
	must(t, l.Append(nil, es))
	checkEntries(t, l, es)
}

func TestEntriesLimit(t *testing.T) {
	for _, cache := range []int64{1, 3000, 1 << 20} {
		l := open(t, vfs.NewMem(), Options{SegmentSize: 700, CacheBytes: cache})
		all := makeEntries(1, 40, 1, 100)
		must(t, l.Append(nil, all))
		for lo := Index(1); lo <= 40; lo++ {
			for _, limit := range []int{0, 1, 164, 327, 328, 2000, math.MaxInt} {
				want := min(max(1, limit/164), int(41-lo))
				got, err := l.Entries(lo, 41, limit)
				must(t, err)
				if !equal(got, all[lo-1:int(lo)-1+want]) {
					t.Fatalf("cache %d: %d entries from %d within %d bytes, want %d", cache, len(got), lo, limit, want)
				}
			}
		}
		l.Close()
	}
}

func TestInvalidAppends(t *testing.T) {
	l := open(t, vfs.NewMem(), Options{})
	must(t, l.Append(&State{Term: 3, Vote: 1, Commit: 2}, makeEntries(1, 5, 3, 0)))
	bad := func(name string, st *State, es []Entry) {
		t.Helper()
		if err := l.Append(st, es); !errors.Is(err, ErrInvalid) {
			t.Fatalf("%s: %v", name, err)
		}
	}
	bad("gap", nil, makeEntries(7, 1, 3, 0))
	bad("index 0", nil, makeEntries(0, 1, 3, 0))
	bad("gap inside", nil, append(makeEntries(6, 1, 3, 0), makeEntries(8, 1, 3, 0)...))
	bad("term goes back", nil, makeEntries(6, 1, 2, 0))
	bad("committed", nil, makeEntries(2, 9, 3, 0))
	bad("too long", nil, []Entry{{Index: 6, Term: 3, Data: make([]byte, MaxData+1)}})
	bad("state's term goes back", &State{Term: 2, Vote: 1, Commit: 2}, nil)
	bad("second vote", &State{Term: 3, Vote: 2, Commit: 2}, nil)
	bad("commit above the end", &State{Term: 3, Vote: 1, Commit: 6}, nil)
	must(t, l.Append(&State{Term: 3, Vote: 1, Commit: 1}, nil))
	if l.State().Commit != 2 {
		t.Fatal("the commit index decreased")
	}
	checkEntries(t, l, makeEntries(1, 5, 3, 0))
}

// TestRecycle appends across many segments. It checks that files are reused, that their old
// contents stay invisible, and that Open finds all entries.
func TestRecycle(t *testing.T) {
	fs := vfs.NewMem()
	o := Options{FS: fs, SegmentSize: 20_000, Recycle: true}
	l, err := Open("wal", o)
	must(t, err)
	next, reused := Index(1), 0
	for range 60 {
		es := makeEntries(next, 10, 1, 500)
		must(t, l.Append(&State{Term: 1, Commit: next - 1}, es))
		must(t, l.Sync())
		next += 10
		must(t, l.TruncateFront(next-min(next-1, 40)))
		if l.w.active.seg.reused() {
			reused++
		}
		names, err := fs.List("wal")
		must(t, err)
		if len(names) > 4 { // the segments for 40 entries, the spare, and LOCK
			t.Fatalf("files: %v", names)
		}
	}
	if reused < 40 {
		t.Errorf("only %d of 60 appends used a recycled file", reused)
	}
	first := l.FirstIndex()
	want, err := l.Entries(first, next, 1<<30)
	must(t, err)
	must(t, l.w.lock.Close()) // killed
	l, err = Open("wal", o)
	must(t, err)
	got, err := l.Entries(first, next, 1<<30)
	must(t, err)
	if l.LastIndex() != next-1 || !equal(got, want) {
		t.Errorf("got %d entries up to %d, want %d up to %d", len(got), l.LastIndex(), len(want), next-1)
	}
	must(t, l.Close())
	if r, err := Verify(fs, "wal"); err != nil || r.Torn != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestRecycledFileGone drops a segment whose file was removed externally.
func TestRecycledFileGone(t *testing.T) {
	fs := vfs.NewMem()
	l := open(t, fs, Options{SegmentSize: 500, Recycle: true})
	must(t, l.Append(&State{Term: 1, Commit: 100}, makeEntries(1, 100, 1, 100)))
	must(t, fs.Remove("wal/"+segmentName(1)))
	must(t, l.TruncateFront(90))
	if n := len(l.mu.obsolete); n > 0 {
		t.Errorf("%d segments are still queued for removal", n)
	}
	must(t, l.TruncateFront(95))
}

// A synced entry of a new log survives a power failure, however many directories Open had to
// create.
func TestNewDirectoriesSurvive(t *testing.T) {
	for _, dir := range []string{"log", "quorate/log", "/var/quorate/log"} {
		fs := vfs.NewCrashableMem()
		l, err := Open(dir, Options{FS: fs})
		must(t, err)
		must(t, l.Append(&State{Term: 1}, makeEntries(1, 1, 1, 10)))
		must(t, l.Sync())
		after, err := Open(dir, Options{FS: fs.CrashClone(vfs.CrashCloneCfg{})})
		must(t, err)
		if after.LastIndex() != 1 {
			t.Errorf("%s ends with entry %d after a power cut", dir, after.LastIndex())
		}
	}
}

func TestTail(t *testing.T) {
	l := open(t, vfs.NewMem(), Options{SegmentSize: 512})
	must(t, l.Append(&State{Term: 4, Commit: 100}, makeEntries(1, 100, 4, 50)))
	for _, bytes := range []int64{l.Size(), l.Size() / 3, 0} {
		first := l.Tail(bytes)
		if first < l.FirstIndex() || first > l.LastIndex() {
			t.Fatalf("%d bytes begin at %d", bytes, first)
		}
		must(t, l.TruncateFront(first))
		if bytes > 0 && l.Size() > bytes {
			t.Errorf("the log from entry %d takes %d bytes, want at most %d", first, l.Size(), bytes)
		}
	}
	if first := l.Tail(0); first != l.FirstIndex() {
		t.Errorf("the newest segment begins at %d, not %d", l.FirstIndex(), first)
	}
}

func TestFillAheadFollowsTheSizeOfWrites(t *testing.T) {
	l := open(t, vfs.NewMem(), Options{FillAhead: 16 << 10})
	fills := func(size int) bool {
		must(t, l.Append(&State{Term: 1}, []Entry{{Index: l.LastIndex() + 1, Term: 1, Data: make([]byte, size)}}))
		return l.w.active.size > l.w.active.end
	}
	for range 4 {
		if fills(32<<10) || fills(100) {
			t.Fatal("the log wrote zeros between large writes")
		}
	}
	for range 20 {
		fills(100)
	}
	if !fills(100) {
		t.Error("the log wrote no zeros ahead of a run of small writes")
	}
}
